import KraftRouting
import RaftCore

/// Key ownership and splits. `Descriptor` has the rules, and this extension proposes and applies
/// the log entries ("orders", see `RangeOrder`). A part is a set of key ranges. A group's epoch
/// rises whenever its keys change, like a region's epoch in TiKV.
///
/// A split is one entry in the parent group's log. Each replica that applies the entry takes the
/// part out of its state machine. That part is the first state of the child group's replica on the
/// same node, so no data crosses the network. The child serves at once, while its first snapshot is
/// being written. Until that snapshot is durable, a restart repeats the split from the parent's
/// log. A witness applies nothing, so the child's other replicas invite it.
///
/// A `safe` entry in the parent's log ends the split, once a majority has the child's first state.
/// The parent can't split again or give keys away before then.
extension Engine {
    // MARK: Orders

    /// Makes a group track the keys that it owns. From then on, the group refuses requests that
    /// don't name the epoch at which they were routed. Changes nothing if the group already owns
    /// exactly `part`.
    ///
    /// Refused with `staleRoute` if the group isn't at `epoch`, and with `badChange` if it owns
    /// other keys.
    ///
    /// - Parameter least: The group continues at this epoch, if that is later than `epoch`. Such a
    ///   jump is refused with `conflict` during a hand-over (a transfer of keys
    ///   between two existing groups).
    package mutating func own(
        _ part: KeyPart, _ slot: GroupSlot, at epoch: Epoch, atLeast least: Epoch = .first,
        token: RequestToken, deadline: Instant, now: Instant
    ) {
        guard least > epoch else {
            return order(.own(part, at: epoch), slot, .local(token), deadline: deadline)
        }
        order(.raise(part, at: epoch, to: least), slot, .local(token), deadline: deadline)
    }

    /// Splits a group. A new group gets the keys in `part`, with the same members and sessions.
    /// Both groups continue at the next epoch.
    ///
    /// Refused with:
    /// - `staleRoute` if the group isn't at `epoch`.
    /// - `badChange` if the group doesn't own the part, or owns nothing else.
    /// - `conflict` if the name is in use, the last split isn't over, or the members are being
    ///   changed.
    package mutating func split(
        _ part: KeyPart, off slot: GroupSlot, into name: GroupName, at epoch: Epoch,
        token: RequestToken, deadline: Instant, now: Instant
    ) {
        guard groups.slot(named: name) == nil, !QuorumRecovery.isDraft(name) else {
            return refuse(.local(token), .conflict)
        }
        let incarnation = tombstones.endedIncarnation(of: name) + 1
        let split: RangeOrder = groups[slot].split(
            part, into: name, incarnation: incarnation, at: epoch)
        order(split, slot, .local(token), deadline: deadline)
    }

    /// Proposes an order to the group's log. `origin` gets the outcome.
    mutating func order(
        _ order: RangeOrder, _ slot: GroupSlot, _ origin: Origin, deadline: Instant
    ) {
        var writer = ByteWriter()
        order.encode(into: &writer)
        writer.bytes.withUnsafeBytes {
            take(slot, .keyRange, $0, route: 0, origin: origin, deadline: deadline)
        }
    }

    // MARK: Applying

    /// Applies an entry that holds a `RangeOrder`, and answers its proposer. Returns what the state
    /// machine has to do, if anything.
    mutating func applyRangeOrder(
        _ slot: GroupSlot, _ index: LogIndex, _ payload: UnsafeRawBufferPointer
    ) -> ApplyWork.Division? {
        guard let order = RangeOrder.decode(payload) else {
            preconditionFailure("a shape that was let into the log can't be read")
        }
        do throws(Descriptor.Rejection) {
            var reply: [UInt8] = []
            let before = groups[slot].keyRange
            let refusal = handOvers.refusal(of: groups[slot].id)
            let work = try perform(order, slot, index, reply: &reply)
            if let origin = takePending(slot, at: index) {
                // Only the leader that appended the entry has a pending request for it.
                let change = KeyChange(
                    order, before: before, hasAbsorbed: work != nil, refusal: refusal)
                if let change {
                    effects.notices.append(.keysChanged(slot: slot, change))
                }
                let start = effects.replyBytes.count
                effects.replyBytes.write(raw: reply)
                complete(origin, .done(index: index, replyStart: start, replyCount: reply.count))
            }
            return work
        } catch {
            switch error {
            case .stale: refusePending(slot, at: index, .staleRoute)
            case .busy: refusePending(slot, at: index, .conflict)
            case .notOwned: refusePending(slot, at: index, .badChange)
            }
            return nil
        }
    }

