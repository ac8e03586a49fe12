import Foundation
import KraftBodies
import KraftMultiRaft
import KraftServer
import Synchronization

/// A request for the changes of keys: `POST /v1/changes`, or `GET` with the same fields as parameters.
/// It gets one batch, or server-sent events if it accepts `text/event-stream`.
struct ChangesCall: Sendable {
    static let parameters: [String] = [
        "key", "prefix", "start", "end", "cursor", "from", "wait_ms", "limit", "encoding",
    ]
    /// A cursor grows with the number of groups.
    static let bodyLimitBytes: Int = 1 << 20

    /// The largest batch that is encoded on the loop, which saves two switches of threads. Larger ones
    /// would keep the groups waiting.
    private static let loopLimitBytes: Int = 512
    /// A stream's batches are small, because a stream that stalls holds its batch.
    private static let streamBatchLimitBytes: Int = 128 << 10
    /// A browser sends an event's id back in a header, and proxies refuse a line of over 8 KiB.
    private static let idLimitBytes: Int = 8_000

    let interval: KeyInterval
    private let cursor: ChangeCursor?
    private let limit: Int
    private let wait: Duration
    private let isBase64: Bool

    init(_ request: ServerRequest) throws {
        let isBase64: Bool = try request.parameters.isBase64()
        var body: ChangesRequest =
            request.method == "GET"
            ? try ChangesRequest(request.parameters) : try ChangesRequest(request: request.body)
        // A browser sends the last event's id when it reconnects.
        if let id = request.header("last-event-id"), !id.isEmpty { body.cursor = id }
        guard [nil, "now"].contains(body.from) else {
            throw HTTPFault.badRequest("from: must be \"now\"")
        }
        let range: ClosedRange<UInt64> = ScanRequest.limitRange
        guard range.contains(body.limit ?? 1) else {
            throw HTTPFault.badRequest(
                "limit: must be from \(range.lowerBound) to \(range.upperBound)")
        }
        self.isBase64 = isBase64
        interval = try ChangesCall.interval(of: body, isBase64: isBase64)
        cursor = (body.cursor ?? body.from).map { ChangeCursor($0) }
        limit = body.limit.map { Int($0) } ?? ScanRequest.limitDefault
        wait = try LockService.wait(body.waitMs)
    }

    private static func interval(of body: ChangesRequest, isBase64: Bool) throws(HTTPFault)
        -> KeyInterval
    {
        func bytes(_ text: String?, _ name: String) throws(HTTPFault) -> [UInt8]? {
            guard let text, isBase64 else { return text.map { Array($0.utf8) } }
            guard let data = Data(base64Encoded: text.replacingOccurrences(of: " ", with: "+"))
            else {
                throw .badRequest("\(name): must be base64, as encoding=base64 says")
            }
            return Array(data)
        }
        guard [body.key, body.prefix, body.start ?? body.end].count(where: { $0 != nil }) <= 1
        else {
            throw .badRequest("key, prefix, start: give only one of them; end goes with start")
        }
        if let key = try bytes(body.key, "key") {
            guard !key.isEmpty else { throw .badRequest("key: must not be empty") }
            return KeyInterval(key: key)
        }
        if let prefix = try bytes(body.prefix, "prefix") { return KeyInterval(prefix: prefix) }
        let end: [UInt8]? = try bytes(body.end, "end")
        return KeyInterval(start: try bytes(body.start, "start") ?? [], end: end == [] ? nil : end)
    }

    // MARK: Answering

