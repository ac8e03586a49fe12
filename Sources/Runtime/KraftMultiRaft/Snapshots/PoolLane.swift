import DequeModule
import KraftLoop

/// A queue in front of the loop's thread pool. It runs a limited number of jobs at a time, in
/// order, so that long or numerous jobs can't take the threads that log writes need.
/// `FileSnapshots` runs all its work through such lanes. Loop-confined.
final class PoolLane {
    private let loop: EventLoop
    private let limit: Int
    private var running = 0
    private var waiting = Deque<() -> Void>()

    init(_ loop: EventLoop, limit: Int) { (self.loop, self.limit) = (loop, limit) }

    /// The number of jobs that are running or waiting.
    var pendingCount: Int { running + waiting.count }

    /// Runs `body` on the pool, then `then` on the loop.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable () -> Value, then: @escaping (Value) -> Void
    ) {
        waiting.append { [self] in
            loop.work(body) { [self] value in
                running -= 1
                // Start a waiting job before `then`, which may queue another job. Otherwise two
                // jobs that keep queueing their successors would starve the waiting job.
                startNext()
                then(value)
            }
        }
        startNext()
    }

    private func startNext() {
        while running < limit, let start = waiting.popFirst() {
            running += 1
            start()
        }
    }
}
