import KraftHTTP
import KraftKeyValue
import KraftLoop
import KraftMultiRaft

/// One client of the HTTP port, or one request that another node has forwarded.
///
/// Simple requests on keys are carried out on the loop. All others run in a task, and their answers
/// are passed back to `ended`.
///
/// `@unchecked Sendable`: loop-confined; tasks only pass it back to the loop.
final class HTTPConnection: TCPConnectionDelegate, @unchecked Sendable {
    enum Client {
        case socket(TCPConnection)
        /// The answer goes back to this node, with the number of its request.
        case node(NodeID, request: UInt64)
    }

    /// While more answers than this wait to be sent, no further request is handled.
    static let outputLimitBytes = 1 << 20
    /// While more received bytes than this wait to be parsed, reading pauses.
    static let inputLimitBytes = 64 << 10

    /// A request that is being carried out on the loop.
    private struct Job {
        var group: GroupName
        /// Nil for writes.
        var key: KeyValueStore.Key?
    }

    private let port: HTTPPort
    private let client: Client
    /// The connection's position in the port's table. Reserved until the current request has ended,
    /// even if the client disconnects.
    let place: Int
    /// Unchecked, because accesses can't overlap: it calls nobody.
    @exclusivity(unchecked) private var stream = HTTPServerStream()
    private var request: RequestHead?
    private var job: Job?
    private var reservedBytes = 0
    /// The body of a request that is passed to its task while it arrives.
    private var parts: PartQueue?
    private var hasRoomForParts = true
    /// Called with true when there is room for more of a long answer, and with false if the
    /// connection ends.
    private var whenDrained: ((Bool) -> Void)?

    private(set) var isClosed = false
    private var isReading = true
    /// Further requests wait until more of the answers has been sent.
    private var isHeld = false
    /// The client has stopped sending, but may still wait for its answer.
    private var hasInputEnded = false
    /// Has output for the next `flush`.
    var isTouched = false
    private(set) var lastActive: UInt64
    private var receivingSince: UInt64

    init(_ port: HTTPPort, _ client: Client, place: Int) {
        (self.port, self.client, self.place) = (port, client, place)
        lastActive = port.loop.now
        receivingSince = lastActive
    }

    /// Whether a request is in progress whose end will be reported to the port.
    var isBusy: Bool { request != nil && stream.isAnswering || parts != nil }
    private var queuedBytes: Int {
        guard case .socket(let socket) = client else { return stream.output.count }
        return socket.queuedBytes + stream.output.count
    }
    /// Whether some answer hasn't been sent completely yet.
    var isOwing: Bool { !isClosed && (isBusy || queuedBytes > 0) }

    /// Whether nobody would miss an answer if the connection ended now.
    var isIdle: Bool {
        guard case .socket = client else { return false }
        return !isClosed && !isOwing
    }

    // MARK: In

