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

    /// Expects a refusal that names the record.
    private static func expectRefusal(
        of key: String, _ code: KraftError.Code = .badRequest, _ call: () async throws -> Void
    ) async {
        do {
            try await call()
            Issue.record("the call has read \(key)")
        } catch {
            #expect((error as? KraftError)?.code == code, "\(error)")
            #expect("\(error)".contains("\"\(key)\" is past its deadline"), "\(error)")
        }
    }

    @Test func `no read on a full disk sees a record that is due`() throws {
        try Tickets.run(plan: Tickets.calm) { cluster, tickets in
            _ = try await tickets.on(1).propose(.init(key: "a", seconds: 6))
            _ = try await tickets.on(1).propose(.init(key: "b"))
            for node in cluster.nodes {
                cluster.simulation.putForeignData(on: node, leaving: 0)
                cluster.simulation.fillDisk(node, for: .seconds(13), refusesWrites: true)
            }
            _ = try? await tickets.on(1).propose(.init(key: "c"), timeout: .seconds(1))
            await cluster.sleep(for: .seconds(6))
            for caller in cluster.nodes.map(tickets.on) {
                #expect(try await caller.read("b") == 1)
                await Self.expectRefusal(of: "a", .unavailable) {
                    _ = try await caller.read("a", timeout: .seconds(1))
                }
            }
            for node in cluster.nodes { cluster.simulation.putForeignData(on: node, leaving: nil) }
            await cluster.sleep(for: .seconds(8))
            #expect(try await tickets.on(1).read("a") == 0)
        }
    }

    @Test func `no call reads a record that can't expire, and that holds up no other`() throws {
        try Tickets.run { cluster, tickets in
            let expiries: [Tickets.Expiry] = [.stay, .fail, .deleteAndCount(in: "z"), .delete]
            let keys = ["a", "b", "c", "d"]
            _ = await tickets.on(1).propose(
                zip(keys, expiries).map { .init(key: $0, seconds: 1, expiry: $1) })
            await cluster.sleep(for: .seconds(3))
            for caller in [tickets.on(2), tickets.onClient] {
                let expired: Int = try await caller.read("d")
                #expect(expired == 0)
                #expect(try await caller.propose(.init(key: "e")) > 0)
                await Self.expectRefusal(of: "a") { _ = try await caller.read("a") }
                await Self.expectRefusal(of: "b") { _ = try await caller.read("b", .local) }
                await Self.expectRefusal(of: "c") { _ = try await caller.propose(.init(key: "c")) }
                await Self.expectRefusal(of: "a") { _ = try await caller.readAll("") }
                await Self.expectRefusal(of: "a") { _ = try await caller.scan() }
                await Self.expectRefusal(of: "b") {
                    _ = try await caller.transaction { try await $0.read("b", in: caller) }
                }
                await Self.expectRefusal(of: "b", .conflict) {
                    try await caller.transaction([.init(key: "z"), .init(key: "b")])
                }
            }
            let health = await cluster.node(1).cluster.health()
            #expect("\(health)".contains("is undone: it must delete the record"))
        }
    }
}
