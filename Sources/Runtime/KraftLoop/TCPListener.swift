import CKraftUV

/// Accepts TCP connections on one address of an `EventLoop`, for a node's peer and client ports.
/// Loop-confined.
///
/// It bounds the open connections by count and by the process's free file descriptors. A connection
/// beyond the bound is closed at once, or waits in the kernel's backlog: see `Limits`.
package final class TCPListener: LoopResource {
    /// Limits of open connections and of those waiting in the kernel.
    package struct Limits: Sendable {
        package var connections = 1_024
        package var backlog: Int32 = 256
        /// If there are too many connections, further ones wait in the kernel instead of being
        /// closed.
        package var letsWait = false
        /// Who connects here. It decides how many file descriptors must stay free: see `OpenFiles`.
        package var callers = OpenFiles.Caller.client
        package init() {}
    }

    /// How often to check whether a waiting connection can be accepted. Descriptors become free
    /// without notice.
    private static let retryMilliseconds: UInt64 = 50

    private let loop: EventLoop
    private let limits: Limits
    private let encryption: Encryption?
    private var tcp: UnsafeMutablePointer<uv_tcp_t>?
    private var accept: ((TCPConnection) -> (any TCPConnectionDelegate)?)?
    /// Connections accepted here that are still open.
    private(set) var connectionCount = 0
    /// Whether a connection is waiting for room.
    package var hasWaiting: Bool { retry != nil }
    private var retry: LoopTimer?
    /// Called periodically while a connection waits, so that the owner can make room.
    package var whileWaiting: () -> Void = {}
    /// The address that is listened on, with the actual port.
    package private(set) var bound = NetworkAddress(host: "", port: 0)

    /// Starts to listen. `accept` returns the delegate of a new connection, or nil to close it. It
    /// isn't called for connections beyond the limit. Blocks while a name is looked up.
    package init(
        _ loop: EventLoop, _ address: NetworkAddress, limits: Limits = .init(),
        encryption: Encryption? = nil,
        accept: @escaping (TCPConnection) -> (any TCPConnectionDelegate)?
    ) throws(LoopError) {
        loop.preconditionOnLoop()
        (self.loop, self.limits, self.accept) = (loop, limits, accept)
        self.encryption = encryption
        let operation = "listen on \(address)"
        guard var storage = try address.local().literal else {
            throw LoopError(LoopError.invalid, operation)
        }
        guard !loop.isStopped else { throw LoopError(LoopError.invalid, operation) }
        var status: Int32 = 0
        let context = Unmanaged.passUnretained(self).toOpaque()
        guard let tcp = kraft_uv_tcp_new(loop.uv, context, &status) else {
            throw LoopError(status, operation)
        }
        self.tcp = tcp
        loop.adopt(self)
        status = uv_tcp_bind(tcp, kraft_uv_sockaddr(&storage), 0)
        if status == 0 {
            status = uv_listen(kraft_uv_stream(tcp), limits.backlog, listenerAccepts)
        }
        guard status == 0, let bound = NetworkAddress(of: tcp, .own) else {
            closeNow()
            throw LoopError(status == 0 ? LoopError.invalid : status, operation)
        }
        self.bound = bound
    }

    /// Stops accepting. Accepted connections stay open.
    package func close() { closeNow() }

    func closeNow() {
        guard let tcp else { return }
        self.tcp = nil
        accept = nil
        stopWaiting()
        kraft_uv_stop_listening(tcp)
        uv_close(kraft_uv_handle(tcp), freeHandle)
        loop.release(self)
    }

    fileprivate func accepts(status: Int32) {
        guard let tcp, status == 0 else { return }
        loop.openTurn()
        let hasRoom = connectionCount < limits.connections && OpenFiles.hasRoom(for: limits.callers)
        // libuv reports no further connections until this one is accepted.
        guard hasRoom || !limits.letsWait else { return wait() }
        stopWaiting()
        // If there is no memory or file handle for it, the connection stays in the backlog.
        guard let connection = try? TCPConnection(loop) else { return }
        guard connection.accept(from: tcp), hasRoom, let delegate = accept?(connection)
        else { return connection.closeNow() }
        connectionCount += 1
        connection.open(delegate, encryption) { [self] in
            connectionCount -= 1
            if hasWaiting { accepts(status: 0) }
        }
    }

    private func wait() {
        guard retry == nil else { return }
        retry = LoopTimer(loop, everyMilliseconds: TCPListener.retryMilliseconds) { [self] in
            whileWaiting()
            accepts(status: 0)
        }
    }

    private func stopWaiting() {
        retry?.stop()
        retry = nil
    }
}

private func listenerAccepts(_ stream: UnsafeMutablePointer<uv_stream_t>?, _ status: Int32) {
    guard let context = stream?.pointee.data else { return }
    Unmanaged<TCPListener>.fromOpaque(context).takeUnretainedValue().accepts(status: status)
}
