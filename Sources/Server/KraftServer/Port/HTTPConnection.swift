import KraftHTTP
import KraftLoop
import KraftMultiRaft

/// One client of the HTTP port, or one request that another node has forwarded.
///
/// `HTTPPort` owns the connection, which runs on the node's event loop and handles one request at a
/// time. `advance` takes events from the parser:
///
/// 1. When the head has arrived, `begin` finds the route and checks the origin and the token.
/// 2. While the body arrives, `reserve` counts it against the port's memory budget.
/// 3. `complete` runs the handler. Some routes answer on the loop. All other requests run in a
///    task, whose answer comes back through `ended`.
/// 4. `flush` sends the output at the end of the turn, which is one iteration of the loop.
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

    let port: HTTPPort
    private let client: Client
    /// The connection's position in the port's table. Reserved until the current request has ended,
    /// even if the client disconnects.
    let tableIndex: Int
    /// Exclusivity is unchecked, because accesses can't overlap: the stream calls no other code.
    @exclusivity(unchecked) private var stream = HTTPServerStream()
    private var request: RequestHead?
    @exclusivity(unchecked) private(set) var span: TraceSpan?
    @exclusivity(unchecked) private var visitor = Authorizer.Visitor()
    /// Headers that let a foreign page read the answer.
    @exclusivity(unchecked) private var originFields: [UInt8] = []
    /// The port needs tokens, and the client hasn't shown a valid one yet.
    @exclusivity(unchecked) private var isUnauthenticated = false
    /// How much of the current head an unauthenticated client has sent.
    private var headBytes = 0
    /// Whether `advance` is running, so that an answer needn't start it again.
    private var isAdvancing = false
    /// The part of `port.bodies` that the current body takes.
    @exclusivity(unchecked) private var reservedBytes = 0
    /// The part of `port.answers` that is this client's.
    @exclusivity(unchecked) private var unreadBytes = 0
    /// How many bytes haven't reached the client, and when that number last changed.
    private var lastUnsent: (byteCount: Int, at: UInt64) = (0, 0)
    /// The body of a request that is passed to its task while it arrives.
    private var parts: PartQueue?
    private var hasRoomForParts = true
    /// Ends the wait of the current request. Nil unless the request runs in a task.
    @exclusivity(unchecked) private var poll: LongPoll?
    /// Whether the client has been asked to use another node.
    private var isDismissed = false
    /// Called with true when there is room for more of a long answer, and with false if the
    /// connection ends.
    private var whenDrained: ((Bool) -> Void)?

    private(set) var isClosed = false
    private var isReading = true
    /// Further requests wait until more of the answers has been sent.
    private var isHeld = false
    /// The client has stopped sending, but may still wait for its answer.
    private var hasInputEnded = false
    /// Whether the port will call `flush` at the end of this turn.
    var isTouched = false
    private(set) var lastActive: UInt64
    /// Whether the client has ever sent a byte.
    private(set) var hasSpoken = false
    private var receivingSince: UInt64

    init(_ port: HTTPPort, _ client: Client, tableIndex: Int) {
        (self.port, self.client, self.tableIndex) = (port, client, tableIndex)
        lastActive = port.loop.now
        receivingSince = lastActive
        if case .socket(let socket) = client, port.authorizer.needsTokens {
            (isUnauthenticated, socket.isUnauthenticated) = (true, true)
        }
    }

    /// Whether a request is in progress whose end will be reported to the port.
    var isBusy: Bool { request != nil && stream.isAnswering || parts != nil }
    var queuedBytes: Int {
        guard case .socket(let socket) = client else { return stream.output.count }
        return socket.queuedBytes + stream.output.count
    }
    /// Whether some answer hasn't been sent completely yet.
    var isOwing: Bool { !isClosed && (isBusy || queuedBytes > 0) }

    /// Whether a request has begun to arrive, and its answer hasn't been sent.
    var isUnderWay: Bool { isOwing || !isClosed && request != nil }

    /// Whether the connection can be closed without losing an answer.
    var isIdle: Bool {
        guard case .socket = client else { return false }
        return !isClosed && !isOwing
    }

    /// When a stream or a long poll began, and whether it only reads. Nil for other requests.
    var wait: (since: UInt64, isRead: Bool)? {
        guard case .socket = client, !isClosed, isBusy, let route = request?.route, isLongPoll
        else { return nil }
        return (receivingSince, route.isRead)
    }

    private var isLongPoll: Bool { poll?.waits == true }

    // MARK: In

    func connected(_ connection: TCPConnection) {}

    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) { receive(bytes) }

    func receive(_ bytes: UnsafeRawBufferPointer) {
        // Read the clock again: a lease that expired before a read arrived must not look valid.
        port.driver.refreshClock()
        (lastActive, hasSpoken) = (port.loop.now, true)
        if !stream.isReceiving { receivingSince = lastActive }
        stream.receive(bytes)
        advance()
        guard isUnauthenticated, stream.isInHead else { return }
        headBytes += bytes.count
        if headBytes > AccessGate.unauthenticatedLimitBytes { close() }
    }

    func ended(_ connection: TCPConnection) {
        hasInputEnded = true
        endWait(.clientGone)
        parts?.finish(.init("the client has stopped sending"))
        advance()
        port.touch(self)
    }

    func wrote(_ connection: TCPConnection, _ owner: AnyObject) {
        lastActive = port.loop.now
        countOutput()
        if let then = whenDrained, queuedBytes < partsLimitBytes / 2 {
            whenDrained = nil
            then(true)
        }
        advance()
        if queuedBytes == 0 { port.touch(self) }
    }

    func closed(_ connection: TCPConnection, _ error: LoopError) { close() }

    /// Handles the received bytes as far as possible now.
    func advance() {
        guard !isAdvancing else { return }
        (isHeld, isAdvancing) = (false, true)
        defer { isAdvancing = false }
        while !isClosed {
            guard queuedBytes < limit(HTTPConnection.outputLimitBytes) else {
                isHeld = true
                break
            }
            switch stream.next() {
            case .none:
                guard reserve() else { continue }
                if stream.isEnding || !stream.output.isEmpty { port.touch(self) }
                return throttleInput()
            case .head: begin(pausedSince: nil)
            case .request: if reserve() { complete() }
            case .tooLarge:
                let limit = request?.route.bodyLimitBytes ?? 0
                refuse(.tooLarge("body: over \(limit) bytes"))
            case .part: hasRoomForParts = parts?.push(stream.takeBody()) ?? true
            case .malformed:
                if let parts {
                    // The task that reads the parts sends the answer.
                    parts.finish(.init("the body isn't valid HTTP/1.1"))
                } else {
                    refuse(
                        .badRequest("request: " + (stream.exceededLimit ?? "not valid HTTP/1.1")))
                }
            }
        }
        throttleInput()
    }

    /// Reads no faster than requests are handled.
    private func throttleInput() {
        guard case .socket(let socket) = client, !isClosed else { return }
        let mayRead =
            hasRoomForParts && stream.waitingByteCount < limit(HTTPConnection.inputLimitBytes)
        guard mayRead != isReading else { return }
        isReading = mayRead
        socket.setReading(mayRead)
    }

    /// A buffer limit, which is lower for a client that hasn't authenticated.
    private func limit(_ bytes: Int) -> Int {
        isUnauthenticated ? AccessGate.unauthenticatedLimitBytes : bytes
    }

    /// Checks the current request's origin and token, and finds its route. Nil if the request was a
    /// CORS preflight and has its answer, or if a timer will check the token again.
    private func admit(pausedSince: Instant?) throws(HTTPFault) -> RequestHead? {
        guard case .socket(let socket) = client else {
            return try RequestHead(stream.head, port.routes)
        }
        headBytes = 0
        if let origin = try port.browsers.check(stream.head, openPort: port.openPort) {
            originFields = Array(
                "Access-Control-Allow-Origin: \(origin)\r\nAccess-Control-Expose-Headers: *\r\nVary: Origin\r\n"
                    .utf8)
            if let answer = BrowserPolicy.preflight(stream.head) {
                write(answer)
                return nil
            }
        }
        switch try port.authorizer.admit(
            stream.head, port.routes, &visitor, pausedSince: pausedSince)
        {
        case .pass(let request):
            if visitor.claimedToken == nil { markAuthenticated() }
            if request.route.needs.audit != nil { visitor.address = socket.peerAddress }
            return request
        case .pause(let since):
            port.delays.add(AccessGate.pauseMilliseconds) { [self] in
                guard !isClosed else { return }
                begin(pausedSince: since)
                resume()
            }
            return nil
        }
    }

    private func markAuthenticated() {
        guard isUnauthenticated, visitor.identity != nil, case .socket(let socket) = client else {
            return
        }
        (isUnauthenticated, socket.isUnauthenticated) = (false, false)
    }

    private func begin(pausedSince: Instant?) {
        do throws(HTTPFault) {
            guard let request = try admit(pausedSince: pausedSince) else { return }
            let route = request.route
            if port.refusesRequests, !route.options.contains(.whileStopping) {
                var fault = HTTPFault(.unavailable, "the node is shutting down")
                // The node that has forwarded the request then asks another one.
                if case .node = client { fault.forwardTarget = .anyHolder }
                throw fault
            }
            if case .node = client, route.isStreamed { throw HTTPRoute.unforwardable }
            (self.request, span) = (request, TraceSpan.start(stream.head, route))
            if route.options.contains(.streamedBody) { return try streamBody() }
            try request.checkBodyLength(stream.head)
            stream.collectBody(limit: route.bodyLimitBytes)
        } catch {
            refuse(error)
        }
    }

    /// Reserves memory for the part of the body that has arrived. If there is none left, answers
    /// with an error and returns false.
    private func reserve() -> Bool {
        guard request != nil, parts == nil, stream.body.count > reservedBytes else { return true }
        guard port.bodies.tryResize(&reservedBytes, to: stream.body.count) else {
            refuse(
                .init(
                    .overloaded,
                    "the bodies of all requests in flight are too large: the limit is \(port.bodies.limitBytes) bytes"
                ))
            return false
        }
        return true
    }

    private func complete() {
        guard let request else { preconditionFailure("a request without a head") }
        if let parts {
            // The last part arrives together with the end.
            _ = parts.push(stream.takeBody())
            return parts.finish()
        }
        do {
            try port.authorizer.check(visitor, request.route, whole)
            markAuthenticated()
            if port.answers.isFull, request.route.waitsForMemory, case .socket = client,
                request.route.isRenewal?(whole) != true
            {
                awaitMemory()
            } else if let send = request.route.longAnswer {
                Task { [port, whole] in await send(whole, self, port) }
            } else if try request.route.onLoop?(LoopRequest(connection: self)) != true {
                runTask()
            }
        } catch let wrong as Authorizer.WrongSignature {
            port.delays.add(AccessGate.pauseMilliseconds) { [self] in
                guard !isClosed else { return }
                refuse(wrong.fault)
                resume()
            }
        } catch {
            refuse(HTTPFault(thrown: error))
        }
    }

    // MARK: Requests on the loop

    private var current: RequestHead {
        guard let request else { preconditionFailure("the request has been answered already") }
        return request
    }

    var body: [UInt8] { stream.body }
    var timeout: Duration { current.timeout }
    var isPlain: Bool { current.isPlain }
    var routeName: String? { request?.route.name }

    /// The current request as a task's handler gets it.
    var whole: ServerRequest {
        var whole = ServerRequest(stream.head, current, body: stream.body)
        let elapsed = Duration.nanoseconds(port.loop.now - min(port.loop.now, receivingSince))
        whole.deadline += max(.zero, timeout - elapsed)
        (whole.parts, whole.identity, whole.memory) = (parts, visitor.identity, port.answers)
        whole.poll = poll
        if case .socket(let socket) = client { whole.isEncrypted = socket.isEncrypted }
        return whole
    }

    func withPlainPart<Result>(_ body: (UnsafeRawBufferPointer) -> Result?) -> Result? {
        guard let request, request.isPlain else { return nil }
        return stream.head.withTarget { path in
            var first: Range<Int>?
            _ = request.route.pattern.matches(path) { first = first ?? $0 }
            return first.flatMap { body(UnsafeRawBufferPointer(rebasing: path[$0])) }
        }
    }

    private func audit(status: Int) {
        guard visitor.address != nil, let request else { return }
        TraceContext.within(span?.context) {
            port.authorizer.audit(visitor, request.route, whole, status: status)
        }
    }

    private var commonFields: [UInt8] {
        originFields.isEmpty ? port.commonFields : port.commonFields + originFields
    }

    private func commonFields(beside headers: [HTTPAnswer.Header]) -> [UInt8] {
        let hasRule: Bool = headers.contains {
            $0.name.utf8.count == 13 && $0.name.lowercased() == "cache-control"
        }
        return hasRule ? Array(commonFields.dropFirst(AnswerFields.cacheRule.count)) : commonFields
    }

    private func countOutput() {
        let bytes = isClosed ? 0 : max(0, queuedBytes - MemoryBudget.freeBytes)
        port.answers.resize(&unreadBytes, to: bytes)
    }

    /// Drops a long answer to a `GET` while there is no memory for it, and handles the request
    /// again later. Only a `GET` is safe to repeat. Returns whether the answer was dropped.
    @inline(__always)
    private func postpones(answerOf byteCount: Int) -> Bool {
        guard byteCount > MemoryBudget.freeBytes, port.answers.isFull, case .socket = client,
            !isClosed,
            !port.isStopping, request?.route.method == "GET"
        else { return false }
        awaitMemory()
        return true
    }

    /// Replaces a long answer with 504 while the budget is overdrawn. Any number of requests may have
    /// begun while there was memory, and one that may have taken effect can't be handled again.
    private func withinBudget(_ answer: HTTPAnswer) -> HTTPAnswer {
        guard answer.body.count > MemoryBudget.freeBytes, port.answers.isOverdrawn,
            case .socket = client, let route = request?.route, route.waitsForMemory
        else { return answer }
        let reason: String =
            "the answer was dropped, because \(port.answers.refusalOfAnswer.message)"
        return route.answer(to: HTTPFault(thrown: KraftError(.outcomeUnknown, reason)))
    }

    /// Checks every 5 ms whether there is memory, until the request's timeout ends.
    private func awaitMemory() {
        port.delays.add(5) { [self] in
            guard !isClosed else { return release() }
            if !port.answers.isFull {
                complete()
            } else if Duration.nanoseconds(port.loop.now - receivingSince) < timeout,
                !port.isStopping
            {
                return awaitMemory()
            } else {
                refuse(HTTPFault(thrown: port.answers.refusalOfAnswer))
            }
            resume()
        }
    }

    func answer(_ answer: HTTPAnswer) {
        guard !postpones(answerOf: answer.body.count) else { return }
        audit(status: answer.status)
        guard !isClosed else { return release() }
        write(withinBudget(answer))
        resume()
    }

    func answer(body: [UInt8], headers: (LoopRequest.Headers) -> Void) {
        guard !postpones(answerOf: body.count) else { return }
        audit(status: 200)
        guard !isClosed else { return release() }
        beginAnswer(200, request?.route)
        headers(LoopRequest.Headers(connection: self))
        stream.endHead(bodyCount: body.count, commonFields)
        stream.addBody(body)
        endAnswer()
        resume()
    }

    func addField(_ name: String, _ value: String) { stream.addField(name, value) }

    func addField(_ start: StaticString, _ number: UInt64, _ end: StaticString) {
        stream.addField(start, number, end)
    }

    /// Continues with the next request. Once the node has ended, there may be no further turn, so
    /// this flushes the answer itself.
    private func resume() {
        advance()
        if port.hasEnded, !isAdvancing { port.turnEnds() }
    }

    // MARK: Requests in tasks

    func runTask() {
        guard !isClosed else { return release() }
        let executor: ReservedExecutor? =
            current.route.isRenewal?(whole) == true ? .httpRenewals : nil
        let poll = LongPoll(isRead: current.route.isRead)
        self.poll = poll
        if hasInputEnded { poll.end(.clientGone) }
        if port.endsWaits || isDismissed && !isCancelledWhole { poll.end(.serverLeaving) }
        let task: Task<Void, Never> = TraceContext.within(span?.context) {
            Environment.spawn(on: executor, staysInTrace: true) {
                [port, whole, route = current.route] in
                let answer = await port.dispatcher.answer(whole, by: route)
                if let stream = answer.stream {
                    return await poll.run(waits: true) { [headers = answer.headers] in
                        await self.send(stream, headers: headers)
                    }
                }
                port.loop.execute { self.ended(answer) }
            }
        }
        if isCancelledWhole { poll.attach(task, waits: true) }
    }

    /// Whether the end of a wait cancels the request's whole task, which may then answer with an error.
    private var isCancelledWhole: Bool { request?.route.options.contains(.endsWithClient) == true }

    func endWait(_ end: LongPoll.End) { poll?.end(end) }

    /// Ends a wait, and closes the connection after the next answer. An idle connection is closed by
    /// a second call: a client that is about to send should learn of the close from an answer.
    func dismiss() {
        guard case .socket = client else { return }
        if isDismissed, !isUnderWay { return close() }
        isDismissed = true
        if !isCancelledWhole { endWait(.serverLeaving) }
    }

    func ended(_ answer: HTTPAnswer) {
        parts = nil
        guard !postpones(answerOf: answer.body.count) else { return }
        audit(status: answer.status)
        guard !isClosed else { return release() }
        hasRoomForParts = true
        write(withinBudget(answer))
        advance()
        port.turnEnds()
    }

    private func streamBody() throws(HTTPFault) {
        do { try port.authorizer.check(visitor, current.route, whole) } catch {
            throw (error as? Authorizer.WrongSignature)?.fault ?? HTTPFault(thrown: error)
        }
        stream.streamBody()
        parts = PartQueue { [port] in
            port.loop.execute {
                self.hasRoomForParts = true
                self.lastActive = port.loop.now
                self.advance()
            }
        }
        runTask()
    }

    // MARK: Out

    private func refuse(_ fault: HTTPFault) {
        let route =
            request?.route ?? port.routes.dialect(of: stream.head)
            ?? (try? port.routes.route(
                stream.head.effectiveMethod, stream.head.target.prefix { $0 != "?" }))
        write(route?.answer(to: fault) ?? .fault(fault), route)
    }

    /// Counts the request in the metrics, and writes the status line. A forwarded request is
    /// counted by the node that forwarded it.
    private func beginAnswer(_ status: Int, _ route: HTTPRoute?) {
        if case .socket = client {
            port.count(status, route, since: isLongPoll ? nil : receivingSince)
        }
        span.take()?.end(status: status)
        // This comes first, so that the answer's head announces the close.
        if port.isStopping || isDismissed { stream.endSoon() }
        stream.beginAnswer(status)
    }

    /// Whether the request may be that of a browser's `EventSource`. There is no route while the
    /// services start.
    private func isEventSource(_ route: HTTPRoute?) -> Bool {
        route?.options.isDisjoint(with: [.sendsEvents, .endsWithClient]) != true
            && stream.head.method == .get
            && stream.head["accept"]?.contains(HTTPAnswer.eventsType) == true
    }

    private func write(_ answer: HTTPAnswer, _ route: HTTPRoute? = nil) {
        // An `EventSource` reconnects after a stream has ended, but never after an error status.
        if answer.isTemporaryError, isEventSource(route ?? request?.route) {
            return write(.events(answer.errorEvent), route)
        }
        beginAnswer(answer.status, route ?? request?.route)
        for header in answer.headers { stream.addField(header.name, header.value) }
        let fields: [UInt8] = commonFields(beside: answer.headers)
        if answer.status == 304 {
            stream.endHead(fields)
        } else {
            stream.endHead(bodyCount: answer.body.count, fields)
        }
        stream.addBody(answer.body)
        endAnswer()
    }

    private func endAnswer() {
        if port.isStopping { stream.endSoon() }
        stream.endAnswer()
        if stream.output.count > MemoryBudget.freeBytes { countOutput() }
        release()
        port.touch(self)
    }

    /// The request has ended, and its position in the table can be reused.
    private func release() {
        span.take()?.end(status: nil)
        // Free a large body now, because the next request may come much later, or never.
        if reservedBytes > 4 << 10 { _ = stream.takeBody() }
        port.bodies.resize(&reservedBytes, to: 0)
        (request, visitor, originFields) = (nil, Authorizer.Visitor(), [])
        poll = nil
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
            countOutput()
            // `wrote` isn't called for bytes that the kernel accepts immediately.
            if isHeld, queuedBytes < limit(HTTPConnection.outputLimitBytes) { advance() }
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
    ///
    /// - `atOnce`: without waiting for the client to close its end, which a client that has leaked
    ///   the connection never does.
    func close(atOnce: Bool = false) {
        guard !isClosed else { return }
        isClosed = true
        countOutput()
        endWait(.clientGone)
        if case .socket(let socket) = client {
            if atOnce { socket.closeNow() } else { socket.close() }
        }
        parts?.finish(.init("the connection has ended"))
        let then = whenDrained
        whenDrained = nil
        then?(false)
        if request == nil || !isBusy { release() }
    }

    // MARK: Long answers

    /// Begins an answer whose body is sent in parts. Returns false if the client has disconnected.
    ///
    /// - `bodyCount`: nil if the body ends with the connection.
    func beginLongAnswer(_ headers: [HTTPAnswer.Header], bodyCount: Int?) -> Bool {
        guard !isClosed else { return false }
        if bodyCount == nil { stream.endSoon() }
        audit(status: 200)
        beginAnswer(200, request?.route)
        for header in headers { stream.addField(header.name, header.value) }
        if let bodyCount {
            stream.endHead(bodyCount: bodyCount, commonFields(beside: headers))
        } else {
            stream.endHead(commonFields(beside: headers))
        }
        return true
    }

    /// While this much is unsent, a long answer gets no further part. There may be thousands of
    /// streams, so each gets only what the budget leaves to every client.
    var partsLimitBytes: Int {
        request?.route.longAnswer == nil ? MemoryBudget.freeBytes : HTTPConnection.outputLimitBytes
    }

    /// Adds a part. `then` gets true when there is room for the next one, or false if the client
    /// has disconnected.
    func add(_ part: [UInt8], then: @escaping (Bool) -> Void) {
        guard !isClosed, visitor.identity?.isValid != false else { return then(false) }
        stream.addBody(part)
        flush()
        if isClosed { return then(false) }
        if queuedBytes < partsLimitBytes { then(true) } else { whenDrained = then }
    }

    /// Ends a long answer. If parts are missing (`isWhole` is false), the connection is closed, so
    /// that the client notices.
    func endLongAnswer(isWhole: Bool) {
        guard !isClosed else { return release() }
        if !isWhole { stream.endSoon() }
        endAnswer()
        advance()
        port.turnEnds()
    }

    // MARK: Time

    private func hasStoppedReading(now: UInt64) -> Bool {
        guard case .socket(let socket) = client else { return false }
        let unsent = socket.unsentBytes
        if unsent != lastUnsent.byteCount { lastUnsent = (unsent, now) }
        return now - min(now, max(lastUnsent.at, lastActive)) > HTTPPort.crowdedLimitNanoseconds
    }

    /// Whether the port should close the connection: the client has been idle for too long, sends
    /// or reads too slowly, or its token has become invalid during a long request.
    func isOverdue(now: UInt64) -> Bool {
        if parts != nil || isLongPoll, let identity = visitor.identity,
            !identity.isValid || identity.freshness?.state(at: .loopClock) == .stale
        {
            return true
        }
        let idle = now - min(now, lastActive)
        let limit =
            isUnauthenticated
            ? AccessGate.unauthenticatedLimitNanoseconds : HTTPPort.idleLimitNanoseconds
        // A backup may pause without harm while only feeds wait.
        let isNeeded: Bool =
            request?.route.longAnswer == nil ? port.answers.isCrowded : port.answers.isFull
        if unreadBytes > 0 || whenDrained != nil, isNeeded, hasStoppedReading(now: now) {
            return true
        }
        if queuedBytes > 0 { return idle > limit }
        if isBusy {
            // A task that reads the body while it arrives may wait for the client.
            return parts != nil && hasRoomForParts && stream.isReceiving
                && idle > limit
        }
        if stream.isReceiving, now - min(now, receivingSince) > limit {
            return true
        }
        return idle > limit
    }
}
