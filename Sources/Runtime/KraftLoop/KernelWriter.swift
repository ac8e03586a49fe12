import CKraftUV

/// Submits the Raft log's writes from the event loop with Linux's asynchronous IO. Compared with
/// the thread pool, this saves two thread wake-ups for each write. The owner falls back to the pool
/// for any write that this class doesn't begin or finish. One write at a time. Loop-confined.
///
/// See docs/decisions/0053-writes-from-the-loop.md.
package final class KernelWriter: LoopResource {
    package enum Outcome {
        case durable
        case failed(LoopError)
        /// No error has occurred, but not everything is written. Call `DurableFile.write` with the
        /// same pieces.
        case unfinished
    }

    private let loop: EventLoop
    private var aio = kraft_aio()
    private var poll: UnsafeMutablePointer<uv_poll_t>?
    /// The write in flight. It keeps its file open.
    private var underWay: (file: DurableFile, byteCount: Int, then: (Outcome) -> Void)?
    /// Set once the loop is ending, or the file system has refused asynchronous writes.
    private var isRetired = false
    private var trust = DiskTrust()

    /// Nil if the system doesn't allow asynchronous IO, as in some containers.
    package init?(_ loop: EventLoop) {
        loop.preconditionOnLoop()
        self.loop = loop
        guard !loop.isStopped, kraft_aio_open(&aio) == 0 else { return nil }
        var status: Int32 = 0
        let context = Unmanaged.passUnretained(self).toOpaque()
        guard let poll = kraft_uv_poll_new(loop.uv, aio.events, context, &status) else {
            kraft_aio_close(aio)
            return nil
        }
        self.poll = poll
        loop.adopt(self)
        uv_poll_start(poll, Int32(UV_READABLE.rawValue), writeEnded)
    }

    /// Begins a write. The pieces must stay unchanged until `then` is called. Returns false if the
    /// write hasn't begun; `then` is never called in that case.
    package func write(
        _ pieces: [UnsafeRawBufferPointer], to file: DurableFile, at offset: Int,
        then: @escaping (Outcome) -> Void
    ) -> Bool {
        let list = PieceList(pieces)
        guard !isRetired, underWay == nil, !list.isEmpty, list.isAligned(at: offset),
            let descriptor = file.directDescriptor
        else { return false }
        let start = EventLoop.clock
        let mayWait = trust.allowsWaiting(at: start)
        let status = list.submit(to: aio, descriptor, at: offset, mayWait: mayWait)
        if mayWait { trust.noteBegun(calledAt: start, now: EventLoop.clock) }
        guard status == 0 else {
            if status != LoopError.again { closeNow() }
            return false
        }
        underWay = (file, pieces.reduce(0) { $0 + $1.count }, then)
        return true
    }

    /// Reports that a write to the same disk has become durable, whether by this class or by the
    /// pool. Its duration tells `DiskTrust` how fast the disk is.
    package func noteDurable(begunAt start: UInt64) {
        trust.noteDurable(begunAt: start, now: loop.now)
    }

    /// Collects the result when the kernel signals that the write has ended.
    fileprivate func ended() {
        var result: Int64 = 0
        guard kraft_aio_take(aio, &result) != 0, let write = underWay.take() else { return }
        let code = Int32(clamping: min(result, 0))
        let isRefused = code == LoopError.invalid || code == UV_ENOTSUP.rawValue
        if isRetired || isRefused { closeNow() }
        loop.openTurn()
        if result == write.byteCount {
            write.then(.durable)
        } else if result >= 0 || code == LoopError.again || code == UV_EINTR.rawValue || isRefused {
            write.then(.unfinished)
        } else {
            write.then(.failed(LoopError(code, "write \(write.file.file.path)")))
        }
    }

    /// Stops accepting writes. A write in flight still completes, and `ended` then closes the rest.
    func closeNow() {
        isRetired = true
        guard underWay == nil, let poll = poll.take() else { return }
        uv_close(kraft_uv_handle(poll), freeHandle)
        // Closing the kernel's context takes some ten milliseconds, so it runs on the pool.
        loop.work { [aio] in
            kraft_aio_close(aio)
        } then: { _ in
        }
        loop.release(self)
    }
}

private func writeEnded(_ poll: UnsafeMutablePointer<uv_poll_t>?, _: Int32, _: Int32) {
    guard let context = poll?.pointee.data else { return }
    let writer = Unmanaged<KernelWriter>.fromOpaque(context).takeUnretainedValue()
    withExtendedLifetime(writer) { writer.ended() }
}
