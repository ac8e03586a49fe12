import Logging

/// Turns the engine's notices about splits and moves of keys into log lines and events.
///
/// A `part` is a set of keys. In a move, the giver is the group that loses the keys, and the
/// receiver is the group that gets them.
extension NodeDriver {
    /// Reports what happened to the keys of a group that this node leads.
    ///
    /// A large part moves in hundreds of slices. Only two slices are logged at the level `info`:
    /// the first slice, and a slice that leaves the group without keys.
    func reportKeys(_ slot: GroupSlot, _ change: KeyChange) {
        let name = engine.name(of: slot)
        hub.publish(.keysChanged(group: name, change))
        switch change {
        case .split(let part, let child):
            log(.info, "the group was split", name, part, ["new": "\(child)"])
        case .splitEnded(let child):
            log(
                .info, "the split has ended: a majority has the new group", name, nil,
                ["new": label(for: child)])
        case .leaving(let part, let receiver):
            log(
                beginsMove(receiver, to: slot) ? .info : .debug, "keys go to another group", name,
                part, ["to": label(for: receiver)])
        case .left(let part, let receiver):
            _ = beginsMove(receiver, to: slot)
            let isLast = engine.owned(slot)?.part.isEmpty ?? false
            log(
                isLast ? .info : .debug,
                isLast ? "all keys have gone to another group" : "keys have gone to another group",
                name, isLast ? nil : part, ["to": label(for: receiver)])
        case .returned(let part, let receiver, let reason):
            log(
                .info, "another group didn't take the keys, and this one keeps them", name, part,
                ["to": label(for: receiver), "reason": "\(reason)"])
        case .arrived(let part, let giver):
            log(
                beginsMove(giver, to: slot) ? .info : .debug, "keys have come from another group",
                name, part, ["from": label(for: giver)])
        }
    }

    private func log(
        _ level: Logger.Level, _ message: Logger.Message, _ name: GroupName, _ part: KeyPart?,
        _ more: Logger.Metadata
    ) {
        var metadata: Logger.Metadata {
            var metadata = more
            metadata["group"] = "\(name)"
            if let part { metadata["keys"] = "\(part)" }
            return metadata
        }
        logger.log(level: level, message, metadata: metadata)
    }

    /// Records a slice between two groups. Returns whether it is the first slice of a move.
    private func beginsMove(_ other: GroupID, to slot: GroupSlot) -> Bool {
        guard groups.indices.contains(slot.rawValue) else { return true }
        return groups[slot.rawValue]?.noteKeyMove(other, now: now) ?? true
    }

    /// The other group's name if it is on this node, else its id.
    private func label(for group: GroupID) -> Logger.MetadataValue {
        engine.slot(of: group).map { "\(engine.name(of: $0))" } ?? "\(group)"
    }
}
