import DequeModule
import Dispatch
import Foundation
import Synchronization

/// Threads for the long work of state machines, shared by all nodes of the process. They are not those of the log or
/// of Swift's tasks, so neither waits for them.
package final class Workers: Sendable {
    package typealias Job = @Sendable () -> Void

    private static let coreCount = ProcessInfo.processInfo.activeProcessorCount
    /// One core is left to the loop.
    static let queries = Workers(width: max(1, coreCount - 1), waitingLimit: 256)
    /// Each replica has one job at most.
    static let caches = Workers(width: max(1, coreCount / 2), waitingLimit: .max)
    static let memory = Workers(width: 1, waitingLimit: .max)
    /// Two, so that one script that runs into its time limit doesn't hold up all others.
    package static let scripts = Workers(width: max(2, coreCount / 2), waitingLimit: 4_096)

    private let width: Int
    private let waitingLimit: Int
    private let state = Mutex((waiting: Deque<Job>(), runningCount: 0))

    init(width: Int, waitingLimit: Int) { (self.width, self.waitingLimit) = (width, waitingLimit) }

    /// Jobs begin in their order. False if too many wait.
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
