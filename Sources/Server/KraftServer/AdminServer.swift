import KraftDirectory
import KraftKeyValue
import KraftLoop
import KraftMultiRaft
import KraftRouting
import Logging
import Synchronization

/// Serves a node's HTTP interface: keys, groups, cluster, health and metrics.
///
/// `HTTPPort` runs on the node's loop, and carries out simple requests on keys there. All others
/// are answered here, in tasks.
public final class AdminServer: Sendable {
    /// The limit of open connections of a port. Further ones wait in the kernel's queue.
    public static let connectionLimit = OpenFiles.connectionLimit(most: 4_096, ports: 2)
    /// The limit of bytes in the bodies of all requests in flight. Beyond it requests are
    /// `overloaded`.
    public static let bodyBudgetBytes = 256 << 20

    let node: NodeID
    private let manager: KraftMultiRaft
    private let listen: (host: String, port: Int)
    private let redis: (host: String, port: Int)?
    private let keys: KeyHandler
    private let cluster: ClusterHandler
    private let sessions: SessionKeeper
    private let membership: MembershipHandler
    private let roster: RosterHandler
    private let backups: BackupHandler
    private let splits: SplitHandler
    private let keeper: DirectoryKeeper
    private let arrangement: DirectoryHandler
    let directory: RoutingDirectory
    private let relay: Relay
    private let logger: Logger
    private let book: AddressBook
    private let state = Mutex(State())
    private let stopping = AsyncStream<Never>.makeStream()

    private struct State {
        var port: HTTPPort?
        var calls: GroupCalls?
        var transactions: Transactions?
    }

    /// - `listen`: host and port; port 0 picks a free one.
    /// - `redis`: the same for the Redis port; nil if there is none.
    /// - `router`: maps keys to groups of `manager` whose state machine is a `KeyValueStore`. Nil
    ///   if this node doesn't know the routing yet: until `settle`, it asks other nodes.
    public init(
        node: NodeID, manager: KraftMultiRaft, router: KraftRouting.Router?,
        listen: (host: String, port: Int), redis: (host: String, port: Int)? = nil,
        datacenter: String? = nil, logger: Logger
    ) {
        self.node = node
        self.manager = manager
        self.listen = listen
        self.redis = redis
        self.logger = logger
        let directory = RoutingDirectory(router)
        book = AddressBook(manager: manager)
        self.directory = directory
        relay = Relay(manager: manager, routing: directory)
        keeper = DirectoryKeeper(
            manager: manager, routing: directory, relay: relay, datacenter: datacenter,
            logger: logger)
        arrangement = DirectoryHandler(manager: manager, keeper: keeper, book: book)
        sessions = SessionKeeper(manager: manager, directory: directory, relay: relay)
        keys = KeyHandler(
            manager: manager, directory: directory, book: book, sessions: sessions)
        cluster = ClusterHandler(
            manager: manager, directory: directory, keeper: keeper, book: book)
        membership = MembershipHandler(manager: manager, directory: directory, book: book)
        splits = SplitHandler(manager: manager, directory: directory, book: book)
        backups = BackupHandler(manager: manager, directory: directory, book: book)
        roster = RosterHandler(
            manager: manager, directory: directory, book: book, relay: relay)
    }

    /// Sets the cluster's routing, if this node didn't know it when it started.
    public func settle(_ router: KraftRouting.Router) { directory.settle(router) }

    /// The address of this node's HTTP port.
    var address: String { book.own }

    /// Sets where others reach this node's HTTP port, if it listens at an address like `0.0.0.0`.
    public func setAddress(_ address: String) { book.own = address }

    /// Where the server listens, each as `host:port`.
    public struct Addresses: Sendable {
        public var http: String
        public var redis: String?
    }

