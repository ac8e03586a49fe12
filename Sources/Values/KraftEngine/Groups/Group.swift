import KraftRouting
import RaftCore

/// One Raft group on this node, like TiKV's `Peer`: its Raft replica, where its entries are in the
/// shared log, and its waiting requests. The state machine itself belongs to the engine's driver.
///
/// The engine keeps each group in a slot of its `GroupTable`. Rarely used fields are in
/// `Group+Cold.swift`, so that an idle group takes little memory.
struct Group: ~Copyable {
    let id: GroupID
    let name: GroupName
    /// Tells apart groups that have used this name one after another.
    let incarnation: UInt64
    /// Tells the group apart from others that used the same slot before or after it.
    let serial: UInt64
    let beginning: Beginning
    /// The members before the first entry. New replicas are told these.
    var base: Membership { beginning.membership }
    /// The version of the group's key ranges. Part of its replicated state.
    private(set) var epoch: Epoch = .first
    /// The group's clock: the highest timestamp applied. Part of its replicated state.
    private(set) var time: GroupTime = .zero

    var raft: Raft
    /// Where the group's entries are in the shared log.
    var index: EntryIndex
    private(set) var appliedIndex: LogIndex

    /// The state machine is available, so the replica may lead and apply.
    private(set) var isOpened = false
    private(set) var machine = MachineKind.onLoop
    private(set) var isStopped = false
    private(set) var isCountedAsLeader = false
    /// The state machine has commands that it hasn't replied to yet.
    private(set) var isApplying = false
    /// This replica is no longer a member. It is removed once it has applied what is committed.
    var isLeaving = false
    /// This replica may have lost something it acknowledged. It doesn't vote, acknowledge or lead
    /// until another replica takes its place.
    var isDamaged = false
    /// The group uses a log segment that should be freed. Take a snapshot soon, and keep no entries
    /// before it for other replicas.
    var isSnapshotWanted = false

    /// The log batch with the newest term and vote. Messages that depend on them wait until this
    /// batch is durable.
    private(set) var hardStateBatch: UInt64 = 0
    /// Positions of the newest records with the group's metadata, and with its term and vote.
    private(set) var metadataAt = LogPosition(rawValue: 0)
    private(set) var hardStateAt = LogPosition(rawValue: 0)

    // Waiting requests. All are bounded by `EngineConfiguration.Limits`.
    var proposals = WaitingProposals()
    var reads = WaitingReads()
    /// A lower bound of the deadlines of all waiting requests.
    private(set) var requestDeadline: Instant = .never

    /// How many finished membership changes a replica remembers.
    static let finishedLimit = 16
    /// All membership changes whose outcome this replica knows.
    var endedChanges: [Membership.FinishedChange] {
        finishedChanges + [raft.configurations[0].membership.finished].compactMap { $0 }
    }

    /// State that most groups don't have.
    var cold = ColdBox()
    /// When a damaged replica reports its damage again, an unreadable snapshot is retried, or a
    /// leader continues a repair.
    private(set) var repairDeadline: Instant = .never

    // Snapshots.
    /// When the last snapshot was taken or restored.
    var lastCapture: Instant = .zero
    /// Log bytes taken by the group's entries since the last capture.
    var bytesSinceCapture = 0
    /// The state machine hasn't been restored from the newest snapshot yet, or its replay is
    /// unchecked. Until then it answers no queries, and the replica doesn't lead.
    @inline(__always)
    var isRestoring: Bool { restoring != nil || isStateMissing || isUnchecked }
    /// The state can't be restored or brought up to date, so another replica must serve the group.
    @inline(__always)
    var isStateMissing: Bool { restoreFailure != nil || isHalted || isStateAwaited }
    /// The group was split off another one, and no snapshot of its state is durable here yet.
    @inline(__always)
    var isUnsaved: Bool { raft.log.base.index > .zero && snapshot == nil && !isWitness }

