import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct TenantHealthScenarios {
    @Test(arguments: [3, 4])
    func `no node raises an alarm while tenants are created and deleted`(nodeCount: Int) throws {
        try SimulatedCluster.runPlainly(nodes: nodeCount) { cluster in
            _ = try await cluster.keyspace("first", .hash(groups: 1)) { Tallies() }
            await cluster.sleep(for: .seconds(2))
            let nodes = cluster.nodes.map(cluster.node)
            async let counts = Array(0..<6).mapAtOnce { number -> Int? in
                await cluster.sleep(for: .milliseconds(20 * number))
                let opened = await nodes.mapAtOnce {
                    try? await $0.keyspace("t\(number)", .hash(groups: 2)) { Tallies() }
                }
                let count = try? await opened[0]?.propose("a")
                return (try? await nodes[0].deleteKeyspace("t\(number)").wait()).flatMap { count }
            }
            var (alarms, electingCount) = (Set<String>(), 0)
            for step in 0..<400 {
                for node in nodes {
                    let (status, health) = (await node.status(), await node.cluster.health())
                    if health.verdict == .critical { alarms.formUnion(health.reasons) }
                    if status.leaderlessCount > 0 { alarms.insert("leaderless") }
                    if !node.agent.shortages.isEmpty { alarms.insert("too few copies") }
                    electingCount += status.groups.count(where: \.leader.isNone)
                }
                await cluster.sleep(for: .milliseconds(step < 300 ? 2 : 20))
            }
            #expect(await counts == Array(repeating: 1, count: 6))
            #expect(alarms == [] && electingCount > 0)
        }
    }

    @Test func `a founding that is stuck becomes critical, although all nodes are heard`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            await cluster.sleep(for: .seconds(2))
            let node = cluster.node(1)
            _ = try await node.keyspace("t", .hash(groups: 1)) { Tallies() }
            #expect(await node.cluster.health().reasons == ["group t.1 is electing a leader"])
            #expect(await node.status().leaderlessCount == 0)
            await cluster.sleep(for: .seconds(11))
            #expect(await node.cluster.health().verdict == .critical)
            #expect(await node.status().leaderlessCount == 1)
        }
    }

    /// Three copies take the directory's quorum with them.
    @Test(arguments: [1, 3])
    func `a group whose replicas are all down is critical on the other nodes`(copies: Int) throws {
        try SimulatedCluster.runPlainly(nodes: 5) { cluster in
            let settings = KeyspaceSettings(copies: copies)
            _ = try await cluster.keyspace("t", .hash(groups: 1), settings: settings) { Tallies() }
            await cluster.sleep(for: .seconds(3))
            let holders = cluster.voters(of: "t.1")
            let others = cluster.nodes.filter { !holders.contains($0) }
            func verdicts(of nodes: [NodeID]) async -> Set<ClusterHealth.Verdict> {
                Set(await nodes.map(cluster.node).mapAtOnce { await $0.cluster.health().verdict })
            }
            cluster.crash(others[0])
            await cluster.sleep(for: .seconds(6))
            #expect(await verdicts(of: holders + others.dropFirst()) == [.degraded])

            cluster.restart(others[0])
            await cluster.sleep(for: .seconds(3))
            for id in holders { cluster.crash(id) }
            await cluster.sleep(for: .seconds(8))
            #expect(await verdicts(of: others) == [.critical])
            for node in others.map(cluster.node) {
                #expect(await node.cluster.health().reasons.contains { $0.contains("t.1 has no") })
                #expect(await node.status().unreachable.map(\.string) == ["t.1"])
                #expect(await node.status().leaderlessCount > 0)
            }

            for id in holders { cluster.restart(id) }
            await cluster.expectHealthSoon()
        }
    }
}
