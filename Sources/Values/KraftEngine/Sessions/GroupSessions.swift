import RaftCore

/// A group's client sessions on this node, which make a retried command take effect only once.
///
/// `table` is the replicated part. `notes` is local: the state machine gets commands in batches, so
/// an entry's answer may not be known when the engine reads the entry. `Engine+Sessions` leaves a
/// note for each session entry, and handles the notes when the machine has replied.
final class GroupSessions {
    /// Exclusivity is unchecked here and in `notes`: accesses can't overlap, and each entry makes several.
    @exclusivity(unchecked) var table: SessionTable
    /// What to do for each session entry of the current batch once the machine replies. In log
    /// order, and empty between batches.
    @exclusivity(unchecked) var notes: [Note] = []

    enum Note {
        /// The command went to the machine, at `position` in the batch. Its reply must be stored.
        case executed(SessionTable.Ticket, position: Int)
        /// Likewise for the commands of a brief session whose sequences follow this one.
        case run(after: SessionTag, positions: Range<Int>)
        /// The entry at `index` repeats the command at `position` in the batch.
        case repeats(index: LogIndex, first: LogIndex, position: Int)
        /// The outcome of the entry at `index` is known.
        case ended(index: LogIndex, Ending)

        /// Whether the machine got far enough for this note to be handled. The machine has given
        /// `replyCount` replies and has applied the entries up to `last`.
        func isSettled(by replyCount: Int, upTo last: LogIndex) -> Bool {
            switch self {
            case .executed(_, let position): position < replyCount
            case .run(_, let positions): positions.lowerBound < replyCount
            case .repeats(let index, _, let position): position < replyCount && index <= last
            case .ended(let index, _): index <= last
            }
        }
    }

    /// The answer for the entry's proposer. `forgotten` means that the table no longer knows the
    /// command's outcome.
    enum Ending {
        case done(index: LogIndex, reply: [UInt8])
        case refused(Completion.Refusal)
        case refusedByMachine(CommandRefusal)
        case forgotten
    }

    init(_ table: SessionTable = SessionTable()) { self.table = table }

    /// The position in the batch of a command that has no reply yet.
    func position(of tag: SessionTag) -> Int? {
        for note in notes.reversed() {
            if case .executed(let ticket, let position) = note, ticket.tag.session == tag.session,
                ticket.tag.sequence == tag.sequence
            {
                return position
            }
            if case .run(let before, let positions) = note, before.session == tag.session,
                before.sequence < tag.sequence, tag.sequence - before.sequence <= positions.count
            {
                return positions.lowerBound + Int(tag.sequence - before.sequence) - 1
            }
        }
        return nil
    }
}

extension Group {
    /// Gives a group that has no session table an empty one, and returns that table.
    mutating func createSessions() -> GroupSessions {
        let sessions = GroupSessions()
        self.sessions = sessions
        return sessions
    }

    /// Forgets all sessions of the group.
    mutating func dropSessions() { sessions = nil }
}
