import RaftCore

/// Lets large, busy groups split one after another. The groups of a hashed keyspace reach their limit
/// together, and their writes would otherwise wait for each other's divisions.
struct SplitPace: Sendable {
    /// A smaller group is divided within a few milliseconds.
    private static let leastSizeBytes: UInt64 = 16 << 20
    private static let pause: Nanoseconds = .milliseconds(400)

    private var recent: [(nodes: [NodeID], until: Instant)] = []

    /// Whether a split may begin on these nodes now. If so, it counts as begun.
    ///
    /// - Parameter limitBytes: The size at which groups split. A group that is far beyond it never waits.
    mutating func admit(
        on nodes: [NodeID], sizeBytes: UInt64, limitBytes: UInt64, isBusy: Bool, at now: Instant
    ) -> Bool {
        guard isBusy, sizeBytes >= Self.leastSizeBytes, sizeBytes / 3 <= limitBytes / 2 else {
            return true
        }
        recent.removeAll { $0.until <= now }
        guard !recent.contains(where: { $0.nodes.contains(where: nodes.contains) }) else {
            return false
        }
        recent.append((nodes, now + Self.pause))
        return true
    }
}
