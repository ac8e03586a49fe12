import KraftEngine
import KraftRouting
import RaftCore

/// Checks what the clients of a simulation can observe (invariants I7 and I8). A request sees
/// everything that ended before it began. A refused command never takes effect, and no command
/// takes effect twice.
///
/// Log indexes give the order. When a request begins, it gets a `Ticket` with the highest index
/// that any client has been told, and its answer must not be older. A *track* is the number that
/// `Oracles` gives to one incarnation of a group.
struct RequestOracle {
    /// What a request that begins now must see.
    struct Ticket {
        var track: Int?
        /// The highest index that any client had been told by then.
        var floor = LogIndex.zero
        var isDone = false
        /// Whether the answer may be somewhat stale.
        var isBounded = false
    }

    private struct Command {
        var request: Int
        var isRefused = false
        var appliedAt = LogIndex.zero
    }

    /// The highest index that any client was told in an answer, by track.
    private var told: [LogIndex] = []
    /// When each index was told, by track. Times and indexes both ascend.
    private var history: [[(time: UInt64, index: LogIndex)]] = []
    /// By hash. Only used for look-ups, never iterated.
    private var commands: [UInt64: Command] = [:]

    /// Simulated time. The owner keeps it up to date.
    var now: UInt64 = 0

    mutating func addTrack() {
        told.append(.zero)
        history.append([])
    }

    private mutating func tell(_ track: Int, _ index: LogIndex) {
        guard index > told[track] else { return }
        told[track] = index
        history[track].append((now, index))
    }

    /// What a read that begins now must see, if its answer may be `staleness` old.
    func begin(_ track: Int, staleness: UInt64) -> Ticket {
        var ticket = Ticket(track: track)
        guard now >= staleness else { return ticket }
        let leading: Int = countOfLeading(history[track].count) {
            history[track][$0].time <= now - staleness
        }
        if leading > 0 { ticket.floor = history[track][leading - 1].index }
        ticket.isBounded = true
        return ticket
    }

    func told(_ track: Int) -> LogIndex { told[track] }

    func begin(_ track: Int) -> Ticket { Ticket(track: track, floor: told[track]) }

    /// Remembers a command that isn't part of a session. `SessionOracle` handles those that are,
    /// because they may be proposed again.
    mutating func remember(command: UInt64, request: Int) {
        commands[command] = Command(request: request)
    }

    /// A write was acknowledged at `index`.
    mutating func acknowledge(_ ticket: Ticket, command: UInt64, index: LogIndex) -> Finding? {
        guard let track = ticket.track else { return nil }
        guard index > ticket.floor else {
            return (
                .linearizability,
                "a write took effect at \(index), though \(ticket.floor) was known when it began"
            )
        }
        if commands[command]?.isRefused == true {
            return (.linearizability, "the command at \(index) was refused, then acknowledged")
        }
        tell(track, index)
        return nil
    }

    /// A read is answered by a node that has applied `applied`.
    mutating func read(_ ticket: Ticket, node: NodeID, applied: LogIndex) -> Finding? {
        guard let track = ticket.track else { return nil }
        guard applied >= ticket.floor else {
            return (
                .linearizability,
                """
                stale read: node \(node) answers at \(applied), \
                though \(ticket.floor) was known when it began
                """
            )
        }
        // A stale read tells its client nothing new about the latest state.
        if !ticket.isBounded { tell(track, applied) }
        return nil
    }

    /// A proposal was refused: it must never take effect.
    mutating func refuse(command: UInt64, reason: Completion.Refusal) -> Finding? {
        guard let known = commands.index(forKey: command) else { return nil }
        commands.values[known].isRefused = true
        let index: LogIndex = commands.values[known].appliedAt
        guard index > .zero else { return nil }
        return (.linearizability, "a command was refused (\(reason)), but applied at \(index)")
    }

    /// A command takes effect for the first time at this index.
    mutating func apply(command: UInt64, index: LogIndex) -> Finding? {
        guard let known = commands[command] else { return nil }
        commands[command]?.appliedAt = index
        if known.isRefused {
            return (.linearizability, "a refused command is applied at \(index)")
        }
        if known.appliedAt > .zero {
            return (
                .linearizability, "one command is applied at \(known.appliedAt) and at \(index)"
            )
        }
        return nil
    }
}
