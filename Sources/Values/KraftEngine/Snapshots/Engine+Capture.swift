import KraftRouting
import RaftCore

/// Takes (captures) snapshots of groups, and compacts their logs afterwards (Raft dissertation,
/// section 5.1). Each replica does this on its own.
///
/// `considerCapture` queues a group whose snapshot is due or was requested. `startCaptures` asks
/// the driver to write the file, and the driver answers with `captured` or `captureFailed`. The
/// engine then compacts the log and writes a checkpoint record that names the snapshot. The
/// previous file is *retired*: it is removed once that record is durable and no other node is
/// fetching the file.
extension Engine {
    private var limits: EngineConfiguration.Snapshots { configuration.snapshots }

    // MARK: Requests

    /// Takes a snapshot of a group's state on this node. Completes when the snapshot is durable and
    /// the log is compacted, with the snapshot's index. The reply is its size in bytes (8 bytes).
    /// If there already is a snapshot of the current state, completes at once with that one.
    package mutating func snapshot(
        _ slot: GroupSlot, token: RequestToken, deadline: Instant, now: Instant
    ) {
        guard !isFenced else { return refuse(.local(token), .nodeStopped) }
        guard groups.isValid(slot), groups[slot].isOpened else {
            return refuse(.local(token), .groupNotFound)
        }
        guard !groups[slot].isStopped, !groups[slot].isDamaged else {
            return refuse(.local(token), .groupStopped)
        }
        guard !groups[slot].isWitness, !groups[slot].isStateMissing else {
            return refuse(.local(token), .unavailable, leader: groups[slot].raft.leader)
        }
        guard groups[slot].snapshotWaiters.count < Engine.snapshotWaiterLimit else {
            return refuse(.local(token), .overloaded)
        }
        requests.admit()
        groups[slot].snapshotWaiters.append(SnapshotWaiter(token: token, deadline: deadline))
        noteDeadline(deadline, slot)
        considerCapture(slot)
        touch(slot)
    }

    /// The most requests that may wait for a snapshot of one group.
    private static let snapshotWaiterLimit = 16

    private mutating func answer(_ waiter: SnapshotWaiter, _ reference: SnapshotReference?) {
        let start = effects.replyBytes.count
        effects.replyBytes.write(reference?.byteCount ?? 0)
        settle(
            .local(waiter.token),
            .done(
                index: reference?.name.position.index ?? .zero, replyStart: start, replyCount: 8))
    }

    /// Returns the earliest remaining deadline.
    mutating func expireSnapshotWaiters(of slot: GroupSlot, now: Instant) -> Instant {
        guard !groups[slot].snapshotWaiters.isEmpty || groups[slot].nextCapture > now else {
            return .never
        }
        let expired = groups[slot].snapshotWaiters.filter { $0.deadline <= now }
        groups[slot].snapshotWaiters.removeAll { $0.deadline <= now }
        for waiter in expired { drop(waiter, .unavailable) }
        let retry = groups[slot].nextCapture > now ? groups[slot].nextCapture : .never
        return groups[slot].snapshotWaiters.reduce(retry) { min($0, $1.deadline) }
    }

    /// Ends a request with `refusal`. The outcome is unknown instead if its snapshot was started.
    private mutating func drop(_ waiter: SnapshotWaiter, _ refusal: Completion.Refusal) {
        if waiter.name == nil {
            settle(.local(waiter.token), refusal)
        } else {
            settle(.local(waiter.token), .unknown)
        }
    }

    mutating func dropSnapshotWaiters(of slot: GroupSlot, _ refusal: Completion.Refusal) {
        let dropped = groups[slot].removeSnapshotWaiters()
        for waiter in dropped { drop(waiter, refusal) }
        for waiting in durability.takeSnapshotAnswers(of: groups[slot].id) {
            drop(waiting.waiter, refusal)
        }
    }

    // MARK: Scheduling

    /// Queues the group if a snapshot is due. This runs several times for each write.
    @inline(__always)
    mutating func considerCapture(_ slot: GroupSlot) {
        guard groups[slot].isCaptureDue(snapshotPolicy(of: slot), now: turnTime) else { return }
        queueCapture(slot)
    }

    @inline(never)
    private mutating func queueCapture(_ slot: GroupSlot) {
        if groups[slot].isWitness { return compactWitness(slot) }
        // A group that was split off this one may still need this log to rebuild its state.
        guard !keepsForChild(slot) else { return }
        snapshots.captures.add(slot)
    }