    private mutating func perform(
        _ order: RangeOrder, _ slot: GroupSlot, _ index: LogIndex, reply: inout [UInt8]
    ) throws(Descriptor.Rejection) -> ApplyWork.Division? {
        try groups[slot].checkMove(by: order)
        switch order {
        case .restore(let order): return try applyRestore(order, slot, index).map { .exchange($0) }
        case .confine, .audit, .auditFootprints, .auditPartitions, .auditPositions, .keepNamedTimes:
            groups[slot].restrict(by: order)
        case .jump(let time, let milliseconds):
            var expiredCount: UInt64 = 0
            defer { rare.sessionsExpired += expiredCount }
            return groups[slot].applyJump(
                to: time, milliseconds: milliseconds, expiredCount: &expiredCount
            ).map { .exchange($0) }
        case .skip(let time):
            groups[slot].rules.skipVersions(upTo: time, at: index)
            return .exchange(.skipIdentifiers(upTo: time))
        case .reassign(let part, let epoch, let later):
            return try reassign(slot, part, at: epoch, to: later).map { .exchange($0) }
        case .own(let part, let epoch): try groups[slot].own(part, at: epoch)
        case .raise(let part, let epoch, let later):
            try groups[slot].raise(part, at: epoch, to: later)
        case .split(let part, let parent, let name, let incarnation, let epoch, let keepsKinds):
            return .split(
                try split(
                    slot, index, part, of: parent, into: (name, incarnation), at: epoch,
                    keepsKinds: keepsKinds))
        case .safe(let child):
            // After a quorum recovery the child has two ids, and the entry may name either.
            let split = pendingSplits.splits.first {
                $0.parent == groups[slot].id && $0.here == child
            }
            groups[slot].endSplit(of: split?.child ?? child)
        case .give(let part, let giver, let receiver, let receiverEpoch, let epoch):
            return .exchange(
                try give(
                    slot, index, part, of: giver, to: receiver, at: receiverEpoch, from: epoch))
        case .piece(let number, let bytes, let id, let stream, let epoch):
            let count = try stagePiece(
                slot, number, bytes, of: id, stream: stream, at: epoch)
            reply = HandOvers.Answer.reply(.staged, pieceCount: count)
        case .absorb(let absorption):
            let (answer, exchange) = try absorb(slot, index, absorption)
            reply = HandOvers.Answer.reply(answer)
            return exchange.map { .exchange($0) }
        case .decline(let id, let epoch):
            reply = HandOvers.Answer.reply(try groups[slot].decline(id, at: epoch))
        case .retireGivers(let epoch): try groups[slot].retireGivers(at: epoch)
        case .settle(let id, let settlement):
            return settle(slot, id, settlement).map { .exchange($0) }
        }
        return nil
    }

    /// Applies a committed split: the parent gives up the part, and the child's replica is created
    /// here if this node needs it.
    private mutating func split(
        _ slot: GroupSlot, _ index: LogIndex, _ part: KeyPart, of parent: GroupID,
        into new: (name: GroupName, incarnation: UInt64), at epoch: Epoch, keepsKinds: Bool
    ) throws(Descriptor.Rejection) -> ApplyWork.Parting {
        guard var keyRange = groups[slot].keyRange, keyRange.descriptor.owned != part else {
            throw .notOwned
        }
        let membership = groups[slot].raft.configuration(at: index).membership
        guard keyRange.child == nil, let members = membership.forChild(keepsKinds: keepsKinds)
        else { throw .busy }
        let rules: GroupRules = groups[slot].rules
        let forgetsLinks: Bool = rules.auditLevel >= .partitions && !rules.partitionKey.isDeclared
        let owned: KeyPart? = forgetsLinks ? keyRange.descriptor.owned : nil
        let descriptor = try keyRange.descriptor.split(off: part, at: epoch)
        let record = GroupRecord(
            name: new.name, incarnation: new.incarnation, replica: .initial, base: members,
            origin: GroupOrigin(parent: parent, index: index))
        let id = Engine.groupID(record)
        let child = knownChild(record) ?? id
        (keyRange.child, keyRange.isChildSafe) = (id, false)
        keyRange.staged = []
        groups[slot].reshaped(keyRange)
        withdrawReads(slot)
        rare.splits += 1
        pendingSplits.watch(
            .init(parent: groups[slot].id, child: id, here: child, index: index), now: turnTime)
        updateNodeDeadline()
        var name: SnapshotName?
        if membership.position(of: groups[slot].raft.replica) != nil,
            needsFirstState(child, record, now: turnTime)
        {
            var first = KeyRangeState(descriptor: descriptor)
            // A repeated restore must see that these keys were already loaded from the backup.
            first.restoration = keyRange.restoration
            let state = EngineState(
                name: record.name, incarnation: record.incarnation, epoch: descriptor.epoch,
                time: groups[slot].time,
                configuration: .init(index: .zero, membership: firstMembers(of: child) ?? members),
                sessions: groups[slot].sessions?.table, keyRange: first, rules: rules)
            name = deliverFirstState(child, index, state, slot)
        }
        return ApplyWork.Parting(part: part, child: child, name: name, owned: owned)
    }

