import Synchronization

/// What all clients of a run have been told so far.
package final class WriteTally: Sendable {
    /// How many writes had which end.
    package struct Counts: Sendable {
        package var acknowledged = 0
        /// These may take effect or not.
        package var unknown = 0
        /// By the kind of error.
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

    /// Notes something that must not happen.
    package func report(_ problem: String) {
        state.withLock {
            if $0.problems.count < WriteTally.problemLimit { $0.problems.append(problem) }
        }
    }

    package var counts: Counts { state.withLock { $0.counts } }
    package var acknowledged: Int { counts.acknowledged }
    /// The first ones.
    package var problems: [String] { state.withLock { $0.problems } }
    package var summary: String {
        let counts = counts
        let refused = counts.refusals.sorted { $0.key < $1.key }.map { ", \($0.value) \($0.key)" }
        return "\(counts.acknowledged) acknowledged, \(counts.unknown) unknown" + refused.joined()
    }
}
