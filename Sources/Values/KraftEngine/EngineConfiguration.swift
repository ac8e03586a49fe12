import KraftRouting
import RaftCore

/// What a node knows about itself, its peers and its limits. Immutable while the node runs.
///
/// <!-- snippet: var configuration: KraftConfiguration -->
/// ```swift
/// configuration.timing.electionTimeout = .milliseconds(500)
/// configuration.limits.commandSizeBytes = 4 << 20
/// ```
public struct EngineConfiguration: Sendable {
    /// This node's id.
    public var node: NodeID
    /// Nodes of another cluster are refused at the handshake. 1 to 128 bytes.
    public var clusterID: String
    /// The other nodes, and the addresses at which this node dials them. Opaque to the engine.
    public var peers: [Peer]
    /// Where other nodes reach this one. It is sent to every node that this one connects to.
    public var address = ""
    /// Addresses of nodes of the cluster to join. They are asked in turn until this node is
    /// connected to a peer. A node that already knows peers, from `peers` or its log, tries those
    /// first, and asks the seeds until it is connected to a majority.
    public var seeds: [String] = []
    /// Ask the seeds only for the other nodes' addresses, and not to admit this node as a member.
    package var onlyFinds = false
    /// Sent to every connected peer, which shows it in this node's `PeerStatus`; at most 256 bytes.
    /// Servers can use it for what their peers should know, such as the address of another port.
    public var info = ""
    /// The cluster's first nodes and shared settings. Used only if this node's folder is new; after
    /// that, the folder records them. Nodes with different foundings refuse each other.
    public var founding = Founding.unknown
    /// Whether `founding` was only derived from the list of peers. It may then be wrong, because a
    /// node that was added later has such a list too.
    package var isFoundingAssumed = false
    package var foundingRule: FoundingRule = .atOnce
    /// The timeouts and intervals of elections, heartbeats and connections.
    public var timing = Timing()
    /// The sizes of the write-ahead log.
    public var log = LogLimits()
    /// The bounds on requests, queues and data in flight.
    public var limits = Limits()
    /// When snapshots are taken, and how they are transferred.
    public var snapshots = Snapshots()
    /// Differs only in simulations of an upgrade, where a node stands in for an older version.
    package var newestFormat = FormatVersion.newest
    /// Makes `Engine.init` refuse a data folder of an older cluster with the reason `olderFolder`,
    /// before it changes anything. The driver can then run a `FormatProbe`.
    package var asksPeersBeforeRaising: Bool = false
    package var retention = Retention()
    /// The groups outside named keyspaces that the program creates at each start, unless they have
    /// tombstones. These are never forgotten.
    package var firstGroups: Set<GroupName> = []  // ordered: looked up only

    /// Another node, and the address at which it is dialled.
    public struct Peer: Sendable, Hashable {
        /// The peer's id.
        public var node: NodeID
        /// The address of the peer's port for other nodes.
        public var address: String
        /// Names a peer and its address.
        public init(node: NodeID, address: String) {
            self.node = node
            self.address = address
        }
    }

    /// Creates a configuration with the default timing and limits.
    public init(node: NodeID, clusterID: String, peers: [Peer]) {
        self.node = node
        self.clusterID = clusterID
        self.peers = peers
    }