    /// Serves until `stop` or cancellation. Throws `configuration` if it can't listen.
    ///
    /// - `onListening`: called once, with the bound addresses.
    public func run(
        onListening: @escaping @Sendable (Addresses) async -> Void
    ) async throws(KraftError) {
        await cluster.begin()
        let (port, http) = try await open(listen) { [self] driver, address throws(LoopError) in
            let port = try HTTPPort(driver, self, node: node, listen: address)
            return (port, port.boundPort)
        }
        var addresses = Addresses(http: http)
        let loopCalls = await manager.onDriver { [manager, directory, node] driver in
            let calls = GroupCalls(driver, manager, directory)
            return (calls, Transactions(driver, node: node, calls, directory))
        }
        if let redis, let (calls, transactions) = loopCalls {
            addresses.redis = try await open(redis) { [self] driver, address throws(LoopError) in
                let port = try RedisPort(
                    driver, node: node, directory, calls, transactions, listen: address)
                return (port, port.boundPort)
            }.address
        }
        book.own = http
        state.withLock { state in
            state.port = port
            state.calls = loopCalls?.0
            state.transactions = loopCalls?.1
        }
        relay.attach(port)
        await onListening(addresses)
        let keeping = Task { [sessions] in await sessions.run() }
        let arranging = Task { [self] in
            await keeper.run(asking)
        }
        for await _ in stopping.stream {}
        keeping.cancel()
        arranging.cancel()
        relay.attach(nil)
        state.withLock { state in
            state.port = nil
            state.calls = nil
            state.transactions = nil
        }
    }

    /// Opens a port on the node's loop. Returns it with its address.
    private func open<Port: Sendable>(
        _ listen: (host: String, port: Int),
        _ make: @escaping @Sendable (NodeDriver, NetworkAddress) throws(LoopError) -> (Port, UInt16)
    ) async throws(KraftError) -> (port: Port, address: String) {
        let wanted = NetworkAddress(host: listen.host, port: UInt16(clamping: listen.port))
        guard let address = wanted.resolved() else {
            throw KraftError(.configuration, "listen on \(wanted): unknown host")
        }
        let opened = await manager.onDriver { driver in
            Result { () throws(LoopError) in try make(driver, address) }
        }
        switch opened {
        case .success((let port, let bound))?:
            return (port, NetworkAddress(host: wanted.host, port: bound).description)
        case .failure(let error)?: throw KraftError(.configuration, error.description)
        case nil: throw KraftError(.unavailable, "the node is not running")
        }
    }

    /// Accepts no more connections, and answers new requests with `unavailable`. Waits up to 1.5
    /// seconds for transactions that are under way. Then `run` returns.
    /// Answers in progress are sent before the manager has shut down.
    public func stop() async {
        if let port = state.withLock({ $0.port }) { port.loop.execute { port.stop() } }
        await state.withLock { $0.transactions }?.drain()
        stopping.continuation.finish()
    }

    // MARK: Requests

    /// Answers a request whose body is complete.
    ///
    /// As requests about keys wait for a leader, those that need the directory wait until it can answer them.
    func answer(
        _ request: RequestHead, _ passed: PassedRequest, deadline: ContinuousClock.Instant
    ) async -> HTTPAnswer {
        while true {
            let answer = await attempt(request, passed, deadline)
            // Nothing took effect, so the request can be repeated. Only the node that was asked first does that.
            guard answer.status == 503, !request.isForwarded,
                HTTPFault(passedOn: answer).group == GroupName.directory.string,
                deadline - .now > AdminServer.pause, state.withLock({ $0.port != nil })
            else { return answer }
            try? await Task.sleep(for: AdminServer.pause)
        }
    }

    private func attempt(
        _ request: RequestHead, _ passed: PassedRequest, _ deadline: ContinuousClock.Instant
    ) async -> HTTPAnswer {
        if case .changeMembers(let name) = request.endpoint, !request.isForwarded,
            await keeper.isInUse()
        {
            return await changeByHand(name, passed, deadline)
        }
        return await answer(
            request.endpoint, passed, request.session, isForwarded: request.isForwarded, deadline)
    }

