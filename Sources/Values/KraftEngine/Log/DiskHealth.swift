import RaftCore

/// Judges whether the disk of the write-ahead log is full, slow or hanging.
///
/// The engine reports the outcome of each log write, and of each attempt to prepare (create) a
/// segment file. This type keeps the verdict and the retry timers, and `Engine+Disk` acts on them.
/// A node with a full, slow or hanging disk is *burdened*: it keeps running, but lets other nodes
/// lead. Only a failed write or sync stops the node: see `Engine.fence`.
struct DiskHealth {
    /// How many slow writes in a row make a disk slow, and how many fast ones end that.
    static let slowWriteLimit = 4
    static let quickWriteLimit = 16

    private let timing: EngineConfiguration.Timing

    /// The log can't grow for lack of space, or its latest write found none.
    private(set) var isFull = false
    /// The log may lack space for another segment. Either no segment was prepared since the node
    /// started, or the disk was full and the log has only reused its own segments since.
    private(set) var isTight = true
    /// There is nowhere to write, and nodes that could lead instead have been asked to. The groups
    /// that this node still leads are read-only.
    private(set) var isReadOnly = false
    /// The latest write found no space: nothing can be stored, not even a vote.
    private(set) var isUnwritable = false
    /// Several writes in a row took long.
    private(set) var isSlow = false
    /// A write hangs.
    private(set) var isStalled = false

    /// Nil until it has been measured.
    private(set) var space: DiskSpace?
    /// What this node tells its peers about its disk.
    private(set) var report = DiskReport()
    /// A copy of `space.shortensLog`, because the engine reads it in every turn.
    private(set) var shortensLog = false
    /// When the next snapshots may be taken only to give space back.
    var shrinksAt = Instant.zero
    private var writeTime = SmoothedTime()

    /// Since when a write has been in progress, or has waited for its segment.
    private var writeSince: Instant?
    /// How many writes in a row were slow, and how many weren't.
    private var slowWrites = 0
    private var quickWrites = 0
    /// Whether the latest segment preparation, or the latest write, failed for lack of space.
    private var isPreparationFailed = false
    private var isWriteFailed = false
    /// When the failed preparation, and the failed write, may be retried.
    private var prepareAt = Instant.zero
    private var writeAt = Instant.zero
    /// When this node next tries to hand over its leaderships.
    private var shedAt = Instant.never
    /// When to check next whether other nodes' disks prevent this node's groups from committing.
    private var reachCheckAt = Instant.zero

    init(_ timing: EngineConfiguration.Timing) { self.timing = timing }

    /// Whether other nodes should lead instead.
    var isBurdened: Bool { isOutOfSpace || isSlow || isStalled }
    /// The log can't grow, or the disk has only its reserve left: see `DiskSpace`.
    var isOutOfSpace: Bool { isFull || report.isFull }
    /// Whether a vote can be stored soon.
    var takesVotes: Bool { !isStalled && !isUnwritable }

    func mayPrepare(_ now: Instant) -> Bool { now >= prepareAt }
    func mayWrite(_ now: Instant) -> Bool { now >= writeAt }

    /// When `retriesWrite`, `stalls` or `isShedDue` must be called.
    var deadline: Instant {
        var deadline = shedAt
        if let writeSince, !isStalled {
            deadline = min(deadline, writeSince + timing.diskStallTimeout)
        }
        if isPreparationFailed { deadline = min(deadline, prepareAt) }
        if isWriteFailed { deadline = min(deadline, writeAt) }
        return deadline
    }

    // MARK: Writes

    /// Starts timing a write, unless one is being timed. Returns whether the timer was started.
    mutating func writeWaits(now: Instant) -> Bool {
        guard writeSince == nil else { return false }
        writeSince = now
        return true
    }

    /// Records the write's duration. Returns whether writes had been failing for lack of space, and
    /// whether this write had hung.
    mutating func writeSucceeded(now: Instant) -> (isWritableAgain: Bool, isStallOver: Bool) {
        let took = writeSince.map { now - $0 } ?? .zero
        writeSince = nil
        writeTime.add(min(took, timing.diskStallTimeout))
        let steps = writeTime.value.rawValue / (DiskReport.stepMilliseconds * 1_000_000)
        report.writeMilliseconds = UInt16(clamping: steps * DiskReport.stepMilliseconds)
        if took > timing.diskSlowTimeout {
            slowWrites += 1
            quickWrites = 0
        } else {
            slowWrites = 0
            quickWrites += 1
        }
        defer {
            isUnwritable = false
            isStalled = false
        }
        return (isUnwritable, isStalled)
    }