    /// Intervals and timeouts.
    public struct Timing: Sendable {
        /// How often each pair of nodes exchanges a beat: one heartbeat for all their groups.
        public var beatInterval = Nanoseconds.milliseconds(100)
        /// A node that isn't heard from for this long is considered dead by its peers. A leader
        /// that doesn't hear from a quorum for this long steps down.
        public var electionTimeout = Nanoseconds.milliseconds(750)
        /// Campaigns are spread at random over this much time after a leader is lost.
        public var electionSpread = Nanoseconds.milliseconds(300)
        /// How long a peer's beat binds this node. Until then it neither campaigns nor votes
        /// against groups that the peer leads, so the peer may answer `lease` reads without asking.
        /// Zero: no promises, and `lease` reads are answered like linearizable ones. A dead leader
        /// can't be replaced for at least this long. Leases work only between nodes that both have
        /// them enabled.
        public var leaseDuration = Nanoseconds.zero
        /// How much faster or slower than real time a node's monotonic clock may run, in parts of a
        /// thousand. Leases are shortened to allow for it; they aren't safe with more drift.
        public var clockDriftPerMille: UInt64 = 100
        /// If a log write takes longer than this, the disk counts as stalled. The node then leads
        /// nothing until the write ends.
        public var diskStallTimeout = Nanoseconds.milliseconds(1_500)
        /// If several log writes in a row take longer than this, the disk counts as slow. The node
        /// then hands leadership to nodes with healthier disks, if there are any.
        public var diskSlowTimeout = Nanoseconds.milliseconds(400)
        /// How often this node compares the replicas of one of its groups that are being written
        /// to. Each group is compared at most once every 60 such pauses. Zero: never.
        public var comparisonPause = Nanoseconds.milliseconds(1_000)
        /// How often a node with peers advances its log even if it is idle, so that they can tell
        /// it from a copy of its folder. Zero: never.
        package var markerInterval: Nanoseconds = .zero
        /// How long to wait before retrying something for which the disk had no space.
        public var diskFullPause = Nanoseconds.milliseconds(1_000)
        /// How long new members may take to catch up before the change is abandoned.
        public var catchUpTimeout = Nanoseconds.seconds(60)
        /// A connection that takes longer than this to complete its handshake is closed.
        public var handshakeTimeout = Nanoseconds.seconds(5)
        /// Shortest and longest pause before a peer is dialled again; it doubles, with jitter.
        public var reconnectMinimum = Nanoseconds.milliseconds(20)
        /// The longest pause before a peer is dialled again.
        public var reconnectMaximum = Nanoseconds.milliseconds(1_000)
        /// How long proposals may be held so that they go into the log together, when many arrive.
        /// This saves processor time per write and adds up to this much latency. A lone writer
        /// doesn't wait. Must be below the beat interval. Zero: no longer than the log's last write
        /// takes.
        public var gatherInterval = Nanoseconds.zero
        /// Proposals are held only if at least this many arrive together. At least 1.
        public var gatherLeast = 8
        /// How long a turn applies entries before it leaves the rest to later turns.
        package var turnBudget: Nanoseconds = .milliseconds(10)
        /// Creates the default timing.
        public init() {}
    }

    /// Sizes of the write-ahead log that all groups share. Its files are called segments.
    public struct LogLimits: Sendable {
        /// Size of a segment file; at least 64 KiB and four times the largest command.
        public var segmentSizeBytes = 32 << 20
        /// When the log takes more than this, its oldest segments are freed. What is still needed
        /// from them is rewritten, or replaced by a snapshot. Never less than four segments. The
        /// log stays below twice this size, unless more than that is still needed.
        public var budgetSizeBytes = 512 << 20
        /// Recent log bytes kept in memory; older entries are read back from the disk.
        public var cacheSizeBytes = 32 << 20
        /// One write takes waiting batches up to this size. A larger batch is written alone.
        public var batchSizeBytes = 4 << 20
        /// Creates the default sizes.
        public init() {}

        /// Smaller segments and a smaller budget for a small disk: at most a 32nd and a quarter of
        /// the disk, as far as commands of the given size allow.
        package func fitted(diskSizeBytes: Int, commandSizeBytes: Int) -> LogLimits {
            let need = LogFormat.roundUp(4 * commandSizeBytes, to: LogFormat.blockSize)
            let share = diskSizeBytes / 32 / LogFormat.blockSize * LogFormat.blockSize
            var fitted = self
            fitted.segmentSizeBytes = min(segmentSizeBytes, max(need, share, 64 << 10))
            fitted.budgetSizeBytes = min(budgetSizeBytes, diskSizeBytes / 4)
            return fitted
        }
    }

