import RaftCore

/// Lets each request test for a halt without copying one.
final class BoxedHalt {
    let value: Halt

    init(_ value: Halt) { self.value = value }
}

/// Halts a replica at a committed command that it can't apply. Skipping the command would make the
/// replica diverge, and crashing would take down the node's other groups.
extension Engine {
    /// The state machine couldn't decode a committed command, and has applied all commands before
    /// it.
    ///
    /// The engine's own state of the group may already be ahead. The replica can therefore only
    /// continue after its state was restored, by a new process or from another replica's snapshot.
    mutating func stopApplying(
        _ slot: GroupSlot, at index: LogIndex, command: UnsafeRawBufferPointer?, now: Instant
    ) {
        rare.commandsUndecodable += 1
        halt(
            slot,
            Halt(
                cause: .undecodable, index: index, command: checks.name(slot),
                detail: command.flatMap { checks.decodingFault(of: $0, slot) }),
            now: now)
    }

    /// Halts a replica whose group places keys by a `KeyFunction` or a `PartitionKey` that this
    /// program lacks. It would keep other keys than its peers at the next split, or refuse other commands.
    /// Returns whether it has halted.
    mutating func haltsForKeyFunction(_ slot: GroupSlot, at index: LogIndex, now: Instant) -> Bool {
        if let declared = checks.partitionKey(slot),
            let logged = groups[slot].partitionKey(contradicting: declared)
        {
            var reason = Halt(cause: .undecodable, index: index, command: checks.name(slot))
            reason.missingPartitionKey = "\(logged)"
            halt(slot, reason, now: now)
            return true
        }
        guard let part = groups[slot].knownKeys, checks.lacksFunction(of: part, slot) else {
            return false
        }
        let command: String = checks.name(slot)
        halt(
            slot, Halt(cause: .undecodable, index: index, command: command, lacksKeyFunction: true),
            now: now)
        return true
    }

    /// Halts a replica whose replay has ended otherwise than its first run.
    mutating func haltDifferentReplay(_ slot: GroupSlot, at index: LogIndex, now: Instant) {
        let command: String = checks.name(slot)
        halt(
            slot,
            Halt(cause: .undecodable, index: index, command: command, isReplayDifferent: true),
            now: now)
    }

    /// Reports that the previous process trapped while it applied this entry of the group. The
    /// engine doesn't apply the group until `startGroup`, so that the node can serve its other
    /// groups. Call this right after `openGroup`.
    package mutating func haltTrapped(_ slot: GroupSlot, at index: LogIndex, now: Instant) {
        // A snapshot already covers the command, so this replica won't apply it again.
        if let snapshot = groups[slot].snapshot, snapshot.name.position.index >= index { return }
        let halt = Halt(cause: .trapped, index: index, command: checks.name(slot))
        groups[slot].haltedAtUnnamedCommand(halt)
        touch(slot)
    }

    /// Looks up the command at which the machine trapped, and then reports the halt. If the entry
    /// must first be read from disk, the engine calls this again later.
    mutating func nameHalt(_ slot: GroupSlot, now: Instant) {
        guard var halt = groups[slot].halt else {
            groups[slot].haltLookupEnded()
            return
        }
        if let runIndex = groups[slot].index.position(of: halt.index) {
            let run = groups[slot].index.run(at: runIndex)
            guard let payload = log.payload(at: run.position, count: Int(run.payloadCount)) else {
                return requestEntries(slot, at: halt.index)
            }
            let offset = EntryRun.size(payload, count: halt.index - run.first)
            if let command = EntryRun.command(payload, at: offset) {
                halt.command = checks.describe(command, slot)
            }
        }
        groups[slot].haltLookupEnded()
        self.halt(slot, halt, now: now)
    }

    /// Applies the command at which the machine trapped again.
    mutating func resumeTrapped(_ slot: GroupSlot) {
        guard groups[slot].halt?.cause == .trapped else { return }
        groups[slot].clearHalt()
        queueApply(slot)
        touch(slot)
    }

    /// Records and reports the halt, and steps down so that another replica serves the group.
    private mutating func halt(_ slot: GroupSlot, _ halt: Halt, now: Instant) {
        groups[slot].halted(halt)
        groups.statusChanged(slot)
        if halt.isReplayDifferent || isUnchecked(slot) {
            markIncompatible(slot)
        }
        counters.groupsHalted += 1
        effects.notices.append(.halted(slot: slot, halt))
        dropReads(of: slot, .unavailable)
        dropSnapshotWaiters(of: slot, .unavailable)
        stepDown(slot, now: now)
        touch(slot)
    }
}

extension Group {
    /// The replica applies no more commands, for this reason.
    mutating func halted(_ halt: Halt) { self.halt = halt }

    /// Like `halted`, but the command must be looked up in the log before the halt is reported.
    mutating func haltedAtUnnamedCommand(_ halt: Halt) {
        self.halt = halt
        isHaltNameless = true
    }

    /// The command of the halt no longer has to be looked up.
    mutating func haltLookupEnded() { isHaltNameless = false }

    /// The replica may apply commands again.
    mutating func clearHalt() {
        halt = nil
        isHaltNameless = false
    }
}