    /// Returns the changed value of `isSlow`; nil if the latest write hasn't changed it.
    mutating func updateSlowness() -> Bool? {
        let hasChanged =
            isSlow
            ? quickWrites >= DiskHealth.quickWriteLimit : slowWrites >= DiskHealth.slowWriteLimit
        guard hasChanged else { return nil }
        isSlow.toggle()
        return isSlow
    }

    /// A write found no space. It is repeated after a pause.
    mutating func writeFoundNoSpace(now: Instant) {
        isWriteFailed = true
        isUnwritable = true
        // Retrying is cheap, and without a write this node can't even vote.
        let pause = min(timing.diskFullPause.rawValue, timing.electionTimeout.rawValue / 2)
        writeAt = now + Nanoseconds(pause)
        // The disk answered, so it isn't hanging.
        writeSince = nil
    }

    /// Whether a write that had found no space is repeated now.
    mutating func retriesWrite(now: Instant) -> Bool {
        if now >= prepareAt { isPreparationFailed = false }
        guard isWriteFailed, now >= writeAt else { return false }
        isWriteFailed = false
        writeSince = now
        return true
    }

    /// Whether a write has started to hang.
    mutating func stalls(now: Instant) -> Bool {
        guard let writeSince, !isStalled, now >= writeSince + timing.diskStallTimeout else {
            return false
        }
        isStalled = true
        return true
    }

    // MARK: Space

    mutating func measured(_ space: DiskSpace) {
        (self.space, report.isFull, shortensLog) = (space, space.isFull, space.shortensLog)
    }

    mutating func preparationFoundNoSpace(now: Instant) {
        isTight = true
        isPreparationFailed = true
        prepareAt = now + timing.diskFullPause
    }

    /// - `isRecycled`: the segment reuses the file of a freed one.
    mutating func segmentPrepared(isRecycled: Bool) {
        // A freed segment can be reused even on a full disk, so it says nothing about free space.
        if !isFull || !isRecycled { isTight = false }
    }

    /// Returns whether the disk wasn't full before.
    mutating func becomeFull() -> Bool {
        defer { isFull = true }
        return !isFull
    }

    /// The log can continue writing. Returns whether the disk was full and has space again.
    ///
    /// A log that reuses its own segments takes writes again, but the disk counts as full until the
    /// log can grow. Otherwise nodes with healthier disks would hand their groups to this one.
    ///
    /// - `hasSpareSegment`: the log doesn't try to grow, so no success would ever end the full state.
    mutating func canWriteOn(hasSpareSegment: Bool = false, now: Instant) -> Bool {
        isReadOnly = false
        guard isFull, !isTight || hasSpareSegment else { return false }
        isFull = false
        isPreparationFailed = false
        isWriteFailed = false
        prepareAt = now
        return true
    }

    // MARK: Letting others lead

    /// `isBurdened` may have changed.
    mutating func burdenChanged(now: Instant) {
        // Don't hand over at once. If all disks are full at the same time, nobody could even store
        // a vote, and handing over would end reads as well. During this pause others can still
        // commit.
        shedAt = isBurdened ? now + timing.diskFullPause : .never
    }

    /// Whether this node should hand over its leaderships now.
    ///
    /// - `canWriteOn`: whether the log can continue writing.
    mutating func isShedDue(canWriteOn: Bool, now: Instant) -> Bool {
        guard now >= shedAt else { return false }
        isReadOnly = isFull && !canWriteOn
        shedAt = now + timing.diskFullPause
        return true
    }

    /// Whether it is time to check if other nodes' disks keep this node's groups from committing.
    mutating func isReachCheckDue(now: Instant) -> Bool {
        guard now >= reachCheckAt else { return false }
        reachCheckAt = now + timing.diskFullPause
        return true
    }
}
