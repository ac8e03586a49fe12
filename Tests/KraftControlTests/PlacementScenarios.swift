import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct PlacementScenarios {
    enum Loss: CaseIterable { case allCopies, mostCopies, allCopiesAndTables }

    @Test(arguments: Loss.allCases)
    func `a lost directory is rebuilt, and its replicas that return are deleted`(loss: Loss) throws
    {
        try SimulatedCluster.runPlainly(nodes: 6) { cluster in
            try await cluster.changePolicy { $0.isBalancing = false }
            let tallies = try await cluster.keyspace("c", .range(borders: [])) { Tallies() }
            _ = try await tallies.on(4).propose("z")
            let child = try await cluster.split("c.1", at: "m")
            #expect(cluster.voters(of: child) == [4, 5, 6])
            #expect(
                await errorCode { try await cluster.node(5).cluster.rebuildDirectory() }
                    == .conflict)
            await cluster.sleep(for: .seconds(1))

            let lost: [NodeID] = loss == .mostCopies ? [1, 2] : [1, 2, 3]
            for node in loss == .allCopiesAndTables ? cluster.nodes : lost { cluster.crash(node) }
            for node: NodeID in [4, 5, 6] { cluster.restart(node) }
            await cluster.sleep(for: .seconds(4))
            let advice = try await cluster.node(5).cluster.explain().findings.first {
                $0.code == .noDirectory
            }
            #expect(advice?.nodes == lost && advice?.remedy.hasPrefix("Bring back nodes 1") == true)
            let calls = cluster.node(5).cluster
            if loss == .allCopiesAndTables {
                #expect(
                    await errorCode { try await calls.rebuildDirectory(lost: [1]) } == .conflict)
            }
            let isKept = try await calls.rebuildDirectory(
                lost: loss == .allCopiesAndTables ? lost : [])
            #expect(isKept == (loss != .allCopiesAndTables))
            #expect(try await cluster.node(6).cluster.policy().isBalancing != isKept)
            try await cluster.eventually("the directory is whole") {
                cluster.voters(of: "kraft.directory").count == 3
                    && cluster.directory?.table.groupCount == 3
            }
            try await cluster.merge(child, into: "c.1")

            // The lost directory elects a leader before it hears of its successor.
            cluster.partition(lost)
            for node in lost { cluster.restart(node) }
            await cluster.sleep(for: .seconds(5))
            cluster.heal()
            try await cluster.eventually("there is one directory") {
                cluster.allProcesses.allSatisfy { process in
                    process.agent.table.isRebuilt
                        && !process.groups.contains { $0.name == .directory && $0.incarnation == 1 }
                }
            }
            #expect(try await tallies.on(1).propose("z") == 2)
        }
    }

    @Test func `requests that can never work are refused`() throws {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            let tallies = try await cluster.keyspace(
                "c", .range(borders: []), settings: .init(copies: 1)
            ) { Tallies() }
            _ = try await tallies.on(1).propose("a")
            #expect(await errorCode { try await cluster.node(4).removeGroup("c.1") } == .conflict)

            _ = try await cluster.node(2).openReplica(GroupName("single")!, [2], GroupOptions()) {
                Tallies()
            }
            #expect(
                await errorCode { try await cluster.node(1).cluster.setHome(of: "single", to: "a") }
                    == .conflict)
            try await cluster.node(2).removeGroup("single")

            cluster.crash(4)
            for _ in 0..<2 {
                await cluster.sleep(for: .seconds(3))
                #expect(await errorCode { try await cluster.node(1).cluster.drain(4) } == .conflict)
                // The next leader has never heard of the group's members.
                for node: NodeID in [1, 2, 3] {
                    try await cluster.node(node).stepDown("kraft.directory")
                }
            }
        }
    }

    @Test func `health names a group with its majority in one datacenter`() throws {
        try SimulatedCluster.runPlainly(nodes: 4, in: ["a", "b", "c"]) { cluster in
            _ = try await cluster.keyspace("c", .range(borders: [])) { Tallies() }
            let calls = cluster.node(3).cluster
            try await calls.createGroup(
                "c.7", owning: KeyPart(.key, from: [120]), replicas: [1, 2, 4]
            ).wait()
            try await cluster.eventually("health names it") {
                await calls.health().reasons == ["group c.7 has a majority in one datacenter (a)"]
            }
            try await calls.migrate("c.7", from: 4, to: 3).wait()
            try await cluster.eventually("the alert ends") {
                await calls.health().verdict == .healthy
            }
        }
    }

    @Test(arguments: [ReadConsistency.linearizable, .local], [1, 1_000])
    func `reads on a follower split a group, unless they are for one key`(
        consistency: ReadConsistency, keyCount: Int
    ) throws {
        try SimulatedCluster.runPlainly { cluster in
            let tallies = try await cluster.keyspace(
                "c", .range(borders: []), settings: .init(leastSplitLoad: 4)
            ) { Tallies() }
            _ = await Array(0..<1_000).mapAtOnce { try? await tallies.on(1).propose("key-\($0)") }
            let follower = try #require(
                cluster.nodes.first { $0 != cluster.simulation.leader(of: "c.1") })
            // Placement's clock runs five times as fast.
            for number in 0..<900 {
                _ = try await tallies.on(follower).read("key-\(number % keyCount)", consistency)
                await cluster.sleep(for: .milliseconds(20))
            }
            let explanation = try await cluster.node(1).cluster.explain()
            #expect(explanation.status == .healthy)
            #expect(
                explanation.findings.map { "\($0.code.rawValue) \($0.group ?? "")" }
                    == (keyCount == 1 ? ["hot_key c.1"] : []))
            #expect(cluster.directory?.table.groupCount == (keyCount == 1 ? 2 : 3))
        }
    }

    @Test(arguments: [true, false])
    func `a node that has lost data leads groups that are created later`(isEmptied: Bool) throws {
        try SimulatedCluster.runPlainly { cluster in
            try await cluster.changePolicy { $0.replaceAfter = .seconds(10) }
            let first = try await cluster.keyspace("first", .hash(groups: 1)) { Tallies() }
            _ = try await first.on(1).propose("a")
            try await cluster.eventually("the data is lost") {
                isEmptied
                    ? cluster.simulation.emptyDisk(of: 3)
                    : cluster.simulation.decayLog(of: 3, isSevere: true)
            }
            cluster.restart(3)
            try await cluster.eventually("node 3 is ready") { cluster.isReady(3) }
            await cluster.sleep(for: .seconds(6))
            _ = try await cluster.keyspace(
                "later", KeyspaceRouting(.hash(groups: 3)), settings: .init(copies: 1)
            ) { Tallies() }
            #expect((1...3).contains { cluster.voters(of: "later.\($0)") == [3] })
            guard isEmptied else { return }
            _ = try await cluster.node(3).openReplica(GroupName("single")!, [3], GroupOptions()) {
                Tallies()
            }
            try await cluster.eventually("it leads") { cluster.voters(of: "single") == [3] }
        }
    }
}