    private func firstMembers(of child: GroupID) -> Membership? {
        groups.slot(of: child).map { groups[$0].base }
    }

    /// The id of the child, if it is already on this node. The id depends on the child's first
    /// members, and a parent that was recovered from one replica no longer knows those members.
    private func knownChild(_ record: GroupRecord) -> GroupID? {
        guard let slot = groups.slot(named: record.name),
            groups[slot].beginning.origin == record.origin,
            groups[slot].incarnation == record.incarnation
        else { return nil }
        return groups[slot].id
    }

    /// Whether this node needs the first state of a child. Creates the child's replica if
    /// necessary.
    private mutating func needsFirstState(
        _ child: GroupID, _ record: GroupRecord, now: Instant
    ) -> Bool {
        // The child was removed from this node. A restart has repeated the split.
        guard tombstones.formerReplica(of: child) == nil else { return false }
        if let slot = groups.slot(of: child) {
            return (groups[slot].isUnborn || groups[slot].isStateAwaited)
                && !groups[slot].isDamaged && !groups[slot].isLeaving
                && !pendingSplits.isUnderWay(child)
        }
        if groups.slot(named: record.name) != nil {
            // Another group has taken the name in the meantime. The child runs on other nodes, and
            // comes to this node when that group is gone.
            rare.childrenHomeless += 1
            effects.notices.append(.nameTaken(record.name))
            return false
        }
        // The child is new here. If this node had lost the child, the parent would be damaged too.
        touch(create(child, record, now: now))
        return true
    }

    /// Asks the driver to restore the child's state machine from the part that is split off.
    /// Returns the name under which the driver keeps that part until then.
    private mutating func deliverFirstState(
        _ child: GroupID, _ index: LogIndex, _ state: EngineState, _ slot: GroupSlot
    ) -> SnapshotName? {
        // A baseline after a split means that other replicas have the child's state.
        guard !isUnchecked(slot), let childSlot = groups.slot(of: child) else { return nil }
        let position = EntryPosition(index: index, term: .zero)
        let name = SnapshotName(group: child, position: position, nonce: dice.next())
        pendingSplits.begin(.init(name: name, state: state))
        pendingSplits.watch(.init(id: child, parent: groups[slot].id), now: turnTime)
        effects.snapshotRestores.append(
            SnapshotRestore(slot: childSlot, name: name, isOfPart: true))
        return name
    }

    // MARK: Pending splits

    /// The child's state machine has its first state, and the child serves from now on. Until a
    /// snapshot is durable, a restart must rebuild that state.
    mutating func begin(_ split: PendingSplits.PendingSplit, deadline: GroupTime?, now: Instant) {
        // The child may have been removed meanwhile.
        guard let slot = groups.slot(of: split.name.group), groups[slot].isOpened,
            !groups[slot].isLeaving, !groups[slot].isDamaged
        else { return }
        let position = split.name.position
        if groups[slot].isUnborn {
            rare.splitsBegun += 1
            groups[slot].raft.begin(now: now)
            let result = groups[slot].raft.install(
                position, split.state.configuration, now: now, effects: &raftEffects)
            precondition(result == .reset, "a group has entries without its first state")
            restartLog(slot, after: position)
            absorb(slot, now: now)
        } else {
            rare.splitsRepeated += 1
        }
        groups[slot].requireFreshSnapshot()
        resume(slot, split.state, deadline: deadline, at: position.index, now: now)
    }

