import KraftHTTP
import KraftLoop

/// One connection of the `HTTPClient` to a server. It carries one exchange (a request and its
/// response) at a time, and then goes back to the client's pool of idle connections if it can be
/// reused. Bodies are streamed with backpressure in both directions.
///
/// `@unchecked Sendable`: confined to the client's loop.
final class ClientConnection: TCPConnectionDelegate, @unchecked Sendable {
    /// The limit of queued body bytes.
    private static let queueLimitBytes = 1 << 20

    private let client: HTTPClient
    /// The key of the idle pool that this connection belongs to.
    private let pool: String
    private var exchange: ClientExchange?
    private var socket: TCPConnection?
    private var reader = HTTPResponseReader()
    /// Resumes an upload that waits for the send queue. Gets false if the connection has closed.
    private var whenDrained: ((Bool) -> Void)?
    /// Whether the whole request has been queued. If not, the connection can't be reused.
    private var isRequestWhole = false

    init(_ client: HTTPClient, _ exchange: ClientExchange) {
        (self.client, self.exchange, pool) = (client, exchange, exchange.pool)
        exchange.connection = self
    }

    /// True from the start of the TLS handshake.
    var isEncrypted: Bool { socket?.isEncrypted == true }

    func connect(to address: NetworkAddress, _ encryption: Encryption?) {
        do throws(LoopError) {
            socket = try TCPConnection.connect(
                client.loop, to: address, tag: 0, encryption: encryption, delegate: self)
        } catch {
            exchange?.fail(HTTPClientError("\(error)", isNeverSent: true))
        }
    }

    func connected(_ connection: TCPConnection) {
        guard let exchange else { return close() }
        client.recordConnectTime(of: exchange, isAccepted: true)
        start(exchange)
    }

    func start(_ exchange: ClientExchange) {
        self.exchange = exchange
        exchange.connection = self
        exchange.isSent = true
        isRequestWhole = true
        reader.expect(bodiless: false)
        exchange.head.withUnsafeBytes { socket?.send($0) }
        if case .parts(let count, let next) = exchange.body { upload(count, next) }
    }

    // MARK: Bodies in parts

    /// Sends a body in parts. A task fetches each part, because `next` may block.
    private func upload(_ count: Int, _ next: @escaping @Sendable (Int) throws -> [UInt8]) {
        isRequestWhole = false
        let loop = client.loop
        Task {
            var offset = 0
            var isOpen = true
            while isOpen, offset < count {
                guard let part = try? next(offset), !part.isEmpty else { break }
                offset += part.count
                isOpen = await withCheckedContinuation { continuation in
                    loop.execute { self.add(part) { continuation.resume(returning: $0) } }
                }
            }
            let isWhole = offset == count
            loop.execute {
                self.isRequestWhole = isWhole
                if !isWhole { self.exchange?.fail(HTTPClientError("the body could not be read")) }
            }
        }
    }

    private func add(_ part: [UInt8], then: @escaping (Bool) -> Void) {
        guard let socket, exchange != nil else { return then(false) }
        part.withUnsafeBytes { socket.send($0) }
        if socket.queuedBytes < ClientConnection.queueLimitBytes {
            then(true)
        } else {
            whenDrained = then
        }
    }

    func wrote(_ connection: TCPConnection, _ owner: AnyObject) {
        guard connection.queuedBytes < ClientConnection.queueLimitBytes else { return }
        let then = whenDrained
        whenDrained = nil
        then?(true)
    }

    // MARK: The answer

    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {
        guard exchange != nil else {
            // Unexpected bytes: nobody asked for them, so this connection must not be used again.
            client.forget(self, for: pool)
            return close()
        }
        reader.receive(bytes)
        advance()
    }

    /// Parses the received bytes, and passes the response's head and body to the exchange.
    private func advance() {
        while let exchange {
            switch reader.next() {
            case .none: return
            case .malformed: return exchange.fail(HTTPClientError("the answer isn't HTTP/1.1"))
            case .head:
                let head = reader.head
                let fields = (0..<head.fieldCount).map { (head.name(at: $0), head.value(at: $0)) }
                let loop = client.loop
                exchange.answered(
                    HTTPClientAnswer(status: head.status, headers: HTTPFields(fields)),
                    PartQueue { loop.execute { self.socket?.setReading(true) } })
            case .part:
                if !exchange.push(reader.takeBody()) { socket?.setReading(false) }
                return
            case .end:
                _ = exchange.push(reader.takeBody())
                return end(exchange)
            }
        }
    }

    private func end(_ exchange: ClientExchange) {
        self.exchange = nil
        exchange.finish()
        socket?.setReading(true)
        let isReusable = socket != nil && reader.head.isKeptAlive && isRequestWhole
        if !isReusable || !client.keep(self, for: pool) { close() }
    }

    func closed(_ connection: TCPConnection, _ error: LoopError) {
        socket = nil
        client.forget(self, for: pool)
        whenDrained?(false)
        whenDrained = nil
        guard let exchange else { return }
        if reader.finish() == .end { return end(exchange) }
        self.exchange = nil
        exchange.fail(
            HTTPClientError(
                "\(error)", isNeverSent: !exchange.isSent, isEndOfStream: error.isEndOfStream))
    }

    /// The exchange has failed, so the connection can't be used again.
    func abandon() {
        exchange = nil
        close()
    }

    private func close() {
        socket?.close()
        socket = nil
        whenDrained?(false)
        whenDrained = nil
    }
}
