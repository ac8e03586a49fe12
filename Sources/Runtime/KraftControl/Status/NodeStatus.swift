/// A node's view of itself, as `KraftMultiRaft.status` returns it. Groups and figures cover all the
/// node's adapters (event loops, each with its own log). `listen`, `peers` and whatever can't be
/// combined are those of the shared adapter.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// for group in await kraft.status().groups {
///     print(group.name, group.role, group.faultReason ?? "is fine")
/// }
/// ```
public struct NodeStatus: Sendable {
    /// The id of the node that this status describes.
    public var node: NodeID
    /// The name of the cluster. Nodes with different names refuse each other.
    public var clusterID: String
    /// Different each time the node starts; 0 before `start`.
    public var bootID: UInt64
    /// Where the peer port listens; nil before `start` and after `shutdown`.
    public var listen: String?
    /// The address that other nodes are given.
    public var advertise: String?
    /// Whether the disk of a log has failed, so that the node has stopped serving from that log.
    public var isFenced: Bool
    /// Whether this node has left the cluster.
    public var hasLeft: Bool
    /// Whether this node has lost its data folder or runs on an older copy of it, and the others
    /// haven't let it in again yet.
    public var isShutOut = false
    /// Whether the node waits for `initializeCluster`, here or on another node.
    public var awaitsInitialization = false
    /// See `Engine.foundingDelay`.
    package var foundingDelay: String?
    /// See `Engine.foreignCluster`.
    package var foreignCluster: String?
    /// Whether the node is to join a cluster, and none has let it in yet.
    public var isJoining = false
    /// The addresses of peers, and those in `join`, that this node has recently failed to connect
    /// to.
    public var dialFailures: [DialFailure] = []
    /// A node that was founded differently from this one. The two refuse each other.
    public var foundingConflict: FoundingConflict? = nil
    /// How many groups this node leads.
    public var groupsLed: Int
    /// What this node knows about each of its peers.
    public var peers: [PeerStatus]
    /// Groups that exist on this node, by name. Each adapter numbers its slots separately.
    public var groups: [GroupStatus]
    /// The node's metrics at the time of this status.
    public var metrics: NodeMetrics
    /// The state of the node's log.
    public var log = LogStatus()
    /// The worst condition of all logs.
    public var disk = DiskCondition.sound
    /// The space on the disk that has the least to spare; nil until it has been measured.
    package var diskSpace: DiskSpace? = nil
    /// Why the node is fenced.
    package var fenceReason: String? = nil
    /// The ids of this node's data folders that have replaced lost ones.
    var successorStores: [UInt64] = []
    var refusals: Refusals = Refusals()
    /// What the node still lacks after the loss of a disk.
    package var refill: String? = nil
    package var stuckWorkers: [StuckWorker] = []
    /// See `Engine.sqliteVersions`.
    package var sqliteVersions: [MixedSQLiteVersions.Report] = []
    /// Those of `groups` whose lack of a leader is no fault yet: see `ProblemWatch.isElecting`.
    package var electing: Set<GroupName> = []
    /// The groups whose replicas are all on nodes that are down: see `UnreachableGroups`.
    package var unreachable: [GroupName] = []
    /// The group whose clock is furthest ahead of the wall clocks; nil if none is ahead.
    package var clockLead: (group: GroupName, milliseconds: UInt64)? = nil
    /// Nil if the node has no memory limit.
    public var memory: MemoryStatus? = nil
    /// The format that the cluster uses, as far as this node knows. It rises by itself when all
    /// nodes have been upgraded.
    public var format = FormatVersion.oldest
    /// The nodes that keep the cluster from using the newest format that this node reads,
    /// ascending.
    public var lagging: [NodeID] = []
    /// What this node tells its peers: see `PeerStatus.info`.
    public var info = ""
    /// The dedicated adapters by name, each described as if it were a node.
    public var adapters: [String: NodeStatus] = [:]

