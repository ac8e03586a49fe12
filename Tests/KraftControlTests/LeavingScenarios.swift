import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct LeavingScenarios {
    @Test(arguments: [true, false])
    func `a voter leaves the roster only through its groups`(isPlaced: Bool) throws {
        try SimulatedCluster.runPlainly(isPlaced: isPlaced) { cluster in
            let tallies = try await cluster.openTallies(on: cluster.nodes)
            _ = try await tallies.propose("a")
            for (asked, leaver): (NodeID, NodeID) in [(1, 3), (2, 2)] {
                let error = await #expect(throws: KraftError.self, "a voter was expelled") {
                    try await cluster.node(asked).leave(leaver)
                }
                #expect(error?.code == .conflict)
                #expect(error?.message.contains("cluster.leave") == true)
            }
            let short: [String] = try await cluster.node(1).cluster.leave(3, timeout: .seconds(60))
            #expect(short.sorted() == ["t.1", "t.2"])
            #expect(try await tallies.propose("a") == 2)
            #expect(await errorCode { try await cluster.node(1).leave(3) } == .notFound)
        }
    }

    @Test func `a node that is down leaves while its groups work without it`() throws {
        try SimulatedCluster.runPlainly(nodes: 5, isPlaced: false) { cluster in
            let tallies = try await cluster.openTallies(on: [1, 2, 3])
            _ = try await tallies.propose("a")
            try await cluster.node(1).leave(5)
            cluster.crash(3)
            try await cluster.node(4).leave(3)
            #expect(try await tallies.propose("a") == 2)

            cluster.crash(2)
            #expect(await errorCode { try await cluster.node(4).leave(2) } == .conflict)
            try await cluster.node(4).leave(2, force: true)
            #expect(await cluster.node(4).peers().filter(\.hasLeft).map(\.node) == [2, 3, 5])
        }
    }

    @Test(arguments: UInt64(1)...4)
    func `no drawn departures cost a majority`(seed: UInt64) throws {
        var random = SeededRandom(seed: seed, stream: 1)
        let count: Int = random.number(in: 3...4)
        let voters: [NodeID] = (1...random.number(in: 2...count)).map { NodeID(UInt32($0)) }
        let steps: [(node: NodeID, isDown: Bool, isPlanned: Bool)] = (0..<4).map { _ in
            (NodeID(UInt32(random.number(in: 2...count))), random.chance(400), random.chance(200))
        }
        try SimulatedCluster.runPlainly(nodes: count, isPlaced: seed % 2 == 0) { cluster in
            let tallies = try await cluster.openTallies(on: voters)
            for (number, step) in steps.enumerated() {
                if step.isDown { cluster.crash(step.node) }
                if step.isPlanned {
                    _ = try? await cluster.node(1).cluster.leave(step.node, timeout: .seconds(10))
                } else {
                    try? await cluster.node(1).leave(step.node)
                }
                if step.isDown {
                    cluster.restart(step.node)
                    _ = try? await cluster.node(step.node).tallies(on: voters)
                }
                await cluster.sleep(for: .seconds(3))
                #expect(try await tallies.propose("a", timeout: .seconds(20)) == number + 1)
            }
        }
    }
}

extension KraftClusterNode {
    /// Opens the keyspace `t`, whose groups have these voters, or with a directory that many.
    func tallies(on voters: [NodeID], acceptsLoss: Bool = false) async throws -> Keyspace<Tallies> {
        var options = GroupOptions()
        options.acceptsLoss = acceptsLoss
        return try await keyspace(
            "t", .hash(groups: 2), settings: KeyspaceSettings(copies: voters.count), voters: voters,
            options: options
        ) { Tallies() }
    }
}

extension SimulatedCluster {
    /// Opens `t` on all nodes, and returns the handle of node 1.
    func openTallies(on voters: [NodeID]) async throws -> Keyspace<Tallies> {
        let opened = await nodes.mapAtOnce { try? await self.node($0).tallies(on: voters) }
        await sleep(for: .seconds(3))
        return try #require(opened[0])
    }
}
