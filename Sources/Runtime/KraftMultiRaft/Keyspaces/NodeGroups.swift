/// The groups of a keyspace, for a node of the cluster: it has a replica, or asks a node that has one.
struct NodeGroups<Machine: KeyedStateMachine & Sendable>: GroupAccess {
    typealias Command = Machine.Command
    typealias Reply = Machine.Reply
    typealias Query = Machine.Query
    typealias Answer = Machine.Answer

    private let kraft: KraftMultiRaft
    private let table: KeyspaceTable
    private let others: DistantGroups<Machine>

    init(_ kraft: KraftMultiRaft, _ table: KeyspaceTable) {
        (self.kraft, self.table) = (kraft, table)
        others = DistantGroups(table, PeerTransport(kraft: kraft))
    }

    var transport: any KeyspaceTransport { others.transport }

    /// Nil if the group isn't on this node.
    private func here(
        _ group: GroupName
    ) throws(KraftError) -> Group<TransactionalMachine<Machine>>? {
        do throws(KraftError) {
            return try kraft.group(group, of: TransactionalMachine<Machine>.self)
        } catch {
            guard error.code == .notFound else { throw error }
            return nil
        }
    }

    func track(
        _ group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [Claim] {
        guard try here(group) != nil else {
            return try await others.track(group, deadline: deadline)
        }
        let status = try await kraft.trackedStatus(of: group, deadline: deadline)
        return status.claim.map { [$0] } ?? []
    }

    func sessionBirth(
        for group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> GroupTime? { await kraft.sessionBirth(for: group) }

    func openSession(
        _ session: SessionID, in group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        guard let here = try here(group) else {
            return try await others.openSession(session, in: group, deadline: deadline)
        }
        try await here.openCommandSession(session, deadline: deadline)
    }

    func propose(
        _ command: Machine.Command, _ tag: SessionTag, to route: Route,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Machine.Reply {
        guard let here = try here(route.group) else {
            return try await others.propose(
                command, tag, to: route, deadline: deadline)
        }
        let (_, reply) = try await here.proposeIndexed(
            TransactionalMachine<Machine>.Command.own(command), as: tag, route: route.epoch,
            timeout: deadline.timeLeft)
        guard case .own(let reply) = reply else { throw .locked(route.group) }
        return reply
    }

    func transact(
        _ command: TransactionCommand, in session: SessionTag?, to route: Route,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> TransactionReply {
        guard let here = try here(route.group) else {
            return try await others.transact(command, in: session, to: route, deadline: deadline)
        }
        return try await here.transact(command, in: session, route.epoch, deadline: deadline)
    }

    func read(
        _ query: Machine.Query, _ consistency: ReadConsistency, of route: Route,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Machine.Answer {
        guard let here = try here(route.group) else {
            return try await others.read(query, consistency, of: route, deadline: deadline)
        }
        return try await here.answer(to: query, consistency, route.epoch, deadline: deadline)
    }

    /// Asks other nodes only if the groups here say nothing new.
    func refresh() async throws(KraftError) {
        guard try !table.learn(await kraft.claims()) else { return }
        try await others.refresh()
    }
}

extension Group {
    /// Opens a session for `Keyspace`.
    func openCommandSession(
        _ session: SessionID, deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        do throws(KraftError) {
            try await openSession(
                session, ttl: CommandSession.timeToLive, timeout: deadline.timeLeft)
        } catch {
            // Whether the session is open is unknown, but no command was proposed yet.
            throw error.knownToHaveNoEffect
        }
    }
}

extension Group {
    func transact<Machine: KeyedStateMachine>(
        _ command: TransactionCommand, in session: SessionTag?, _ epoch: Epoch,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> TransactionReply where S == TransactionalMachine<Machine> {
        let reply: S.Reply
        if let session {
            let call = try await finalCall(
                S.Command.transaction(command), session, epoch, timeout: deadline.timeLeft)
            guard call.error == nil else { return .forgotten }
            reply = try call.reply()
        } else {
            reply = try await propose(
                .transaction(command), route: epoch, timeout: deadline.timeLeft)
        }
        guard case .transaction(let reply) = reply else {
            throw KraftError(
                .badRequest, "the session has used the number for another command", group: name)
        }
        return reply
    }

    /// Waits until a transaction that may already be committed has reached the query's keys.
    func answer<Machine: KeyedStateMachine>(
        to query: Machine.Query, _ consistency: ReadConsistency, _ epoch: Epoch,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Machine.Answer where S == TransactionalMachine<Machine> {
        var query = TransactionalMachine<Machine>.Query(query)
        if consistency == .local { query.lastLock = .zero }
        while true {
            let answer = try await read(
                query, consistency, route: epoch, timeout: deadline.timeLeft)
            switch answer {
            case .own(let answer): return answer
            case .locked(let lock):
                guard deadline.timeLeft > .milliseconds(3), !Task.isCancelled else {
                    throw .locked(name)
                }
                query.waits(for: lock)
                try? await Task.sleep(for: .milliseconds(3))
            }
        }
    }
}

/// Carries requests over the connections between the nodes.
struct PeerTransport: KeyspaceTransport {
    let kraft: KraftMultiRaft

    var requestTimeout: Duration { kraft.configuration.requestTimeout }
    var end: KraftError? { kraft.running == nil ? .notRunning() : nil }

    /// The other nodes that this one hears, first those that report having groups.
    func nodes() async -> [NodeID] {
        let peers = await kraft.peers().filter { $0.isAlive && !$0.hasLeft }
        return (peers.filter { $0.groups > 0 } + peers.filter { $0.groups == 0 }).map(\.node)
    }

    func ask(
        _ node: NodeID, _ request: KeyspaceRequest
    ) async throws(KraftError) -> NodeAnswer {
        guard let shared = kraft.running?.shared, let port = kraft.keyspaces.port else {
            throw .notRunning()
        }
        let call = KeyspaceCall(group: GroupName(request.group))
        return NodeAnswer(
            try await shared.result(of: call) { _, call in port.ask(node, request, call: call) })
    }
}
