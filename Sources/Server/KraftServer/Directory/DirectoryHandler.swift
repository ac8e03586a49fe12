import Foundation
import KraftDirectory
import KraftMultiRaft

/// Answers requests about plans, nodes and placement. They work while the directory has a leader.
struct DirectoryHandler: Sendable {
    let manager: KraftMultiRaft
    let keeper: DirectoryKeeper
    let book: AddressBook

    // MARK: Nodes

    func setMaintenance(
        _ body: MaintenanceBody, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let directory = try await read(deadline)
        try await checkListed([body.node], directory.table)
        guard let node = directory.table.node(body.node), node.mode != .left else {
            throw .notFound("node_id: node \(body.node) is not a member")
        }
        switch (node.mode, body.isEnabled) {
        case (.active, true):
            let plan = try await plan(for: .maintenance(node.id), deadline)
            // It was switched off a moment ago, and the plan hasn't ended yet.
            if !plan.isNew { try await propose(.setMode(node.id, .maintenance), deadline) }
        case (.maintenance, false): try await propose(.setMode(node.id, .active), deadline)
        case (.active, false), (.maintenance, true): break
        case (.leaving, _), (.left, _):
            throw HTTPFault(.conflict, "node \(node.id) is leaving the cluster")
        }
        // Afterwards this node's replica knows it, and shows it.
        _ = try? await read(deadline)
        return .json(["node_id": .node(node.id), "enabled": .bool(body.isEnabled)])
    }

    /// Begins to move everything away from a node, which then leaves the cluster. Repeating the request
    /// changes nothing.
    func drain(_ id: NodeID, deadline: ContinuousClock.Instant) async throws(HTTPFault)
        -> HTTPAnswer
    {
        let office = try await office()
        let directory = try await read(deadline)
        try await checkListed([id], directory.table)
        guard let node = directory.table.node(id) else {
            throw .notFound("node_id: node \(id) is not a member")
        }
        var version = directory.table.version
        let view = KraftDirectory.ClusterView(directory, office.steward.reports)
        let departure = view.departure(of: id)
        if node.mode == .active || node.mode == .maintenance {
            if let last = departure.last.first {
                throw .inGroup(last, .conflict, "only node \(id) has the data of \(last)")
            }
            version = try await propose(.begin(.leave(id)), deadline)
        } else if let plan = directory.plans.filter({ $0.goal == .leave(id) }).last {
            version = Epoch(plan.id.rawValue)
        }
        let warnings = departure.fewer.filter { !$0.isInternal }
        return .json(
            [
                "plan": .string("\(version)"),
                "warnings": .array(warnings.map { .string($0.string) }),
            ], status: 202)
    }

    /// What the answer to `drain` says.
    private struct Drain: Decodable {
        var plan: String
        var warnings: [String]
    }

    /// Waits until a node has left the cluster.
    ///
    /// - `begun`: the answer to `drain`.
    func leave(
        _ id: NodeID, begun: HTTPAnswer, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard begun.status == 202,
            let drain = try? JSONDecoder().decode(Drain.self, from: Data(begun.body))
        else { return begun }
        // Each node knows the table, so this doesn't depend on the directory's leader.
        while deadline - .now > DirectoryHandler.pause {
            let table = keeper.table
            var mode: NodeMode?
            if table.version.rawValue >= UInt64(drain.plan) ?? 0 { mode = table.node(id)?.mode }
            if id == manager.node, await manager.status().hasLeft { mode = .left }
            switch mode {
            case .left:
                return .json([
                    "id": .node(id), "status": "left",
                    "warnings": .array(drain.warnings.map(JSON.string)),
                ])
            case .active, .maintenance:
                throw HTTPFault(.conflict, "node \(id) stays, because plan \(drain.plan) has ended")
            case .leaving, nil: try? await Task.sleep(for: DirectoryHandler.pause)
            }
        }
        throw HTTPFault(
            .outcomeUnknown,
            "node \(id) is still leaving, as plan \(drain.plan); repeat the request to wait for it")
    }

    static let pause = Duration.milliseconds(100)
    static func path(_ group: GroupName) -> String {
        "/v1/groups/\(PercentCoding.encode(group.string.utf8))"
    }

    // MARK: Placement

