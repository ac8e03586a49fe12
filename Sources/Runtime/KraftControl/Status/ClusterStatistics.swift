import KraftDirectory

/// The size, load, leader and lag of every group in the cluster, from
/// `KraftCluster.statistics(timeout:)`. Kraft's own groups aren't listed.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let statistics = try await kraft.cluster.statistics()
/// for group in statistics.groups { print(group.name, group.keyCount ?? 0, group.writesPerSecond) }
/// ```
public struct ClusterStatistics: Hashable, Sendable {
    /// One group, as its leader sees it. If no leader has answered, it is the view of another replica.
    public struct Group: Hashable, Sendable, Codable {
        /// The group's name.
        public let name: String
        /// The group's keyspace; nil for a single group.
        public let keyspace: String?
        /// Nil if no node that has answered leads the group.
        public let leader: NodeID?
        /// The number of keys; nil if the state machine doesn't tell its size.
        public let keyCount: Int?
        /// The size of the data; nil if the state machine doesn't tell it.
        public let sizeBytes: Int?
        /// The writes that the group has applied each second, measured during the call.
        public let writesPerSecond: Double
        /// The group's members, by node.
        public let replicas: [Replica]
        /// The term, which tells the latest of two nodes that claim to lead.
        let term: UInt64
    }

    /// One member of a group.
    public struct Replica: Hashable, Sendable, Codable {
        /// The replica's node.
        public let node: NodeID
        /// How many entries of the leader's log the replica lacks. Nil if the group has no leader,
        /// or the leader can't reach the replica.
        public let lagEntries: UInt64?
        let kindCode: UInt8

        /// Whether the replica is a voter, a witness or a learner (a read replica).
        public var kind: MemberKind { MemberKind(rawValue: kindCode) ?? .voter }
    }

    /// The groups, sorted by name.
    public let groups: [Group]
    /// The nodes that have answered, ascending.
    public let nodes: [NodeID]
    /// The members that haven't answered. A group that only they hold isn't listed.
    public let silentNodes: [NodeID]

    /// How much larger a keyspace's largest group is than the mean, in bytes: 0.2 is 20 % more.
    /// It is the `imbalance` of `/v1/cluster/sharding`.
    public func imbalance(of keyspace: String) -> Double {
        Balance.excess(groups.filter { $0.keyspace == keyspace }.map { $0.sizeBytes ?? 0 })
    }

    /// How many more groups the busiest node leads than the mean: 0.2 is 20 % more.
    public var leaderImbalance: Double {
        Balance.excess(nodes.map { node in groups.count { $0.leader == node } })
    }

    /// How many more replicas the fullest node has than the mean: 0.2 is 20 % more.
    public var replicaImbalance: Double {
        Balance.excess(
            nodes.map { node in groups.count { $0.replicas.contains { $0.node == node } } })
    }
}

extension KraftCluster {
    /// The time between the two samples from which a node computes its groups' load.
    private static let samplingTime = Duration.milliseconds(200)

    /// Asks all live nodes about their groups. It takes a fifth of a second, to measure the load,
    /// and needs neither a quorum nor automatic placement.
    ///
    /// - Parameter timeout: How long to wait for other nodes; nil for about two seconds.
    public func statistics(timeout: Duration? = nil) async throws(KraftError) -> ClusterStatistics {
        try await kraft.waitUntilStarted()
        let deadline = deadline(
            (timeout ?? kraft.extended(.seconds(2))) + KraftCluster.samplingTime)
        let asked: [NodeID] = await ([kraft.node] + kraft.livingPeers()).sorted()
        let answers: [[ClusterStatistics.Group]?] = await asked.mapAtOnce { node in
            try? await attempt(.statistics, .node(node), deadline)
        }
        let views = answers.compactMap { $0 }.joined().map { ($0.name, $0) }
        let groups: [String: ClusterStatistics.Group] = Dictionary(views) { a, b in
            a.authority < b.authority ? b : a
        }
        let nodes: [NodeID] = zip(asked, answers).compactMap { $1 == nil ? nil : $0 }
        let members: [NodeID] = await kraft.peers().filter { !$0.hasLeft }.map(\.node)
        return ClusterStatistics(
            groups: groups.values.sorted { $0.name < $1.name }, nodes: nodes,
            silentNodes: members.filter { !nodes.contains($0) }.sorted())
    }

    /// This node's view of its groups.
    func statisticsHere() async -> [ClusterStatistics.Group] {
        let before: [GroupName: UInt64] = await kraft.writeCounts()
        let start = Environment.now
        try? await Environment.sleep(for: KraftCluster.samplingTime)
        let after: [GroupName: UInt64] = await kraft.writeCounts()
        let seconds: Double = max(1e-3, (Environment.now - start) / .seconds(1))
        let groups: [GroupStatus] = await kraft.status().groups.filter {
            !$0.name.isInternal
        }
        let sizes: [GroupName: StateSize] = await kraft.stateSizes(of: groups.map(\.name))
        return groups.map { group in
            let count: UInt64 = after[group.name] ?? 0
            let writes = Double(count - min(count, before[group.name] ?? count))
            return ClusterStatistics.Group(
                name: group.name.string, keyspace: kraft.keyspaces.table(of: group.name)?.name,
                leader: group.role == .leader ? kraft.node : nil,
                keyCount: sizes[group.name]?.keyCount, sizeBytes: sizes[group.name]?.byteCount,
                writesPerSecond: writes / seconds,
                replicas: group.replicas.map { .init($0, of: group) }, term: group.term.rawValue)
        }
    }
}

extension ClusterStatistics.Group {
    /// Of several views of a group, that of the latest leader counts, or else one with data.
    fileprivate var authority: (Int, UInt64) {
        (leader != nil ? 2 : sizeBytes != nil ? 1 : 0, term)
    }
}

extension ClusterStatistics.Replica {
    fileprivate init(_ replica: GroupStatus.Replica, of group: GroupStatus) {
        let isKnown: Bool = group.role == .leader && replica.replicaState != .unreachable
        let last: UInt64 = group.lastIndex.rawValue
        self.init(
            node: replica.node,
            lagEntries: isKnown ? last - min(last, replica.matchIndex.rawValue) : nil,
            kindCode: replica.kind.rawValue)
    }
}
