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

    /// Placement's clock runs five times as fast here, so a lost order that isn't repeated holds its
    /// group for two seconds.
    private static let pauseLimit: Duration = .milliseconds(1_500)

    @Test(arguments: UInt64(1)...6)
    func `a drain just after a maintenance doesn't pause`(seed: UInt64) throws {
        try SimulatedCluster.runPlainly(nodes: 4, seed: seed) { cluster in
            _ = try await cluster.keyspace(
                "t", KeyspaceRouting(.hash(groups: 6)), settings: .init(copies: 3)
            ) { Tallies() }
            await cluster.sleep(for: .seconds(1))
            let calls = cluster.node(3).cluster
            // A call may fail while the directory's leader changes.
            for isOn in [true, false] {
                try await cluster.eventually("the mode is set") {
                    await errorCode { try await calls.setMaintenance(of: 1, isOn) } == nil
                }
                await cluster.sleep(for: .milliseconds(cluster.number(in: 0...250)))
            }
            let start: Duration = cluster.now
            try await cluster.eventually("node 2 has left") {
                await errorCode { try await calls.leave(2, timeout: .seconds(20)) } == nil
            }
            let time: Duration = cluster.now - start
            #expect(time < LeavingScenarios.pauseLimit, "seed \(seed)")
        }
    }

    @Test func `an order that is refused because of another transfer is soon repeated`() throws {
        try SimulatedCluster.runPlainly { cluster in
            _ = try await cluster.keyspace("t", .hash(groups: 1)) { Tallies() }
            cluster.crash(3)
            await cluster.sleep(for: .seconds(3))
            // The directory's leader executes the orders for the groups that it has.
            let heir: NodeID = try #require(cluster.simulation.leader(of: "kraft.directory"))
            let leader: NodeID = heir == 1 ? 2 : 1
            try await cluster.node(heir).transferLeadership(of: "t.1", to: leader)
            await cluster.sleep(for: .seconds(1))
            #expect(cluster.simulation.leader(of: "t.1") == leader)

            let end: Duration = cluster.now + LeavingScenarios.pauseLimit
            // A transfer to the dead node waits in vain, and meanwhile the node refuses other transfers.
            let failures: [Bool] = await [true, false].mapAtOnce { (isTransfer: Bool) -> Bool in
                let code: KraftError.Code? = await errorCode {
                    if isTransfer {
                        try await cluster.node(heir).transferLeadership(
                            of: "t.1", to: 3, timeout: .milliseconds(350))
                    } else {
                        try await cluster.node(heir).cluster.setMaintenance(of: leader, true)
                    }
                }
                return code != nil
            }
            #expect(failures == [true, false])
            await cluster.sleep(for: end - cluster.now)
            #expect(cluster.simulation.leader(of: "t.1") == heir)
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
