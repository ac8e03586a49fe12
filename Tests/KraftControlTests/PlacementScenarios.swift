import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct PlacementScenarios {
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

    @Test func `replicas that move or are split off have the options of their keyspace`() throws {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            var options = GroupOptions()
            options.snapshots = SnapshotPolicy()
            options.snapshots?.entryLimit = 10
            let opened = await cluster.nodes.mapAtOnce { [options] in
                try? await cluster.node($0).keyspace("c", .range(borders: []), options: options) {
                    Tallies()
                }
            }
            let tallies = try #require(opened[0])
            _ = try await tallies.propose("a")
            let voters = cluster.voters(of: "c.1")
            let spare = try #require(cluster.nodes.first { !voters.contains($0) })
            let calls = cluster.node(1).cluster
            try await calls.migrate("c.1", from: voters[0], to: spare).wait()
            try await calls.split("c.1", at: "m", force: true).wait()
            for _ in 0..<40 {
                for key in ["a", "z"] { _ = try await tallies.propose(key) }
            }
            await cluster.sleep(for: .seconds(1))
            let groups = cluster.directory?.table.groups.filter { $0.keyspace?.string == "c" } ?? []
            #expect(groups.count == 2)
            for group in groups.map(\.name.string) {
                for node in cluster.voters(of: group) {
                    let status = try #require(cluster.simulation.status(of: group, on: node))
                    let saved = status.snapshot?.name.position.index.rawValue ?? 0
                    #expect(status.appliedIndex.rawValue - saved < 20, "\(group) on node \(node)")
                }
                #expect(cluster.voters(of: group).count == 3)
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
