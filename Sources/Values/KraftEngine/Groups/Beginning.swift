import RaftCore

/// How a group began: its members before the first log entry, and the split that created it, if
/// any. A group's id is derived from these, and new replicas start from them.
///
/// This is a class to save memory on nodes with many groups. Groups with the same initial members
/// share one object, except groups that were split off others.
final class Beginning: Sendable {
    let membership: Membership
    let origin: GroupOrigin?
    /// The configuration before the first entry.
    private let configurations: [Raft.Configuration]

    init(_ membership: Membership, _ origin: GroupOrigin? = nil) {
        self.membership = membership
        self.origin = origin
        configurations = [.init(index: .zero, membership: membership)]
    }

    /// Returns configurations equal to `others` that share this object's memory where they can.
    func sharing(_ others: [Raft.Configuration]) -> [Raft.Configuration] {
        if others == configurations { return configurations }
        return others.map {
            $0.membership == membership ? .init(index: $0.index, membership: membership) : $0
        }
    }
}

/// A cache of `Beginning` objects by their members. Most groups of a cluster share a few of them.
struct Beginnings {
    private static let limit = 1_024
    private var known: [Membership: Beginning] = [:]  // ordered: looked up only

    mutating func shared(_ membership: Membership, _ origin: GroupOrigin?) -> Beginning {
        if let origin { return Beginning(membership, origin) }
        if let beginning = known[membership] { return beginning }
        // Clearing the cache is safe, because groups keep their own references.
        if known.count >= Beginnings.limit { known.removeAll() }
        let beginning = Beginning(membership)
        known[membership] = beginning
        return beginning
    }
}
