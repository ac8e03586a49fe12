import CKraftUV

/// A repeating timer on an `EventLoop`. The loop keeps it alive, and it fires until it is stopped
/// or the loop ends. Use it only on the loop's thread.
package final class LoopTimer: LoopResource {
    private let loop: EventLoop
    private let body: () -> Void
    private var timer: UnsafeMutablePointer<uv_timer_t>?

    package init(
        _ loop: EventLoop, everyMilliseconds interval: UInt64, _ body: @escaping () -> Void
    ) {
        loop.preconditionOnLoop()
        (self.loop, self.body) = (loop, body)
        var status: Int32 = 0
        let context = Unmanaged.passUnretained(self).toOpaque()
        guard !loop.isStopped else { return }
        guard let timer = kraft_uv_timer_new(loop.uv, context, &status) else {
            preconditionFailure("out of memory")
        }
        self.timer = timer
        loop.adopt(self)
        // libuv counts from the time that it has cached, which a long job leaves behind.
        uv_update_time(loop.uv)
        uv_timer_start(timer, timerFired, interval, interval)
    }

    package func stop() { closeNow() }

    func closeNow() {
        guard let timer else { return }
        self.timer = nil
        uv_close(kraft_uv_handle(timer), freeHandle)
        loop.release(self)
    }

    fileprivate func fired() {
        loop.openTurn()
        body()
    }
}

private func timerFired(_ timer: UnsafeMutablePointer<uv_timer_t>?) {
    guard let context = timer?.pointee.data else { return }
    Unmanaged<LoopTimer>.fromOpaque(context).takeUnretainedValue().fired()
}
