import KraftEngine
import KraftRouting
import RaftCore

/// A client's handle for one request.
public struct RequestID: Hashable, Sendable {
    let index: Int
}

/// The state of a request.
public enum RequestOutcome<Value> {
    /// The request hasn't ended yet.
    case pending
    /// For a read, `index` is the last index that the answering node had applied.
    case done(index: LogIndex, Value)
    /// The request had no effect and never will.
    case refused(Completion.Refusal)
    /// May or may not have taken effect: its node died, or the engine said so.
    case unknown

    /// Whether the request hasn't ended yet.
    public var isPending: Bool { if case .pending = self { true } else { false } }
    /// Whether the request has succeeded.
    public var isDone: Bool { if case .done = self { true } else { false } }
    /// Whether the request was refused, and so had no effect.
    public var isRefused: Bool { if case .refused = self { true } else { false } }
    /// The request's result, or nil unless it has succeeded.
    public var value: Value? { if case .done(_, let value) = self { value } else { nil } }
}

/// What the simulation knows about a request. Its position in `Simulation.requests` is `token - 1`.
struct Request<Machine: StateMachine> {
    enum Kind {
        case open, propose, read, transfer, remove, change, session, snapshot, keyRange, readmission
        /// Removes an incarnation of a group, so that the next can be created.
        case replace
    }

    var kind: Kind
    var node: Int
    var bootEpoch: Int
    var group: Int
    var begun: UInt64
    /// The simulated time by which it must have ended.
    var due: UInt64 = .max
    /// The hash of the proposed command.
    var command: UInt64 = 0
    var ticket = RequestOracle.Ticket()
    var query: Machine.Query?
    /// What was known about the sessions that the request uses or changes; empty for other
    /// requests.
    var sessionTickets: [SessionOracle.Ticket] = []
    var change: SessionChange?
    var reply: RequestOutcome<Machine.Reply> = .pending
    /// For `session`, `snapshot` and `keyRange` requests.
    var sessions: RequestOutcome<[UInt8]> = .pending
    var answer: RequestOutcome<Machine.Answer> = .pending
    /// Whether a request of any kind is done, refused or unknown.
    var isEnded = false
    var changedThen: ((RequestOutcome<[UInt8]>) -> Void)?
    var repliedThen: ((RequestOutcome<Machine.Reply>) -> Void)?
    var answeredThen: ((RequestOutcome<Machine.Answer>) -> Void)?
}

/// Client requests: proposals, reads and administrative commands.
///
/// Each request gets a record in `requests`, and a token that the engine returns with the outcome.
/// The oracles (invariant checkers) note in a *ticket* what clients already knew when the request
/// began, and check the outcome against that. A *track* is the number that `Oracles` gives to one
/// incarnation of a group.
extension Simulation {
    // MARK: Requests

    /// Proposes a command on a node, as a client of that node would. Never blocks: run the
    /// simulation and then check `outcome(of:)`, or pass `then` to be called.
    ///
    /// With a `session` of the group that `changeSessions` opened, the command can
    /// then be proposed again, on any node, and takes effect once.
    /// With `mayMove`, the command's key may go to another group before the command is
    /// proposed again. The oracles see each group alone, so the caller must compare the answers.
    @discardableResult
    public func propose(
        on node: NodeID, group: String, _ command: Machine.Command, session: SessionTag? = nil,
        timeout: Nanoseconds = .seconds(5), route: Epoch? = nil, mayMove: Bool = false,
        then: ((RequestOutcome<Machine.Reply>) -> Void)? = nil
    ) -> RequestID {
        let node = nodes[position(of: node)]
        let group = position(of: group)
        var writer = ByteWriter(capacity: 128)
        command.encode(into: &writer)
        let hash = TraceHash.of(writer.bytes)
        let token = begin(.propose, on: node, group: group, timeout: timeout)
        let requestIndex = Int(token) - 1
        requests[requestIndex].command = hash
        detail("request \(token): propose \(hash) on node \(node.id), \(groupNames[group])")
        requests[requestIndex].repliedThen = then
        pastCoverage.count(.proposals)
        guard let (box, replica) = usable(node, group: group) else {
            end(requestIndex, .refused(.nodeStopped))
            return RequestID(index: requestIndex)
        }
        if !mayMove { requests[requestIndex].ticket = oracles.requests.begin(replica.track) }
        if options.checks.commandsAreUnique { oracles.times.propose(hash, now: wallClock) }
        if let session {
            if !mayMove { beginTry(requestIndex, of: session, command: hash, track: replica.track) }
        } else if options.checks.commandsAreUnique {
            oracles.requests.remember(command: hash, request: requestIndex)
        }
        trace(node, 50, hash)
        let now = instant(node)
        writer.bytes.withUnsafeBytes { bytes in
            if let session {
                box.engine.propose(
                    replica.slot, bytes, session: session, route: route, token: token,
                    deadline: now + timeout, now: now)
            } else {
                box.engine.propose(
                    replica.slot, bytes, route: route, token: token, deadline: now + timeout,
                    now: now)
            }
        }
        touch(node)
        return RequestID(index: requestIndex)
    }

