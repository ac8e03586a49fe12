import CKraftUV

// The libuv callbacks of `TCPConnection`, and the objects that keep a pending write's bytes alive.
// Each callback recovers its connection from a context pointer, and calls it on the loop's thread.
// They are free functions, so that Swift checks no actor isolation on the way in.

/// What one `uv_write` keeps alive. Only made if the socket didn't take everything at once.
final class PendingWrite {
    let connection: TCPConnection
    let owner: AnyObject
    let byteCount: Int

    init(_ connection: TCPConnection, _ owner: AnyObject, _ byteCount: Int) {
        (self.connection, self.owner, self.byteCount) = (connection, owner, byteCount)
    }
}

/// A copy of bytes that wait to be sent.
final class CopiedBytes {
    let bytes: UnsafeMutableRawBufferPointer
    /// The owners of the pieces that were encrypted into these bytes. The delegate gets them in
    /// `wrote` once the copy has been sent.
    var owners: [AnyObject] = []

    init(_ source: UnsafeRawBufferPointer) {
        bytes = .allocate(byteCount: source.count, alignment: 1)
        bytes.copyMemory(from: source)
    }

    deinit { bytes.deallocate() }
}

private func connection(_ context: UnsafeMutableRawPointer?) -> TCPConnection {
    guard let context else { preconditionFailure("a callback without its context") }
    return Unmanaged<TCPConnection>.fromOpaque(context).takeUnretainedValue()
}

func connectionConnected(
    _ request: UnsafeMutablePointer<uv_connect_t>?, _ status: Int32
) {
    guard let request else { return }
    let context = request.pointee.handle.pointee.data
    kraft_uv_request_free(request)
    // A socket that was given up for the next address has no context.
    if context != nil { connection(context).connected(status) }
}

func connectionAllocates(
    _ handle: UnsafeMutablePointer<uv_handle_t>?, _ size: Int,
    _ buffer: UnsafeMutablePointer<uv_buf_t>?
) {
    let memory = connection(handle?.pointee.data).readBuffer
    buffer?.pointee = uv_buf_t(
        base: memory.baseAddress?.assumingMemoryBound(to: CChar.self), len: memory.count)
}

func connectionRead(
    _ stream: UnsafeMutablePointer<uv_stream_t>?, _ count: Int,
    _ buffer: UnsafePointer<uv_buf_t>?
) {
    connection(stream?.pointee.data).read(count, buffer?.pointee.base.map { UnsafeRawPointer($0) })
}

func connectionWrote(_ request: UnsafeMutablePointer<uv_write_t>?, _ status: Int32) {
    guard let request, let context = request.pointee.data else { return }
    let write = Unmanaged<PendingWrite>.fromOpaque(context).takeRetainedValue()
    kraft_uv_request_free(request)
    write.connection.wrote(write.byteCount, write.owner, status)
}

func connectionShutDown(
    _ request: UnsafeMutablePointer<uv_shutdown_t>?, _ status: Int32
) {
    // On success, the peer's end of the stream or the timer closes the connection. After a close
    // this callback comes before the handle's, so the connection still exists.
    guard let request else { return }
    let connection = connection(request.pointee.data)
    kraft_uv_request_free(request)
    connection.shutDown(status)
}

func connectionTimerFired(_ timer: UnsafeMutablePointer<uv_timer_t>?) {
    connection(timer?.pointee.data).timeIsUp()
}

func connectionClosed(_ handle: UnsafeMutablePointer<uv_handle_t>?) {
    let connection = connection(handle?.pointee.data)
    freeHandle(handle)
    connection.handleClosed()
}
