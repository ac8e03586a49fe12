import KraftMultiRaft

/// The sessions that a node has seen in use, and when to touch each of them in all groups. A plain
/// value.
///
/// A session that is used in one group must stay alive in the others. After a use, it is touched
/// there no later than a tenth of its time to live after the previous touch. It therefore stays
/// alive everywhere for its whole time to live after its last use. It lives up to a tenth longer, since
/// the touch counts as a use.
struct TouchPlan {
    typealias Time = ContinuousClock.Instant

    /// The limit of sessions. It is higher than the number that a group can have open, so expired
    /// ones can always make room.
    static let limit = 8_192
    /// A session may so far have been touched by another node. Then this node doesn't know when
    /// that last happened, so it touches the session soon. It doesn't do so immediately, because
    /// other sessions may share the log entry.
    static let patience: Duration = .milliseconds(50)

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

    /// A command of the session was carried out. Returns when to touch the session; nil if that was
    /// already planned.
    mutating func used(_ token: SessionToken, now: Time) -> Time? {
        guard let entry = entries[token.id] else {
            let next = now + TouchPlan.patience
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

    /// The sessions to touch now. Those that are due soon come along, so that a group needs one log entry for
    /// many sessions. Forgets those that must have expired since their last use.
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

    /// Some group could not be reached. There is time for more tries.
    mutating func failed(_ ids: [SessionID], now: Time) {
        for id in ids {
            guard let entry = entries[id], entry.lastUse + entry.ttl >= now else { continue }
            entries[id]?.isUsed = true
            entries[id]?.nextTouch = now + entry.pause
        }
    }
}
