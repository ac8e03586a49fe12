/// The steps that a `Caller` may have to take before it sends a request to a group:
///
/// - Make the group *track* its keys: record in its log which keys it owns, so that it refuses
///   requests that were routed by a stale table.
/// - Start a session, so that a retried command takes effect once. A *brief* session needs no log
///   entry; an *opened* session does. See `SessionPool`.
/// - Refresh the routing table from *claims*, the groups' own statements of the keys that they own.
extension Caller {
    /// How long other nodes may take to say which keys their groups own.
    private static let claimsTimeout = Nanoseconds.milliseconds(500)
    /// The minimum interval between background scans of the local groups' keys. A scan visits every
    /// group.
    private static let localScanInterval = Nanoseconds.milliseconds(1)

    /// Makes sure that the group refuses keys that it doesn't own, and then resumes the call.
    func track(_ contact: GroupContact, for call: GroupCall) {
        guard let table = contact.table, !table.isTracking(contact.name) else {
            contact.isTracking = true
            return attempt(call)
        }
        prepare(.track, contact, for: call) { reply throws(KraftError) in
            try table.learn([Claim](bytes: reply))
            contact.isTracking = true
        }
    }

    /// Sends a preparatory request to the group, passes the reply to `onReply`, and resumes the
    /// call. A group has one such request in flight at most; other calls back off meanwhile.
    private func prepare(
        _ work: KeyspaceRequest.Work, _ contact: GroupContact, for call: GroupCall,
        onReply: @escaping (UnsafeRawBufferPointer) throws(KraftError) -> Void
    ) {
        guard !contact.isPreparing else {
            let error = KraftError(
                .unavailable, "the group has not answered in time", group: contact.name)
            return pause(call, or: contact.blockingError ?? error)
        }
        contact.isPreparing = true
        let preparation = ClosureCall { [self] outcome in
            contact.isPreparing = false
            do throws(KraftError) {
                try onReply(try outcome.get().reply)
            } catch {
                contact.blockingError = error
                // If the group has no room for an opened session, the next one may be brief.
                if error.code == .overloaded { contact.sessions.allowBriefSessions() }
                return recover(call, from: error)
            }
            contact.blockingError = nil
            attempt(call)
        }
        start(
            preparation, work, to: contact, timeout: call.progress.deadline - network.now,
            isRepeated: call.progress.isRepeated)
    }

    // MARK: Sessions

    /// Gives the call a ticket (a session and a sequence number) from the group's session pool.
    /// Returns true if the attempt can continue now. After false, this method has arranged to
    /// resume or fail the call.
    func enterSession(_ call: GroupCall, _ contact: GroupContact) -> Bool {
        let now = network.now
        if let ticket = contact.sessions.take(at: now) {
            (call.progress.ticket, call.attempt.tag) = (ticket, ticket.tag)
            return true
        }
        guard contact.sessions.hasRoom else {
            let reason = "too many commands are on their way to the group"
            recover(call, from: KraftError(.overloaded, reason, group: contact.name))
            return false
        }
        let start = network.sessionStart(in: contact)
        let id = SessionID(network.randomNumber())
        switch contact.sessions.mayBeBrief ? start : .opened {
        case .brief(let startTime):
            contact.sessions.add(id, .brief(startTime), at: now)
            return enterSession(call, contact)
        case .unknown:
            prepare(.open(session: 0), contact, for: call) { reply in
                guard let startTime = GroupTime(startTime: reply) else {
                    return contact.sessions.refuseBriefSessions()
                }
                contact.sessions.add(id, .brief(startTime), at: now)
            }
        case .opened:
            prepare(.open(session: id.rawValue), contact, for: call) { _ in
                contact.sessions.add(id, .opened, at: now)
            }
        }
        return false
    }

    /// Returns the call's ticket, if it has one, to the pool. Its number won't be sent again.
    ///
    /// - Parameter failure: Nil if the group has executed the command.
    @inline(__always)
    func leaveSession(_ call: GroupCall, _ failure: KraftError.Code?) {
        guard let ticket = call.progress.ticket else { return }
        call.attempt.contact?.sessions.giveBack(ticket, failure, at: network.now)
        (call.progress.ticket, call.attempt.tag) = (nil, nil)
    }

    // MARK: Routing

    /// Updates the keyspace's routing table from the groups' claims. Asks the other nodes only if
    /// the local groups report no change. Concurrent refreshes share one round of requests.
    ///
    /// - Parameter then: Called when the refresh has ended. Nil for a background refresh.
    func refresh(_ lane: Lane, then: (() -> Void)? = nil) {
        if then != nil || network.now >= lane.nextCheck {
            lane.nextCheck = network.now + Caller.localScanInterval
            if learnFromLocalGroups(lane.table) { return then?() ?? () }
        }
        let isFirst = lane.refreshing == nil
        lane.refreshing = (lane.refreshing ?? []) + (then.map { [$0] } ?? [])
        guard isFirst else { return }
        let nodes = network.nodes
        // The extra count is for the last `heard()` below. It ends the round if there are no nodes.
        var missing = nodes.count + 1
        func heard() {
            missing -= 1
            guard missing == 0, let waiting = lane.refreshing else { return }
            lane.refreshing = nil
            for then in waiting { then() }
        }
        let request = KeyspaceRequest(
            lane.table.firstGroups[0], .claims, timeout: Duration(extended(Caller.claimsTimeout)))
        for node in nodes {
            network.ask(node, request) { answer in
                if case .done(let bytes) = answer.content {
                    _ = try? lane.table.learn(bytes.withUnsafeBytes { [Claim](bytes: $0) })
                }
                heard()
            }
        }
        heard()
    }

    /// Updates the table from the claims of the local groups. Returns whether it has changed.
    @discardableResult
    func learnFromLocalGroups(_ table: KeyspaceTable) -> Bool {
        (try? table.learn(network.claims(in: table))) ?? false
    }
}

extension GroupTime {
    /// Reads the answer to `Work.open(session: 0)`. Nil if there can be no brief session.
    init?(startTime reply: UnsafeRawBufferPointer) {
        var reader = ByteReader(reply)
        guard let milliseconds = try? reader.read(UInt64.self),
            GroupTime(milliseconds: milliseconds) < SessionTag.startTimeLimit
        else { return nil }
        self.init(milliseconds: milliseconds)
    }
}
