import RaftCore

/// The fields of a `Group` that most groups don't need, at least while they are idle.
///
/// A node may have very many groups, so these fields are allocated only when one of them is first
/// set (`ColdBox`). The extension of `Group` below gives each field an accessor, and documents it.
struct ColdState {
    // Each turn of a group reads these, so they lie side by side.
    var orphans = OrphanedProposals()
    var parkedUntil: Instant = .zero
    var pause: WritePause?
    var damagedMembers: [Replica] = []
    var nextCapture: Instant = .zero
    var snapshotWaiters: [SnapshotWaiter] = []
    var halt: BoxedHalt?
    var checkedIndex: LogIndex = .zero
    var deadline: GroupTime = .never
    var division: String?
    var snapshotPolicy: SnapshotPolicy?
    var restoring: SnapshotName?
    var restoreFailure: RestoreFailure?
    var isHaltNameless = false
    var isStateAwaited = false
    var isSnapshotUnreadable = false
    var isDividedByMachineName = false
    /// See `Engine.isSuperseded`.
    var isSuperseded: Bool = false

    // Each proposal and each batch reads these too.
    var sessions: GroupSessions?
    /// Saves `Engine.auditedKeys` an allocation for each batch.
    var audited: ApplyWork.AuditedKeys?
    var restoredVersion: UInt64 = 0
    var clockSteps: [ClockStep]?
    /// The sum of `ReplyBuffer.extraWriteCount`.
    var extraWriteCount: Int = 0
    var clockLead: ClockLead?
    var rules = GroupRules() { didSet { audited = nil } }
    var keyRange: KeyRangeState? { didSet { audited = nil } }

    var freshness = Freshness()
    var transfer: WaitingTransfer?
    var changes = WaitingChanges()
    var finishedChanges: [Membership.FinishedChange] = []
    var blankMembers: [Replica] = []
    var missingOn: [NodeID] = []
    var vouchers: [Voucher] = []
    var nextRepair: Instant = .zero
    var capture: SnapshotName?
    var offer: SnapshotOffer?
    var unusable: SnapshotName?
    var snapshot: SnapshotReference?
    var advance = MachineAdvance()
    var divergence: Divergence?
    var worker = WorkerState()

    /// The size of the first section, and that of the first two.
    static let hotBytes: (turn: Int, batch: Int) = (
        MemoryLayout<Self>.offset(of: \.sessions) ?? 1,
        MemoryLayout<Self>.offset(of: \.freshness) ?? 1
    )
}

/// Allocates memory for a group's rarely used state only when there is something to store.
///
/// Uses pointers, not a class: the group is the only owner, and the hot path shouldn't pay for
/// reference counts or exclusivity checks.
struct ColdBox: ~Copyable {
    private(set) var state: UnsafeMutablePointer<ColdState>?
    private var latencies: UnsafeMutablePointer<Latencies>?

    private struct Latencies {
        var commit = LatencyHistogram()
        var apply: UnsafeMutablePointer<LatencyHistogram>?
        var bytesReplicated: UInt64 = 0
        var commitCount: UInt8 = 0
    }

    deinit {
        state?.deinitialize(count: 1)
        state?.deallocate()
        latencies?.pointee.apply?.deallocate()
        latencies?.deallocate()
    }

    /// The state; allocates it if there is none yet.
    mutating func made() -> UnsafeMutablePointer<ColdState> {
        if let state { return state }
        let new = UnsafeMutablePointer<ColdState>.allocate(capacity: 1)
        new.initialize(to: ColdState())
        state = new
        return new
    }

    /// Latency from proposal to commit on the leader; nil if nothing was proposed.
    var commitLatency: LatencyHistogram? { latencies?.pointee.commit }
    /// Latency from commit to apply on the leader; nil if no commit was timed.
    var applyLatency: LatencyHistogram? { latencies?.pointee.apply?.pointee }

    var bytesReplicated: UInt64 { latencies?.pointee.bytesReplicated ?? 0 }

    /// Counts from the first proposal on, so that a group that was never written allocates nothing.
    @inline(__always)
    mutating func countReplicated(byteCount: Int, hasProposals: @autoclosure () -> Bool) {
        guard latencies != nil || hasProposals() else { return }
        (latencies ?? makeLatencies()).pointee.bytesReplicated &+= UInt64(byteCount)
    }