    private func answer(
        _ endpoint: Endpoint, _ request: PassedRequest, _ session: SessionUse?, isForwarded: Bool,
        _ deadline: ContinuousClock.Instant
    ) async -> HTTPAnswer {
        do throws(HTTPFault) {
            return try await answer(
                endpoint, request, session, isForwarded: isForwarded, deadline: deadline)
        } catch {
            return .fault(error)
        }
    }

    /// Somebody changes a group's members in a cluster that arranges itself. Placement then keeps the
    /// resulting number of replicas.
    private func changeByHand(
        _ name: GroupName, _ request: PassedRequest, _ deadline: ContinuousClock.Instant
    ) async -> HTTPAnswer {
        func change() async -> HTTPAnswer {
            await answer(.changeMembers(name), request, nil, isForwarded: false, deadline)
        }
        var found = await change()
        // Placement may be changing the group just now. That doesn't take long.
        while found.status == 409, deadline - .now > AdminServer.pause * 2,
            !HTTPFault(passedOn: found).message.contains(MembershipChange.wantOfMajority)
        {
            try? await Task.sleep(for: AdminServer.pause)
            found = await change()
        }
        guard found.status == 202, let body = try? MembersBody(request.body) else { return found }
        // This node's table may be older than the last change. A swap keeps the number.
        guard let group = try? await ask("GET", DirectoryHandler.path(name), nil, deadline),
            let count = body.copies(in: group),
            body.add.count != body.remove.count || keeper.table.group(name)?.copies != Int(count)
        else { return found }
        await tellCopies(of: name, "POST", ["copies": .integer(count)], deadline)
        return found
    }

    /// Tells the directory how many replicas somebody wants a group to have. It may have no leader
    /// just now, or not know the group yet. If this fails, placement brings the group to the number
    /// that the directory knows.
    private func tellCopies(
        of group: GroupName, _ method: String, _ body: JSON?, _ deadline: ContinuousClock.Instant
    ) async {
        // Whoever asked must still get an answer, and placement waits only a few seconds for this.
        let end = min(deadline - AdminServer.pause, .now + .seconds(2))
        while end > .now {
            let path = DirectoryHandler.path(group) + "/replication"
            if let answer = try? await ask(method, path, body, end), answer.status < 300 { return }
            try? await Task.sleep(for: AdminServer.pause)
        }
    }

    /// The time between two attempts.
    private static let pause = Duration.milliseconds(100)

    func restore(_ name: GroupName, _ body: PartQueue, timeout: Duration) async -> HTTPAnswer {
        do throws(HTTPFault) {
            return try await backups.restore(name, body, timeout: timeout)
        } catch {
            return .fault(error)
        }
    }

    func sendBackup(
        of name: GroupName, _ timeout: Duration, to connection: HTTPConnection, _ port: HTTPPort
    ) async {
        await backups.backup(name, timeout: timeout, to: connection, port)
    }

    /// Answers here, or asks another node if this one doesn't have the data.
    private func answer(
        _ endpoint: Endpoint, _ request: PassedRequest, _ session: SessionUse?, isForwarded: Bool,
        deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        do throws(HTTPFault) {
            if let work = try KeyRequest(
                endpoint, request.parameters, body: request.body, condition: request.condition)
            {
                return try await keys.handle(work, session: session, deadline: deadline)
            }
            return try await answer(
                endpoint, request.parameters, request.body, session, isForwarded: isForwarded,
                max(.zero, deadline - .now), deadline)
        } catch {
            guard error.elsewhere != nil, !isForwarded else { throw error }
            let group = (error.group.flatMap { GroupName($0) }).flatMap { name in
                error.elsewhere == .anyHolder && (directory.owns(name) || name == .directory)
                    ? name : nil
            }
            var answer = try await relay.pass(
                request, group: group, instead: error, deadline: deadline)
            // A deleted key has no tag.
            if endpoint.isOnKey, request.method != "DELETE" { answer.addMissingTag() }
            return answer
        }
    }

