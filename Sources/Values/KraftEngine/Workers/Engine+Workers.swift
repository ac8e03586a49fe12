import KraftRouting
import RaftCore

/// Feeds the state machines that apply commands on a worker thread, off the node's event loop.
///
/// At the end of a turn (one round of events), `startWorkers` copies each group's next committed
/// commands into a `DetachedWork` for the driver. The driver hands it back through `applied` or
/// `dropped`. Each group has at most one such batch in flight. Backlog limits keep a slow machine
/// from falling behind its log without bound.
extension Engine {
    /// While so many entries wait for the leader's machine, proposals are refused.
    static let backlogLimit = 4_096
    /// While so many committed entries wait for a follower's machine, it accepts no more.
    static let followerBacklogLimit: Int = 65_536

    @inline(never)
    func hasFullBacklog(_ slot: GroupSlot) -> Bool {
        guard groups[slot].machine != .onLoop, groups[slot].raft.isLeader else { return false }
        let logged = groups[slot].raft.log.lastIndex - groups[slot].appliedIndex
        return max(logged, groups[slot].proposals.count) >= Engine.backlogLimit
    }

    /// Whether a follower must accept no more entries until its machine has applied some. They
    /// would fill its memory and its disk, because only applied entries can be compacted.
    @inline(__always)
    func hasFollowerBacklog(_ slot: GroupSlot) -> Bool {
        groups[slot].machine != .onLoop
            && groups[slot].unappliedCount >= Engine.followerBacklogLimit
            && groups[slot].isRunning && !groups[slot].isRestoring && !groups[slot].isWitness
    }

    /// The last entry that the worker's next batch may hold.
    @inline(never)
    func lastForWorker(_ slot: GroupSlot, from first: LogIndex) -> LogIndex {
        let last = first + (Int(groups[slot].worker.runLimit) - 1)
        // What a machine has persisted must be in the log after a crash.
        return groups[slot].machine == .onDisk ? min(last, groups[slot].raft.durableIndex) : last
    }

    /// The log record that holds `index`, if it can join the batch that is being collected. It must
    /// have the same term as the entry before it, and must be in memory.
    @inline(never)
    mutating func continuation(
        of slot: GroupSlot, at index: LogIndex
    ) -> (EntryIndex.Run, UnsafeRawBufferPointer)? {
        guard
            groups[slot].raft.log.term(at: index) == groups[slot].raft.log.term(at: index.previous),
            let position = groups[slot].index.position(of: index)
        else { return nil }
        let run = groups[slot].index.run(at: position)
        return log.payload(at: run.position, count: Int(run.payloadCount)).map { (run, $0) }
    }

    /// Gives idle workers their next batch. This runs after the turn's snapshots have been started,
    /// so that a machine that always has work still gets its snapshots.
    mutating func startWorkers() {
        while let slot = schedule.nextForWorker() {
            while mayApply(slot) {
                let before = groups[slot].appliedIndex
                if let work = prepareApply(slot) {
                    detach(work)
                } else if groups[slot].appliedIndex == before {
                    break
                } else if snapshots.captures.isWaiting(slot) {
                    touch(slot)
                }
            }
        }
    }

    private mutating func detach(_ work: ApplyWork) {
        let slot = work.slot
        let detached = DetachedWork(
            work, ownership: ownership(of: slot), serial: groups[slot].serial, begun: turnTime)
        groups[slot].workBegan(upTo: work.lastIndex, isDividing: work.division != nil)
        // A child of a split can't be restored until the worker has split off its state.
        if let childState = detached.childState {
            effects.snapshotRestores.removeAll { $0.name == childState }
        }
        effects.machineJobs.append(.apply(detached))
    }

    /// A worker has applied a batch. Returns whether the batch split off a state that the driver
    /// must keep, because the child group will be restored from it.
    @discardableResult
    package mutating func applied(
        _ detached: DetachedWork, replies: borrowing ReplyBuffer, deadline: GroupTime?, now: Instant
    ) -> Bool {
        guard !isFenced else { return false }
        let (work, slot) = (detached.work, detached.work.slot)
        if isAwaited(detached) {
            groups[slot].workEnded(upTo: work.lastIndex, after: now - detached.begun)
            applied(work, replies: replies, deadline: deadline, now: now)
        }
        guard let childState = detached.childState else { return false }
        guard let child = groups.slot(of: childState.group) else {
            _ = pendingSplits.end(childState)
            return false
        }
        effects.snapshotRestores.append(
            SnapshotRestore(slot: child, name: childState, isOfPart: true))
        return true
    }

    /// A worker couldn't apply the batch, because its machine has failed or is gone.
    package mutating func dropped(_ detached: DetachedWork) {
        if isAwaited(detached) { forgetWork(of: detached.work.slot) }
        if let childState = detached.childState { _ = pendingSplits.end(childState) }
    }

    private func isAwaited(_ detached: DetachedWork) -> Bool {
        let slot = detached.work.slot
        return groups.holds(slot, detached.serial) && groups[slot].isApplying
            && groups[slot].worker.lastIndex == detached.work.lastIndex
    }

    /// Stops waiting for the batch in flight. The machine's state may then be ahead of the applied
    /// index, so the machine must be restored before it continues.
    mutating func forgetWork(of slot: GroupSlot) {
        if groups[slot].isApplying { groups[slot].abandonWork() }
    }

    /// The last entry that a query sees if it is given to the group's machine now.
    package func queriedIndex(of slot: GroupSlot) -> LogIndex { groups[slot].givenIndex }
}