    /// The status of a node without peers and groups.
    package static func idle(
        node: NodeID, clusterID: String, bootID: UInt64, listen: String?, advertise: String?
    ) -> NodeStatus {
        NodeStatus(
            node: node, clusterID: clusterID, bootID: bootID, listen: listen, advertise: advertise,
            isFenced: false, hasLeft: false, groupsLed: 0, peers: [], groups: [],
            metrics: NodeMetrics())
    }

    /// How many groups this node knows no leader for, apart from those that are electing one.
    package var leaderlessCount: Int {
        groups.count { $0.leader.isNone && !electing.contains($0.name) } + unreachable.count
    }

    /// Merges a dedicated adapter's status into the node's.
    mutating func add(_ part: NodeStatus, of adapter: String) {
        adapters[adapter] = part
        isFenced = isFenced || part.isFenced
        isShutOut = isShutOut || part.isShutOut
        if refusals.own == nil, part.isShutOut { refusals = part.refusals }
        dialFailures += part.dialFailures
        successorStores += part.successorStores
        stuckWorkers += part.stuckWorkers
        sqliteVersions += part.sqliteVersions
        electing.formUnion(part.electing)
        if let lead = part.clockLead, lead.milliseconds > clockLead?.milliseconds ?? 0 {
            clockLead = lead
        }
        foundingConflict = foundingConflict ?? part.foundingConflict
        if part.format < format { (format, lagging) = (part.format, part.lagging) }
        groupsLed += part.groupsLed
        groups = (groups + part.groups).sorted { $0.name < $1.name }
        metrics += part.metrics
        log.segmentCount += part.log.segmentCount
        log.sizeBytes += part.log.sizeBytes
        fenceReason = fenceReason ?? part.fenceReason
        if part.diskSpace?.spareBytes ?? .max < diskSpace?.spareBytes ?? .max {
            diskSpace = part.diskSpace
        }
        if part.disk.severity > disk.severity { disk = part.disk }
    }
}

extension DiskCondition {
    fileprivate var severity: Int {
        switch self {
        case .sound: 0
        case .slow: 1
        case .full: 2
        case .stalled: 3
        case .failed: 4
        }
    }
}

extension NodeMetrics {
    package typealias Path = WritableKeyPath<NodeMetrics, UInt64> & Sendable

    /// Every counter with its published name.
    package static var counters: [(name: String, value: Path)] {
        [
            ("kraft_frames_sent_total", \.framesSent),
            ("kraft_frames_received_total", \.framesReceived),
            ("kraft_peer_sent_bytes_total", \.bytesSent),
            ("kraft_peer_received_bytes_total", \.bytesReceived),
            ("kraft_bad_frames_total", \.badFrames),
            ("kraft_handshakes_refused_total", \.handshakesRefused),
            ("kraft_log_writes_total", \.logWrites),
            ("kraft_log_written_bytes_total", \.logBytesWritten),
            ("kraft_entries_appended_total", \.entriesAppended),
            ("kraft_proposals_refused_total", \.proposalsRefused),
            ("kraft_forwarded_requests_total", \.requestsForwarded),
            ("kraft_forwarded_errors_total", \.forwardErrors),
            ("kraft_groups_halted_total", \.groupsHalted),
            ("kraft_divergences_total", \.divergences),
            ("kraft_checks_unproven_total", \.checksUnproven),
            ("kraft_snapshots_total", \.snapshotsTaken),
            ("kraft_snapshots_installed_total", \.snapshotsInstalled),
            ("kraft_snapshot_sent_bytes_total", \.snapshotBytesSent),
            ("kraft_snapshot_received_bytes_total", \.snapshotBytesReceived),
        ]
    }

    package static func += (all: inout NodeMetrics, part: NodeMetrics) {
        for counter in NodeMetrics.counters {
            all[keyPath: counter.value] += part[keyPath: counter.value]
        }
    }
}
