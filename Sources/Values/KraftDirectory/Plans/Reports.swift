import KraftRouting
import RaftCore

/// What nodes have said about themselves and their groups. The directory's leader collects this in memory;
/// a new leader begins with nothing.
public struct Reports: Sendable {
    private var nodeTable = SortedTable<NodeReport>()
    private var groupTable = SortedTable<GroupReport>()
    // ordered: looked up only
    private var migrations: [NodeID: Int] = [:]

    public init() {}

    public var groups: some Sequence<GroupReport> { groupTable }
    var groupCount: Int { groupTable.count }
    public func node(_ id: NodeID) -> NodeReport? { nodeTable[id] }
    public func group(_ name: GroupName) -> GroupReport? { groupTable[name] }

    /// Takes over what a node says. Nodes that lag behind know less about a group than others.
    public mutating func take(_ node: NodeReport, _ groups: [GroupReport]) {
        nodeTable.put(node)
        for group in groups {
            if let known = groupTable[group.name], known.isNews(to: group, from: node.id) {
                continue
            }
            countMigrations(of: groupTable[group.name], by: -1)
            countMigrations(of: group, by: 1)
            groupTable.put(group)
        }
    }

    /// In how many migrations a node takes part now, as the source or as the target.
    func migrationCount(at node: NodeID) -> Int { migrations[node] ?? 0 }

    private mutating func countMigrations(of group: GroupReport?, by step: Int) {
        guard let group, group.isChanging || group.isJoint else { return }
        for member in group.members where member.isLeaving || member.kind == .learner {
            migrations[member.node, default: 0] += step
        }
    }

    /// How long a node has been silent; nil if it is alive. The node may never have reported.
    public mutating func set(silence: Nanoseconds?, of id: NodeID) {
        var node = nodeTable[id] ?? NodeReport(id, groups: [])
        guard node.silence != silence else { return }
        if nodeTable[id] == nil { node.isPresumed = true }
        node.silence = silence
        nodeTable.put(node)
    }

    /// Whether each group that has a replica on a node is led by another one that is alive. Otherwise the
    /// node may have the last copy of some data.
    func canSpare(_ id: NodeID) -> Bool {
        groupTable.allSatisfy { group in
            group.member(id) == nil
                || group.leader != id && nodeTable[group.leader].map { $0.silence == nil } ?? false
        }
    }

    public mutating func forget(_ group: GroupName) {
        countMigrations(of: groupTable[group], by: -1)
        groupTable.remove(group)
    }
}

public struct NodeReport: Hashable, Sendable {
    public var id: NodeID
    /// How long the node has been silent; nil if it is alive.
    public var silence: Nanoseconds?
    /// Whether its disk can take more replicas.
    public var hasRoom: Bool
    /// All groups that it has a replica of, ascending.
    public var groups: [GroupName]
    /// The members that it doesn't hear.
    public var missing: [NodeID] = []
    /// Nodes that it refuses, because they give the id of a member but have another data folder.
    public var strangers: [Stranger] = []
    /// What nodes say from format 4 on.
    public var profile: Profile?
    /// The node itself has said nothing yet.
    var isPresumed = false

    public init(
        _ id: NodeID, groups: [GroupName], silence: Nanoseconds? = nil, hasRoom: Bool = true
    ) {
        self.id = id
        self.groups = groups.sorted()
        self.silence = silence
        self.hasRoom = hasRoom
    }

    public struct Stranger: Hashable, Sendable {
        public var node: NodeID
        /// The id of its data folder.
        public var store: UInt64
        public var address: String

        public init(_ node: NodeID, store: UInt64, address: String) {
            (self.node, self.store, self.address) = (node, store, address)
        }
    }

    public struct Profile: Hashable, Sendable {
        /// The keyspaces and single groups that the node's program can open, ascending.
        public var serves: [GroupName]
        /// Empty if it has none.
        public var http = ""
        public var datacenter: String?
        /// See `ClusterView.Node`.
        var spareMemoryBytes: Int64?
        /// The same for its disk. From format 5 on.
        var spareDiskBytes: Int64?
    }

