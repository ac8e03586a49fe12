import KraftRouting
import RaftCore

/// What the directory's leader knows about the cluster at one moment: the input of `Placement`.
///
/// The directory is the Raft group that stores the cluster's metadata, as PD does for TiKV. Its
/// leader builds a view from that metadata and from the nodes' reports. The view is plain data, so
/// tests can write one by hand.
package struct ClusterView: Hashable, Sendable {
    /// Ascending by id, distinct.
    package var nodes: [Node]
    /// In any order, distinct. A group that was merged into another one stays, without replicas.
    package var groups: [Group]
    /// The borders at which neighbouring groups may be merged. Borders that an operator has set
    /// aren't listed.
    package var borders: [Border]
    /// The groups that the view leaves out. They weigh on their nodes, but get no action.
    var omitted = Sums()

    /// What some groups without load amount to.
    struct Sums: Hashable, Sendable {
        struct OfNode: Hashable, Sendable {
            var replicaCount: Int = 0
            var leaderCount: Int = 0
            var sizeBytes: Int = 0
        }

        private(set) var groupCount: Int = 0
        private(set) var sizeBytes: Int = 0
        private(set) var nodes: [NodeID: OfNode] = [:]  // ordered: looked up only

        /// Adds a group, or with a `step` of -1 takes it out.
        mutating func add(
            _ holders: [NodeID], leader: NodeID = .none, sizeBytes: Int = 0, by step: Int = 1
        ) {
            groupCount += step
            self.sizeBytes += step * sizeBytes
            for node in holders {
                var sums: OfNode = nodes[node] ?? OfNode()
                sums.replicaCount += step
                sums.sizeBytes += step * sizeBytes
                if node == leader { sums.leaderCount += step }
                nodes[node] = sums == OfNode() ? nil : sums
            }
        }
    }

    /// Whether all live nodes have reported.
    var isComplete: Bool {
        nodes.allSatisfy { $0.hasReported || $0.silence != nil || $0.mode == .left }
    }

    package init(nodes: [Node], groups: [Group], borders: [Border] = []) {
        self.nodes = nodes
        self.groups = groups
        self.borders = borders
    }

    package struct Node: Hashable, Sendable {
        package var id: NodeID
        /// Empty if the node wasn't given a datacenter.
        package var datacenter: String
        package var mode: NodeMode
        /// For how long the node has been silent; nil while it is alive.
        package var silence: Nanoseconds?
        /// Whether the node has reported its groups to the directory's current leader.
        package var hasReported: Bool
        /// False if its disk is nearly full or fails: it gets no new replicas.
        package var hasRoom = true
        /// How much more data the node can take before it is short of memory; negative if it is
        /// short already. Nil if it has no limit.
        package var spareMemoryBytes: Int64?
        /// How much more data fits on the node's disk. Nil if the node hasn't reported a figure.
        package var spareDiskBytes: Int64?
        var isShortOfSpace: Bool { min(spareMemoryBytes ?? 0, spareDiskBytes ?? 0) < 0 }
        /// The node can't hear a peer that other nodes hear. It would hand any leadership back to
        /// those nodes.
        package var hasCutLink = false
        /// The node keeps failing and coming back. It gets only what no other node can take.
        package var isUnstable: Bool = false
        /// The node has only just joined. `departure(of:)` expects it to open all keyspaces.
        package var isNew: Bool = false
        /// The number of migrations that the node takes part in. Their groups are marked busy, and
        /// are listed with the replicas that they will have afterwards.
        package var migrations: Int {
            get { workload.large + workload.small }
            set { workload = Workload(large: max(0, newValue)) }
        }
        var workload = Workload()

        package init(
            _ id: NodeID, datacenter: String = "", mode: NodeMode = .active,
            silence: Nanoseconds? = nil, hasReported: Bool = true
        ) {
            self.id = id
            self.datacenter = datacenter
            self.mode = mode
            self.silence = silence
            self.hasReported = hasReported
        }
    }

    package struct Group: Hashable, Sendable {
        /// The group's name.
        package var name: GroupName
        /// The group's replicas.
        package var replicas: [Replica]
        /// `.none` if the group has no leader.
        package var leader: NodeID
        /// How many replicas the group should have.
        package var wantedCopies: Int
        /// The group's members are changing, or the group is being split: nothing can be ordered
        /// for it now.
        package var isBusy = false
        /// A plan (a long-running operation, such as a merge) is working on the group, or the group
        /// is moving keys to another group. That may take long. Meanwhile placement only replaces
        /// lost replicas, and moves the leader off a node that shouldn't lead.
        package var isPlanned = false
        package var sizeBytes: UInt64 = 0
        package var isOnDisk = false
        /// See `GroupReport.isSmall`.
        var isSmall: Bool = false
        var sizeInMemoryBytes: UInt64 { isOnDisk ? 0 : sizeBytes }
        /// The group's largest size during the policy's `mergeAfter`.
        package var peakSizeBytes: UInt64 = 0
        package var load = Load()
        var hasLoad: Bool { load.now > 0 || load.average?.mean ?? 0 >= 1 }
        /// A few keys get nearly all of the load, so that a split wouldn't divide it.
        package var isHotSpot = false
        /// Whether it has enough keys to be split.
        package var isDivisible = true
        /// The datacenter that most of its clients are in; nil if unknown.
        package var home: String?
        /// An operator has chosen the group's nodes, so its replicas move only if they must.
        package var isAnchored = false
        /// The nodes that lack the group's state machine, and so get no replica.
        package var barred: [NodeID] = []
        /// The settings in which the group's keyspace overrides the cluster's policy.
        package var settings = KeyspaceSettings()
        /// How many witnesses the group should have besides `wantedCopies`. If nil, placement adds
        /// none, and counts those that the group has among its copies.
        package var wantedWitnesses: Int?

        /// Whether placement manages the group's witnesses or learners.
        var hasRoles: Bool { wantedWitnesses != nil || settings.readReplicas != nil }
        func isCopy(_ kind: MemberKind) -> Bool {
            kind.isCopy(countingWitnesses: wantedWitnesses == nil)
        }
        var copyCount: Int { replicas.count { isCopy($0.kind) } }

        /// Creates the view of a group with one replica on each of `nodes`.
        ///
        /// - Parameter leader: `.none` if the group has no leader.
        /// - Parameter wantedCopies: How many replicas the group should have.
        package init(
            _ name: GroupName, on nodes: [NodeID], leader: NodeID, wantedCopies: Int = 3
        ) {
            self.name = name
            replicas = nodes.map { Replica($0) }
            self.leader = leader
            self.wantedCopies = wantedCopies
        }
    }

    package struct Replica: Hashable, Sendable {
        package var node: NodeID
        package var kind: MemberKind
        /// Whether it follows the leader closely, so that it could lead at once.
        package var isCurrent: Bool

        package init(_ node: NodeID, _ kind: MemberKind = .voter, isCurrent: Bool = true) {
            self.node = node
            self.kind = kind
            self.isCurrent = isCurrent
        }
    }

    /// Requests per second to one group.
    package struct Load: Hashable, Sendable {
        /// The current rate, with the reads on all replicas.
        package var now: UInt64
        /// The sustained rate: the minimum over the last minute.
        package var lasting: UInt64
        /// The maximum over at least the policy's `mergeAfter`, which is ten minutes by default.
        package var peak: UInt64
        /// What balancing goes by. Nil in a view that is written by hand, where `now` counts as steady.
        var average: LoadAverage?

        package init(now: UInt64 = 0, lasting: UInt64 = 0, peak: UInt64 = 0) {
            self.now = now
            self.lasting = lasting
            self.peak = peak
        }

        /// A load that is the same at all times.
        package init(steady load: UInt64) { self.init(now: load, lasting: load, peak: load) }
    }

    /// Two neighbouring groups: the keys of `right` begin where the keys of `left` end. Both are
    /// indices into `groups`.
    package struct Border: Hashable, Sendable {
        package var left: Int
        package var right: Int

        package init(left: Int, right: Int) {
            self.left = left
            self.right = right
        }
    }
}