    @inline(__always)
    mutating func record(latency: Nanoseconds) {
        (latencies ?? makeLatencies()).pointee.commit.record(latency)
    }

    mutating func record(applyLatency: Nanoseconds) {
        guard let latencies else { return }
        if latencies.pointee.apply == nil {
            latencies.pointee.apply = .allocate(capacity: 1)
            latencies.pointee.apply?.initialize(to: LatencyHistogram())
        }
        latencies.pointee.apply?.pointee.record(applyLatency)
    }

    /// Returns whether this commit is to be timed. Commits count once a proposal was answered.
    @inline(__always)
    mutating func countCommit() -> Bool {
        guard let latencies else { return false }
        latencies.pointee.commitCount &+= 1
        return latencies.pointee.commitCount % TimedCommit.interval == 1
    }

    @inline(never)
    private mutating func makeLatencies() -> UnsafeMutablePointer<Latencies> {
        let new = UnsafeMutablePointer<Latencies>.allocate(capacity: 1)
        new.initialize(to: Latencies())
        latencies = new
        return new
    }
}

/// These properties can always be read. Only values other than the default take memory.
extension Group {
    /// Proposals whose entries were overwritten here, but may still be committed by another leader.
    var orphans: OrphanedProposals {
        get { cold.state?.pointee.orphans ?? OrphanedProposals() }
        set {
            guard !newValue.isEmpty || hasCold else { return }
            cold.made().pointee.orphans = newValue
        }
    }
    /// The supposed leader refused a request. Don't ask it again before this time.
    var parkedUntil: Instant {
        @inline(__always)
        get { cold.state?.pointee.parkedUntil ?? .zero }
        set {
            guard newValue != .zero || hasCold else { return }
            cold.made().pointee.parkedUntil = newValue
        }
    }
    /// How stale the replica may be. Used for reads that tolerate some staleness.
    var freshness: Freshness {
        get { cold.state?.pointee.freshness ?? Freshness() }
        set {
            guard newValue != Freshness() || hasCold else { return }
            cold.made().pointee.freshness = newValue
        }
    }
    /// Nil until the group's first session is opened. This is an object, so callers change the
    /// table in place.
    var sessions: GroupSessions? {
        get { cold.state?.pointee.sessions }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.sessions = newValue
        }
    }
    /// The request for a leadership transfer that waits for its outcome.
    var transfer: WaitingTransfer? {
        get { cold.state?.pointee.transfer }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.transfer = newValue
        }
    }
    /// Membership changes that haven't started.
    var changes: WaitingChanges {
        get { cold.state?.pointee.changes ?? WaitingChanges() }
        set {
            guard !newValue.isEmpty || hasCold else { return }
            cold.made().pointee.changes = newValue
        }
    }
    /// Membership changes that are known to have ended, oldest first.
    var finishedChanges: [Membership.FinishedChange] {
        get { cold.state?.pointee.finishedChanges ?? [] }
        set {
            guard !newValue.isEmpty || hasCold else { return }
            cold.made().pointee.finishedChanges = newValue
        }
    }
    /// Members that reported that they are damaged, or have less than they acknowledged.
    var damagedMembers: [Replica] {
        get { cold.state?.pointee.damagedMembers ?? [] }
        set {
            guard !newValue.isEmpty || hasCold else { return }
            cold.made().pointee.damagedMembers = newValue
        }
    }
    /// The other first members that are known to be empty, while this replica is empty too but may
    /// have been forgotten with a lost data folder. See `Engine.beginAnew`.
    var blankMembers: [Replica] {
        get { cold.state?.pointee.blankMembers ?? [] }
        set {
            guard !newValue.isEmpty || hasCold else { return }
            cold.made().pointee.blankMembers = newValue
        }
    }
    /// Nodes that answered this replica's vote request by saying that they don't have the group.
    var missingOn: [NodeID] {
        get { cold.state?.pointee.missingOn ?? [] }
        set {
            guard !newValue.isEmpty || hasCold else { return }
            cold.made().pointee.missingOn = newValue
        }
    }

    var isSuperseded: Bool {
        get { cold.state?.pointee.isSuperseded ?? false }
        set {
            guard newValue != isSuperseded else { return }
            cold.made().pointee.isSuperseded = newValue
        }
    }

    var extraWriteCount: Int {
        get { cold.state?.pointee.extraWriteCount ?? 0 }
        set {
            guard newValue != extraWriteCount else { return }
            cold.made().pointee.extraWriteCount = newValue
        }
    }

    /// For each member that this leader added: in which run of its node it was added.
    var vouchers: [Voucher] {
        get { cold.state?.pointee.vouchers ?? [] }
        set {
            guard !newValue.isEmpty || hasCold else { return }
            cold.made().pointee.vouchers = newValue
        }
    }
    /// As leader, this replica takes the next step of a repair no earlier than this.
    var nextRepair: Instant {
        get { cold.state?.pointee.nextRepair ?? .zero }
        set {
            guard newValue != .zero || hasCold else { return }
            cold.made().pointee.nextRepair = newValue
        }
    }
    /// Nil: use the policy of the configuration.
    var snapshotPolicy: SnapshotPolicy? {
        @inline(__always)
        get { cold.state?.pointee.snapshotPolicy }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.snapshotPolicy = newValue
        }
    }
    /// The snapshot that is being taken.
    var capture: SnapshotName? {
        get { cold.state?.pointee.capture }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.capture = newValue
        }
    }
    /// After a failed capture, the next one doesn't start before this time.
    var nextCapture: Instant {
        get { cold.state?.pointee.nextCapture ?? .zero }
        set {
            guard newValue != .zero || hasCold else { return }
            cold.made().pointee.nextCapture = newValue
        }
    }
    /// Callers that asked for a snapshot.
    var snapshotWaiters: [SnapshotWaiter] {
        get { cold.state?.pointee.snapshotWaiters ?? [] }
        set {
            guard !newValue.isEmpty || hasCold else { return }
            cold.made().pointee.snapshotWaiters = newValue
        }
    }
    /// The snapshot being restored. Until that is done, the state machine isn't used.
    var restoring: SnapshotName? {
        @inline(__always)
        get { cold.state?.pointee.restoring }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.restoring = newValue
        }
    }
    /// Why the state machine couldn't be restored from the newest snapshot, until it has been.
    var restoreFailure: RestoreFailure? {
        @inline(__always)
        get { cold.state?.pointee.restoreFailure }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.restoreFailure = newValue
        }
    }
    /// The last snapshot that a leader offered, as long as this replica needs it.
    var offer: SnapshotOffer? {
        get { cold.state?.pointee.offer }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.offer = newValue
        }
    }
    /// The last fetched snapshot whose version this program can't read.
    var unusable: SnapshotName? {
        get { cold.state?.pointee.unusable }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.unusable = newValue
        }
    }
    /// The group was split off another, and had no snapshot yet when the node stopped. It waits
    /// until its parent applies the split again, or a snapshot arrives.
    var isStateAwaited: Bool {
        @inline(__always)
        get { cold.state?.pointee.isStateAwaited ?? false }
        set {
            guard newValue || hasCold else { return }
            cold.made().pointee.isStateAwaited = newValue
        }
    }
    /// The newest snapshot can't be used, but the machine has the state, so another one must be
    /// taken.
    var isSnapshotUnreadable: Bool {
        @inline(__always)
        get { cold.state?.pointee.isSnapshotUnreadable ?? false }
        set {
            guard newValue || hasCold else { return }
            cold.made().pointee.isSnapshotUnreadable = newValue
        }
    }
    /// Only for state machines that run on a worker thread.
    var worker: WorkerState {
        get { cold.state?.pointee.worker ?? WorkerState() }
        set {
            guard newValue != WorkerState() || hasCold else { return }
            cold.made().pointee.worker = newValue
        }
    }
    /// The newest snapshot that is durable here.
    var snapshot: SnapshotReference? {
        get { cold.state?.pointee.snapshot }
        set {
            guard newValue != nil || hasCold else { return }
            if newValue != nil { isStateAwaited = false }
            cold.made().pointee.snapshot = newValue
        }
    }

    /// The machine's next deadline; `never` if it has none.
    var deadline: GroupTime {
        @inline(__always)
        get { cold.state?.pointee.deadline ?? .never }
        set {
            guard newValue != .never || hasCold else { return }
            cold.made().pointee.deadline = newValue
        }
    }
    /// The last entry that this leader appended to tell the machine that a deadline has come.
    var advance: MachineAdvance {
        @inline(__always)
        get { cold.state?.pointee.advance ?? MachineAdvance() }
        set {
            guard newValue != MachineAdvance() || hasCold else { return }
            cold.made().pointee.advance = newValue
        }
    }
    /// Nil until the group begins to keep track of the keys that it owns.
    var keyRange: KeyRangeState? {
        get { cold.state?.pointee.keyRange }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.keyRange = newValue
        }
    }

    /// Replicated settings: the offset of versions, and the keys that commands may write.
    var rules: GroupRules {
        get { cold.state?.pointee.rules ?? GroupRules() }
        set {
            guard newValue != GroupRules() || hasCold else { return }
            cold.made().pointee.rules = newValue
        }
    }

    /// Nil unless the group's clock shows a later time than this node's.
    var clockLead: ClockLead? {
        @inline(__always)
        get { cold.state?.pointee.clockLead }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.clockLead = newValue
        }
    }

    /// Why the replica has stopped applying commands, if it has.
    var halt: Halt? {
        @inline(__always)
        get { cold.state?.pointee.halt?.value }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.halt = newValue.map(BoxedHalt.init)
        }
    }
    @inline(__always)
    var isHalted: Bool { cold.state?.pointee.halt != nil }

    /// The command at which it halted must still be looked up before the halt is reported.
    var isHaltNameless: Bool {
        @inline(__always)
        get { cold.state?.pointee.isHaltNameless ?? false }
        set {
            guard newValue || hasCold else { return }
            cold.made().pointee.isHaltNameless = newValue
        }
    }

    /// Describes another group that has the same name but other first members, so that neither
    /// serves requests.
    var division: String? {
        @inline(__always)
        get { cold.state?.pointee.division }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.division = newValue
        }
    }

    /// The result of the latest comparison of the replicas, on the leader that made it.
    var divergence: Divergence? {
        get { cold.state?.pointee.divergence }
        set {
            guard newValue != nil || hasCold else { return }
            cold.made().pointee.divergence = newValue
        }
    }

    private var hasCold: Bool { cold.state != nil }

    // Checked in every turn. Inlined, because a call would first copy the whole group.
    @inline(__always)
    var hasOrphans: Bool { !(cold.state?.pointee.orphans.isEmpty ?? true) }
    @inline(__always)
    var hasSnapshotWaiters: Bool { !(cold.state?.pointee.snapshotWaiters.isEmpty ?? true) }
    @inline(__always)
    var hasDamagedMembers: Bool { !(cold.state?.pointee.damagedMembers.isEmpty ?? true) }
    @inline(__always)
    var hasKeyRange: Bool { cold.state?.pointee.keyRange != nil }
    /// What is added to log indexes for the group's state machine: see `Descriptor.versionBase`.
    @inline(__always)
    var versionBase: UInt64 {
        guard let state = cold.state else { return 0 }
        return max(
            state.pointee.keyRange?.descriptor.versionBase ?? 0, state.pointee.rules.versionBase)
    }
    /// Whether the replica runs a state machine whose state can take further entries.
    @inline(__always)
    var hasMachineState: Bool {
        isRunning && !isWitness && restoring == nil && !isStateMissing && !isDamaged
    }
    /// The version of the state that the machine was last restored to; 0 if it began empty.
    @inline(__always)
    var restoredVersion: UInt64 { cold.state?.pointee.restoredVersion ?? 0 }
    /// Whether a group was split off this one, and a majority isn't known to have its first state.
    @inline(__always)
    var hasUnsafeChild: Bool {
        guard let state = cold.state, state.pointee.keyRange?.child != nil else { return false }
        return state.pointee.keyRange?.isChildSafe != true
    }
}
