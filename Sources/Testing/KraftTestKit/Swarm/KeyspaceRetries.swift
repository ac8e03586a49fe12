import KraftEngine
import RaftCore

/// Checks that a session deduplicates commands even while their keys move between groups.
///
/// `KeyspaceRun` asks `next` for a command to propose, which is often a retry, and passes the
/// outcome to `ended`. All attempts of a command must get the same answer. `SessionOracle` can't
/// check that, because it sees each group alone.
struct KeyspaceRetries {
    struct Attempt {
        var id: UInt64
        var sequence: UInt64
    }

    private struct Command {
        var attempt: Attempt
        var triesLeft: Int
        var answer: (index: LogIndex, reply: UInt64)?
    }

    static let session = SessionID(7)
    /// How many commands are kept for retries. A session remembers more, so no retry is too old.
    private static let limit = 100

    var isOpen = false
    private var commands: [Command] = []
    private var lastSequence: UInt64 = 0

    /// Draws a retry or a fresh command; nil while the session isn't open.
    ///
    /// - `id`: the id to use if the command is fresh.
    mutating func next(id: UInt64, _ random: inout SeededRandom) -> Attempt? {
        guard isOpen else { return nil }
        if random.chance(600), let index = random.element(Array(commands.indices)) {
            commands[index].triesLeft -= 1
            let attempt = commands[index].attempt
            if commands[index].triesLeft == 0 { commands.remove(at: index) }
            return attempt
        }
        lastSequence += 1
        let attempt = Attempt(id: id, sequence: lastSequence)
        commands.append(Command(attempt: attempt, triesLeft: 6))
        if commands.count > KeyspaceRetries.limit { commands.removeFirst() }
        return attempt
    }

    /// Records an attempt's outcome. Returns a message if the answer differs from an earlier one.
    mutating func ended(_ attempt: Attempt, _ outcome: RequestOutcome<UInt64>) -> String? {
        switch outcome {
        case .refused(.sessionExpired):
            // The session lives for a day, so only a jump of a wall clock can expire it.
            isOpen = false
        case .done(let index, let reply):
            guard let position = commands.firstIndex(where: { $0.attempt.id == attempt.id }) else {
                return nil
            }
            if let before = commands[position].answer, before != (index, reply) {
                return "\(attempt.id) was answered at \(before.index), now otherwise at \(index)"
            }
            commands[position].answer = (index, reply)
        default: break
        }
        return nil
    }
}