/// A node's administrative state, which decides whether it gets replicas and leaders.
package enum NodeMode: UInt8, CaseIterable, Hashable, Sendable {
    case active
    /// The node will be away for a while. It leads no group that another node can lead, and gets no
    /// new replicas.
    case maintenance
    /// The node gives all its replicas away, and then leaves the cluster.
    case leaving
    /// The node is no longer in the cluster.
    case left
}

// MARK: What actions do

extension ClusterView {
    /// Changes the view as if an action had been executed. For tests and dry runs.
    package mutating func take(effectOf action: Action) {
        let index = action.place
        switch action.order {
        case .change(_, let change):
            for node in change.remove {
                groups[index].replicas.removeAll { $0.node == node }
                if groups[index].leader == node { groups[index].leader = .none }
            }
            for addition in change.add {
                groups[index].replicas.removeAll { $0.node == addition.node }
                groups[index].replicas.append(Replica(addition.node, addition.kind))
            }
            if groups[index].leader.isNone { electLeader(of: index) }
        case .transfer(_, _, let to): groups[index].leader = to
        case .split: split(index)
        case .merge: merge(index, into: action.otherPlace)
        case .move, .remove, .own, .carve: break
        }
    }

    /// Lets the first living voter lead, if there is a majority.
    package mutating func electLeader(of index: Int) {
        let group = groups[index]
        let voters = group.replicas.filter { $0.kind != .learner }
        let living = voters.filter { isAlive($0.node) }
        let heir = living.first { $0.kind == .voter }
        groups[index].leader = living.count > voters.count / 2 ? heir?.node ?? .none : .none
    }

