import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct FindingScenarios {
    @Test func `warnings about a group's members reach nodes that have no replica of it`() throws {
        try SimulatedCluster.runPlainly(nodes: 4, in: ["a", "b"]) { cluster in
            _ = try await cluster.keyspace("t", .hash(groups: 1)) { Tallies() }
            let calls: KraftCluster = cluster.node(1).cluster
            try await cluster.expectEverywhere(.twoDatacenters, "a majority in one datacenter")
            try await calls.setSettings(
                of: "t", to: KeyspaceSettings(copies: 3, readReplicas: ["c": 1]))
            try await cluster.expectEverywhere(.fewReadReplicas, "1 in the datacenter c")
            let explanation: Explanation = try await calls.explain()
            #expect(
                explanation.summary
                    == "The cluster is healthy: 4 nodes serve 1 group, with 1 warning.")
            for id: NodeID in [1, 2] {
                _ = try await cluster.node(id).openReplica(
                    GroupName("pair")!, [1, 2], GroupOptions()
                ) {
                    Tallies()
                }
            }
            try await cluster.expectEverywhere(.twoVoters, "two voters")
        }
    }

    @Test func `a keyspace that waits on one node is explained on all`() throws {
        try SimulatedCluster.runPlainly { cluster in
            await cluster.sleep(for: .seconds(3))
            _ = try await cluster.node(2).keyspace("t", .hash(groups: 1)) { Tallies() }
            try await cluster.expectEverywhere(.keyspaceWaiting, "nodes 1 and 3 haven't opened it")
            #expect(try await cluster.node(1).cluster.explain().status == .degraded)
        }
    }

    @Test func `the metrics count a report that an explanation has missed, for a while`() throws {
        try SimulatedCluster.runPlainly { cluster in
            await cluster.sleep(for: .seconds(3))
            cluster.simulation.partition(1, 3)
            await cluster.sleep(for: .seconds(5))
            _ = try await cluster.node(1).cluster.explain()
            #expect(await cluster.count(of: .noReport, on: 1) == 1)
            cluster.heal()
            await cluster.sleep(for: .seconds(61))
            #expect(await cluster.count(of: .noReport, on: 1) == 0)
        }
    }
}

extension SimulatedCluster {
    fileprivate func count(of code: Explanation.Code, on id: NodeID) async -> Int {
        await node(id).cluster.findingCounts(beside: node(id).status()).counts[code] ?? 0
    }

    /// Waits until some node has the finding in its health and its metrics, and each node explains it.
    fileprivate func expectEverywhere(_ code: Explanation.Code, _ words: String) async throws {
        try await eventually("all have \(code.rawValue)") {
            var isInHealth: Bool = false
            for id in nodes {
                let findings: [Explanation.Finding] = try await node(id).cluster.explain().findings
                guard findings.count(where: { $0.code == code && $0.text.contains(words) }) == 1
                else { return false }
                let health: ClusterHealth = await node(id).cluster.health()
                if await count(of: code, on: id) == 1 {
                    isInHealth = (health.reasons + health.warnings).contains { $0.contains(words) }
                }
            }
            return isInHealth
        }
    }
}
