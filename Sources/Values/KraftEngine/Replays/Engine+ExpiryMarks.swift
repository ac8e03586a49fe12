/// Records in a replica's checkpoints that its program lets records expire. The next program can thus be
/// refused before it applies anything, if its `expiryMigration` would stop them from expiring.
///
/// A mistaken program must leave no mark that refuses its correction. So a mark is written under the
/// conditions of a `ReplayBaseline`, and is withdrawn with it. Unlike a baseline, it outlasts snapshots.
extension Engine {
    /// The `MachineTraits.expiryMark` of the last program that has run this replica; nil if there is none.
    package func expiryMark(of slot: GroupSlot) -> Int64? { replays[slot].expiryMark }

    /// A program without expiry removes the mark at once, because the group may get no further command.
    mutating func setOwnExpiryMark(_ mark: Int64?, of slot: GroupSlot) {
        replays[slot].firstExpiryMark = expiryMark(of: slot)
        replays[slot].ownExpiryMark = mark
        if mark == nil, expiryMark(of: slot) != nil, !isFenced { write(expiryMark: nil, of: slot) }
    }

    /// Writes the running program's mark, once that program has applied entries and passed its check.
    mutating func recordExpiryMark(of slot: GroupSlot) {
        guard let mark = replays[slot].ownExpiryMark, mark != expiryMark(of: slot),
            replays[slot].lastChange > .zero, !isUnchecked(slot),
            differingIndex(of: slot) == nil, !mustKeepBaseline(of: slot), !disk.isFull, hasLogRoom
        else { return }
        write(expiryMark: mark, of: slot)
    }

    private mutating func write(expiryMark: Int64?, of slot: GroupSlot) {
        replays[slot].expiryMark = expiryMark
        writeCheckpoint(of: slot, isReset: false)
    }
}
