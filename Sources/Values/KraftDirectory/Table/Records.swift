import KraftRouting
import RaftCore

/// A node of the cluster, also after it has left.
public struct NodeRecord: Hashable, Sendable {
    public var id: NodeID
    /// Of its peer port, `host:port`.
    public var address: String
    /// Of its HTTP port; empty if it has none.
    public var http: String
    /// Empty if it wasn't given one.
    public var datacenter: String
    public var mode = NodeMode.active
    /// The version of the table that brought the last change.
    public internal(set) var version = Epoch(0)

    public init(_ id: NodeID, address: String, http: String = "", datacenter: String = "") {
        (self.id, self.address, self.http, self.datacenter) = (id, address, http, datacenter)
    }
}

/// A named set of keys that several groups serve.
public struct KeyspaceRecord: Hashable, Sendable {
    public var name: GroupName
    public var kind: Router.Kind
    /// How keys are mapped to positions. Nil for a custom router, whose groups own no intervals.
    public var placement: KeyPart.Placement?
    public var settings = KeyspaceSettings()
    /// The epoch at which its first groups began. It tells keyspaces of the same name apart.
    public internal(set) var firstEpoch = Epoch.first
    public internal(set) var version = Epoch(0)

    public init(_ name: GroupName, kind: Router.Kind, placement: KeyPart.Placement?) {
        (self.name, self.kind, self.placement) = (name, kind, placement)
    }
}

public struct GroupRecord: Hashable, Sendable {
    public var name: GroupName
    public var id: GroupID
    public var incarnation: UInt64
    /// Nil for a group of its own.
    public var keyspace: GroupName?
    /// What the group owned at `epoch`. Nil outside keyspaces and with custom routers.
    public var part: KeyPart?
    public var epoch: Epoch
    /// A person or the founding has made it, or has set where its keys begin.
    public var isPinned: Bool
    /// How many replicas it should have.
    public var copies: Int
    /// The datacenter of its clients; empty if nobody said so.
    public var home = ""
    /// The nodes that are to create it. Empty once all members have it: only a leader invites others,
    /// and there may be none without them.
    public internal(set) var founders: [NodeID] = []
    /// Somebody has chosen its nodes, so its replicas move only if they must.
    public internal(set) var isAnchored = false
    public internal(set) var version = Epoch(0)

    /// Whether it has never served. Then `id` isn't its real one.
    var isUnfounded: Bool { incarnation == 0 && !founders.isEmpty }

    /// Whether placement may merge it into the group before it. `publish` takes the pin from a
    /// group whose border moves, so the name must also be like those that placement gives.
    var isDisposable: Bool {
        guard !isPinned, let dot = name.string.lastIndex(of: ".") else { return false }
        return name.string[dot...].dropFirst().allSatisfy(\.isNumber)
    }
}

/// A group that no longer exists. Its replicas may be deleted wherever they are; a group that is merely
/// unknown may be newer than the table.
public struct RemovedGroup: Hashable, Sendable {
    public var id: GroupID
    public var name: GroupName
    public internal(set) var version = Epoch(0)
}

extension NodeRecord: Keyed { var key: NodeID { id } }
extension KeyspaceRecord: Keyed { var key: GroupName { name } }
extension GroupRecord: Keyed { var key: GroupName { name } }
extension RemovedGroup: Keyed { var key: GroupID { id } }

/// What a group says about itself, or what a new one is to be.
public struct GroupShape: Hashable, Sendable {
    public var name: GroupName
    /// Nil for a group that doesn't exist yet: the directory hands out an id.
    public var id: GroupID?
    public var incarnation: UInt64
    public var epoch: Epoch
    public var part: KeyPart?

    public init(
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