    // Counters of `GroupMetrics`.
    private(set) var commandsApplied: UInt64 = 0
    private(set) var bytesApplied: UInt64 = 0
    private(set) var elections: UInt64 = 0

    var writesApplied: UInt64 {
        UInt64(clamping: Int(commandsApplied) + extraWriteCount)
    }

    /// The counters and latencies, without the number of sessions.
    var metrics: GroupMetrics {
        var metrics = GroupMetrics()
        (metrics.commandsApplied, metrics.bytesApplied) = (commandsApplied, bytesApplied)
        metrics.bytesReplicated = cold.bytesReplicated
        metrics.elections = elections
        if let latency = cold.commitLatency { metrics.commitLatency = latency }
        if let latency = cold.applyLatency { metrics.applyLatency = latency }
        return metrics
    }

    /// The group's metadata, as recorded in the log.
    var record: GroupRecord {
        GroupRecord(
            name: name, incarnation: incarnation, replica: raft.replica.id, base: base,
            isWitness: raft.isBornWitness, isDamaged: isDamaged, origin: beginning.origin)
    }

    /// Everything the log records about the group, except the entries after its base.
    func checkpoint(isReset: Bool, baseline: ReplayBaseline?) -> Checkpoint {
        Checkpoint(
            record: record, hardState: raft.hardState, base: raft.log.base,
            configuration: raft.configuration(at: raft.log.base.index), snapshot: snapshot,
            isReset: isReset,
            baseline: baseline.flatMap { $0.index > raft.snapshot.index ? $0 : nil })
    }

    /// The oldest log segment that the group still needs.
    var oldestSegment: UInt64 {
        let records = min(metadataAt, hardStateAt).segment
        return min(records, index.oldestSegment ?? records)
    }

    // MARK: Life cycle

    /// The application has provided the state machine. `deadline` is the machine's next deadline.
    mutating func open(_ machine: MachineKind, deadline: GroupTime?) {
        isOpened = true
        self.machine = machine
        self.deadline = deadline ?? .never
    }

    /// The replica takes no part in the group until `start`.
    mutating func stop() { isStopped = true }

    /// A stopped replica takes part in the group again.
    mutating func start() { isStopped = false }

    /// The replica was removed from the membership.
    mutating func beginLeaving() { isLeaving = true }

    /// Another group has the same name but other first members, so this one serves no requests.
    mutating func divided(reason: String) { division = reason }

    /// Records that a node has this other group of the same name, and returns the conflict in words.
    mutating func meet(_ other: GroupRecord, on node: NodeID) -> String {
        guard other.incarnation == incarnation else {
            isSuperseded = true
            return
                "conflict: node \(node) has removed it and created it again; call createGroup here too"
        }
        func list(_ members: Membership) -> String {
            members.members.map { "\($0.node)" }.joined(separator: ", ")
        }
        return
            "conflict: it began with nodes \(list(base)) here, but with \(list(other.base)) on node \(node)"
    }

    /// A member's node has no replica of the group.
    mutating func noteMissingReplica(on node: NodeID) {
        if !missingOn.contains(node) { missingOn.append(node) }
    }

    /// The group serves requests again, until it next meets the other group of its name.
    mutating func forgetDivision() {
        division = nil
        isDividedByMachineName = false
        isSuperseded = false
    }

    /// Sets the time at which the engine calls `repairDue` for this group.
    mutating func setRepairTimer(to deadline: Instant) { repairDeadline = deadline }

    // MARK: Leadership

    @inline(__always)
    var leadership: (NodeID, Term) { (raft.leader, raft.term) }

    /// The replica has become a candidate.
    mutating func countElection() { elections += 1 }

    /// The engine has added the group to its count of led groups, or removed the group from it.
    mutating func toggleCountedAsLeader() { isCountedAsLeader.toggle() }

    /// A leader is known, so it no longer matters which nodes said that they lack the group.
    mutating func forgetMissingReplicas() { missingOn = [] }
    mutating func forgetMissingReplica(on node: NodeID) {
        if !missingOn.isEmpty { missingOn.removeAll { $0 == node } }
    }

