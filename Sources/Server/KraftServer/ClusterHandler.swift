import Foundation
import KraftBodies
import KraftDirectory
import KraftMultiRaft
import Synchronization

/// Answers requests about the cluster, its groups and its health: probes, metrics, listings, and
/// operations on one group such as a leadership transfer. `KraftServer` installs its `routes`.
/// Changes of nodes, replicas and key ranges are in `ArrangementRoutes`.
///
/// An error with a `forwardTarget` makes the server forward the request to another node.
final class ClusterHandler: Sendable {
    private let manager: KraftMultiRaft
    private let dispatcher: Dispatcher
    private let relay: Relay
    private let services: [any KraftService]
    private let book: AddressBook
    private let isLeaving: @Sendable () -> Bool
    private let allows: @Sendable (AccessRequest, ServerRequest) -> Bool

    private let readinessState = Mutex(Readiness())
    /// Whether the last probe has succeeded.
    private let wasReady = Atomic<Bool>(false)

    init(_ server: KraftServer, _ services: [any KraftService]) {
        (manager, book, relay) = (server.kraft, server.book, server.relay)
        (dispatcher, self.services) = (server.dispatcher, services)
        isLeaving = { server.isLeaving.load(ordering: .relaxed) }
        allows = { server.allows($0, for: $1) }
    }

    var routes: [HTTPRoute] {
        [
            HTTPRoute(
                "GET", "/healthz", needs: .nothing, bodyLimitBytes: 1 << 10, options: .whileStopping
            ) { _ in try self.liveness() },
            HTTPRoute("GET", "/readyz", needs: .nothing, bodyLimitBytes: 1 << 10) { _ in
                try await self.readiness()
            },
            HTTPRoute("GET", "/metrics", needs: .read.noKeys, options: .whileStopping) {
                await self.metrics(for: $0, isSummary: false)
            },
            HTTPRoute("GET", "/metrics/summary", needs: .read.noKeys, options: .whileStopping) {
                await self.metrics(for: $0, isSummary: true)
            },
            HTTPRoute("GET", "/v1/health", needs: .read.noKeys) { await self.health(for: $0) },
            HTTPRoute("GET", "/v1/cluster/info", needs: .read.noKeys) { _ in
                .json(await self.view().info)
            },
            HTTPRoute("GET", "/v1/cluster/members", needs: .read.noKeys) { _ in
                .json(await self.view().members)
            },
            HTTPRoute("GET", "/v1/cluster/sharding", needs: .read, parameters: ["keyspace"]) {
                try await self.sharding($0)
            },
            HTTPRoute("POST", "/v1/cluster/init", needs: .change) {
                try $0.checkNoFields()
                return try await self.initialize(deadline: $0.deadline)
            },
            HTTPRoute("GET", "/v1/groups", needs: .read, parameters: ["scope"]) {
                try await self.groups($0)
            },
            HTTPRoute("GET", "/v1/groups/{group}", needs: .read) {
                try await self.group($0.group())
            },
            HTTPRoute("POST", "/v1/groups/{group}/transfer", needs: .change) {
                try await self.transfer($0.group(), TransferRequest($0.body), timeout: $0.timeout)
            },
            HTTPRoute("POST", "/v1/groups/{group}/step-down", needs: .change) {
                try $0.checkNoFields()
                return try await self.stepDown($0.group())
            },
            HTTPRoute("POST", "/v1/groups/{group}/elect", needs: .change) {
                try await self.elect($0.group(), ElectRequest($0.body).node)
            },
            HTTPRoute("POST", "/v1/groups/{group}/accept-replay", needs: .change) {
                try await self.acceptReplay($0.group(), AcceptReplayRequest($0.body))
            },
            HTTPRoute("POST", "/v1/groups/{group}/snapshot", needs: .change) {
                try $0.checkNoFields()
                return try await self.snapshot($0.group(), timeout: $0.timeout)
            },
        ]
    }

    /// Call this when the node's groups are open, before anybody asks whether it is ready.
    func begin() async {
        let groups = await manager.status().groups
        readinessState.withLock { $0 = Readiness(groups, at: .loopClock) }
    }

    private func view() async -> ClusterView {
        ClusterView(
            status: await manager.status(), http: book.own, epoch: mainTable?.router.version,
            table: await manager.cluster.table(),
            directoryLeader: manager.keyspaces.leader(of: .directory),
            nowUnixMilliseconds: Int64(Date().timeIntervalSince1970 * 1_000))
    }

