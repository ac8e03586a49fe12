import DequeModule
import Dispatch
import Foundation
import Synchronization

/// A bounded pool of threads for long work, such as slow queries and scripts.
///
/// All nodes of the process share the pools. The threads are separate from those of the log and of
/// Swift's tasks, so neither the log nor a task waits for a long job.
package final class Workers: Sendable {
    package typealias Job = @Sendable () -> Void

    private static let coreCount = ProcessInfo.processInfo.activeProcessorCount
    /// One core is left to the loop.
    static let queries = Workers(width: max(1, coreCount - 1), waitingLimit: 256)
    /// Needs no limit on waiting jobs, because each replica updates its cache in one job at a time.
    static let caches = Workers(width: max(1, coreCount / 2), waitingLimit: .max)
    /// See `PreparedDivision`. Each replica has one at a time.
    static let divisions: Workers = Workers(width: 1, waitingLimit: .max)
    /// Returns freed memory to the system: see `MemoryWatch`.
    static let memory = Workers(width: 1, waitingLimit: .max)
    /// At least two threads, so that a script that runs into its time limit doesn't hold up all
    /// others.
    package static let scripts = Workers(width: max(2, coreCount / 2), waitingLimit: 4_096)

    /// The most jobs that run at once: `0 <= runningCount <= width`.
    private let width: Int
    /// The most jobs that may wait for a thread.
    private let waitingLimit: Int
    private let state = Mutex((waiting: Deque<Job>(), runningCount: 0))

    init(width: Int, waitingLimit: Int) { (self.width, self.waitingLimit) = (width, waitingLimit) }

    /// Queues a job. Jobs start in the order in which they were queued.
    ///
    /// - Returns: False if the queue is full. The job then never runs.
    package func run(_ job: @escaping Job) -> Bool {
        let (isTaken, needsThread) = state.withLock { state in
            guard state.waiting.count < waitingLimit else { return (false, false) }
            state.waiting.append(job)
            guard state.runningCount < width else { return (true, false) }
            state.runningCount += 1
            return (true, true)
        }
        if needsThread { DispatchQueue.global().async { while let job = self.next() { job() } } }
        return isTaken
    }

    private func next() -> Job? {
        state.withLock { state in
            if state.waiting.isEmpty { state.runningCount -= 1 }
            return state.waiting.popFirst()
        }
    }
}

extension KraftError {
    static func lateQuery(_ group: GroupName?) -> KraftError {
        KraftError(
            .unavailable, "the query has waited too long for the state machine", group: group)
    }

    static func tooManySlowQueries(_ group: GroupName?) -> KraftError {
        KraftError(.overloaded, "too many slow queries wait for a worker", group: group)
    }
}