    /// When a snapshot replaces a group's log, and how snapshots are transferred.
    public struct Snapshots: Sendable {
        /// A snapshot is due after this many entries, or bytes of entries, since the last one.
        /// Unless you set the number of entries, they must also be as large as the last snapshot.
        public var entryLimit = 100_000 { didSet { isEntryLimitChosen = true } }
        private(set) var isEntryLimitChosen: Bool = false
        /// A snapshot is due after this many bytes of entries since the last one.
        public var sizeLimitBytes = 64 << 20
        /// Once the entries since the last snapshot have this many bytes, a snapshot is due as soon
        /// as they are larger than that snapshot. A restart then never replays much more than it
        /// restores.
        package var sizeFloorBytes = Int.max
        /// A snapshot is also due after this time, if there are new entries. Zero: no time limit.
        public var interval = Nanoseconds.zero
        /// What stays in the log before a snapshot, for followers that are slightly behind.
        public var tailEntries = 10_000
        /// How many bytes of entries stay in the log before a snapshot. See `tailEntries`.
        public var tailSizeBytes = 8 << 20
        /// The most that stays in the log for followers that are catching up.
        public var graceEntries = 1_000_000
        /// The most bytes that stay in the log for followers that are catching up.
        public var graceSizeBytes = 256 << 20
        /// How many snapshots this node takes, fetches and sends at once, in that order. It fetches
        /// two more if they are for groups in which it already votes.
        public var captureLimit = 2
        /// How many snapshots this node fetches at once. See `captureLimit`.
        public var installLimit = 2
        /// How many snapshots this node sends at once.
        public var serveLimit = 4
        /// How many bytes of snapshots this node sends per second.
        public var bytesPerSecond = 16 << 20
        /// How much of `bytesPerSecond` may go to replicas that only move to another node.
        /// Replacements of lost replicas are more urgent. At least half of `chunkSizeBytes`.
        public var migrationBytesPerSecond = 10 << 20
        /// How many bytes of a snapshot are requested at once.
        public var chunkSizeBytes = 128 << 10
        /// How long an older snapshot is kept for nodes that are still fetching it.
        public var retention = Nanoseconds.seconds(600)
        /// Creates the default settings.
        public init() {}
    }

    /// Bounds on requests, queues and data in flight.
    public struct Limits: Sendable {
        /// The largest command in bytes; larger ones are refused with `too_large`.
        public var commandSizeBytes = (1 << 20) + (64 << 10)
        /// Proposals of one group that wait for commit, in number and bytes; more are `overloaded`.
        public var pendingProposalsPerGroup = 65_536
        /// How many bytes of one group's proposals may wait for commit; more are `overloaded`.
        public var pendingBytesPerGroup = 64 << 20
        /// Waiting proposals, reads and transfers of the whole node; more are `overloaded`.
        public var pendingRequests = 1_000_000
        /// Entries in flight to one follower of one group.
        public var appendWindowEntries = 16_384
        /// Entry bytes in flight to one follower of one group.
        public var appendWindowBytes = 8 << 20
        /// Entry bytes in one append message; a larger entry is sent alone. Never more than a
        /// quarter of a segment.
        public var appendSizeBytes = 256 << 10
        /// Bytes queued to one peer's socket, above which no more entries are queued for it. A
        /// follower that is catching up writes everything it receives at once. Much more than this
        /// would delay everyone who shares its disk and wouldn't speed it up.
        public var peerQueueBytes = 256 << 10
        /// Log bytes that wait for the disk. Above this, proposals are `overloaded` and followers
        /// decline entries, which are then sent again.
        public var logQueueBytes = 64 << 20
        /// Inbound connections that have not completed their handshake.
        public var pendingHandshakes = 64
        /// The number of groups in which this node, as the leader, replaces damaged replicas at the
        /// same time.
        public var repairsAtOnce = 4
        /// Creates the default limits.
        public init() {}
    }
}

extension EngineConfiguration.LogLimits {
    var budgetSegments: Int {
        max(4, (budgetSizeBytes + segmentSizeBytes - 1) / segmentSizeBytes)
    }

    /// How much disk space the log leaves free when it grows, because it can shrink only if there
    /// is room for snapshots. This is twice the `largest` snapshot, since a new one is written
    /// before the old one is removed, and at least a segment, for groups that have none yet. It is
    /// capped to leave the log its budget.
    func snapshotReserve(largest: Int) -> Int {
        let most = budgetSegments * segmentSizeBytes
        return max(segmentSizeBytes, min(largest, most / 2) * 2)
    }
}

extension EngineConfiguration {
    /// The options of every group's core.
    var raftOptions: Raft.Options {
        var options = Raft.Options()
        options.electionTimeout = timing.electionTimeout
        options.electionSpread = timing.electionSpread
        options.appendWindowEntries = limits.appendWindowEntries
        options.appendWindowBytes = limits.appendWindowBytes
        options.catchUpTimeout = timing.catchUpTimeout
        return options
    }

    var leaseMilliseconds: UInt32 {
        UInt32(clamping: timing.leaseDuration.rawValue / 1_000_000)
    }

    /// How long this node may rely on a peer's lease promise of `milliseconds`. The node counts on
    /// its own clock from before the promise was made, and allows for the greatest permitted drift
    /// of both clocks.
    func leaseUse(of milliseconds: UInt32) -> Nanoseconds {
        let drift = timing.clockDriftPerMille
        return Nanoseconds(UInt64(milliseconds) * 1_000_000 / (1_000 + drift) * (1_000 - drift))
    }
}
