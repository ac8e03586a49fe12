/// Opens, stops and removes the groups of one adapter (an event loop with its own engine and log).
/// `KraftMultiRaft` calls these methods on the loop.
///
/// The engine holds a group's Raft state in a slot, which is reused after the group is removed. To
/// open a group, the driver attaches a state machine (`box`) to that slot. When the engine reports
/// that the group is usable, the driver enters it in the `GroupRegistry`, where other threads find
/// it.
extension NodeDriver {
    /// Opens or creates a group. `call` ends when the group can be used. A group that is already
    /// open is left as it is.
    func openGroup(
        _ name: GroupName, voters: [NodeID], options: GroupOptions, box: MachineBox,
        call: OpeningCall
    ) {
        guard isServing else { return call.fail(.notRunning(name)) }
        do throws(KraftError) { try claim(name) } catch { return call.fail(error) }
        // Compare the slots: another group may have got the name in this turn of the loop.
        if let entry = registry.find(name), engine.slot(of: name) == entry.slot {
            return call.resume(.success(entry))
        }
        if let opener = opening[name], let slot = opener.entry?.slot {
            if engine.slot(of: name) == slot {
                opener.callers.append(call)
                return
            }
            stopOpening(name, in: slot)
        }
        noteInput()
        let opener = OpenCall(call, group: name, driver: self)
        do throws(KraftError) {
            guard let token = calls.add(opener) else { throw .tooManyCalls(name) }
            let slot: GroupSlot
            do throws(KraftError) {
                slot = try engine.openGroup(
                    name, voters: voters, machine: box.traits.kind, deadline: box.nextDeadline,
                    token: token, now: now)
            } catch {
                _ = calls.take(token)
                throw error
            }
            while groups.count <= slot.rawValue { groups.append(nil) }
            let id = engine.id(of: slot)
            // A group that was on disk may have heard of its leader before it was opened.
            let leader = engine.leader(of: slot)
            while isUnswept.count < groups.count { isUnswept.append(true) }
            isUnswept[slot.rawValue] = true
            groups[slot.rawValue] = DrivenGroup(
                id: id, name: name, box: box, leader: leader.node, term: leader.term,
                memberStory: MemberStory(engine.summary(at: slot).configurations))
            // The machine can't be used until its state is restored. That applies to a new group
            // too, whose state may come from another group's log.
            if engine.isRestoring(slot) { box.readiness = .broken }
            checkCommands(of: slot, box)
            giveWorker(to: box, of: name, in: slot)
            if box.traits.migrating != nil { migrator?.watch(id) }
            if box.traits.caching != nil { caches?.add(name, box.traits) }
            options.apply(to: slot, in: &engine)
            opener.entry = OpenedGroup(name: name, id: id, slot: slot, box: box)
            opening[name] = opener
        } catch {
            releaseIfGone(name)
            call.fail(error)
        }
    }

    /// Lets the engine refuse commands that the machine can't decode. Also halts the group if its
    /// machine crashed an earlier process (`TrappedGroups`), so that the node doesn't crash again.
    private func checkCommands(of slot: GroupSlot, _ box: MachineBox) {
        var check = box.commandCheck
        check.describe = { [traps, check] command in
            traps.name { check.describe(command) } ?? check.name
        }
        engine.checkCommands(of: slot, by: check)
        if let index = traps.index(of: engine.id(of: slot)) {
            engine.haltTrapped(slot, at: index, now: now)
        }
    }

    /// Called when the replica in this slot was removed. Fails the callers that still wait for it
    /// to open, so that the next replica with this name starts afresh.
    func stopOpening(_ name: GroupName, in slot: GroupSlot) {
        guard let opener = opening[name], opener.entry?.slot == slot else { return }
        opening[name] = nil
        let error = KraftError(.conflict, "this node was removed from the group", group: name)
        for call in opener.callers { call.fail(error) }
    }

    /// Called when the engine has completed the request to open a group. Answers all its callers.
    fileprivate func opened(_ opener: OpenCall, _ error: KraftError?) {
        guard let entry = opener.entry else { preconditionFailure("opened before it had a slot") }
        // If the replica is gone, another group may have its name or its slot.
        guard opening[entry.name] === opener else { return }
        opening[entry.name] = nil
        if let error {
            dropMachine(of: entry.slot)
            releaseIfGone(entry.name)
            for call in opener.callers { call.fail(error) }
            return
        }
        registry.insert(entry)
        for call in opener.callers { call.resume(.success(entry)) }
    }

    package func remove(_ slot: GroupSlot, isReplaced: Bool, token: RequestToken) throws(KraftError)
    {
        let name: GroupName = engine.name(of: slot)
        guard opening[name] == nil else { throw .noSuchGroup(name) }
        dropMachine(of: slot)
        traps.forget(engine.id(of: slot))
        registry.remove(name)
        noteInput()
        engine.removeGroup(slot, isReplaced: isReplaced, token: token, now: now)
    }

    /// Stops or starts a group on this node.
    func setStopped(_ name: GroupName, _ isStopped: Bool) throws(KraftError) {
        guard isServing else { throw .notRunning(name) }
        guard let slot = engine.slot(of: name) else { throw .noSuchGroup(name) }
        noteInput()
        if isStopped {
            engine.stopGroup(slot, now: now)
        } else {
            traps.forget(engine.id(of: slot))
            engine.startGroup(slot, now: now)
            if snapshotRefusal(of: slot) != nil { engine.retryRestore(of: slot) }
        }
    }

    /// A group's digest and the index that it belongs to. Throws `notFound` if the group isn't open
    /// here or this node keeps none of its data.
    func digest(
        of name: GroupName
    ) throws(KraftError) -> (digest: Later<UInt64>, appliedIndex: LogIndex) {
        guard let entry = registry.find(name), engine.holdsData(entry.slot) else {
            throw .noSuchGroup(name)
        }
        if let blockingError = entry.box.blockingError(group: name) { throw blockingError }
        return (entry.box.laterDigest(), engine.queriedIndex(of: entry.slot))
    }
}

/// A request to open a group; ends with its registry entry. The group may be gone again by then,
/// because a damaged replica is replaced.
final class OpeningCall: WaitingCall<Result<OpenedGroup, KraftError>>, @unchecked Sendable {
    override func value(for error: KraftError) -> Result<OpenedGroup, KraftError> {
        .failure(error)
    }
}

/// The single engine request for all callers that are opening the same group.
final class OpenCall: Call, @unchecked Sendable {
    private let driver: NodeDriver
    fileprivate(set) var callers: [OpeningCall]
    /// What the callers get. Nil until the engine has accepted the request.
    fileprivate var entry: OpenedGroup?

    init(_ caller: OpeningCall, group: GroupName, driver: NodeDriver) {
        (self.driver, callers) = (driver, [caller])
        super.init(group: group)
    }

    override func completed(
        _ position: Int, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) { end(error(for: outcome)) }

    override func fail(_ error: KraftError) { end(error) }
    override func abandon() { end(.notRunning(group)) }

    private func end(_ error: KraftError?) { driver.opened(self, error) }
}
