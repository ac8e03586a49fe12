import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct DeletionScenarios {
    enum Way: CaseIterable { case delete, force, discard }

    @Test(arguments: Way.allCases)
    func `a keyspace that is opened right after its deletion is empty, and keeps its writes`(
        way: Way
    ) throws {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            for (deleter, opener): (NodeID, NodeID) in [(1, 1), (2, 4), (4, 3)] {
                let old = try await cluster.openEverywhere(copies: 1)
                _ = try await old[0].propose("a")
                switch way {
                case .discard: try await cluster.node(deleter).discardKeyspace("t")
                default:
                    _ = try await cluster.node(deleter).deleteKeyspace("t", force: way == .force)
                }
                let new = try await cluster.open(on: opener, copies: 1)
                #expect(try await new.propose("a") == 1)
                await cluster.sleep(for: .seconds(2))
                #expect(try await new.read("a") == 1)
                #expect(await errorCode { try await old[0].propose("a") } == .notFound)
            }
        }
    }

    @Test func `an on-demand keyspace that is opened during its deletion begins again`() throws {
        try SimulatedCluster.runPlainly { cluster in
            @Sendable func visit(_ node: NodeID) async -> Int? {
                try? await cluster.node(node).keyspace(onDemand: "t", .hash(groups: 1)) {
                    Tallies()
                }
                .get().propose("a")
            }
            #expect(await cluster.nodes.mapAtOnce(visit).compactMap { $0 }.max() == 3)
            async let plan = cluster.node(1).deleteKeyspace("t")
            while cluster.node(2).agent.table.deletion(of: GroupName("t")!) == nil {
                await cluster.sleep(for: .microseconds(100))
            }
            async let early = visit(2)
            try await plan.wait()
            let counts = await [1, 3].mapAtOnce(visit) + [early]
            #expect(Set(counts) == [1, 2, 3])
        }
    }

    @Test func `a deletion goes on by itself after its caller and a group have been down`() throws {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            _ = try await cluster.open(on: 4, copies: 1).propose("a")
            _ = try await cluster.open(on: 1, copies: 1)
            cluster.crash(4)
            #expect(
                await errorCode { try await cluster.node(1).deleteKeyspace("t") } == .outcomeUnknown
            )
            cluster.crash(1)
            let refusal = await cluster.refusal(on: 2)
            #expect(
                refusal.contains("still being deleted") && refusal.contains("t.1 to have a leader"))

            cluster.restart(4)
            #expect(try await cluster.open(on: 4, copies: 1).propose("a") == 1)
        }
    }

    @Test func `a discard doesn't succeed if the directory goes before all nodes can have heard`()
        throws
    {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            _ = try await cluster.open(on: 4, copies: 1).propose("a")
            async let code = errorCode { try await cluster.node(4).discardKeyspace("t") }
            while cluster.node(4).agent.table.deletion(of: GroupName("t")!) == nil {
                await cluster.sleep(for: .microseconds(100))
            }
            for node: NodeID in [1, 2, 3] { cluster.crash(node) }
            #expect(await code == .outcomeUnknown)
            for node: NodeID in [1, 2, 3] { cluster.restart(node) }
        }
    }

    @Test func `a discard long after an earlier one deletes the present keyspace`() throws {
        try SimulatedCluster.runPlainly { cluster in
            _ = try await cluster.open(on: 1, copies: 1).propose("a")
            try await cluster.node(1).discardKeyspace("t")
            let later = try await cluster.open(on: 2, copies: 1)
            #expect(try await later.propose("a") == 1)
            await cluster.sleep(for: .seconds(61))
            try await cluster.node(1).discardKeyspace("t")
            #expect(await errorCode { try await later.propose("a") } == .notFound)
        }
    }

    @Test func `a failed deletion has sealed the groups that answer`() throws {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            let tenant = try await cluster.divide(first: 4, second: 1)
            cluster.crash(4)
            #expect(
                await errorCode { try await cluster.node(1).deleteKeyspace("t") } == .outcomeUnknown
            )
            #expect(await errorCode { try await tenant.propose("z", timeout: .seconds(1)) } != nil)
            try await cluster.node(2).deleteKeyspace("t", force: true).wait()
        }
    }

    @Test(arguments: [true, false])
    func `the name stays blocked until a silent majority returns or is named as lost`(returns: Bool)
        throws
    {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            let old = try await cluster.open(on: 4, copies: 1)
            _ = try await old.propose("a")
            cluster.partition([4])
            try await cluster.node(1).deleteKeyspace("t", force: true).wait()
            #expect(try await old.propose("a") == 2)
            // The next leader of the directory must know it too.
            let leader = try #require(cluster.simulation.leader(of: GroupName.directory.string))
            cluster.crash(leader)
            cluster.restart(leader)
            await cluster.sleep(for: .seconds(5))
            let refusal = await cluster.refusal(on: 2)
            #expect(refusal.contains("the nodes 4 ") && refusal.contains("cluster.leave"))

            if returns {
                cluster.heal()
            } else {
                try await cluster.node(1).cluster.leave(4, timeout: .seconds(30))
            }
            #expect(try await cluster.open(on: 2, copies: 1).propose("a") == 1)
        }
    }

    @Test func `a silent minority doesn't block the name`() throws {
        try SimulatedCluster.runPlainly { cluster in
            _ = try await cluster.openEverywhere(copies: 3)[0].propose("a")
            cluster.crash(3)
            await cluster.sleep(for: .seconds(3))
            try await cluster.node(1).discardKeyspace("t")
            async let other = cluster.open(on: 2, copies: 3)
            #expect(try await cluster.open(on: 1, copies: 3).propose("a") == 1)
            _ = try await other
        }
    }

    @Test func `a late or repeated discard spares a keyspace that was created again`() throws {
        try SimulatedCluster.runPlainly(nodes: 5) { cluster in
            _ = try await cluster.open(on: 4, copies: 1).propose("a")
            for id: NodeID in [1, 2, 3, 5] { _ = try await cluster.open(on: id, copies: 1) }
            try await cluster.node(1).cluster.setCopies(of: "t.1", to: 5).wait()
            cluster.crash(4)
            cluster.partition([5])
            try await cluster.node(1).discardKeyspace("t")
            let new = try await cluster.open(on: 2, copies: 1)
            #expect(try await new.propose("a") == 1)
            cluster.restart(4)
            cluster.heal()
            for id: NodeID in [5, 4, 3, 1] { try await cluster.node(id).discardKeyspace("t") }
            #expect(try await new.propose("a") == 2)

            try await cluster.node(2).discardKeyspace("t")
            #expect(try await cluster.open(on: 2, copies: 1).propose("a") == 1)
        }
    }
}

