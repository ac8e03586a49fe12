import Foundation
import KraftBodies
import KraftMultiRaft
import KraftServer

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
        let isStream: Bool = request.header("accept")?.contains("text/event-stream") == true
        let reader: ChangeReader = try ChangeReader(
            keyspace, interval, after: cursor, limit: limit, timeout: request.timeout)
        guard isStream else {
            defer { reader.close() }
            let changes: EncodedChanges = try await reader.next(wait: wait)
            // The token may have been revoked during the wait.
            guard request.identity?.isValid != false else { throw KraftError.invalidToken }
            return .json(try json(changes))
        }
        // An error of the first batch gets its status.
        let first: EncodedChanges = try await reader.next()
        var answer: HTTPAnswer = .text("", contentType: "text/event-stream")
        answer.headers.append(.init(name: "Cache-Control", value: "no-store"))
        answer.stream = HTTPAnswer.Stream { send, sendNow in
            defer { reader.close() }
            do throws(KraftError) {
                var unsent: EncodedChanges? = first
                while true {
                    if let unsent, !(await send(try serverSentEvent(unsent))) { return }
                    unsent = try await reader.next { changes in
                        guard changes.sizeBytes <= ChangesCall.loopLimitBytes,
                            let event = try? serverSentEvent(changes), sendNow(event)
                        else { return changes }
                        return nil
                    }
                }
            } catch {
                let body: [UInt8] = HTTPAnswer.fault(HTTPFault(thrown: error)).body
                _ = await send("event: error\ndata: ".utf8 + body + "\n\n".utf8)
            }
        }
        return answer
    }

    /// A batch is one event, so a client that reconnects never has half of a batch.
    private func serverSentEvent(_ changes: EncodedChanges) throws(KraftError) -> [UInt8] {
        let json: JSON = try json(changes)
        guard case .string(let cursor)? = json["cursor"] else { preconditionFailure("no cursor") }
        return Array("id: \(cursor)\ndata: \(json.text)\n\n".utf8)
    }

    private func json(_ changes: EncodedChanges) throws(KraftError) -> JSON {
        let batch: ChangeBatch<[UInt8]> = try ChangeBatch(changes) { [UInt8]($0) }
        return ["events": .array(batch.events.map(json)), "cursor": .string("\(batch.cursor)")]
    }

    private func json(_ event: ChangeEvent<[UInt8]>) -> JSON {
        var members: [JSON.Member] = []
        func add(_ name: String, _ value: JSON) { members.append(.init(name: name, value: value)) }
        func add(_ name: String, _ bytes: [UInt8], encoding field: String) {
            let (text, encoding): (String, String?) = ScanRequest.text(bytes, isBase64: isBase64)
            add(name, .string(text))
            if let encoding { add(field, .string(encoding)) }
        }
        switch event {
        case .reset: add("type", "reset")
        case .synced: add("type", "synced")
        case .put(let key, let value, let version):
            add("type", "put")
            add("key", key.bytes, encoding: "key_encoding")
            add("value", value, encoding: "encoding")
            add("version", .unsigned(version))
        case .delete(let key, let version):
            add("type", "delete")
            add("key", key.bytes, encoding: "key_encoding")
            add("version", .unsigned(version))
        }
        return .object(members)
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
