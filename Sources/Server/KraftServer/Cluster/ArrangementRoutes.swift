import KraftBodies
import KraftMultiRaft

/// The routes that change the cluster's nodes and groups. Each translates between HTTP and a call
/// of `KraftCluster`.
///
/// Most changes take a while, so the cluster runs them as plans. Such a route answers 202 with the
/// plan's id, and `/v1/plans/{id}` shows its progress.
struct ArrangementRoutes: Sendable {
    private let kraft: KraftMultiRaft
    private let services: [any KraftService]

    private var cluster: KraftCluster { kraft.cluster }

    init(_ server: KraftServer, _ services: [any KraftService]) {
        kraft = server.kraft
        self.services = services
    }

    var routes: [HTTPRoute] { groupRoutes + keyRoutes + planRoutes + nodeRoutes }

    private var groupRoutes: [HTTPRoute] {
        [
            HTTPRoute("POST", "/v1/groups", needs: .change) { request in
                let body = try NewGroupBody(request.body)
                let plan = try await cluster.createGroup(
                    body.name.string, owning: body.part, replicas: body.replicas,
                    timeout: request.timeout)
                try await plan.wait(timeout: request.timeout)
                return .json(
                    ["name": .string(body.name.string), "plan": plan.id.json], status: 201)
            },
            HTTPRoute("DELETE", "/v1/groups/{group}", needs: .change, parameters: ["discard"]) {
                try await delete($0)
            },
            HTTPRoute("POST", "/v1/groups/{group}/members", needs: .change) { request in
                return .begun(
                    try await cluster.change(
                        request.group(), MembersBody(request.body).change,
                        setsCopies: true, timeout: request.timeout))
            },
            HTTPRoute("POST", "/v1/groups/{group}/replication", needs: .change) {
                let copies = try ReplicationRequest($0.body).copies
                guard copies >= 0 else {
                    throw HTTPFault.badRequest("copies: must be a whole number from 0 on")
                }
                return .begun(
                    try await cluster.setCopies(
                        of: $0.group().string, to: copies, timeout: $0.timeout))
            },
            HTTPRoute("DELETE", "/v1/groups/{group}/replication", needs: .change) {
                .cancelled(
                    try await cluster.cancelCopies(of: $0.group().string, timeout: $0.timeout))
            },
            HTTPRoute("POST", "/v1/groups/{group}/home", needs: .change) { request in
                let (name, home) = (
                    try request.group().string, try HomeRequest(request.body).datacenter
                )
                try await cluster.setHome(of: name, to: home, timeout: request.timeout)
                return .json(["group": .string(name), "datacenter": home.map(JSON.string) ?? .null])
            },
        ]
    }

    private var keyRoutes: [HTTPRoute] {
        [
            HTTPRoute("POST", "/v1/groups/{group}/split", needs: .change) { request in
                let body = try SplitBody(request.body)
                let plan = try await cluster.split(
                    request.group().string, at: body.key, into: body.name?.string,
                    force: body.isForced,
                    timeout: request.timeout)
                return .body(
                    PlanReference(plan.id.description, group: plan.newGroup ?? ""), status: 202)
            },
            HTTPRoute("POST", "/v1/groups/{group}/merge", needs: .change) {
                .begun(
                    try await cluster.merge(
                        GroupName(MergeRequest($0.body).with, in: "with").string,
                        into: $0.group().string,
                        timeout: $0.timeout))
            },
            HTTPRoute("POST", "/v1/groups/{group}/move", needs: .change) { request in
                let body = try MoveBody(request.body)
                return .begun(
                    try await cluster.move(
                        body.part, from: request.group().string, to: body.receiver.string,
                        timeout: request.timeout))
            },
        ]
    }

