import Synchronization

/// The session in which the commands of a node or client take effect once: those to one group of a keyspace, or all of
/// those to `kraft-node`.
///
/// It is a brief one if the cluster has those, and another one takes its place every few seconds. Otherwise it is
/// opened, and only its use keeps it alive: after a pause another one takes its place, so that idle groups have nothing
/// to do.
package final class CommandSession: Sendable {
    package static let timeToLive: Duration = .seconds(60)
    /// How long a brief session takes new commands. The rest of its life is for their retries.
    static let briefUse: Duration = .seconds(10)

    private struct State {
        var isOpen = false
        var isBrief: Bool
        /// Set if this object has to put it into the tags.
        var birth: GroupTime?
        var isOver = false
        var wasCutShort = false
        /// The group has heard of the session at this time or later.
        var lastUse = ContinuousClock.now
    }

    private let id = SessionID.random()
    private let lastBriefUse = ContinuousClock.now + CommandSession.briefUse
    private let window: SessionWindow
    private let state: Mutex<State>
    /// False if a group has just refused a young one.
    let mayBeBrief: Bool

    /// - `isBrief`: whether a node has begun it as a brief one already.
    package init(group: GroupName?, after last: CommandSession? = nil, isBrief: Bool = false) {
        window = SessionWindow(group: group)
        state = Mutex(State(isBrief: isBrief))
        mayBeBrief = last?.wasCutShort != true
    }

    /// Whether new commands may use it.
    package var isUsable: Bool {
        state.withLock { state in
            let end = state.isBrief ? lastBriefUse : state.lastUse + CommandSession.timeToLive / 2
            return !state.isOver && end > .now
        }
    }

    /// It is brief, and a group has refused it while it was young. The cluster's clock may have gone back, so the next
    /// one must be opened.
    package var wasCutShort: Bool { state.withLock { $0.wasCutShort } }

    /// Calls `propose` with the tag of a new command, once the session has begun. If this throws anything but
    /// `outcomeUnknown`, the command has no effect and never will, so it may be proposed again, in any group and
    /// session.
    ///
    /// - `begin`: opens the session, or returns its birth to make it a brief one.
    package func use<Reply>(
        deadline: ContinuousClock.Instant,
        begin: (SessionID) async throws(KraftError) -> GroupTime?,
        propose: (SessionTag) async throws(KraftError) -> Reply
    ) async throws(KraftError) -> Reply {
        let number = try await window.take(deadline: deadline)
        defer { window.answered(number) }
        do throws(KraftError) {
            // Commands that come at the same time may all begin it. The first one counts.
            if !state.withLock({ $0.isOpen }) { began(try await begin(id)) }
            let birth = state.withLock { $0.birth }
            let brief = birth.map { SessionTag(brief: id, born: $0, number: number) }
            let start = ContinuousClock.now
            let reply = try await propose(brief ?? SessionTag(session: id, sequence: number))
            state.withLock { $0.lastUse = max($0.lastUse, start) }
            return reply
        } catch {
            failed(error.code)
            throw error
        }
    }

    private func began(_ birth: GroupTime?) {
        state.withLock { state in
            guard !state.isOpen else { return }
            state.isOpen = true
            state.birth = birth
            if birth != nil { state.isBrief = true }
        }
    }

    private func failed(_ code: KraftError.Code) {
        state.withLock { state in
            // If the group has no room for it, the next one may be brief.
            if code == .overloaded, !state.isOpen { state.isOver = true }
            guard code == .sessionExpired else { return }
            state.isOver = true
            if state.isBrief, lastBriefUse > .now { state.wasCutShort = true }
        }
    }
}

extension SessionID {
    /// A random id from the system's generator; never 0.
    public static func random() -> SessionID { SessionID(.random(in: 1...(.max))) }
}
