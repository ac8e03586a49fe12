import KraftRouting
import RaftCore

/// What a group tracks about a state machine that runs on a worker thread: the batch of entries in
/// flight and, for a machine that keeps its state on disk, when it may persist. The fields are in
/// `WorkerState`. `Engine+Workers` and `Engine+DiskMachines` call these methods.
extension Group {
    /// A worker is given the entries up to `lastIndex`. `isDividing` is true if the work splits the
    /// machine's state.
    @inline(__always)
    mutating func workBegan(upTo lastIndex: LogIndex, isDividing: Bool) {
        worker.lastIndex = lastIndex
        worker.isDividing = isDividing
    }

    /// The worker has applied the entries up to `lastIndex`. The time that it took determines the
    /// size of the next batch. Call this before `appliedIndex` advances.
    @inline(__always)
    mutating func workEnded(upTo lastIndex: LogIndex, after span: Nanoseconds) {
        let count = lastIndex - appliedIndex
        worker.isDividing = false
        worker.ran(count, in: span)
    }

    /// The group no longer waits for the work in flight.
    mutating func abandonWork() {
        precondition(machine != .onLoop, "the machine is working")
        applyEnded(commandCount: 0, byteCount: 0)
        worker.isDividing = false
    }

    // MARK: Machines on disk

    /// The machine is told to open its folder.
    mutating func folderOpened() { worker.hasFolder = true }

    /// The machine may persist its state once this batch of the log is durable.
    mutating func allowPersisting(after batch: UInt64) { worker.persistsAfter = batch }

    /// Whether all applied entries are durable, and no split may have to be replayed.
    ///
    /// - Parameter completed: The log's last durable batch.
    func isStateCoveredByLog(completed: UInt64) -> Bool {
        appliedIndex <= raft.durableIndex && worker.persistsAfter <= completed && !hasUnsafeChild
    }

    /// The entry at which a machine on disk would persist now. Nil for machines in memory.
    var persistedPosition: EntryPosition? {
        guard machine == .onDisk, let term = raft.log.term(at: appliedIndex) else { return nil }
        return EntryPosition(index: appliedIndex, term: term)
    }

    /// Whether the newest copy of the state is young enough to stay, and no snapshot must free the log.
    func mayKeepCopy(for retention: Nanoseconds, now: Instant) -> Bool {
        machine == .onDisk && !isSnapshotWanted && now < lastCapture + retention
    }

    /// A follower needs the state, so the next snapshot must hold the data. Normally a machine on
    /// disk writes only a stub, which refers to its folder. Returns false if such a snapshot is under
    /// way already.
    mutating func requestStateCopy() -> Bool {
        guard capture?.isStub != false, !worker.isCopyWanted else { return false }
        worker.isCopyWanted = true
        requireFreshSnapshot()
        return true
    }

    /// Sets the keys that the group owns until its own log records its key ranges.
    mutating func setFirstPart(_ part: KeyPart?) {
        if machine == .onDisk { worker.firstPart = part }
    }

    /// Delays the next proposal of `RangeOrder.confine`, which restricts the machine to its keys.
    mutating func postponeConfinement(until time: Instant) {
        worker.nextConfinement = time
        worker.confinementTerm = raft.term
    }
}
