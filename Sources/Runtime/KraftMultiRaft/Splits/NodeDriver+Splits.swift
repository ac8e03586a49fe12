/// Applies splits and key moves to the state machines.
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
            for half in [box, part] { half.forgetLinks(partedBy: parting) }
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
            name, voters: [], options: machines.options(for: name), box: part,
            call: OpeningCall(group: name))
    }

    /// The group's state machine; nil if the slot is empty here, or another group's.
    private func box(of id: GroupID, in slot: GroupSlot) -> MachineBox? {
        guard groups.indices.contains(slot.rawValue), let group = groups[slot.rawValue],
            group.id == id
        else { return nil }
        return group.box
    }

    /// Whether a group serves requests that were sent to it at this epoch.
    package func serves(_ route: Epoch?, _ slot: GroupSlot) -> Bool { engine.serves(route, slot) }
}
