/// Carries calls to groups: finds the group of a key and a node that has it, and tries again while that is safe and
/// there is time. Each loop of a node has one, and so has each client. Loop-confined.
///
/// It has no IO, clock, dice or tasks of its own: see `CallNetwork`.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
package final class Caller: @unchecked Sendable {
    /// Where a call goes.
    package enum Target: Sendable {
        /// To the group that owns the key, whichever that is by then.
        case key([UInt8])
        /// The call fails with `staleRoute` if the group's keys have changed. `place`: see `Lane.contact`.
        case route(Route, place: Int = 0)
    }

    /// For how many groups outside keyspaces it remembers who has them.
    private static let strangerLimit = 4_096

    package let network: any CallNetwork
    @exclusivity(unchecked) private var lanes: [Lane] = []
    private var strangers: [GroupName: GroupContact] = [:]
    var transactions = TransactionsUnderWay()

    /// How long other nodes have taken to answer commands.
    private var answerTime = SmoothedTime()

    package init(_ network: any CallNetwork) { self.network = network }

    /// Extends a timeout by what slow links and disks need.
    package func extended(_ timeout: Nanoseconds) -> Nanoseconds {
        timeout.extended(for: network.roundTime ?? answerTime.value)
    }

    func lane(of table: KeyspaceTable) -> Lane {
        if let known = lanes.first(where: { $0.table === table }) {
            known.update()
            return known
        }
        let lane = Lane(table)
        lanes.removeAll { $0.table.isClosed }
        lanes.append(lane)
        return lane
    }

    // MARK: Starting

    /// Starts a call whose `attempt` says what to do. It may end before this returns.
    package func start(
        _ call: GroupCall, to target: Target, in table: KeyspaceTable,
        session: GroupCall.Session = .none, timeout: Nanoseconds, isRepeated: Bool = false
    ) {
        let lane = lane(of: table)
        begin(call, timeout: timeout, isRepeated: isRepeated)
        (call.progress.lane, call.progress.session) = (lane, session)
        if case .given(let tag) = session { call.attempt.tag = tag }
        switch target {
        case .key(let key): call.progress.key = key
        case .route(let route, let place):
            call.attempt.contact = lane.contact(route.group, at: place)
            call.attempt.epoch = route.epoch
        }
        attempt(call)
    }

    /// Starts a call that is no command or query, to any node that has the group.
    package func start(
        _ call: GroupCall, _ work: KeyspaceRequest.Work, to group: GroupName,
        in table: KeyspaceTable?, timeout: Nanoseconds, isRepeated: Bool = false
    ) {
        let contact = table.map { lane(of: $0).contact(group) } ?? stranger(group)
        start(call, work, to: contact, timeout: timeout, isRepeated: isRepeated)
    }

    func start(
        _ call: GroupCall, _ work: KeyspaceRequest.Work, to contact: GroupContact,
        timeout: Nanoseconds, isRepeated: Bool
    ) {
        begin(call, timeout: timeout, isRepeated: isRepeated)
        (call.attempt.work, call.attempt.contact) = (.other(work), contact)
        attempt(call)
    }

    private func stranger(_ group: GroupName) -> GroupContact {
        if let known = strangers[group] { return known }
        if strangers.count == Caller.strangerLimit { strangers = [:] }
        let contact = GroupContact(group, in: nil)
        strangers[group] = contact
        return contact
    }

    private func begin(_ call: GroupCall, timeout: Nanoseconds, isRepeated: Bool) {
        precondition(call.progress.caller == nil, "the call is under way")
        call.progress.caller = self
        call.progress.deadline = network.now + timeout
        call.progress.isRepeated = isRepeated || call.isPatient
        (call.attempt.tag, call.attempt.node) = (nil, .none)
    }

    /// Makes no further attempt. Returns what the call's owner may be told at once.
    package func cancel(_ call: GroupCall) -> KraftError {
        guard call.progress.caller != nil else { return .cancelled() }
        call.progress.isCancelled = true
        let mayTakeEffect: Bool =
            call.attempt.hasEffect && (call.progress.isInFlight || call.progress.isInDoubt)
        return mayTakeEffect ? .cancelledInFlight(call.group) : .cancelled(call.group)
    }

    // MARK: Attempts

    func attempt(_ call: GroupCall) {
        if let lane = call.progress.lane {
            lane.update()
            call.progress.version = lane.router.version
            // Only the group that may have carried a command out can tell.
            if let key = call.progress.key, !call.progress.isInDoubt {
                (call.attempt.contact, call.attempt.epoch) = lane.owner(of: key)
            }
        }
        guard let contact = call.attempt.contact else { preconditionFailure("a call has a group") }
        if let obstacle = obstacle(to: call) { return giveUp(call, obstacle) }
        if let retryState = call.progress.retryState {
            (retryState.others, retryState.fallsBack, retryState.refusal) = (nil, false, nil)
        }
        if case .other = call.attempt.work { return ask(.none, call) }
        guard call.attempt.epoch > Epoch(0) else {
            return recover(call, from: KeyspaceTable.onTheirWay(contact.name))
        }
        // A group that was merged away can't refuse the route any more.
        if call.progress.retryState != nil, !call.attempt.hasEffect,
            call.progress.lane?.router.epoch(of: contact.name) ?? .first > call.attempt.epoch
        {
            return recover(call, from: KeyspaceTable.onTheirWay(contact.name))
        }
        guard contact.isTracking else { return track(contact, for: call) }
        let replica = network.replica(of: contact)
        if needsTicket(call, replica) {
            guard enterSession(call, contact) else { return }
        }
        guard canServe(call, replica) else { return askNext(call, contact) }
        guard replica != .leader else { return serve(call) }
        if !call.staysHere, network.shouldRedirect(call) { return redirect(call, contact) }
        guard waitsInLine(call, contact), let leader = network.line(of: contact) else {
            return serve(call)
        }
        ask(leader, call, mayServe: true)
    }

    /// Asks other nodes, because the replica here can't serve the call soon.
    func redirect(_ call: GroupCall, _ contact: GroupContact) {
        let retryState = retryState(of: call)
        (retryState.fallsBack, retryState.others) = (true, nil)
        askNext(call, contact)
    }

    /// Serves a redirected call here after all. False if it wasn't redirected, or the replica is gone.
    private func fallBack(_ call: GroupCall, _ contact: GroupContact, isFinal: Bool) -> Bool {
        guard call.progress.retryState?.fallsBack == true,
            canServe(call, network.replica(of: contact))
        else { return false }
        call.progress.retryState?.fallsBack = false
        serve(call, isFinal: isFinal)
        return true
    }

    private func serve(_ call: GroupCall, isFinal: Bool = false) {
        call.attempt.isRedirectable = !isFinal && !call.staysHere
        call.progress.isInFlight = true
        (call.attempt.node, call.attempt.deadline) = (.none, call.progress.deadline)
        network.serve(call)
    }

    /// The replica here would put the command into the leader's log at once.
    private func waitsInLine(_ call: GroupCall, _ contact: GroupContact) -> Bool {
        switch call.attempt.work {
        case .write:
            guard contact.isContended(at: network.now, within: extended(.seconds(1))) else {
                return false
            }
        case .transact: guard call.progress.waitsInLine else { return false }
        case .read, .other: return false
        }
        return !call.staysHere && !call.progress.isInDoubt
    }

    func obstacle(to call: GroupCall) -> KraftError? {
        if call.progress.isCancelled { return .cancelled(call.group) }
        if let table = call.attempt.contact?.table, table.isClosed { return table.deletion }
        return network.obstacleToCalls
    }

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

    /// Asks the next node that may have the group. The one that has failed last comes last.
    func askNext(_ call: GroupCall, _ contact: GroupContact, after refusal: KraftError? = nil) {
        guard !call.staysHere else {
            let error = KraftError(.notFound, "the group isn't on this node", group: contact.name)
            return giveUp(call, refusal ?? error)
        }
        let failing = contact.holder.flatMap { $0.isServing ? nil : $0.node }
        var hint = failing == nil ? contact.holder?.node : nil
        if hint == nil || call.needsLeader, let leader = network.leader(of: contact),
            leader != failing
        {
            hint = leader
        }
        let isFirst = refusal == nil || call.attempt.node.isNone
        if isFirst, let hint { return ask(hint, call) }
        let retryState = retryState(of: call)
        if retryState.others == nil {
            let nodes = network.nodes
            let start = failing.flatMap { nodes.firstIndex(of: $0) }.map { $0 + 1 } ?? 0
            let asked = isFirst ? NodeID.none : call.attempt.node
            retryState.others = (nodes[start...] + nodes[..<start]).filter { $0 != asked }[...]
        }
        if let next = retryState.others?.popFirst() { return ask(next, call) }
        if fallBack(call, contact, isFinal: false) { return }
        if let refusal = retryState.refusal {
            return retry(
                call, after: KraftError(.unavailable, refusal.message, group: contact.name))
        }
        if contact.table == nil, let refusal { return giveUp(call, refusal) }
        // A group that was merged away can't say so.
        if let table = contact.table { refresh(lane(of: table)) }
        let reason = refusal.flatMap { $0.code == .notFound ? nil : $0.message }
        retry(
            call,
            after: KraftError(
                .unavailable, reason ?? "no reachable node has the group", group: contact.name))
    }

    /// - `mayServe`: the replica here takes the call if that node doesn't.
    private func ask(_ node: NodeID, _ call: GroupCall, mayServe: Bool = false) {
        guard let contact = call.attempt.contact else { preconditionFailure("a call has a group") }
        var time = Duration(call.progress.deadline - network.now)
        // A node that has lost the others keeps requests until their time is up.
        if call.progress.isRepeated, call.attempt.tag != nil || !call.attempt.hasEffect {
            time = min(time, max(Duration(extended(.seconds(1))), time / 4))
        }
        let request: KeyspaceRequest
        do throws(KraftError) {
            request = KeyspaceRequest(contact.name, try call.encodedWork(), timeout: time)
        } catch {
            // Only this node can answer a query that has no encoding.
            if !fallBack(call, contact, isFinal: true) { giveUp(call, error) }
            return
        }
        let start = network.now
        (call.attempt.node, call.progress.isInFlight) = (node, true)
        network.ask(node, request) { [self] answer in
            do throws(KraftError) {
                let reply = try answer.content.get(contact.name)
                if call.attempt.hasEffect { answerTime.add(network.now - start) }
                // Any node that has the group would do, but the leader needs nobody else.
                if !node.isNone { contact.wasServed(by: answer.leader ?? node) }
                reply.withUnsafeBytes { take($0, at: answer.index, for: call) }
            } catch {
                if mayServe, [.notFound, .overloaded, .unavailable].contains(error.code),
                    obstacle(to: call) == nil, canServe(call, network.replica(of: contact))
                {
                    return serve(call)
                }
                let isOfNode = [.unavailable, .outcomeUnknown, .notFound].contains(error.code)
                if isOfNode, !node.isNone { contact.wasNotServed(by: node) }
                take(error.byItsMeaning, for: call)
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
    /// The attempt as another node is asked for it.
    fileprivate func encodedWork() throws(KraftError) -> KeyspaceRequest.Work {
        let (session, sequence) = (attempt.tag?.session.rawValue ?? 0, attempt.tag?.sequence ?? 0)
        let (command, epoch) = (attempt.payload, attempt.epoch.rawValue)
        switch attempt.work {
        case .write:
            return .propose(command: command, session: session, sequence: sequence, epoch: epoch)
        case .transact:
            return .transact(command: command, session: session, sequence: sequence, epoch: epoch)
        case .read:
            let freshness = needsLeader ? .leader : attempt.consistency.forOthers
            return .read(query: try encodedQuery(), freshness: freshness, epoch: epoch)
        case .other(let work): return work
        }
    }
}
