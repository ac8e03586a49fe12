import RaftCore

/// Keeps the way back open once a group has shown that this program doesn't fit the node's data.
///
/// The program's notes in the other groups would refuse the earlier program, so they give way to the
/// notes that the node started with. A group that has led under this program keeps its note, which
/// stands for acknowledged results. To avoid that, the rest of a refused keyspace takes no writes here.
extension Engine {
    private static let handOverPause = Nanoseconds.seconds(2)

    /// The group's machine has halted in its replay or was outvoted, or has refused its snapshot.
    mutating func noteMisfit(_ slot: GroupSlot) {
        guard replays.isFingerprinted(slot) else { return }
        let isFirst: Bool = !hasMisfit()
        if !replays.misfits.contains(slot) { replays.misfits.append(slot) }
        guard isFirst else { return }
        for other in slots where other != slot && replays.revertBaseline(of: other) {
            _ = writeCheckpoint(of: other, isReset: false)
        }
    }

    private mutating func hasMisfit() -> Bool {
        while let slot = replays.misfits.last, !groups[slot].isRefused {
            replays.misfits.removeLast()
        }
        return !replays.misfits.isEmpty
    }

    /// Whether the replica must keep the note that it has.
    mutating func mustKeepBaseline(of slot: GroupSlot) -> Bool {
        hasMisfit() && !replays[slot].hasLed
    }

    /// The group of the same keyspace whose replay differs on this node, if there is one.
    func differingSibling(of slot: GroupSlot) -> GroupSlot? {
        // A keyspace's groups have its name, and one or more numbers after dots.
        func keyspace(_ slot: GroupSlot) -> ArraySlice<Substring>? {
            let parts: [Substring] = name(of: slot).string.split(separator: ".")
            let last: Int = parts.lastIndex { !$0.allSatisfy(\.isNumber) } ?? 0
            return last + 1 < parts.count ? parts[...last] : nil
        }
        guard !replays.misfits.isEmpty, let own = keyspace(slot) else { return nil }
        return replays.misfits.first {
            checks.machine($0) == checks.machine(slot) && keyspace($0) == own
                && differingIndex(of: $0) != nil
        }
    }

    /// Whether a leader must refuse a command. It then tries to let another node lead.
    @inline(never)
    mutating func refusesForMisfit(_ command: UnsafeRawBufferPointer, _ slot: GroupSlot) -> Bool {
        guard differingSibling(of: slot) != nil else { return false }
        // Steps that free locks run none of the program's commands.
        var reader = ByteReader(command)
        if reader.skipTransactionMark(), (try? TransactionCommand(from: &reader))?.share == nil {
            return false
        }
        if turnTime >= replays[slot].nextHandOver {
            replays[slot].nextHandOver = turnTime + Engine.handOverPause
            replays.yielding.append(slot)
            wakeAfterApply(at: .zero)
        }
        return true
    }

    mutating func handOverMisfits() {
        while let slot = replays.yielding.popLast() {
            if leader(of: slot).node == configuration.node { handOver(slot, now: turnTime) }
        }
    }
}
