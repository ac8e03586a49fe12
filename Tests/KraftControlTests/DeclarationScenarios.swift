import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

/// A keyspace keeps the partition key that it was created with.
@Suite struct DeclarationScenarios {
    enum Opening: CaseIterable { case ranges, hashes, onDemand }

    @Test(arguments: Opening.allCases, [true, false])
    func `each node refuses an edited declaration, and then opens the earlier program`(
        opening: Opening, isPlaced: Bool
    ) throws {
        try SimulatedCluster.runPlainly(nodes: 4, isPlaced: isPlaced) { cluster in
            // Node 4 has never opened the keyspaces when it gets the edited programs.
            let early: [NodeID] = [1, 2, 3]
            try await cluster.open("old", Undeclared.self, opening, on: early).visit(["a/1"])
            await cluster.restartAll()
            try await cluster.open("new", ByTenant.self, opening, on: early).visit(["a/1"])
            await cluster.restartAll()
            for id in cluster.nodes.reversed() {
                await expectRefusal(
                    .conflict, naming: "old", "without a", "components(1", "choosing-keys"
                ) {
                    try await cluster.open("old", ByTenant.self, opening, on: [id])
                }
                await expectRefusal(.conflict, naming: "new", "components(1", "declares none") {
                    try await cluster.open("new", Undeclared.self, opening, on: [id])
                }
                await expectRefusal(.conflict, naming: "new", "components(1", "declares wholeKey") {
                    try await cluster.open("new", ByKey.self, opening, on: [id])
                }
            }
            let old = try await cluster.open("old", Undeclared.self, opening, on: cluster.nodes)
            let new = try await cluster.open("new", ByTenant.self, opening, on: cluster.nodes)
            #expect(try await [old.propose("a/1"), new.propose("a/1")] == [2, 2])
        }
    }

