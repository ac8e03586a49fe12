import KraftRouting
import RaftCore

/// Installs snapshots of other replicas, and restores state machines from their snapshots (Raft
/// dissertation, section 5.2).
///
/// To *install* is to make a fetched snapshot the start of the replica's log. To *restore* is to
/// load a snapshot into the state machine, after an install or a restart. The driver does that, and
/// answers with `restored` or `restoreFailed`.
///
/// A crash leaves either the old or the installed state: the file has its name before the log
/// refers to it, one record restarts the log, and nothing is acknowledged before that record is
/// durable.
extension Engine {
    /// Called when a complete and verified snapshot is durable here.
    mutating func install(
        _ slot: GroupSlot, _ reference: SnapshotReference, _ state: EngineState, now: Instant
    ) {
        let position = reference.name.position
        // A split on this node may be about to create the replica's state, or may still need its
        // log.
        guard groups[slot].mayInstall,
            !pendingSplits.isUnderWay(groups[slot].id), !keepsForChild(slot)
        else {
            release(reference.name)
            return
        }
        let result = groups[slot].raft.install(
            position, state.configuration, now: now, effects: &raftEffects)
        guard result == .reset else {
            // The log has the snapshot's last entry and continues after it, so the machine uses the
            // log.
            rare.installsRefused += 1
            release(reference.name)
            return absorb(slot, now: now)
        }
        forgetWork(of: slot)
        rare.snapshotsInstalled += 1
        counters.snapshotsInstalled += 1
        effects.notices.append(
            .snapshotInstalled(
                slot: slot, index: position.index,
                byteCount: reference.byteCount))
        let old = groups[slot].install(reference)
        let batch = restartLog(slot, after: position)
        if let old { retire(old, after: batch, now: now) }
        if groups[slot].isOpened { restore(slot) }
        absorb(slot, now: now)
    }

    /// A witness gets no state. Only its log starts over.
    mutating func installWitness(_ slot: GroupSlot, _ offer: Message.Snapshot, now: Instant) {
        let result = groups[slot].raft.install(
            offer.position, offer.configuration, now: now, effects: &raftEffects)
        if result == .reset {
            rare.snapshotsInstalled += 1
            restartLog(slot, after: offer.position)
        }
        absorb(slot, now: now)
    }

    /// Voids the group's entries in the log. This is durable once the returned batch is.
    @discardableResult
    mutating func restartLog(_ slot: GroupSlot, after position: EntryPosition) -> UInt64 {
        settleProposals(slot, upTo: position.index)
        groups[slot].forgetEntries()
        forgetReplay(of: slot)
        let serial = groups[slot].serial
        durability.forgetEntries(of: slot, serial)
        let batch = writeCheckpoint(of: slot, isReset: true)
        durability.wait(.init(batch: batch, slot: slot, serial: serial, last: position.index))
        return batch
    }

    /// Ends the proposals up to `last` with an unknown outcome. Their entries won't be applied one
    /// by one here, so this node can't tell which were committed. Later proposals keep waiting,
    /// because their entries may still exist on other nodes.
    mutating func settleProposals(_ slot: GroupSlot, upTo last: LogIndex) {
        orphanProposals(of: slot, from: LogIndex(1))
        guard groups[slot].hasOrphans else { return }
        for orphan in groups[slot].orphans.take(upTo: last) {
            if !orphan.origin.isGone { rare.proposalsJumpedOver += 1 }
            settle(orphan, of: slot, .unknown)
        }
    }

    // MARK: Restoring

    /// Restores the machine from the group's newest snapshot.
    mutating func restore(_ slot: GroupSlot) {
        guard groups[slot].restoring == nil, !groups[slot].isDamaged else { return }
        if groups[slot].machine == .onDisk, !groups[slot].worker.hasFolder {
            return openFolder(slot)
        }
        guard let snapshot = groups[slot].snapshot else { return }
        // A stub is a snapshot without data, which only refers to the folder of a machine on disk.
        guard !snapshot.name.isStub else {
            let reason = "its state is in a folder, but its state machine is no DiskStateMachine"
            return stateMissing(slot, .refused, reason: reason, now: turnTime)
        }
        groups[slot].restoreBegan(from: snapshot.name)
        effects.snapshotRestores.append(
            SnapshotRestore(slot: slot, name: snapshot.name))
    }

    /// Whether the machine is being restored from a snapshot, or couldn't be. Nobody else may
    /// access it in that state.
    package func isRestoring(_ slot: GroupSlot) -> Bool {
        return groups[slot].restoring != nil || groups[slot].restoreFailure != nil
            || groups[slot].isStateAwaited
    }

    /// The driver has restored the machine. `bytes` are the snapshot's encoded `EngineState`.
    mutating func restored(
        _ slot: GroupSlot, _ name: SnapshotName, _ bytes: UnsafeRawBufferPointer,
        deadline: GroupTime?, now: Instant
    ) {
        guard !isFenced else { return }
        if let split = pendingSplits.end(name) { return begin(split, deadline: deadline, now: now) }
        guard groups.isLive(slot), groups[slot].restoring == name else { return }
        groups[slot].restoreEnded()
        // Another snapshot was installed in the meantime.
        guard groups[slot].snapshot?.name == name else { return restore(slot) }
        let state: EngineState
        do throws(SnapshotDecoder.Damage) {
            state = try engineState(Array(bytes), of: name)
        } catch {
            // The file is valid, but another version of this program wrote it.
            return stateMissing(slot, .refused, reason: error.description, now: now)
        }
        rare.snapshotsRestored += 1
        // A machine on disk persists its state at once, so that the snapshot's file can be removed.
        if groups[slot].machine == .onDisk { groups[slot].requireFreshSnapshot() }
        resume(slot, state, deadline: deadline, at: name.position.index, now: now)
    }

