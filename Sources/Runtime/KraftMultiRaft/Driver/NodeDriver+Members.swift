import Logging

/// Opens and forgets the replicas that membership changes add or remove, when the engine reports
/// them.
extension NodeDriver {
    /// Opens the replica of a group to which a leader has added this node. Does nothing if no
    /// `MachineProvider` knows the group.
    func openInvited(_ slot: GroupSlot, _ name: GroupName) {
        let isOpen = groups.indices.contains(slot.rawValue) && groups[slot.rawValue] != nil
        guard !isOpen, engine.slot(of: name) == slot, isServing,
            let box = machines.firstBox(for: name)
        else { return }
        openGroup(
            name, voters: [], options: machines.options(for: name), box: box,
            call: OpeningCall(group: name))
    }

    /// Releases the name, state machine and folder of a group that was removed from this node. Its
    /// slot and its name may already belong to another group, so the ids are compared.
    func forget(_ slot: GroupSlot, _ name: GroupName, _ id: GroupID) {
        releaseIfGone(name)
        states.leftovers.append(name)
        if groups.indices.contains(slot.rawValue), groups[slot.rawValue]?.id == id {
            dropMachine(of: slot)
            stopOpening(name, in: slot)
        }
        if let entry = registry.find(name), entry.id == id, entry.slot == slot {
            registry.remove(name)
        }
    }

    func reportMembers(_ slot: GroupSlot) {
        guard groups.indices.contains(slot.rawValue), let name = groups[slot.rawValue]?.name
        else { return }
        logMembers(of: slot, named: name)
        hub.publish(.membersChanged(group: name))
    }

    /// Logs a membership change if it has just ended.
    private func logMembers(of slot: GroupSlot, named name: GroupName) {
        // The replica may have been removed in the same turn.
        guard let id = groups[slot.rawValue]?.id, engine.slot(of: id) == slot,
            let committed = engine.summary(at: slot).configurations.first,
            var metadata = groups[slot.rawValue]?.memberStory?.advance(to: committed)
        else { return }
        metadata["group"] = "\(name)"
        logger.info("members changed", metadata: metadata)
    }
}