    /// Reads on a node; linearizable by default.
    @discardableResult
    public func read(
        on node: NodeID, group: String, _ query: Machine.Query,
        freshness: ReadFreshness = .linearizable, timeout: Nanoseconds = .seconds(5),
        route: Epoch? = nil, then: ((RequestOutcome<Machine.Answer>) -> Void)? = nil
    ) -> RequestID {
        let node = nodes[position(of: node)]
        let group = position(of: group)
        let token = begin(.read, on: node, group: group, timeout: timeout)
        let requestIndex = Int(token) - 1
        requests[requestIndex].query = query
        detail("request \(token): read on node \(node.id), \(groupNames[group])")
        requests[requestIndex].answeredThen = then
        pastCoverage.count(.reads)
        guard let (box, replica) = usable(node, group: group) else {
            end(requestIndex, .refused(.nodeStopped))
            return RequestID(index: requestIndex)
        }
        requests[requestIndex].ticket = ticket(replica.track, freshness)
        trace(node, 51, token)
        let now = instant(node)
        box.engine.read(
            replica.slot, freshness, route: route, token: token, deadline: now + timeout, now: now)
        touch(node)
        return RequestID(index: requestIndex)
    }

    /// What a read must see at least. A bounded read may be staler than its bound by the factor
    /// 100/89, which allows for a clock that runs a tenth too slow.
    private func ticket(_ track: Int, _ freshness: ReadFreshness) -> RequestOracle.Ticket {
        oracles.requests.now = time
        guard case .bounded(let span) = freshness else { return oracles.requests.begin(track) }
        return oracles.requests.begin(track, staleness: span.rawValue / 89 * 100 + 100)
    }

    /// Reads what this node has applied, without asking other nodes. Nil if the node can't answer.
    public func localRead(on node: NodeID, group: String, _ query: Machine.Query) -> Machine.Answer?
    {
        let node = nodes[position(of: node)]
        return usable(node, group: position(of: group))?.1.machine.answer(query)
    }

    /// Asks a node to transfer a group's leadership to another.
    @discardableResult
    public func transfer(
        _ group: String, to target: NodeID, on node: NodeID, timeout: Nanoseconds = .seconds(5)
    ) -> RequestID {
        let node = nodes[position(of: node)]
        let token = begin(.transfer, on: node, group: position(of: group), timeout: timeout)
        let request = RequestID(index: Int(token) - 1)
        guard let (box, replica) = usable(node, group: position(of: group)) else {
            end(request.index, .refused(.nodeStopped))
            return request
        }
        pastCoverage.count(.transfersAsked)
        trace(node, 52, UInt64(target.rawValue))
        let now = instant(node)
        box.engine.transfer(
            replica.slot, to: target, token: token, deadline: now + timeout, now: now)
        touch(node)
        return request
    }

    /// Asks a node to change a group's members. The request is done when the change has begun; the
    /// rest happens by itself.
    @discardableResult
    public func changeMembers(
        of group: String, _ change: MembershipChange, on node: NodeID,
        timeout: Nanoseconds = .seconds(5)
    ) -> RequestID {
        let node = nodes[position(of: node)]
        let token = begin(.change, on: node, group: position(of: group), timeout: timeout)
        let request = RequestID(index: Int(token) - 1)
        guard let (box, replica) = usable(node, group: position(of: group)) else {
            end(request.index, .refused(.nodeStopped))
            return request
        }
        trace(node, 58, token)
        pastCoverage.count(.changesAsked)
        wishes[replica.group].isChanged = true
        note("\(group) is to change by \(change.summary), asked on node \(node.id)")
        let now = instant(node)
        box.engine.changeMembers(
            replica.slot, change, token: token, deadline: now + timeout, now: now)
        touch(node)
        return request
    }

    /// Asks a node to take a snapshot of a group.
    @discardableResult
    public func snapshot(
        _ group: String, on node: NodeID, timeout: Nanoseconds = .seconds(5)
    ) -> RequestID {
        let node = nodes[position(of: node)]
        let token = begin(.snapshot, on: node, group: position(of: group), timeout: timeout)
        let request = RequestID(index: Int(token) - 1)
        guard let (box, replica) = usable(node, group: position(of: group)) else {
            end(request.index, .refused(.nodeStopped))
            return request
        }
        pastCoverage.count(.snapshotsAsked)
        trace(node, 59, token)
        let now = instant(node)
        box.engine.snapshot(replica.slot, token: token, deadline: now + timeout, now: now)
        touch(node)
        return request
    }

