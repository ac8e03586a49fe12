import KraftHTTP
import KraftLoop
import KraftMultiRaft

/// The HTTP listener of a `KraftServer`. It owns the `HTTPConnection`s and what they share, such as
/// the memory budgets, and closes connections that are idle or stuck. It also receives the requests
/// that other nodes forward.
///
/// The port runs on the node's own event loop. All requests that arrive in one turn (iteration) of
/// the loop are proposed together, and each connection gets its answers with one system call.
///
/// `@unchecked Sendable`: loop-confined; other threads only pass it to the loop.
final class HTTPPort: LoopServer, @unchecked Sendable {
    /// How long a connection may be idle, take to send a request, or leave its answers unread. Then
    /// it is closed.
    static let idleLimitNanoseconds: UInt64 = 75_000_000_000
    /// How long a long answer may stay unread while others wait for its memory.
    static let crowdedLimitNanoseconds: UInt64 = 5_000_000_000
    /// While the port is full, connections that are idle for longer than this are closed to make
    /// room.
    private static let idleLimitWhenFullNanoseconds: UInt64 = 1_000_000_000
    /// The same limit for connections that have never sent anything. It doesn't apply with TLS,
    /// whose handshake needs more time.
    private static let silenceLimitWhenFullNanoseconds: UInt64 = 90_000_000
    private static let sweepIntervalMilliseconds: UInt64 = 250
    /// How long sending the last answers may take when the node shuts down.
    private static let endTimeoutNanoseconds: UInt64 = 1_000_000_000

    let driver: NodeDriver
    let loop: EventLoop
    let dispatcher: Dispatcher
    let authorizer: Authorizer
    let browsers: BrowserPolicy
    let delays: Delays
    /// Nil if the port needs a token.
    let openPort: BrowserPolicy.OpenPort?
    @exclusivity(unchecked) private var table: RouteTable
    @exclusivity(unchecked) private var meters: [RequestMeter]
    private let book: AddressBook
    private let hasTLS: Bool
    private let whenEnded: () -> Void
    private var listener: TCPListener?
    /// Indexed by `HTTPConnection.tableIndex`. Exclusivity is unchecked, as for `touched`: accesses
    /// can't overlap, and each request makes several.
    @exclusivity(unchecked) private(set) var connections: [HTTPConnection?] = []
    private var freeIndexes: [Int] = []
    /// The connections to flush at the end of this turn.
    @exclusivity(unchecked) private var touched: [HTTPConnection] = []
    private var sweeper: LoopTimer?
    private var fields: AnswerFields
    private var endsWaitsUntil: UInt64 = 0
    private var serving = ServingWatch()
    private(set) var hasEnded = false

    let bodies: MemoryBudget
    private(set) var isStopping = false
    private(set) var refusesRequests = false
    let answers: MemoryBudget
    let peers: PeerRequests

    /// Throws if it can't listen on the address.
    init(
        _ driver: NodeDriver, _ server: KraftServer, listen address: NetworkAddress,
        whenEnded: @escaping () -> Void
    ) throws(LoopError) {
        (self.driver, loop, self.whenEnded) = (driver, driver.loop, whenEnded)
        (dispatcher, table, book) = (server.dispatcher, server.dispatcher.table, server.book)
        bodies = MemoryBudget(limitBytes: driver.bufferLimit(upTo: KraftServer.bodyBudgetBytes))
        answers = MemoryBudget(
            limitBytes: driver.bufferLimit(upTo: 4 * KraftServer.bodyBudgetBytes))
        meters = table.services.map(driver.requestMeter)
        hasTLS = server.kraft.configuration.tls != nil
        fields = AnswerFields(node: server.kraft.node)
        (authorizer, browsers) = (Authorizer(server.kraft), server.browsers)
        let configuration: KraftConfiguration = server.kraft.configuration
        let ownName: String? = NetworkAddress(server.http)?.host.lowercased()
        openPort =
            authorizer.needsTokens
            ? nil
            : .init(
                names: configuration.ownNames + (ownName.map { [$0] } ?? []),
                certificates: configuration.tls)
        (peers, delays) = (PeerRequests(driver), Delays(loop))
        var limits = TCPListener.Limits()
        limits.connections = KraftServer.connectionLimit
        // A client that finds the kernel's queue full waits seconds before it tries again.
        (limits.letsWait, limits.backlog) = (true, 4_096)
        listener = try TCPListener(
            loop, address, limits: limits,
            encryption: server.kraft.configuration.encryption(of: "http")
        ) { [unowned self] socket in
            accept(socket)
        }
        listener?.whileWaiting = { [unowned self] in makeRoom(now: loop.now) }
        _ = driver.add(self)
    }

    var boundPort: UInt16 { listener?.bound.port ?? 0 }

    /// The routes. While services are still starting, each call fetches the table again.
    var routes: RouteTable {
        if table.isIncomplete {
            table = dispatcher.table
            meters = table.services.map(driver.requestMeter)
        }
        return table
    }

    /// Counts an answered request in its service's metrics. `route` is nil if the request had none.
    /// `start` is nil if it has waited on purpose, so that it adds no latency sample.
    func count(_ status: Int, _ route: HTTPRoute?, since start: UInt64?) {
        let index = route?.service.load(ordering: .relaxed) ?? 0
        guard index < meters.count else { return }
        meters[index].count(
            RequestEnding(status: status),
            nanoseconds: start.map { loop.now - min(loop.now, $0) })
    }

    func address(of node: NodeID) -> String? { book.address(of: node, among: driver.peers) }

    /// The headers that every answer has.
    var commonFields: [UInt8] { fields.lines(now: loop.now) }

    // MARK: Connections

