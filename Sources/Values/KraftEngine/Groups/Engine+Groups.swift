import CKraftXXHash
import KraftRouting
import RaftCore

/// The life cycle of groups on this node: creating, opening, stopping and removing them.
///
/// A replica exists once the log records it. It is open once the application has provided its state
/// machine. A slot is a group's index in the engine's tables. An incarnation counts the groups that
/// have used one name.
extension Engine {
    /// Creates a group, or opens the one that the log holds under this name. In that case the state
    /// on disk takes precedence over `voters`. `token` completes when the group is durable.
    ///
    /// All nodes derive the same id from a name and its incarnation, so a group can be created on
    /// each of its voters without asking anyone.
    ///
    /// - Parameter name: The group's name.
    /// - Parameter voters: The group's first members.
    /// - Parameter deadline: The `nextDeadline` of the empty state machine.
    /// - Parameter token: Identifies the request in `Effects.completions`.
    /// - Parameter now: The driver's monotonic time.
    /// - Throws: `conflict` if the group is already open or this node was removed from it,
    ///   `badRequest` unless the voters are 1 to 16 distinct known nodes that include this one,
    ///   `unavailable` if the node's log has failed.
    package mutating func openGroup(
        _ name: GroupName, voters: [NodeID], deadline: GroupTime? = nil, token: RequestToken,
        now: Instant
    ) throws(KraftError) -> GroupSlot {
        try openGroup(
            name, voters: voters, machine: .onLoop, deadline: deadline, token: token, now: now)
    }

    package mutating func openGroup(
        _ name: GroupName, voters: [NodeID], machine: MachineKind, deadline: GroupTime?,
        token: RequestToken, now: Instant
    ) throws(KraftError) -> GroupSlot {
        guard !isFenced else { throw KraftError(.unavailable, "the node is fenced") }
        let isVouchedFor: Bool = groups.vouchedNames.remove(name) != nil && !links.roster.isShutOut
        if let slot = groups.slot(named: name) {
            guard !groups[slot].isOpened else {
                throw KraftError(.conflict, "group '\(name)' is open already", group: name)
            }
            guard !groups[slot].isLeaving else {
                throw KraftError(.conflict, "this node was removed from the group", group: name)
            }
            groups[slot].open(machine, deadline: deadline)
            complete(.local(token), .done(index: .zero, replyStart: 0, replyCount: 0))
            restore(slot)
            queueApply(slot)
            touch(slot)
            return slot
        }
        guard !QuorumRecovery.isDraft(name) else {
            throw KraftError(.badRequest, "group names that begin so are reserved", group: name)
        }
        let membership = try membership(voters, name)
        // A node that has lost data may have held this group before, and voted in it. Its replica
        // then starts as damaged, which keeps it from voting.
        let record = GroupRecord(
            name: name, incarnation: nextIncarnation(of: name), replica: .initial,
            base: membership, isDamaged: mayHaveForgotten && !isVouchedFor)
        let id = Engine.groupID(record)
        guard tombstones.formerReplica(of: id) == nil else {
            throw KraftError(
                .conflict,
                "this node was removed from the group; it comes back when it is added again",
                group: name)
        }
        guard groups.slot(of: id) == nil else {
            throw KraftError(
                .conflict, "the id of group '\(name)' collides with another group's", group: name)
        }
        let slot = create(id, record, now: now)
        groups[slot].open(machine, deadline: deadline)
        restore(slot)
        durability.wait(token, for: groups[slot].hardStateBatch)
        touch(slot)
        return slot
    }

    /// The caller knows that the next group that it creates with this name has never existed. Its replica
    /// then takes part at once, even if this node has lost data.
    package mutating func vouchForCreation(of name: GroupName) { groups.vouchedNames.insert(name) }

    /// The next group that is created with this name gets at least this incarnation.
    package mutating func raiseNextIncarnation(of name: GroupName, to least: UInt64) {
        guard least > nextIncarnation(of: name) else { return }
        tombstones.note(
            Tombstone(
                fact: .ended(name, incarnation: least - 1),
                need: tombstones[.name(name)]?.need ?? .name(name)), now: turnTime)
    }