    /// Removes a group from one node for good. Refused while another group may need this replica,
    /// see `Engine.mayRemove`.
    @discardableResult
    public func removeGroup(_ group: String, on node: NodeID) -> RequestID {
        let node = nodes[position(of: node)]
        let group = position(of: group)
        let token = begin(.remove, on: node, group: group)
        let request = RequestID(index: Int(token) - 1)
        guard let (box, replica) = usable(node, group: group) else {
            end(request.index, .refused(.nodeStopped))
            return request
        }
        guard box.engine.mayRemove(replica.slot, isReplaced: false) else {
            end(request.index, .refused(.conflict))
            return request
        }
        node.forget(replica)
        node.removedGroups.append(group)
        oracles.durability.remove(replica.track)
        trace(node, 53, UInt64(group))
        box.engine.removeGroup(replica.slot, token: token, now: instant(node))
        touch(node)
        return request
    }

    // MARK: Outcomes

    /// The state of a proposal.
    public func outcome(of request: RequestID) -> RequestOutcome<Machine.Reply> {
        requests[request.index].reply
    }

    /// The state of a read.
    public func answer(of request: RequestID) -> RequestOutcome<Machine.Answer> {
        requests[request.index].answer
    }

    /// Whether a request of any kind has ended, successfully or not.
    public func isEnded(_ request: RequestID) -> Bool { requests[request.index].isEnded }

    /// Whether a transfer or removal succeeded.
    public func isDone(_ request: RequestID) -> Bool {
        requests[request.index].isEnded && requests[request.index].ticket.isDone
    }

    // MARK: The driver's part

    /// Records a request, and returns its token for the engine.
    func begin(
        _ kind: Request<Machine>.Kind, on node: SimulatedNode<Machine>, group: Int,
        timeout: Nanoseconds? = nil
    ) -> RequestToken {
        var request = Request<Machine>(
            kind: kind, node: node.position, bootEpoch: node.bootEpoch, group: group, begun: time)
        if let timeout { request.due = time + timeout.rawValue }
        requests.append(request)
        pendingRequests += 1
        // Ended requests are removed from this list only now and then, which is cheaper.
        if node.openRequests.count >= 256 { node.openRequests.removeAll { requests[$0].isEnded } }
        node.openRequests.append(requests.count - 1)
        return RequestToken(requests.count)
    }

    private func close(_ index: Int) {
        requests[index].isEnded = true
        pendingRequests -= 1
    }

    /// A node's engine and its replica of a group; nil if the node is down or paused, or the
    /// replica isn't open.
    func usable(
        _ node: SimulatedNode<Machine>, group: Int
    ) -> (EngineBox, Replica<Machine>)? {
        guard let box = node.box, !node.isPaused, let replica = node.replica(of: group),
            replica.isOpen
        else { return nil }
        return (box, replica)
    }

    /// Answers a read from the state machine as it is now.
    func answer(_ node: SimulatedNode<Machine>, token: RequestToken, slot: GroupSlot) {
        guard let requestIndex = pending(token, node), let query = requests[requestIndex].query
        else { return }
        guard let replica = node.replica(at: slot) else {
            // The group was removed in the very turn in which the read could be answered.
            return end(requestIndex, .refused(.groupNotFound))
        }
        trace(node, 54, token)
        let index = replica.lastSample?.applied ?? .zero
        let applied = max(index, replica.appliedIndex)
        oracles.requests.now = time
        report(
            oracles.requests.read(
                requests[requestIndex].ticket, node: node.id, applied: replica.appliedIndex))
        pastCoverage.count(.readsAnswered)
        close(requestIndex)
        requests[requestIndex].answer = .done(index: applied, replica.machine.answer(query))
        detail("request \(requestIndex + 1): answered at \(applied)")
        requests[requestIndex].answeredThen?(requests[requestIndex].answer)
        requests[requestIndex].answeredThen = nil
    }

    func complete(
        _ node: SimulatedNode<Machine>, _ completion: Completion, replies: [UInt8]
    ) {
        guard let requestIndex = pending(completion.token, node) else { return }
        switch completion.outcome {
        case .done(let index, let start, let count):
            trace(node, 55, completion.token)
            guard start >= 0, count >= 0, start + count <= replies.count else {
                report((.interface, "node \(node.id) names a reply outside the reply bytes"))
                return
            }
            finish(requestIndex, index: index, reply: replies[start..<start + count])
        case .refused(let reason, _):
            trace(node, 56, UInt64(reason.rawValue))
            end(requestIndex, .refused(reason))
        case .unknown, .forgotten:
            trace(node, 57, completion.token)
            if case .forgotten = completion.outcome { refuseTries(requestIndex, reason: nil) }
            end(requestIndex, .unknown)
        }
    }