    /// Sends a request from this node to its own interface.
    private func ask(
        _ method: String, _ path: String, _ body: JSON?, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let request = PassedRequest(
            method: method, path: path, parameters: QueryParameters(),
            body: body.map { Array($0.text.utf8) } ?? [])
        let endpoint = try Endpoint(method: method, path: path[...])
        return try await answer(endpoint, request, nil, isForwarded: false, deadline: deadline)
    }

    private func answer(
        _ endpoint: Endpoint, _ parameters: QueryParameters, _ body: [UInt8],
        _ session: SessionUse?, isForwarded: Bool, _ timeout: Duration,
        _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        if endpoint.hasNoFields { _ = try JSONInput.optionalObject(body, known: []) }
        return switch endpoint {
        case .scanKeys: try await scan(try ScanRequest(parameters), deadline)
        case .transact:
            try await transact(try TransactionBody(body, parameters), session, timeout)
        case .clusterInfo: await cluster.info(http: address)
        case .clusterMembers: await cluster.members(http: address)
        case .clusterSharding: try await sharding(isForwarded: isForwarded, timeout)
        case .groups: await cluster.groups()
        case .group(let name): try await cluster.group(name)
        case .transferGroup(let name):
            try await cluster.transfer(name, try TransferBody(body), timeout: timeout)
        case .openSession: try await openSession(parameters, body, deadline)
        case .changeSessions(let name):
            try await changeSessions(
                name, try SessionWork(body), isForwarded: isForwarded, timeout)
        case .changeMembers(let name):
            try await membership.change(name, try MembersBody(body), timeout: timeout)
        case .stepDown(let name): try await membership.stepDown(name)
        case .elect(let name): try await membership.elect(name, try ElectBody(body).node)
        case .snapshotGroup(let name): try await cluster.snapshot(name, timeout: timeout)
        case .backupStep: await backups.step(body, timeout: timeout)
        case .splitGroup(let name):
            try await splits.split(name, try SplitBody(body), deadline: deadline)
        case .mergeGroup(let name):
            try await merge(name, try MergeBody(body), deadline)
        case .moveKeys(let name):
            try await move(name, try MoveBody(body), deadline)
        case .giveKeys(let name):
            try await splits.give(name, try GiveBody(body), deadline: deadline)
        case .replicateGroup(let name):
            try await arrangement.replicate(name, try ReplicationBody(body), deadline: deadline)
        case .cancelReplication(let name):
            try await arrangement.cancelReplication(of: name, deadline: deadline)
        case .plans: await plans(isForwarded: isForwarded, timeout)
        case .plan(let id):
            if let split = SplitID(id) {
                try await splits.plan(split)
            } else if let move = MoveID(id) {
                try await splits.plan(move)
            } else if let id = UInt64(id) {
                try await arrangement.plan(PlanID(id), deadline: deadline)
            } else {
                try await membership.plan(id, isForwarded: isForwarded)
            }
        case .cancelPlan(let id): try await cancel(id, deadline)
        case .cancelMigration(let id): try await cancelMigration(id, deadline)
        case .setMaintenance:
            try await arrangement.setMaintenance(try MaintenanceBody(body), deadline: deadline)
        case .rebalance: try await arrangement.rebalance(deadline: deadline)
        case .migrations: try await arrangement.migrations()
        case .migrate:
            try await arrangement.migrate(try MigrationBody(body), deadline: deadline)
        case .policy: try await arrangement.policy(deadline: deadline)
        case .setPolicy: try await arrangement.setPolicy(body, deadline: deadline)
        case .reportNode: try takeReport(body, isForwarded: isForwarded)
        case .drainNode:
            try await arrangement.drain(
                try NodeBody(body, needsAddress: false).node, deadline: deadline)
        case .initializeCluster: try await cluster.initialize(deadline: deadline)
        case .joinCluster: try await roster.join(try NodeBody(body, needsAddress: true))
        case .leaveCluster:
            try await leave(
                try NodeBody(body, needsAddress: false).node, isForwarded: isForwarded, deadline)
        case .health: await cluster.health()
        case .liveness: try cluster.liveness()
        case .readiness: try await cluster.readiness()
        case .metrics: await cluster.metrics()
        case .getKey, .putKey, .deleteKey, .appendKey, .incrementKey:
            preconditionFailure("requests on keys are answered above")
        case .backupGroup, .restoreGroup:
            preconditionFailure("streams are answered before bodies are read")
        }
    }

