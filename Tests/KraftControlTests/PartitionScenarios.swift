import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

/// No change of a keyspace's groups divides a partition, and a tenant is exactly one.
@Suite struct PartitionScenarios {
    // MARK: Borders

    @Test(arguments: [true, false])
    func `a border inside a partition is refused at once`(isPlaced: Bool) throws {
        try SimulatedCluster.runPlainly(isPlaced: isPlaced) { cluster in
            let shop = try await cluster.shop(ByTenant.self, .range(borders: ["m/"]))
            try await shop.visit(["acme/1", "acme/9"])
            let (node, calls) = (cluster.node(1), cluster.node(1).cluster)
            let inside = try #require(
                KeyPart(.key, from: Array("acme/5".utf8), to: Array("b".utf8)))
            var changes: [() async throws -> Any] = [
                { try await calls.split("shop.1", at: "acme/5") },
                { try await calls.split("shop.1", at: "acme/5", force: true) },
                { try await node.beginSplit("shop.1", at: "acme/5") },
                { try await node.split("shop.1", off: inside, into: "shop.9", at: .first) },
                { try await calls.move(inside, from: "shop.1", to: "shop.2") },
                { try await node.move(inside, from: "shop.1", to: "shop.2") },
            ]
            if isPlaced {
                changes.append { try await calls.createGroup("shop.9", owning: inside) }
                changes.append { try await cluster.split("shop.1", at: "acme/5") }
            }
            for change in changes {
                await expectRefusal(.conflict, naming: #"put the border at "acme/""#, by: change)
            }
            await expectRefusal(.conflict, naming: #"the partition "acme/""#) {
                try await calls.split("shop.1")
            }
            #expect(await !calls.plans().contains { $0.state == .running })
            try await calls.split("shop.1", at: "acme/").wait()
            #expect(await shop.counts(["acme/1", "acme/9"]) == [1, 1])
        }
    }

    @Test func `a group without keys borrows no part of a partition`() throws {
        try SimulatedCluster.runPlainly { cluster in
            _ = try await cluster.shop(ByTenant.self, .range(borders: ["a/", "m/"]))
            let calls = cluster.node(1).cluster
            // The first of the groups then begins with a partition.
            try await calls.merge("shop.1", into: "shop.3").wait()
            try await calls.createGroup("shop.9", owning: nil).wait(timeout: .seconds(20))
            let group = try GroupName(checking: "shop.9")
            #expect(cluster.directory?.table.group(group)?.part?.isEmpty == true)
        }
    }

    @Test(arguments: [KeyspaceRouting.range(borders: []), .hash(groups: 1)])
    func `placement splits between partitions, and health names one that is too large`(
        routing: KeyspaceRouting
    ) throws {
        try SimulatedCluster.runQuietly(isPlaced: true) { cluster in
            let settings = KeyspaceSettings(copies: 1, splitSizeBytes: 2_048)
            let shop = try await cluster.shop(ByTenant.self, routing, settings)
            let keys = (0..<200).map { "big/\($0)" } + ["a/1", "a/2", "z/1", "z/2"]
            try await shop.visit(keys)
            try await cluster.expectWarning(.largePartition, naming: #""big/""#)
            await cluster.sleep(for: .seconds(2))
            let lastPlan = cluster.directory?.plans.map(\.id).max()
            await cluster.sleep(for: .seconds(5))
            #expect(cluster.directory?.plans.map(\.id).max() == lastPlan)
            #expect(cluster.directory?.plans.contains(where: \.isRunning) == false)
            let owners = Set(keys.prefix(200).map { shop.owner(of: $0) })
            #expect(owners.count == 1 && !owners.contains(shop.owner(of: "z/1")))

            // The slices of the merges are smaller than the partition.
            let calls = cluster.node(1).cluster
            try await calls.setSettings(
                of: "shop", to: KeyspaceSettings(copies: 1, isDividing: false))
            let groups = shop.groups.map(\.group.string)
            for group in groups.dropFirst() {
                try await calls.merge(group, into: groups[0]).wait(timeout: .seconds(30))
            }
            #expect(await Set(shop.counts(keys)) == [1])
            try await cluster.eventually("the warning ends") { await calls.health().warnings == [] }
        }
    }

    @Test func `health names a partition that gets most of a high load`() throws {
        try SimulatedCluster.runQuietly(isPlaced: true) { cluster in
            let settings = KeyspaceSettings(copies: 1, leastSplitLoad: 2)
            let shop = try await cluster.shop(ByTenant.self, .range(borders: []), settings)
            let load = Environment.spawn {
                for number in 0..<2_000 {
                    _ = try? await shop.propose(number % 8 == 0 ? "other/1" : "hot/\(number % 50)")
                    await cluster.sleep(for: .milliseconds(30))
                    if Task.isCancelled { return }
                }
            }
            defer { load.cancel() }
            try await cluster.expectWarning(.hotPartition, naming: #""hot/""#)
        }
    }

    // MARK: Transactions

    @Test(arguments: [false, true])
    func `transactions that share a counter through different keys take turns`(isClosure: Bool)
        throws
    {
        try SimulatedCluster.runPlainly { cluster in
            let shop = try await cluster.shop(ByTenant.self, .range(borders: ["m/"]))
            try await shop.visit(["a/0", "z/0"])
            func time(keyedBy key: @escaping @Sendable (Int) -> String) async -> Duration {
                let start = cluster.now
                let errors: [String?] = await Array(0..<32).mapAtOnce { task in
                    do {
                        for _ in 0..<4 {
                            let visits = ["a/", "z/"].map {
                                Visits<ByTenant>.Visit($0 + key(task), $0 + "counter")
                            }
                            guard isClosure else {
                                try await shop.transaction(visits)
                                continue
                            }
                            try await shop.transaction { transaction in
                                _ = try await transaction.read("a/\(task)/limit", in: shop)
                                for visit in visits { try transaction.add(visit, to: shop) }
                            }
                        }
                        return nil
                    } catch { return "\(error)" }
                }
                #expect(errors.compactMap(\.self) == [])
                return cluster.now - start
            }
            let byOwnKeys = await time { "\($0)" }
            #expect(await shop.counts(["a/counter", "z/counter"]) == [128, 128])
            let byCounter = await time { _ in "counter" }
            #expect(byOwnKeys < byCounter * 2)
        }
    }

    // MARK: Tenants

    @Test func `a tenant is a whole partition, however it is spelled`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let shop = try await cluster.shop(ByTenant.self, .range(borders: []))
            let (keys, others) = (["acme/1", "acme/users/1"], ["acme0", "acme2/1", "solo2"])
            try await shop.visit(keys + others + ["solo"])
            let calls = cluster.node(2).cluster
            for wrong in ["acme/users/", "acme"] {
                await expectRefusal(.badRequest, naming: #""acme/""#) {
                    try await calls.isolate(prefix: wrong, in: "shop")
                }
            }
            for tenant in ["acme/", "solo", "solo/"] {
                try await calls.isolate(prefix: tenant, in: "shop")
            }
            for (wrong, right) in [("acme/users/", "acme/"), ("acme", "acme/"), ("solo/", "solo")] {
                await expectRefusal(.badRequest, naming: "\"\(right)\"") {
                    try await calls.discard(prefix: wrong, in: "shop")
                }
            }
            for tenant in ["acme/", "solo"] { try await calls.discard(prefix: tenant, in: "shop") }
            #expect(await shop.counts(keys + ["solo"] + others) == [0, 0, 0, 1, 1, 1])
        }
    }

