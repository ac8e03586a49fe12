import KraftEngine
import RaftCore

/// Client sessions, which let a retried command take effect only once.
///
/// This extension opens, renews and closes sessions. It also tells `SessionOracle`, which checks
/// that guarantee, when each attempt begins and how it ends.
extension Simulation {
    /// Opens, renews (touches) or closes sessions of a group. Check `sessionOutcome(of:)`, or pass
    /// `then` to be called.
    @discardableResult
    public func changeSessions(
        on node: NodeID, group: String, _ change: SessionChange,
        timeout: Nanoseconds = .seconds(5), then: ((RequestOutcome<[UInt8]>) -> Void)? = nil
    ) -> RequestID {
        let node = nodes[position(of: node)]
        let group = position(of: group)
        let token = begin(.session, on: node, group: group, timeout: timeout)
        let index = Int(token) - 1
        requests[index].changedThen = then
        detail("request \(token): \(change) on node \(node.id), \(groupNames[group])")
        guard let (box, replica) = usable(node, group: group) else {
            end(index, .refused(.nodeStopped))
            return RequestID(index: index)
        }
        requests[index].change = change
        requests[index].sessionTickets = oracles.sessions.begin(replica.track, change, now: time)
        trace(node, 59, token)
        let now = instant(node)
        box.engine.changeSessions(
            replica.slot, change, token: token, deadline: now + timeout, now: now)
        touch(node)
        return RequestID(index: index)
    }

    /// The state of a session change or snapshot request, with its reply.
    public func sessionOutcome(of request: RequestID) -> RequestOutcome<[UInt8]> {
        requests[request.index].sessions
    }

    // MARK: The oracle

    /// Tells the oracle that the request at `index` is an attempt of a session's command. A retry
    /// may be answered with an earlier attempt's log index, so it inherits the first attempt's
    /// lower bound.
    func beginTry(_ index: Int, of tag: SessionTag, command: UInt64, track: Int) {
        let begun = oracles.sessions.begin(
            track, tag, command: options.checks.commandsAreUnique ? command : nil,
            floor: requests[index].ticket.floor)
        requests[index].ticket.floor = begun.floor
        requests[index].sessionTickets = [begun.ticket]
        if begun.isRetry { pastCoverage.count(.sessionRetries) }
    }

    /// Checks that all attempts of a command get the same log index and reply.
    func compareAnswers(_ position: Int, index: LogIndex, reply: ArraySlice<UInt8>) {
        for ticket in requests[position].sessionTickets {
            let (wasCompared, finding) = oracles.sessions.acknowledge(
                ticket, index: index, reply: TraceHash.of(Array(reply)))
            if wasCompared { pastCoverage.count(.sessionAnswersCompared) }
            report(finding)
        }
    }

    /// Completes a request that has opened, touched or closed sessions.
    func finishChange(_ position: Int, index: LogIndex, reply: [UInt8]) {
        guard let change = requests[position].change else { return }
        // The reply lists the sessions that aren't open, as 8-byte little-endian ids.
        let missing = stride(from: 0, to: reply.count, by: 8).map { start in
            let bytes = reply[start..<min(start + 8, reply.count)]
            return SessionID(bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) })
        }
        switch change {
        case .open: pastCoverage.count(.sessionsOpened)
        case .touch: pastCoverage.count(.sessionTouches)
        case .close: pastCoverage.count(.sessionsClosed)
        }
        report(
            oracles.sessions.acknowledge(
                requests[position].sessionTickets, change, index: index, missing: missing, now: time
            ))
        requests[position].sessions = .done(index: index, reply)
        let then = requests[position].changedThen
        requests[position].changedThen = nil
        then?(requests[position].sessions)
    }

    /// Tells the oracle that the request at `index` was refused.
    ///
    /// - `reason`: nil if the command is too old to tell whether it took effect.
    func refuseTries(_ index: Int, reason: Completion.Refusal?) {
        for ticket in requests[index].sessionTickets {
            if reason == .sessionExpired, ticket.wasOpen { pastCoverage.count(.sessionsToldOver) }
            report(oracles.sessions.refuse(ticket, reason: reason, now: time))
        }
    }
}
