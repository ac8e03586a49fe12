import KraftControl
import KraftTestKit
import Testing

@Suite struct RegistrationScenarios {
    private static func clientLocks(of cluster: SimulatedCluster) async throws -> Locks {
        _ = try await cluster.node(1).locks.holder(of: "first", timeout: .seconds(30))
        let client = cluster.clientKeyspace(
            LockTable.keyspace,
            try KeyspaceDefinition(LockTable.keyspace, .init(LockTable.division)) { LockTable() })
        return Locks(defaultOwner: "client") { _ in Keyspace(client.table, client.caller) }
    }

    private static func register(_ name: String, on locks: Locks) -> Task<Void, Never> {
        Environment.spawn { _ = try? await Registration(name, on: locks, owner: "host").run() }
    }

    private static func take(_ name: String, on locks: Locks) async throws -> UInt64 {
        let claimant = LockClaimant(owner: "host", nonce: 0)
        return try await locks.acquire(
            .init(name, claimant, ttl: .seconds(10), wait: nil), renews: false
        ).token
    }

    /// Lets a node win an election, and cuts it off before it can commit much.
    private static func failElection(in cluster: SimulatedCluster) async {
        cluster.heal()
        let end = cluster.now + .seconds(3)
        while cluster.simulation.leader(of: "kraft-locks.1") == nil, cluster.now < end {
            await cluster.sleep(for: .milliseconds(1))
        }
    }

    @Test(arguments: [false, true])
    func `instances outlive 30 s without a quorum, and a killed one leaves`(elects: Bool) throws {
        try SimulatedCluster.run(seed: 1) { cluster in
            let client = try await Self.clientLocks(of: cluster)
            let instances = [client, cluster.node(2).locks, cluster.node(3).locks].enumerated().map
            {
                Self.register("web/\($0)", on: $1)
            }
            await cluster.sleep(for: .seconds(3))
            let before = try await client.list(prefix: "web/")
            try #require(before.map(\.name) == ["web/0", "web/1", "web/2"])
            let follower = Environment.spawn {
                try? await client.list(prefix: "web/", after: before)
            }

            for _ in 0..<10 {
                for from in cluster.nodes {
                    for to in cluster.nodes where to != from {
                        cluster.simulation.cut(from: from, to: to)
                    }
                }
                await cluster.sleep(for: .seconds(3))
                if elects { await Self.failElection(in: cluster) }
            }
            cluster.heal()
            await cluster.sleep(for: .seconds(12))
            // A lock that had expired or was released would have another token.
            let after = try await client.list(prefix: "web/")
            #expect(after.map(\.holder.token) == before.map(\.holder.token))

            // An election would stop the leases' time, so the victim doesn't lead.
            let isSecond = cluster.simulation.leader(of: "kraft-locks.1") != 2
            cluster.crash(isSecond ? 2 : 3)
            let killed = cluster.now
            #expect(await follower.value?.map(\.name) == ["web/0", isSecond ? "web/2" : "web/1"])
            #expect(cluster.now - killed < .milliseconds(10_200))

            for instance in instances { instance.cancel() }
            await instances[0].value
            #expect(try await client.list(prefix: "web/0").isEmpty)
        }
    }

    @Test func `a list spans groups, and a follower hears of a change in any of them`() throws {
        try SimulatedCluster.run(seed: 2) { cluster in
            let client = try await Self.clientLocks(of: cluster)
            _ = try await cluster.split("kraft-locks.1", at: "web/3")
            _ = try await Self.take("webs", on: client)
            let names = (0..<8).map { "web/\($0)" }
            var known: [ListedLock] = []
            for name in names {
                let follower = Environment.spawn { [known] in
                    try? await client.list(prefix: "web/", after: known)
                }
                await cluster.sleep(for: .milliseconds(100))
                _ = try await Self.take(name, on: client)
                let taken = cluster.now
                known = await follower.value ?? []
                #expect(known.last?.name == name && cluster.now - taken < .seconds(1))
            }
            #expect(known.map(\.name) == names)
            let page = try await client.page(prefix: "web/", start: "web/2", limit: 3, timeout: nil)
            #expect(page.items.map(\.name) == ["web/2", "web/3", "web/4"] && page.next == "web/5")
        }
    }

    @Test func `renewals that can wait share an entry's time, and get their own replies`() throws {
        // A slow link would part the times at which the groups get the batch.
        try SimulatedCluster.run(plan: "3 nodes=3 network=calm disk=calm clock=calm") { cluster in
            let locks = cluster.node(1).locks
            let batcher = RenewalBatcher(locks)
            var tokens: [UInt64] = []
            for index in 0..<5 {
                tokens.append(try await Self.take("\(index)", on: locks))
                _ = try await batcher.renew("\(index)", token: tokens[index], timeout: .seconds(5))
            }
            try await locks.release("2", token: tokens[2], timeout: nil)
            await cluster.sleep(for: .seconds(2))
            let replies = await Array(0..<5).mapAtOnce { [tokens] index in
                await cluster.sleep(for: .milliseconds(40 * index))
                return await withCheckedContinuation {
                    (caller: CheckedContinuation<Bool?, Never>) in
                    let hasJoined = batcher.join(
                        "\(index)", token: tokens[index], timeout: .seconds(5)
                    ) {
                        caller.resume(returning: try? $0.get())
                    }
                    if !hasJoined { caller.resume(returning: nil) }
                }
            }
            #expect(replies == [true, true, false, true, true])
            let rests = try await locks.list(prefix: "").map(\.holder.remaining)
            try #require(rests.count == 4)
            #expect(rests[3] - rests[1] < .milliseconds(40))
        }
    }
}
