import KraftHTTPClient
import KraftKeyspaces
import KraftLoop

/// A `KraftClient`'s connection to one node; `ClientNodes` has one for each address. It connects on
/// the first request, and reconnects on the next request after a failure. Its first message is a
/// hello with the cluster's id and the access token.
///
/// Requests are numbered and pipelined. A request that was never sent usually fails with
/// `notFound`, so the caller can safely try another node. A request that may have been sent fails
/// with `outcomeUnknown`.
///
/// `@unchecked Sendable`: loop-confined; other threads only pass it to the loop.
final class NodeLink: TCPConnectionDelegate, @unchecked Sendable {
    private enum State {
        case closed
        /// The node hasn't answered the hello yet. Something else may have accepted the connection.
        case greeting
        case open
    }

    /// A request that awaits its answer.
    private struct Asked {
        var call: (NodeAnswer) -> Void
        var deadline: UInt64
    }

    /// The most unanswered requests. Further requests fail with `overloaded`.
    private static let askedLimit = 32_768
    /// While more bytes than this wait to be sent, further requests are `overloaded`.
    private static let queueLimitBytes = 64 << 20
    private static let tickMilliseconds: UInt64 = 50
    // In nanoseconds:
    /// The pause after a failed attempt to connect.
    private static let connectPause: UInt64 = 500_000_000
    /// How long after a request's own deadline the answer may still arrive.
    private static let answerGrace: UInt64 = 200_000_000
    /// The connection is dropped after this much silence. A node with unanswered requests sends a
    /// heartbeat every 500 ms.
    private static let silenceLimit: UInt64 = 2_000_000_000

    /// The message number of the hello and of heartbeats.
    private static let helloNumber: UInt64 = 0

    private let address: String
    private let hello: [UInt8]
    private let credentials: ClientCredentials
    private let clientLoop: ClientLoop
    private var state = State.closed
    private var socket: TCPConnection?
    private var frames = ClientFrames(sizeLimitBytes: ClientFrames.answerSizeLimitBytes + 8)
    private var output = ByteWriter()
    /// Whether the loop will call `flush` at the end of this turn.
    private var isTouched = false
    /// Requests that wait until the node answers the hello. Some may have ended meanwhile.
    private var waiting: [(number: UInt64, content: [UInt8])] = []
    private var waitingBytes = 0
    /// The node's limit, from its answer to the hello.
    private var requestSizeLimitBytes = Int.max
    private var asked: [UInt64: Asked] = [:]
    private var nextNumber = NodeLink.helloNumber + 1
    private var timer: LoopTimer?
    /// It covers the TLS handshake and the hello too.
    private var connectTimeout: ConnectTimeout = ConnectTimeout(seconds: 1)
    private var connectStart: UInt64 = 0
    private var isHelloSent: Bool = false
    private var nextConnect: UInt64 = 0
    /// Why the node was last unreachable; nil once it has answered a hello. While this is set,
    /// requests fail at once, so that callers try other nodes.
    private var failure: KraftError?
    /// Since when the node owes an answer and has sent nothing.
    private var silentSince: UInt64 = 0

    init(
        _ address: String, clusterID: String, _ credentials: ClientCredentials,
        _ loop: ClientLoop
    ) {
        (self.address, self.credentials, clientLoop) = (address, credentials, loop)
        var writer = ByteWriter()
        ClientHello(clusterID: clusterID, token: credentials.token).encode(into: &writer)
        hello = writer.bytes
    }

    private var loop: EventLoop { clientLoop.loop }

    /// Sends a request, and calls `then` once. The answer is `notFound` if the node hasn't seen it.
    func ask(_ request: KeyspaceRequest, then: @escaping (NodeAnswer) -> Void) {
        // Polls for changes get half of the room, so that idle readers can't crowd writes out.
        guard !request.isPoll || asked.count < NodeLink.askedLimit / 2 else {
            return then(NodeAnswer(KraftError(.overloaded, "too many feeds wait for \(address)")))
        }
        var writer = ByteWriter(capacity: 128)
        if request.trace.isEmpty {
            request.encode(into: &writer)
        } else {
            request.writeWithTrace(to: &writer)
        }
        send(writer.bytes, request.timeoutMilliseconds, then)
    }

    /// Closes the connection for good. Can be called from any thread.
    func end() {
        loop.execute { [self] in
            lose("the client was closed", isDown: true)
            nextConnect = .max
        }
    }

    // MARK: Sending

    private func send(
        _ content: [UInt8], _ timeoutMilliseconds: UInt64, _ call: @escaping (NodeAnswer) -> Void
    ) {
        let queuedBytes = waitingBytes + output.count + (socket?.queuedBytes ?? 0)
        guard asked.count < NodeLink.askedLimit, queuedBytes < NodeLink.queueLimitBytes else {
            return call(NodeAnswer(KraftError(.overloaded, "\(address) is asked too much")))
        }
        if state == .closed { connect() }
        if let failure { return call(NodeAnswer(failure)) }
        if asked.isEmpty { silentSince = loop.now }
        // The cap keeps the nanoseconds from overflowing.
        let timeout = min(timeoutMilliseconds, 1 << 40) * 1_000_000
        asked[nextNumber] = Asked(call: call, deadline: loop.now + timeout + NodeLink.answerGrace)
        if state == .open {
            post(nextNumber, content)
        } else {
            waiting.append((nextNumber, content))
            waitingBytes += content.count
        }
        nextNumber += 1
        startTimer()
    }

