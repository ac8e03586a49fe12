/// The sessions that a node or client uses to retry commands without executing them twice. A plain
/// value.
///
/// A `Caller` has one pool for each group. A `KeyValueClient` has one pool for all its writes. Each
/// command takes a `Ticket`, which is a session and a sequence number, and keeps the ticket for all
/// its retries. A session allows 256 commands in flight, so a busy pool holds several sessions.
///
/// There are two kinds of session:
///
/// - A brief session costs no log entry to open. Its tags carry its start time, which is the
///   cluster's time when the session started, and groups expire brief sessions oldest first. The
///   pool prefers this kind, and retires each session after `briefUse`.
/// - An opened session is registered through the group's log. Only successful commands keep it
///   alive. The pool sends no keep-alives, so idle groups have no work.
///
/// The pool starts no session itself. When `take` returns nil and `hasRoom` is true, the owner
/// starts a session and calls `add`. See docs/decisions/0041-brief-sessions.md.
package struct SessionPool: Sendable {
    package static let timeToLive: Duration = .seconds(60)
    /// How long a brief session takes new commands. The rest of its lifetime is for their retries.
    static let briefUse: Duration = .seconds(10)
    /// The most sessions in a pool. The limit for opened sessions is lower, because a group has a
    /// fixed capacity for them and can't evict them.
    private static let limit = (brief: 16, opened: 4)

    package enum Kind: Sendable {
        case opened
        /// Holds the start time, or nil if the node that receives a command adds the start time to
        /// its tag.
        case brief(GroupTime?)
    }

    /// A session and sequence number for one command. Every retry of the command uses the same
    /// ticket.
    package struct Ticket: Sendable {
        package let session: SessionID
        fileprivate let kind: Kind
        fileprivate let number: UInt64
        fileprivate let taken: Instant

        package var tag: SessionTag {
            guard case .brief(let startTime?) = kind else {
                return SessionTag(session: session, sequence: number)
            }
            return SessionTag(brief: session, born: startTime, number: number)
        }

        /// One of the tickets that were taken together with this one.
        func advanced(by distance: Int) -> Ticket {
            Ticket(session: session, kind: kind, number: number + UInt64(distance), taken: taken)
        }
    }

    private struct Session {
        var id: SessionID
        var kind: Kind
        var numbers = SessionNumbers()
        /// The session issues no tickets from this time on.
        var end: Instant
    }

    private var sessions: [Session] = []
    /// False if the next session must be an opened session. Either the cluster has no brief
    /// sessions, or a group has just refused a recent brief session as expired, which suggests that
    /// a clock went back.
    package private(set) var mayBeBrief = true

    package init() {}

    package var ids: [SessionID] { sessions.map(\.id) }

    /// Whether another session may be added.
    package var hasRoom: Bool {
        let opened = sessions.count { if case .opened = $0.kind { true } else { false } }
        return sessions.count < SessionPool.limit.brief && opened < SessionPool.limit.opened
    }

    package mutating func allowBriefSessions() { mayBeBrief = true }
    package mutating func refuseBriefSessions() { mayBeBrief = false }

    /// Adds a session that the owner has started.
    ///
    /// - Parameter start: When the owner requested the session. Its lifetime counts from then.
    package mutating func add(_ id: SessionID, _ kind: Kind, at start: Instant) {
        var use = SessionPool.briefUse
        if case .opened = kind { (use, mayBeBrief) = (SessionPool.timeToLive / 2, true) }
        sessions.append(Session(id: id, kind: kind, end: start + Nanoseconds(use)))
    }

    /// Retires old sessions, issues consecutive tickets and returns the first. Nil if no session has
    /// room. Each ticket must be given back.
    package mutating func take(_ count: Int = 1, at now: Instant) -> Ticket? {
        if sessions.contains(where: { $0.end <= now }) { sessions.removeAll { $0.end <= now } }
        guard let index = sessions.firstIndex(where: { $0.numbers.room >= count }) else {
            return nil
        }
        return Ticket(
            session: sessions[index].id, kind: sessions[index].kind,
            number: sessions[index].numbers.take(count), taken: now)
    }

    /// Releases a ticket. A success extends the lifetime of an opened session, and `sessionExpired`
    /// removes the session.
    ///
    /// - Parameter failure: Nil if the command was executed.
    package mutating func giveBack(_ ticket: Ticket, _ failure: KraftError.Code?, at now: Instant) {
        guard let index = sessions.firstIndex(where: { $0.id == ticket.session }) else { return }
        sessions[index].numbers.giveBack(ticket.number)
        switch (failure, sessions[index].kind) {
        case (nil, _): renew(index, by: ticket)
        case (.sessionExpired?, let kind):
            if case .brief = kind, now < sessions[index].end { mayBeBrief = false }
            sessions.remove(at: index)
        default: break
        }
    }

    /// Releases the tickets of executed commands that were taken together, except at these distances
    /// from the first.
    mutating func giveBack(executed first: Ticket, count: Int, except kept: [Int]) {
        guard let index = sessions.firstIndex(where: { $0.id == first.session }) else { return }
        for distance in 0..<count where !kept.contains(distance) {
            sessions[index].numbers.giveBack(first.number + UInt64(distance))
        }
        if kept.count < count { renew(index, by: first) }
    }

    private mutating func renew(_ index: Int, by ticket: Ticket) {
        guard case .opened = ticket.kind else { return }
        let end = ticket.taken + Nanoseconds(SessionPool.timeToLive / 2)
        sessions[index].end = max(sessions[index].end, end)
    }
}