    func rebalance(deadline: ContinuousClock.Instant) async throws(HTTPFault) -> HTTPAnswer {
        try await begin(.rebalance, deadline)
    }

    func migrate(
        _ body: MigrationBody, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        try await begin(.migrate(body.group, from: body.from, to: body.to), deadline)
    }

    /// Sets how many replicas a group has.
    func replicate(
        _ group: GroupName, _ body: ReplicationBody, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        try await begin(.copies(group, body.copies), deadline)
    }

    /// Leaves a group the replicas that it has, if a plan is to give it another number of them.
    func cancelReplication(
        of group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let directory = try await read(deadline)
        let plan = directory.plans.first { $0.isRunning && $0.goal.replicatedGroup == group }
        guard let plan else { return .json(["plan": .null, "state": "cancelled"]) }
        return try await cancel(plan.id, deadline: deadline)
    }

    func begin(
        _ goal: Goal, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let plan = try await plan(for: goal, deadline)
        return .json(["plan": .string("\(plan.id)")], status: 202)
    }

    /// Begins a plan, unless one with the same goal is running. Cancels the one that it replaces.
    private func plan(
        for goal: Goal, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> (id: PlanID, isNew: Bool) {
        var isRepeated = false
        while true {
            do throws(HTTPFault) {
                return (PlanID(try await propose(.begin(goal), deadline).rawValue), true)
            } catch {
                guard error.status == 409 || error.status == 404 else { throw error }
                let directory = try await read(deadline)
                if error.status == 404 {
                    try await checkListed(goal.nodes, directory.table)
                    throw error
                }
                let running = directory.plans.first { $0.isRunning && $0.goal == goal }
                if let running { return (running.id, false) }
                if let old = directory.plan(replacedBy: goal) {
                    try await propose(.end(old, .cancelled), deadline)
                    continue
                }
                // The one that was in the way may have ended since.
                guard !isRepeated else { throw error }
                isRepeated = true
            }
        }
    }

    /// The replicas that are on their way to another node.
    func migrations() async throws(HTTPFault) -> HTTPAnswer {
        let office = try await office()
        let plans = office.directory.plans.filter(\.isRunning)
        return .json(
            .array(
                office.steward.reports.groups.compactMap { group in
                    MigrationView(group, plans, office)?.json
                }))
    }

    /// Gives up a migration that placement has ordered, unless the group needs it. Placement then leaves the
    /// group's replicas where they are for a while.
    ///
    /// - `ask`: asks this node's own interface.
    func cancelMigration(
        of name: GroupName, deadline: ContinuousClock.Instant, ask: DirectoryKeeper.Ask
    ) async throws(HTTPFault) -> HTTPAnswer {
        let office = try await office()
        let (directory, reports) = (office.directory, office.steward.reports)
        guard let report = reports.group(name),
            let migration = MigrationView(report, directory.plans.filter(\.isRunning), office),
            migration.id == name.string
        else { throw .notFound("no such migration") }
        if let need = directory.needForMigration(of: report, reports) {
            throw .inGroup(name, .conflict, "the migration must go on: \(need)")
        }
        let group = try await ask("GET", DirectoryHandler.path(name), nil, deadline)
        guard group.status == 200 else { return group }
        guard let change = try? JSONDecoder().decode(Change.self, from: Data(group.body)).change
        else { throw .notFound("the migration has ended") }
        // First, because placement would begin the same migration again at once.
        keeper.spare(name)
        return try await ask(
            "DELETE", "/v1/plans/\(PercentCoding.encode(change.utf8))", nil, deadline)
    }

    /// What a group's status says about its members.
    private struct Change: Decodable {
        /// The plan that changes them now.
        var change: String?
    }

    func policy(deadline: ContinuousClock.Instant) async throws(HTTPFault) -> HTTPAnswer {
        .json(try await read(deadline).table.policy.json)
    }

    func setPolicy(
        _ body: [UInt8], deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        var policy = try await read(deadline).table.policy
        try policy.take(body)
        try await propose(.setPolicy(policy), deadline)
        return .json(policy.json)
    }

    // MARK: Plans

    /// The plans of the directory, the newest last. Only its leader knows how far they are, so other nodes
    /// list none.
    func plans() async -> [PlanView] {
        guard var office = keeper.office else { return [] }
        // The office may not have heard of the newest plans.
        if let directory = try? await read(.now + .milliseconds(500)) {
            office.directory = directory
        }
        let plans = Array(office.directory.plans)
        return plans.filter(\.isRunning).map { PlanView($0, office.step(of: $0)) }
            + plans.filter { !$0.isRunning }.suffix(PlanList.endedLimit)
            .map { PlanView($0, office.step(of: $0)) }
    }

    func plan(_ id: PlanID, deadline: ContinuousClock.Instant) async throws(HTTPFault) -> HTTPAnswer
    {
        guard await keeper.isInUse() else { throw .notFound("no such plan") }
        let steward = try await office().steward
        let directory = try await read(deadline)
        guard let plan = directory.plan(id) else { throw .notFound("no such plan") }
        return .json(PlanView(plan, steward.step(of: plan, in: directory)).json)
    }

    /// Orders nothing more for a plan. What it has done stays.
    func cancel(
        _ id: PlanID, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let steward = try await office().steward
        let directory = try await read(deadline)
        for command in steward.cancellation(of: id, in: directory) {
            try await propose(command, deadline)
        }
        let plan = try await read(deadline).plan(id)
        guard let plan, plan.outcome == .cancelled else {
            throw HTTPFault(.conflict, "plan \(id) has ended already")
        }
        return .json(["plan": .string("\(id)"), "state": "cancelled"])
    }

    // MARK: The directory

    private func group() async throws(HTTPFault) -> Group<Directory> {
        if let group = keeper.group { return group }
        throw await elsewhere("this node has no replica of the directory")
    }

    /// What the directory's leader knows. Other nodes pass the request on.
    private func office() async throws(HTTPFault) -> DirectoryKeeper.Office {
        if let office = keeper.office { return office }
        throw await elsewhere("the directory has no leader that knows the cluster yet")
    }

    private func elsewhere(_ reason: String) async -> HTTPFault {
        guard await keeper.isInUse() else {
            return HTTPFault(
                .notImplemented,
                "this cluster has no directory: its first nodes run with --placement manual")
        }
        var fault = HTTPFault.inGroup(.directory, .unavailable, reason)
        fault.elsewhere = .anyHolder
        return fault
    }

    /// Throws `unavailable` while the directory doesn't list what the cluster has: its first groups, or a node
    /// that has just joined. `Dispatcher` then repeats the request.
    private func checkListed(
        _ nodes: [NodeID], _ table: DirectoryTable
    ) async throws(HTTPFault) {
        guard table.groupCount > 0 else {
            throw .inGroup(.directory, .unavailable, "the directory doesn't list the groups yet")
        }
        let unlisted = nodes.filter { (table.node($0)?.mode ?? .left) == .left }
        guard !unlisted.isEmpty else { return }
        let status = await manager.status()
        let members = status.peers.filter { !$0.hasLeft }.map(\.node)
        for node in unlisted
        where node == status.node ? !status.hasLeft : members.contains(node) {
            throw .inGroup(
                .directory, .unavailable, "the directory doesn't list node \(node) yet")
        }
    }

    func read(_ deadline: ContinuousClock.Instant) async throws(HTTPFault) -> Directory {
        let group = try await group()
        do throws(KraftError) {
            return try await group.read((), timeout: max(.milliseconds(1), deadline - .now))
        } catch {
            throw await book.fault(error)
        }
    }

    @discardableResult
    private func propose(
        _ command: DirectoryCommand, _ deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> Epoch {
        let group = try await group()
        let reply: DirectoryReply
        do throws(KraftError) {
            reply = try await group.propose(
                command, timeout: max(.milliseconds(1), deadline - .now))
        } catch {
            throw await book.fault(error)
        }
        switch reply {
        case .done(let version): return version
        case .refused(let refusal):
            let code: KraftError.Code =
                switch refusal.code {
                case .badRequest: .badRequest
                case .notFound: .notFound
                case .conflict: .conflict
                }
            throw HTTPFault(code, refusal.message)
        }
    }
}

extension DirectoryKeeper.Office {
    func step(of plan: Plan) -> PlanStep { steward.step(of: plan, in: directory) }
}