    /// Sends a request unless it exceeds the node's size limit. The node would close the connection
    /// on such a request, and so fail all other requests.
    private func post(_ number: UInt64, _ content: [UInt8]) {
        guard content.count <= requestSizeLimitBytes else {
            let reason = "\(address) takes requests of at most \(requestSizeLimitBytes) bytes"
            asked.removeValue(forKey: number)?.call(NodeAnswer(KraftError(.tooLarge, reason)))
            return
        }
        write(number, content)
    }

    private func write(_ number: UInt64, _ content: [UInt8]) {
        ClientFrames.write(number, content, into: &output)
        guard !isTouched else { return }
        isTouched = true
        clientLoop.touch(self)
    }

    func flush() {
        isTouched = false
        guard let socket, output.count > 0 else { return }
        output.bytes.withUnsafeBytes { socket.send($0) }
        output.sent()
    }

    // MARK: Connecting

    /// Starts to connect, unless the pause after a failure still lasts. `failure` is set if no
    /// connection attempt is in progress afterwards.
    private func connect() {
        guard loop.now >= nextConnect else { return }
        guard let target = NetworkAddress(address) else { return lose("this is no address") }
        do throws(LoopError) {
            socket = try TCPConnection.connect(
                loop, to: target, tag: 0, encryption: credentials.encryption(to: target),
                delegate: self)
        } catch {
            return lose(error.reason)
        }
        state = .greeting
        (connectStart, isHelloSent) = (loop.now, false)
        frames = ClientFrames(sizeLimitBytes: ClientFrames.answerSizeLimitBytes + 8)
        startTimer()
    }

    func connected(_ connection: TCPConnection) {
        isHelloSent = true
        write(NodeLink.helloNumber, hello)
    }

    /// Handles the node's answer to the hello, and sends the requests that have waited for it.
    private func greeted(_ answer: KeyspaceAnswer) {
        switch answer {
        case .failed(let code, let message, _):
            // A refused token is final, because no other node would accept it. Any other refusal
            // becomes `notFound`, so that the caller tries another node.
            let isOfToken = code == KraftError.Code.unauthenticated.rawValue
            lose(message, code: isOfToken ? .unauthenticated : .notFound)
        case .done(let bytes):
            let welcome = ByteReader.value(ClientWelcome.self, of: bytes, as: .reply)
            requestSizeLimitBytes = Int(clamping: welcome?.requestSizeLimitBytes ?? .max)
            state = .open
            connectTimeout.record(attemptOf: loop.now - connectStart)
            failure = nil
            silentSince = loop.now
            let requests = waiting
            (waiting, waitingBytes) = ([], 0)
            for (number, content) in requests where asked[number] != nil { post(number, content) }
        }
    }

    func closed(_ connection: TCPConnection, _ error: LoopError) {
        guard connection === socket else { return }
        lose(error.reason)
    }

    /// Ends the connection and all requests.
    ///
    /// - Parameter isDown: Whether to treat the node as unreachable although the connection was
    ///   open.
    /// - Parameter code: The error code for requests that the node hasn't seen.
    private func lose(_ reason: String, isDown: Bool = false, code: KraftError.Code = .notFound) {
        let message = "\(address): \(reason)"
        if state != .open || isDown {
            failure = KraftError(code, message)
            nextConnect = loop.now + NodeLink.connectPause
        }
        let error = KraftError(state == .open ? .outcomeUnknown : code, message)
        state = .closed
        socket?.close()
        socket = nil
        output = ByteWriter()
        (waiting, waitingBytes) = ([], 0)
        timer?.stop()
        timer = nil
        let lost = asked.values
        asked = [:]
        for request in lost { request.call(NodeAnswer(error)) }
    }

    // MARK: Answers

    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {
        silentSince = loop.now
        frames.receive(bytes)
        do throws(ByteReader.Malformed) {
            while state != .closed, let message = try frames.next() {
                handleMessage(message.number, message.content)
            }
        } catch {
            lose("it doesn't answer as a node", isDown: true)
        }
    }

    private func handleMessage(_ number: UInt64, _ content: [UInt8]) {
        let answer = ByteReader.value(NodeAnswer.self, of: content, as: .reply)
        if number == NodeLink.helloNumber {
            // Heartbeats are empty.
            if state == .greeting, let answer { greeted(answer.content) }
            return
        }
        guard let call = asked.removeValue(forKey: number)?.call else { return }
        if let answer {
            call(answer)
        } else {
            let reason = "the answer of \(address) can't be read"
            call(NodeAnswer(KraftError(.outcomeUnknown, reason)))
        }
    }

    func wrote(_ connection: TCPConnection, _ owner: AnyObject) {}

    // MARK: Time

    private func startTimer() {
        guard timer == nil else { return }
        timer = LoopTimer(loop, everyMilliseconds: NodeLink.tickMilliseconds) { [self] in tick() }
    }

    private func tick() {
        let now = loop.now
        // A request that waits for the connection is never sent once its caller was told that it
        // has failed.
        let code = state == .open ? KraftError.Code.outcomeUnknown : .notFound
        for number in asked.filter({ $0.value.deadline <= now }).keys {
            guard let request = asked.removeValue(forKey: number) else { continue }
            request.call(NodeAnswer(KraftError(code, "\(address) gave no answer in time")))
        }
        if state == .greeting {
            guard now - connectStart >= connectTimeout.nanoseconds else { return }
            if isHelloSent || socket?.isEncrypted == true {
                connectTimeout.record(attemptOf: now - connectStart)
            } else {
                connectTimeout.recordSilence()
            }
            lose("no connection in time")
        } else if asked.isEmpty {
            timer?.stop()
            timer = nil
        } else if now - silentSince >= NodeLink.silenceLimit {
            lose("it is silent", isDown: true)
        }
    }
}
