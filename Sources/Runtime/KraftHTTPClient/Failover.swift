import Synchronization

/// Chooses the node for each attempt of a request. All requests go to one node until that node
/// fails, and then to the next one in the list.
package final class Failover<Node: Sendable>: Sendable {
    /// The attempts of one request.
    package struct Attempts {
        fileprivate let failover: Failover
        fileprivate let isRepeatable: Bool
        fileprivate var turn: Int = 0
        fileprivate var count: Int = 0
        /// Whether some failed attempt may have taken effect.
        package fileprivate(set) var isUnknown: Bool = false

        /// False if another attempt could make the request take effect twice.
        package var canResend: Bool { isRepeatable || !isUnknown }

        /// Like `canResend`, for callers that make at most one attempt for each node.
        package var hasNext: Bool { canResend && count < failover.nodes.count }

        /// Begins an attempt, and returns its node.
        package mutating func next() -> Node {
            precondition(canResend, "a request that may have taken effect is sent again")
            (turn, count) = (failover.turn.withLock { $0 }, count + 1)
            return failover.nodes[turn % failover.nodes.count]
        }

        /// Records that the node of the last attempt has failed.
        package mutating func fail(mayHaveTakenEffect: Bool) {
            if mayHaveTakenEffect { isUnknown = true }
            // Another request may have gone on to the next node already.
            failover.turn.withLock { [turn] in if $0 == turn { $0 += 1 } }
        }

        package func succeed() { failover.answered.store(true, ordering: .relaxed) }
    }

    package let nodes: [Node]
    /// The index of the node to ask next, modulo the number of nodes.
    private let turn = Mutex(0)
    private let answered = Atomic(false)

    package init(_ nodes: [Node]) {
        precondition(!nodes.isEmpty, "there is no node to ask")
        self.nodes = nodes
    }

    /// Whether any attempt has succeeded.
    package var hasAnswered: Bool { answered.load(ordering: .relaxed) }

    /// - Parameter isRepeatable: Whether the request may be resent while its outcome is unknown.
    package func attempts(isRepeatable: Bool) -> Attempts {
        Attempts(failover: self, isRepeatable: isRepeatable)
    }

    /// Reads from the nodes in turn, and returns the first result that isn't nil.
    package func first<Value>(_ read: (Node) async throws -> Value?) async rethrows -> Value? {
        var attempts: Attempts = attempts(isRepeatable: true)
        while attempts.hasNext {
            if let value = try await read(attempts.next()) {
                attempts.succeed()
                return value
            }
            attempts.fail(mayHaveTakenEffect: false)
        }
        return nil
    }
}
