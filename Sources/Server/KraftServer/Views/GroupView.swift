import KraftBodies
import KraftMultiRaft

/// Turns the status of a group's replica on this node into the JSON of `/v1/groups` and
/// `/v1/groups/{name}`. `ClusterHandler` collects the fields.
struct GroupView {
    var status: GroupStatus
    /// A hash of the replica's state, for comparing replicas. Nil if this node can't provide it.
    var digest: (digest: UInt64, appliedIndex: LogIndex)?
    /// The keys that the group owns, as far as this node knows. Nil for a group that isn't in the
    /// routing.
    var owned: KeyPart?
    /// The datacenter of the group's clients; nil if nobody has named one.
    var home: String?
    var keyspace: String?
    /// Whether to list the exact key intervals, which may be many.
    var isDetailed = false

    var json: JSON {
        // The digest belongs to its own applied index, read at the same moment.
        let applied = digest?.appliedIndex ?? status.appliedIndex
        var info = GroupInfo()
        (info.name, info.id) = (status.name.string, status.id.description)
        (info.incarnation, info.epoch) = (status.incarnation, status.epoch.rawValue)
        (info.owns, info.home, info.keyspace) = (owned?.description, home, keyspace)
        (info.state, info.role) = (status.state.rawValue, status.role.rawValue)
        (info.term, info.leader) = (status.term.rawValue, status.leader.number)
        info.commitIndex = max(status.commitIndex, applied).rawValue
        (info.appliedIndex, info.firstIndex) = (applied.rawValue, status.firstIndex.rawValue)
        info.lastIndex = max(status.lastIndex, applied).rawValue
        info.snapshot = status.snapshot.map {
            SnapshotInfo(index: $0.name.position.index.rawValue, bytes: $0.byteCount)
        }
        info.digest = digest.map { $0.digest.hexDigits }
        info.replicas = status.replicas.map { replica in
            var info = GroupInfo.Replica()
            (info.node, info.kind) = (replica.node.rawValue, "\(replica.kind)")
            (info.matchIndex, info.state) = (replica.matchIndex.rawValue, replica.state)
            return info
        }
        info.change = status.change.map { ChangeID(group: status.name, position: $0).description }
        (info.joint, info.quiesced) = (status.isJoint, status.isQuiesced)
        info.membersCommitted = status.isMembershipCommitted
        if isDetailed { info.intervals = owned.map(GroupView.intervals) }
        return info.json
    }

    /// The bounds are percent-encoded keys, or hexadecimal numbers if keys are placed by their
    /// hash.
    private static func intervals(of part: KeyPart) -> [GroupInfo.Interval] {
        func text(_ position: [UInt8]) -> String {
            guard part.placement != .key else { return PercentCoding.encode(position) }
            return position.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }.hexDigits
        }
        return part.intervals.map { .init(start: text($0.start), end: $0.end.map(text)) }
    }
}

extension NodeID {
    /// Nil for `none`.
    var number: UInt32? { isNone ? nil : rawValue }
}
