import KraftEngineTypes
import KraftRouting
import RaftCore

/// The best known report of each node and each group. The directory's leader collects the reports
/// in memory, so a newly elected leader starts with none.
///
/// The directory is the Raft group with the cluster's metadata, and says what should exist. The
/// reports say what does exist: members, leaders, sizes and load. The scheduler compares the two.
package struct Reports: Sendable {
    private var nodeTable = SortedTable<NodeReport>()
    private(set) var groupTable = SortedTable<GroupReport>()
    // ordered: looked up only
    private var migrations: [NodeID: Workload] = [:]
    /// The oldest version of the table that a node may still trust: see `NodeAgent.tableLease`.
    var leasedVersion: Epoch?
    /// The version of each node's table when it last reported to this leader.
    var tableVersions: [NodeID: Epoch] = [:]  // ordered: looked up only

    package init() {}

    package var groups: some Sequence<GroupReport> { groupTable }
    package func node(_ id: NodeID) -> NodeReport? { nodeTable[id] }
    package func group(_ name: GroupName) -> GroupReport? { groupTable[name] }

    /// Records a node's report. A group's report is ignored if the stored report is more
    /// authoritative, since the node may lag behind.
    package mutating func take(_ node: NodeReport, _ groups: [GroupReport]) {
        nodeTable.put(node)
        for group in groups { _ = offer(group, from: node.id) }
    }

    /// Stores a group's report, and returns false if the stored one is more authoritative.
    mutating func offer(_ group: GroupReport, from node: NodeID) -> Bool {
        let known: GroupReport? = groupTable[group.name]
        guard known?.outranks(group, from: node) != true else { return false }
        countMigrations(of: known, by: -1)
        countMigrations(of: group, by: 1)
        groupTable.put(group)
        return true
    }

    /// The migrations that a node takes part in, as the source or as the target.
    func migrations(at node: NodeID) -> Workload { migrations[node] ?? Workload() }

    private mutating func countMigrations(of group: GroupReport?, by step: Int) {
        guard let group, group.isChanging || group.isJoint else { return }
        for member in group.members where member.isLeaving || member.kind == .learner {
            migrations[member.node, default: Workload()].add(isSmall: group.isSmall, by: step)
        }
    }

    /// Records how long a node has been silent; nil if it is alive. The node need not have
    /// reported.
    package mutating func set(silence: Nanoseconds?, of id: NodeID) {
        var node = nodeTable[id] ?? NodeReport(id, groups: [])
        guard node.silence != silence else { return }
        if nodeTable[id] == nil { node.isPresumed = true }
        node.silence = silence
        nodeTable.put(node)
    }

    /// Whether every group with a replica on this node has a live leader on another node. If not,
    /// the node may hold the last copy of some data.
    func canSpare(_ id: NodeID) -> Bool {
        groupTable.allSatisfy { group in
            group.member(id) == nil
                || group.leader != id && nodeTable[group.leader].map { $0.silence == nil } ?? false
        }
    }

    mutating func forget(_ node: NodeID) {
        nodeTable.remove(node)
        tableVersions[node] = nil
        if migrations[node] == Workload() { migrations[node] = nil }
    }

    package mutating func forget(_ group: GroupName) {
        countMigrations(of: groupTable[group], by: -1)
        groupTable.remove(group)
    }
}

/// What the directory's leader knows about one node, mostly from the node's own report.
package struct NodeReport: Hashable, Sendable {
    package var id: NodeID
    /// How long the node has been silent; nil if it is alive.
    package var silence: Nanoseconds?
    /// Whether the node's disk can take more replicas.
    package var hasRoom: Bool
    /// All groups that the node has a replica of, ascending.
    package var groups: [GroupName] {
        get { Array(held) }
        set { held = NameSet(newValue) }
    }
    var held: NameSet
    /// The members of the cluster that the node doesn't hear.
    package var missing: [NodeID] = []
    /// Peers that the node refuses, because they use a member's id with a different data folder.
    package var unknownPeers: [UnknownPeer] = []
    /// Further details. Nil until the node has reported.
    package var profile: Profile?
    /// True for a placeholder that only records the silence of a node that hasn't reported.
    var isPresumed = false
    var history = NodeHistory()

    package init(
        _ id: NodeID, groups: [GroupName], silence: Nanoseconds? = nil, hasRoom: Bool = true
    ) {
        self.id = id
        held = NameSet(groups)
        self.silence = silence
        self.hasRoom = hasRoom
    }

    /// An unknown peer: a node that uses a member's id, but has a different data folder.
    package struct UnknownPeer: Hashable, Sendable {
        package var node: NodeID
        /// The id of its data folder.
        package var store: UInt64
        package var address: String

        package init(_ node: NodeID, store: UInt64, address: String) {
            (self.node, self.store, self.address) = (node, store, address)
        }
    }

    package struct Profile: Hashable, Sendable {
        /// The keyspaces and single groups that the node's program can open, ascending.
        package var serves: [GroupName] {
            get { Array(served) }
            set { served = NameSet(newValue) }
        }
        var served: NameSet
        /// The node's HTTP address; empty if it has none.
        package var http = ""
        package var datacenter: String?
        /// See `ClusterView.Node`.
        var spareMemoryBytes: Int64?
        /// How much more data fits on the node's disk.
        var spareDiskBytes: Int64?

        init(
            serves: [GroupName], http: String = "", datacenter: String? = nil,
            spareMemoryBytes: Int64? = nil, spareDiskBytes: Int64? = nil
        ) {
            served = NameSet(serves)
            self.http = http
            self.datacenter = datacenter
            (self.spareMemoryBytes, self.spareDiskBytes) = (spareMemoryBytes, spareDiskBytes)
        }
    }

    func holds(_ group: GroupName) -> Bool { held.contains(group) }

    /// Whether the node has the state machine of a keyspace or single group. A node without a
    /// profile is presumed to have only the key-value store.
    func serves(_ name: GroupName) -> Bool {
        (profile?.served.contains(name) ?? (name == .defaultKeyspace))
            || name.isInternal
    }

    func hasSpace(for group: GroupReport) -> Bool {
        let memory: Int64? = group.isOnDisk ? nil : profile?.spareMemoryBytes
        return min(memory ?? .max, profile?.spareDiskBytes ?? .max)
            >= Int64(clamping: group.sizeBytes)
    }

    func canOpen(_ group: GroupRecord) -> Bool { serves(group.keyspace ?? group.name) }

    /// The keyspace of one of the node's groups, derived from the group's name; nil for a single
    /// group. Groups of the key-value store may have any name.
    func keyspace(of group: GroupName) -> GroupName? {
        guard profile != nil else { return .defaultKeyspace }
        if let keyspace = group.keyspaceInName, serves(keyspace) { return keyspace }
        return serves(group) ? nil : .defaultKeyspace
    }
}

