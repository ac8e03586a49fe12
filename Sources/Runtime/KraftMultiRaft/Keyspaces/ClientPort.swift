import KraftLoop

/// Serves the node's keyspaces to programs outside the cluster (`KraftClient`). Loop-confined.
///
/// `docs/wire-format.md` describes what they send.
final class ClientPort: LoopServer, @unchecked Sendable {
    typealias Serve = (KeyspaceRequest, AccessIdentity?, _ then: @escaping (NodeAnswer) -> Void) ->
        Void

    /// How long a client may be silent while it waits for nothing. Then its connection is closed.
    static let idleLimitNanoseconds: UInt64 = 75_000_000_000
    /// How often clients that wait for answers get a sign of life.
    private static let beatIntervalMilliseconds: UInt64 = 500

    let driver: NodeDriver
    let clusterID: String
    let gate: AccessGate?
    let delays: Delays
    /// The longest request of a client: one command.
    let requestSizeLimitBytes: Int
    /// Carries out a request.
    let serve: Serve
    /// The address that clients are given. Constant once the port is open, so any thread may read it.
    private(set) var address = ""
    private var listener: TCPListener?
    private var clients: [ObjectIdentifier: ServedClient] = [:]
    private var touched: [ServedClient] = []
    private var timer: LoopTimer?

    /// Throws if it can't listen on the address.
    init(
        _ driver: NodeDriver, _ configuration: KraftConfiguration, listen address: NetworkAddress,
        serve: @escaping Serve
    ) throws(LoopError) {
        (self.driver, self.serve, clusterID) = (driver, serve, configuration.clusterID)
        (gate, delays) = (configuration.gate, Delays(driver.loop))
        requestSizeLimitBytes = configuration.limits.commandSizeBytes + (4 << 10)
        var limits = TCPListener.Limits()
        limits.connections = configuration.inboundConnectionLimit
        let listener = try TCPListener(
            driver.loop, address, limits: limits, encryption: configuration.encryption(of: "client")
        ) {
            [unowned self] socket in accept(socket)
        }
        self.listener = listener
        self.address = configuration.clientAddress(bound: listener.bound)
        // It makes no requests of its own on the loop, so it needs no tokens.
        _ = driver.add(self)
    }

    private func accept(_ socket: TCPConnection) -> any TCPConnectionDelegate {
        let client = ServedClient(self, socket)
        clients[ObjectIdentifier(client)] = client
        if timer == nil {
            let interval = ClientPort.beatIntervalMilliseconds
            timer = LoopTimer(driver.loop, everyMilliseconds: interval) { [unowned self] in
                for client in Array(clients.values) { client.beat() }
            }
        }
        return client
    }

    func remove(_ client: ServedClient) {
        clients[ObjectIdentifier(client)] = nil
        guard clients.isEmpty else { return }
        timer?.stop()
        timer = nil
    }

    /// The client has something to send when the turn ends.
    func touch(_ client: ServedClient) { touched.append(client) }

    // MARK: LoopServer

    func turnEnds() {
        while !touched.isEmpty {
            let now = touched
            touched.removeAll(keepingCapacity: true)
            for client in now { client.flush() }
        }
    }

    func abandoned() {}

    func end(then: @escaping () -> Void) {
        listener?.close()
        listener = nil
        turnEnds()
        // What is queued is still sent.
        for client in Array(clients.values) { client.close() }
        then()
    }

    func received(_ message: [UInt8], from node: NodeID) {}
    func disconnected(from node: NodeID) {}

    func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) { preconditionFailure("it has no requests on the loop") }

    func readReady(_ token: RequestToken, _ slot: GroupSlot) {
        preconditionFailure("it has no requests on the loop")
    }
}

/// One client of the port. Loop-confined.
final class ServedClient: TCPConnectionDelegate {
    /// While more requests than this are under way, or more bytes of them, or more bytes of answers wait to be sent, no
    /// further request is read.
    private static let requestLimit = 1_024
    private static let requestLimitBytes = 8 << 20
    private static let outputLimitBytes = 8 << 20
    /// No request waits longer for its group, however long the client would. It asks again.
    private static let patienceMilliseconds: UInt64 = 30_000
    /// While more wait than this, the outcomes of requests are called unknown instead of sending long answers.
    private static let backlogLimitBytes = 32 << 20
    /// A client that hasn't said which cluster it wants may send no more than this.
    private static let helloLimitBytes = 8 << 10

    private let port: ClientPort
    private let socket: TCPConnection
    private var frames = ClientFrames(sizeLimitBytes: ServedClient.helloLimitBytes)
    private var output = ByteWriter()
    private var isGreeted = false
    private var identity: AccessIdentity?
    /// Its token wasn't known, and is about to be looked up again.
    private var isPausing = false
    /// When it connected, or was last known to be let in.
    private var lastWelcome: UInt64
    private var underWayCount = 0
    private var underWayBytes = 0
    private var isAdvancing = false
    private var isReading = true
    private var isClosed = false
    private var lastUse: UInt64

    init(_ port: ClientPort, _ socket: TCPConnection) {
        (self.port, self.socket, lastUse) = (port, socket, port.driver.loop.now)
        (lastWelcome, socket.isStranger) = (lastUse, true)
    }

