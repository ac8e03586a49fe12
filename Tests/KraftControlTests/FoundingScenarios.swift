import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct FoundingScenarios {
    @Test(arguments: [true, false], [1, 2, 3] as [UInt64])
    func `nodes open one after another, and serve once all have met`(isPlaced: Bool, seed: UInt64)
        throws
    {
        try SimulatedCluster.runPlainly(isPlaced: isPlaced, cutOff: [3], seed: seed) { cluster in
            let start = cluster.now
            let first = try await cluster.tallies(on: 1)
            _ = try await cluster.tallies(on: 2)
            #expect(cluster.now - start < .seconds(3), "an opening has waited for the cluster")
            await cluster.sleep(for: .seconds(5))
            try await cluster.expectWaiting(first, for: "node 3")
            let lock = await #expect(throws: KraftError.self) {
                try await cluster.node(2).withLock("l", wait: .seconds(3)) { _ in }
            }
            #expect(lock?.message.contains("node 3") == true, "\(String(describing: lock))")

            cluster.heal()
            _ = try await cluster.tallies(on: 3)
            #expect(try await first.propose("a", timeout: .seconds(20)) == 1)
            try await cluster.eventually("all are ready") {
                cluster.nodes.allSatisfy(cluster.isReady)
            }
        }
    }

    @Test(arguments: [true, false], [1, 2, 3] as [UInt64])
    func `two emptied folders begin no second cluster`(isPlaced: Bool, seed: UInt64) throws {
        try SimulatedCluster.runPlainly(isPlaced: isPlaced, seed: seed) { cluster in
            let all = try await cluster.talliesOnAll()
            #expect(try await all[0].propose("a", timeout: .seconds(20)) == 1)
            await cluster.sleep(for: .seconds(2))
            cluster.crash(3)
            for node: NodeID in [1, 2] { cluster.simulation.loseDisk(of: node) }
            // The groups that the first start has created prove nothing at the second.
            for _ in 0..<2 {
                for node: NodeID in [1, 2] { cluster.crash(node) }
                for node: NodeID in [1, 2] { cluster.restart(node) }
                let emptied = try await cluster.tallies(on: 1)
                _ = try await cluster.tallies(on: 2)
                await cluster.sleep(for: .seconds(5))
                try await cluster.expectWaiting(emptied, for: "node 3")
            }
            cluster.restart(3)
            await cluster.sleep(for: .seconds(5))
            #expect(await errorCode { try await cluster.node(1).initializeCluster() } == .conflict)
        }
    }

    @Test func `a group with one voter waits too, until the cluster is initialized`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false, cutOff: [1]) { cluster in
            _ = try await cluster.node(1).openReplica(GroupName(checking: "g"), [1], .init()) {
                Tallies()
            }
            let tallies = try await cluster.node(1).keyspace("t", .hash(groups: 1), voters: [1]) {
                Tallies()
            }
            await cluster.sleep(for: .seconds(5))
            #expect(await errorCode { try await cluster.node(1).forceElection("g") } == .conflict)
            #expect(cluster.voters(of: "g").isEmpty)
            try await cluster.expectWaiting(tallies, for: "nodes 2, 3")

            #expect(try await cluster.node(1).initializeCluster())
            #expect(try await tallies.propose("a") == 1 && cluster.voters(of: "g") == [1])
            // Its entries prove that the cluster has begun.
            cluster.crash(1)
            cluster.restart(1)
            let again = try await cluster.node(1).keyspace("t", .hash(groups: 1), voters: [1]) {
                Tallies()
            }
            #expect(try await again.propose("a") == 2)
        }
    }

    @Test func `a node that has met all others may begin while one is down`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            await cluster.sleep(for: .seconds(2))
            cluster.crash(3)
            let tallies = try await cluster.tallies(on: 1)
            _ = try await cluster.tallies(on: 2)
            #expect(try await tallies.propose("a") == 1)
        }
    }

    @Test func `edited settings are refused until they are applied, and a change is no edit`()
        throws
    {
        try SimulatedCluster.runPlainly { cluster in
            _ = try await cluster.talliesOnAll(copies: 1)[0].propose("a", timeout: .seconds(20))
            func reopen(_ node: NodeID, _ settings: KeyspaceSettings) async -> KraftError.Code? {
                cluster.crash(node)
                cluster.restart(node)
                return await errorCode {
                    try await cluster.node(node).keyspace("t", .hash(groups: 2), settings: settings)
                    {
                        Tallies()
                    }
                }
            }
            for node in cluster.nodes {
                for edit in [.init(copies: 3), .init(), .init(copies: 1, isDividing: false)]
                    as [KeyspaceSettings]
                {
                    #expect(await reopen(node, edit) == .conflict, "\(edit) is ignored")
                }
                #expect(await reopen(node, .init(copies: 1)) == nil)
            }
            try await cluster.node(1).cluster.setSettings(of: "t", to: .init(copies: 3))
            for copies in [1, 3, 1] { #expect(await reopen(2, .init(copies: copies)) == nil) }
            #expect(await reopen(2, .init(copies: 2)) == .conflict)
            #expect(
                cluster.directory?.table.keyspace(try GroupName(checking: "t"))?.settings.copies
                    == 3)
        }
    }

    @Test func `a deleted keyspace may be created with other arguments`() throws {
        try SimulatedCluster.runPlainly { cluster in
            _ = try await cluster.talliesOnAll(copies: 1)[0].propose("a", timeout: .seconds(20))
            try await cluster.node(1).deleteKeyspace("t", force: true).wait(
                timeout: .seconds(60))
            #expect(try await cluster.talliesOnAll(copies: 3)[0].propose("a") == 1)
        }
    }

    @Test
    func `edited copies and voters are refused under manual placement, until the members fit`()
        throws
    {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            _ = try await cluster.talliesOnAll(copies: 1)[0].propose("a", timeout: .seconds(20))
            func reopen(copies: Int? = nil, voters: [NodeID]? = nil) async -> KraftError.Code? {
                cluster.crash(2)
                cluster.restart(2)
                await cluster.sleep(for: .seconds(2))
                return await errorCode {
                    try await cluster.node(2).keyspace(
                        "t", .hash(groups: 2), copies: copies, voters: voters
                    ) { Tallies() }
                }
            }
            #expect(await reopen(copies: 3) == .conflict)
            #expect(await reopen(voters: [1, 2]) == .conflict)
            #expect(await reopen(voters: [1]) == nil)
            for group in ["t.1", "t.2"] {
                try await cluster.node(1).cluster.changeMembers(of: group, add: [.init(2, .voter)])
                    .wait(timeout: .seconds(30))
            }
            #expect(await reopen(copies: 3) == .conflict)
            #expect(await reopen(voters: [1, 2]) == nil)
            #expect(await reopen(copies: 1) == nil)
        }
    }
}