    /// Tells the Raft replica whether it should leave leadership to others.
    mutating func setReluctantToLead(_ isReluctant: Bool) { raft.isReluctant = isReluctant }

    /// Sets the replica's priority in elections. Values above 10 count as 10.
    mutating func setElectionPriority(_ priority: UInt8) { raft.priority = min(priority, 10) }

    // MARK: Comparing replicas

    /// Stores the result of a comparison. Returns whether the diverging nodes have changed.
    mutating func noteDivergence(_ divergence: Divergence) -> Bool {
        let isChanged = self.divergence?.nodes != divergence.nodes
        self.divergence = divergence
        return isChanged
    }

    /// The replicas agree again, or the leader has changed.
    mutating func forgetDivergence() { divergence = nil }

    // MARK: Recording

    /// The newest term and vote are in this record.
    mutating func hardStateRecorded(at position: LogPosition, in batch: UInt64) {
        hardStateBatch = batch
        hardStateAt = position
    }

    /// Everything the log says about the group, except its entries, is in this record.
    mutating func metadataRecorded(at position: LogPosition, in batch: UInt64) {
        hardStateRecorded(at: position, in: batch)
        metadataAt = position
    }

    // MARK: Applying

    /// The state machine is given commands. It gets no more until it has replied.
    mutating func applyBegins() {
        precondition(hasMachineState && !isApplying, "its state machine is still working")
        isApplying = true
    }

    /// The state machine has replied.
    mutating func applyEnded(commandCount: Int, extraWriteCount: Int = 0, byteCount: Int) {
        if extraWriteCount != 0 { self.extraWriteCount += extraWriteCount }
        isApplying = false
        forgetClockSteps()
        commandsApplied += UInt64(commandCount)
        bytesApplied += UInt64(byteCount)
    }

    /// Sends entries to the member at `position`, and counts their bytes.
    @inline(__always)
    mutating func sendEntries(
        to position: Int, count: Int, byteCount: Int, effects: inout RaftEffects
    ) {
        raft.sendEntries(to: position, count: count, byteCount: byteCount, effects: &effects)
        cold.countReplicated(byteCount: byteCount, hasProposals: proposals.hasLogged)
    }

    /// All entries up to `index` are applied.
    mutating func applied(upTo index: LogIndex) {
        precondition(index > appliedIndex, "an entry was applied twice")
        appliedIndex = index
    }

    /// Installs changed key ranges and their epoch. Also called when the group begins to track its
    /// keys.
    mutating func reshaped(_ keyRange: KeyRangeState) {
        precondition(keyRange.descriptor.epoch >= epoch, "an epoch falls")
        epoch = keyRange.descriptor.epoch
        self.keyRange = keyRange
    }

    /// Decides which requests the group serves, by the epoch at which they were routed.
    @inline(__always)
    var routes: ServedRoutes {
        ServedRoutes(epoch: epoch.rawValue, mustBeGiven: hasKeyRange, isClosed: isClosed)
    }

    /// An entry with this timestamp was applied. The group's clock never goes back, even if a new
    /// leader's clock is behind.
    @inline(__always)
    mutating func clockAdvanced(to stamp: GroupTime) { time = max(time, stamp) }

    /// The state machine and the group's own state were restored from a snapshot. `deadline` is the
    /// machine's next deadline.
    mutating func restored(
        _ state: EngineState, deadline: GroupTime?, at index: LogIndex, now: Instant
    ) {
        restoreFailure = nil
        // The state comes from a replica that has applied the command.
        if let halt, halt.index <= index { self.halt = nil }
        skipCheck(upTo: index)
        epoch = state.epoch
        time = state.time
        (keyRange, rules) = (state.keyRange, state.rules)
        sessions = state.sessions.map { GroupSessions($0) }
        appliedIndex = index
        let version: UInt64 = index.rawValue + versionBase
        cold.made().pointee.restoredVersion = version
        forgetClockSteps()
        noteClockStep(at: index)
        isStateAwaited = false
        self.deadline = deadline ?? .never
        lastCapture = now
    }