    private var mainTable: KeyspaceTable? { manager.mainTable }

    /// Which group of a keyspace owns which keys. Other nodes are asked about groups that aren't
    /// here.
    private func sharding(_ request: ServerRequest) async throws(HTTPFault) -> HTTPAnswer {
        let name = request.parameters["keyspace"]
        // Create the groups of a keyspace that waits for its first use. A restore needs them, and
        // this is its first request.
        do throws(KraftError) { try await manager.begin(name ?? "", until: request.deadline) } catch
        {
            throw HTTPFault(thrown: error)
        }
        guard let table = name.map(manager.keyspaces.table(named:)) ?? mainTable else {
            var fault = HTTPFault(
                .unavailable, "this node has not learned the cluster's routing yet")
            if let name, mainTable != nil {
                fault = .notFound("keyspace: there is no '\(name.prefix(128))'")
            }
            fault.forwardTarget = .anyHolder
            throw fault
        }
        await manager.learnClaims(of: table.name)
        let groups = await manager.groups(near: table)
        // Without a directory (the group that records the routing), a node learns of a split on
        // other nodes only when a request runs into it. So ask the other nodes.
        if !request.isForwarded, table.division != nil,
            !Set(table.claims.map(\.group)).isSubset(of: groups.map(\.name))
        {
            await manager.learnFromOthers(
                table, timeout: min(request.timeout / 4, manager.extended(.seconds(1))))
        }
        let (rates, sizes) = (
            await manager.writeRates(), await manager.stateSizes(of: groups.map(\.name))
        )
        var view = ShardingView(router: table.router, groups: [:], leader: manager.keyspaces.leader)
        for group in groups {
            view.groups[group.name] = ShardingView.Shard(
                leader: group.leader, replicas: group.voters, size: sizes[group.name],
                writesPerSecond: rates[group.name] ?? 0)
        }
        if !request.isForwarded, !view.missing.isEmpty {
            // Without the parameter, a node answers for the default keyspace.
            var parameters = QueryParameters()
            if table.name != GroupName.defaultKeyspace.string {
                parameters.set("keyspace", to: table.name)
            }
            view.add(await relay.askOthers(request.path, parameters, timeout: request.timeout))
        }
        (view.name, view.names) = (table.name, manager.keyspaces.tables.map(\.name).sorted())
        return .json(view.json)
    }

    /// Lists this node's groups, or with `scope=cluster` those of all live nodes. A group that
    /// isn't here is shown as its leader reports it if possible, with the role `none`.
    func groups(_ request: ServerRequest) async throws(HTTPFault) -> HTTPAnswer {
        guard let isWhole = ["node": false, "cluster": true][request.parameters["scope"] ?? "node"]
        else {
            throw .badRequest("scope: must be node or cluster")
        }
        let parts = manager.keyspaces.tables.reduce(into: [GroupName: KeyPart]()) { all, table in
            all.merge(table.router.partsByGroup) { first, _ in first }
        }
        var groups: [JSON] = []
        for group in await manager.status().groups where !group.name.isInternal {
            groups.append(await view(group, routed: parts[group.name]).json)
        }
        guard isWhole else { return .json(.array(groups)) }
        var all = Dictionary(
            groups.compactMap { try? GroupInfo(request: $0) }.map { ($0.name, $0) }
        ) { first, _ in first }
        let own = Set(all.keys)
        for answer in await relay.askOthers(request.path, timeout: request.timeout) {
            for var group in (try? [GroupInfo](answer: answer.body)) ?? []
            where !own.contains(group.name) {
                guard all[group.name] == nil || group.role == "leader" else { continue }
                group.role = "none"
                all[group.name] = group
            }
        }
        return .body(all.values.sorted { $0.name < $1.name })
    }

    func group(_ name: GroupName) async throws(HTTPFault) -> HTTPAnswer {
        do throws(KraftError) {
            let status = try await manager.status(of: name.string)
            let part = manager.isRouted(name) ? manager.router(of: name)?.part(of: name) : nil
            var shown = await view(status, routed: part)
            shown.isDetailed = true
            return .json(shown.json)
        } catch {
            throw await .ofGroup(error, name, isRouted: manager.isRouted(name), book)
        }
    }