    package func nextIncarnation(of name: GroupName) -> UInt64 {
        tombstones.endedIncarnation(of: name) + 1
    }

    /// Whether other nodes have removed the group, and have created another one with its name.
    package func isSuperseded(_ slot: GroupSlot) -> Bool { groups[slot].isSuperseded }

    /// Creates an empty replica. Nothing may be sent on its behalf before its creation is durable.
    mutating func create(_ id: GroupID, _ record: GroupRecord, now: Instant) -> GroupSlot {
        let slot = insert(
            RecoveredGroup(
                id: id, name: record.name, incarnation: record.incarnation,
                replica: record.replica, isWitness: record.isWitness, base: record.base,
                configurations: [.init(index: .zero, membership: record.base)],
                isDamaged: record.isDamaged, origin: record.origin),
            now: now)
        let (position, batch) = writeGroup(.groupCreated, record, id)
        groups[slot].metadataRecorded(at: position, in: batch)
        effects.notices.append(
            .groupCreated(slot: slot, name: record.name))
        return slot
    }

    /// All nodes derive the same id from a group's name, incarnation and first members. If two
    /// nodes are given different first members, their groups have different ids, and at most one of
    /// them has a quorum.
    static func groupID(_ record: GroupRecord) -> GroupID {
        var writer = ByteWriter()
        writer.writeString(record.name.string)
        for member in record.base.members { writer.write(member.node.rawValue) }
        if let origin = record.origin {
            writer.write(origin.parent.rawValue)
            writer.write(origin.index.rawValue)
        }
        return GroupID(
            writer.bytes.withUnsafeBytes {
                XXH64($0.baseAddress, $0.count, record.incarnation)
            })
    }

    /// The id of a group that is created with these voters; nil if these can't be its voters.
    package static func firstID(of name: GroupName, voters: [NodeID], incarnation: UInt64 = 1)
        -> GroupID?
    {
        Membership(voters: voters).map {
            groupID(GroupRecord(name: name, incarnation: incarnation, replica: .initial, base: $0))
        }
    }

    /// Whether a node is in the cluster, or may have been.
    package func isKnown(_ node: NodeID) -> Bool {
        node == configuration.node || links.peers.position(of: node) != nil
            || links.roster.mayHaveForgotten(node)
    }

    private func membership(
        _ voters: [NodeID], _ name: GroupName
    ) throws(KraftError) -> Membership {
        guard let membership = Membership(voters: voters) else {
            throw KraftError(
                .badRequest, "voters: 1 to \(Membership.memberLimit) distinct nodes", group: name)
        }
        for voter in membership.members {
            guard isKnown(voter.node) else {
                throw KraftError(
                    .badRequest, "voters: node \(voter.node) is not known", group: name)
            }
        }
        guard membership.position(of: configuration.node) != nil else {
            throw KraftError(.badRequest, "voters: this node is not among them", group: name)
        }
        return membership
    }

    /// Appends a record that creates or removes a group. Returns its position, and the batch with
    /// which it becomes durable.
    mutating func writeGroup(
        _ kind: RecordKind, _ record: GroupRecord, _ id: GroupID, mayExpire: Bool = false
    ) -> (position: LogPosition, batch: UInt64) {
        let payload = record.encoded
        let header = RecordHeader(
            kind: kind, payloadCount: payload.count, group: id, index: .zero, term: .zero,
            count: mayExpire ? 1 : 0)
        return log.append(header) { target in
            payload.withUnsafeBytes {
                target.copyMemory(from: $0.baseAddress!, byteCount: $0.count)
            }
        }
    }

