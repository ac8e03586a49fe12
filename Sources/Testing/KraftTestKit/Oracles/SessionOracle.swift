import KraftEngine
import RaftCore

/// Checks client sessions in a simulation (invariant I12): a session's command takes effect once,
/// however often it is proposed, and each attempt gets the same answer. A session that has ended is
/// reported as such, and none of its commands takes effect any more.
///
/// The oracle can trace effects only if commands are unique (`SimulationOptions.Checks`). Otherwise
/// it compares only the answers.
///
/// `Simulation` calls `begin` for each attempt, `apply` when a command takes effect, and
/// `acknowledge` or `refuse` with the outcome. A *track* is the number that `Oracles` gives to one
/// incarnation of a group.
struct SessionOracle {
    /// A session of one incarnation of a group.
    struct Key: Hashable {
        var track: Int
        var session: SessionID
    }

    /// What was known about a session when a request began.
    struct Ticket {
        var key: Key
        var sequence: UInt64 = 0
        var wasOpen = false
        var wasOver = false
    }

    private struct Session {
        var begun: UInt64
        var ttlMilliseconds: UInt64
        var openedAt: LogIndex?
        /// Some client was told that the session isn't open any more.
        var isOver = false
        var mayBeClosed = false
    }

    private struct CommandKey: Hashable {
        var key: Key
        var sequence: UInt64
    }

    private struct Command {
        /// The highest log index that any client knew when the command was first proposed.
        var floor: LogIndex
        /// Attempts that may have taken effect or may still do so.
        var openTries = 0
        var appliedAt: LogIndex?
        var answer: (index: LogIndex, reply: UInt64)?
        /// Some client was told that the command can't take effect any more.
        var isForgotten = false
    }

    /// Sessions with a shorter lifetime may expire early: after an election, the group's clock is
    /// as old as the last entry was when the new leader applied it.
    private static let lastingMilliseconds: UInt64 = 3_600_000

    // All of these are only used for look-ups, never iterated.
    private var sessions: [Key: Session] = [:]
    private var commands: [CommandKey: Command] = [:]
    /// By track and hash of the command.
    private var tagged: [Int: [UInt64: CommandKey]] = [:]

    // MARK: Splits

    /// A group was split: the child knows the same sessions, and what took effect in them.
    mutating func copy(from parent: Int, to child: Int) {
        // Both loops only add keys for the child, so the order of iteration doesn't matter.
        for (key, session) in sessions where key.track == parent {
            sessions[Key(track: child, session: key.session)] = session
        }
        for (key, command) in commands where key.key.track == parent {
            let copy = Key(track: child, session: key.key.session)
            commands[CommandKey(key: copy, sequence: key.sequence)] = command
        }
    }

    // MARK: Tries

    private func ticket(_ key: Key, sequence: UInt64 = 0) -> Ticket {
        let session = sessions[key]
        return Ticket(
            key: key, sequence: sequence, wasOpen: session?.openedAt != nil,
            wasOver: session?.isOver ?? false)
    }

    /// An attempt begins. `isRetry` is false for the first one. The command can take effect only
    /// after `floor`.
    ///
    /// - `command`: the command's hash, if no other command has the same one.
    mutating func begin(
        _ track: Int, _ tag: SessionTag, command: UInt64?, floor: LogIndex
    ) -> (ticket: Ticket, floor: LogIndex, isRetry: Bool) {
        let ticket = ticket(Key(track: track, session: tag.session), sequence: tag.sequence)
        let key = CommandKey(key: ticket.key, sequence: tag.sequence)
        if let command { tagged[track, default: [:]][command] = key }
        guard let known = commands.index(forKey: key) else {
            commands[key] = Command(floor: floor, openTries: 1)
            return (ticket, floor, false)
        }
        commands.values[known].openTries += 1
        return (ticket, commands.values[known].floor, true)
    }

    /// Returns one ticket for each session that the change names.
    mutating func begin(_ track: Int, _ change: SessionChange, now: UInt64) -> [Ticket] {
        switch change {
        case .open(let id, let ttl):
            let key = Key(track: track, session: id)
            if sessions[key] == nil { sessions[key] = Session(begun: now, ttlMilliseconds: ttl) }
            return [ticket(key)]
        case .touch(let ids): return ids.map { ticket(Key(track: track, session: $0)) }
        case .close(let id):
            let key = Key(track: track, session: id)
            sessions[key]?.mayBeClosed = true
            return [ticket(key)]
        }
    }

