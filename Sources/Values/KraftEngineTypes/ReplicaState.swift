/// What a replica is doing, as readiness, `can-stop` and explanations need to know it.
///
/// Nodes send each other these states as strings, and a later release may add some. So this is a struct
/// and not an enum. An unknown state keeps its string, and answers each question below with false.
package struct ReplicaState: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    /// Part of the wire format and of the HTTP interface.
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }
    package init(_ state: GroupStatus.State) { rawValue = state.rawValue }

    package var description: String { rawValue }

    // What a replica says about itself: see `GroupStatus.State`.
    package static let running = ReplicaState(.running)
    package static let stopped = ReplicaState(.stopped)
    package static let recovering = ReplicaState(.recovering)
    package static let unrestored = ReplicaState(.unrestored)
    package static let halted = ReplicaState(.halted)
    /// The other members say this too, once they were told.
    package static let damaged = ReplicaState(.damaged)

    // What the leader says about a member: see `GroupStatus.Replica.state`.
    package static let probe = ReplicaState(rawValue: "probe")
    package static let replicate = ReplicaState(rawValue: "replicate")
    package static let snapshot = ReplicaState(rawValue: "snapshot")
    package static let unreachable = ReplicaState(rawValue: "unreachable")
    /// What a follower says about another member.
    package static let unknown = ReplicaState(rawValue: "unknown")

    /// Whether the replica votes and stores entries, even if it can't apply them.
    package var helpsToCommit: Bool { self == .running || self == .halted || self == .unrestored }

    /// Whether the replica takes no part until it is replaced or started.
    package var isOutOfService: Bool { self == .damaged || self == .stopped }

    /// Whether the leader can't count on the member.
    package var isLostToLeader: Bool { self == .damaged || self == .unreachable }

    /// Whether the leader sends the member entries of its log.
    package var receivesEntries: Bool { self == .probe || self == .replicate }
}

extension GroupStatus.Replica {
    /// `state` as a type. Kraft's own code decides on this, and never on the string.
    package var replicaState: ReplicaState { ReplicaState(rawValue: state) }
}
