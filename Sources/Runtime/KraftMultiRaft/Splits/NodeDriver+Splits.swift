import KraftDirectory

/// Applies splits and key moves to the state machines, and passes requests for them to the engine.
///
/// A split takes a part (some keys with their data) out of the parent's state machine. The part
/// waits in `parts` until the engine asks to restore the child group from it, in the same turn of
/// the loop. It then becomes the child's state machine, so a split copies no data between nodes. A
/// `box` is a state machine with its type erased.
extension NodeDriver {
    /// Applies a split, or one step of a key move, to a state machine on the loop. Returns the
    /// machine's next deadline.
    func divide(
        _ box: MachineBox, _ division: ApplyWork.Division, at index: LogIndex,
        _ replies: inout ReplyBuffer
    ) -> GroupTime? {
        let prepared: PreparedDivision? = preparedDivisions.first {
            $0.isFor(box, DivisionStep(division), at: index)
        }
        let preparedPart: MachineBox? = prepared?.install(&replies)
        switch division {
        case .split(let parting):
            let part: MachineBox = preparedPart ?? box.split(off: parting.part)
            // The part has no name if the child's state has already come from another node. Then the
            // part is dropped.
            if let name = parting.name { parts[name] = part }
        case .exchange(let exchange): if prepared == nil { box.exchange(exchange, &replies) }
        }
        return box.nextDeadline
    }

    /// Gives a new group the part that was taken out for it.
    func takePart(_ restore: SnapshotRestore) {
        guard let part = parts.removeValue(forKey: restore.name) else {
            preconditionFailure("the engine restores a part that was never taken out")
        }
        openChild(restore.slot, part)
        guard let box = box(of: restore.name.group, in: restore.slot),
            type(of: box) == type(of: part)
        else {
            let reason = "the group can't be opened here, or has a state machine of another type"
            return step(.restoreFailed(restore.slot, restore.name, .refused, reason: reason))
        }
        if let worker = box.worker { return adopt(part, restore, box, worker) }
        if box !== part { _ = box.adopt(part) }
        partTaken(restore, box, deadline: box.nextDeadline)
    }

    /// Tells the engine that the child group's machine has its state.
    func partTaken(_ restore: SnapshotRestore, _ box: MachineBox, deadline: GroupTime?) {
        box.readiness = .ready
        let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
        step(.restored(restore.slot, restore.name, nothing, deadline: deadline))
    }

    /// Opens the new group, with the part as its state machine, unless it is open already.
    private func openChild(_ slot: GroupSlot, _ part: MachineBox) {
        let name = engine.name(of: slot)
        guard box(of: engine.id(of: slot), in: slot) == nil, engine.slot(of: name) == slot,
            tryClaim(name)
        else { return }
        openGroup(
            name, voters: [], options: GroupOptions(), box: part, call: OpeningCall(group: name))
    }

    /// The group's state machine; nil if the slot is empty here, or another group's.
    private func box(of id: GroupID, in slot: GroupSlot) -> MachineBox? {
        guard groups.indices.contains(slot.rawValue), let group = groups[slot.rawValue],
            group.id == id
        else { return nil }
        return group.box
    }

    // MARK: Requests

    /// Makes a group keep track of the keys that it owns.
    func own(
        _ part: KeyPart, _ name: GroupName, at epoch: Epoch, atLeast least: Epoch = .first,
        deadline: Instant, call: SplitCall
    ) {
        do throws(KraftError) {
            if part.placement.hashing == .wholeKeys {
                try engine.require(.converted, for: "dividing keys that are hashed whole")
            }
            if part.placement.isFunction {
                try engine.require(.withKeyFunctions, for: "a key function")
            }
        } catch {
            return call.fail(error)
        }
        order(name, call) { slot, token in
            engine.own(
                part, slot, at: epoch, atLeast: least, token: token, deadline: deadline, now: now)
        }
    }

    func split(
        _ part: KeyPart, off name: GroupName, into child: GroupName, at epoch: Epoch,
        deadline: Instant, call: SplitCall
    ) {
        call.child = child
        order(name, call) { slot, token in
            engine.split(
                part, off: slot, into: child, at: epoch, token: token, deadline: deadline, now: now)
        }
    }

    /// Gives keys to another group. The receiver must be on the same adapter (event loop), because
    /// the two groups coordinate over that adapter's connections.
    func give(
        _ part: KeyPart, of name: GroupName, at epoch: Epoch, to receiver: GroupStatus,
        deadline: Instant, call: SplitCall
    ) {
        guard engine.slot(of: receiver.name).map({ engine.id(of: $0) }) == receiver.id else {
            return call.fail(
                KraftError(
                    .notFound, "\(receiver.name) isn't on the same adapter of this node",
                    group: name))
        }
        order(name, call) { slot, token in
            engine.give(
                part, of: slot, to: receiver.id, at: receiver.epoch, from: epoch, token: token,
                deadline: deadline, now: now)
        }
    }

    /// Where a part can be divided into slices that travel one by one.
    func borders(in part: KeyPart, _ name: GroupName) throws(KraftError) -> Later<[[UInt8]]> {
        try usableMachine(of: name).later { $0.borders(in: part, every: SlicedMove.sliceSizeBytes) }
    }

    /// Checks that the group is here and can be split, registers the call, and lets `body` pass the
    /// request to the engine.
    func order(
        _ name: GroupName, _ call: SplitCall, _ body: (GroupSlot, RequestToken) -> Void
    ) {
        guard isServing else { return call.fail(.notRunning(name)) }
        guard let slot = engine.slot(of: name), let box = registry.find(name)?.box else {
            return call.fail(.noSuchGroup(name))
        }
        guard box.isSplittable else {
            return call.fail(
                KraftError(
                    .conflict, "the group's state machine isn't a SplittableStateMachine",
                    group: name))
        }
        guard let token = calls.add(call) else { return call.fail(.tooManyCalls(name)) }
        noteInput()
        body(slot, token)
    }

    /// A position that divides a part of a group evenly, by this node's state.
    func middle(of part: KeyPart, _ name: GroupName) throws(KraftError) -> Later<[UInt8]?> {
        try usableMachine(of: name).later { $0.middle(of: part) }
    }

    private func usableMachine(of name: GroupName) throws(KraftError) -> MachineBox {
        guard let entry = registry.find(name), engine.holdsData(entry.slot) else {
            throw .noSuchGroup(name)
        }
        if let blockingError = entry.box.blockingError(group: name) { throw blockingError }
        return entry.box
    }

    /// Whether a group serves requests that were sent to it at this epoch.
    package func serves(_ route: Epoch?, _ slot: GroupSlot) -> Bool { engine.serves(route, slot) }
}

/// A pending request to change the keys that a group owns.
final class SplitCall: WaitingCall<Result<Void, KraftError>>, @unchecked Sendable {
    /// The group that a split makes.
    var child: GroupName?

    override func value(for error: KraftError) -> Result<Void, KraftError> { .failure(error) }

    override func completed(
        _ position: Int, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard let error = error(for: outcome) else { return resume(.success(())) }
        guard case .refused(let refusal, _) = outcome, let message = message(refusal)
        else { return fail(error) }
        fail(KraftError(.conflict, message, group: group, leader: error.leader))
    }

    private func message(_ refusal: Completion.Refusal) -> String? {
        switch refusal {
        case .staleRoute: "the group's keys have changed meanwhile"
        case .badChange:
            child == nil
                ? "the group doesn't own all of these keys"
                : "a split must take some of the group's own keys, and leave it others"
        case .conflict: blockingReason ?? "the group was busy with another change a moment ago"
        default: nil
        }
    }
}
