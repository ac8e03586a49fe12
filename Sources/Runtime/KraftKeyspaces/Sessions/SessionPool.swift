/// The sessions in which the commands of a node or client take effect once: those to one group, or all of those to
/// `kraft-node`. A plain value.
///
/// They are brief ones if the cluster has those, and others take their place every few seconds. Otherwise they are
/// opened, and only their use keeps them alive, so that idle groups have nothing to do.
package struct SessionPool: Sendable {
    package static let timeToLive: Duration = .seconds(60)
    /// How long a brief session takes new commands. The rest of its life is for their retries.
    static let briefUse: Duration = .seconds(10)
    /// How many sessions take new commands at once. Opened ones are fewer, because a group has only so many.
    private static let limit = (brief: 16, opened: 4)

    package enum Kind: Sendable {
        case opened
        /// The birth is nil if a node puts it into the tags.
        case brief(GroupTime?)
    }

    /// The right to send one command, as often as its outcome is unknown.
    package struct Ticket: Sendable {
        package let session: SessionID
        package let tag: SessionTag
        fileprivate let number: UInt64
        fileprivate let taken: Instant
    }

    private struct Session {
        var id: SessionID
        var kind: Kind
        var numbers = SessionNumbers()
        /// It takes new commands until then.
        var end: Instant
    }

    private var sessions: [Session] = []
    /// False if the next session must be opened: the cluster has no brief ones, or a group has just refused a young one.
    /// Then its clock may have gone back.
    package private(set) var mayBeBrief = true

    package init() {}

    package var ids: [SessionID] { sessions.map(\.id) }

    /// Whether another session may be added.
    package var hasRoom: Bool {
        let opened = sessions.count { if case .opened = $0.kind { true } else { false } }
        return sessions.count < SessionPool.limit.brief && opened < SessionPool.limit.opened
    }

    package mutating func allowBriefOnes() { mayBeBrief = true }
    package mutating func refuseBriefOnes() { mayBeBrief = false }

    /// - `start`: when it was asked for.
    package mutating func add(_ id: SessionID, _ kind: Kind, at start: Instant) {
        var use = SessionPool.briefUse
        if case .opened = kind { (use, mayBeBrief) = (SessionPool.timeToLive / 2, true) }
        sessions.append(Session(id: id, kind: kind, end: start + Nanoseconds(use)))
    }

    /// Nil if no session has room. Each ticket must be given back.
    package mutating func take(at now: Instant) -> Ticket? {
        if sessions.contains(where: { $0.end <= now }) { sessions.removeAll { $0.end <= now } }
        guard let place = sessions.firstIndex(where: { $0.numbers.hasRoom }) else { return nil }
        let (id, number) = (sessions[place].id, sessions[place].numbers.take())
        var tag = SessionTag(session: id, sequence: number)
        if case .brief(let birth?) = sessions[place].kind {
            tag = SessionTag(brief: id, born: birth, number: number)
        }
        return Ticket(session: id, tag: tag, number: number, taken: now)
    }

    /// - `failure`: nil if the command was carried out.
    package mutating func giveBack(_ ticket: Ticket, _ failure: KraftError.Code?, at now: Instant) {
        guard let place = sessions.firstIndex(where: { $0.id == ticket.session }) else { return }
        sessions[place].numbers.giveBack(ticket.number)
        switch (failure, sessions[place].kind) {
        case (nil, .opened):
            let end = ticket.taken + Nanoseconds(SessionPool.timeToLive / 2)
            sessions[place].end = max(sessions[place].end, end)
        case (.sessionExpired?, let kind):
            if case .brief = kind, now < sessions[place].end { mayBeBrief = false }
            sessions.remove(at: place)
        default: break
        }
    }
}