    @Test(arguments: [true, false])
    func `a tenant that is a single key takes no longer key with it`(isGivenByRouter: Bool) throws {
        try SimulatedCluster.runPlainly { cluster in
            let shop = try await cluster.shop(ByKey.self, .prefix(isGivenByRouter ? ["acme"] : []))
            let calls = cluster.node(2).cluster
            await expectRefusal(.badRequest, naming: "wholeKey", #"such as "acme""#) {
                try await calls.isolate(prefix: "acme/", in: "shop")
            }
            let keys = ["acme", "acme2", "acme-labs"]
            try await shop.visit(keys)
            if !isGivenByRouter {
                let group = try GroupName(checking: await calls.isolate(prefix: "acme", in: "shop"))
                #expect(
                    cluster.directory?.table.group(group)?.part
                        == KeyPart(only: [Array("acme".utf8)]))
            }
            await expectRefusal(.badRequest, naming: #"such as "acme""#) {
                try await calls.discard(prefix: "acme/", in: "shop")
            }
            try await calls.discard(prefix: "acme", in: "shop")
            #expect(await shop.counts(keys) == [0, 1, 1])
            #expect(try await calls.statistics().groups.count == (isGivenByRouter ? 2 : 1))
            await expectRefusal(.notFound) { try await calls.discard(prefix: "acme", in: "shop") }
        }
    }
}

extension SimulatedCluster {
    /// Opens the keyspace `shop` on all nodes, and returns the first node's handle.
    fileprivate func shop<Declared: Declaration>(
        _: Declared.Type, _ routing: KeyspaceRouting, _ settings: KeyspaceSettings = .init()
    ) async throws -> Keyspace<Visits<Declared>> {
        try await open(
            KeyspaceDefinition("shop", routing, settings: settings) { Visits<Declared>() })
        return try await node(1).keyspace("shop", routing, settings: settings) {
            Visits<Declared>()
        }
    }

    fileprivate func expectWarning(_ code: Explanation.Code, naming key: String) async throws {
        for id in nodes {
            let calls: KraftCluster = node(id).cluster
            try await eventually("node \(id) names the partition") {
                await calls.health().warnings.contains {
                    $0.contains("keyspace shop") && $0.contains(key)
                }
            }
            // Placement may have just split another group off.
            try await eventually("all groups have leaders") {
                await !calls.health().reasons.contains { $0.hasSuffix("is electing a leader") }
            }
            let health: ClusterHealth = await calls.health(showsKeys: false)
            #expect(health.verdict == .healthy && health.warnings.count == 1, "\(health.reasons)")
            #expect(!health.warnings.joined().contains(key))
            #expect(try await calls.explain().findings.contains { $0.code == code })
        }
    }
}