extension SimulatedCluster {
    fileprivate func tallies(on id: NodeID, copies: Int? = nil) async throws(KraftError)
        -> Keyspace<Tallies>
    {
        try await node(id).keyspace("t", .hash(groups: 2), copies: copies) { Tallies() }
    }

    fileprivate func talliesOnAll(copies: Int? = nil) async throws -> [Keyspace<Tallies>] {
        try await nodes.mapAtOnce { id -> Result<Keyspace<Tallies>, KraftError> in
            do throws(KraftError) {
                return .success(try await self.tallies(on: id, copies: copies))
            } catch { return .failure(error) }
        }.map { try $0.get() }
    }

    /// Expects that node 1 serves nothing, and that its calls and its health name the missing nodes.
    fileprivate func expectWaiting(_ tallies: Keyspace<Tallies>, for missing: String) async throws {
        let write = await #expect(throws: KraftError.self, "a cluster has begun too early") {
            try await tallies.propose("a")
        }
        let read = await #expect(throws: KraftError.self) { try await tallies.read("a") }
        let local = await #expect(throws: KraftError.self) { try await tallies.read("a", .local) }
        for error in [write, read, local] {
            #expect(error?.code == .unavailable)
            #expect(error?.message.contains(missing) == true, "\(String(describing: error))")
        }
        #expect(await node(1).cluster.health().reasons.contains { $0.contains("met \(missing)") })
        #expect(try await node(1).cluster.explain().findings.map(\.code) == [.notFounded])
        #expect(!isReady(1))
    }
}
