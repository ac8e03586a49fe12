import CKraftUV

/// Receives the events of a connection. Called on the loop.
package protocol TCPConnectionDelegate: AnyObject {
    /// A dialled connection is open. Not called for inbound connections.
    func connected(_ connection: TCPConnection)
    /// The next bytes of the stream, valid only during the call.
    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer)
    /// All bytes of a piece given to `enqueue` have been sent, so its memory is no longer needed.
    func wrote(_ connection: TCPConnection, _ owner: AnyObject)
    /// The connection ended or could not be made. This is the last call. Not called after `close`.
    func closed(_ connection: TCPConnection, _ error: LoopError)
    /// The peer sends nothing more, but may still read. Only called if `staysHalfOpen` is set.
    func ended(_ connection: TCPConnection)
}

extension TCPConnectionDelegate {
    package func ended(_ connection: TCPConnection) {}
}

/// A TCP stream on an `EventLoop`, perhaps with TLS. `connect` dials one, and a `TCPListener`
/// accepts one. Events go to the delegate. Loop-confined; kept alive by the loop until its handle
/// is closed.
///
/// There are two ways to write. `enqueue` and `flush` send without a copy, from memory that an
/// owner object keeps alive until `wrote`. `send` copies what the kernel doesn't accept at once.
/// The queue has no limit, so the owner must watch `queuedBytes`.
package final class TCPConnection: LoopResource {
    /// How long `close` waits for queued writes to be sent and for the peer to close as well.
    package static let closeTimeoutMilliseconds: UInt64 = 2_000

    /// If the name server takes longer than this, its previous answer is used.
    private static let nameWaitMilliseconds: UInt64 = 250
    /// How long one of a name's addresses may take to accept, unless it is the last.
    private static let addressWaitMilliseconds: UInt64 = 500
    private static let keepAliveSeconds: UInt32 = 120
    private static let unauthenticatedReadBytes = 8 << 10
    /// The limit of pieces in one system call.
    private static let gatherLimit = 64

    private enum State { case new, resolving, connecting, open, draining, closed }

    /// A number for the owner's use.
    package var tag: UInt64 = 0
    /// Whether the connection stays open when the peer has ended its half of it.
    package var staysHalfOpen = false
    /// Set while the peer is unauthenticated. Reads are then short, so the owner has little to
    /// buffer.
    package var isUnauthenticated = false
    private var hasPeerEnded = false
    let loop: EventLoop
    /// Unchecked: it changes only while dialling, and each read and write uses it.
    @exclusivity(unchecked) private var tcp: UnsafeMutablePointer<uv_tcp_t>
    private var timeLimit: UnsafeMutablePointer<uv_timer_t>?
    private var delegate: (any TCPConnectionDelegate)?
    private var state = State.new
    var error = LoopError(LoopError.endOfStream, "connection")
    /// Nil for an inbound connection.
    private var dialled: (address: NetworkAddress, encryption: Encryption?)?
    /// The host's further addresses, to dial if the current one fails.
    private var untried: [String] = []
    private var firstFailure: Int32?
    /// Unchecked, like `cipher`: accesses can't overlap, and each read and write makes one. Set
    /// during a TLS handshake; writes wait meanwhile.
    @exclusivity(unchecked) var handshake: Handshake?
    @exclusivity(unchecked) var cipher: (any Cipher)?
    /// Set when the first handshake begins.
    var encryption: Encryption?
    /// Whether the connection has come without TLS to a port where that is optional.
    var isCountedAsPlain = false
    private var whenClosed: (() -> Void)?
    /// Writes given to libuv that have not completed. While there is one, later writes must queue
    /// behind it.
    private var pendingWrites = 0
    typealias Piece = (bytes: UnsafeRawBufferPointer, owner: AnyObject)
    private var outbox: [Piece] = []
    /// Bytes given to `enqueue` that haven't been sent yet.
    package private(set) var queuedBytes = 0
    /// The flushed bytes that the kernel hasn't accepted yet. Unlike `queuedBytes`, it falls while
    /// a long piece is being sent.
    package var unsentBytes: Int {
        state == .open ? Int(uv_stream_get_write_queue_size(kraft_uv_stream(tcp))) : 0
    }

    init(_ loop: EventLoop) throws(LoopError) {
        var status: Int32 = 0
        guard let tcp = kraft_uv_tcp_new(loop.uv, loop.uv, &status) else {
            throw LoopError(status, "make a socket")
        }
        (self.loop, self.tcp) = (loop, tcp)
        tcp.pointee.data = Unmanaged.passUnretained(self).toOpaque()
        loop.adopt(self)
    }

    package var isDialled: Bool { dialled != nil }

    /// The other end, as `host:port`.
    package var peerAddress: String {
        let address = dialled?.address ?? (state == .closed ? nil : NetworkAddress(of: tcp, .peer))
        return address?.description ?? "unknown"
    }

    /// This end as `host:port`, and the socket's descriptor. Only for display.
    package var localEnd: (address: String, descriptor: Int32) {
        var descriptor: Int32 = -1
        guard state != .closed, uv_fileno(kraft_uv_handle(tcp), &descriptor) == 0,
            let address = NetworkAddress(of: tcp, .own)
        else { return ("unknown", -1) }
        return (address.description, descriptor)
    }

    // MARK: Opening

    /// Dials an address, or each address of a name in turn. The outcome is always reported later,
    /// to the delegate.
    package static func connect(
        _ loop: EventLoop, to address: NetworkAddress, tag: UInt64,
        encryption: Encryption? = nil, delegate: any TCPConnectionDelegate
    ) throws(LoopError) -> TCPConnection {
        loop.preconditionOnLoop()
        guard !loop.isStopped else { throw LoopError(LoopError.invalid, "connect to \(address)") }
        let connection = try TCPConnection(loop)
        (connection.tag, connection.dialled) = (tag, (address, encryption))
        connection.delegate = delegate
        connection.error.operation = "connection to \(address)"
        if address.isLiteral {
            connection.dial(address.host == "localhost" ? ["127.0.0.1", "::1"] : [address.host])
        } else {
            connection.resolve(address.host)
        }
        return connection
    }

    /// Whether the connection still waits for the name server.
    package var isResolving: Bool { state == .resolving }

    private func resolve(_ host: String) {
        state = .resolving
        limitTime(milliseconds: TCPConnection.nameWaitMilliseconds)
        // Unsafe only to the compiler: it is used on the loop alone.
        nonisolated(unsafe) let connection = self
        loop.names.find(host) { [loop] answer in
            loop.execute {
                guard connection.state == .resolving else { return }
                loop.openTurn()
                switch answer {
                case .success(let hosts): connection.dial(hosts)
                case .failure(let error): connection.terminate(error.code)
                }
            }
        }
    }

    /// Dials the first of these literal hosts. The others are tried if that fails.
    private func dial(_ hosts: [String]) {
        (state, untried) = (.connecting, Array(hosts.dropFirst()))
        limitTime(milliseconds: untried.isEmpty ? nil : TCPConnection.addressWaitMilliseconds)
        guard let host = hosts.first, let port = dialled?.address.port,
            var storage = NetworkAddress(host: host, port: port).literal
        else { return dialNext(after: LoopError.invalid) }
        guard let request = kraft_uv_connect_new(Unmanaged.passUnretained(self).toOpaque())
        else { preconditionFailure("out of memory") }
        let status = uv_tcp_connect(
            request, tcp, kraft_uv_sockaddr(&storage), connectionConnected)
        guard status != 0 else { return }
        kraft_uv_request_free(request)
        dialNext(after: status)
    }

    /// Dials the next address with a fresh socket. If none is left, reports the first failure: on a
    /// machine without IPv6, the later failures say little.
    private func dialNext(after failure: Int32) {
        let first = firstFailure ?? failure
        firstFailure = first
        var status: Int32 = 0
        guard !untried.isEmpty,
            let fresh = kraft_uv_tcp_new(
                loop.uv, Unmanaged.passUnretained(self).toOpaque(), &status)
        else { return terminate(first) }
        tcp.pointee.data = nil
        uv_close(kraft_uv_handle(tcp), freeHandle)
        tcp = fresh
        dial(untried)
    }

    func connected(_ status: Int32) {
        guard state == .connecting else { return }
        loop.openTurn()
        guard status == 0 else { return dialNext(after: status) }
        limitTime(milliseconds: nil)
        startReading()
        guard state == .open, let encryption = dialled?.encryption else { return announce() }
        beginHandshake(encryption)
    }

    func announce() {
        if state == .open { delegate?.connected(self) }
    }

    /// Accepts a listener's next connection.
    func accept(from listener: UnsafeMutablePointer<uv_tcp_t>) -> Bool {
        uv_accept(kraft_uv_stream(listener), kraft_uv_stream(tcp)) == 0
    }

    func open(
        _ delegate: any TCPConnectionDelegate, _ encryption: Encryption?,
        whenClosed: @escaping () -> Void
    ) {
        self.delegate = delegate
        self.whenClosed = whenClosed
        startReading()
        if state == .open, let encryption { beginHandshake(encryption) }
    }

    private func startReading() {
        state = .open
        uv_tcp_nodelay(tcp, 1)
        // Detects peers that have vanished without closing the connection.
        uv_tcp_keepalive(tcp, 1, TCPConnection.keepAliveSeconds)
        let status = uv_read_start(kraft_uv_stream(tcp), connectionAllocates, connectionRead)
        if status != 0 { terminate(status) }
    }

    // MARK: Reading

    var readBuffer: UnsafeMutableRawBufferPointer {
        guard isUnauthenticated else { return loop.readBuffer }
        return .init(rebasing: loop.readBuffer.prefix(TCPConnection.unauthenticatedReadBytes))
    }

    @inline(__always)
    func read(_ count: Int, _ base: UnsafeRawPointer?) {
        loop.openTurn()
        if count > 0 {
            // Bytes that arrive while draining are dropped. They are read only to notice the end of
            // the peer's stream, and so that closing doesn't reset data that the peer has yet to
            // read.
            guard state == .open else { return }
            let bytes = UnsafeRawBufferPointer(start: base, count: count)
            if cipher == nil, handshake == nil { deliver(bytes) } else { receiveEncrypted(bytes) }
        } else if count < 0, handshake != nil {
            abandonHandshake("the other end closed the connection during the handshake")
        } else if count == Int(LoopError.endOfStream), state == .open {
            peerEnded()
        } else if count < 0 {
            terminate(Int32(count))
        }
    }

    func deliver(_ bytes: UnsafeRawBufferPointer) {
        if state == .open { delegate?.received(self, bytes) }
    }

    func peerEnded() {
        guard state == .open else { return }
        guard staysHalfOpen else { return closeQuietly() }
        hasPeerEnded = true
        uv_read_stop(kraft_uv_stream(tcp))
        delegate?.ended(self)
    }

    /// Pauses or resumes reading, so that a peer can't send more than its receiver can handle.
    /// While reading is paused, the end of the connection isn't noticed.
    package func setReading(_ isReading: Bool) {
        guard state == .open, !hasPeerEnded else { return }
        if isReading {
            let status = uv_read_start(kraft_uv_stream(tcp), connectionAllocates, connectionRead)
            if status != 0, status != LoopError.already { terminate(status) }
        } else {
            uv_read_stop(kraft_uv_stream(tcp))
        }
    }

    // MARK: Writing

    /// Queues bytes after all earlier ones; `flush` sends them. `owner` keeps them alive, and is
    /// passed to `wrote` when all of them have been sent. Does nothing if the connection isn't
    /// open.
    package func enqueue(_ bytes: UnsafeRawBufferPointer, owner: AnyObject) {
        guard state == .open, bytes.count > 0 else { return }
        outbox.append((bytes, owner))
        queuedBytes += bytes.count
    }

    /// Sends the queued bytes: as many as the kernel takes in one call now, the rest later.
    package func flush() {
        loop.preconditionOnLoop()
        guard state == .open, !outbox.isEmpty, handshake == nil else { return }
        var pieces: [Piece] = []
        swap(&pieces, &outbox)
        if let cipher {
            for piece in pieces { queuedBytes -= piece.bytes.count }
            seal(pieces, with: cipher)
        } else {
            transmit(pieces)
        }
        // Keep the memory for the next turn, unless `wrote` has queued something meanwhile.
        pieces.removeAll(keepingCapacity: true)
        if outbox.isEmpty { swap(&pieces, &outbox) }
    }

    private func transmit(_ pieces: [Piece]) {
        var left = pendingWrites == 0 ? writeNow(pieces) : 0
        guard left >= 0 else { return terminate(Int32(left)) }
        for piece in pieces {
            guard state == .open else { return }
            if left >= piece.bytes.count {
                left -= piece.bytes.count
                queuedBytes -= piece.bytes.count
                delegate?.wrote(self, piece.owner)
            } else {
                queuedBytes -= left
                queue(UnsafeRawBufferPointer(rebasing: piece.bytes[left...]), piece.owner)
                left = 0
            }
        }
    }

    /// `enqueue` and `flush`.
    package func write(_ bytes: UnsafeRawBufferPointer, owner: AnyObject) {
        enqueue(bytes, owner: owner)
        flush()
    }

    /// Sends bytes after all earlier ones. Copies only what the kernel doesn't accept immediately.
    /// `wrote` is called when the copy has been sent.
    package func send(_ bytes: UnsafeRawBufferPointer) {
        flush()
        guard state == .open, bytes.count > 0 else { return }
        if handshake != nil {
            let copy = CopiedBytes(bytes)
            enqueue(UnsafeRawBufferPointer(copy.bytes), owner: copy)
        } else if let cipher {
            seal(bytes, with: cipher)
        } else {
            transmit(bytes)
        }
    }

    /// Writes bytes to the socket as they are. Queues and returns a copy of what the kernel doesn't
    /// accept at once.
    @discardableResult
    func transmit(_ bytes: UnsafeRawBufferPointer) -> CopiedBytes? {
        guard state == .open, bytes.count > 0 else { return nil }
        var taken = 0
        if pendingWrites == 0 {
            var buffer = buffer(bytes)
            let status = uv_try_write(kraft_uv_stream(tcp), &buffer, 1)
            if status < 0, status != LoopError.again {
                terminate(status)
                return nil
            }
            taken = max(0, Int(status))
        }
        guard taken < bytes.count else { return nil }
        let rest = CopiedBytes(UnsafeRawBufferPointer(rebasing: bytes[taken...]))
        queuedBytes += rest.bytes.count
        queue(UnsafeRawBufferPointer(rest.bytes), rest)
        return rest
    }

    /// Returns how many bytes the kernel accepted, or a negative error.
    private func writeNow(_ pieces: [Piece]) -> Int {
        let count = min(pieces.count, TCPConnection.gatherLimit)
        let status = withUnsafeTemporaryAllocation(of: uv_buf_t.self, capacity: count) { buffers in
            for index in 0..<count {
                buffers.initializeElement(at: index, to: buffer(pieces[index].bytes))
            }
            return uv_try_write(kraft_uv_stream(tcp), buffers.baseAddress, UInt32(count))
        }
        return status == LoopError.again ? 0 : Int(status)
    }

    private func queue(_ bytes: UnsafeRawBufferPointer, _ owner: AnyObject) {
        let write = PendingWrite(self, owner, bytes.count)
        guard let request = kraft_uv_write_new(Unmanaged.passRetained(write).toOpaque())
        else { preconditionFailure("out of memory") }
        var buffer = buffer(bytes)
        let status = uv_write(request, kraft_uv_stream(tcp), &buffer, 1, connectionWrote)
        guard status == 0 else {
            Unmanaged.passUnretained(write).release()
            kraft_uv_request_free(request)
            return terminate(status)
        }
        pendingWrites += 1
    }

    /// libuv never writes through this pointer, although its type would allow it.
    private func buffer(_ bytes: UnsafeRawBufferPointer) -> uv_buf_t {
        let base = UnsafeMutableRawPointer(mutating: bytes.baseAddress)
        return uv_buf_t(base: base?.assumingMemoryBound(to: CChar.self), len: bytes.count)
    }

    func wrote(_ byteCount: Int, _ owner: AnyObject, _ status: Int32) {
        pendingWrites -= 1
        queuedBytes -= byteCount
        guard state == .open || state == .draining else { return }
        loop.openTurn()
        guard status == 0 else { return terminate(status) }
        guard let owners = (owner as? CopiedBytes)?.owners, !owners.isEmpty else {
            return report(written: owner)
        }
        for owner in owners { report(written: owner) }
    }

    func report(written owner: AnyObject) {
        if state == .open { delegate?.wrote(self, owner) }
    }

    // MARK: Closing

    /// Ends the stream when everything queued has been sent, or after two seconds. The delegate
    /// gets no more calls. Calling it twice is harmless.
    package func close() {
        loop.preconditionOnLoop()
        delegate = nil
        flush()
        if state == .open, handshake == nil, let cipher {
            cipher.end(output: loop.sealedBytes)
            sendSealed(for: [])
        }
        guard state == .open, handshake == nil else { return closeNow() }
        // Otherwise the end of the peer's stream would go unnoticed.
        setReading(true)
        state = .draining
        limitTime(milliseconds: TCPConnection.closeTimeoutMilliseconds)
        guard let request = kraft_uv_shutdown_new(Unmanaged.passUnretained(self).toOpaque())
        else { preconditionFailure("out of memory") }
        guard uv_shutdown(request, kraft_uv_stream(tcp), connectionShutDown) != 0 else { return }
        kraft_uv_request_free(request)
        closeNow()
    }

    /// Calls `timeIsUp` after this time, and cancels any earlier timeout. Nil only cancels.
    func limitTime(milliseconds: UInt64?) {
        if let timeLimit = timeLimit.take() { uv_close(kraft_uv_handle(timeLimit), freeHandle) }
        guard let milliseconds, state != .closed else { return }
        var status: Int32 = 0
        timeLimit = kraft_uv_timer_new(loop.uv, Unmanaged.passUnretained(self).toOpaque(), &status)
        guard let timeLimit else { preconditionFailure("out of memory") }
        // Otherwise the time would count from the start of this turn, however long that has been.
        uv_update_time(loop.uv)
        uv_timer_start(timeLimit, connectionTimerFired, milliseconds, 0)
    }

    /// One timer serves all states: the lookup, each dial, the handshake and the close.
    func timeIsUp() {
        if state == .resolving {
            let hosts = loop.names.remembered(dialled?.address.host ?? "")
            if !hosts.isEmpty { dial(hosts) }
        } else if state == .connecting {
            dialNext(after: LoopError.timedOut)
        } else if handshake == nil {
            closeNow()
        } else {
            abandonHandshake("the handshake took too long")
        }
    }

    func shutDown(_ status: Int32) {
        if status != 0 || hasPeerEnded { terminate(status) }
    }

    package func closeNow() {
        delegate = nil
        closeQuietly()
    }

    /// Closes the connection as an ordinary end of the stream. The delegate gets `closed`.
    func closeQuietly() { terminate(LoopError.endOfStream) }

    /// Closes the handle. Then tells the delegate, if there still is one.
    func terminate(_ status: Int32) {
        guard state != .closed else { return }
        state = .closed
        error.code = status
        outbox = []
        limitTime(milliseconds: nil)
        uv_close(kraft_uv_handle(tcp), connectionClosed)
    }

    func handleClosed() {
        loop.openTurn()
        if isCountedAsPlain, let encryption {
            encryption.source.plainConnectionClosed(on: encryption.port)
        }
        whenClosed?()
        whenClosed = nil
        let delegate = delegate
        self.delegate = nil
        delegate?.closed(self, error)
        loop.release(self)
    }
}
