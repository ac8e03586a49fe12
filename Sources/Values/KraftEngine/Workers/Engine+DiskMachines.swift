import KraftRouting
import RaftCore

/// Support for state machines that keep their state in their own folder on disk, for example in an
/// embedded database. See docs/decisions/0051-machines-on-disk.md.
///
/// Where another machine would write a snapshot, such a machine *persists*: it makes its state
/// durable together with a `DiskCheckpoint` from the engine. The log then names a *stub*, a
/// snapshot without data which says that the folder has at least this state. A stub never leaves
/// the node. A follower that needs the state gets a *copy*, which is an ordinary snapshot.
extension Engine {
    // MARK: Opening

    /// Has the machine open its folder. Without a snapshot the machine starts empty, because the
    /// log holds all entries and the folder may be left from an earlier group.
    mutating func openFolder(_ slot: GroupSlot) {
        groups[slot].folderOpened()
        guard let name = groups[slot].snapshot?.name else {
            return effects.machineJobs.append(.begin(slot))
        }
        groups[slot].restoreBegan(from: name)
        effects.machineJobs.append(.open(slot, name))
    }

    /// The machine has opened its folder, and found the checkpoint `found` there. Returns whether
    /// it continues with that state. Otherwise it is restored from the snapshot, or fails if the
    /// snapshot is only a stub.
    @discardableResult
    package mutating func opened(
        _ slot: GroupSlot, _ name: SnapshotName, _ found: DiskCheckpoint?, deadline: GroupTime?,
        now: Instant
    ) -> Bool {
        guard !isFenced, groups.isLive(slot), groups[slot].restoring == name else { return false }
        groups[slot].restoreEnded()
        guard let snapshot = groups[slot].snapshot?.name else { return false }
        if let found, let state = state(in: found, of: slot, atLeast: snapshot) {
            if groups[slot].raft.hadCommitted(found.index, effects: &raftEffects) {
                absorb(slot, now: now)
            }
            resume(slot, state, deadline: deadline, at: found.index, now: now)
            return true
        }
        guard snapshot.isStub else {
            // The baseline may be relative to a checkpoint that is lost.
            forgetReplay(of: slot)
            restore(slot)
            return false
        }
        let what = found.map { "a state at entry \($0.index) that isn't this log's" } ?? "no state"
        let reason = "its folder has \(what), but had the one at \(snapshot.position.index)"
        machineFailed(slot, reason: reason, now: now)
        return false
    }

