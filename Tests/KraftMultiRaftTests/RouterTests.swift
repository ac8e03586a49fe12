import Kraft
import KraftClient
import KraftKeyspaces
import Testing

private enum ByTenant: KeyPositioning {
    static let keyFunction = KeyFunction.hashed("tenant") { $0.prefix { $0 != "/" } }
}

/// It has the same name, but another separator.
private enum ByColon: KeyPositioning {
    static let keyFunction = KeyFunction.hashed("tenant") { $0.prefix { $0 != ":" } }
}

/// It differs from `ByTenant` only for keys that the fingerprint doesn't try.
private enum ByMistake: KeyPositioning {
    static let keyFunction = KeyFunction.hashed("tenant") {
        $0.hasPrefix("t") ? "t" : $0.prefix { $0 != "/" }
    }
}

private struct Orders<Function: KeyPositioning & Sendable>: RecordStateMachine, KeyPositioning {
    static var keyFunction: KeyFunction { Function.keyFunction }
    var records = Records<Int>()

    static func key(of deposit: Balances.Deposit) -> String { deposit.account }
    mutating func apply(_ deposit: Balances.Deposit, at context: ApplyContext) -> Int {
        records[deposit.account, default: 0] += deposit.amount
        return records[deposit.account, default: 0]
    }
    func answer(_ account: String) -> Int? { records[account] }
}

/// Keyspaces with any router on real nodes. Faults, transactions and lost nodes are in `kraft-sim --routers`.
@Suite(.hangLimit) struct RouterTests {
    private let keys = (0..<40).map { "t\($0 % 20)/order/\($0)" }

    private func code(_ body: () async throws -> Void) async -> KraftError.Code? {
        do { try await body() } catch { return (error as? KraftError)?.code }
        return nil
    }

