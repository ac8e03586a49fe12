import KraftLoop

/// Serves the node's keyspaces to programs outside the cluster (`KraftClient`). Loop-confined.
///
/// This class owns the TCP listener, and each connection is a `ServedClient`. `RareRequests` opens
/// the port and supplies `serve`. Answers are buffered, and sent together at the end of each turn
/// of the event loop. `docs/wire-format.md` describes the messages.
final class ClientPort: LoopServer, @unchecked Sendable {
    typealias Serve = (KeyspaceRequest, AccessIdentity?, _ then: @escaping (NodeAnswer) -> Void) ->
        Void

    /// How long a client with no request in flight may be silent before its connection is closed.
    static let idleLimitNanoseconds: UInt64 = 75_000_000_000
    /// How often clients that wait for answers get a heartbeat.
    private static let beatIntervalMilliseconds: UInt64 = 500

    let driver: NodeDriver
    let clusterID: String
    let gate: AccessGate?
    let delays: Delays
    /// The longest request of a client: one command.
    let requestSizeLimitBytes: Int
    /// Authorizes and executes a request.
    let serve: Serve
    /// The address that clients are given. Constant once the port is open, so any thread may read
    /// it.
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
        // The port makes no requests of its own on the loop, so it needs no request tokens.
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

    /// Schedules the client's output to be flushed when the turn ends.
    func touch(_ client: ServedClient) { touched.append(client) }

    // MARK: LoopServer

    func turnEnds() {
        while !touched.isEmpty {
            let pending = touched
            touched.removeAll(keepingCapacity: true)
            for client in pending { client.flush() }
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

/// One client's connection. Loop-confined.
///
/// The first message names the cluster and may carry an access token. Every later message is a
/// numbered request. Many requests may be in flight, and each answer repeats the number of its
/// request.
final class ServedClient: TCPConnectionDelegate {
    /// Backpressure: no further request is read while the requests in flight, their bytes, or the
    /// bytes of unsent answers are at these limits.
    private static let requestLimit = 1_024
    private static let requestLimitBytes = 8 << 20
    private static let outputLimitBytes = 8 << 20
    /// The cap on a request's timeout. A client that wants to wait longer sends the request again.
    private static let timeLimitMilliseconds: UInt64 = 30_000
    /// While more bytes than this wait to be sent, long answers are replaced by `outcomeUnknown`.
    private static let backlogLimitBytes = 32 << 20
    /// A client that hasn't said which cluster it wants may send no more than this.
    private static let helloLimitBytes = 8 << 10

    private let port: ClientPort
    private let socket: TCPConnection
    private var frames = ClientFrames(sizeLimitBytes: ServedClient.helloLimitBytes)
    private var output = ByteWriter()
    private var isGreeted = false
    private var identity: AccessIdentity?
    /// The client's token is unknown. Reading pauses until the token has been looked up again.
    private var isPausing = false
    /// When the client connected, or was last seen to be authenticated.
    private var lastAuthenticated: UInt64
    private var inFlightCount = 0
    /// How many of the requests in flight are polls for changes. Their replicas limit them, so that
    /// idle readers don't hold the client's other requests up.
    private var pollCount: Int = 0
    private var inFlightBytes = 0
    private var isAdvancing = false
    private var isReading = true
    private var isClosed = false
    private var lastUse: UInt64

    init(_ port: ClientPort, _ socket: TCPConnection) {
        (self.port, self.socket, lastUse) = (port, socket, port.driver.loop.now)
        (lastAuthenticated, socket.isUnauthenticated) = (lastUse, true)
    }

    /// Sends a heartbeat (an empty message with number 0) to a client that waits for answers or is
    /// still sending a request. Closes the connection if it is idle, or has been without a valid
    /// token for too long.
    func beat() {
        let isIdle = port.driver.loop.now - lastUse > ClientPort.idleLimitNanoseconds
        if isGreeted, identity?.isValid != false { lastAuthenticated = port.driver.loop.now }
        let isLate =
            port.driver.loop.now - lastAuthenticated > AccessGate.unauthenticatedLimitNanoseconds
        if inFlightCount == 0 && isIdle || isLate { return close() }
        if inFlightCount > 0 || frames.isWaitingForMore { write(0, []) }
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
        // Prevent recursion: a request may be answered at once, and its answer calls `advance`.
        guard !isAdvancing else { return }
        isAdvancing = true
        defer { isAdvancing = false }
        while !isClosed, mayReadMore {
            do throws(ByteReader.Malformed) {
                guard let message = try frames.next() else { break }
                if isGreeted {
                    handleRequest(message.number, message.content)
                } else {
                    handleHello(message.number, message.content)
                }
            } catch {
                return close()
            }
        }
        guard !isClosed, mayReadMore != isReading else { return }
        isReading = mayReadMore
        socket.setReading(isReading)
    }

    private var backlogBytes: Int { socket.queuedBytes + output.count }

    private var mayReadMore: Bool {
        !isPausing && inFlightCount - pollCount < ServedClient.requestLimit
            && inFlightBytes < ServedClient.requestLimitBytes
            && backlogBytes < ServedClient.outputLimitBytes
    }

    private func handleHello(_ number: UInt64, _ content: [UInt8]) {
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
        if let error = hello.refusal { return refuse(number, error) }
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
        (isGreeted, socket.isUnauthenticated) = (true, false)
        frames.sizeLimitBytes = port.requestSizeLimitBytes + 8
        let welcome = ClientWelcome(requestSizeLimitBytes: UInt64(port.requestSizeLimitBytes))
        send(number, NodeAnswer(.done(ByteWriter.bytes(of: welcome) ?? [])))
    }

    private func handleRequest(_ number: UInt64, _ content: [UInt8]) {
        let decoded: KeyspaceRequest? = content.withUnsafeBytes { bytes in
            var reader: ByteReader = ByteReader(bytes)
            reader.content = .command
            let request: KeyspaceRequest? = try? KeyspaceRequest(withTrace: &reader)
            return reader.remaining == 0 ? request : nil
        }
        guard port.driver.acceptsRequests, var request = decoded else {
            return send(number, NodeAnswer(.cannotServe))
        }
        request.timeoutMilliseconds = min(
            request.timeoutMilliseconds, ServedClient.timeLimitMilliseconds)
        request.allowedPrefixes = identity?.prefixes
        let pollStep: Int = request.isPoll ? 1 : 0
        inFlightCount += 1
        pollCount += pollStep
        inFlightBytes += content.count
        port.serve(request, identity) {
            [self, byteCount = content.count, start = port.driver.loop.now] answer in
            port.driver.requestMeter("client").count(
                answer.content.ending, nanoseconds: port.driver.loop.now - start)
            inFlightCount -= 1
            pollCount -= pollStep
            inFlightBytes -= byteCount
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
