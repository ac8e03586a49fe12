import KraftKeyspaces
import Synchronization

/// Lines up this node's lease calls that wait for jobs of the same queue, so that many idle workers
/// cost only one long poll. `KeyspaceQueues` uses it.
///
/// Only the first call polls the queue. It wakes as many of the other calls as the ready jobs can
/// serve. When it ends, the next call in line takes over the polling.
final class Waiters: Sendable {
    /// What a call must do when its wait ends.
    enum Turn {
        /// The caller polls the queue, and must call `handOver` when its lease call ends.
        case watch
        /// Jobs are ready, so the caller proposes a lease without polling.
        case lease
        /// The time is up, or the task was cancelled.
        case none
    }

    /// `@unchecked Sendable`: `turn` is only used under the lock.
    private final class Waiter: @unchecked Sendable {
        let count: Int
        let sleep: Task<Void, Never>
        var turn: Turn?

        init(count: Int, end: ContinuousClock.Instant) {
            self.count = count
            sleep = Environment.spawn { try? await Environment.sleep(until: end) }
        }

        func wake(_ turn: Turn) {
            self.turn = turn
            sleep.cancel()
        }
    }

    /// How long a credit is trusted. A credit is the number of ready jobs that the last lease left
    /// in a queue.
    private static let creditTime = Duration.milliseconds(20)
    /// The most queues with a credit. At the limit all credits are dropped, which only costs polls.
    private static let creditLimit = 1_024

    /// A queue has a line, possibly empty, exactly while a caller polls it.
    private let lines = Mutex([String: [Waiter]]())
    private let credits = Mutex([String: (count: Int, end: ContinuousClock.Instant)]())

    /// Waits for the caller's turn. `count` is the number of jobs that the caller wants.
    func wait(for queue: String, count: Int, until end: ContinuousClock.Instant) async -> Turn {
        let waiter = lines.withLock { lines -> Waiter? in
            let waiter = lines[queue] == nil ? nil : Waiter(count: count, end: end)
            lines[queue, default: []] += waiter.map { [$0] } ?? []
            return waiter
        }
        guard let waiter else { return .watch }
        await withTaskCancellationHandler {
            await waiter.sleep.value
        } onCancel: {
            waiter.sleep.cancel()
        }
        return lines.withLock { lines in
            if waiter.turn == nil { lines[queue]?.removeAll { $0 === waiter } }
            return waiter.turn ?? .none
        }
    }

    /// Wakes the first calls in line, until they together want at least `jobCount` jobs.
    func wake(_ queue: String, jobCount: Int) {
        lines.withLock { lines in
            var (rest, woken) = (jobCount, 0)
            for waiter in lines[queue] ?? [] {
                guard rest > 0 else { break }
                waiter.wake(.lease)
                (rest, woken) = (rest - waiter.count, woken + 1)
            }
            lines[queue]?.removeFirst(woken)
        }
    }

    /// Lets the next call in line poll the queue, or removes the line if it is empty.
    func handOver(_ queue: String) {
        lines.withLock { lines in
            guard lines[queue]?.isEmpty == false else {
                lines[queue] = nil
                return
            }
            lines[queue]?.removeFirst().wake(.watch)
        }
    }

    // MARK: Busy queues

    /// Records that a lease has left `count` ready jobs in the queue.
    func setCredit(of queue: String, to count: Int) {
        credits.withLock { credits in
            if credits.count >= Waiters.creditLimit { credits = [:] }
            credits[queue] = count > 0 ? (count, Environment.now + Waiters.creditTime) : nil
        }
    }

    /// Whether a lease will probably find a job, so that the caller can skip the poll. Uses up
    /// `count` of the recorded jobs.
    func takeCredit(of queue: String, count: Int) -> Bool {
        credits.withLock { credits in
            guard let credit = credits.removeValue(forKey: queue), credit.end > Environment.now
            else {
                return false
            }
            if credit.count > count { credits[queue] = (credit.count - count, credit.end) }
            return true
        }
    }
}
