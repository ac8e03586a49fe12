/// Delivers commands and queries to the groups of keyspaces, and retries them while that is safe
/// and there is time. Each loop of a node has one `Caller`, and so has each client. Loop-confined.
///
/// Leaders change, replicas move, and groups split or merge while a call is in flight. The caller
/// hides all that from `Keyspace` and `LoopKeyspace`. A call (`GroupCall`) is a series of attempts,
/// and each attempt takes these steps:
///
/// 1. Route. The caller looks the key up in its `Lane`, a lock-free copy of the keyspace's routing
///    table. The result is a group and the epoch of that group's keys.
/// 2. Prepare. Before its first use, a group is told to track its keys, so that it refuses stale
///    routes. A command that may be sent twice gets a ticket (a session and a sequence number) from
///    the group's `SessionPool`.
/// 3. Send. A suitable replica on this node serves the attempt. Otherwise the caller asks the node
///    that served the group last or probably leads it, and then the other nodes in turn. A read
///    that may be stale goes to the nearest replica first.
/// 4. Finish or retry. A reply ends the call, unless it reports a lock that the call waits for.
///    After `staleRoute` the caller refreshes the routing table, and a call that follows a key is
///    routed again. Other transient errors back off, if the call asks for retries.
///
/// Two rules keep a command from executing twice. First, a command whose outcome is unknown is sent
/// again only if it has a session tag, and then with the same tag and to the same group. Second, it
/// follows its key to another group only after the first group's log has refused the route. So
/// after any error but `outcomeUnknown`, the call had no effect and never will.
///
/// Routing tables and leader hints may be stale. That costs a retry, never safety, because the
/// group checks the epoch of each attempt.
///
/// The caller has no IO, clock, random numbers or tasks of its own. It gets them from a
/// `CallNetwork`, so nodes, clients and the simulator run the same code.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
package final class Caller: @unchecked Sendable {
    /// Where a call goes.
    package enum Target: Sendable {
        /// The group that owns the key. The call follows the key if it moves.
        case key([UInt8])
        /// One group at one epoch. The call fails with `staleRoute` if the group's keys have
        /// changed. `ownerIndex` is the group's likely index among the router's owners.
        case route(Route, ownerIndex: Int = 0)
    }

    /// The most entries in `looseContacts`. At the limit, the cache is cleared.
    private static let looseContactLimit = 4_096

    package let network: any CallNetwork
    /// By the identity of their tables.
    private var lanes: [ObjectIdentifier: Lane] = [:]
    /// With this many lanes, those of deleted keyspaces are dropped.
    private var nextLaneSweep: Int = 0
    /// The calls that wait for their keyspaces to be founded, by the identity of their tables.
    var foundingWaits: [ObjectIdentifier: FoundingWait] = [:]
    /// The lane of the latest call, which saves the next call a look-up.
    @exclusivity(unchecked) private var latestLane: Lane?
    /// What is known about groups that are called by name, outside any keyspace.
    private var looseContacts: [GroupName: GroupContact] = [:]
    @exclusivity(unchecked) var transactions = TransactionsUnderWay()
    @exclusivity(unchecked) var waitingRuns: WaitingRuns = WaitingRuns()

    /// How long other nodes have taken to answer commands.
    private var answerTime = SmoothedTime()

    let observer: CallObserver

    package init(_ network: any CallNetwork, observer: CallObserver? = nil) {
        (self.network, self.observer) = (network, observer ?? CallObserver { network.now })
    }

    /// Extends a timeout by what slow links and disks need.
    package func extended(_ timeout: Nanoseconds) -> Nanoseconds {
        timeout.extended(for: network.roundTime ?? answerTime.value)
    }

    /// Returns this caller's up-to-date view of a keyspace, and creates it on first use.
    func lane(of table: KeyspaceTable) -> Lane {
        if latestLane?.table !== table { latestLane = lanes[ObjectIdentifier(table)] }
        if let known = latestLane {
            known.update()
            return known
        }
        let lane = Lane(table)
        if lanes.count >= nextLaneSweep {
            lanes = lanes.filter { !$0.value.table.isClosed }
            nextLaneSweep = lanes.count + lanes.count / 4
        }
        lanes[ObjectIdentifier(table)] = lane
        return lane
    }

    // MARK: Starting

    /// Starts a command or query. The call's `attempt` must already hold the work. The call may end
    /// before this method returns.
    package func start(
        _ call: GroupCall, to target: Target, in table: KeyspaceTable,
        session: GroupCall.Session = .none, timeout: Nanoseconds, isRepeated: Bool = false
    ) {
        let lane = lane(of: table)
        let now: Instant = begin(call, timeout: timeout, isRepeated: isRepeated)
        (call.progress.lane, call.progress.session) = (lane, session)
        if case .given(let tag) = session { call.attempt.tag = tag }
        switch target {
        case .key(let key): call.progress.key = key
        case .route(let route, let ownerIndex):
            call.attempt.contact = lane.contact(route.group, at: ownerIndex)
            call.attempt.epoch = route.epoch
        }
        call.beginTrace(by: observer, at: now)
        route(call)
    }

    /// Starts a control request, such as opening a session. Any node that has the group may answer.
    package func start(
        _ call: GroupCall, _ work: KeyspaceRequest.Work, to group: GroupName,
        in table: KeyspaceTable?, timeout: Nanoseconds, isRepeated: Bool = false
    ) {
        let contact = table.map { lane(of: $0).contact(group) } ?? looseContact(group)
        start(call, work, to: contact, timeout: timeout, isRepeated: isRepeated)
    }

    func start(
        _ call: GroupCall, _ work: KeyspaceRequest.Work, to contact: GroupContact,
        timeout: Nanoseconds, isRepeated: Bool
    ) {
        _ = begin(call, timeout: timeout, isRepeated: isRepeated)
        (call.attempt.work, call.attempt.contact) = (.other(work), contact)
        attempt(call)
    }

    private func looseContact(_ group: GroupName) -> GroupContact {
        if let known = looseContacts[group] { return known }
        if looseContacts.count == Caller.looseContactLimit { looseContacts = [:] }
        let contact = GroupContact(group, in: nil)
        looseContacts[group] = contact
        return contact
    }

    /// Returns the time.
    func begin(_ call: GroupCall, timeout: Nanoseconds, isRepeated: Bool) -> Instant {
        precondition(call.progress.caller == nil, "the call is under way")
        call.progress.caller = self
        let now: Instant = network.now
        call.progress.deadline = now + timeout
        call.progress.isRepeated = isRepeated || call.keepsRetrying
        (call.attempt.tag, call.attempt.node) = (nil, .none)
        return now
    }

    /// Stops further attempts. Returns the error that the call's owner may report at once, which
    /// says whether the call may still take effect.
    package func cancel(_ call: GroupCall) -> KraftError {
        guard call.progress.caller != nil else { return .cancelled() }
        call.progress.isCancelled = true
        let mayTakeEffect: Bool =
            call.attempt.hasEffect && (call.progress.isInFlight || call.progress.isInDoubt)
        return mayTakeEffect ? .cancelledInFlight(call.group) : .cancelled(call.group)
    }

    // MARK: Attempts

    /// Makes the next attempt of a call that has waited.
    func attempt(_ call: GroupCall) {
        call.trace.end(call.trace.pause)
        call.trace.pause = .routing
        route(call)
    }

    /// Makes one attempt: routes the call, prepares the group, and picks the replica or node to
    /// ask.
    private func route(_ call: GroupCall) {
        if let lane = call.progress.lane {
            lane.update()
            call.progress.version = lane.router.version
            // A command with an unknown outcome stays with its group, which alone knows whether it
            // was executed.
            if let key = call.progress.key, !call.progress.isInDoubt {
                (call.attempt.contact, call.attempt.epoch) = lane.owner(of: key)
            }
        }
        guard let contact = call.attempt.contact else { preconditionFailure("a call has a group") }
        if let blockingError = blockingError(to: call) { return giveUp(call, blockingError) }
        startRun(of: contact, before: call)
        if let retryState = call.progress.retryState {
            (retryState.others, retryState.fallsBack, retryState.refusal) = (nil, false, nil)
        }
        if case .other = call.attempt.work { return ask(.none, call) }
        // Epoch 0 means that the key is moving to a group that the table doesn't know yet.
        guard call.attempt.epoch > Epoch(0) else {
            return recover(call, from: KeyspaceTable.keysInTransit(contact.name))
        }
        // A group that was merged away can't answer `staleRoute`, so the table has to decide.
        if call.progress.retryState != nil, !call.attempt.hasEffect, isOutdated(call, contact) {
            return recover(call, from: KeyspaceTable.keysInTransit(contact.name))
        }
        guard contact.isTracking else { return track(contact, for: call) }
        let replica = network.replica(of: contact)
        if needsTicket(call, replica) {
            guard enterSession(call, contact) else { return }
        }
        guard canServe(call, replica) else { return askNext(call, contact) }
        guard replica != .leader else { return serve(call) }
        if !call.staysHere, network.shouldRedirect(call) { return redirect(call, contact) }
        guard goesToLeader(call, contact), let leader = network.line(of: contact) else {
            return serve(call)
        }
        ask(leader, call, mayServe: true)
    }

    /// Whether the table knows that the group's keys have changed since the query was routed.
    private func isOutdated(_ call: GroupCall, _ contact: GroupContact) -> Bool {
        guard let router = call.progress.lane?.router else { return false }
        if router.epoch(of: contact.name) ?? .first > call.attempt.epoch { return true }
        // A group that is gone before it was asked keeps its epoch, and only loses its keys. A feed
        // may still want its last changes.
        switch call.attempt.poll?.poll.request {
        case .scan, nil:
            guard call.progress.key == nil else { return false }
            if let part = router.part(of: contact.name) { return part.isEmpty }
            return contact.table?.mayHaveDropped(groupAt: call.attempt.epoch) == true
        default: return false
        }
    }

    /// Asks other nodes, because the replica here can't serve the call soon.
    func redirect(_ call: GroupCall, _ contact: GroupContact) {
        let retryState = retryState(of: call)
        (retryState.fallsBack, retryState.others) = (true, nil)
        askNext(call, contact)
    }

    /// Serves a redirected call on the local replica after all. Returns false if the call wasn't
    /// redirected, or the replica can't serve it any more.
    private func fallBack(_ call: GroupCall, _ contact: GroupContact, isFinal: Bool) -> Bool {
        guard call.progress.retryState?.fallsBack == true,
            canServe(call, network.replica(of: contact))
        else { return false }
        call.progress.retryState?.fallsBack = false
        serve(call, isFinal: isFinal)
        return true
    }

    /// Hands the attempt to the local replica. With `isFinal`, the replica may not redirect it.
    private func serve(_ call: GroupCall, isFinal: Bool = false) {
        call.attempt.isRedirectable = !isFinal && !call.staysHere
        call.progress.isInFlight = true
        call.trace.attemptCount += 1
        (call.attempt.node, call.attempt.deadline) = (.none, call.progress.deadline)
        network.serve(call)
    }

    /// Whether the command should go to the leader's node, where it can queue for locks. A local
    /// follower would forward it straight into the leader's log, past the queue. A command with a span goes there too.
    func goesToLeader(_ call: GroupCall, _ contact: GroupContact) -> Bool {
        switch call.attempt.work {
        case .write where call.trace.isRecorded, .transact where call.trace.isRecorded: break
        case .write:
            guard contact.isContended(at: network.now, within: extended(.seconds(1))) else {
                return false
            }
        case .transact: guard call.progress.waitsInLine else { return false }
        case .read, .other: return false
        }
        return !call.staysHere && !call.progress.isInDoubt
    }

    /// Why the call can make no further attempt; nil if it can.
    func blockingError(to call: GroupCall) -> KraftError? {
        if call.progress.isCancelled { return .cancelled(call.group) }
        if let table = call.attempt.contact?.table, table.isClosed { return table.deletion }
        return network.errorBlockingCalls
    }

    /// Whether the call must get a session and a sequence number before this attempt.
    private func needsTicket(_ call: GroupCall, _ replica: ReplicaRole) -> Bool {
        switch call.progress.session {
        case .none, .given: return false
        case .pooledIfForwarded: if replica == .leader { return false }
        case .pooled: break
        }
        return call.progress.ticket == nil && !(replica == .absent && call.staysHere)
    }

    private func canServe(_ call: GroupCall, _ replica: ReplicaRole) -> Bool {
        switch replica {
        case .leader: return true
        case .absent: return false
        case .follower: return !call.needsLeader
        case .witness: if case .read = call.attempt.work { return false } else { return true }
        }
    }

    /// Asks the next node that may have the group. The node that failed most recently is asked
    /// last. When no node is left, falls back to the local replica, retries or fails.
    func askNext(_ call: GroupCall, _ contact: GroupContact, after refusal: KraftError? = nil) {
        guard !call.staysHere else {
            let error = KraftError(.notFound, "the group isn't on this node", group: contact.name)
            return giveUp(call, refusal ?? error)
        }
        var hint: NodeID? = contact.search.first(
            needsLeader: call.needsLeader, leader: network.leader(of: contact))
        if let nearest = contact.nearest, call.mayBeStale { hint = nearest }
        let isFirst = refusal == nil || call.attempt.node.isNone
        if isFirst, let hint { return ask(hint, call) }
        let retryState = retryState(of: call)
        if retryState.others == nil {
            retryState.others = contact.search.others(
                among: network.nodes, besides: isFirst ? .none : call.attempt.node)
        }
        if let next = retryState.others?.popFirst() { return ask(next, call) }
        if fallBack(call, contact, isFinal: false) { return }
        // The group may have been merged away, and then no node answers `staleRoute` for it.
        if let table = contact.table { refresh(lane(of: table)) }
        if let refusal = retryState.refusal {
            return retry(call, after: refusal.with(code: .unavailable))
        }
        if contact.table == nil, let refusal { return giveUp(call, refusal) }
        let cause: KraftError? = refusal?.code == .notFound ? nil : refusal
        let text: String = cause?.message ?? "no reachable node has the group"
        retry(
            call,
            after: KraftError(.unavailable, text, group: contact.name).with(reason: cause?.reason))
    }

    /// Sends the attempt to one node.
    ///
    /// - Parameter mayServe: Whether the local replica serves the call if that node refuses it.
    private func ask(_ node: NodeID, _ call: GroupCall, mayServe: Bool = false) {
        guard let contact = call.attempt.contact else { preconditionFailure("a call has a group") }
        var time = Duration(call.progress.deadline - network.now)
        // A partitioned node holds a request until it times out. So a request that is safe to
        // repeat gets only a part of the remaining time.
        if call.progress.isRepeated, call.attempt.tag != nil || !call.attempt.hasEffect {
            time = min(time, max(Duration(extended(.seconds(1))), time / 4))
        }
        var request: KeyspaceRequest
        do throws(KraftError) {
            request = KeyspaceRequest(contact.name, try call.encodedWork(), timeout: time)
        } catch {
            // Only this node can answer a query that has no encoding.
            if !fallBack(call, contact, isFinal: true) { giveUp(call, error) }
            return
        }
        if call.trace.isRecorded { request.trace = call.trace.span?.context.fields ?? [:] }
        if call.attempt.isForAllGroups { request.isForAllGroups = true }
        if let closure = call.attempt.closure { request.closure = closure }
        if let tag = call.attempt.tag, tag.fingerprint != 0 {
            request.fingerprint = tag.fingerprint
        }
        call.trace.attemptCount += 1
        let start = network.now
        (call.attempt.node, call.progress.isInFlight) = (node, true)
        network.ask(node, request) { [self, request] answer in
            call.trace.end(.remote)
            call.trace.remote = node
            do throws(KraftError) {
                let reply = try answer.content.get(contact.name)
                if call.attempt.hasEffect { answerTime.add(network.now - start) }
                if call.mayBeStale { considerSurvey(after: request, to: contact, begun: start) }
                // Prefer the leader next time: it serves the call without another hop.
                if !node.isNone { contact.wasServed(by: answer.leader ?? node) }
                reply.withUnsafeBytes { handleReply($0, at: answer.index, for: call) }
            } catch {
                // `notFound` says only that the other node has no replica that can serve.
                if mayServe, error.isSafeToRetry || error.code == .notFound,
                    blockingError(to: call) == nil, canServe(call, network.replica(of: contact))
                {
                    return serve(call)
                }
                // An overloaded node remains the right one to ask, because the others would forward to it.
                let isOfNode =
                    error.code == .notFound
                    || error.isSafeToRetryIfIdempotent && error.code != .overloaded
                if isOfNode, !node.isNone { contact.wasNotServed(by: node) }
                // A replica that is cut off from its leader may have missed a split.
                if error.code == .staleRoute, contact.nearest == node { contact.nearest = nil }
                handleError(error, for: call)
            }
        }
    }

    func retryState(of call: GroupCall) -> RetryState {
        if let known = call.progress.retryState { return known }
        let retryState = RetryState()
        call.progress.retryState = retryState
        return retryState
    }
}

extension GroupCall {
    /// The current attempt as a request to another node.
    fileprivate func encodedWork() throws(KraftError) -> KeyspaceRequest.Work {
        let (session, sequence) = (attempt.tag?.session.rawValue ?? 0, attempt.tag?.sequence ?? 0)
        let (command, epoch) = (attempt.payload, attempt.epoch.rawValue)
        switch attempt.work {
        case .write:
            return .propose(command: command, session: session, sequence: sequence, epoch: epoch)
        case .transact:
            return .transact(command: command, session: session, sequence: sequence, epoch: epoch)
        case .read:
            if let poll = attempt.poll?.poll {
                return .changes(poll: ByteWriter.bytes(of: poll) ?? [], epoch: epoch)
            }

            return .read(query: try encodedQuery(), freshness: freshness, epoch: epoch)
        case .other(let work): return work
        }
    }
}
