import KraftMultiRaft

/// The client sessions that a node has seen in use, and when to touch each of them in all groups. A
/// touch is a log entry that renews a session's time to live. `SessionKeeper` sends the touches;
/// the plan is a plain value that reads no clock.
///
/// A session that is used in one group must stay alive in the others. After a use, its next touch
/// is due a tenth of its time to live after the previous touch. The session therefore stays alive
/// in all groups for its whole time to live after its last use. It may live up to a tenth longer,
/// because the touch counts as a use.
struct TouchPlan {
    typealias Time = ContinuousClock.Instant

    /// The most sessions in the plan. A group can't have this many open, so forgetting expired
    /// sessions always makes room.
    static let limit = 8_192
    /// The delay before the first touch of a session that this node hasn't seen before. The delay
    /// is short, because this node doesn't know when another node last touched the session. It
    /// isn't zero, so that several sessions can share the log entry.
    static let timeLimit: Duration = .milliseconds(50)

    private struct Entry {
        var ttl: Duration
        var lastUse: Time
        var nextTouch: Time
        /// Whether it was used since the last touch.
        var isUsed: Bool

        /// The time between two touches.
        var pause: Duration { ttl / 10 }
    }

    private var entries: [SessionID: Entry] = [:]

    var count: Int { entries.count }

    /// A session was opened in all groups.
    mutating func opened(_ token: SessionToken, now: Time) {
        insert(token, now: now, nextTouch: now + token.timeToLive / 10, isUsed: false)
    }

    /// Records that a command of the session was executed. Returns when to touch the session; nil
    /// if a touch is already planned or the plan is full.
    mutating func used(_ token: SessionToken, now: Time) -> Time? {
        guard let entry = entries[token.id] else {
            let next = now + TouchPlan.timeLimit
            return insert(token, now: now, nextTouch: next, isUsed: true) ? next : nil
        }
        entries[token.id]?.lastUse = now
        entries[token.id]?.isUsed = true
        return entry.isUsed ? nil : entry.nextTouch
    }

    /// Returns false if there is no room.
    @discardableResult
    private mutating func insert(
        _ token: SessionToken, now: Time, nextTouch: Time, isUsed: Bool
    ) -> Bool {
        if entries.count >= TouchPlan.limit {
            entries = entries.filter { $0.value.lastUse + $0.value.ttl >= now }
        }
        guard entries.count < TouchPlan.limit else { return false }
        entries[token.id] = Entry(
            ttl: token.timeToLive, lastUse: now, nextTouch: nextTouch, isUsed: isUsed)
        return true
    }

    /// When to call `takeDue` next; nil if there is nothing to touch. Looks at all sessions.
    var nextDue: Time? { entries.values.filter(\.isUsed).map(\.nextTouch).min() }

    /// Returns the sessions to touch now. Includes sessions that are due soon, so that many share
    /// one log entry in each group. Forgets sessions that must have expired since their last use.
    mutating func takeDue(now: Time) -> [SessionID] {
        var due: [SessionID] = []
        for (id, entry) in entries {
            if entry.isUsed, entry.nextTouch <= now + entry.pause / 2 {
                due.append(id)
                entries[id]?.isUsed = false
                entries[id]?.nextTouch = now + entry.pause
            } else if !entry.isUsed, entry.lastUse + entry.ttl < now {
                entries[id] = nil
            }
        }
        return due.sorted()
    }

    /// Schedules another touch after some group could not be reached, unless the session has
    /// expired.
    mutating func failed(_ ids: [SessionID], now: Time) {
        for id in ids {
            guard let entry = entries[id], entry.lastUse + entry.ttl >= now else { continue }
            entries[id]?.isUsed = true
            entries[id]?.nextTouch = now + entry.pause
        }
    }
}