    /// Whether this replica's log is the only local source of a child's state, because the child
    /// has no snapshot here yet.
    ///
    /// While that is so, this replica takes and installs no snapshot, and stays on the node.
    /// Whatever the child acknowledges can therefore be restored from the node's own disk.
    func keepsForChild(_ slot: GroupSlot) -> Bool {
        guard !pendingSplits.children.isEmpty, !groups[slot].isDamaged else { return false }
        let id = groups[slot].id
        return pendingSplits.children.contains { $0.parent == id && isUnsaved($0.id) }
    }

    private func isUnsaved(_ child: GroupID) -> Bool {
        guard let slot = groups.slot(of: child), !groups[slot].isDamaged else { return false }
        return groups[slot].isUnsaved || pendingSplits.isUnderWay(child)
    }

    /// Finds the children whose states were only in memory when the node stopped. Their parents
    /// apply the splits again.
    mutating func awaitFirstStates(now: Instant) {
        for slot in groups.slots where groups.isLive(slot) && groups[slot].isStateAwaited {
            guard let origin = groups[slot].beginning.origin, !groups[slot].isDamaged else {
                continue
            }
            pendingSplits.watch(.init(id: groups[slot].id, parent: origin.parent), now: now)
            // A parent that was recovered from one replica has another id.
            guard let parent = groups.slot(of: origin.parent) else { continue }
            guard !groups[parent].isDamaged,
                groups[parent].raft.hadCommitted(origin.index, effects: &raftEffects)
            else {
                stateLost(slot, reason: "the group that it was split off is damaged", now: now)
                continue
            }
            absorb(parent, now: now)
        }
    }

    /// Resumes tracking a group's unfinished split, if it has one, after its state was restored
    /// from a snapshot.
    mutating func watchSplit(_ slot: GroupSlot, now: Instant) {
        guard let child = groups[slot].keyRange?.child else { return }
        pendingSplits.watch(
            .init(parent: groups[slot].id, child: child, here: child, index: .zero), now: now)
        updateNodeDeadline()
    }

    /// Lets parents take snapshots again once their children's states are durable, and proposes the
    /// `safe` entries that are due.
    mutating func tickPendingSplits(now: Instant) {
        guard pendingSplits.deadline <= now else { return }
        for child in pendingSplits.children where !isUnsaved(child.id) {
            pendingSplits.forget(child)
            guard let parent = groups.slot(of: child.parent) else { continue }
            persistLater(parent)
            considerCapture(parent)
            touch(parent)
        }
        for split in pendingSplits.splits {
            guard let parent = groups.slot(of: split.parent),
                let keyRange = groups[parent].keyRange, keyRange.child == split.child
            else {
                pendingSplits.forget(split)
                continue
            }
            let isKnown = keyRange.isChildSafe
            guard split.nextCheck <= now, isKnown || isSafe(split) else { continue }
            if !isKnown {
                groups[parent].markChildSafe()
                considerCapture(parent)
                touch(parent)
            }
            pendingSplits.postpone(split, until: now + Engine.safetyPause)
            // A replica that can't apply the entry would repeat it without end. Each repeat would
            // also outdate a snapshot that is being fetched.
            guard groups[parent].hasMachineState, !isFetching(parent) else { continue }
            order(
                .safe(child: split.child), parent, .engine,
                deadline: now + Engine.safetyPause)
        }
        pendingSplits.updateDeadline(now: now)
    }

    /// How long to wait for the entry that ends a split before proposing it again.
    private static let safetyPause = Nanoseconds.seconds(1)

    /// Whether the group may be removed from this node.
    ///
    /// The group must stay until a majority has the first state of its latest child, because any
    /// replica may have to repeat the split. It must also stay while keys move to or from another
    /// group, because that group waits for this one.
    package func mayRemove(_ slot: GroupSlot) -> Bool { mayRemove(slot, isReplaced: false) }