    func answer(_ request: ServerRequest, in keyspace: LoopKeyspace) async throws -> HTTPAnswer {
        let isStream: Bool = request.header("accept")?.contains(HTTPAnswer.eventsType) == true
        let reader: ChangeReader = try ChangeReader(
            keyspace, interval, after: cursor, limit: limit, timeout: request.timeout,
            batchLimitBytes: isStream
                ? ChangesCall.streamBatchLimitBytes : ChangeReader.sizeLimitBytes,
            memory: request.memory?.readerMemory)
        guard isStream else {
            defer { reader.close() }
            // The first batch comes without a wait, so that a stop always has a cursor to answer with.
            var changes: EncodedChanges = try await reader.next()
            if changes.segments.isEmpty {
                changes = try await request.longPoll(for: wait) { [changes] in
                    $0 == .zero ? changes : try await reader.next(wait: $0)
                }
            }
            // The token may have been revoked during the wait.
            guard request.identity?.isValid != false else { throw KraftError.invalidToken }
            var text: [UInt8] = []
            try write(changes, into: &text)
            return .json(.raw(String(decoding: text, as: UTF8.self)))
        }
        // An error of the first batch is the request's error. The stream takes the batch out of its
        // box, so that it isn't kept for as long as the stream lasts.
        let batch: EncodedChanges = try await reader.next()
        let first = Mutex<EncodedChanges?>(batch)
        let shortID: ChangeCursor? = request.method == "GET" ? reader.resetCursor : nil
        var answer: HTTPAnswer = .events()
        answer.stream = HTTPAnswer.Stream { send, sendNow in
            defer { reader.close() }
            do throws(KraftError) {
                var unsent: EncodedChanges? = first.withLock { $0.take() }
                while true {
                    if let changes = unsent.take(),
                        !(await send(try serverSentEvent(changes, shortID)))
                    {
                        return
                    }
                    unsent = try await reader.next { changes in
                        guard changes.sizeBytes <= ChangesCall.loopLimitBytes,
                            let event = try? serverSentEvent(changes, shortID), sendNow(event)
                        else { return changes }
                        return nil
                    }
                }
            } catch {
                // At a stop the stream just ends, and its client resumes through another node.
                guard !Task.isCancelled else { return }
                _ = await send(HTTPAnswer.fault(HTTPFault(thrown: error)).errorEvent)
            }
        }
        return answer
    }

    /// A batch is one event, so a client that reconnects never has half of a batch.
    ///
    /// - Parameter shortID: The event's id if its cursor is too long for one.
    private func serverSentEvent(_ changes: EncodedChanges, _ shortID: ChangeCursor?)
        throws(KraftError) -> [UInt8]
    {
        var id: String = changes.cursor.description
        if id.utf8.count > ChangesCall.idLimitBytes, let shortID { id = shortID.description }
        var text: [UInt8] = Array("id: \(id)\ndata: ".utf8)
        try write(changes, into: &text)
        text += "\n\n".utf8
        return text
    }

    /// Writes the text at once, because a tree of `JSON` would cost several objects for each event.
    private func write(_ changes: EncodedChanges, into text: inout [UInt8]) throws(KraftError) {
        text.reserveCapacity(text.count + 2 * changes.sizeBytes + 256)
        func add(_ part: StaticString) { part.withUTF8Buffer { text += $0 } }
        func add(_ bytes: UnsafeRawBufferPointer, encoding field: StaticString) {
            if !isBase64, JSON.writePlain(bytes, into: &text) { return }
            let (string, encoding): (String, String?) = ScanRequest.text(
                [UInt8](bytes), isBase64: isBase64)
            JSON.string(string).write(into: &text)
            guard let encoding else { return }
            add(field)
            JSON.string(encoding).write(into: &text)
        }
        func add(record: ChangeRecord) {
            add(record.value == nil ? #"{"type":"delete","key":"# : #"{"type":"put","key":"#)
            add(record.key, encoding: #","key_encoding":"#)
            if let value = record.value {
                add(#","value":"#)
                add(value, encoding: #","encoding":"#)
            }
            add(#","version":"#)
            JSON.unsigned(record.version).write(into: &text)
            add("},")
        }
        add(#"{"events":["#)
        for segment in changes.segments {
            switch segment {
            case .reset: add(#"{"type":"reset"},"#)
            case .synced: add(#"{"type":"synced"},"#)
            case .records(let bytes):
                try EncodedChanges.forEachRecord(in: bytes) { add(record: $0) }
            }
        }
        if text.last == UInt8(ascii: ",") { text.removeLast() }
        add(#"],"cursor":"#)
        JSON.string("\(changes.cursor)").write(into: &text)
        add("}")
    }
}

extension ChangesRequest {
    fileprivate init(_ parameters: QueryParameters) throws(HTTPFault) {
        self.init()
        (key, prefix) = (parameters["key"], parameters["prefix"])
        (start, end) = (parameters["start"], parameters["end"])
        (cursor, from) = (parameters["cursor"], parameters["from"])
        (waitMs, limit) = (try parameters.unsigned("wait_ms"), try parameters.unsigned("limit"))
    }
}
