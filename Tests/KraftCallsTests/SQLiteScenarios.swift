import KraftCalls
import KraftControl
import KraftSQLite
import KraftTestKit
import Testing

@Suite struct SQLiteScenarios {
    private typealias Machine = SQLiteMachine<Notes<Second>>

    @Test(arguments: [KeyspaceRouting.range(borders: ["f", "m"]), .hash(groups: 3)])
    func `no group takes a step that fails in another, and every node says why`(
        division: KeyspaceRouting
    )
        throws
    {
        try SimulatedCluster.run(plan: "1 nodes=4") { cluster in
            for node in cluster.nodes { cluster.process(of: node).migrator.knownStepLimit = 0 }
            let notes = try await cluster.keyspace("notes", division) { Machine(Notes()) }.on(1)
            _ = try await notes.propose(["z", "INSERT INTO t VALUES ('z', -1)"])
            for node in cluster.nodes { cluster.process(of: node).migrator.knownStepLimit = 2 }
            for step in 1...2 {
                await cluster.sleep(for: .seconds(6))
                for key in "abcghiz" {
                    #expect(try await notes.propose(["\(key)", "SELECT 1"]) == step)
                }
                for node in cluster.nodes {
                    let reasons = await cluster.node(node).cluster.health().reasons
                    #expect(reasons.count { $0.hasSuffix(#"the key "z""#) } == 2 - step)
                }
                _ = try await notes.propose(["z", "UPDATE t SET w = 1 WHERE k = 'z'"])
            }
        }
    }

    /// Two of these nodes are followers, which rehearse nothing.
    @Test(arguments: [NodeID(1), 2, 3])
    func `a step waits for the last node to know it`(last: NodeID) throws {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            cluster.process(of: last).migrator.knownStepLimit = 1
            let notes = try await cluster.keyspace("notes", KeyspaceRouting.hash(groups: 1)) {
                Machine(Notes())
            }.on(1)
            await cluster.sleep(for: .seconds(6))
            let step = try await notes.propose(["a", "SELECT 1"])
            #expect(step == 1, "no step is taken before a node knows it")
            cluster.process(of: last).migrator.knownStepLimit = 2
            await cluster.sleep(for: .seconds(6))
            #expect(try await notes.propose(["a", "SELECT 1"]) == 2)
        }
    }

    @Test("Replicas agree in the simulator, through crashes and refusals", arguments: UInt64(1)...3)
    func simulated(seed: UInt64) throws {
        var dice = SeededGenerator(source: SeededRandom(seed: seed))
        let simulation = Simulation(seed: seed, nodes: 3, groups: ["g"]) { _ in
            SQLiteMachine(Shelves())
        }
        simulation.run(for: .seconds(2))
        var doneCount = 0
        for round in 0..<60 {
            simulation.propose(on: simulation.nodeIDs[round % 3], group: "g", .random(using: &dice))
            {
                if $0.isDone { doneCount += 1 }
            }
            if round % 20 == 5 { simulation.crash(simulation.leader(of: "g") ?? 1) }
            if round % 20 == 15 { for node in simulation.nodeIDs { simulation.restart(node) } }
            simulation.run(for: .milliseconds(200))
        }
        #expect(simulation.run(atMost: .seconds(30)) { simulation.isInStep("g") })
        let digests = simulation.nodeIDs.map { simulation.machine(of: "g", on: $0)?.digest() }
        #expect(doneCount > 10 && Set(digests).count == 1 && digests[0] != 0)
        #expect(simulation.violations.isEmpty)
    }
}