    private func accept(_ socket: TCPConnection) -> any TCPConnectionDelegate {
        socket.staysHalfOpen = true
        if sweeper == nil {
            let interval = HTTPPort.sweepIntervalMilliseconds
            sweeper = LoopTimer(loop, everyMilliseconds: interval) { [unowned self] in sweep() }
        }
        return add(.socket(socket))
    }

    private func add(_ client: HTTPConnection.Client) -> HTTPConnection {
        let index: Int
        if let free = freeIndexes.popLast() {
            index = free
        } else {
            index = connections.count
            connections.append(nil)
        }
        let connection = HTTPConnection(self, client, tableIndex: index)
        connections[index] = connection
        return connection
    }

    func remove(_ connection: HTTPConnection) {
        guard connections[connection.tableIndex] === connection else { return }
        connections[connection.tableIndex] = nil
        freeIndexes.append(connection.tableIndex)
    }

    private func sweep() {
        let now = loop.now
        for connection in connections where connection?.isOverdue(now: now) == true {
            connection?.close()
        }
        if freeIndexes.count == connections.count {
            sweeper?.stop()
            sweeper = nil
        }
    }

    /// Closes the connections that have been idle longest, up to half of all. If these are less than
    /// a sixteenth, streams and long polls make up the difference.
    private func makeRoom(now: UInt64) {
        let idle = connections.compactMap { $0 }.filter { connection in
            let limit =
                connection.hasSpoken || hasTLS
                ? HTTPPort.idleLimitWhenFullNanoseconds : HTTPPort.silenceLimitWhenFullNanoseconds
            return connection.isIdle && now - min(now, connection.lastActive) > limit
        }
        let longest = idle.sorted { $0.lastActive < $1.lastActive }
        for connection in longest.prefix(KraftServer.connectionLimit / 2) {
            connection.close(atOnce: true)
        }
        let openCount: Int = connections.count - freeIndexes.count
        closeWaiting(count: openCount / 16 + 1 - idle.count, now: now)
    }

    /// Closes the oldest streams and long polls. Those that only read go first, because their clients
    /// lose nothing by asking again, while a waiter for a lock loses its position.
    private func closeWaiting(count: Int, now: UInt64) {
        guard count > 0 else { return }
        var waiting: [(rank: (Int, UInt64), connection: HTTPConnection)] = []
        for case let connection? in connections {
            guard let wait = connection.wait,
                now - min(now, wait.since) > HTTPPort.idleLimitWhenFullNanoseconds
            else { continue }
            waiting.append(((wait.isRead ? 0 : 1, wait.since), connection))
        }
        waiting.sort { $0.rank < $1.rank }
        for each in waiting.prefix(count) { each.connection.close(atOnce: true) }
    }

    /// Schedules a flush of the connection for the end of this turn.
    func touch(_ connection: HTTPConnection) {
        guard !connection.isTouched else { return }
        connection.isTouched = true
        touched.append(connection)
    }

    // MARK: LoopServer

    // The port itself asks nothing of the groups.
    func completed(_: RequestToken, _: Completion.Outcome, reply: UnsafeRawBufferPointer) {}
    func readReady(_: RequestToken, _: GroupSlot) {}

    func received(_ message: [UInt8], from node: NodeID) {
        guard let request = peers.received(message, from: node) else { return }
        let connection = add(.node(node, request: request.number))
        request.bytes.withUnsafeBytes { connection.receive($0) }
        // Only complete requests are forwarded.
        if !connection.isOwing { connection.close() }
    }

    func reply(to node: NodeID, _ number: UInt64, _ answer: [UInt8]) {
        peers.reply(to: node, number, answer)
    }

    func disconnected(from node: NodeID) { peers.disconnected(from: node) }

    func turnEnds() {
        while !touched.isEmpty {
            let batch = touched
            touched.removeAll(keepingCapacity: true)
            for connection in batch { connection.flush() }
        }
    }

    func abandoned() {
        hasEnded = true
        peers.abandon()
        turnEnds()
    }

    // MARK: The end

    /// Sends the clients away if the node's condition asks for that.
    func observe(_ condition: ServingWatch.Condition) {
        guard serving.observe(condition, at: driver.now) else { return }
        for connection in connections { connection?.dismiss() }
    }

    /// Ends the waits of long polls, also of those that arrive during the next second.
    func endWaits() {
        endsWaitsUntil = loop.now + HTTPPort.endTimeoutNanoseconds
        for connection in connections { connection?.endWait(.serverLeaving) }
    }

    var endsWaits: Bool { isStopping || loop.now < endsWaitsUntil }

    /// Accepts no more connections, lets each open one finish one more request, and ends the waits
    /// of long polls. Returns whether any request is still in flight.
    @discardableResult
    func windDown() -> Bool {
        isStopping = true
        listener?.close()
        endWaits()
        return connections.contains { $0?.isUnderWay == true }
    }

    /// Accepts no more connections, and closes each open connection after its current request.
    func stop() {
        windDown()
        refusesRequests = true
        for connection in connections where connection?.isOwing == false { connection?.close() }
    }

    /// Stops the port when the node shuts down. Calls `then` once all answers are sent, or after
    /// `endTimeoutNanoseconds`.
    func end(then: @escaping () -> Void) {
        stop()
        turnEnds()
        whenEnded()
        let limit = loop.now + HTTPPort.endTimeoutNanoseconds
        var isOver = false
        var timer: LoopTimer?
        func finishIfDone() {
            let isOwing = connections.contains { $0?.isOwing == true }
            guard !isOver, !isOwing || EventLoop.clock >= limit else { return }
            isOver = true
            timer?.stop()
            sweeper?.stop()
            then()
        }
        timer = LoopTimer(loop, everyMilliseconds: 10) { finishIfDone() }
        finishIfDone()
    }
}