    /// Like `mayRemove(_:)`, for a caller that may know that the group is obsolete.
    ///
    /// - `isReplaced`: another group has taken this group's name or keys, or the keyspace is
    ///   deleted. No group then waits for this group's splits and hand-overs, even if this replica
    ///   can never learn how they end.
    package func mayRemove(_ slot: GroupSlot, isReplaced: Bool) -> Bool {
        guard !keepsForChild(slot) else { return false }
        guard let keyRange = groups[slot].keyRange, !isReplaced else { return true }
        let id = groups[slot].id
        for handOver in handOvers.all {
            guard let giver = groups.slot(of: handOver.giver),
                let outgoing = groups[giver].keyRange?.descriptor.outgoing
            else { continue }
            if receiver(of: outgoing, from: handOver.giver) == id { return false }
        }
        return keyRange.child == nil && keyRange.descriptor.outgoing == nil
            && keyRange.descriptor.incoming == nil
    }

    /// The keys that the group owns, and its epoch. Nil if it doesn't keep track of them.
    package func owned(_ slot: GroupSlot) -> (part: KeyPart, epoch: Epoch)? {
        groups[slot].keyRange.map {
            (checks.withFunction($0.descriptor.owned, slot), $0.descriptor.epoch)
        }
    }

    /// Whether the group serves a request that was routed at the epoch `route`, which is nil for a
    /// request without a router. For reads that don't go through the engine.
    package func serves(_ route: Epoch?, _ slot: GroupSlot) -> Bool {
        groups[slot].routes.contains(route?.rawValue ?? 0)
    }

    /// Whether a majority is known to have the child's first state on disk, as a snapshot or in the
    /// parent's log (see `keepsForChild`).
    ///
    /// A committed entry of the child proves this, because a replica without the first state
    /// acknowledges nothing. A child that was removed no longer needs its first state.
    private func isSafe(_ split: PendingSplits.Split) -> Bool {
        guard let child = groups.slot(of: split.here) else {
            return tombstones.formerReplica(of: split.here) != nil
        }
        return groups[child].raft.commitIndex > split.index
    }

    /// Called when a child has its first state here. If this node leads the parent, it campaigns
    /// for the child at once, so that the keys are soon served again.
    mutating func campaignIfFirst(_ slot: GroupSlot, now: Instant) {
        guard let origin = groups[slot].beginning.origin,
            groups[slot].appliedIndex == origin.index, groups[slot].raft.leader.isNone,
            let parent = groups.slot(of: origin.parent), groups[parent].raft.isLeader
        else { return }
        _ = forceElection(slot, now: now)
    }
}

extension Group {
    /// The order that splits this group.
    fileprivate func split(
        _ part: KeyPart, into name: GroupName, incarnation: UInt64, at epoch: Epoch
    ) -> RangeOrder {
        .split(
            part, of: id, to: name, incarnation: incarnation, at: epoch,
            keepsKinds: !raft.membership.hasOnlyVoters)
    }
}

extension Membership {
    /// Whether all members vote and store data.
    fileprivate var hasOnlyVoters: Bool { witnesses.isEmpty && voters.count == members.count }

    /// The first members of a group that is split off. Nil if the group can't be split with these.
    ///
    /// - Parameter keepsKinds: Whether learners and witnesses are allowed. They stay what they are.
    func forChild(keepsKinds: Bool) -> Membership? {
        guard goal == nil, !isJoint, returning.isEmpty, keepsKinds || hasOnlyVoters else {
            return nil
        }
        return Membership(
            members: members.map { Replica($0.node) }, voters: voters, outgoing: MemberSet(),
            witnesses: witnesses, goal: nil, finished: nil)
    }
}

extension Group {
    fileprivate mutating func own(_ part: KeyPart, at expected: Epoch) throws(Descriptor.Rejection)
    {
        guard epoch == expected else { throw .stale }
        if let keyRange {
            guard keyRange.descriptor.owned == part else { throw .notOwned }
        } else {
            reshaped(KeyRangeState(descriptor: Descriptor(owned: part, epoch: expected)))
        }
    }

    fileprivate mutating func raise(_ part: KeyPart, at expected: Epoch, to later: Epoch)
        throws(Descriptor.Rejection)
    {
        try own(part, at: expected)
        guard var keyRange else { throw .notOwned }
        try keyRange.descriptor.raise(to: later)
        reshaped(keyRange)
    }
}
