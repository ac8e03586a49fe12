import KraftKeyspaces
import KraftQueueMachine
import Synchronization

/// A call's wish for jobs.
struct LeaseCall: Sendable {
    var request: LeaseRequest
    /// See `QueueOptions.attempt`.
    var attempt: UInt64?
    var mustExist: Bool
    /// How long a proposal may take.
    var timeout: Duration
}

/// Lines up this node's lease calls that wait for jobs of the same queue, so that many idle workers
/// cost only one long poll. `KeyspaceQueues` uses it.
///
/// A line has one watcher, a task that polls the queue. The watcher, or an enqueue on this node, takes
/// the first call out of the line and leases jobs for it.
final class Waiters: Sendable {
    typealias Leased = Result<(jobs: [Delivery], rest: QueueSummary), KraftError>

    /// What a call must do when its wait ends.
    enum Turn {
        /// Another task has proposed the call's lease.
        case served(Leased)
        /// Jobs are ready, so the caller proposes a lease without polling.
        case lease
        /// The caller must look at the queue itself, unless its task was cancelled.
        case poll
    }

    /// `@unchecked Sendable`: its variables are used under the lock, or by the one task that has taken
    /// it out of its line.
    final class Waiter: @unchecked Sendable {
        let call: LeaseCall
        let end: ContinuousClock.Instant
        fileprivate var continuation: UnsafeContinuation<Turn, Never>?
        fileprivate var hasLeft: Bool = false

        init(_ call: LeaseCall, until end: ContinuousClock.Instant) {
            (self.call, self.end) = (call, end)
        }

        /// Must be called once for each waiter that was taken out of its line.
        func wake(_ turn: Turn) { continuation?.resume(returning: turn) }
    }

    /// How long a credit is trusted. A credit is the number of ready jobs that the last lease left
    /// in a queue.
    private static let creditTime = Duration.milliseconds(20)
    /// The most queues with a credit. At the limit all credits are dropped, which only costs polls.
    private static let creditLimit = 1_024

    /// A queue has a line, possibly empty, exactly while it has a watcher.
    private let lines = Mutex([String: [Waiter]]())
    private let credits = Mutex([String: (count: Int, end: ContinuousClock.Instant)]())

    /// Waits for the caller's turn.
    ///
    /// - Parameter watch: Starts the watcher, if the line has none.
    func wait(_ waiter: Waiter, for queue: String, watch: () -> Void) async -> Turn {
        let timer: Task<Void, Never> = Environment.spawn { [self] in
            if (try? await Environment.sleep(until: waiter.end)) != nil { leave(waiter, queue) }
        }
        defer { timer.cancel() }
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                let isFirst: Bool? = lines.withLock { lines in
                    waiter.continuation = continuation
                    guard !waiter.hasLeft else { return nil }
                    defer { lines[queue, default: []].append(waiter) }
                    return lines[queue] == nil
                }
                guard let isFirst else { return waiter.wake(.poll) }
                if isFirst { watch() }
            }
        } onCancel: {
            leave(waiter, queue)
        }
    }

    private func leave(_ waiter: Waiter, _ queue: String) {
        let wasInLine: Bool = lines.withLock { lines in
            waiter.hasLeft = true
            guard let index = lines[queue]?.firstIndex(where: { $0 === waiter }) else {
                return false
            }
            lines[queue]?.remove(at: index)
            return true
        }
        if wasInLine { waiter.wake(.poll) }
    }

    /// Takes the first call out of the line, if a proposal with this timeout suits it. A longer one would
    /// keep it too long, and a much shorter one could lease jobs whose reply nobody gets.
    func takeFirst(of queue: String, timeout: Duration) -> Waiter? {
        lines.withLock { lines in
            guard let first = lines[queue]?.first, timeout * 2 >= first.call.timeout,
                first.end + first.call.timeout >= Environment.now + timeout
            else { return nil }
            return lines[queue]?.removeFirst()
        }
    }

    /// Takes the first calls out of the line, until they together want at least `jobCount` jobs.
    func take(of queue: String, jobCount: Int) -> [Waiter] {
        lines.withLock { lines in
            var rest: Int = jobCount
            let taken: [Waiter] = (lines[queue] ?? []).prefix { waiter in
                defer { rest -= waiter.call.request.count }
                return rest > 0
            }
            lines[queue]?.removeFirst(taken.count)
            return taken
        }
    }

    func take(of queue: String, where isTaken: (LeaseCall) -> Bool) -> [Waiter] {
        lines.withLock { lines in
            defer { lines[queue]?.removeAll { isTaken($0.call) } }
            return (lines[queue] ?? []).filter { isTaken($0.call) }
        }
    }

    /// The call that the watcher polls for: the one that has come last. Nil ends the watcher, and
    /// removes the line.
    func watched(_ queue: String) -> Waiter? {
        lines.withLock { lines in
            if lines[queue]?.isEmpty == true { lines[queue] = nil }
            return lines[queue]?.last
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