    /// The nodes open the keyspace at once, and may reach each other only later.
    @Test(arguments: [Opening.hashes, .onDemand], [nil, 1, 3] as [NodeID?])
    func `nodes that disagree create one keyspace, or none`(opening: Opening, late: NodeID?) throws
    {
        let cutOff: [NodeID] = late.map { [$0] } ?? []
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            await cluster.sleep(for: .seconds(2))
            if !cutOff.isEmpty { cluster.partition(cutOff) }
            await cluster.sleep(for: .seconds(2))
            let keys: [String] = (0..<8).map { "t\($0)/1" }
            @Sendable func visit<Declared: Declaration>(_: Declared.Type, on id: NodeID) async
                -> [String]
            {
                let space = try? await cluster.open("t", Declared.self, opening, on: [id])
                await cluster.sleep(for: .milliseconds(300))
                cluster.heal()
                return await keys.mapAtOnce { key in
                    (try? await space?.propose(.init(key))).map { _ in key }
                }.compactMap(\.self)
            }
            let written: [[String]] = await cluster.nodes.mapAtOnce {
                $0 == 1 ? await visit(ByKey.self, on: $0) : await visit(ByTenant.self, on: $0)
            }
            await cluster.restartAll()
            func check<Declared: Declaration>(_: Declared.Type) async throws {
                let space = try await cluster.open("t", Declared.self, opening, on: cluster.nodes)
                for (key, count) in zip(keys, await space.counts(keys)) {
                    #expect(count ?? -1 >= written.joined().count { $0 == key })
                }
            }
            do { try await check(ByTenant.self) } catch { try await check(ByKey.self) }
        }
    }

    @Test func `a node knows the declaration while the directory is silent`() throws {
        try SimulatedCluster.runPlainly { cluster in
            try await cluster.open("old", Undeclared.self, on: cluster.nodes).visit(["a/1"])
            try await cluster.open("new", ByTenant.self, on: cluster.nodes).visit(["a/1"])
            for id in cluster.nodes { cluster.crash(id) }
            cluster.restart(1)
            await expectRefusal(.conflict, naming: "declares none") {
                try await cluster.open("new", Undeclared.self, on: [1])
            }
            await expectRefusal(.unavailable, naming: "without a partition key") {
                try await cluster.open("old", ByTenant.self, on: [1])
            }
            _ = try await cluster.open("new", ByTenant.self, on: [1])
        }
    }

    @Test func `a keyspace without any description gets no declaration`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            try await cluster.open("old", Undeclared.self, on: cluster.nodes).visit(["a/1"])
            for process in cluster.allProcesses { process.removeDescriptions() }
            await cluster.restartAll()
            await expectRefusal(.conflict, naming: "without a partition key") {
                try await cluster.open("old", ByTenant.self, on: [2])
            }
            let old = try await cluster.open("old", Undeclared.self, on: cluster.nodes)
            #expect(try await old.propose("a/1") == 2)
        }
    }

    @Test func `a keyspace that waits for its first use is closed if another program creates it`()
        throws
    {
        try SimulatedCluster.runPlainly(nodes: 4) { cluster in
            let waiting = try await cluster.node(4).keyspace(onDemand: "new", .range(borders: [])) {
                Visits<Undeclared>()
            }
            try await cluster.open("new", ByTenant.self, .onDemand, on: [1, 2, 3]).visit(["a/1"])
            await cluster.sleep(for: .seconds(2))
            await expectRefusal(.conflict, naming: "declares none") {
                try await waiting.get().read("a/1")
            }
        }
    }

    @Test func `a deleted keyspace's name is free for another declaration`() throws {
        try SimulatedCluster.runPlainly { cluster in
            try await cluster.open("t", ByKey.self, on: cluster.nodes).visit(["a/1"])
            try await cluster.node(1).deleteKeyspace("t", force: true).wait()
            try await cluster.open("t", ByTenant.self, on: cluster.nodes).visit(["a/1"])
            await cluster.restartAll()
            #expect(try await cluster.open("t", ByTenant.self, on: cluster.nodes).read("a/1") == 1)
        }
    }

    @Test func `a directory that is rebuilt without a table learns the declaration again`() throws {
        try SimulatedCluster.runUnbalanced(nodes: 7) { cluster in
            try await cluster.open("new", ByTenant.self, on: [4, 5, 6]).visit(["a/1"])
            try await cluster.open("old", Undeclared.self, on: [4, 5, 6]).visit(["a/1"])
            for id in cluster.nodes { cluster.crash(id) }
            for id: NodeID in [4, 5, 6, 7] { cluster.restart(id) }
            await cluster.sleep(for: .seconds(4))
            #expect(try await !cluster.node(5).cluster.rebuildDirectory(lost: [1, 2, 3]))
            for id: NodeID in [7, 4] {
                await expectRefusal(.conflict, naming: "declares none") {
                    try await cluster.open("new", Undeclared.self, on: [id])
                }
                await expectRefusal(.conflict, naming: "without a partition key") {
                    try await cluster.open("old", ByTenant.self, on: [id])
                }
            }
            #expect(
                try await cluster.open("new", ByTenant.self, on: [4, 5, 6, 7]).read("a/1") == 1)
            try await cluster.expectListing(of: "new", ByTenant.self)
        }
    }

    @Test(arguments: [Opening.ranges, .hashes])
    func `a rebuilt directory corrects the declaration of a keyspace that was created again`(
        earlier: Opening
    ) throws {
        try SimulatedCluster.runUnbalanced { cluster in
            try await cluster.open("t", Undeclared.self, earlier, on: [4, 5, 6]).visit(["a/1"])
            try await cluster.loseDirectory {
                try await cluster.node(4).deleteKeyspace("t", force: true).wait()
                try await cluster.open("t", ByTenant.self, on: [4, 5, 6]).visit(["a/2"])
            }
            try await cluster.node(4).cluster.rebuildDirectory(lost: [1, 2])
            let again = try await cluster.open("t", ByTenant.self, on: [4, 5, 6])
            #expect(await again.counts(["a/1", "a/2"]) == [0, 1])
            try await cluster.expectListing(of: "t", ByTenant.self)
        }
    }
}

extension SimulatedCluster {
    /// Returns the first node's handle. An on-demand keyspace is also used.
    fileprivate func open<Declared: Declaration>(
        _ name: String, _: Declared.Type, _ opening: DeclarationScenarios.Opening = .ranges,
        on nodes: [NodeID]
    ) async throws -> Keyspace<Visits<Declared>> {
        let division: KeyDivision = opening == .hashes ? .hash(groups: 2) : .range(borders: [])
        guard opening != .onDemand else {
            var all: [OnDemandKeyspace<Visits<Declared>>] = []
            for id in nodes {
                all.append(
                    try await node(id).keyspace(onDemand: name, division) { Visits<Declared>() })
            }
            return try await all[0].get(timeout: .seconds(20))
        }
        let results: [Result<Keyspace<Visits<Declared>>, any Error>] = await nodes.mapAtOnce {
            [self] id in
            do {
                return .success(
                    try await node(id).keyspace(name, KeyspaceRouting(division), copies: 3) {
                        Visits<Declared>()
                    })
            } catch { return .failure(error) }
        }
        return try results.map { try $0.get() }[0]
    }

    fileprivate func restartAll() async {
        await sleep(for: .seconds(1))
        for id in nodes { crash(id) }
        for id in nodes { restart(id) }
        await sleep(for: .seconds(4))
    }

    fileprivate func expectListing<Declared: Declaration>(of name: String, _: Declared.Type)
        async throws
    {
        try await eventually("the directory has the declaration") {
            try directory?.table.keyspace(GroupName(checking: name))?.partitionKey
                == Declared.partitionKey
        }
    }
}
