import KraftMultiRaft

/// A group as `/v1/groups/{name}` shows it.
struct GroupView {
    var status: GroupStatus
    /// Nil if the group isn't open on this node.
    var digest: (digest: UInt64, appliedIndex: LogIndex)?
    /// The keys that the group owns, as far as this node knows. Nil for a group that isn't in the routing.
    var owned: KeyPart?
    /// The datacenter of its clients; nil if nobody has named one.
    var home: String?
    /// Lists the exact intervals, which may be many.
    var isDetailed = false

    var json: JSON {
        // The digest belongs to its own applied index, read at the same moment.
        let applied = digest?.appliedIndex ?? status.appliedIndex
        let whole: JSON = [
            "name": .string(status.name.string),
            "id": .string(status.id.description),
            "incarnation": .unsigned(status.incarnation),
            "epoch": .unsigned(status.epoch.rawValue),
            "owns": owned.map { .string($0.description) } ?? .null,
            "state": .string(status.state.rawValue),
            "role": .string(status.role.rawValue),
            "term": .unsigned(status.term.rawValue),
            "leader": .node(status.leader),
            "commit_index": .unsigned(max(status.commitIndex, applied).rawValue),
            "applied_index": .unsigned(applied.rawValue),
            "first_index": .unsigned(status.firstIndex.rawValue),
            "last_index": .unsigned(max(status.lastIndex, applied).rawValue),
            "snapshot": status.snapshot.map {
                [
                    "index": .unsigned($0.name.position.index.rawValue),
                    "bytes": .unsigned($0.byteCount),
                ]
            } ?? .null,
            "digest": digest.map { .string(GroupView.hex($0.digest)) } ?? .null,
            "replicas": .array(replicas),
            "joint": .bool(status.isJoint),
            "change": status.change.map {
                .string(ChangeID(group: status.name, position: $0).description)
            } ?? .null,
            "members_committed": .bool(status.isMembershipCommitted),
            "quiesced": .bool(status.isQuiesced),
            "home": home.map(JSON.string) ?? .null,
        ]
        guard isDetailed, let owned, case .object(let members) = whole else { return whole }
        return .object(members + [.init(name: "intervals", value: GroupView.intervals(of: owned))])
    }

    /// Keys are percent-encoded, hashes are 16 hex digits.
    private static func intervals(of part: KeyPart) -> JSON {
        func text(_ position: [UInt8]) -> JSON {
            guard part.placement != .key else { return .string(PercentCoding.encode(position)) }
            return .string(hex(position.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }))
        }
        return .array(
            part.intervals.map { ["start": text($0.start), "end": $0.end.map(text) ?? .null] })
    }

    private var replicas: [JSON] {
        status.replicas.map { replica in
            [
                "node": .node(replica.node),
                "kind": .string("\(replica.kind)"),
                "match_index": .unsigned(replica.matchIndex.rawValue),
                "state": .string(replica.state),
            ]
        }
    }

    static func hex(_ number: UInt64) -> String {
        let digits = String(number, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
}

extension JSON {
    /// A node's id; null if there is none.
    public static func node(_ node: NodeID) -> JSON {
        node.isNone ? .null : .unsigned(UInt64(node.rawValue))
    }
}