    /// Sends requests from this node to its own interface, for those who answer here.
    private var asking: RosterHandler.Ask {
        { method, path, body, deadline throws(HTTPFault) in
            try await self.ask(method, path, body, deadline)
        }
    }

    private func merge(
        _ receiver: GroupName, _ body: MergeBody, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard await keeper.isInUse() else {
            return try await splits.merge(receiver, body, deadline: deadline)
        }
        return try await arrangement.merge(receiver, body, deadline: deadline, ask: asking)
    }

    private func move(
        _ giver: GroupName, _ body: MoveBody, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard await keeper.isInUse() else {
            return try await splits.move(giver, body, deadline: deadline)
        }
        return try await arrangement.move(giver, body, deadline: deadline, ask: asking)
    }

    private func leave(
        _ node: NodeID, isForwarded: Bool, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        // No other node answers one that has left, and the directory isn't needed to say so.
        let hasLeft = await manager.status().hasLeft && node == self.node
        if !hasLeft, await keeper.isInUse() {
            let begun = try await ask(
                "POST", "/v1/cluster/drain", ["node_id": .node(node)], deadline)
            return try await arrangement.leave(node, begun: begun, deadline: deadline)
        }
        return try await roster.leave(
            node, isForwarded: isForwarded, deadline: deadline, ask: asking)
    }

    private func cancel(
        _ id: String, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        if let id = UInt64(id) {
            return try await arrangement.cancel(PlanID(id), deadline: deadline)
        }
        if let change = ChangeID(id) {
            let answer = try await membership.cancel(change, timeout: max(.zero, deadline - .now))
            // The directory has a plan if the group was to get another number of replicas.
            if await keeper.isInUse() {
                await tellCopies(of: change.group, "DELETE", nil, deadline)
            }
            return answer
        }
        throw .notImplemented("cancelling a split, or what a cluster without a directory merges")
    }

    /// Migrations that placement has ordered have the names of their groups as ids.
    private func cancelMigration(
        _ id: String, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard UInt64(id) == nil else { return try await cancel(id, deadline) }
        guard let group = GroupName(id) else { throw .notFound("no such migration") }
        return try await arrangement.cancelMigration(of: group, deadline: deadline, ask: asking)
    }

    private func changeSessions(
        _ name: GroupName, _ work: SessionWork, isForwarded: Bool, _ timeout: Duration
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard isForwarded else { throw .notFound("no such path") }
        do throws(KraftError) {
            try await manager.group(name.string, of: KeyValueStore.self)
                .carryOut(work, timeout: timeout)
            return .json([:])
        } catch {
            throw await .ofGroup(error, name, isRouted: true, keys.book)
        }
    }

    private func takeReport(
        _ body: [UInt8], isForwarded: Bool
    ) throws(HTTPFault) -> HTTPAnswer {
        guard isForwarded else { throw .notFound("no such path") }
        return try keeper.take(body)
    }

    /// What is under way in the cluster, and what has ended lately, as far as the living nodes know.
    private func plans(isForwarded: Bool, _ timeout: Duration) async -> HTTPAnswer {
        var list = PlanList()
        list.add(await arrangement.plans() + membership.plans() + splits.plans())
        if !isForwarded {
            for answer in await askOthers("/v1/plans", timeout) { list.add(answer) }
        }
        return .json(list.json)
    }

