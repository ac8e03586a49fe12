import DequeModule
import RaftCore

/// Merges two groups' sessions when keys move from one group to the other.
///
/// A client may retry a command after its key has moved. The merged table recognizes or refuses
/// every command that took effect in either group, so no retry takes effect again.
extension SessionTable {
    /// Merges in another group's sessions without regard to that group's clock: every open session
    /// gets its whole time to live again. Restores use this, and so do old entries that move
    /// keys without `HandOverClocks`. Other moves use `absorb`, which keeps the remaining times.
    ///
    /// - `time`: the group's clock.
    mutating func unite(with other: SessionTable, at time: GroupTime) {
        clock = max(clock, max(other.clock, time.milliseconds))
        add(other)
        renewAll()
    }

    /// Prepares the table for a merge, after which both groups' tables run on the later of their
    /// two clocks. `time` is this group's clock, and `lag` is how far it is behind the other. The
    /// jump costs no session any of its remaining time. It removes no expired sessions, so call
    /// `advance(to:)` before the table is stored.
    mutating func jump(from time: GroupTime, by lag: UInt64) {
        upgrade()
        catchUp(to: time.milliseconds)
        clock += lag
        delayExpiry(by: lag)
    }

    /// Merges in the sessions that arrived with a key range. Both tables must have jumped to the
    /// same clock.
    ///
    /// A session that this group didn't know gets its whole time to live, because its client
    /// couldn't use it for the keys in transit. A session that it knows keeps its remaining time.
    mutating func absorb(_ other: SessionTable) {
        let own = Set(ids)  // ordered: only for look-ups
        clock = max(clock, other.clock)
        add(other)
        for index in ids.indices where !own.contains(ids[index]) { sessions[index].lastUse = clock }
        updateEarliestExpiry()
    }

    /// Merges the tables. A session that has ended in either group has ended in the result.
    private mutating func add(_ other: SessionTable) {
        if let theirs = other.brief {
            upgrade()
            brief?.unite(with: theirs)
        }
        let known = Set(ended)  // ordered: only for look-ups
        let addedEnded = other.ended.filter { !known.contains($0) }
        let allEnded = known.union(addedEnded)  // ordered: only for look-ups
        // Neither group's ended ids may push out all of the other group's.
        ended.append(contentsOf: addedEnded.suffix(SessionTable.endedLimit / 2))
        var united: [(id: SessionID, session: Session)] = []
        var (mine, theirs) = (0, 0)
        while mine < ids.count || theirs < other.ids.count {
            let isMine =
                theirs == other.ids.count || mine < ids.count && ids[mine] <= other.ids[theirs]
            let isTheirs =
                mine == ids.count || theirs < other.ids.count && other.ids[theirs] <= ids[mine]
            let id = isMine ? ids[mine] : other.ids[theirs]
            var session = isMine ? sessions[mine] : other.sessions[theirs]
            if isMine, isTheirs { session.unite(with: other.sessions[theirs]) }
            if isMine { mine += 1 }
            if isTheirs { theirs += 1 }
            if !allEnded.contains(id) { united.append((id, session)) }
        }
        if united.count > SessionTable.sessionLimit {
            // The least recently used sessions end.
            united.sort { ($0.session.lastUse, $0.id) > ($1.session.lastUse, $1.id) }
            ended.append(contentsOf: united[SessionTable.sessionLimit...].map(\.id))
            united.removeLast(united.count - SessionTable.sessionLimit)
            united.sort { $0.id < $1.id }
        }
        ended.removeFirst(max(0, ended.count - SessionTable.endedLimit))
        ids = united.map(\.id)
        sessions = united.map(\.session)
    }
}

extension SessionTable.Session {
    /// Adds the commands that the session has executed in another group. The higher `floor` wins,
    /// because one of the groups has forgotten the sequences up to it.
    mutating func unite(with other: SessionTable.Session) {
        lastUse = max(lastUse, other.lastUse)
        floor = max(floor, other.floor)
        let own = records
        records = []
        var (mine, theirs) = (0, 0)
        while mine < own.count || theirs < other.records.count {
            let next: Record
            if theirs == other.records.count {
                next = own[mine]
            } else if mine == own.count {
                next = other.records[theirs]
            } else if own[mine].sequence == other.records[theirs].sequence,
                own[mine].differs(from: other.records[theirs].fingerprint)
            {
                // Two commands have used the number in different groups. Neither may be told that
                // it had no effect, or get the other's reply.
                var both = Record(sequence: own[mine].sequence, index: own[mine].index)
                both.reply = .dropped
                next = both
            } else if own[mine].sequence == other.records[theirs].sequence {
                // Both groups have the record, from an earlier move of keys. One group may have
                // dropped the reply while the other still has it.
                next =
                    own[mine].reply == .dropped || other.records[theirs].isExplained
                    ? other.records[theirs] : own[mine]
            } else {
                next =
                    own[mine].sequence < other.records[theirs].sequence
                    ? own[mine] : other.records[theirs]
            }
            if mine < own.count, own[mine].sequence == next.sequence { mine += 1 }
            if theirs < other.records.count, other.records[theirs].sequence == next.sequence {
                theirs += 1
            }
            if next.sequence > floor { records.append(next) }
        }
        while records.count > SessionTable.windowLimit { floor = records.removeFirst().sequence }
        countReplies()
    }

    /// Recomputes each reply's offset, which is the size of all replies before it in sequence order.
    /// Offsets start above `replyLimitBytes`, so that dropped replies, at offset 0, count as too
    /// old.
    private mutating func countReplies() {
        replyBytes = SessionTable.replyLimitBytes + 1
        for index in records.indices {
            guard let reply = records[index].reply.bytes else {
                records[index].replyStart = 0
                continue
            }
            records[index].replyStart = replyBytes
            replyBytes += UInt64(reply.count)
        }
        dropReplies()
    }
}
