import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

/// `kraft-sim --families` draws sign-ups and deletions under faults.
@Suite struct FamilyScenarios {
    @Test func `a tenant that one node creates is served, listed and deleted by the others`() throws
    {
        try SimulatedCluster.runPlainly(nodes: 5) { cluster in
            let families = try await cluster.families()
            for id in ["b", "a", "c"] {
                #expect(try await families[0].create(id).propose("k") == 1)
            }
            for family in families { #expect(try await family.open("c").read("k") == 1) }
            #expect(try await families[1].create("a").propose("k") == 2)

            let first = try await families[2].list(limit: 2)
            let second = try await families[3].list(from: first.next, limit: 2)
            #expect(first.names == ["a", "b"] && second.names == ["c"] && second.next == nil)
            #expect(try await cluster.node(2).cluster.keyspaceNames().names.first == "tenant-a")

            try await families[4].delete("a").wait()
            #expect(await errorCode { try await families[4].open("a") } == .notFound)
            #expect(try await families[1].list().names == ["b", "c"])
            #expect(try await families[2].create("a").read("k") == 0)
        }
    }

    @Test func `a node that has missed a deletion doesn't bring the tenant back`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let families = try await cluster.families()
            _ = try await families[0].create("a").propose("k")
            cluster.crash(3)
            try await families[0].delete("a").wait(timeout: .seconds(30))
            cluster.partition([3])
            cluster.restart(3)
            let returned = try await cluster.family(on: 3)
            #expect(await errorCode { try await returned.open("b") } == .unavailable)
            #expect(await errorCode { try await returned.list() } == .unavailable)
            cluster.heal()
            await cluster.sleep(for: .seconds(10))
            #expect(try await returned.list().names.isEmpty)
            #expect(await errorCode { try await returned.open("a") } == .notFound)
        }
    }

    @Test func `a node that was down keeps no description of a deleted tenant`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let families = try await cluster.nodes.mapAtOnce {
                try? await cluster.node($0).keyspaceFamily(prefix: "t-") { Visits<ByKey>() }
            }.map { try #require($0) }
            let name = try GroupName(checking: "t-a")
            try await families[2].create("a").visit(["k"])
            #expect(cluster.process(of: 3).description(of: name) != nil)
            cluster.crash(3)
            try await families[0].delete("a").wait(timeout: .seconds(30))
            cluster.restart(3)
            try await cluster.eventually("the description is gone") {
                cluster.process(of: 3).description(of: name) == nil
            }
        }
    }

    @Test func `a creation that has failed isn't made up for after a deletion`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let families = try await cluster.families()
            _ = try await families[0].create("first")
            await cluster.sleep(for: .seconds(1))
            cluster.partition([3])
            #expect(await errorCode { try await families[2].create("a") } == .outcomeUnknown)
            _ = try await families[0].create("a")
            try await families[0].delete("a").wait(timeout: .seconds(30))
            cluster.heal()
            await cluster.sleep(for: .seconds(10))
            #expect(try await families[2].list().names == ["first"])
        }
    }

    @Test func `tenants serve after a restart without the directory, and outlive its loss`() throws
    {
        try SimulatedCluster.runUnbalanced { cluster in
            let holders: [NodeID] = [4, 5, 6]
            _ = try await cluster.families(on: holders)[0].create("a").propose("k")
            for node in cluster.nodes { cluster.crash(node) }
            for node in holders { cluster.restart(node) }
            let families = try await cluster.families(on: holders)
            #expect(try await families[1].open("a").propose("k") == 2)
            try await cluster.node(5).cluster.rebuildDirectory(lost: [1, 2, 3])
            try await cluster.eventually("the tenant is listed") {
                try await families[2].list().names == ["a"]
            }
            #expect(try await families[2].open("a").read("k") == 2)
            #expect(await errorCode { try await families[2].open("b") } == .notFound)
        }
    }

    @Test func `a stale replica doesn't bring a tenant back after a rebuilding`() throws {
        try SimulatedCluster.runUnbalanced { cluster in
            let first = try await cluster.families(on: [4, 5, 6])[0]
            _ = try await first.create("a").propose("k")
            cluster.crash(6)
            try await first.delete("a").wait(timeout: .seconds(30))
            for node in cluster.nodes { cluster.crash(node) }
            for node: NodeID in [4, 5, 6] { cluster.restart(node) }
            let families = try await cluster.families(on: [4, 5])
            await cluster.sleep(for: .seconds(4))
            try await cluster.node(5).cluster.rebuildDirectory(lost: [1, 2, 3])
            let returned = try await cluster.family(on: 6)
            await cluster.sleep(for: .seconds(20))
            #expect(try await families[0].list().names.isEmpty)
            #expect(try await returned.create("a").read("k") == 0)
        }
    }

    @Test func `a family takes over keyspaces, and refuses what would mix two machines`() throws {
        try SimulatedCluster.runPlainly(nodes: 1) { cluster in
            let node = cluster.node(1)
            _ = try await node.keyspace("tenant-old", .range(borders: [])) { Tallies() }.propose(
                "k")
            _ = try await node.keyspace("shop-1", .range(borders: [])) { Visits<ByKey>() }
            let family = try await cluster.family(on: 1)
            #expect(try await family.open("old").read("k") == 1)
            await expectRefusal(.conflict, naming: "tenant-x", "Tallies") {
                try await node.keyspace("tenant-x", .range(borders: [])) { Visits<ByKey>() }
            }
            for prefix in ["shop-", "ten", "tenant-big-"] {
                await expectRefusal(.conflict, naming: prefix) {
                    try await node.keyspaceFamily(prefix: prefix) { Tallies() }
                }
            }
            for prefix in ["", "k", "kraft-x", "a.b", "ü"] {
                await expectRefusal(.badRequest, naming: "prefix") {
                    try await node.keyspaceFamily(prefix: prefix) { Tallies() }
                }
            }
            for id in ["", "a.1", "a/b", String(repeating: "x", count: 90)] {
                await expectRefusal(.badRequest, naming: "1 to 89") { try await family.create(id) }
            }
            #expect(try await family.list().names == ["old"])
        }
    }

    @Test func `a family needs automatic placement`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            #expect(await errorCode { try await cluster.family(on: 1) } == .notImplemented)
        }
    }
}

extension SimulatedCluster {
    fileprivate func family(on id: NodeID) async throws -> KeyspaceFamily<Tallies> {
        try await node(id).keyspaceFamily(prefix: "tenant-") { Tallies() }
    }

    fileprivate func families(on ids: [NodeID]? = nil) async throws -> [KeyspaceFamily<Tallies>] {
        var families: [KeyspaceFamily<Tallies>] = []
        for id in ids ?? nodes { families.append(try await family(on: id)) }
        return families
    }
}
