import KraftDirectory
import KraftMultiRaft

/// The routes that change the cluster's shape: members, splits, plans and placement.
struct ArrangementRoutes: Sendable {
    let keeper: DirectoryKeeper
    private let manager: KraftMultiRaft
    private let dispatcher: Dispatcher
    private let relay: Relay
    private let membership: MembershipHandler
    private let roster: RosterHandler
    private let splits: SplitHandler
    private let arrangement: DirectoryHandler

    init(_ server: KraftServer) {
        (manager, dispatcher, relay) = (server.kraft, server.dispatcher, server.relay)
        keeper = DirectoryKeeper(manager: manager, relay: relay)
        arrangement = DirectoryHandler(manager: manager, keeper: keeper, book: server.book)
        membership = MembershipHandler(manager: manager, book: server.book)
        splits = SplitHandler(manager: manager, book: server.book)
        roster = RosterHandler(manager: manager, book: server.book, relay: relay)
    }

    /// Runs until the task is cancelled.
    func run() async { await keeper.run(ask) }

    var routes: [HTTPRoute] { groupRoutes + planRoutes + clusterRoutes }

    private var groupRoutes: [HTTPRoute] {
        [
            HTTPRoute("POST", "/v1/groups/{group}/members") { request in
                let name = try request.group()
                guard request.head != nil, !request.isForwarded, await keeper.isInUse() else {
                    return try await changeMembers(name, request)
                }
                return await changeByHand(name, request)
            },
            HTTPRoute("POST", "/v1/groups/{group}/step-down") {
                try $0.checkNoFields()
                return try await membership.stepDown($0.group())
            },
            HTTPRoute("POST", "/v1/groups/{group}/elect") {
                try await membership.elect($0.group(), ElectBody($0.body).node)
            },
            HTTPRoute("POST", "/v1/groups/{group}/split") {
                try await splits.split($0.group(), SplitBody($0.body), deadline: $0.deadline)
            },
            HTTPRoute("POST", "/v1/groups/{group}/merge") {
                try await merge($0.group(), MergeBody($0.body), $0.deadline)
            },
            HTTPRoute("POST", "/v1/groups/{group}/move") {
                try await move($0.group(), MoveBody($0.body), $0.deadline)
            },
            HTTPRoute("POST", "/v1/groups/{group}/give", options: .nodesOnly) {
                try await splits.give($0.group(), GiveBody($0.body), deadline: $0.deadline)
            },
            HTTPRoute("POST", "/v1/groups/{group}/replication") {
                try await arrangement.replicate(
                    $0.group(), ReplicationBody($0.body), deadline: $0.deadline)
            },
            HTTPRoute("DELETE", "/v1/groups/{group}/replication") {
                try await arrangement.cancelReplication(of: $0.group(), deadline: $0.deadline)
            },
        ]
    }

    private var planRoutes: [HTTPRoute] {
        [
            HTTPRoute("GET", "/v1/plans") { await plans(isForwarded: $0.isForwarded, $0.timeout) },
            HTTPRoute("GET", "/v1/plans/{id}") { try await plan($0.text(at: 0), $0) },
            HTTPRoute("DELETE", "/v1/plans/{id}") { try await cancel($0.text(at: 0), $0.deadline) },
            HTTPRoute("GET", "/v1/cluster/migrations") { _ in try await arrangement.migrations() },
            HTTPRoute("POST", "/v1/cluster/migrations") {
                try await arrangement.migrate(MigrationBody($0.body), deadline: $0.deadline)
            },
            HTTPRoute("DELETE", "/v1/cluster/migrations/{id}") {
                try await cancelMigration($0.text(at: 0), $0.deadline)
            },
        ]
    }

