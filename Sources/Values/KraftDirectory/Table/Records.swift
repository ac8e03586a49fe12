import KraftRouting
import RaftCore

// The rows of `DirectoryTable`, the cluster metadata of which every node keeps a copy. Each row
// stores the table's version that last changed it, so that a node can fetch only newer rows.

/// A node of the cluster. Its record remains for a while after it has left.
package struct NodeRecord: Hashable, Sendable {
    package var id: NodeID
    /// The address of its peer port, as `host:port`.
    package var address: String
    /// The address of its HTTP port; empty if it has none.
    package var http: String
    /// Empty if the node wasn't given a datacenter.
    package var datacenter: String
    package var mode = NodeMode.active
    /// The version of the table that brought the last change.
    package internal(set) var version = Epoch(0)

    package init(_ id: NodeID, address: String, http: String = "", datacenter: String = "") {
        (self.id, self.address, self.http, self.datacenter) = (id, address, http, datacenter)
    }
}

/// A named set of keys that several groups serve.
package struct KeyspaceRecord: Hashable, Sendable {
    package var name: GroupName
    package var kind: Router.Kind
    /// How keys are mapped to positions. Nil for a custom router, whose groups own no intervals.
    package var placement: KeyPart.Placement?
    package var settings = KeyspaceSettings()
    /// What the keyspace's machine declares.
    package var partitionKey: PartitionKey = .undeclared
    /// The epoch at which the keyspace's first groups began. It tells keyspaces of the same name
    /// apart.
    package internal(set) var firstEpoch = Epoch.first
    package internal(set) var version = Epoch(0)

    package init(_ name: GroupName, kind: Router.Kind, placement: KeyPart.Placement?) {
        (self.name, self.kind, self.placement) = (name, kind, placement)
    }
}

/// A group as the directory lists it. Its members and its leader aren't stored here.
package struct GroupRecord: Hashable, Sendable {
    package var name: GroupName
    package var id: GroupID
    /// Tells apart the groups that use the same name one after another.
    package var incarnation: UInt64
    /// Nil for a single group, which belongs to no keyspace.
    package var keyspace: GroupName?
    /// The keys that the group owned at `epoch`. Nil outside keyspaces and with custom routers.
    package var part: KeyPart?
    package var epoch: Epoch
    /// The group was created by an operator or with its keyspace, or an operator has set where its
    /// keys begin. Placement doesn't merge a pinned group away.
    package var isPinned: Bool
    /// How many replicas the group should have.
    package var copies: Int
    /// The leader preference: the datacenter of the group's clients. Empty if none was set.
    package var home = ""
    /// The nodes that must create the group. The list is cleared only once all members have the
    /// group, because only a leader invites other replicas, and electing a leader may need those
    /// replicas.
    package internal(set) var founders: [NodeID] = []
    /// An operator has chosen the group's nodes, so its replicas move only if they must.
    package internal(set) var isAnchored = false
    package internal(set) var version = Epoch(0)

    package var claim: Claim? { part.map { Claim(group: name, epoch: epoch, part: $0) } }

    /// Whether this is a single group that a program has given to placement.
    package var isPlacedByProgram: Bool { keyspace == nil && !name.isInternal }

    /// Whether the group has never served. Its `id` is provisional until it has.
    var isUnfounded: Bool { incarnation == 0 && !founders.isEmpty }

    /// The order that ends the group's founding; nil if that has ended.
    package var trackingOrder: Action.Order? {
        isUnfounded ? part.map { .own(name, $0, atLeast: epoch) } : nil
    }

    /// Whether placement may merge the group into its left neighbour. The group must be unpinned,
    /// and its name must look generated. The second test is needed because `publish` unpins a group
    /// whose border moves.
    var isDisposable: Bool {
        guard !isPinned, let dot = name.string.lastIndex(of: ".") else { return false }
        return name.string[dot...].dropFirst().allSatisfy(\.isNumber)
    }
}

/// The tombstone of a removed group. Nodes may delete the replicas of such a group. They must keep
/// a group that is merely unlisted, because it may be newer than their table.
package struct RemovedGroup: Hashable, Sendable {
    package var id: GroupID
    package var name: GroupName
    package internal(set) var version = Epoch(0)
}

extension NodeRecord: Keyed { var key: NodeID { id } }
extension KeyspaceRecord: Keyed { var key: GroupName { name } }
extension GroupRecord: Keyed { var key: GroupName { name } }
extension RemovedGroup: Keyed { var key: GroupID { id } }

/// A group's descriptor: its name, id, epoch and keys. It describes an existing group or a group to
/// create.
package struct GroupDescriptor: Hashable, Sendable {
    package var name: GroupName
    /// Nil for a group that doesn't exist yet: the directory hands out an id.
    package var id: GroupID?
    package var incarnation: UInt64
    package var epoch: Epoch
    package var part: KeyPart?

    package init(
        _ name: GroupName, id: GroupID? = nil, incarnation: UInt64 = 0, epoch: Epoch = .first,
        part: KeyPart? = nil
    ) {
        self.name = name
        self.id = id
        self.incarnation = incarnation
        self.epoch = epoch
        self.part = part
    }
}