    private var planRoutes: [HTTPRoute] {
        [
            HTTPRoute("GET", "/v1/plans", needs: .read) { request in
                let known = await cluster.knownPlans(timeout: request.timeout / 2)
                if known.plans.isEmpty, let failure = known.failure { throw failure }
                return .json(.array(known.plans.merged.map(\.json)))
            },
            HTTPRoute("GET", "/v1/plans/{id}", needs: .read) {
                .json(try await plan($0).status(timeout: $0.timeout).json)
            },
            HTTPRoute("DELETE", "/v1/plans/{id}", needs: .change) { try await cancel($0) },
            HTTPRoute("GET", "/v1/cluster/migrations", needs: .read) {
                .json(.array(try await cluster.migrations(timeout: $0.timeout).map(\.json)))
            },
            HTTPRoute("POST", "/v1/cluster/migrations", needs: .change) { request in
                let body = try MigrationRequest(request.body)
                return .begun(
                    try await cluster.migrate(
                        GroupName(body.group, in: "group").string, from: body.from, to: body.to,
                        timeout: request.timeout))
            },
            // A migration that automatic placement has started has its group's name as its id.
            HTTPRoute("DELETE", "/v1/cluster/migrations/{id}", needs: .change) { request in
                let id = try request.text(at: 0)
                guard UInt64(id) == nil else { return try await cancel(request) }
                guard GroupName(id) != nil else { throw HTTPFault.notFound("no such migration") }
                return .cancelled(
                    try await cluster.cancelMigration(of: id, timeout: request.timeout))
            },
            HTTPRoute("POST", "/v1/cluster/rebalance", needs: .change) {
                let body = $0.body.isEmpty ? RebalanceRequest() : try RebalanceRequest($0.body)
                let limits = RebalanceLimits(
                    migrationsAtOnce: body.migrationsAtOnce,
                    migrationBytesPerSecond: body.migrationBytesPerSecond,
                    transfersAtOnce: body.transfersAtOnce)
                return .begun(try await cluster.rebalance(limits: limits, timeout: $0.timeout))
            },
            HTTPRoute("GET", "/v1/cluster/policy", needs: .read.noKeys) {
                .json(try await cluster.policy(timeout: $0.timeout).json)
            },
            HTTPRoute("POST", "/v1/cluster/policy", needs: .change) { request in
                var policy = try await cluster.policy(timeout: request.timeout)
                try policy.take(request.body)
                try await cluster.setPolicy(policy, timeout: request.timeout)
                return .json(policy.json)
            },
        ]
    }

    private var nodeRoutes: [HTTPRoute] {
        [
            HTTPRoute("POST", "/v1/cluster/join", needs: .change) { request in
                let body = try NodeBody(request.body, needsAddress: true)
                guard let address = body.address else {
                    throw HTTPFault.badRequest("addr: missing")
                }
                guard await !kraft.status(withGroups: false).hasLeft else {
                    throw KraftError.hasLeft
                }
                try await kraft.join(body.node, address: address)
                return .json([
                    "id": .node(body.node), "addr": .string(address),
                    "http": body.http.map(JSON.string) ?? .null, "status": "joined",
                ])
            },
            HTTPRoute("POST", "/v1/cluster/leave", needs: .change) { request in
                let node = try NodeBody(request.body, needsAddress: false).node
                let warnings: [String] = try await cluster.leave(node, timeout: request.timeout)
                return .body(DepartureInfo(id: node.rawValue, warnings: warnings))
            },
            HTTPRoute("POST", "/v1/cluster/drain", needs: .change) { request in
                let node = try NodeBody(request.body, needsAddress: false).node
                let plan = try await cluster.drain(node, timeout: request.timeout)
                return .json(
                    ["plan": plan.id.json, "warnings": .array(plan.warnings.map(JSON.string))],
                    status: 202)
            },
            HTTPRoute("POST", "/v1/cluster/rebuild-directory", needs: .change) { request in
                let isKept: Bool = try await cluster.rebuildDirectory(
                    lost: RebuildRequest(request.body).lost ?? [], timeout: request.timeout)
                return .body(RebuildInfo(settingsKept: isKept))
            },
            HTTPRoute("POST", "/v1/cluster/maintenance", needs: .change) { request in
                let body = try MaintenanceRequest(request.body)
                try await cluster.setMaintenance(
                    of: body.nodeId, body.enabled, timeout: request.timeout)
                return .body(body)
            },
        ]
    }

    private func plan(_ request: ServerRequest) throws(HTTPFault) -> ClusterPlan {
        guard let id = ClusterPlan.ID(try request.text(at: 0)) else {
            throw .notFound("no such plan")
        }
        return cluster.plan(id)
    }

    private func cancel(_ request: ServerRequest) async throws -> HTTPAnswer {
        let plan = try plan(request)
        try await plan.cancel(timeout: request.timeout)
        return .cancelled(plan.id)
    }

    private func delete(_ request: ServerRequest) async throws -> HTTPAnswer {
        let name = try request.group()
        guard let discards = Bool(request.parameters["discard"] ?? "false") else {
            throw HTTPFault.badRequest("discard: must be true or false")
        }
        let plan = try await cluster.deleteGroup(name.string, timeout: request.timeout) {
            if discards, await cluster.isPlaced(name.string, until: request.deadline) {
                return true
            }
            for service in services where discards {
                if try await service.discard(name, deadline: request.deadline) { return true }
            }
            return false
        }
        do throws(KraftError) { try await plan.wait(timeout: request.timeout) } catch {
            guard discards else { throw error }
            throw KraftError(
                .outcomeUnknown, "the group's data is deleted, but not the group: \(error.message)")
        }
        await cluster.awaitRemoval(of: name, until: request.deadline)
        return .json(["name": .string(name.string), "plan": plan.id.json])
    }
}

extension HTTPAnswer {
    fileprivate static func begun(_ plan: ClusterPlan) -> HTTPAnswer {
        .body(PlanReference(plan.id.description), status: 202)
    }

    fileprivate static func cancelled(_ plan: ClusterPlan.ID?) -> HTTPAnswer {
        .json(["plan": plan?.json ?? .null, "state": "cancelled"])
    }
}