    /// When to check the group again because its snapshot interval has passed.
    @inline(__always)
    func captureDeadline(of slot: GroupSlot) -> Instant {
        let deadline = groups[slot].captureDeadline(snapshotPolicy(of: slot))
        guard deadline != .never, !snapshots.captures.isWaiting(slot), !keepsForChild(slot) else {
            return .never
        }
        return deadline
    }

    /// Starts the captures that are due, at the end of a turn. Nothing more is applied before the
    /// driver executes them.
    mutating func startCaptures() {
        while let slot = snapshots.captures.next(limit: limits.captureLimit) {
            guard mayCapture(slot),
                groups[slot].isCaptureDue(snapshotPolicy(of: slot), now: turnTime)
            else { continue }
            capture(slot)
        }
    }

    func mayCapture(_ slot: GroupSlot) -> Bool {
        groups[slot].isCapturable && !keepsForChild(slot) && mayPersist(slot)
    }

    mutating func capture(_ slot: GroupSlot) {
        let index = groups[slot].appliedIndex
        // A machine that keeps its state on disk normally writes a stub: a snapshot without data.
        let isStub =
            groups[slot].machine == .onDisk && !groups[slot].hasSnapshotWaiters
            && !groups[slot].worker.isCopyWanted
        // The newest snapshot may already hold this state.
        if index == groups[slot].raft.snapshot.index, !groups[slot].isSnapshotUnreadable,
            groups[slot].snapshot?.name.isStub != true
        {
            let waiters = groups[slot].removeSnapshotWaiters()
            for waiter in waiters { answer(waiter, groups[slot].snapshot) }
            return
        }
        guard let term = groups[slot].raft.log.term(at: index) else {
            preconditionFailure("applied \(index), which the log doesn't hold")
        }
        let name = SnapshotName(
            group: groups[slot].id, position: EntryPosition(index: index, term: term),
            nonce: isStub ? SnapshotName.stubNonce(dice.next()) : dice.next())
        var state = appliedState(of: slot)
        if isStub { (state.sessions, state.keyRange) = (nil, nil) }
        var writer = ByteWriter()
        state.encode(into: &writer)
        groups[slot].captureBegan(name, now: turnTime)
        snapshots.captures.begun(name)
        effects.snapshotCaptures.append(
            SnapshotCapture(
                slot: slot, name: name, engineState: writer.bytes,
                checkpoint: diskCheckpoint(of: slot),
                isCompact: state.rules.auditLevel >= .footprints))
    }

    /// The engine's own part of a snapshot. Call this only while the machine applies nothing.
    func appliedState(of slot: GroupSlot) -> EngineState {
        EngineState(
            name: groups[slot].name, incarnation: groups[slot].incarnation,
            epoch: groups[slot].epoch, time: groups[slot].time,
            configuration: groups[slot].raft.configuration(at: groups[slot].appliedIndex),
            sessions: groups[slot].sessions?.table, keyRange: groups[slot].keyRange,
            rules: groups[slot].rules)
    }

    // MARK: Results

    /// The driver has made a snapshot durable. Compacts the log and answers the waiting requests.
    mutating func captured(_ name: SnapshotName, byteCount: UInt64, now: Instant) {
        guard !isFenced else { return }
        snapshots.captures.ended(name)
        guard let slot = groups.slot(of: name.group), groups[slot].capture == name else {
            release(name)
            return
        }
        groups[slot].captureEnded()
        if memory.isCrowded { queueApply(slot) }
        let reference = SnapshotReference(name: name, byteCount: byteCount)
        guard name.position.index >= groups[slot].raft.snapshot.index else {
            // In the meantime a newer snapshot of another replica was installed.
            release(name)
            answerWaiters(of: slot, for: name, groups[slot].snapshot, batch: log.completed)
            return
        }
        rare.snapshotsCaptured += 1
        counters.snapshotsTaken += 1
        effects.notices.append(
            .snapshotTaken(
                slot: slot, index: name.position.index, byteCount: byteCount))
        let batch = replaceLog(of: slot, by: reference, now: now)
        if groups[slot].machine == .onDisk, !name.isStub { keepCopy(of: slot, now: now) }
        answerWaiters(of: slot, for: name, reference, batch: batch)
        considerCapture(slot)
        touch(slot)
    }