    // MARK: Effects

    /// A command takes effect for the first time at this index.
    mutating func apply(_ track: Int, command: UInt64, index: LogIndex) -> Finding? {
        guard let key = tagged[track]?[command], let known = commands[key] else { return nil }
        commands[key]?.appliedAt = index
        let name = "sequence \(key.sequence) of session \(key.key.session)"
        if let before = known.appliedAt {
            return (.sessions, "\(name) takes effect at \(before) and at \(index)")
        }
        guard let session = sessions[key.key] else {
            return (.sessions, "\(name) takes effect at \(index), though nobody opened that")
        }
        if session.isOver {
            return (.sessions, "\(name) takes effect at \(index), though it is over")
        }
        if known.isForgotten || known.openTries == 0 {
            return (.sessions, "\(name) takes effect at \(index), though it was refused")
        }
        return nil
    }

    // MARK: Outcomes

    /// An attempt was answered with the index and reply of the one that took effect. Returns
    /// whether there was another answer to compare it with.
    mutating func acknowledge(
        _ ticket: Ticket, index: LogIndex, reply: UInt64
    ) -> (wasCompared: Bool, Finding?) {
        let key = CommandKey(key: ticket.key, sequence: ticket.sequence)
        let name = "sequence \(ticket.sequence) of session \(ticket.key.session)"
        if ticket.wasOver {
            return (false, (.sessions, "\(name) is answered, though it was over before"))
        }
        guard let before = commands[key]?.answer else {
            commands[key]?.answer = (index, reply)
            return (false, nil)
        }
        guard before == (index, reply) else {
            return (
                true,
                (.sessions, "\(name) was answered at \(before.index), now otherwise at \(index)")
            )
        }
        return (true, nil)
    }

    /// Sessions were opened, touched or closed. `missing` are those that aren't open.
    mutating func acknowledge(
        _ tickets: [Ticket], _ change: SessionChange, index: LogIndex, missing: [SessionID],
        now: UInt64
    ) -> Finding? {
        for ticket in tickets {
            let session = ticket.key.session
            switch change {
            case .open:
                if ticket.wasOver { return (.sessions, "session \(session) is opened anew") }
                if let before = sessions[ticket.key]?.openedAt, before != index {
                    return (.sessions, "session \(session) is opened at \(before) and at \(index)")
                }
                sessions[ticket.key]?.openedAt = index
            case .touch where missing.contains(session):
                if let finding = end(ticket, now: now) { return finding }
            case .touch:
                if ticket.wasOver { return (.sessions, "session \(session) is over, and open") }
            case .close:
                if ticket.wasOpen { sessions[ticket.key]?.isOver = true }
            }
        }
        return nil
    }

    /// An attempt is known to have had no effect. `reason` is nil if the group has forgotten the
    /// command's sequence number.
    mutating func refuse(
        _ ticket: Ticket, reason: Completion.Refusal?, now: UInt64
    ) -> Finding? {
        let key = CommandKey(key: ticket.key, sequence: ticket.sequence)
        if ticket.sequence > 0 {
            if reason == nil { commands[key]?.isForgotten = true }
            commands[key]?.openTries -= 1
            if let command = commands[key], command.openTries == 0, let index = command.appliedAt {
                return (
                    .sessions,
                    """
                    every try of sequence \(ticket.sequence) of session \(ticket.key.session) was \
                    refused, but it took effect at \(index)
                    """
                )
            }
        }
        return reason == .sessionExpired ? end(ticket, now: now) : nil
    }

    /// A client is told that a session isn't open.
    private mutating func end(_ ticket: Ticket, now: UInt64) -> Finding? {
        // A request that began before the session was opened proves nothing.
        guard ticket.wasOpen, let session = sessions[ticket.key] else { return nil }
        sessions[ticket.key]?.isOver = true
        let age = (now - session.begun) / 1_000_000
        guard !session.mayBeClosed, session.ttlMilliseconds >= SessionOracle.lastingMilliseconds,
            age < session.ttlMilliseconds / 2
        else { return nil }
        return (
            .sessions, "session \(ticket.key.session) is over after \(age) ms, long before its time"
        )
    }
}