    /// - `routed`: the group's keys according to the routing, for a group whose own log doesn't
    ///   record them.
    private func view(_ status: GroupStatus, routed: KeyPart?) async -> GroupView {
        let home = await manager.cluster.table().group(status.name)?.home
        let isOnDisk = await manager.isOnDisk(status.name)
        return GroupView(
            status: status,
            digest: isOnDisk ? nil : try? await manager.digest(of: status.name.string),
            owned: status.owned ?? routed, home: home == "" ? nil : home,
            keyspace: manager.keyspaces.table(of: status.name)?.name)
    }

    func transfer(
        _ name: GroupName, _ body: TransferRequest, timeout: Duration
    ) async throws(HTTPFault) -> HTTPAnswer {
        do throws(KraftError) {
            try await manager.transferLeadership(of: name.string, to: body.to, timeout: timeout)
        } catch {
            if let group = try? await manager.status(of: name.string),
                !group.members.contains(where: { $0.node == body.to })
            {
                throw .inGroup(name, .notFound, "to: node \(body.to) is not a member")
            }
            throw await .ofGroup(error, name, isRouted: manager.isRouted(name), book)
        }
        return .json(["group": .string(name.string), "leader": .node(body.to)])
    }

    /// Makes the current leader step down, whichever node that is. Answers once the leader has
    /// begun to.
    func stepDown(_ name: GroupName) async throws(HTTPFault) -> HTTPAnswer {
        var leader = manager.node
        do throws(KraftError) {
            leader = try await manager.status(of: name.string).leader
            guard !leader.isNone else {
                throw KraftError(.unavailable, "the group has no leader", group: name)
            }
            if leader == manager.node { try await manager.stepDown(name.string) }
        } catch {
            throw await .ofGroup(error, name, isRouted: manager.isRouted(name), book)
        }
        guard leader == manager.node else { throw forwardingFault(leader, name) }
        return .json(["group": .string(name.string), "node": .node(leader)])
    }

    /// Makes a node campaign: this one, unless another is named. Answers once the node has begun
    /// to. If the node leads the group, it steps down instead and lets others campaign first.
    func elect(_ name: GroupName, _ node: NodeID?) async throws(HTTPFault) -> HTTPAnswer {
        if let node, node != manager.node {
            guard await manager.peers().contains(where: { $0.node == node && !$0.hasLeft }) else {
                throw .inGroup(name, .notFound, "node: node \(node) is not a member")
            }
            throw forwardingFault(node, name)
        }
        do throws(KraftError) {
            try await manager.forceElection(name.string)
        } catch {
            throw await .ofGroup(error, name, isRouted: manager.isRouted(name), book)
        }
        return .json(["group": .string(name.string), "node": .node(manager.node)])
    }

    private func forwardingFault(_ node: NodeID, _ name: GroupName) -> HTTPFault {
        var fault = HTTPFault.inGroup(name, .unavailable, "only node \(node) can do this")
        fault.forwardTarget = .node(node)
        return fault
    }

    /// Takes a snapshot of this node's replica.
    func snapshot(_ name: GroupName, timeout: Duration) async throws(HTTPFault) -> HTTPAnswer {
        do throws(KraftError) {
            let taken = try await manager.snapshot(of: name.string, timeout: timeout)
            return .body(SnapshotInfo(index: taken.index.rawValue, bytes: taken.byteCount))
        } catch {
            throw await .ofGroup(error, name, isRouted: manager.isRouted(name), book)
        }
    }

    /// Lets the replica on this node go on after a replay that differs.
    func acceptReplay(_ name: GroupName, _ body: AcceptReplayRequest) async throws(HTTPFault)
        -> HTTPAnswer
    {
        do throws(KraftError) {
            try await manager.acceptReplay(of: name.string, at: LogIndex(body.index))
        } catch {
            // The decision is about this node's replica, so it is never forwarded.
            throw HTTPFault(error.code, error.message)
        }
        return .json(["group": .string(name.string), "node": .node(manager.node)])
    }