    /// Tells a client that waits for answers, or still sends a request, that the node is alive. Closes an idle
    /// connection.
    func beat() {
        let isIdle = port.driver.loop.now - lastUse > ClientPort.idleLimitNanoseconds
        if isGreeted, identity?.isValid != false { lastWelcome = port.driver.loop.now }
        let isLate = port.driver.loop.now - lastWelcome > AccessGate.strangerLimitNanoseconds
        if underWayCount == 0 && isIdle || isLate { return close() }
        if underWayCount > 0 || frames.isWaitingForMore { write(0, []) }
    }

    func close() {
        guard !isClosed else { return }
        isClosed = true
        socket.close()
        port.remove(self)
    }

    // MARK: The socket

    func connected(_ connection: TCPConnection) {}

    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {
        lastUse = port.driver.loop.now
        frames.receive(bytes)
        advance()
    }

    func wrote(_ connection: TCPConnection, _ owner: AnyObject) {
        lastUse = port.driver.loop.now
        advance()
    }

    func closed(_ connection: TCPConnection, _ error: LoopError) { close() }

    func flush() {
        sendOutput()
        // There may be room for further answers now.
        advance()
    }

    private func sendOutput() {
        guard !isClosed, output.count > 0 else { return }
        output.bytes.withUnsafeBytes { socket.send($0) }
        output.sent()
    }

    // MARK: Requests

    private func advance() {
        // A request may be answered at once.
        guard !isAdvancing else { return }
        isAdvancing = true
        defer { isAdvancing = false }
        while !isClosed, mayTakeMore {
            do throws(ByteReader.Malformed) {
                guard let message = try frames.next() else { break }
                if isGreeted {
                    take(message.number, message.content)
                } else {
                    greet(message.number, message.content)
                }
            } catch {
                return close()
            }
        }
        guard !isClosed, mayTakeMore != isReading else { return }
        isReading = mayTakeMore
        socket.setReading(isReading)
    }

    private var backlogBytes: Int { socket.queuedBytes + output.count }

    private var mayTakeMore: Bool {
        !isPausing && underWayCount < ServedClient.requestLimit
            && underWayBytes < ServedClient.requestLimitBytes
            && backlogBytes < ServedClient.outputLimitBytes
    }

    private func greet(_ number: UInt64, _ content: [UInt8]) {
        let found = ByteReader.value(ClientHello.self, of: content, as: .reply)
        guard let hello = found, hello.version == ClientHello.currentVersion,
            hello.clusterID == port.clusterID
        else {
            let reason =
                found?.version == ClientHello.currentVersion
                ? "this node belongs to the cluster \(port.clusterID)"
                : "this node understands version \(ClientHello.currentVersion) of clients"
            return refuse(number, KraftError(.conflict, reason))
        }
        signIn(number, hello.token, pausedSince: nil)
    }

    private func refuse(_ number: UInt64, _ error: KraftError) {
        send(number, NodeAnswer(error))
        sendOutput()
        close()
    }

    private func signIn(_ number: UInt64, _ token: String?, pausedSince: Instant?) {
        if let gate = port.gate, let token {
            switch gate.signIn(token, pausedSince: pausedSince) {
            case .accepted(let found): (identity, isPausing) = (found, false)
            case .refused(let error): return refuse(number, error)
            case .paused(let since):
                isPausing = true
                return port.delays.add(AccessGate.pauseMilliseconds) { [self] in
                    signIn(number, token, pausedSince: since)
                }
            }
        } else if port.gate?.isOptional == false {
            return refuse(number, .missingToken)
        }
        (isGreeted, socket.isStranger) = (true, false)
        frames.sizeLimitBytes = port.requestSizeLimitBytes + 8
        let welcome = ClientWelcome(requestSizeLimitBytes: UInt64(port.requestSizeLimitBytes))
        send(number, NodeAnswer(.done(ByteWriter.bytes(of: welcome) ?? [])))
    }

    private func take(_ number: UInt64, _ content: [UInt8]) {
        guard port.driver.acceptsRequests,
            var request = ByteReader.value(KeyspaceRequest.self, of: content, as: .command)
        else {
            return send(number, NodeAnswer(.cannotServe))
        }
        request.timeoutMilliseconds = min(
            request.timeoutMilliseconds, ServedClient.patienceMilliseconds)
        underWayCount += 1
        underWayBytes += content.count
        port.serve(request, identity) {
            [self, byteCount = content.count, start = port.driver.loop.now] answer in
            port.driver.requestMeter("client").count(
                answer.content.ending, nanoseconds: port.driver.loop.now - start)
            underWayCount -= 1
            underWayBytes -= byteCount
            lastUse = port.driver.loop.now
            send(number, answer)
            advance()
        }
    }

    private func send(_ number: UInt64, _ answer: NodeAnswer) {
        var writer = ByteWriter(capacity: 128)
        answer.encode(into: &writer)
        let isTooLong =
            writer.count > ClientFrames.answerSizeLimitBytes
            || writer.count > 1 << 10 && backlogBytes > ServedClient.backlogLimitBytes
        if isTooLong {
            let refusal = KraftError(.outcomeUnknown, "the answer is too long to be sent")
            return send(number, NodeAnswer(KeyspaceAnswer(refusal)))
        }
        write(number, writer.bytes)
    }

    private func write(_ number: UInt64, _ content: [UInt8]) {
        guard !isClosed else { return }
        if output.count == 0 { port.touch(self) }
        ClientFrames.write(number, content, into: &output)
    }
}
