import Synchronization

/// What all clients have seen so far.
final class CounterTotals: Sendable {
    private struct State {
        var acknowledged = 0
        var unknown = 0
        var refused: [String: Int] = [:]
        var problems: [String] = []
    }

    private static let problemLimit = 20

    private let state = Mutex(State())

    func add(acknowledged: Int, unknown: Int, refused: [String]) {
        state.withLock { state in
            state.acknowledged += acknowledged
            state.unknown += unknown
            // The first word is the kind of error.
            for text in refused {
                let word = text.split(separator: " ").first { $0 != "ERR" }
                state.refused[String(word ?? ""), default: 0] += 1
            }
        }
    }

    func report(_ problem: String) {
        state.withLock { state in
            if state.problems.count < CounterTotals.problemLimit { state.problems.append(problem) }
        }
    }

    var acknowledged: Int { state.withLock { $0.acknowledged } }
    var problems: [String] { state.withLock { $0.problems } }
    var summary: String {
        state.withLock { state in
            let refused = state.refused.sorted { $0.key < $1.key }.map { ", \($0.value) \($0.key)" }
            return "\(state.acknowledged) acknowledged, \(state.unknown) unknown"
                + refused.joined()
        }
    }
}