    private var clusterRoutes: [HTTPRoute] {
        [
            HTTPRoute("POST", "/v1/cluster/join") {
                try await roster.join(NodeBody($0.body, needsAddress: true))
            },
            HTTPRoute("POST", "/v1/cluster/leave") {
                let node = try NodeBody($0.body, needsAddress: false).node
                return try await leave(node, isForwarded: $0.isForwarded, $0.deadline)
            },
            HTTPRoute("POST", "/v1/cluster/drain") {
                let node = try NodeBody($0.body, needsAddress: false).node
                return try await arrangement.drain(node, deadline: $0.deadline)
            },
            HTTPRoute("POST", "/v1/cluster/maintenance") {
                try await arrangement.setMaintenance(
                    MaintenanceBody($0.body), deadline: $0.deadline)
            },
            HTTPRoute("POST", "/v1/cluster/rebalance") {
                try $0.checkNoFields()
                return try await arrangement.rebalance(deadline: $0.deadline)
            },
            HTTPRoute("GET", "/v1/cluster/policy") {
                try await arrangement.policy(deadline: $0.deadline)
            },
            HTTPRoute("POST", "/v1/cluster/policy") {
                try await arrangement.setPolicy($0.body, deadline: $0.deadline)
            },
            // About a hundred bytes for each group.
            HTTPRoute("POST", "/v1/cluster/reports", bodyLimitBytes: 4 << 20, options: .nodesOnly) {
                try keeper.take($0.body)
            },
        ]
    }

    private var ask: RosterHandler.Ask { dispatcher.ask }

    private func changeMembers(
        _ name: GroupName, _ request: ServerRequest
    ) async throws(HTTPFault) -> HTTPAnswer {
        try await membership.change(name, try MembersBody(request.body), timeout: request.timeout)
    }

    /// Somebody changes a group's members in a cluster that arranges itself. Placement then keeps the
    /// resulting number of replicas.
    private func changeByHand(
        _ name: GroupName, _ request: ServerRequest
    ) async -> HTTPAnswer {
        let deadline = request.deadline
        func change() async -> HTTPAnswer {
            await HTTPAnswer { () async throws(HTTPFault) in
                try await dispatcher.passingOn(request) { try await changeMembers(name, request) }
            }
        }
        var found = await change()
        // Placement may be changing the group just now. That doesn't take long.
        while found.status == 409, deadline - .now > Dispatcher.pause * 2,
            !HTTPFault(passedOn: found).message.contains(MembershipChange.wantOfMajority)
        {
            try? await Task.sleep(for: Dispatcher.pause)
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
        let end = min(deadline - Dispatcher.pause, .now + .seconds(2))
        while end > .now {
            let path = DirectoryHandler.path(group) + "/replication"
            if let answer = try? await ask(method, path, body, end), answer.status < 300 { return }
            try? await Task.sleep(for: Dispatcher.pause)
        }
    }

    private func merge(
        _ receiver: GroupName, _ body: MergeBody, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard await keeper.isInUse() else {
            return try await splits.merge(receiver, body, deadline: deadline)
        }
        return try await arrangement.merge(receiver, body, deadline: deadline, ask: ask)
    }

    private func move(
        _ giver: GroupName, _ body: MoveBody, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard await keeper.isInUse() else {
            return try await splits.move(giver, body, deadline: deadline)
        }
        return try await arrangement.move(giver, body, deadline: deadline, ask: ask)
    }

    private func leave(
        _ node: NodeID, isForwarded: Bool, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        // No other node answers one that has left, and the directory isn't needed to say so.
        let hasLeft = await manager.status().hasLeft && node == manager.node
        if !hasLeft, await keeper.isInUse() {
            let begun = try await ask(
                "POST", "/v1/cluster/drain", ["node_id": .node(node)], deadline)
            return try await arrangement.leave(node, begun: begun, deadline: deadline)
        }
        return try await roster.leave(
            node, isForwarded: isForwarded, deadline: deadline, ask: ask)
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
        return try await arrangement.cancelMigration(of: group, deadline: deadline, ask: ask)
    }

    private func plan(_ id: String, _ request: ServerRequest) async throws(HTTPFault) -> HTTPAnswer
    {
        if let split = SplitID(id) { return try await splits.plan(split) }
        if let move = MoveID(id) { return try await splits.plan(move) }
        if let id = UInt64(id) {
            return try await arrangement.plan(PlanID(id), deadline: request.deadline)
        }
        return try await membership.plan(id, isForwarded: request.isForwarded)
    }

    /// What is under way in the cluster, and what has ended lately, as far as the living nodes know.
    private func plans(isForwarded: Bool, _ timeout: Duration) async -> HTTPAnswer {
        var list = PlanList()
        list.add(await arrangement.plans() + membership.plans() + splits.plans())
        if !isForwarded {
            for answer in await relay.askOthers("/v1/plans", timeout: timeout) { list.add(answer) }
        }
        return .json(list.json)
    }
}