    func isAlive(_ node: NodeID) -> Bool {
        self.node(node).map { $0.silence == nil && $0.mode != .left } ?? false
    }

    package func node(_ id: NodeID) -> Node? {
        let index = nodes.partition(before: id)
        return index < nodes.count && nodes[index].id == id ? nodes[index] : nil
    }

    private mutating func split(_ index: Int) {
        var child = groups[index]
        guard let name = GroupName("split-\(groups.count)") else { return }
        child.name = name
        for half in [index, groups.count] {
            if half == groups.count { groups.append(child) }
            groups[half].sizeBytes = child.sizeBytes / 2
            groups[half].peakSizeBytes = child.peakSizeBytes / 2
            groups[half].load = Load(
                now: child.load.now / 2, lasting: child.load.lasting / 2, peak: child.load.peak / 2)
        }
        // The child has the upper half.
        let new = groups.count - 1
        for border in borders.indices where borders[border].left == index {
            borders[border].left = new
        }
        borders.append(Border(left: index, right: new))
    }

    private mutating func merge(_ index: Int, into other: Int) {
        let old = groups[index]
        groups[other].sizeBytes += old.sizeBytes
        groups[other].peakSizeBytes += old.peakSizeBytes
        groups[other].load.now += old.load.now
        groups[other].load.lasting += old.load.lasting
        groups[other].load.peak += old.load.peak
        groups[index].replicas = []
        groups[index].leader = .none
        groups[index].isBusy = true
        for border in borders.indices {
            if borders[border].left == index { borders[border].left = other }
            if borders[border].right == index { borders[border].right = other }
        }
        borders.removeAll { $0.left == $0.right }
    }
}

extension [ClusterView.Node] {
    /// The number of nodes with lower ids, which is the index of `id` if it is present. The array
    /// must be sorted by id.
    func partition(before id: NodeID) -> Int {
        countOfLeading(count) { self[$0].id < id }
    }
}
