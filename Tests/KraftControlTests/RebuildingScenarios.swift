import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

/// The directory is on the nodes 1 to 3. `kraft-sim --rebuilds` draws further stories.
@Suite struct RebuildingScenarios {
    enum Loss: CaseIterable { case allCopies, mostCopies, allCopiesAndTables }

    @Test(arguments: Loss.allCases)
    func `a lost directory is rebuilt, and its nodes are expelled`(loss: Loss) throws {
        try SimulatedCluster.runUnbalanced { cluster in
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
            for some: [NodeID] in [[], [1]] {
                #expect(
                    await errorCode { try await calls.rebuildDirectory(lost: some) } == .conflict)
            }
            let isKept = try await calls.rebuildDirectory(lost: lost)
            #expect(isKept == (loss != .allCopiesAndTables))
            #expect(try await cluster.node(6).cluster.policy().isBalancing != isKept)
            for node in lost { try await calls.leave(node) }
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
            for node in lost {
                try await cluster.eventually("node \(node) knows that it has left") {
                    await cluster.node(node).status().hasLeft
                }
            }
            #expect(try await tallies.on(4).propose("z") == 2)
        }
    }

    @Test func `a node stays if the directory can't work on the silent nodes alone`() throws {
        try SimulatedCluster.runUnbalanced(nodes: 2) { cluster in
            await cluster.sleep(for: .seconds(2))
            cluster.crash(2)
            await cluster.sleep(for: .seconds(4))
            try await cluster.node(1).cluster.rebuildDirectory()
            cluster.restart(2)
            try await cluster.eventually("node 2 has the rebuilt directory") {
                cluster.process(of: 2).groups.contains {
                    $0.name == .directory && $0.incarnation > 1
                }
            }
        }
    }

    @Test(arguments: [1, 3])
    func `expelled nodes stop serving a tenant that their directory has created`(copies: Int) throws
    {
        try SimulatedCluster.runUnbalanced(nodes: 5) { cluster in
            await cluster.sleep(for: .seconds(2))
            cluster.partition([1, 2])
            await cluster.sleep(for: .seconds(4))
            try await cluster.node(4).cluster.rebuildDirectory(lost: [1, 2])
            let expelled = try await cluster.openTenant(copies: copies, on: [1, 2])
            _ = try await expelled.propose("a")
            _ = try await cluster.openTenant(copies: copies, on: [3, 4, 5]).propose("b")
            cluster.heal()
            await cluster.sleep(for: .seconds(15))
            #expect(await errorCode { try await expelled.read("b") } != nil)
            #expect(await errorCode { try await expelled.propose("b") } != nil)
            #expect(try await cluster.openTenant(copies: copies, on: [4]).read("b") == 1)
        }
    }

    @Test func `a tenant that was created again keeps its data`() throws {
        try SimulatedCluster.runUnbalanced { cluster in
            _ = try await cluster.openTenant().propose("old")
            try await cluster.node(4).deleteKeyspace("t").wait()
            try await cluster.loseDirectory { _ = try await cluster.openTenant().propose("new") }
            try await cluster.node(4).cluster.rebuildDirectory(lost: [1, 2])
            let tenant = try await cluster.openTenant()
            try await cluster.eventually("the tenant is listed") {
                cluster.process(of: 4).agent.table.keyspaces.contains { $0.name.string == "t" }
            }
            #expect(try await [tenant.read("old"), tenant.read("new")] == [0, 1])
        }
    }

    @Test func `a tenant that was created again with another router opens`() throws {
        try SimulatedCluster.runUnbalanced { cluster in
            _ = try await cluster.openTenant(.hash(groups: 2)).propose("old")
            try await cluster.loseDirectory {
                try await cluster.node(4).deleteKeyspace("t").wait()
                _ = try await cluster.openTenant().propose("new")
            }
            try await cluster.node(4).cluster.rebuildDirectory(lost: [1, 2])
            #expect(try await cluster.openTenant().read("new") == 1)
        }
    }

    @Test func `a tenant whose deletion the table has missed can be created again`() throws {
        try SimulatedCluster.runUnbalanced { cluster in
            _ = try await cluster.openTenant().propose("a")
            try await cluster.loseDirectory { try await cluster.node(4).deleteKeyspace("t").wait() }
            try await cluster.node(4).cluster.rebuildDirectory(lost: [1, 2])
            #expect(try await cluster.openTenant().propose("a") == 1)
            #expect(try await cluster.node(4).withLock("job") { _ in true })
        }
    }

    @Test(arguments: [true, false])
    func `a deletion in an old table goes on, but spares a later tenant`(hasEnded: Bool) throws {
        try SimulatedCluster.runUnbalanced { cluster in
            _ = try await cluster.openTenant().propose("old")
            for node: NodeID in [5, 6] { cluster.crash(node) }
            #expect(
                await errorCode { try await cluster.node(4).deleteKeyspace("t") } == .outcomeUnknown
            )
            try await cluster.loseDirectory {
                guard hasEnded else { return }
                for node: NodeID in [5, 6] { cluster.restart(node) }
                _ = try await cluster.openTenantAfterDeletion().propose("new")
            }
            try await cluster.node(4).cluster.rebuildDirectory(lost: [1, 2])
            await cluster.sleep(for: .seconds(5))
            let tenant = try await cluster.openTenantAfterDeletion()
            #expect(try await [tenant.read("old"), tenant.read("new")] == [0, hasEnded ? 1 : 0])
        }
    }

    @Test func `a silent node that isn't named stays, and may leave after a missed merge`() throws {
        try SimulatedCluster.runUnbalanced(nodes: 7) { cluster in
            _ = try await cluster.openTenant(.range(borders: ["m"])).propose("z")
            try await cluster.loseDirectory {
                try await cluster.node(4).cluster.merge("t.2", into: "t.1").wait()
            }
            cluster.crash(7)
            let tenant = try await cluster.openTenant(.range(borders: ["m"]))
            let calls = cluster.node(4).cluster
            try await calls.rebuildDirectory(lost: [1, 2])
            #expect(await cluster.node(4).peers().filter(\.hasLeft).map(\.node) == [1, 2])
            try await calls.leave(7, timeout: .seconds(30))
            #expect(try await tenant.read("z") == 1)
        }
    }

    @Test func `a tenant that only a silent node has doesn't begin empty`() throws {
        try SimulatedCluster.runUnbalanced { cluster in
            try await cluster.loseDirectory {
                _ = try await cluster.openTenant(copies: 1, on: [6]).propose("a")
            }
            cluster.crash(6)
            await cluster.sleep(for: .seconds(4))
            try await cluster.node(4).cluster.rebuildDirectory(lost: [1, 2])
            let early = try await cluster.openTenant(copies: 1, on: [4])
            #expect((try? await early.read("a")) == nil)
            cluster.restart(6)
            #expect(try await cluster.openTenant(copies: 1).read("a") == 1)
        }
    }

    @Test func `the last replica of a tenant is kept for a recovery`() throws {
        try SimulatedCluster.runUnbalanced { cluster in
            _ = try await cluster.openTenant(on: [1, 2, 4]).propose("a")
            try await cluster.loseDirectory {}
            try await cluster.node(4).cluster.rebuildDirectory(lost: [1, 2])
            await cluster.sleep(for: .seconds(5))
            #expect(cluster.process(of: 4).groups.contains { $0.name.string == "t.1" })
            _ = try await cluster.openTenant(on: [4])
            let findings = try await cluster.node(4).cluster.explain().findings
            #expect(findings.contains { $0.code == .noQuorum && $0.nodes == [1, 2] })
        }
    }

    @Test func `leave doesn't advise to delete a keyspace of which other groups serve`() throws {
        try SimulatedCluster.runUnbalanced(nodes: 5) { cluster in
            _ = try await cluster.openTenant(.range(borders: ["m"]), copies: 1, on: [4, 5]).propose(
                "a")
            try #require(cluster.voters(of: "t.1") != cluster.voters(of: "t.2"))
            cluster.crash(5)
            await cluster.sleep(for: .seconds(4))
            let error = await #expect(throws: KraftError.self) {
                try await cluster.node(4).cluster.leave(5)
            }
            #expect(error?.code == .conflict && error?.message.contains("delete") == false)
        }
    }
}

