import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct TenantScenarios {
    @Test func `many keyspaces are created at once, and one that is deleted opens empty at once`()
        throws
    {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            let nodes = cluster.nodes.map(cluster.node)
            /// The highest count after each node has opened the keyspace and written to it.
            @Sendable func visit(_ number: Int) async -> Int? {
                await nodes.mapAtOnce {
                    (try? await $0.keyspace("t\(number)", .hash(groups: 1)) { Tallies() }.propose(
                        "a")) ?? .max
                }.max()
            }
            #expect(await Set(Array(0..<64).mapAtOnce(visit)) == [4])
            try await nodes[3].deleteKeyspace("t7", force: true).wait()
            #expect(await [7, 8].mapAtOnce(visit) == [4, 8])
        }
    }

    @Test func `a call for a keyspace that isn't founded yet ends when it is`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let early = try await cluster.node(1).keyspace("t", .hash(groups: 1)) { Tallies() }
            async let count = early.propose("a", timeout: .seconds(20))
            await cluster.sleep(for: .milliseconds(1_100))
            _ = await [cluster.node(2), cluster.node(3)].mapAtOnce {
                try? await $0.keyspace("t", .hash(groups: 1)) { Tallies() }
            }
            let founded = cluster.now
            #expect(try await count == 1)
            #expect(cluster.now - founded < .milliseconds(200))
        }
    }

    @Test func `a group without keys stays while only a silent node knows whether it gets some`()
        throws
    {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            for id in cluster.nodes {
                _ = try await cluster.node(id).keyspace("s", .range(borders: ["m"])) { Tallies() }
            }
            let node = cluster.node(1)
            try await node.cluster.merge("s.2", into: "s.1").wait()
            try await node.cluster.changeMembers(of: "s.1", remove: [1, 2]).wait()
            await cluster.sleep(for: .seconds(3))
            cluster.partition([3])
            #expect(await errorCode { try await node.removeGroup("s.2") } == .unavailable)
            cluster.heal()
            await cluster.sleep(for: .seconds(3))
            try await node.removeGroup("s.2")
        }
    }

    @Test func `a tenant is deleted with its keys and groups, and nothing else is`()
        throws
    {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            let shop = try await cluster.keyspace("shop", .range(borders: [])) { Tallies() }
            let (keys, others) = ((0..<1_200).map { "acme/\($0)" }, ["acme", "acme0", "acme2/1"])
            _ = await (keys + others).mapAtOnce { try? await shop.on(1).propose($0) }
            let calls = cluster.node(4).cluster
            try await cluster.split(calls.isolate(prefix: "acme/", in: "shop"), at: "acme/8")
            for prefix in ["acme", "acme/1"] {
                #expect(
                    await errorCode { try await calls.discard(prefix: prefix, in: "shop") }
                        == .notFound)
            }
            #expect(try await shop.on(1).read("acme/1") == 1)

            try await calls.discard(prefix: "acme/", in: "shop")
            await cluster.sleep(for: .seconds(2))
            #expect(try await calls.statistics().groups.map(\.keyCount) == [others.count])
            try await calls.isolate(prefix: "acme/", in: "shop")
            #expect(try await shop.on(2).propose("acme/1") == 1)
        }
    }

    @Test(arguments: [1, 3, 5, 8], [true, false])
    func `all nodes isolate a tenant although the directory loses its leader`(
        delayMs: Int, crashes: Bool
    ) throws {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            _ = try await cluster.keyspace("shop", .prefix([])) { Tallies() }
            let leader = try #require(cluster.simulation.leader(of: GroupName.directory.string))
            let callers = cluster.nodes.filter { !crashes || $0 != leader }.map(cluster.node)
            async let failures = callers.mapAtOnce { node -> String? in
                do { try await node.cluster.isolate(prefix: "acme/", in: "shop") } catch {
                    return "\(error)"
                }
                return nil
            }
            await cluster.sleep(for: .milliseconds(delayMs))
            if crashes { cluster.crash(leader) } else { cluster.partition([leader]) }
            await cluster.sleep(for: .seconds(3))
            if crashes { cluster.restart(leader) } else { cluster.heal() }
            let messages = await failures.compactMap { $0 }
            #expect(messages.isEmpty, "\(messages)")
            #expect(try await callers[0].cluster.statistics().groups.count == 2)
        }
    }

    @Test func `isolate never denies an effect that it has had`() throws {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            _ = try await cluster.keyspace("shop", .prefix([])) { Tallies() }
            let leader = try #require(cluster.simulation.leader(of: GroupName.directory.string))
            let caller = try #require(cluster.nodes.first { $0 != leader })
            let calls = cluster.node(caller).cluster
            async let failure = errorCode {
                try await calls.isolate(prefix: "acme/", in: "shop", timeout: .seconds(15))
            }
            // The request has then arrived, but not its answer.
            while cluster.directory?.plans.contains(where: { $0.goal.kind == .create }) != true {
                await cluster.sleep(for: .microseconds(20))
            }
            cluster.partition([caller])
            let code = await failure
            cluster.heal()
            try await cluster.eventually("the tenant has its group") {
                (try? await calls.statistics())?.groups.count == 2
            }
            #expect(code == .outcomeUnknown)
        }
    }

    @Test(arguments: [true, false])
    func `a node that was away opens the group that has the name now`(wasDown: Bool) throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            let name = GroupName("acme")!
            func create(on id: NodeID) async throws -> GroupID {
                try await cluster.node(id).checkFirstVoters(nil, of: [name], GroupOptions())
                return try await cluster.node(id).openReplica(name, nil, GroupOptions()) {
                    Tallies()
                }.id
            }
            for id in cluster.nodes { _ = try await create(on: id) }
            try await cluster.node(3).catchUp(with: name, timeout: .seconds(10))
            if wasDown { cluster.crash(3) } else { cluster.partition([3]) }
            for _ in 0..<2 {
                for id: NodeID in [1, 2] { try await cluster.node(id).removeGroup("acme") }
                for id: NodeID in [1, 2] { _ = try await create(on: id) }
            }
            cluster.restart(3)
            cluster.heal()
            if !wasDown {
                try await cluster.eventually("node 3 stops serving") {
                    try await cluster.node(3).status(of: "acme").state == .divided
                }
                await cluster.sleep(for: .seconds(1))
                let leader = try await cluster.node(1).status(of: "acme").leader
                #expect(await cluster.node(leader).cluster.health().verdict == .degraded)
            }
            #expect(try await create(on: 3) == create(on: 1))
            try await cluster.node(3).catchUp(with: name, timeout: .seconds(10))
        }
    }

    @Test(arguments: [true, false])
    func `a lone new node founds a keyspace only if the others have none`(exists: Bool) throws {
        try SimulatedCluster.runPlainly(isPlaced: false, cutOff: [3]) { cluster in
            func open(on id: NodeID, voter: NodeID) async throws -> Keyspace<Tallies> {
                try await cluster.node(id).keyspace("c", .range(borders: []), voters: [voter]) {
                    Tallies()
                }
            }
            for id: NodeID in [1, 2] where exists {
                try await cluster.node(id).initializeCluster()
                _ = try await open(on: id, voter: 1).propose("a")
            }
            let lone = try await open(on: 3, voter: 3)
            #expect(await errorCode { try await lone.propose("a") } == .unavailable)
            cluster.heal()
            guard exists else {
                return #expect(try await lone.propose("a", timeout: .seconds(20)) == 1)
            }
            await cluster.sleep(for: .seconds(10))
            #expect(await errorCode { try await lone.propose("a") } == .conflict)
            #expect(try await open(on: 3, voter: 1).propose("a", timeout: .seconds(20)) == 3)
        }
    }
}
