import KraftKeyspaces
import KraftTestKit
import Testing

@Suite struct ExpiryScenarios {
    @Test func `deadlines follow their records through a split, a merge and restarts`() throws {
        try Tickets.run { cluster, tickets in
            let keys = ["a", "e", "k", "z"]
            let start = cluster.now
            try await tickets.on(1).transaction(keys.map { .init(key: $0, seconds: 20) })
            _ = try await tickets.on(1).propose(.init(key: "k"))
            try await cluster.split("tickets.1", at: "c")
            try await cluster.merge("tickets.3", into: "tickets.2")
            cluster.nodes.forEach(cluster.crash)
            cluster.nodes.forEach(cluster.restart)
            await cluster.sleep(for: start + .seconds(18) - cluster.now)
            #expect(try await tickets.onClient.read(keys).map { try $0.get() } == [1, 1, 2, 1])
            await cluster.sleep(for: .seconds(4))
            #expect(
                try await tickets.on(2).read(keys, .local).map { try $0.get() } == [0, 0, 2, 0])
        }
    }

    @Test(.secondTier) func `no call sees a record at the end of a backlog, and each expires once`()
        throws
    {
        try SimulatedCluster.run(plan: "1 nodes=3") { cluster in
            let caller = try await cluster.keyspace("t", .hash(groups: 2)) { Tickets() }.on(1)
            _ = try await caller.propose(
                .init(
                    key: "{a}", seconds: 0, expiry: .deleteAndCount(in: "{a}/count"), copies: 5_000)
            )
            async let written = caller.propose(.init(key: "{a}/998"))
            #expect(try await caller.read(["{a}/999", "{a}/"]).map { try $0.get() } == [0, 5_002])
            #expect(try await written == 1)
            #expect(try await caller.read("{a}/count") == 5_001)
        }
    }

    @Test func `a record that can't expire stays, and holds up nothing`() throws {
        try Tickets.run { cluster, tickets in
            let expiries: [Tickets.Expiry] = [.stay, .fail, .deleteAndCount(in: "z"), .delete]
            let keys = ["a", "b", "c", "d"]
            _ = await tickets.on(1).propose(
                zip(keys, expiries).map { .init(key: $0, seconds: 1, expiry: $1) })
            await cluster.sleep(for: .seconds(3))
            #expect(try await tickets.on(2).read(keys).map { try $0.get() } == [1, 1, 1, 0])
            let health = await cluster.node(1).cluster.health()
            #expect("\(health)".contains("is undone: it must delete the record"))
            _ = try await tickets.on(1).propose(.init(key: "a", seconds: 0))
            #expect(try await tickets.on(2).read("a") == 0)
        }
    }
}
