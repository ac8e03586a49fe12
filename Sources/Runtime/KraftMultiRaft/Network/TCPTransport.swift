import KraftLoop

/// The default transport between nodes: TCP, optionally with TLS, on the node's own event loop.
///
/// It only moves bytes. The engine decides whom to dial and what the bytes mean, and the
/// `NodeDriver` is the delegate. Each socket's `tag` is its `ConnectionID`. The transport also
/// notes why a dial got no answer, so that the driver can tell the operator.
final class TCPTransport: Transport, TCPConnectionDelegate {
    /// How often the peers' certificates are checked again, in case the TLS files have changed.
    private static let recheckMilliseconds: UInt64 = 1_000

    private var loop: EventLoop?
    private var delegate: (any TransportDelegate)?
    private var listener: TCPListener?
    private var recheckTimer: LoopTimer?
    private var connections: [UInt64: TCPConnection] = [:]
    /// Connections that couldn't even be dialled. Their failure has yet to be reported.
    private var failedDials: Set<UInt64> = []
    /// The dialled connections on which nothing has arrived yet, each with the time of its dial.
    private var unanswered: [UInt64: UInt64] = [:]
    /// Called with the reason when an unanswered connection ends.
    var whenUnreached: (ConnectionID, _ reason: String) -> Void = { _, _ in }
    private var unflushed: [TCPConnection] = []
    private let inboundLimit: Int
    private let encryption: (_ dials: Bool) -> Encryption?

    init(inboundLimit: Int, encryption: @escaping (_ dials: Bool) -> Encryption? = { _ in nil }) {
        (self.inboundLimit, self.encryption) = (inboundLimit, encryption)
    }

    func start(
        listen address: String, loop: any TransportLoop, delegate: any TransportDelegate
    ) throws(KraftError) -> String {
        guard let loop = loop as? EventLoop else {
            preconditionFailure("TCP runs on the node's own loop")
        }
        guard let parsed = NetworkAddress(address) else {
            throw KraftError(.configuration, "listen: \(address) is not host:port")
        }
        self.loop = loop
        self.delegate = delegate
        var limits = TCPListener.Limits()
        limits.connections = inboundLimit
        limits.callers = .peer
        do {
            let listener = try TCPListener(
                loop, parsed, limits: limits, encryption: encryption(false)
            ) { [unowned self] in
                accept($0)
            }
            self.listener = listener
            if encryption(false) != nil {
                recheckTimer = LoopTimer(loop, everyMilliseconds: TCPTransport.recheckMilliseconds)
                { [unowned self] in
                    recheckCertificates()
                }
            }
            return listener.bound.description
        } catch {
            throw KraftError(.configuration, "listen: \(error)")
        }
    }

    /// Closes at most one connection, so that the node doesn't lose all its links at once.
    private func recheckCertificates() {
        for connection in connections.values {
            guard connection.recheckCertificate() else { return }
        }
    }

    private func accept(_ connection: TCPConnection) -> (any TCPConnectionDelegate)? {
        guard let id = delegate?.transportAccepted() else { return nil }
        connection.tag = id.rawValue
        connections[id.rawValue] = connection
        return self
    }

    func connect(_ connection: ConnectionID, to address: String) {
        connect(connection, to: address, encryption(true))
    }

    private func connect(_ connection: ConnectionID, to address: String, _ encryption: Encryption?)
    {
        guard let loop else { return }
        if let parsed = NetworkAddress(address),
            let made = try? TCPConnection.connect(
                loop, to: parsed, tag: connection.rawValue, encryption: encryption, delegate: self)
        {
            connections[connection.rawValue] = made
            unanswered[connection.rawValue] = loop.now
        } else {
            // The delegate must not be called from inside this call.
            failedDials.insert(connection.rawValue)
            loop.execute { [box = LoopBox(self)] in box.value.reportFailedDial(connection) }
        }
    }

    private func reportFailedDial(_ connection: ConnectionID) {
        guard failedDials.remove(connection.rawValue) != nil else { return }
        delegate?.transportClosed(connection)
    }

    func send(_ block: Block, on connection: ConnectionID) {
        guard let socket = connections[connection.rawValue] else { return }
        socket.enqueue(block.bytes, owner: block)
        unflushed.append(socket)
    }

    func flush() {
        guard !unflushed.isEmpty else { return }
        // There are few blocks for few peers, so flushing a socket twice is cheaper than keeping a
        // set.
        for socket in unflushed { socket.flush() }
        unflushed.removeAll(keepingCapacity: true)
    }

    func close(_ connection: ConnectionID) {
        failedDials.remove(connection.rawValue)
        // Report only a dial that has waited two seconds. The engine also closes a healthy dial if
        // the other node's connection arrives first.
        if let since = unanswered.removeValue(forKey: connection.rawValue), let loop,
            loop.now > since + 2_000_000_000
        {
            let isResolving = connections[connection.rawValue]?.isResolving == true
            whenUnreached(
                connection, isResolving ? "the name server doesn't answer" : "no answer in time")
        }
        connections.removeValue(forKey: connection.rawValue)?.close()
    }

    func stop() {
        listener?.close()
        listener = nil
        recheckTimer?.stop()
        recheckTimer = nil
        for connection in connections.values { connection.close() }
        (connections, whenUnreached) = ([:], { _, _ in })
        delegate = nil
    }

    // MARK: TCPConnectionDelegate

    func connected(_ connection: TCPConnection) {
        delegate?.transportConnected(ConnectionID(rawValue: connection.tag))
    }

    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {
        if !unanswered.isEmpty {
            unanswered[connection.tag] = nil
            if bytes.starts(with: "HTTP/".utf8), connection.isDialled {
                whenUnreached(
                    ConnectionID(rawValue: connection.tag), "that is an HTTP port, not a peer port")
            }
        }
        delegate?.transportReceived(ConnectionID(rawValue: connection.tag), bytes)
    }

    func wrote(_ connection: TCPConnection, _ owner: AnyObject) {
        guard let block = owner as? Block else { return }
        delegate?.transportSent(ConnectionID(rawValue: connection.tag), byteCount: block.count)
    }

    func closed(_ connection: TCPConnection, _ error: LoopError) {
        guard connections.removeValue(forKey: connection.tag) != nil else { return }
        let id = ConnectionID(rawValue: connection.tag)
        if error.isPlain {
            // The other node has no TLS, and TLS is optional: dial again without it.
            connect(id, to: connection.peerAddress, nil)
        } else {
            if unanswered.removeValue(forKey: connection.tag) != nil {
                let closed = "it closed the connection without an answer; is it a peer port?"
                whenUnreached(id, error.isEndOfStream ? closed : error.reason)
            }
            delegate?.transportClosed(id)
        }
    }
}

/// Carries a loop-confined value through a job back to its loop.
///
/// `@unchecked Sendable`: the job is scheduled on that loop and runs on it.
struct LoopBox<Value>: @unchecked Sendable {
    let value: Value
    init(_ value: Value) { self.value = value }
}

extension EventLoop: TransportLoop {
    public func schedule(_ job: @escaping @Sendable () -> Void) { execute(job) }
}
