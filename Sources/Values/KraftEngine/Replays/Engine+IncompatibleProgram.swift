import RaftCore

/// Lets an operator go back to the earlier program, after one replica has shown that this program is
/// incompatible with the node's data.
///
/// By then, the node's other replicas may have written baselines (`ReplayBaseline`) with this program's
/// results. The earlier program would differ from those, and halt as well, so that neither program could
/// run the node. Three rules prevent that:
///
/// - The other replicas go back to the baselines that the node started with, and write no further ones.
/// - A replica that has led under this program is exempt, because clients have seen its results.
/// - To keep such replicas few, a leader refuses commands if the replay of another group of its keyspace
///   differs on this node. It transfers its leadership instead.
extension Engine {
    /// The least time between two transfers of one group's leadership.
    private static let transferPause = Nanoseconds.seconds(2)

    /// Records that this program can't use a replica's data: the machine has halted in its replay, was
    /// outvoted, or has refused its snapshot. The first such replica reverts the others' baselines.
    mutating func markIncompatible(_ slot: GroupSlot) {
        guard replays.isFingerprinted(slot) else { return }
        let isFirst: Bool = !hasIncompatibleReplica()
        if !replays.incompatible.contains(slot) { replays.incompatible.append(slot) }
        guard isFirst else { return }
        for other in slots where other != slot && replays.revertBaseline(of: other) {
            _ = writeCheckpoint(of: other, isReset: false)
        }
    }

    /// Whether some replica still refuses this program. Forgets those that have recovered.
    private mutating func hasIncompatibleReplica() -> Bool {
        while let slot = replays.incompatible.last, !groups[slot].isRefused {
            replays.incompatible.removeLast()
        }
        return !replays.incompatible.isEmpty
    }

    /// Whether the replica must write no further baseline, because the earlier program may return.
    mutating func mustKeepBaseline(of slot: GroupSlot) -> Bool {
        hasIncompatibleReplica() && !replays[slot].hasLed
    }

    /// The group of the same keyspace whose replay differs on this node, if there is one.
    func differingSibling(of slot: GroupSlot) -> GroupSlot? {
        // A keyspace's groups have its name, and one or more numbers after dots.
        func keyspace(_ slot: GroupSlot) -> ArraySlice<Substring>? {
            let parts: [Substring] = name(of: slot).string.split(separator: ".")
            let last: Int = parts.lastIndex { !$0.allSatisfy(\.isNumber) } ?? 0
            return last + 1 < parts.count ? parts[...last] : nil
        }
        guard !replays.incompatible.isEmpty, let own = keyspace(slot) else { return nil }
        return replays.incompatible.first {
            checks.machine($0) == checks.machine(slot) && keyspace($0) == own
                && differingIndex(of: $0) != nil
        }
    }

    /// Whether a leader must refuse a command because of a `differingSibling`. If so, it schedules a
    /// transfer of its leadership.
    @inline(never)
    mutating func refusesForSibling(_ command: UnsafeRawBufferPointer, _ slot: GroupSlot) -> Bool {
        guard differingSibling(of: slot) != nil else { return false }
        // A transaction's steps that only free locks may pass: they run none of the program's commands.
        var reader = ByteReader(command)
        if reader.skipTransactionMark(), (try? TransactionCommand(from: &reader))?.share == nil {
            return false
        }
        if turnTime >= replays[slot].nextTransfer {
            replays[slot].nextTransfer = turnTime + Engine.transferPause
            replays.pendingTransfers.append(slot)
            wakeAfterApply(at: .zero)
        }
        return true
    }

    /// Starts the transfers that `refusesForSibling` has scheduled.
    mutating func startPendingTransfers() {
        while let slot = replays.pendingTransfers.popLast() {
            if leader(of: slot).node == configuration.node {
                transferToBestSuccessor(slot, now: turnTime)
            }
        }
    }
}