    /// Bootstraps the cluster, and waits until this node is ready or the deadline is near.
    func initialize(deadline: ContinuousClock.Instant) async throws(HTTPFault) -> HTTPAnswer {
        let isNew: Bool
        do throws(KraftError) { isNew = try await manager.initializeCluster() } catch {
            throw HTTPFault(error.code, error.message)
        }
        var isReady = false
        repeat {
            try? await Task.sleep(for: .milliseconds(50))
            let held = await manager.status().groups.count { !$0.name.isInternal }
            // A founder of a large cluster has only some of the first groups.
            let holdsAll: Bool = await manager.founders().count <= Membership.memberLimit
            guard !isNew || !holdsAll || held >= manager.keyHolders.count else { continue }
            isReady = (try? await readiness()) != nil
        } while !isReady && deadline - .now > .milliseconds(200) && !Task.isCancelled
        return .body(FoundingInfo(founded: isNew, ready: isReady))
    }

    func health(for request: ServerRequest) async -> HTTPAnswer {
        let showsKeys: Bool = allows(AccessRequest(.read, .all), request)
        return .json(await manager.cluster.health(showsKeys: showsKeys).json)
    }

    /// Succeeds if this node answers and its disk can be trusted.
    func liveness() throws(HTTPFault) -> HTTPAnswer {
        guard !manager.isFenced else {
            throw HTTPFault(.unavailable, "the node's disk failed; it is fenced")
        }
        return .json(["status": "ok"])
    }

    /// Succeeds if this node and all its services can serve requests. Otherwise throws the reason.
    func readiness() async throws(HTTPFault) -> HTTPAnswer {
        guard !isLeaving() else { throw HTTPFault(.unavailable, "the node is shutting down") }
        do throws(HTTPFault) {
            if await !staysReady() { try await checkAllGroups() }
            try await checkServices()
        } catch {
            wasReady.store(false, ordering: .relaxed)
            throw error
        }
        wasReady.store(true, ordering: .relaxed)
        return .json(["status": "ready"])
    }

    /// Looks only at the unhealthy groups.
    private func staysReady() async -> Bool {
        guard wasReady.load(ordering: .relaxed),
            var node = await manager.briefObservation(
                including: readinessState.withLock { $0.replayingGroups })
        else { return false }
        node.canForward = ForwardingPolicy.canPass(to: node.peers)
        return readinessState.withLock { $0.staysReady(node, at: .loopClock) }
    }

    private func checkAllGroups() async throws(HTTPFault) {
        let status = await manager.status()
        // Refresh the routing, so that the first requests go to the groups that own their keys now.
        await manager.learnClaims()
        var node = Readiness.Observation(status)
        (node.keyOwners, node.canForward) = (
            manager.keyHolders, ForwardingPolicy.canPass(to: status.peers)
        )
        if let reason = readinessState.withLock({ $0.reason(node, at: .loopClock) }) {
            guard node.fault != nil, node.programMismatch == nil, reason != node.refill else {
                throw HTTPFault(.unavailable, reason)
            }
            // Health names the cause behind a fault.
            let causes =
                ClusterHealth(status).reasons.prefix(1)
                + status.neededDialFailures.map(\.description)
            var fault = HTTPFault(.unavailable, causes.joined(separator: "; "))
            if status.foundingDelay != nil, !status.isShutOut, !status.isJoining {
                fault.cause = .unfounded
            }
            throw fault
        }
    }

    private func checkServices() async throws(HTTPFault) {
        // The end of a drain cuts this node off, so its clients must have gone by then.
        guard !manager.isBeingDrained else {
            throw HTTPFault(.unavailable, "this node is leaving the cluster")
        }
        guard !dispatcher.table.isIncomplete else { throw RouteTable.starting }
        for service in services {
            if let blockingReason = await service.reasonNotReady() {
                throw HTTPFault(.unavailable, blockingReason)
            }
        }
    }

    /// Leaves out the series of groups, queues and other things that the request's token may not
    /// read.
    func metrics(for request: ServerRequest, isSummary: Bool) async -> HTTPAnswer {
        let hasGroups = !isSummary && allows(AccessRequest(.read, .all), request)
        let status = await manager.status()
        var metrics = MetricsText(status, groups: hasGroups ? await manager.metrics() : nil)
        for family in await manager.series(beside: status) { metrics.write(family) }
        for service in services {
            let keyspace = service.keyspaces.first
            for var metric in await service.metrics() where hasGroups || metric.label != "group" {
                if !metric.label.isEmpty, metric.label != "group" {
                    metric.values.removeAll {
                        !allows(AccessRequest(.read, .one($0.key), in: keyspace), request)
                    }
                }
                metrics.write(metric)
            }
        }
        return .text(metrics.text, contentType: MetricsText.contentType)
    }
}
