import KraftEngine
import RaftCore

/// A simulated client's record of one session: its state, and the commands that it may retry.
///
/// Within a session, a command has a sequence number and takes effect once, however often it is
/// proposed. `SessionClients` owns these records and drives them in randomized simulations.
final class ClientSession {
    struct Command {
        var sequence: UInt64
        var id: UInt64
        var padding: Int
        var isAcknowledged = false
    }

    enum State { case opening, open, over }

    let id: SessionID
    let ttlMilliseconds: UInt64
    let group: Int
    /// The invariant checkers' number for the incarnation of the group that the session belongs to.
    let track: Int
    var state = State.opening
    /// The client has tried to close the session, so it may be over.
    var mayBeClosed = false
    /// The number of attempts that haven't ended.
    var underWay = 0
    /// The newest commands, ascending.
    private(set) var commands: [Command] = []
    private var nextSequence: UInt64 = 1

    init(_ id: SessionID, ttlMilliseconds: UInt64, group: Int, track: Int) {
        self.id = id
        self.ttlMilliseconds = ttlMilliseconds
        self.group = group
        self.track = track
    }

    /// More commands than a group remembers for a session, so that some retries come too late.
    private static let commandLimit = 512

    /// Makes the session's next command, and remembers it for retries.
    ///
    /// - `gap`: how many sequence numbers to skip.
    func newCommand(id: UInt64, padding: Int, gap: Int = 0) -> Command {
        let command = Command(
            sequence: nextSequence + UInt64(gap), id: id, padding: padding)
        nextSequence = command.sequence + 1
        if commands.count >= ClientSession.commandLimit { commands.removeFirst() }
        commands.append(command)
        return command
    }

    /// Marks a remembered command as acknowledged. Returns true only the first time.
    func noteAcknowledged(_ sequence: UInt64) -> Bool {
        guard let index = commands.firstIndex(where: { $0.sequence == sequence }),
            !commands[index].isAcknowledged
        else { return false }
        commands[index].isAcknowledged = true
        return true
    }
}