    private mutating func answerWaiters(
        of slot: GroupSlot, for name: SnapshotName, _ reference: SnapshotReference?, batch: UInt64
    ) {
        for waiter in groups[slot].takeSnapshotWaiters(for: name) {
            guard let reference, batch > log.completed else {
                answer(waiter, reference)
                continue
            }
            durability.wait(.init(batch: batch, waiter: waiter, reference: reference))
        }
    }

    mutating func captureFailed(_ name: SnapshotName, reason: String, now: Instant) {
        guard !isFenced else { return }
        snapshots.captures.ended(name)
        guard let slot = groups.slot(of: name.group), groups[slot].capture == name else { return }
        groups[slot].captureFailed(name, snapshotPolicy(of: slot), retry: now + .seconds(1))
        if memory.isCrowded { queueApply(slot) }
        noteDeadline(groups[slot].nextCapture, slot)
        for waiter in groups[slot].takeSnapshotWaiters(for: name) {
            settle(.local(waiter.token), .unavailable)
        }
        effects.notices.append(.snapshotFailed(slot: slot, reason: reason))
        touch(slot)
    }

    /// Proposes to set aside the records that have made a capture fail. The next capture finds them
    /// again if that is lost.
    package mutating func setAside(_ inspection: SnapshotInspection, of id: GroupID, now: Instant) {
        guard !inspection.entries.isEmpty, let slot = groups.slot(of: id)
        else { return }
        groups[slot].keepSnapshotWaiters()
        let route: UInt64 = owned(slot)?.epoch.rawValue ?? 0
        for entry in inspection.entries {
            entry.withUnsafeBytes {
                take(slot, .command, $0, route: route, origin: .engine, deadline: now + .seconds(2))
            }
        }
    }

    // MARK: Compaction

    /// Compacts the log after a durable snapshot, except for a tail of entries for slow followers.
    /// Returns the log batch that holds the checkpoint.
    private mutating func replaceLog(
        of slot: GroupSlot, by reference: SnapshotReference, now: Instant
    ) -> UInt64 {
        let served = snapshots.serves.oldest(of: groups[slot].id)
        let old = groups[slot].replaceLog(by: reference, limits, served: served)
        let batch = writeCheckpoint(of: slot, isReset: false)
        if let old, groups[slot].machine == .onDisk {
            // A full copy of a state on disk takes long to send, so its file has no time limit. It
            // is removed as soon as nobody is fetching it.
            snapshots.retired.add(old, after: batch, until: .never)
        } else if let old {
            retire(old, after: batch, now: now)
        }
        return batch
    }

    /// Compacts everything committed. A witness has no state and is never asked for these entries.
    private mutating func compactWitness(_ slot: GroupSlot) {
        let index = groups[slot].raft.commitIndex
        guard let term = groups[slot].raft.log.term(at: index) else { return }
        groups[slot].compactWitness(upTo: EntryPosition(index: index, term: term), now: turnTime)
        _ = writeCheckpoint(of: slot, isReset: false)
    }

    // MARK: Old files

    /// Schedules a file for removal, once `batch` is durable and nobody is fetching the file. A
    /// fetch can delay the removal only by `limits.retention`.
    mutating func retire(_ reference: SnapshotReference, after batch: UInt64, now: Instant) {
        snapshots.retired.add(reference, after: batch, until: now + limits.retention)
    }

    mutating func removeRetired(now: Instant) {
        guard !snapshots.retired.isEmpty else { return }
        let serves = snapshots.serves
        let free = snapshots.retired.takeFree(upTo: log.completed, now: now) {
            serves.isServing($0)
        }
        for name in free { release(name) }
    }

    /// Removes a snapshot's file unless something else still needs it. A replica that was removed
    /// and added again may get the same snapshot it had before, while other nodes are still
    /// fetching the old file. So files are removed only here, after checking all current uses.
    mutating func release(_ name: SnapshotName) {
        guard !isHeld(name) else { return }
        effects.snapshotRemovals.append(name)
    }

    private func isHeld(_ name: SnapshotName) -> Bool {
        if snapshots.retired.find(name) != nil || snapshots.fetches.uses(name) { return true }
        guard let slot = groups.slot(of: name.group) else { return false }
        return groups[slot].snapshot?.name == name || groups[slot].capture == name
    }

    /// Called when checkpoints may have become durable.
    mutating func checkpointsWritten(now: Instant) {
        removeRetired(now: now)
        for waiting in durability.takeSnapshotAnswers(upTo: log.completed) {
            answer(waiting.waiter, waiting.reference)
        }
    }
}