extension [GroupName] {
    /// A binary search, for arrays that are sorted.
    func containsAscending(_ name: GroupName) -> Bool {
        let index: Int = countOfLeading(count) { self[$0] < name }
        return index < count && self[index] == name
    }
}

/// A group as one of its replicas sees it.
package struct GroupReport: Hashable, Sendable {
    package var name: GroupName
    package var id: GroupID
    package var incarnation: UInt64
    package var term: Term
    /// The index of the last committed configuration.
    package var configuration = LogIndex.zero
    /// `.none` if unknown.
    package var leader: NodeID
    package var members: [Member]
    /// A change of the members is under way.
    package var isChanging = false
    /// Two sets of voters decide together.
    package var isJoint = false

    package var epoch: Epoch
    /// The keys that the group owns; nil if it doesn't track its keys.
    package var owned: KeyPart?
    /// A split is in progress: the child group's initial state isn't on a majority yet.
    package var isSplitting = false
    /// The group that this group is handing keys to. The report names its own group if the
    /// reporting node has no replica of the receiver.
    package var givesTo: GroupName?

    package var sizeBytes: UInt64 = 0
    package var isOnDisk = false
    package var load = ClusterView.Load()
    /// Whether the group has enough keys to be split.
    package var isDivisible = true
    /// Whether a migration is known to cost next to nothing: see `Workload`.
    var isSmall: Bool = false
    /// What the group's machine declares, for a rebuilt directory.
    var partitionKey: PartitionKey = .undeclared
    // The scheduler fills in the following fields. Nodes don't send them.
    var peakSizeBytes: UInt64 = 0
    var isHotSpot = false
    var hasHotKey: Bool = false
    var sender: NodeID = .none
    /// The group's keyspace, for groups that the table doesn't list yet. Nil for a single group.
    var keyspace: GroupName? = .defaultKeyspace

    package init(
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

    package struct Member: Hashable, Sendable {
        package var node: NodeID
        package var kind: MemberKind
        package var progress: Progress
        /// The membership change in progress removes this member.
        package var isLeaving = false

        package init(
            _ node: NodeID, _ kind: MemberKind = .voter, _ progress: Progress = .current
        ) {
            (self.node, self.kind, self.progress) = (node, kind, progress)
        }
    }

    /// How much of the group's state a replica has.
    package enum Progress: Hashable, Sendable {
        /// The leader hasn't heard from the replica yet, or no longer hears it.
        case unknown
        /// The replica is fetching a snapshot, and has this percentage of the bytes.
        case snapshot(percent: Int)
        /// The replica lags. Its last index is this percentage of the leader's last index.
        case behind(percent: Int)
        case current
    }

    /// Whether the group has got a first leader, other members or other keys since an earlier report.
    func isStep(after old: GroupReport?) -> Bool {
        guard let old else { return true }
        return old.leader.isNone != leader.isNone || old.configuration != configuration
            || old.epoch != epoch
            || (old.owned == nil) != (owned == nil) || old.isSplitting != isSplitting
            || old.isChanging != isChanging
    }

    /// A call can make a first group track its keys before the directory does, at the lowest epoch.
    func tracksKeys(since least: Epoch) -> Bool { owned != nil && epoch >= least }

    func member(_ node: NodeID) -> Member? { members.first { $0.node == node } }
    var voters: [Member] { members.filter { $0.kind != .learner } }

    /// The learner that a migration is filling. Read replicas are learners too, but are up to date.
    package var newcomer: Member? {
        let learners: [Member] = members.filter { $0.kind == .learner && !$0.isLeaving }
        return learners.first { $0.progress != .current } ?? learners.first
    }

    /// Whether this stored report should be kept instead of `other`, which `node` has sent. The
    /// higher incarnation, term or configuration wins. On a tie, a report that names a leader is
    /// replaced only by a report from that leader.
    ///
    /// A report without a leader yields to an up-to-date leader of a lower term. Its sender may have
    /// died as a candidate, and then no other replica ever learns of its term.
    fileprivate func outranks(_ other: GroupReport, from node: NodeID) -> Bool {
        if incarnation != other.incarnation { return incarnation > other.incarnation }
        if leader.isNone, other.leader == node, other.configuration >= configuration,
            other.epoch >= epoch
        {
            return false
        }
        if term != other.term { return term > other.term }
        if configuration != other.configuration { return configuration > other.configuration }
        return leader != node && !leader.isNone
    }
}

extension GroupReport: Keyed { var key: GroupName { name } }
extension NodeReport: Keyed { var key: NodeID { id } }