    /// Which group owns which keys. Other nodes are asked about groups that aren't here.
    private func sharding(
        isForwarded: Bool, _ timeout: Duration
    ) async throws(HTTPFault) -> HTTPAnswer {
        var view = try await cluster.sharding()
        if !isForwarded, !view.missing.isEmpty {
            view.add(await askOthers("/v1/cluster/sharding", timeout))
        }
        return .json(view.json)
    }

    /// What the other living nodes know by themselves.
    private func askOthers(_ path: String, _ timeout: Duration) async -> [HTTPAnswer] {
        let request = PassedRequest(method: "GET", path: path, parameters: QueryParameters())
        return await relay.ask(
            all: request, patience: min(timeout / 2, AdminServer.othersPatience))
    }

    /// How long an answer waits for nodes that don't say what they know.
    private static let othersPatience = Duration.seconds(1)

    private func scan(
        _ request: ScanRequest, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        while true {
            directory.learn(await manager.claims())
            guard let router = directory.current else { throw notRouted }
            guard let calls = state.withLock({ $0.calls }) else {
                throw HTTPFault(.unavailable, "the node is starting or shutting down")
            }
            do throws(HTTPFault) {
                let holders = router.holders.map { router.owners[$0] }
                return try await request.carryOut(holders, calls, deadline: deadline)
            } catch {
                // If a group was split meanwhile, the scan starts again.
                guard directory.current?.version != router.version, deadline > .now else {
                    throw error
                }
            }
        }
    }

    private func transact(
        _ body: TransactionBody, _ session: SessionUse?, _ timeout: Duration
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard directory.current != nil else { throw notRouted }
        guard let transactions = state.withLock({ $0.transactions }) else {
            throw HTTPFault(.unavailable, "the node is starting or shutting down")
        }
        guard let session else {
            let outcome = await transactions.carryOut(body.transaction, in: nil, timeout: timeout)
            return try body.answer(outcome, id: .random(in: .min ... .max))
        }
        let tag = session.tag
        let outcome = await transactions.carryOut(body.transaction, in: tag, timeout: timeout)
        switch outcome {
        case .committed, .refused: sessions.used(session.token)
        // There may be no such session. Then it must not take the place of one that is kept alive.
        case .failed: break
        }
        // Every answer to the same transaction has the same id.
        return try body.answer(outcome, id: tag.session.rawValue &+ tag.sequence)
    }

    /// Another node can answer.
    private var notRouted: HTTPFault {
        var fault = HTTPFault(.unavailable, "this node has not learned the routing yet")
        fault.elsewhere = .anyHolder
        return fault
    }

    private func openSession(
        _ parameters: QueryParameters, _ body: [UInt8], _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let field = try JSONInput.optionalObject(body, known: ["ttl_ms"]).count("ttl_ms")
        if let field, let other = try parameters.unsigned("ttl_ms"), other != field {
            throw .badRequest("ttl_ms: given twice, as a parameter and as a field")
        }
        guard directory.current != nil else { throw notRouted }
        let range = SessionToken.ttlRange
        let ttl =
            try parameters.unsigned("ttl_ms") ?? field.map { UInt64($0) }
            ?? SessionToken.ttlDefaultMilliseconds
        guard range.contains(ttl) else {
            throw .badRequest("ttl_ms: must be from \(range.lowerBound) to \(range.upperBound)")
        }
        guard let prefersBrief = Bool(parameters["brief"] ?? "false") else {
            throw .badRequest("brief: must be true or false")
        }
        do throws(KraftError) {
            let token = try await sessions.begin(
                ttlMilliseconds: ttl, prefersBrief: prefersBrief, deadline: deadline)
            return .json(token.json, status: 201)
        } catch {
            throw await keys.book.fault(error)
        }
    }
}
