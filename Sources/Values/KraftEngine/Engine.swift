import KraftRouting
import RaftCore

/// A multi-Raft node as one deterministic value: all its Raft groups, their shared write-ahead log,
/// the connections to other nodes, and the requests in flight. Like etcd's `RawNode`, the engine
/// does no IO and reads no clock. A driver (the real runtime or the simulator) passes in events and
/// executes `effects`.
///
/// A turn is any number of `step` and request calls, then `endTurn`, which applies what is
/// committed to the state machines. Then the driver executes `effects` and clears them. The same
/// events give the same effects in every process.
///
/// The engine is assembled from the pieces below. Each keeps its own state and knows none of the
/// others; only the extensions of `Engine` connect them. `docs/architecture.md` has the picture.
package struct Engine: ~Copyable {
    // The compiler's ownership checker counts all fields before the one that is used, at every use.
    // So the most used piece comes first, and pieces with many fields come last.
    var groups: GroupTable

    let wire: any WireFormat
    let raftOptions: Raft.SharedOptions
    var dice: Dice

    // This node and the others.
    /// This node's current and earlier runs. A boot epoch lasts from one start to the next.
    var bootEpochs: BootEpochs
    var links: Links
    var bootstrapMismatch = BootstrapMismatch()
    /// Too few nodes are known to agree with this one about how the cluster began, so it serves
    /// nothing.
    var isOutvoted = false
    /// Until the cluster begins, no group holds an election: see `Engine+Beginning`.
    package internal(set) var awaitsBeginning: Bool = false
    /// After a recovery of volumes, two groups may own a key, and one of them will delete its copy.
    /// This says which groups take no commands meanwhile.
    package var awaitsReassignment: (@Sendable (GroupName) -> Bool)?
    var formats: Formats
    var sqlComparisons = SQLComparisons()
    /// Whether the driver is calculating an expensive digest, and would refuse another.
    package var isDigesting: Bool = false
    /// What peers are told about this node.
    package var info: String
    /// When something concerning the whole node is due.
    var nodeDeadline: Instant

    // The log.
    var log: SharedLog
    var disk: DiskHealth
    var memory = MemoryLevel()
    /// Whether the memory of this node or a peer may be short. Checked for each proposal.
    package internal(set) var isMemoryShort = false
    /// Whether the disk of this node or a peer may be nearly full. Checked for each proposal.
    var isSomeDiskFull = false
    var durability = DurabilityQueue()
    var declined = DeclinedAppends()
    var reclaim: Reclaim
    var unrecordedCommits = UnrecordedCommits()
    var recoveredCommits: [GroupID: LogIndex] = [:]  // ordered: looked up only
    /// Groups that wait until their entries are read back.
    var readers = GroupQueue()
    /// The log batch with the record of this boot epoch. No other node may learn of this boot epoch
    /// before that batch is durable.
    var bootBatch: UInt64 = 0
    /// The log was damaged once, so this node may have forgotten entire replicas.
    package let isForgetful: Bool
    /// This node may have forgotten replicas: its log was damaged, or it had another data folder.
    var mayHaveForgotten: Bool { isForgetful || links.roster.isSuccessor || links.roster.isShutOut }
    /// The log batch that records the latest removal of a group.
    var lastRemovalBatch: UInt64 = 0
    var tombstones: Tombstones
    var openReview: OpenReview?
    var recentVerdicts = RecentVerdicts()
    /// Where this boot epoch's first batch goes.
    package let bootStart: LogMark

    // Work on groups.
    var schedule = Schedule()
    var applyBacklog = ApplyBacklog()
    var workingSets = Slab<WorkingSet>()
    var snapshots = SnapshotTraffic()
    var repairs = Repairs()
    var comparisons: Comparisons
    var comparisonRequests = ComparisonRequests()
    var replays = ReplayTable()
    var plannedStop: PlannedStop?
    /// When `workAfterApply` is due.
    var afterApplyDeadline: Instant = .never
    /// Groups with a lower serial were in the log when the node started.
    private(set) var firstUnrecoveredSerial: UInt64 = 0
    /// Whether the log had any group when the node started.
    private(set) var isRestart: Bool = false
    var pendingSplits = PendingSplits()
    /// Transfers of keys from groups on this node to other groups.
    var handOvers = HandOvers()
    var divisionOffers: DivisionOffers = DivisionOffers()
    /// How many groups this node leads.
    package internal(set) var groupsLed = 0

    // Requests.
    /// This turn's proposals, until they are appended to the log.
    var stage = StagingBuffer()
    var batching = ProposalBatching()
    var requests: RequestCount
    var checks = CommandChecks()
    let applyScratch = ApplyScratch(capacity: Engine.applyLimit)
    /// What the state machines reply to the commands that are being applied.
    private var replies = ReplyBuffer()
    /// Scratch space in which session entries are built.
    var sessionScratch = ByteWriter()

    /// The output of the latest call into a group's Raft core, until `absorb` executes it.
    var raftEffects = RaftEffects()
    /// When the last turn ended.
    var turnTime = Instant.zero
    var timedCommits: [TimedCommit] = []
    var clock: ClusterClock
    /// The log has failed, so the node has stopped for good: see `fence`.
    var isFenced = false
    /// The node is shutting down, and transfers its leaderships to other nodes.
    var isTransferringLeaderships = false
    /// What the driver must execute after `endTurn`.
    package var effects = Effects()
    let configuration: EngineConfiguration
    var counters = NodeMetrics()
    var rare = RareBranches()

    /// Recovers the node from what is durable in `directory`.
    ///
    /// - Parameter configuration: The node's id, peers and limits.
    /// - Parameter directory: The node's data folder.
    /// - Parameter boot: A random number that no other start of this node has used.
    /// - Parameter seed: Seeds the engine's own random numbers.
    /// - Parameter now: The driver's monotonic time.
    /// - Parameter wire: The framing between nodes.
    /// - Throws: `configuration` for limits that can't work, `storage` if the log can't be trusted
    ///   or a part of the folder is missing, `conflict` if the folder belongs to another node or
    ///   cluster.
    package init(
        _ configuration: EngineConfiguration, directory: inout some LogDirectory, boot: UInt64,
        seed: UInt64, now: Instant, wire: any WireFormat = StandardWireFormat()
    ) throws(KraftError) {
        try configuration.validate()
        var dice = Dice(seed: seed ^ boot)
        let parts = try FolderParts(&directory)
        var recovered = try LogRecovery.recover(
            &directory, node: configuration.node, clusterID: configuration.clusterID,
            limits: configuration.log, seed: dice.next(), newest: configuration.newestFormat,
            refusesOlderCluster: configuration.asksPeersBeforeRaising)
        try parts.check(recovered)
        try recovered.raise(
            in: &directory, node: configuration.node, clusterID: configuration.clusterID,
            limits: configuration.log, dice: &dice)
        try parts.mark(recovered, in: &directory)
        self.configuration = configuration.fitted()
        self.wire = wire
        raftOptions = Raft.SharedOptions(configuration.raftOptions)
        bootEpochs = BootEpochs(recovered, of: configuration, boot: boot, now: now)
        log = SharedLog(
            recovered: recovered, node: configuration.node, clusterID: configuration.clusterID,
            bootEpoch: bootEpochs.current, limits: configuration.log, seed: dice.next())
        disk = DiskHealth(configuration.timing)
        requests = RequestCount(limit: configuration.limits.pendingRequests)
        reclaim = Reclaim(
            firstSegment: recovered.firstSegment, limits: configuration.log)
        isForgetful = recovered.lists.isForgetful || !recovered.damages.isEmpty
        bootStart = LogMark(position: recovered.end, nextSequence: recovered.nextSequence)
        groups = GroupTable(seed: boot)
        tombstones = Tombstones(recovered.lists.tombstones, now: now)
        self.dice = dice
        nodeDeadline = now
        clock = ClusterClock(now: now)
        comparisons = Comparisons(pause: configuration.timing.comparisonPause, now: now)
        formats = Formats(
            newest: configuration.newestFormat, inUse: max(recovered.lists.format, .oldest))
        info = configuration.info
        links = Links(configuration, store: bootEpochs.record.store, wire: wire, now: now)
        snapshots.serves.limitMigrations(
            bytesPerSecond: configuration.snapshots.migrationBytesPerSecond)
        if recovered.lists.format < format { recordFormat() }
        restore(recovered, parts.snapshots, now: now)
        bootBatch = writeRecord(.boot, bootEpochs.record)
    }

    private mutating func restore(
        _ recovered: RecoveredLog, _ snapshotNames: [SnapshotName], now: Instant
    ) {
        if recovered.isTailTorn { rare.tornTailsDropped += 1 }
        for damage in recovered.damages {
            rare.damagesFound += 1
            effects.notices.append(
                .damaged(
                    segment: damage.segment, offset: damage.offset, reason: damage.reason))
        }
        for group in recovered.groups where !QuorumRecovery.isDraft(group.name) {
            let slot = insert(group, now: now)
            // A damaged replica, and a split-off replica that lacks its first state, contact other
            // nodes from time to time even if nobody opens the group.
            if group.isDamaged || groups[slot].isUnborn { touch(slot) }
        }
        firstUnrecoveredSerial = groups.nextSerial()
        isRestart = groups.liveCount > 0
        awaitFirstStates(now: now)
        // Remove snapshots that were captured or fetched, but never recorded in the log.
        for name in snapshotNames { release(name) }
        restoreRoster(recovered.lists, now: now)
        restoreBeginning()
        // Remove the half-written groups of an interrupted `QuorumRecovery`.
        for draft in recovered.groups where QuorumRecovery.isDraft(draft.name) {
            let record = GroupRecord(
                name: draft.name, incarnation: draft.incarnation, replica: draft.replica,
                base: draft.base)
            _ = writeGroup(.groupRemoved, record, draft.id)
        }
    }

    /// Whether the current boot record is durable, so that other nodes may learn of this boot
    /// epoch. A frozen node never introduces itself.
    var isIntroduced: Bool { bootBatch <= log.completed && !links.roster.succession.isFrozen }

    // MARK: Turns

    /// Handles one event. This is cheap: work is collected until `endTurn`.
    package mutating func step(_ event: Event, now: Instant) {
        switch event {
        case .tick: tick(now: now)
        case .wallClock(let time): wallClockReported(time, now: now)
        case .accepted(let connection): accepted(connection, now: now)
        case .connected(let connection): connected(connection, now: now)
        case .received(let connection, let bytes): received(connection, bytes, now: now)
        case .sent(let connection, _): sent(connection, now: now)
        case .closed(let connection): closed(connection, now: now)
        case .logWritten(let id): logWritten(id, now: now)
        case .segmentPrepared(let number): segmentPrepared(number, now: now)
        case .logRead(let id, let bytes): logRead(id, bytes, now: now)
        case .logWriteFailed(let id, let reason, let isOutOfSpace):
            logWriteFailed(id, reason, isOutOfSpace: isOutOfSpace, now: now)
        case .segmentFailed(let number, let reason, let isOutOfSpace):
            segmentFailed(number, reason, isOutOfSpace: isOutOfSpace, now: now)
        case .logReadFailed(_, let reason): fence("a log read failed: \(reason)", now: now)
        case .snapshotCaptured(let name, let count): captured(name, byteCount: count, now: now)
        case .snapshotCaptureFailed(let name, let reason):
            captureFailed(name, reason: reason, now: now)
        case .snapshotRead(let id, let bytes): snapshotRead(id, bytes, now: now)
        case .snapshotReadFailed(let id, let reason):
            snapshotReadFailed(id, reason: reason, now: now)
        case .snapshotWritten(let id): snapshotWritten(id, now: now)
        case .snapshotWriteFailed(let id, let reason):
            snapshotWriteFailed(id, reason: reason, now: now)
        case .digested(let group, let index, let digest): digested(group, index, digest)
        case .restored(let slot, let name, let bytes, let deadline):
            restored(slot, name, bytes, deadline: deadline, now: now)
        case .restoreFailed(let slot, let name, let failure, let reason):
            restoreFailed(slot, name, failure, reason: reason, now: now)
        }
    }

    /// Ends a turn. Afterwards `effects` is complete, and must be executed before the next turn
    /// ends. A turn applies a limited amount of work. If more is committed, `nextWakeUp` asks for
    /// another turn at once.
    ///
    /// - Parameter now: The driver's monotonic time.
    /// - Parameter apply: Passes committed commands to their group's state machine, appends one
    ///   reply for each, and returns the machine's `nextDeadline`. It must not use the engine.
    package mutating func endTurn(
        now: Instant, apply: (ApplyWork, inout ReplyBuffer) -> GroupTime?
    ) {
        endTurn(now: now, clock: TurnMeter.estimatedTime(after:), apply: apply)
    }

    /// Like `endTurn(now:apply:)`, for a driver that measures what applying takes.
    ///
    /// - Parameter clock: Reads a monotonic clock that runs during the turn. It is told how much work
    ///   the turn has done so far. The readings only decide how much is left for the next turn.
    package mutating func endTurn(
        now: Instant, clock: (_ workCount: Int) -> Instant,
        apply: (ApplyWork, inout ReplyBuffer) -> GroupTime?
    ) {
        collectTurn(now: now)
        var meter = TurnMeter(hasBacklog: hasApplyBacklog)
        var replies = ReplyBuffer()
        swap(&replies, &self.replies)
        defer { swap(&replies, &self.replies) }
        while var work = nextApply(&meter, clock: clock) {
            work.workingSet = renewWorkingSet(of: work.slot)
            replies.removeAll()
            let deadline = apply(work, &replies)
            applied(work, replies: replies, deadline: deadline, now: now)
        }
        flush()
    }

    /// Batches what the turn's events have brought, and starts the next log write if none is in
    /// progress.
    mutating func collectTurn(now: Instant) {
        guard !isFenced else { return }
        turnTime = now
        groups.turnBegins()
        if formats.isRising { raiseFormat() }
        considerBatching(now: now)
        schedule.beginEndingTurn()
        while let slot = schedule.nextTouched() {
            prefetchForTurn()
            endTurn(of: slot, now: now)
        }
        if !batching.hasDelayed { stage.removeAll() }
        if schedule.hasLeaving { removeFormerReplicas(now: now) }
        if now >= unrecordedCommits.deadline || isTransferringLeaderships {
            recordCommits(now: now)
        }
        if log.usedSegments > reclaimBudget || !reclaim.isIdle || hasUnseenSegments {
            reclaimSpace()
            guard !isFenced else { return }
        }
        writeLog(now: now)
    }

    /// Starts the snapshots that are due and hands the turn's frames to the driver. Nothing more is
    /// applied in this turn, so a snapshot contains exactly the entries applied so far.
    mutating func flush() {
        guard !isFenced else { return }
        startCaptures()
        if turnTime >= afterApplyDeadline || isTransferringLeaderships { workAfterApply() }
        if schedule.hasWorkForWorkers { startWorkers() }
        finishSends()
        groups.turnEnds()
    }

    /// The latest time at which `tick` is due; `.never` if nothing is.
    package var nextWakeUp: Instant {
        if isFenced { return .never }
        // Work found after the turn, while its commands were applied, is left to the next turn.
        if reclaim.wantsTurn || schedule.hasTouched || hasApplyBacklog { return turnTime }
        let logDeadline: Instant = min(batching.deadline, unrecordedCommits.deadline)
        return min(min(logDeadline, afterApplyDeadline), min(nodeDeadline, schedule.nextDeadline))
    }

    private mutating func tick(now: Instant) {
        guard !isFenced else { return }
        if now >= nodeDeadline {
            checkDisk(now: now)
            forgetEarlierPromises(now: now)
            tickLinks(now: now)
            reviewTombstones(now: now)
            // A node without peers has no beats (heartbeats between nodes) that would get here. Its
            // groups release their memory when their last request ends.
            groups.releaseIdleCapacity()
        }
        if now >= schedule.nextDeadline { tickGroups(now: now) }
    }

    /// Stops this node for good. After a failed write it can never again trust that what it has in
    /// memory is durable, so it sends nothing more and ends all waiting requests.
    mutating func fence(_ reason: String, now: Instant) {
        guard !isFenced else { return }
        isFenced = true
        for slot in groups.slots where groups.isLive(slot) { dropWaiting(of: slot, .nodeStopped) }
        for token in durability.removeAll() { complete(.local(token), .unknown) }
        for index in links.peers.indices where !links.peers[index].link.isDown {
            effects.closes.append(links.peers[index].connection)
            links.peers[index].link.reset(nextDial: .never)
            guard !links.peers[index].bulk.isDown else { continue }
            effects.closes.append(links.peers[index].bulk.connection)
            links.peers[index].bulk.reset(nextDial: .never)
        }
        effects.closes += links.handshakes.removeAll()
        effects.notices.append(.fenced(reason: reason))
    }
}
