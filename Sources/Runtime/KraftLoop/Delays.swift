/// One-shot timers on an `EventLoop`, for retry pauses and the like. Loop-confined.
///
/// All pending callbacks share one libuv timer that ticks every two milliseconds, which is thus
/// their precision. The timer runs only while a callback is pending.
package final class Delays {
    private static let tickMilliseconds: UInt64 = 2

    private struct Wait {
        var due: UInt64
        var then: () -> Void
    }

    private let loop: EventLoop
    private var waits: [Wait] = []
    private var timer: LoopTimer?

    package init(_ loop: EventLoop) { self.loop = loop }

    /// Calls `then` after the delay: never before this call returns, and not at all if the loop
    /// ends.
    package func add(_ milliseconds: UInt64, then: @escaping () -> Void) {
        waits.append(Wait(due: loop.now + milliseconds * 1_000_000, then: then))
        guard timer == nil else { return }
        // The timer keeps this object alive until nothing waits any more.
        timer = LoopTimer(loop, everyMilliseconds: Delays.tickMilliseconds) {
            self.fire(upTo: self.loop.now)
        }
    }

    /// Runs all pending callbacks now, and any that they add. For a loop that is about to end.
    package func fireAll() {
        while !waits.isEmpty { fire(upTo: .max) }
    }

    private func fire(upTo now: UInt64) {
        let due = waits.filter { $0.due <= now }
        waits.removeAll { $0.due <= now }
        for wait in due { wait.then() }
        guard waits.isEmpty else { return }
        timer?.stop()
        timer = nil
    }
}
