import RaftCore

/// One group's decisions and bookkeeping about snapshots: when to take (capture) one, which one is
/// being fetched or restored, and how much of the log to compact afterwards. The engine calls these
/// methods and does the IO through its driver: see `Engine+Capture` and `Engine+Install`.
extension Group {
    /// Whether a caller or the policy wants a snapshot. A damaged replica takes none. Nor does a
    /// group that has split, until a majority has the first state of its child (`hasUnsafeChild`).
    @inline(__always)
    func isCaptureDue(_ policy: SnapshotPolicy, now: Instant) -> Bool {
        guard hasSnapshotWaiters || hasCaptureReason(policy, now: now) else { return false }
        return !isDamaged && !hasUnsafeChild
    }

    @inline(__always)
    private func hasCaptureReason(_ policy: SnapshotPolicy, now: Instant) -> Bool {
        guard now >= nextCapture else { return false }
        if isSnapshotUnreadable { return true }
        let applied = isWitness ? raft.commitIndex : appliedIndex
        let held = raft.snapshot.index
        guard applied > held else { return false }
        // A machine on disk persists early. Until it has, each restart gives it an empty folder, so
        // it couldn't notice that the program has changed.
        if machine == .onDisk, !isWitness, snapshot == nil { return true }
        return isSnapshotWanted
            || applied - held >= policy.entryLimit
                && (policy.isEntryLimitChosen || machine == .onDisk || isWitness
                    || hasOutgrownSnapshot)
            || bytesSinceCapture >= policy.sizeLimitBytes
            || bytesSinceCapture >= policy.sizeFloorBytes && hasOutgrownSnapshot
            || policy.interval > .zero && now >= lastCapture + policy.interval
    }

    /// Whether the entries since the last snapshot are at least as large as that snapshot.
    private var hasOutgrownSnapshot: Bool { bytesSinceCapture >= snapshot?.byteCount ?? 0 }

    /// When to check the group again because its snapshot interval has passed.
    @inline(__always)
    func captureDeadline(_ policy: SnapshotPolicy) -> Instant {
        guard policy.interval > .zero, appliedIndex > raft.snapshot.index, capture == nil,
            isRunning, !hasUnsafeChild
        else { return .never }
        return max(lastCapture + policy.interval, nextCapture)
    }

    /// Whether the machine is idle, and its state may replace the log.
    var isCapturable: Bool {
        isRunning && !isRestoring && capture == nil && !isApplying && !hasUnsafeChild
    }

    /// Lets those who wait for the running capture wait for the next one instead.
    mutating func keepSnapshotWaiters() {
        for index in snapshotWaiters.indices { snapshotWaiters[index].name = nil }
    }

    /// Records that the state is now being captured under this name, for everyone who asked for a
    /// snapshot.
    mutating func captureBegan(_ name: SnapshotName, now: Instant) {
        capture = name
        bytesSinceCapture = 0
        lastCapture = now
        isSnapshotUnreadable = false
        if machine == .onDisk { worker.isCopyWanted = false }
        for index in snapshotWaiters.indices { snapshotWaiters[index].name = name }
    }

    /// The capture failed. The next one is due at `retry`.
    mutating func captureFailed(
        _ name: SnapshotName, _ policy: SnapshotPolicy, retry: Instant
    ) {
        capture = nil
        // Enough to make the next capture due immediately.
        bytesSinceCapture = min(policy.sizeLimitBytes, 1 << 40)
        nextCapture = retry
        lastCapture = .zero
        if name.position.index == raft.snapshot.index { isSnapshotUnreadable = true }
    }

    /// Removes and returns everyone who is waiting for this snapshot.
    mutating func takeSnapshotWaiters(for name: SnapshotName) -> [SnapshotWaiter] {
        guard hasSnapshotWaiters else { return [] }
        let waiters = snapshotWaiters.filter { $0.name == name }
        snapshotWaiters.removeAll { $0.name == name }
        return waiters
    }

    /// Removes and returns everyone who is waiting for any snapshot.
    mutating func removeSnapshotWaiters() -> [SnapshotWaiter] {
        let waiters = snapshotWaiters
        snapshotWaiters = []
        return waiters
    }

    /// The snapshot that was being taken is written.
    mutating func captureEnded() { capture = nil }

    /// No capture starts before `time`, unless a caller asks for a snapshot.
    mutating func postponeCapture(until time: Instant) { nextCapture = time }

    /// Entries were appended to the log. Their size counts towards the next capture.
    @inline(__always)
    mutating func countAppended(byteCount: Int) { bytesSinceCapture += byteCount }

    /// Asks for a snapshot that replaces all entries before it, so that log segments can be freed.
    mutating func requestSnapshotToFreeLog() { isSnapshotWanted = true }

    /// No usable snapshot holds the machine's state. A capture is due even without further entries.
    mutating func requireFreshSnapshot() { isSnapshotUnreadable = true }

    /// Sets the group's own policy. Nil selects the policy of the configuration.
    mutating func setSnapshotPolicy(_ policy: SnapshotPolicy?) { snapshotPolicy = policy }

    // MARK: Fetching and restoring

    /// Whether the snapshot of another replica may replace this one's state.
    var mayInstall: Bool { !isStopped && !isLeaving && !refusesOtherStates }

    /// A node has offered a snapshot. This offer replaces any earlier one.
    mutating func snapshotOffered(_ reference: SnapshotReference, by node: NodeID) {
        offer = SnapshotOffer(reference: reference, source: node)
    }

