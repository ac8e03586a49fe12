import KraftControl
import KraftDirectory
import Testing

@testable import KraftTestKit

@Suite struct ReadinessScenarios {
    enum Loss: CaseIterable { case emptyDisk, restartedWhileRefilling, olderCopy, leftAndJoined }

    @Test(arguments: Loss.allCases, UInt64(1)...2)
    func `a node that has lost its disk is ready only with its replicas`(loss: Loss, seed: UInt64)
        throws
    {
        try SimulatedCluster.run(seed: seed) { cluster in
            let bank = try await cluster.openBank(groups: 4)
            var policy = PlacementPolicy()
            if loss != .leftAndJoined { policy.replaceAfter = .seconds(10) }
            try await cluster.setPolicy(policy)
            let copy = try #require(cluster.simulation.copyFolder(of: 3))
            _ = try await bank.on(1).propose(.init(account: "ada", amount: 1))
            await cluster.until("the disk is lost") {
                loss == .olderCopy
                    ? cluster.simulation.rollBack(3, to: copy) : cluster.simulation.emptyDisk(of: 3)
            }
            if loss == .leftAndJoined {
                // Node 3 may have led the directory, and a request to it would have no outcome.
                await cluster.sleep(for: .seconds(3))
                try await cluster.node(1).cluster.leave(3, timeout: .seconds(60))
                try await cluster.node(1).join(3, address: "node-3")
            }
            // Slow links draw the refill out.
            for node: NodeID in [1, 2] {
                cluster.simulation.delay(from: node, to: 3, by: .milliseconds(60))
            }
            cluster.restart(3)
            #expect(try await cluster.costs(ofStopping: 2).count == 5)
            if loss == .restartedWhileRefilling {
                await cluster.until("the refill begins") {
                    cluster.process(of: 3).groups.contains { $0.lastIndex > .zero }
                }
                cluster.crash(3)
                cluster.restart(3)
            }
            await cluster.until("node 3 is ready") { cluster.isReady(3) }
            let held = cluster.process(of: 3).groups.filter {
                $0.state == .running && $0.voters.contains(3) && $0.lastIndex > .zero
            }
            #expect(held.count == 5)

            // The next machine may go. A later start has nothing to make up for, even without it.
            cluster.crash(2)
            cluster.crash(3)
            cluster.restart(3)
            await cluster.until("node 3 is ready again") { cluster.isReady(3) }
            #expect(try await bank.on(3).propose(.init(account: "ada", amount: 1)) == 2)
            cluster.restart(2)
        }
    }

    @Test(arguments: UInt64(1)...2)
    func `a partial outage costs the groups that were named, and no readiness`(seed: UInt64) throws
    {
        try SimulatedCluster.run(seed: seed, nodes: 5) { cluster in
            _ = try await cluster.openBank(groups: 10)
            #expect(try await cluster.node(1).cluster.checkStop(of: 5).canStop)
            cluster.crash(5)
            await cluster.sleep(for: .seconds(5))
            let costs = try await cluster.costs(ofStopping: 4)
            cluster.crash(4)
            await cluster.sleep(for: .seconds(5))
            let lost = (1...10).map { "bank.\($0)" }.filter {
                cluster.simulation.leader(of: $0) == nil
            }
            #expect(!lost.isEmpty && lost.sorted() == costs)
            #expect([1, 2, 3].allSatisfy(cluster.isReady))

            let holder = try #require(
                cluster.nodes.first { node in
                    cluster.process(of: node).groups.contains { lost.contains($0.name.string) }
                })
            let health = await cluster.node(holder).cluster.health()
            #expect(health.verdict == .critical && health.isReady)
            cluster.crash(holder)
            cluster.restart(holder)
            await cluster.until("a restarted node is ready") { cluster.isReady(holder) }

            cluster.restart(4)
            cluster.restart(5)
            cluster.partition([1, 2])
            await cluster.sleep(for: .seconds(8))
            #expect(cluster.nodes.map(cluster.isReady) == [false, false, true, true, true])
            #expect(try await cluster.node(1).cluster.checkStop(of: 4).doubt != nil)
            cluster.heal()
        }
    }
}

extension SimulatedCluster {
    fileprivate func openBank(groups: Int) async throws -> SimulatedKeyspace<Balances> {
        let bank = try await keyspace("bank", .hash(groups: groups)) { Balances() }
        await sleep(for: .seconds(3))
        return bank
    }

    fileprivate func until(_ event: String, _ holds: () -> Bool) async {
        await wait(atMost: .seconds(40)) { holds() ? nil : "waited in vain until \(event)" }
    }

    fileprivate func costs(ofStopping id: NodeID) async throws -> [String] {
        try await node(1).cluster.checkStop(of: id).costs.map(\.group)
    }
}