    /// The engine's state in a checkpoint. Nil unless the checkpoint was made at an entry of this
    /// group's log, at or after `snapshot`.
    private func state(
        in checkpoint: DiskCheckpoint, of slot: GroupSlot, atLeast snapshot: SnapshotName
    ) -> EngineState? {
        checkpoint.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let id = try? reader.read(UInt64.self), let position = try? reader.readPosition(),
                position.index == checkpoint.index, position.index >= snapshot.position.index,
                groups[slot].raft.log.term(at: position.index) == position.term,
                // A stub vouches for the folder, even if the group has got another id in a
                // recovery.
                snapshot.isStub || id == groups[slot].id.rawValue,
                let state = try? EngineState(from: &reader, at: position),
                state.name == groups[slot].name
            else { return nil }
            return state
        }
    }

    // MARK: Persisting

    /// Whether a restart could continue from the machine's present state: all applied entries are
    /// durable, and no split may have to be replayed. True for machines in memory.
    func mayPersist(_ slot: GroupSlot) -> Bool {
        guard groups[slot].machine == .onDisk else { return true }
        let id: GroupID = id(of: slot)
        return groups[slot].isStateCoveredByLog(completed: log.completed)
            && !pendingSplits.children.contains { $0.parent == id }
    }

    /// Writes a checkpoint record, and delays persisting until it is durable. A machine that has
    /// persisted never replays its last split, so the log must first record that the child group
    /// doesn't need a replay.
    mutating func persistLater(_ slot: GroupSlot) {
        guard groups[slot].machine == .onDisk else { return }
        let batch = writeCheckpoint(of: slot, isReset: false)
        groups[slot].allowPersisting(after: batch)
        durability.wait(.init(batch: batch, slot: slot, serial: groups[slot].serial, last: .zero))
    }

    /// What the machine must persist before a snapshot of it is taken now. Nil for machines in
    /// memory.
    package func diskCheckpoint(of slot: GroupSlot) -> DiskCheckpoint? {
        guard let position = groups[slot].persistedPosition else { return nil }
        var writer = ByteWriter()
        writer.write(groups[slot].id.rawValue)
        writer.write(position: position)
        appliedState(of: slot).encode(into: &writer)
        return DiskCheckpoint(index: position.index, bytes: writer.bytes)
    }

    /// Like `diskCheckpoint`, if the machine is idle at this index and may persist.
    package func diskCheckpoint(of slot: GroupSlot, at index: LogIndex) -> DiskCheckpoint? {
        guard mayApply(slot), appliedIndex(of: slot) == index, mayPersist(slot) else { return nil }
        return diskCheckpoint(of: slot)
    }

    /// Has the machine persist soon, whatever the group's snapshot policy says.
    package mutating func requestCheckpoint(of slot: GroupSlot) {
        groups[slot].requestSnapshotToFreeLog()
        considerCapture(slot)
        touch(slot)
    }

    // MARK: Copies

    /// Requests a copy, because a follower needs the state and the newest snapshot is a stub. Raft
    /// will offer the follower a snapshot again.
    mutating func copyState(of slot: GroupSlot, for node: NodeID) {
        guard !snapshots.serves.isServing(node, in: groups[slot].id, now: turnTime) else { return }
        groups[slot].raft.snapshotMoves(to: node, now: turnTime)
        guard groups[slot].requestStateCopy() else { return }
        considerCapture(slot)
        touch(slot)
    }

    /// Delays the next stub, which would replace the copy, so that the follower can begin to fetch.
    mutating func keepCopy(of slot: GroupSlot, now: Instant) {
        groups[slot].postponeCapture(until: now + damageReportPause + damageReportPause)
        noteDeadline(groups[slot].nextCapture, slot)
    }

    /// Keeps the copy longer, because the follower may be queued behind its other fetches.
    mutating func copyOffered(of slot: GroupSlot, to node: NodeID) {
        guard groups[slot].mayKeepCopy(for: configuration.snapshots.retention, now: turnTime),
            !snapshots.serves.isServing(node, in: id(of: slot), now: turnTime)
        else { return }
        keepCopy(of: slot, now: turnTime)
    }

    // MARK: Failing

    /// The machine's disk has failed. Its replica still votes and stores entries, until it is
    /// replaced or its node restarts.
    package mutating func machineFailed(_ slot: GroupSlot, reason: String, now: Instant) {
        guard !isFenced, groups.isLive(slot), !groups[slot].isDamaged else { return }
        groups[slot].restoreEnded()
        forgetWork(of: slot)
        guard groups[slot].restoreFailure != .damaged else { return }
        stateMissing(slot, .damaged, reason: reason, now: now)
        stepDown(slot, now: now)
        settleProposals(slot, upTo: groups[slot].raft.commitIndex)
        postponeReplacement(of: slot, now: now)
        // Groups that wait for this one to replay a split fail too. Their states aren't lost,
        // because the folder may open after a restart. But this replica is kept for their sake, so
        // they must be replaced first.
        for child in awaitingChildren(of: slot) {
            let reason = "the group that it was split off has failed: \(reason)"
            machineFailed(child, reason: reason, now: now)
        }
    }

    /// Reports the replica as damaged, so that its leader replaces it. The replica votes until
    /// then, because it may not know of a change that makes the group depend on it. A restart
    /// withdraws the report.
    mutating func askForReplacement(_ slot: GroupSlot, now: Instant) {
        postponeReplacement(of: slot, now: now)
        // While a split-off child needs this replica, its repair couldn't end, and would hold up
        // the child's repair.
        guard !keepsForChild(slot), !delaysReplacement(of: slot, now: now) else { return }
        var others = aliveMembers(of: slot)
        let (membership, leader) = (groups[slot].raft.membership, groups[slot].raft.leader)
        if let own = membership.position(of: configuration.node) { others.remove(own) }
        guard leader != configuration.node, links.peers.isAlive(leader), membership.isQuorum(others)
        else { return }
        for index in links.peers.indices where links.peers[index].isReady {
            reportDamage(slot, to: index)
        }
    }

    /// Staggers the timers by member, so that replicas that fail together ask one after the other.
    private mutating func postponeReplacement(of slot: GroupSlot, now: Instant) {
        let position = groups[slot].raft.membership.position(of: configuration.node) ?? 0
        groups[slot].setRepairTimer(to: now + .seconds(2 * UInt64(1 + position)))
    }

    // MARK: Removing

    /// Whether all removals of groups are durable. Their folders must be kept until then.
    package var areRemovalsDurable: Bool { !isFenced && lastRemovalBatch <= log.completed }

    /// The random id with which all parts of the data folder are marked.
    package var storeID: UInt64 { bootEpochs.record.store }

    /// Whether the log relies on the folder of a machine on disk.
    package var hasStubs: Bool {
        slots.contains { groups[$0].snapshot?.name.isStub == true }
    }

    /// Whether the log knows all groups whose states this node has.
    package var knowsItsGroups: Bool { !mayHaveForgotten && !slots.isEmpty }
}

extension SnapshotName {
    /// The high 40 bits of a stub's nonce. The other 24 bits are random.
    private static let stubMark: UInt64 = 0x5b_57ab_d15c

    /// Whether the state is in the folder of a machine on disk instead.
    package var isStub: Bool { nonce >> 24 == SnapshotName.stubMark }

    static func stubNonce(_ random: UInt64) -> UInt64 { stubMark << 24 | random >> 40 }
}

extension DiskCheckpoint {
    /// The group and the entry at which `Engine.diskCheckpoint` has made it.
    package var origin: (group: GroupID, position: EntryPosition)? {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try? (GroupID(reader.read(UInt64.self)), reader.readPosition())
        }
    }
}