    /// Adds a group. It votes and stores entries at once, but leads and applies only once it has
    /// been opened.
    mutating func insert(_ recovered: RecoveredGroup, now: Instant) -> GroupSlot {
        // In a damaged log, the snapshot's last entry may be missing.
        let position = recovered.snapshot?.name.position
        let isHeld = position.map { recovered.terms.term(at: $0.index) == $0.term } ?? false
        let beginning = groups.beginning(recovered.base, recovered.origin)
        var raft = Raft(
            replica: Replica(configuration.node, recovered.replica),
            configurations: beginning.sharing(recovered.configurations),
            hardState: recovered.hardState,
            log: recovered.terms, snapshot: isHeld ? position : nil,
            options: raftOptions, seed: dice.next(),
            isWitness: recovered.isWitness, votesHeldUntil: bootEpochs.votesHeldUntil, now: now)
        raft.isReluctant = disk.isBurdened
        // Opening the group applies what is committed, so the effects aren't needed.
        var unused = RaftEffects()
        if !recovered.isDamaged { _ = raft.hadCommitted(recovered.commit, effects: &unused) }
        if raft.commitIndex > raft.snapshot.index {
            recoveredCommits[recovered.id] = raft.commitIndex
        }
        let slot = groups.insert(
            Group(recovered, raft, beginning, serial: groups.nextSerial(), now: now))
        schedule.add(slot)
        if let baseline = recovered.baseline { replays[slot].baseline = baseline }
        if let mark = recovered.expiryMark { replays[slot].expiryMark = mark }
        if groups[slot].isUnborn { groups[slot].setRepairTimer(to: now + damageReportPause) }
        return slot
    }

    package func slot(of name: GroupName) -> GroupSlot? {
        groups.slot(named: name)
    }

    package func slot(of id: GroupID) -> GroupSlot? {
        groups.slot(of: id)
    }

    /// Whether a group of this name was removed from this node for good, or recovered here. Opening
    /// the name without a replica would make another, empty group.
    package func hasEnded(_ name: GroupName) -> Bool { tombstones.endedIncarnation(of: name) > 0 }

    /// Whether this node knows of no replica that it has or had of a group with these first voters.
    package func hasNeverHeld(_ name: GroupName, voters: [NodeID]) -> Bool {
        guard slot(of: name) == nil, !hasEnded(name) else { return false }
        guard let id = Engine.firstID(of: name, voters: voters) else { return true }
        return tombstones.formerReplica(of: id) == nil
    }

    /// All groups of the node, ascending.
    package var slots: [GroupSlot] {
        groups.slots.filter { groups.isLive($0) }
    }

    package var groupCount: Int { groups.liveCount }

    /// The groups with this `GroupName.stem`, or with this name.
    package func slots(namedAfter stem: String) -> [GroupSlot] {
        guard let slot = GroupName(stem).flatMap({ slot(of: $0) }) else {
            return groups.slots(withStem: stem)
        }
        return [slot] + groups.slots(withStem: stem)
    }

    package func names(after stem: String) -> [GroupName] {
        slots(namedAfter: stem).map { name(of: $0) }
    }

    /// The groups whose status may have changed since the last call, and the names of those that were removed.
    /// The first call returns all groups.
    package mutating func takeChangedGroups() -> (slots: [GroupSlot], removed: [GroupName]) {
        groups.takeUnobserved()
    }

    /// The replicas that don't run, and the users' groups that none of these nodes leads. After the
    /// first call, it visits only the groups that have changed.
    ///
    /// - Returns: Also whether the node has any other group of a user.
    package mutating func unservedGroups(leaders: [NodeID]) -> (
        slots: [GroupSlot], servesOthers: Bool
    ) {
        groups.unserved(by: leaders)
    }

    // MARK: Stop, start, remove

    /// Stops a group on this node: it doesn't lead, vote, store or apply until it is started again.
    /// Waiting requests are refused, or end with an unknown outcome.
    package mutating func stopGroup(_ slot: GroupSlot, now: Instant) {
        guard groups.isLive(slot), !groups[slot].isStopped else { return }
        groups[slot].raft.stepDown(now: now, effects: &raftEffects)
        absorb(slot, now: now)
        dropWaiting(of: slot, .groupStopped)
        groups[slot].stop()
    }