    /// The index of the request that a node wants to end. Reports a violation and returns nil
    /// unless the request is pending and was given to this process.
    private func pending(_ token: RequestToken, _ node: SimulatedNode<Machine>) -> Int? {
        guard token >= 1, token <= UInt64(requests.count) else {
            report((.interface, "node \(node.id) ends request \(token), which nobody made"))
            return nil
        }
        let requestIndex = Int(token) - 1
        let request = requests[requestIndex]
        guard request.node == node.position, request.bootEpoch == node.bootEpoch, !request.isEnded
        else {
            report((.interface, "node \(node.id) ends request \(token) twice or for another"))
            return nil
        }
        return requestIndex
    }

    /// Ends a request that has succeeded.
    private func finish(_ position: Int, index: LogIndex, reply bytes: ArraySlice<UInt8>) {
        let request = requests[position]
        let node = nodes[request.node]
        close(position)
        requests[position].ticket.isDone = true
        switch request.kind {
        case .open:
            guard let replica = node.replica(of: request.group) else { return }
            replica.isOpen = true
            // The operators may want something else by now.
            reconcile(request.group, on: node)
        case .remove, .readmission: break
        case .replace: reconcile(request.group, on: node)
        case .change: pastCoverage.count(.changesBegun)
        case .snapshot, .keyRange: requests[position].sessions = .done(index: index, Array(bytes))
        case .transfer:
            pastCoverage.count(.transfersDone)
        case .session:
            finishChange(position, index: index, reply: Array(bytes))
        case .read:
            report((.interface, "a read ended with a reply"))
        case .propose:
            pastCoverage.count(.acknowledged)
            oracles.requests.now = time
            report(
                oracles.acknowledge(
                    request.ticket, command: request.command, request: position, index: index))
            compareAnswers(position, index: index, reply: bytes)
            let decoded = bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                reader.content = .reply
                return try? Machine.Reply(from: &reader)
            }
            guard let decoded else {
                report((.interface, "the reply to request \(position + 1) can't be decoded"))
                return
            }
            requests[position].reply = .done(index: index, decoded)
            detail("request \(position + 1): done at \(index)")
            requests[position].repliedThen?(requests[position].reply)
            requests[position].repliedThen = nil
        }
    }

    /// Ends a request that was refused or whose outcome is unknown, and calls its callback.
    func end(_ index: Int, _ outcome: RequestOutcome<Void>) {
        let kind = requests[index].kind
        close(index)
        detail("request \(index + 1): \(outcome)")
        let then = (requests[index].repliedThen, requests[index].answeredThen)
        let changedThen = requests[index].changedThen
        requests[index].changedThen = nil
        requests[index].repliedThen = nil
        requests[index].answeredThen = nil
        if case .refused(let reason) = outcome {
            requests[index].reply = .refused(reason)
            requests[index].answer = .refused(reason)
            requests[index].sessions = .refused(reason)
            switch (kind, reason) {
            case (.read, _): pastCoverage.count(.readsRefused)
            case (.change, _): pastCoverage.count(.changesRefused)
            case (.propose, .overloaded): pastCoverage.count(.overloaded)
            case (.propose, .staleRoute): pastCoverage.count(.staleRoutes)
            case (.propose, _): pastCoverage.count(.refused)
            case (.open, _):
                report((.interface, "a group could not be opened: \(reason)"))
            default: break
            }
            refuseTries(index, reason: reason)
            if kind == .propose, requests[index].sessionTickets.isEmpty {
                let command = requests[index].command
                report(oracles.requests.refuse(command: command, reason: reason))
            }
        } else {
            requests[index].reply = .unknown
            requests[index].answer = .unknown
            requests[index].sessions = .unknown
            if kind == .propose { pastCoverage.count(.unknown) }
        }
        then.0?(requests[index].reply)
        then.1?(requests[index].answer)
        changedThen?(requests[index].sessions)
    }

    func openRequests(of node: SimulatedNode<Machine>) -> [Int] {
        node.openRequests.filter { !requests[$0].isEnded }
    }
}

extension MembershipChange {
    /// For a log.
    var summary: String {
        let parts = add.map { "+\($0.node) \($0.kind)" } + remove.map { "-\($0)" }
        return parts.isEmpty ? "nothing" : parts.joined(separator: ", ")
    }
}
