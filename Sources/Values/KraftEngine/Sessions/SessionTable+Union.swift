import DequeModule
import RaftCore

/// What becomes of two groups' sessions when keys go from one group to the other. Whatever took effect
/// in either group is known afterwards, so that no retry takes effect again.
extension SessionTable {
    /// Adds another group's sessions, for a backup or a hand-over of format 3. All get their whole time to live
    /// again.
    ///
    /// - `time`: what the group's clock shows.
    mutating func unite(with other: SessionTable, at time: GroupTime) {
        clock = max(clock, max(other.clock, time.milliseconds))
        add(other)
        renewAll()
    }

    /// Without the opened sessions; nil if nothing is left. A group refuses commands of opened sessions that it doesn't
    /// know, but would carry out those of brief ones. So these must go wherever their keys go.
    var onlyBrief: SessionTable? {
        guard let brief else { return nil }
        var table = SessionTable()
        (table.clock, table.brief) = (clock, brief)
        return table
    }

    /// The group's clock shows `time`, and now jumps ahead by `lag`. Each session keeps the time that it has left.
    /// Call `advance` before the table is stored.
    mutating func jump(from time: GroupTime, by lag: UInt64) {
        upgrade()
        catchUp(to: time.milliseconds)
        clock += lag
        extendLives(by: lag)
    }

    /// Adds the sessions that came with a part. Both tables must have jumped to the same clock. Sessions that are new
    /// here get their whole time to live, because their clients could not use them for the keys under way. No later
    /// part renews them.
    mutating func absorb(_ other: SessionTable) {
        let own = Set(ids)  // ordered: only for look-ups
        clock = max(clock, other.clock)
        add(other)
        for place in ids.indices where !own.contains(ids[place]) { sessions[place].lastUse = clock }
        findQuietTime()
    }

    /// A session that has ended in either group has ended.
    private mutating func add(_ other: SessionTable) {
        if let theirs = other.brief {
            upgrade()
            brief?.unite(with: theirs)
        }
        let known = Set(ended)  // ordered: only for look-ups
        let news = other.ended.filter { !known.contains($0) }
        let over = known.union(news)  // ordered: only for look-ups
        // Neither group's may push out all of the other's.
        ended.append(contentsOf: news.suffix(SessionTable.endedLimit / 2))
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
            if !over.contains(id) { united.append((id, session)) }
        }
        if united.count > SessionTable.sessionLimit {
            // Those that weren't used for the longest time end.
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
    /// Adds the commands that the session has carried out in another group. The higher floor wins.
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
            } else if own[mine].sequence == other.records[theirs].sequence {
                // It came here with other keys before. Replies are dropped in one group earlier than
                // in another.
                next = own[mine].reply == .dropped ? other.records[theirs] : own[mine]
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

    /// Counts the replies anew, as if the commands had been carried out in the order of their sequences
    /// after many others.
    private mutating func countReplies() {
        replyBytes = SessionTable.replyLimitBytes + 1
        for place in records.indices {
            guard case .kept(let reply) = records[place].reply else {
                records[place].replyStart = 0
                continue
            }
            records[place].replyStart = replyBytes
            replyBytes += UInt64(reply.count)
        }
        dropReplies()
    }
}
