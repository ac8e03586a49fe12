import KraftBase
import KraftMachines
import RaftCore

/// Enters consecutive commands of one brief session into it in one step. The table becomes exactly what
/// single commands would make of it, because replicas divide their logs differently.
extension Engine {
    /// Collects the entries that differ from the last command only by rising sequences and their own
    /// commands. Returns their number and size. Commands with a fingerprint form no runs.
    ///
    /// - Parameter previous: The payload of the entry before `indexes`.
    @inline(never)
    mutating func takeRun(
        after previous: UnsafeRawBufferPointer, in entries: UnsafeRawBufferPointer,
        _ indexes: Range<LogIndex>, of slot: GroupSlot
    ) -> (count: Int, sizeBytes: Int) {
        let position: Int = applyScratch.count
        guard let first = SessionEntry.command(previous), first.tag.fingerprint == 0,
            let brief = BriefSessions.Command(first.tag),
            let executed = applyScratch.entries.last, executed.index.next == indexes.lowerBound
        else { return (0, 0) }
        var index: LogIndex = indexes.lowerBound
        var tag: SessionTag = first.tag
        var offset: Int = 0
        // The bound keeps a run that is refused below from taking quadratic time.
        let limit: LogIndex = min(indexes.upperBound, index + 64)
        while index < limit, entries[offset + 4] == EntryKind.sessionCommand.rawValue {
            let start: Int = offset + LogFormat.entryHeaderSize
            let end: Int = start + EntryRun.payloadCount(entries, at: offset)
            // No sound tag follows a session's last number, so a run stays in its session.
            tag.sequence += 1
            guard let next = SessionEntry.command(.init(rebasing: entries[start..<end])),
                next.tag == tag, next.stamp == first.stamp, next.route == first.route
            else { break }
            collect(slot, index, next.bytes)
            index = index.next
            offset = end
        }
        let count: Int = applyScratch.count - position
        guard count > 0 else { return (0, 0) }
        let sessions: GroupSessions = sessions(of: slot)
        // The previous command may have evicted a session that kept later ones from expiring.
        advanceClock(sessions, slot, by: previous)
        guard
            sessions.table.brief?.withSession(
                of: brief, { $0.append(count, after: brief.number, at: indexes.lowerBound) })
                == true
        else {
            applyScratch.count = position
            return (0, 0)
        }
        sessions.notes.append(.run(after: first.tag, positions: position..<position + count))
        return (count, offset)
    }
}

extension SessionTable.Session {
    /// Records commands with consecutive sequences and indexes, if they follow all others.
    mutating func append(_ count: Int, after sequence: UInt64, at index: LogIndex) -> Bool {
        (0..<count).allSatisfy {
            append(Record(sequence: sequence + 1 + UInt64($0), index: index + $0))
        }
    }

    /// Stores the replies to such commands, as far as the machine has come.
    ///
    /// - Parameter keepsReasons: Whether the reasons of refusals are stored.
    mutating func finish(
        after sequence: UInt64, _ positions: Range<Int>, in replies: borrowing ReplyBuffer,
        keepsReasons: Bool
    ) {
        replies.writer.bytes.withUnsafeBytes { bytes in
            for position in positions.clamped(to: 0..<replies.count) {
                let reply = UnsafeRawBufferPointer(rebasing: bytes[replies.reply(position)])
                let isRefusal: Bool = replies.isRefusal(position)
                finish(
                    sequence + 1 + UInt64(position - positions.lowerBound),
                    reply: !isRefusal || keepsReasons && !reply.isEmpty ? reply : nil,
                    isRefusal: isRefusal)
            }
        }
    }
}