    @Test func `a key function keeps tenants together, and programs with another one are refused`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1) { $0.clientListen = "127.0.0.1:0" }
            let orders = try await kraft.keyspace("orders", .custom(groups: 2)) {
                Orders<ByTenant>()
            }
            for key in keys { _ = try await orders.propose(.init(account: key, amount: 7)) }
            try await kraft.cluster.split("orders.1").wait(timeout: HangLimit.step)
            for (first, second) in zip(keys, keys.dropFirst(20)) {
                #expect(try await orders.read(first) == 7)
                #expect(orders.owner(of: first) == orders.owner(of: second))
                #expect(orders.groups.count { $0.part.contains(Array(first.utf8)) } == 1)
            }
            #expect(Set(keys.map(orders.owner)).count == 3)

            let client = try KraftClient(seeds: [try #require(kraft.clientAddress)])
            #expect(
                try await client.keyspace("orders", of: Orders<ByTenant>.self).read(keys[3]) == 7)
            #expect(
                await code { _ = try await client.keyspace("orders", of: Orders<ByColon>.self) }
                    == .conflict)
            #expect(
                await code { _ = try await client.keyspace("orders", of: Balances.self) }
                    == .conflict)
            let other = try KraftClient(seeds: [try #require(kraft.clientAddress)])
            let mistaken = try await other.keyspace("orders", of: Orders<ByMistake>.self)
            let stray = try #require(keys.first { orders.owner(of: $0) != orders.owner(of: "t") })
            #expect(
                await code { _ = try await mistaken.propose(.init(account: stray, amount: 1)) }
                    == .badRequest)
            #expect(await code { _ = try await mistaken.read(stray) } == .badRequest)

            // A backup fits any router.
            try await kraft.backup(of: orders, to: cluster.folder + "/backup")
            let ring = try await kraft.keyspace("ring", .consistentHash(weights: [1, 3])) {
                Orders<ByColon>()
            }
            let again = try await kraft.keyspace("again", .custom(groups: 4)) { Orders<ByColon>() }
            for copy in [ring, again] {
                try await kraft.restore(copy, from: cluster.folder + "/backup")
                for key in keys { #expect(try await copy.read(key) == 7) }
            }
            #expect(
                (0.7...0.8).contains(
                    ring.groups.first { $0.group.string == "ring.2" }?.part.fraction ?? 0))

            await cluster.stop(1)
            kraft = try await cluster.start(1)
            let early = await code {
                _ = try await kraft.keyspace("orders", .custom(groups: 2)) { Orders<ByColon>() }
            }
            #expect(early == .conflict)
            // Without its description, only the groups can tell.
            try cluster.removeDescriptions(of: 1)
            let refusal = await code {
                let wrong = try await kraft.keyspace("orders", .custom(groups: 2)) {
                    Orders<ByColon>()
                }
                _ = try await wrong.propose(
                    .init(account: keys[0], amount: 1), timeout: .seconds(2))
            }
            #expect(refusal == .conflict)
            try await eventually("the replica halts") {
                try await kraft.status(of: "orders.1").halt?.description.contains("key function")
                    == true
            }
            await cluster.stop(1)
            kraft = try await cluster.start(1)
            let mended = try await kraft.keyspace("orders", .custom(groups: 2)) {
                Orders<ByTenant>()
            }
            for key in keys { #expect(try await mended.read(key) == 7) }
        }
    }

    @Test func `impossible routers and settings are refused by name`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let wrong: [(KeyspaceRouting, String)] = [
                (.prefix(["a", "a"]), "twice"), (.prefix([""]), "empty prefix"),
                (.consistentHash(groups: -1), "1 to"),
                (.consistentHash(weights: [1, 0]), "weight"),
                (.consistentHash(weights: [.max, .max]), "points"),
                (.consistentHash(groups: 2, virtualNodes: 0), "virtual"),
                (.custom(borders: [5]), "is hashed"),
            ]
            for (routing, word) in wrong {
                let error = await #expect(throws: KraftError.self) {
                    try await kraft.keyspace("a", routing) { Orders<ByTenant>() }
                }
                #expect(
                    error?.code == .badRequest && error?.message.contains(word) == true, "\(word)")
            }
            #expect(
                await code { _ = try await kraft.keyspace("a", .custom(groups: 2)) { Balances() } }
                    == .badRequest)
            let far = KeyspaceSettings(readReplicas: ["us": 1])
            #expect(
                await code {
                    _ = try await kraft.keyspace("a", .prefix([]), settings: far) { Balances() }
                }
                    == .notImplemented)
        }
    }

    @Test
    func `a tenant gets its own group with a witness and a read replica, and statistics show it`()
        async throws
    {
        try await TestCluster.with(nodes: 4) { cluster in
            var nodes: [KraftMultiRaft] = []
            for node: NodeID in [1, 2, 3, 4] {
                nodes.append(
                    try await cluster.start(node) {
                        ($0.placement, $0.datacenter) = (.automatic, node == 4 ? "us" : "eu")
                    })
            }
            let settings = KeyspaceSettings(copies: 2, readReplicas: ["us": 1])
            let shops = try await nodes.mapAtOnce { node in
                try? await node.keyspace("shop", .prefix([]), settings: settings) { Balances() }
            }.map { try #require($0) }
            for key in keys { _ = try await shops[3].propose(.init(account: key, amount: 7)) }
            func hasRoles(_ name: String) async throws -> Bool {
                let replicas =
                    try await nodes[3].cluster.statistics().groups.first { $0.name == name }?
                    .replicas ?? []
                return replicas.map(\.kind.rawValue).sorted() == [0, 0, 1, 2]
                    && replicas[3].kind == .learner
                    && replicas.allSatisfy { $0.lagEntries == 0 }
            }
            try await eventually("the group has its members") { try await hasRoles("shop.1") }
            for node in nodes where try await node.status(of: "shop.1").role == .witness {
                let answer = await node.keyspaces.serve(
                    KeyspaceRequest(GroupName("shop.1"), .track, timeout: .seconds(5)))
                #expect(await code { _ = try answer.get(nil) } == .notFound)
            }
            let names = await nodes.mapAtOnce {
                try? await $0.cluster.isolate(prefix: "t1/", in: "shop")
            }
            let name = try #require(names[0])
            #expect(names.allSatisfy { $0 == name } && shops[2].owner(of: "t1/x").string == name)
            try await eventually("the tenant's group has its members") { try await hasRoles(name) }
            for shop in shops { #expect(try await shop.read(keys[1], .bounded(.seconds(1))) == 7) }

            // On a busy machine a node may miss one call.
            var statistics = try await nodes[1].cluster.statistics()
            try await eventually("all nodes answer") {
                statistics = try await nodes[1].cluster.statistics()
                return statistics.silentNodes.isEmpty
            }
            #expect(statistics.groups.map(\.keyCount) == [2, 38])
            #expect(statistics.imbalance(of: "shop") > 0.5 && statistics.replicaImbalance == 0)
            #expect(await nodes[0].cluster.health().warnings.allSatisfy { !$0.contains("shop") })
            try await nodes[2].cluster.rebalance(limits: RebalanceLimits(migrationsAtOnce: 1)).wait(
                timeout: HangLimit.step)
            #expect(try await nodes[2].cluster.policy() == PlacementPolicy())

            await cluster.stop(try #require(statistics.groups[0].leader))
            #expect(try await shops[3].propose(.init(account: keys[1], amount: 1)) == 8)
        }
    }

    @Test func `isolate ends when its plan is cancelled`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) { $0.placement = .automatic }
            let shop = try await kraft.keyspace("shop", .range(borders: []), copies: 1) {
                Balances()
            }
            _ = try await shop.propose(.init(account: "acme/1", amount: 1))
            // A plan can only wait for a stopped group.
            try await kraft.stopGroup("shop.1")
            let earlier = Set(await kraft.cluster.plans().map(\.id))
            let isolation = Task {
                await code { _ = try await kraft.cluster.isolate(prefix: "acme/", in: "shop") }
            }
            try await eventually("the plan is cancelled") {
                let plans = await kraft.cluster.plans()
                guard let plan = plans.first(where: { !earlier.contains($0.id) }) else {
                    return false
                }
                return (try? await kraft.cluster.plan(plan.id).cancel()) != nil
            }
            try await kraft.startGroup("shop.1")
            #expect(await isolation.value == .conflict)
        }
    }
}