    /// Starts a stopped group. A group that had stopped serving because another group has its name
    /// serves again, unless the other group still exists. A group whose state machine has trapped
    /// applies the same command again.
    package mutating func startGroup(_ slot: GroupSlot, now: Instant) {
        guard groups.isLive(slot) else { return }
        groups[slot].forgetDivision()
        resumeTrapped(slot)
        guard groups[slot].isStopped, !groups[slot].isDamaged else { return }
        groups[slot].start()
        // The leader may have changed in the meantime, but the old leader's lease still binds this
        // node.
        let leader = groups[slot].raft.leader
        suspectLeader(of: slot, after: configuration.timing.electionTimeout, now: now)
        // The old leader must learn that this replica no longer follows it. That must arrive on
        // this connection before any heartbeat that the leader could count towards its lease.
        if leader != configuration.node { inquire(slot, at: leader) }
        queueApply(slot)
        touch(slot)
    }

    /// Removes a group from this node. A tombstone stays while any node needs it, so that the next
    /// group of this name gets a higher incarnation. `token` completes when the tombstone is durable, but the slot is
    /// invalid at once. Refused with `conflict` if `mayRemove` is false.
    package mutating func removeGroup(_ slot: GroupSlot, token: RequestToken, now: Instant) {
        removeGroup(slot, isReplaced: false, token: token, now: now)
    }

    package mutating func removeGroup(
        _ slot: GroupSlot, isReplaced: Bool, token: RequestToken, now: Instant
    ) {
        precondition(groups.isLive(slot), "removes a group that doesn't exist")
        guard !isFenced else { return refuse(.local(token), .nodeStopped) }
        guard mayRemove(slot, isReplaced: isReplaced) else {
            return refuse(.local(token), .conflict)
        }
        durability.wait(token, for: discard(slot, isFormerMember: false, now: now))
    }

    /// Gives up a replica as a former member does. This node can't found its group again, but may be
    /// added to another group of this name. `token` completes when that is durable.
    package mutating func withdraw(_ slot: GroupSlot, token: RequestToken, now: Instant) {
        guard !isFenced else { return refuse(.local(token), .nodeStopped) }
        guard !groups[slot].isApplying else { return refuse(.local(token), .conflict) }
        durability.wait(token, for: discard(slot, isFormerMember: true, now: now))
    }

    /// Removes a replica for good; returns the batch that records it.
    mutating func discard(_ slot: GroupSlot, isFormerMember: Bool, now: Instant) -> UInt64 {
        stopGroup(slot, now: now)
        dropWaiting(of: slot, .groupStopped)
        var record = groups[slot].record
        record.isFormerMember = isFormerMember
        let id: GroupID = groups[slot].id
        let mayExpire: Bool = !configuration.firstGroups.contains(record.name)
        for tombstone in record.tombstones(of: id, mayExpire: mayExpire) {
            tombstones.note(tombstone, now: now)
        }
        if isFormerMember {
            tombstones.note(
                Tombstone(fact: .changes(record.name, groups[slot].endedChanges)), now: now)
        }
        let batch = writeGroup(.groupRemoved, record, id, mayExpire: mayExpire).batch
        lastRemovalBatch = batch
        recoveredCommits[id] = nil
        dropSnapshots(of: slot, after: batch, now: now)
        groups.remove(slot)
        schedule.remove(slot)
        batching.remove(slot)
        readers.remove(slot)
        replays.remove(slot)
        comparisonRequests.remove(slot)
        snapshots.remove(slot)
        reclaim.groupReleased()
        effects.notices.append(
            .groupRemoved(slot: slot, name: record.name, id: id, isFormerMember: isFormerMember))
        // A node without peers has no beats that would get here.
        if links.members.isEmpty { reviewTombstones(now: now) }
        return batch
    }

    var hasRemovedGroups: Bool { tombstones.count > 0 || links.roster.horizon.hasForgottenGroups }
}
