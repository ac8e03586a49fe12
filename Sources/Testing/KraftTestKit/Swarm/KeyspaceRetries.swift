import KraftEngine
import RaftCore

/// Commands of one session, which are proposed again and again while their keys move from group to group.
/// Each must get the same answer every time.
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
    /// A session remembers more.
    private static let limit = 100

    var isOpen = false
    private var commands: [Command] = []
    private var lastSequence: UInt64 = 0

    /// A new command or an old one; nil without a session.
    ///
    /// - `id`: for a new command.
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

    /// Returns what is wrong with the answer; nil if it is right.
    mutating func ended(_ attempt: Attempt, _ outcome: RequestOutcome<UInt64>) -> String? {
        switch outcome {
        case .refused(.sessionExpired):
            // A wall clock has jumped.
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