    // MARK: Requests

    /// Whether one more request may wait. Proposals left over from a former leadership don't count
    /// against requests that would only be forwarded.
    func isAccepting(_ limit: Int) -> Bool {
        (raft.role == .leader ? waitingCount : proposals.parkedCount + reads.count) < limit
    }

    /// A waiting request must be checked by `deadline`.
    @inline(__always)
    mutating func noteDeadline(_ deadline: Instant) {
        if deadline < requestDeadline { requestDeadline = deadline }
    }

    /// All waiting requests were checked. The next one is due at `deadline`.
    mutating func setRequestDeadline(_ deadline: Instant) { requestDeadline = deadline }

    /// Frees memory that the group needed while it was busy.
    mutating func releaseIdleCapacity() {
        proposals.releaseIdleCapacity()
        reads.releaseIdleCapacity()
    }

    var isRunning: Bool { isOpened && !isStopped }
    /// Whether the replica's Raft timers run.
    ///
    /// - `mayCampaign`: whether its node could lead now.
    @inline(__always)
    func isTicking(mayCampaign: Bool) -> Bool {
        // A replica that is restoring its state can't serve soon, so others should campaign.
        isRunning && !isDamaged && (raft.isLeader || mayCampaign && !isRestoring && !isUnborn)
    }
    /// The group was split off another, and this replica has never had the state that it began
    /// with. The replica must not lead, or the group would start over without that state.
    @inline(__always)
    var isUnborn: Bool { raft.log.lastIndex < beginning.origin?.index ?? .zero }

    @inline(__always)
    func hasWitness(_ replica: Replica) -> Bool {
        !raft.membership.witnesses.isEmpty
            && raft.membership.position(of: replica).map(raft.membership.witnesses.contains) == true
    }
    /// Whether a replica that is no longer a member has applied what is committed, or never will.
    var isReadyToLeave: Bool {
        let isApplied = appliedIndex >= raft.commitIndex || isStateMissing
        return !isApplying && (isApplied || !isRunning || isWitness || isDamaged)
    }
    @inline(__always)
    var isDivided: Bool { division != nil }
    /// It keeps the terms of entries but not their data, so there is nothing to apply or read.
    @inline(__always)
    var isWitness: Bool { raft.isWitness }
    var waitingCount: Int {
        let rest = cold.state.map { $0.pointee.orphans.count + $0.pointee.changes.count }
        return proposals.count + reads.count + (rest ?? 0)
    }
}

extension Group {
    /// Creates a group from what log recovery found, or from an empty record.
    init(
        _ recovered: RecoveredGroup, _ raft: Raft, _ beginning: Beginning, serial: UInt64,
        now: Instant
    ) {
        self.init(
            id: recovered.id, name: recovered.name, incarnation: recovered.incarnation,
            serial: serial, beginning: beginning, raft: raft, index: recovered.index,
            // Nothing counts as applied until the state is restored. Witnesses have none.
            appliedIndex: raft.isWitness ? recovered.terms.base.index : .zero)
        snapshot = recovered.snapshot
        isStateAwaited = isUnsaved
        lastCapture = now
        for runIndex in 0..<recovered.index.runCount {
            let run = recovered.index.run(at: runIndex)
            if run.last > raft.snapshot.index { bytesSinceCapture += Int(run.payloadCount) }
        }
        metadataAt = recovered.metadataAt
        hardStateAt = recovered.hardStateAt
        isDamaged = recovered.isDamaged
        if recovered.isDamaged, !recovered.isMarkedDamaged {
            // Keep all log files until a record says that the group is damaged, because the oldest
            // file may hold the only evidence.
            metadataAt = LogPosition(rawValue: 0)
        }
    }
}