    /// The machine has this state, and continues with the log after `index`.
    mutating func resume(
        _ slot: GroupSlot, _ state: EngineState, deadline: GroupTime?, at index: LogIndex,
        now: Instant
    ) {
        groups[slot].restored(state, deadline: deadline, at: index, now: now)
        if haltsForKeyFunction(slot, at: index, now: now) { return }
        stampsApplied(slot, now: now)
        watchHandOver(slot, now: now)
        watchSplit(slot, now: now)
        campaignIfFirst(slot, now: now)
        if let finished = state.configuration.membership.finished {
            noteFinished(finished, slot)
        }
        queueApply(slot)
        if !groups[slot].reads.isEmpty { answerReads(slot) }
        considerCapture(slot)
        touch(slot)
    }

    mutating func restoreFailed(
        _ slot: GroupSlot, _ name: SnapshotName, _ failure: RestoreFailure, reason: String,
        now: Instant
    ) {
        guard !isFenced else { return }
        if pendingSplits.end(name) != nil {
            // A replica without a state gets one from its leader.
            effects.notices.append(.restoreFailed(slot: slot, reason: reason))
            return
        }
        guard groups.isLive(slot), groups[slot].restoring == name else { return }
        groups[slot].restoreEnded()
        guard groups[slot].snapshot?.name == name else { return restore(slot) }
        if failure == .damaged {
            stateLost(slot, reason: reason, now: now)
        } else {
            stateMissing(slot, failure, reason: reason, now: now)
        }
    }

    /// How long to wait before retrying a file that could not be read.
    private static let restorePause = Nanoseconds.seconds(2)

    /// The state is on disk but can't be used at the moment. The replica's log is complete, so it
    /// continues to vote and store entries, while a replica that has the state leads. An unreadable
    /// file is retried after a pause, and other failures after a restart.
    mutating func stateMissing(
        _ slot: GroupSlot, _ failure: RestoreFailure, reason: String, now: Instant
    ) {
        if groups[slot].restoreFailure != failure {
            rare.restoresFailed += 1
            effects.notices.append(.restoreFailed(slot: slot, reason: reason))
        }
        groups[slot].restoreFailed(failure, retry: now + Engine.restorePause)
        if failure == .refused { markIncompatible(slot) }
        dropReads(of: slot, .unavailable)
        dropSnapshotWaiters(of: slot, .unavailable)
        touch(slot)
    }

    /// Marks the replica as damaged, because both its state and the entries that led to it are
    /// lost. It takes no part in its group, even after restarts, until the leader replaces it.
    mutating func stateLost(_ slot: GroupSlot, reason: String, now: Instant) {
        rare.statesLost += 1
        effects.notices.append(.replicaDamaged(slot: slot, reason: reason))
        stopGroup(slot, now: now)
        groups[slot].stateLost()
        writeCheckpoint(of: slot, isReset: false)
        touch(slot)
        for index in links.peers.indices where links.peers[index].isReady {
            reportDamage(slot, to: index)
        }
        for child in awaitingChildren(of: slot) {
            stateLost(child, reason: "the group that it was split off is damaged", now: now)
        }
    }

    /// The groups that were split off this one, and have no state here until it replays the split.
    func awaitingChildren(of slot: GroupSlot) -> [GroupSlot] {
        pendingSplits.children.filter { $0.parent == groups[slot].id }
            .compactMap { groups.slot(of: $0.id) }
            .filter { groups[$0].isStateAwaited && !groups[$0].isDamaged }
    }

    // MARK: Removal

    /// Called when the group is removed from this node. `batch` contains the record of that.
    mutating func dropSnapshots(of slot: GroupSlot, after batch: UInt64, now: Instant) {
        dropFetches(of: slot, now: now)
        // The driver may have dropped the state machine already.
        effects.snapshotRestores.removeAll { $0.slot == slot && !$0.isOfPart }
        effects.machineJobs.removeAll {
            switch $0 {
            case .apply, .prepare, .fingerprint, .reportUnproven: false
            case .begin(let other), .open(let other, _), .digest(let other, _): other == slot
            }
        }
        groups[slot].abandonRestore()
        if let snapshot = groups[slot].snapshot { retire(snapshot, after: batch, now: now) }
        groups[slot].forgetSnapshot()
        let id = groups[slot].id
        snapshots.serves.removeAll(of: id)
    }

    mutating func tickSnapshots(now: Instant) {
        removeRetired(now: now)
        tickServes(now: now)
        tickFetches(now: now)
        tickBulk(now: now)
        tickPendingSplits(now: now)
        tickHandOvers(now: now)
    }

    /// When the next tick for snapshots is due.
    var snapshotDeadline: Instant {
        let rangeChanges = min(pendingSplits.deadline, handOvers.deadline)
        let transfers = min(serveDeadline, min(snapshots.fetches.deadline, rangeChanges))
        return min(
            transfers, min(snapshots.retired.deadline(upTo: log.completed), bulkDeadline))
    }
}