extension SimulatedCluster {
    fileprivate func open(on id: NodeID, copies: Int) async throws -> Keyspace<Tallies> {
        try await node(id).keyspace("t", .range(borders: []), copies: copies) { Tallies() }
    }

    fileprivate func openEverywhere(copies: Int) async throws -> [Keyspace<Tallies>] {
        try await nodes.mapAtOnce { try? await self.open(on: $0, copies: copies) }.map {
            try #require($0)
        }
    }

    /// Makes two groups with one replica each, on the nodes 1 and 4. Returns the keyspace on node 1.
    fileprivate func divide(first: NodeID, second: NodeID) async throws -> Keyspace<Tallies> {
        try await changePolicy { $0.isBalancing = false }
        for id in [first, second] { _ = try await open(on: id, copies: 1) }
        let split: ClusterPlan = try await node(1).cluster.split("t.1", at: "m")
        try await split.wait()
        try await node(1).cluster.migrate(try #require(split.newGroup), from: first, to: second)
            .wait()
        return try await open(on: 1, copies: 1)
    }

    /// Why a node doesn't open the keyspace; empty if it does.
    fileprivate func refusal(on id: NodeID) async -> String {
        do { _ = try await open(on: id, copies: 1) } catch { return "\(error)" }
        return ""
    }
}