    func connected(_ connection: TCPConnection) {}

    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) { receive(bytes) }

    func receive(_ bytes: UnsafeRawBufferPointer) {
        // Read the clock again: a lease that expired before a read arrived must not look valid.
        port.driver.refreshClock()
        lastActive = port.loop.now
        if !stream.isReceiving { receivingSince = lastActive }
        stream.receive(bytes)
        advance()
    }

    func ended(_ connection: TCPConnection) {
        hasInputEnded = true
        parts?.finish(.init("the client has stopped sending"))
        advance()
        port.touch(self)
    }

    func wrote(_ connection: TCPConnection, _ owner: AnyObject) {
        lastActive = port.loop.now
        if queuedBytes < HTTPConnection.outputLimitBytes / 2, let then = whenDrained {
            whenDrained = nil
            then(true)
        }
        advance()
        if queuedBytes == 0 { port.touch(self) }
    }

    func closed(_ connection: TCPConnection, _ error: LoopError) { close() }

    /// Handles the received bytes as far as possible now.
    func advance() {
        isHeld = false
        while !isClosed {
            guard queuedBytes < HTTPConnection.outputLimitBytes else {
                isHeld = true
                break
            }
            switch stream.next() {
            case .none:
                guard reserve() else { continue }
                if stream.isEnding || !stream.output.isEmpty { port.touch(self) }
                return regulate()
            case .head: begin()
            case .request: if reserve() { complete() }
            case .tooLarge:
                let limit = request?.endpoint.bodySizeLimitBytes ?? 0
                write(.fault(.tooLarge("body: over \(limit) bytes")))
            case .part: hasRoomForParts = parts?.push(stream.takeBody()) ?? true
            case .malformed:
                if let parts {
                    // The task that reads the parts sends the answer.
                    parts.finish(.init("the body isn't valid HTTP/1.1"))
                } else {
                    write(.fault(.badRequest("request: not valid HTTP/1.1")))
                }
            }
        }
        regulate()
    }

    /// Reads no faster than requests are handled.
    private func regulate() {
        guard case .socket(let socket) = client, !isClosed else { return }
        let mayRead =
            hasRoomForParts && stream.waitingByteCount < HTTPConnection.inputLimitBytes
        guard mayRead != isReading else { return }
        isReading = mayRead
        socket.setReading(mayRead)
    }

    private func begin() {
        do throws(HTTPFault) {
            var request = try RequestHead(stream.head)
            if port.isStopping, request.endpoint != .liveness, request.endpoint != .metrics {
                throw HTTPFault(.unavailable, "the node is shutting down")
            }
            if request.endpoint.isForNodes, case .socket = client {
                throw .notFound("no such path")
            }
            try request.readSession(stream.head)
            if request.endpoint.isStreamed, case .node = client {
                throw .badRequest("streams can't be forwarded")
            }
            self.request = request
            if case .restoreGroup(let name) = request.endpoint {
                stream.streamBody()
                return restore(name, request)
            }
            try request.checkBodyLength(stream.head)
            stream.collectBody(limit: request.endpoint.bodySizeLimitBytes)
        } catch {
            write(.fault(error))
        }
    }

    /// Reserves memory for the part of the body that has arrived. If there is none left, answers
    /// with an error and returns false.
    private func reserve() -> Bool {
        guard request != nil, parts == nil, stream.body.count > reservedBytes else { return true }
        guard port.budget.take(stream.body.count - reservedBytes) else {
            write(.fault(.init(.overloaded, "the bodies of all requests in flight are too large")))
            return false
        }
        reservedBytes = stream.body.count
        return true
    }

    private func complete() {
        guard let request else { preconditionFailure("a request without a head") }
        if let parts {
            // The last part arrives together with the end.
            _ = parts.push(stream.takeBody())
            return parts.finish()
        }
        if case .backupGroup(let name) = request.endpoint { return back(up: name, request) }
        do throws(HTTPFault) {
            if try startOnLoop(request) { return }
        } catch {
            return write(.fault(error))
        }
        runTask()
    }

    // MARK: Requests on the loop

    /// Starts a request on the loop. Returns false if it has to run in a task.
    private func startOnLoop(_ request: RequestHead) throws(HTTPFault) -> Bool {
        guard request.session == nil, request.endpoint.isOnKey,
            let work = try KeyRequest(
                request.endpoint, request.parameters, body: stream.body,
                condition: request.condition)
        else { return false }
        guard let start = port.start(work, at: place, timeout: request.timeout) else {
            return false
        }
        var key: KeyValueStore.Key?
        if case .read(let wanted, _) = work { key = wanted }
        job = Job(group: start.group, key: key)
        if start.isReady { readReady(start.slot, isLocal: true) }
        return true
    }

    func completed(_ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer) {
        guard let job else { return }
        self.job = nil
        guard !isClosed else { return release() }
        switch outcome {
        // Nothing took effect. A task waits until the key is free.
        case .done where KeyValueStore.isLocked(reply: reply): return runTask()
        case .done(let index, _, _):
            if let version = port.writeWritten(reply, job.group, index) {
                // The most frequent answer.
                stream.beginAnswer(200)
                stream.addField(
                    "Content-Type: application/json\r\nETag: \"", version.rawValue, "\"\r\n")
                stream.endHead(bodyCount: port.scratch.count, port.commonFields)
                stream.addBody(port.scratch)
                endAnswer()
            } else {
                write(HTTPAnswer(reply, group: job.group, index: index))
            }
        case .refused(.staleRoute, _), .refused(.groupNotFound, _):
            // Nothing took effect. A task finds the new route, or a node that has the group.
            return runTask()
        default:
            guard let error = KraftError(outcome, group: job.group) else { return }
            write(.fault(port.fault(error, job.group, isRead: job.key != nil)))
        }
        advance()
    }

    /// - `isLocal`: the value may be older than transactions that are already committed.
    func readReady(_ slot: GroupSlot, isLocal: Bool = false) {
        guard let job, let key = job.key else { return }
        self.job = nil
        guard !isClosed else { return release() }
        let query = isLocal ? KeyValueStore.Query.getPast(key, locksAfter: .zero) : .get(key)
        guard let answer = port.driver.answer(query, of: slot, KeyValueStore.self) else {
            // The state is being restored. A task reports that or finds another node.
            return runTask()
        }
        // A task waits until the key is free.
        if case .locked = answer { return runTask() }
        let index = port.driver.appliedIndex(of: slot)
        if case .value(let value, let version) = answer, request?.preconditions == nil {
            return write(value, version: version, group: job.group, index: index)
        }
        do throws(HTTPFault) {
            write(try KeyRequest.answer(answer, group: job.group, index: index))
        } catch {
            write(.fault(error))
        }
    }

    /// The most frequent answer to a read: what `KeyRequest.answer` gives, without its strings.
    private func write(_ value: [UInt8], version: LogIndex, group: GroupName, index: LogIndex) {
        stream.beginAnswer(200)
        stream.addField("Content-Type", "application/octet-stream")
        stream.addField("Kraft-Group", group.string)
        stream.addField("Kraft-Index: ", index.rawValue, "\r\n")
        stream.addField("Kraft-Version: ", version.rawValue, "\r\n")
        stream.addField("ETag: \"", version.rawValue, "\"\r\n")
        stream.endHead(bodyCount: value.count, port.commonFields)
        stream.addBody(value)
        endAnswer()
    }

    /// The node shuts down, so the job will never be completed.
    func abandon() {
        guard let job else { return }
        self.job = nil
        guard !isClosed else { return release() }
        let error = KraftError(
            .outcomeUnknown, "the node shut down while the request was in progress",
            group: job.group)
        write(.fault(port.fault(error, job.group, isRead: job.key != nil)))
    }

    // MARK: Requests in tasks

    private func runTask() {
        guard let request else { preconditionFailure("a task without a request") }
        var passed = PassedRequest(stream.head, request.parameters, body: stream.body)
        passed.condition = request.condition
        let elapsed = Duration.nanoseconds(port.loop.now - min(port.loop.now, receivingSince))
        let deadline = ContinuousClock.now + max(.zero, request.timeout - elapsed)
        Task { [port, passed] in
            let answer = await port.server.answer(request, passed, deadline: deadline)
            port.loop.execute { self.ended(answer) }
        }
    }

    func ended(_ answer: HTTPAnswer) {
        parts = nil
        guard !isClosed else { return release() }
        hasRoomForParts = true
        write(answer)
        advance()
        port.turnEnds()
    }

    private func restore(_ name: GroupName, _ request: RequestHead) {
        let parts = PartQueue { [port] in
            port.loop.execute {
                self.hasRoomForParts = true
                self.lastActive = port.loop.now
                self.advance()
            }
        }
        self.parts = parts
        Task { [port] in
            let answer = await port.server.restore(name, parts, timeout: request.timeout)
            port.loop.execute { self.ended(answer) }
        }
    }

    // MARK: Out

    private func write(_ answer: HTTPAnswer) {
        var answer = answer
        if let preconditions = request?.preconditions {
            answer = preconditions.applied(to: answer, isRead: request?.endpoint.isWrite == false)
        }
        stream.beginAnswer(answer.status)
        for header in answer.headers { stream.addField(header.name, header.value) }
        if answer.status == 304 {
            stream.endHead(port.commonFields)
        } else {
            stream.endHead(bodyCount: answer.body.count, port.commonFields)
        }
        stream.addBody(answer.body)
        endAnswer()
    }

    private func endAnswer() {
        if port.isStopping { stream.endSoon() }
        stream.endAnswer()
        release()
        port.touch(self)
    }

    /// The request has ended, and its position in the table can be reused.
    private func release() {
        port.budget.give(reservedBytes)
        // The next request may come much later, or never.
        if reservedBytes > 4 << 10 { _ = stream.takeBody() }
        reservedBytes = 0
        request = nil
        if isClosed { port.remove(self) }
    }

    /// Sends the queued output. Called at the end of a turn.
    func flush() {
        isTouched = false
        guard !isClosed else { return }
        lastActive = port.loop.now
        switch client {
        case .socket(let socket):
            if !stream.output.isEmpty {
                stream.output.withUnsafeBytes { socket.send($0) }
                stream.output.removeAll(keepingCapacity: stream.output.capacity <= 16 << 10)
            }
            // `wrote` isn't called for bytes that the kernel accepts immediately.
            if isHeld, queuedBytes < HTTPConnection.outputLimitBytes { advance() }
            let isOver = hasInputEnded && !stream.isAnswering && parts == nil && !isHeld
            // Wait until everything has been sent, because `close` waits only briefly.
            if stream.isEnding || isOver, queuedBytes == 0 { close() }
        case .node(let node, let number):
            guard request == nil, !stream.output.isEmpty else { return }
            port.reply(to: node, number, stream.output)
            close()
        }
    }

    /// Closes the connection after the queued output has been sent.
    func close() {
        guard !isClosed else { return }
        isClosed = true
        if case .socket(let socket) = client { socket.close() }
        parts?.finish(.init("the connection has ended"))
        let then = whenDrained
        whenDrained = nil
        then?(false)
        if request == nil || !isBusy && job == nil { release() }
    }

    // MARK: Long answers

    /// Begins an answer whose body is sent in parts. Returns false if the client has disconnected.
    func beginLongAnswer(_ headers: [HTTPAnswer.Header], bodyCount: Int) -> Bool {
        guard !isClosed else { return false }
        stream.beginAnswer(200)
        for header in headers { stream.addField(header.name, header.value) }
        stream.endHead(bodyCount: bodyCount, port.commonFields)
        return true
    }

    /// Adds a part. `then` gets true when there is room for the next one, or false if the client
    /// has disconnected.
    func add(_ part: [UInt8], then: @escaping (Bool) -> Void) {
        guard !isClosed else { return then(false) }
        stream.addBody(part)
        flush()
        if isClosed { return then(false) }
        if queuedBytes < HTTPConnection.outputLimitBytes { then(true) } else { whenDrained = then }
    }

    /// All parts were added, or the rest is missing. In that case the connection is closed, so that
    /// the client notices.
    func endLongAnswer(isWhole: Bool) {
        guard !isClosed else { return release() }
        if !isWhole { stream.endSoon() }
        endAnswer()
        advance()
        port.turnEnds()
    }

    private func back(up name: GroupName, _ request: RequestHead) {
        Task { [port] in await port.server.sendBackup(of: name, request.timeout, to: self, port) }
    }

    // MARK: Time

    /// Whether the client has been idle for too long, or takes too long.
    func isOverdue(now: UInt64) -> Bool {
        let idle = now - min(now, lastActive)
        if queuedBytes > 0 { return idle > HTTPPort.idleLimitNanoseconds }
        if isBusy {
            // A task that reads the body while it arrives may wait for the client.
            return parts != nil && hasRoomForParts && stream.isReceiving
                && idle > HTTPPort.idleLimitNanoseconds
        }
        if stream.isReceiving, now - min(now, receivingSince) > HTTPPort.idleLimitNanoseconds {
            return true
        }
        return idle > HTTPPort.idleLimitNanoseconds
    }
}