    func holds(_ group: GroupName) -> Bool { groups.containsAscending(group) }

    /// Whether the node has the state machine of a keyspace or single group. Nodes of format 3 have only
    /// the key-value store.
    func serves(_ name: GroupName) -> Bool {
        (profile?.serves.containsAscending(name) ?? (name == DirectoryEntries.keyspace))
            || name.isInternal
    }

    func canOpen(_ group: GroupRecord) -> Bool { serves(group.keyspace ?? group.name) }

    /// The keyspace of one of the node's groups, by its name. Those of the key-value store have any name.
    func keyspace(of group: GroupName) -> GroupName? {
        guard profile != nil else { return DirectoryEntries.keyspace }
        if let keyspace = group.keyspaceInName, serves(keyspace) { return keyspace }
        return serves(group) ? nil : DirectoryEntries.keyspace
    }
}

extension [GroupName] {
    /// A binary search, for arrays that are sorted.
    func containsAscending(_ name: GroupName) -> Bool {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < name { low = middle + 1 } else { high = middle }
        }
        return low < count && self[low] == name
    }
}

/// A group as one of its replicas sees it.
public struct GroupReport: Hashable, Sendable {
    public var name: GroupName
    public var id: GroupID
    public var incarnation: UInt64
    public var term: Term
    /// The index of the last committed configuration.
    public var configuration = LogIndex.zero
    /// `.none` if unknown.
    public var leader: NodeID
    public var members: [Member]
    /// A change of the members is under way.
    public var isChanging = false
    /// Two sets of voters decide together.
    public var isJoint = false

    public var epoch: Epoch
    /// Nil if the group keeps no account of its keys.
    public var owned: KeyPart?
    /// A new group's first state isn't yet on a majority.
    public var isSplitting = false
    /// The group that keys are on their way to.
    public var givesTo: GroupName?

    public var sizeBytes: UInt64 = 0
    package var isOnDisk = false
    public var load = ClusterView.Load()
    /// Whether the group has enough keys to be split.
    public var isDivisible = true
    // What the directory's leader has found out.
    var peakSizeBytes: UInt64 = 0
    var isHotSpot = false
    /// For groups that aren't listed yet. Nil for a group of its own.
    var keyspace: GroupName? = DirectoryEntries.keyspace

    public init(
        _ name: GroupName, id: GroupID, incarnation: UInt64 = 1, term: Term = Term(1),
        leader: NodeID, members: [Member], epoch: Epoch = .first, owned: KeyPart? = nil
    ) {
        self.name = name
        self.id = id
        self.incarnation = incarnation
        self.term = term
        self.leader = leader
        self.members = members
        self.epoch = epoch
        self.owned = owned
    }

    public struct Member: Hashable, Sendable {
        public var node: NodeID
        public var kind: MemberKind
        public var progress: Progress
        /// The change under way removes it.
        public var isLeaving = false

        public init(
            _ node: NodeID, _ kind: MemberKind = .voter, _ progress: Progress = .current
        ) {
            (self.node, self.kind, self.progress) = (node, kind, progress)
        }
    }

    /// How much of the group's state a replica has.
    public enum Progress: Hashable, Sendable {
        /// The leader hasn't heard of it yet, or no longer does.
        case unknown
        /// It fetches a snapshot, and has so many percent of the bytes.
        case snapshot(percent: Int)
        /// It has the snapshot, and so many percent of the log behind it.
        case behind(percent: Int)
        case current
    }

    func member(_ node: NodeID) -> Member? { members.first { $0.node == node } }
    var voters: [Member] { members.filter { $0.kind != .learner } }

    /// Whether this is to be kept although `node` says something else. The leader knows best.
    fileprivate func isNews(to other: GroupReport, from node: NodeID) -> Bool {
        if incarnation != other.incarnation { return incarnation > other.incarnation }
        if term != other.term { return term > other.term }
        if configuration != other.configuration { return configuration > other.configuration }
        return leader != node && !leader.isNone
    }
}

extension GroupReport: Keyed { var key: GroupName { name } }
extension NodeReport: Keyed { var key: NodeID { id } }
