import RaftCore

/// The `ReplayBaseline` of each replica, and the replicas whose fingerprints are due. Replicas of Kraft's
/// own state machines take no part.
struct ReplayTable: ~Copyable {
    struct Replica {
        /// The latest baseline in the log.
        var baseline: ReplayBaseline?
        /// The baseline that the node has started with, while the replica has the same history.
        var firstBaseline: ReplayBaseline?
        /// The mark in the log, the one that the node has started with, and that of the running program.
        /// See `Engine+ExpiryMarks`.
        var expiryMark: Int64?
        var firstExpiryMark: Int64?
        var ownExpiryMark: Int64?
        /// It has applied commands that it had appended as the leader.
        var hasLed: Bool = false
        /// The earliest time at which `Engine.refusesForSibling` may schedule another transfer.
        var nextTransfer: Instant = .zero
        /// Comparisons need its `StateOutline`, because the digests have differed.
        var isOutlined: Bool = false
        /// The end of the rest after its last outline.
        var nextOutline: Instant = .zero
        /// The last comparison that it has led was unproven.
        var isUnproven: Bool = false
        /// The last entry that the machine was given since the node started.
        var lastChange: LogIndex = .zero
        /// Changes whenever the slot gets a state that doesn't follow from its earlier one.
        fileprivate(set) var history: UInt32 = 0
        var fingerprinting: Fingerprinting = .none
        /// What the last fingerprint has cost, unless the cost is constant.
        var cost: FingerprintCost?
        /// Its fingerprint was due while its worker was busy.
        var isOverdue: Bool = false
        /// The driver was asked for the fingerprint that ends its replay.
        var isBeingChecked: Bool = false
        /// See `Engine.keepLogAtStop`.
        var keepsLogAtStop: Bool = false
        /// It has asked to be compared with the other replicas, or began after the node's start.
        var hasAskedForComparison: Bool = false
        /// The fingerprint of a leader from which it differs, until the machine has been asked.
        var outvotedBy: ReplayFingerprint?
        /// An operator has accepted that it differs.
        var isAccepted: Bool = false
        /// See `Engine+SQLComparisons`.
        var isSQL: Bool = false
        /// The last digest of a SQL replica, until it gets another state.
        var lastDigest: (index: LogIndex, digest: UInt64)?
        /// The entry at which its rows differ from the majority's.
        var minorityIndex: LogIndex?
        /// When its leader last changed.
        var leaderChange: Instant = .zero
        /// See `Engine.awaitsCompaction`.
        var compaction: (index: LogIndex, deadline: Instant)?
    }

    /// How long a result may go without a baseline.
    static let delay = Nanoseconds.milliseconds(500)

    private var replicas = Slab<Replica>()
    /// The replicas that have changed. They are due at `changedDeadline`.
    private var changed = GroupQueue()
    private var changedDeadline: Instant = .never
    private var due = GroupQueue()
    var budget = FingerprintBudget()
    /// How many requests the driver has yet to answer.
    var inFlight: Int = 0
    /// The replicas that have refused this program: see `Engine+IncompatibleProgram`.
    var incompatible: [GroupSlot] = []
    /// The leaders that have refused a command for that reason, and are to transfer their leadership.
    var pendingTransfers: [GroupSlot] = []

    subscript(slot: GroupSlot) -> Replica {
        @inline(__always) _read {
            if slot.rawValue < replicas.count { yield replicas[slot] } else { yield Replica() }
        }
        @inline(__always) _modify {
            while replicas.count <= slot.rawValue { replicas.append(Replica()) }
            yield &replicas[slot]
        }
    }

    @inline(__always)
    func isFingerprinted(_ slot: GroupSlot) -> Bool {
        slot.rawValue < replicas.count && replicas[slot].fingerprinting != .none
    }

    /// The replica's baseline, and the answers to its requests, no longer apply.
    mutating func forgetBaseline(of slot: GroupSlot) {
        guard slot.rawValue < replicas.count else { return }
        replicas[slot].baseline = nil
        replicas[slot].firstBaseline = nil
        replicas[slot].cost = nil
        replicas[slot].outvotedBy = nil
        replicas[slot].lastDigest = nil
        replicas[slot].minorityIndex = nil
        replicas[slot].history &+= 1
    }

    /// Goes back to the first baseline and expiry mark, unless the replica has led.
    /// Returns whether that has changed anything.
    mutating func revertBaseline(of slot: GroupSlot) -> Bool {
        let replica: Replica = self[slot]
        guard isFingerprinted(slot), !replica.hasLed else { return false }
        replicas[slot].baseline = replica.firstBaseline
        self[slot].expiryMark = replica.firstExpiryMark
        return replica.baseline != replica.firstBaseline
            || replica.expiryMark != replica.firstExpiryMark
    }

    func hasLed(_ slot: GroupSlot) -> Bool { replicas[slot].hasLed }

    mutating func remove(_ slot: GroupSlot) {
        guard slot.rawValue < replicas.count else { return }
        incompatible.removeAll { $0 == slot }
        pendingTransfers.removeAll { $0 == slot }
        replicas[slot] = Replica(history: replicas[slot].history &+ 1)
    }

    // MARK: Scheduling

    /// A fingerprinted machine has applied entries. Returns `hasAskedForComparison`.
    mutating func machineChanged(_ slot: GroupSlot, at index: LogIndex, now: Instant) -> Bool {
        replicas[slot].lastChange = index
        if replicas[slot].isOverdue {
            replicas[slot].isOverdue = false
            due.add(slot)
        } else {
            addLater(slot, now: now)
        }
        return replicas[slot].hasAskedForComparison
    }

    mutating func addNow(_ slot: GroupSlot) { due.add(slot) }

    mutating func addLater(_ slot: GroupSlot, now: Instant) {
        changed.add(slot)
        if changedDeadline == .never { changedDeadline = now + ReplayTable.delay }
    }

    /// Makes all changed replicas due.
    mutating func hurry() {
        while let slot = changed.next() { due.add(slot) }
        changedDeadline = .never
    }

    mutating func next(now: Instant) -> GroupSlot? {
        if changedDeadline <= now { hurry() }
        return due.next()
    }

    /// When `next` has a replica.
    var deadline: Instant { due.isEmpty ? changedDeadline : .zero }
    var isBusy: Bool { inFlight > 0 || !due.isEmpty }
}