    /// The offered snapshot no longer waits to be fetched.
    mutating func forgetOffer() { offer = nil }

    /// This program can't read the version of the fetched snapshot.
    mutating func noteUnusableSnapshot(_ name: SnapshotName) { unusable = name }

    /// Makes a fetched snapshot the newest one. Returns the snapshot that it replaces.
    mutating func install(_ reference: SnapshotReference) -> SnapshotReference? {
        let old = snapshot
        snapshot = reference
        isSnapshotUnreadable = false
        return old
    }

    /// The group no longer refers to its snapshot. The caller retires the file.
    mutating func forgetSnapshot() { snapshot = nil }

    /// The state machine is being restored, and isn't used until `restoreEnded`.
    mutating func restoreBegan(from name: SnapshotName) { restoring = name }

    /// No restore is in flight any more, whatever its outcome was.
    mutating func restoreEnded() { restoring = nil }

    /// The state couldn't be restored. An unreadable snapshot is tried again at `retry`.
    mutating func restoreFailed(_ failure: RestoreFailure, retry: Instant) {
        restoreFailure = failure
        if failure == .unreadable { setRepairTimer(to: retry) }
    }

    /// The replica is being removed, so it forgets any restore, failed restore or halt.
    mutating func abandonRestore() {
        restoring = nil
        restoreFailure = nil
        halt = nil
    }

    // MARK: Migrations

    /// Whether a node fetches the group's state only because a replica moves there. There is no
    /// hurry while the group has all its other replicas.
    ///
    /// - `alive`: the sound members on living nodes, with or without this one.
    func isMigrating(to node: NodeID, alive: MemberSet) -> Bool {
        let membership = raft.membership
        guard let goal = membership.goal, goal.kept.count < membership.members.count,
            membership.returning.isEmpty,
            let target = membership.position(of: node), !membership.isVoter(target)
        else { return false }
        var sound = alive
        if let own = membership.position(of: raft.replica) { sound.insert(own) }
        return membership.voters.isSubset(of: sound)
    }

    // MARK: Compaction

    /// The index up to which the log may be compacted after a snapshot. A short tail of entries is
    /// kept for followers that are slightly behind. A leader keeps more, up to the grace limits,
    /// for followers that are catching up. Nothing is kept if the snapshot was taken to free log
    /// space.
    ///
    /// - `served`: the oldest of the group's snapshots that others are fetching from this node.
    func compactionTarget(
        _ snapshot: LogIndex, _ limits: EngineConfiguration.Snapshots, served: LogIndex?
    ) -> LogIndex {
        if isSnapshotWanted { return snapshot }
        let tail = tailStart(
            before: snapshot, entries: limits.tailEntries, bytes: limits.tailSizeBytes)
        guard let needed = neededIndex(served: served), needed < tail else { return tail }
        let grace = tailStart(
            before: snapshot, entries: limits.graceEntries, bytes: limits.graceSizeBytes)
        return max(needed, grace)
    }

    /// The start of the last entries up to `index` that fit both limits. Never before the base.
    private func tailStart(before index: LogIndex, entries: Int, bytes: Int) -> LogIndex {
        let base = raft.log.base.index
        let start = index - base > entries ? LogIndex(index.rawValue - UInt64(entries)) : base
        var byteCount = 0
        var position = self.index.runCount
        while position > 0 {
            position -= 1
            let run = self.index.run(at: position)
            guard run.first <= index else { continue }
            byteCount += Int(run.payloadCount)
            if byteCount > bytes { return max(start, min(run.last, index)) }
            if run.first <= start { break }
        }
        return max(start, base)
    }

    /// The index after which the slowest reachable follower continues; nil if there is none.
    private func neededIndex(served: LogIndex?) -> LogIndex? {
        guard raft.isLeader else { return nil }
        var needed = served
        for (position, progress) in raft.progress.enumerated()
        where raft.membership.members[position].node != raft.node {
            let index: LogIndex
            switch progress.state {
            case .replicate: index = progress.match
            case .probe: index = progress.next.previous
            // A follower that is fetching a snapshot continues after it.
            case .snapshot: index = raft.snapshot.index
            case .unreachable: continue
            }
            needed = min(needed ?? index, index)
        }
        return needed
    }

    /// Makes a snapshot taken here the newest one, and compacts the log up to `compactionTarget`.
    /// Returns the snapshot that it replaces.
    mutating func replaceLog(
        by reference: SnapshotReference, _ limits: EngineConfiguration.Snapshots, served: LogIndex?
    ) -> SnapshotReference? {
        let old = snapshot
        let position = reference.name.position
        snapshot = reference
        let target = compactionTarget(position.index, limits, served: served)
        isSnapshotWanted = false
        compact(upTo: target, position)
        return old
    }

    /// Drops a witness's entries up to `position`. For a witness, this counts as a capture.
    mutating func compactWitness(upTo position: EntryPosition, now: Instant) {
        bytesSinceCapture = 0
        lastCapture = now
        isSnapshotWanted = false
        compact(upTo: position.index, position)
    }

    /// The group's log starts over, so none of its entries in the shared log count any more.
    mutating func forgetEntries() {
        index = EntryIndex()
        bytesSinceCapture = 0
    }

    /// Drops the entries up to `index`, which a snapshot up to `snapshot` covers.
    mutating func compact(upTo index: LogIndex, _ snapshot: EntryPosition) {
        raft.compact(upTo: index, snapshot: snapshot)
        self.index.drop(upTo: index)
    }
}