extension SimulatedCluster {
    static func runUnbalanced(nodes: Int = 6, _ test: @escaping Test) throws {
        try runPlainly(nodes: nodes) { cluster in
            try await cluster.changePolicy { $0.isBalancing = false }
            try await test(cluster)
        }
    }

    /// Returns the first node's handle.
    fileprivate func openTenant(
        _ routing: KeyspaceRouting = .range(borders: []), copies: Int = 3,
        on nodes: [NodeID] = [4, 5, 6]
    ) async throws -> Keyspace<Tallies> {
        let opened: [Keyspace<Tallies>?] = await nodes.mapAtOnce { [self] in
            try? await node($0).keyspace("t", routing, copies: copies) {
                Tallies()
            }
        }
        return try #require(opened[0])
    }

    /// The first openings let a deletion seal the groups, and may time out before its end.
    fileprivate func openTenantAfterDeletion() async throws -> Keyspace<Tallies> {
        _ = await [4, 5, 6].mapAtOnce { [self] in
            try? await node($0).keyspace("t", .range(borders: []), copies: 3) { Tallies() }
        }
        return try await openTenant()
    }

    /// Ends the nodes 1 and 2, and leaves only the table that node 3 had before `missed`.
    func loseDirectory(after missed: () async throws -> Void) async throws {
        await sleep(for: .seconds(2))
        crash(3)
        await sleep(for: .seconds(3))
        try await missed()
        await sleep(for: .seconds(2))
        for node in nodes { crash(node) }
        for node in nodes.dropFirst(2) { restart(node) }
        await sleep(for: .seconds(4))
    }
}
