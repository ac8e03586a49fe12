import KraftEngineTypes
import KraftRouting
import RaftCore

/// A long-running operation on the cluster, such as a split or a migration. The directory (the Raft
/// group with the cluster's metadata) stores it, so it survives changes of the directory's leader,
/// and fails if it makes no progress for too long.
///
/// Only the goal and the outcome are stored. The next step (`PlanStep`) is computed from what the
/// groups report. A failover therefore has no state to resume, and an order that is given twice
/// does no harm.
package struct Plan: Hashable, Sendable {
    /// The id that identifies the plan in the directory.
    package var id: PlanID
    package var goal: Goal
    /// Nil while the plan is running.
    package internal(set) var outcome: Outcome?

    package var isRunning: Bool { outcome == nil }

    package enum Outcome: Hashable, Sendable {
        case done
        /// The plan was stopped. The steps that it had completed aren't undone.
        case cancelled
        case failed(String)
    }
}

/// A plan's id: the version of the directory's table at which the plan began.
package struct PlanID: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package init(_ rawValue: UInt64) { self.rawValue = rawValue }

    package static func < (a: PlanID, b: PlanID) -> Bool { a.rawValue < b.rawValue }
    package var description: String { String(rawValue) }
}

extension Plan: Keyed { var key: PlanID { id } }

/// What a plan is to achieve. Each case describes the state of the cluster once the plan is done.
package enum Goal: Hashable, Sendable {
    /// A new group owns the keys from the position `at` on, or from the median if `at` is nil.
    case split(GroupName, at: [UInt8]?, into: GroupName)
    /// The first group is gone, and the second group has its keys.
    case merge(GroupName, into: GroupName)
    /// The second group owns these keys of the first group. The first group remains, even if it is
    /// left without keys.
    case move(KeyPart, from: GroupName, to: GroupName)
    /// The group has a replica on the second node instead of the first.
    case migrate(GroupName, from: NodeID, to: NodeID)
    /// The group has this many replicas.
    case copies(GroupName, Int)
    /// The node has given everything away and left the cluster.
    case leave(NodeID)
    /// The node leads no group that another node can lead. That lasts until the node is set to
    /// `active` again.
    case maintenance(NodeID)
    /// Nothing is left that would improve the cluster.
    case rebalance
    /// A new group has these keys, which may be none. See `Directory.creation`.
    ///
    /// - Parameter from: The group that it is split off.
    /// - Parameter on: The nodes of its replicas; empty if placement chooses them.
    case create(GroupName, KeyPart, from: GroupName, on: [NodeID])
    /// The keyspace is listed, and its groups serve. Groups that don't exist yet are created.
    case createKeyspace(NewKeyspace)
    /// The keyspace is gone, with all its data.
    case deleteKeyspace(GroupName)

    /// What such a plan is called, in the HTTP API too.
    package enum Kind: String, CaseIterable, Sendable {
        case split, merge, move, migrate, replication, leave, maintenance, rebalance, create
        case createKeyspace = "create_keyspace"
        case deleteKeyspace = "delete_keyspace"
    }

    package var kind: Kind {
        switch self {
        case .split: .split
        case .merge: .merge
        // A move of all keys is shown as a merge.
        case .move(let part, _, _): part == KeyPart(allOf: part.placement) ? .merge : .move
        case .migrate: .migrate
        case .copies: .replication
        case .leave: .leave
        case .maintenance: .maintenance
        case .rebalance: .rebalance
        case .create: .create
        case .createKeyspace: .createKeyspace
        case .deleteKeyspace: .deleteKeyspace
        }
    }

    /// The group that the plan is about; nil if it is about a keyspace, a node or the cluster.
    package var subject: GroupName? { kind == .create ? newGroup : groups.first }

    /// The keyspace that is created or deleted.
    package var keyspace: GroupName? {
        switch self {
        case .createKeyspace(let keyspace): keyspace.name
        case .deleteKeyspace(let name): name
        default: nil
        }
    }

    /// The groups that must exist, and that no other plan may touch.
    var groups: [GroupName] {
        switch self {
        case .split(let group, _, _), .migrate(let group, _, _), .copies(let group, _): [group]
        case .merge(let giver, let receiver), .move(_, let giver, let receiver): [giver, receiver]
        case .create(_, _, let parent, _): [parent]
        case .leave, .maintenance, .rebalance, .createKeyspace, .deleteKeyspace: []
        }
    }

    /// The nodes that must be in the cluster.
    package var nodes: [NodeID] {
        switch self {
        case .migrate(_, let from, let to): [from, to]
        case .leave(let node), .maintenance(let node): [node]
        case .create(_, _, _, let replicas): replicas
        case .split, .merge, .move, .copies, .rebalance, .createKeyspace, .deleteKeyspace: []
        }
    }

    /// The group whose number of replicas the plan changes; nil for other goals.
    package var replicatedGroup: GroupName? {
        if case .copies(let group, _) = self { group } else { nil }
    }

    /// The name that the plan gives to a group.
    var newGroup: GroupName? {
        switch self {
        case .split(_, _, let new), .create(let new, _, _, _): new
        default: nil
        }
    }

    /// Whether this goal supersedes a running plan with the goal `other`. The latest request for a
    /// group's number of replicas wins. Deleting a keyspace supersedes creating it, because the
    /// creation may still be running after the first writes, and can't finish if a group's founders
    /// die.
    func replaces(_ other: Goal) -> Bool {
        switch (self, other) {
        case (.copies(let group, _), .copies(let same, _)): group == same && self != other
        case (.deleteKeyspace(let name), .createKeyspace(let keyspace)): name == keyspace.name
        default: false
        }
    }

    /// A description of what both goals would change; nil if they don't conflict.
    func conflict(with other: Goal) -> String? {
        let mine = groups + [newGroup].compactMap { $0 }
        let theirs = other.groups + [other.newGroup].compactMap { $0 }
        if let group = mine.first(where: { theirs.contains($0) }) { return "group \(group)" }
        if let keyspace, keyspace == other.keyspace { return "keyspace \(keyspace)" }
        switch (self, other) {
        case (.rebalance, .rebalance): return "the whole cluster"
        case (.leave(let node), .leave(let same)), (.leave(let node), .maintenance(let same)),
            (.maintenance(let node), .leave(let same)),
            (.maintenance(let node), .maintenance(let same)):
            return node == same ? "node \(node)" : nil
        default: return nil
        }
    }
}

extension Goal: CustomStringConvertible {
    package var description: String {
        switch self {
        case .split(let group, _, let new): "split \(group) into \(group) and \(new)"
        case .merge(let giver, let receiver): "merge \(giver) into \(receiver)"
        case .move(_, let giver, let receiver): "move keys from \(giver) to \(receiver)"
        case .migrate(let group, let from, let to):
            "migrate \(group) from node \(from) to node \(to)"
        case .copies(let group, let copies): "give \(group) \(copies) replicas"
        case .leave(let node): "let node \(node) leave"
        case .maintenance(let node): "prepare node \(node) for maintenance"
        case .rebalance: "spread replicas and leaders"
        case .create(let name, _, _, _): "create the group \(name)"
        case .createKeyspace(let keyspace): "create the keyspace \(keyspace.name)"
        case .deleteKeyspace(let name): "delete the keyspace \(name)"
        }
    }
}
