import KraftRouting
import RaftCore

/// Holds back the writes of a group's leader, so that its `CutMark` stays the same while other groups
/// take theirs. A pause only makes that likely, and is in no log. No guarantee depends on it, because
/// any command that takes or releases a lock changes the mark too.
///
/// A pause begins by *draining*: prepared transactions may end and release their locks. No transaction
/// may prepare during a pause. See docs/decisions/0040-backups.md.
extension Engine {
    /// Begins a pause, or moves its end. Reads go on.
    package mutating func pause(_ slot: GroupSlot, until end: Instant, steps: StepEncoding) {
        groups[slot].extendPause(until: end, steps: steps)
        noteDeadline(end, slot)
        touch(slot)
    }

    /// Lets the steps that end transactions pass the pause, or holds them back too.
    package mutating func setDraining(_ isDraining: Bool, of slot: GroupSlot) {
        if groups[slot].setDraining(isDraining), isDraining { retakeParked(of: slot) }
    }

    /// Keeps a paused group from running deadlines by itself, or lets it again. Linearizable reads wait
    /// while a held deadline is due. The hold ends with the pause.
    package mutating func setHoldsDeadlines(_ holds: Bool, of slot: GroupSlot) {
        groups[slot].pause?.holdsDeadlines = holds
        touch(slot)
    }

    package mutating func endPause(_ slot: GroupSlot, now: Instant) {
        guard groups[slot].pause.take() != nil else { return }
        // At once, so that later proposals don't overtake those that have waited.
        unpark(slot, now: now)
        touch(slot)
    }

    /// Ends the pause if its time is up. Returns the time at which to call this again.
    mutating func expirePause(of slot: GroupSlot, now: Instant) -> Instant {
        guard let end = groups[slot].pause?.end else { return .never }
        guard end <= now else { return end }
        endPause(slot, now: now)
        return .never
    }
}

/// How the steps of transactions (`TransactionCommand`) appear among a group's commands.
package enum StepEncoding: Hashable, Sendable {
    /// The state machine has no transactions.
    case absent
    /// No other command of the machine begins with the tag of a step.
    case plain
    /// Each step begins with the `TransactionMark`.
    case marked
}

/// The state of a pause: see `Engine.pause`.
struct WritePause: Hashable {
    enum Verdict { case passes, waits, refused }

    var end: Instant
    var steps: StepEncoding
    var isDraining: Bool = true
    var holdsDeadlines: Bool = false

    /// Not inlined, because few proposals meet a pause.
    @inline(never)
    func verdict(on payload: UnsafeRawBufferPointer, _ kind: EntryKind) -> Verdict {
        guard steps != .absent, kind == .command || kind == .sessionCommand else { return .waits }
        var reader = ByteReader(.init(rebasing: payload.dropFirst(kind.headerSize(of: payload))))
        guard steps == .plain || reader.skipTransactionMark(),
            let step = try? TransactionCommand(from: &reader)
        else { return .waits }
        // An attempt that waited for a vote or a decision would keep its locks in other groups. A
        // session's command always waits, because a refusal would deny its earlier attempts too.
        switch step {
        case .atomic: return .waits
        case .prepare: return kind == .command ? .refused : .waits
        case .decide where !isDraining: return kind == .command ? .refused : .waits
        // Other groups may keep their locks until the primary has answered these.
        case .conclude, .refuse: return .passes
        default: return isDraining ? .passes : .waits
        }
    }
}

extension Group {
    var pause: WritePause? {
        @inline(__always)
        get { cold.state?.pointee.pause }
        set {
            guard newValue != nil || cold.state != nil else { return }
            cold.made().pointee.pause = newValue
        }
    }

    @inline(__always)
    var isPaused: Bool { pause != nil }

    var holdsDeadlines: Bool { pause?.holdsDeadlines == true }

    fileprivate mutating func extendPause(until end: Instant, steps: StepEncoding) {
        pause = WritePause(
            end: end, steps: steps, isDraining: pause?.isDraining ?? true,
            holdsDeadlines: holdsDeadlines)
    }

    /// Returns whether that has changed a pause.
    fileprivate mutating func setDraining(_ isDraining: Bool) -> Bool {
        guard pause?.isDraining == !isDraining else { return false }
        pause?.isDraining = isDraining
        return true
    }

    /// What a pause does to a proposal.
    @inline(__always)
    func pauseVerdict(on payload: UnsafeRawBufferPointer, _ kind: EntryKind) -> WritePause.Verdict {
        guard let pause else { return .passes }
        return raft.isLeader ? pause.verdict(on: payload, kind) : .waits
    }
}
