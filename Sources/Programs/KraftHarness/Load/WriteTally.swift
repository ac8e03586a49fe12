import Synchronization

/// Counts how the writes of a load test have ended, and collects the problems that its clients
/// find. All writers share one tally, and the program reads it to show progress.
package final class WriteTally: Sendable {
    /// The number of writes with each outcome.
    package struct Counts: Sendable {
        package var acknowledged = 0
        /// Writes that may or may not take effect.
        package var unknown = 0
        /// Writes that had no effect, by the kind of error.
        var refusals: [String: Int] = [:]

        package init() {}
        package var refused: Int { refusals.values.reduce(0, +) }
    }

    private static let problemLimit = 20

    private let state = Mutex((counts: Counts(), problems: [String]()))

    package init() {}

    package func add(_ replies: RedisReply...) { add(replies) }

    package func add(_ replies: [RedisReply]) {
        state.withLock { state in
            for reply in replies {
                switch reply {
                case .outcomeUnknown: state.counts.unknown += 1
                case .refused(let text):
                    // The first word is the kind of error.
                    let word = text.split(separator: " ").first { $0 != "ERR" }
                    state.counts.refusals[String(word ?? ""), default: 0] += 1
                default: state.counts.acknowledged += 1
                }
            }
        }
    }

    /// Records a violation, such as a lost write.
    package func report(_ problem: String) {
        state.withLock {
            if $0.problems.count < WriteTally.problemLimit { $0.problems.append(problem) }
        }
    }

    package var counts: Counts { state.withLock { $0.counts } }
    package var acknowledged: Int { counts.acknowledged }
    /// The first `problemLimit` problems that were reported.
    package var problems: [String] { state.withLock { $0.problems } }
    package var summary: String {
        let counts = counts
        let refused = counts.refusals.sorted { $0.key < $1.key }.map { ", \($0.value) \($0.key)" }
        return "\(counts.acknowledged) acknowledged, \(counts.unknown) unknown" + refused.joined()
    }
}
