import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

/// A keyspace keeps its partition key, and one without any can be given one in place.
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
                if opening == .hashes {
                    await expectRefusal(
                        .conflict, naming: "old", "without a", "components(1", "wholeKeyspace"
                    ) {
                        try await cluster.open("old", ByTenant.self, opening, on: [id])
                    }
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

    @Test(arguments: [Opening.ranges, .onDemand], [true, false])
    func `a declaration in place holds after restarts, and the earlier program can come back`(
        opening: Opening, isPlaced: Bool
    ) throws {
        try SimulatedCluster.runPlainly(nodes: 4, isPlaced: isPlaced) { cluster in
            let old = try await cluster.open("t", Undeclared.self, opening, on: [1, 2, 3])
            try await old.visit(["a/1"])
            await expectRefusal(.badRequest, naming: "components(1") {
                try await old.propose(.init("a/1", "a/2"))
            }
            for round in 2...3 {
                await cluster.restartAll()
                let new = try await cluster.open(
                    "t", ByTenant.self, opening, on: cluster.nodes.reversed())
                #expect(try await new.propose(.init("a/1", "a/2")) == round)
                await expectRefusal(.badRequest, naming: #"partition "b/""#) {
                    try await new.propose(.init("a/1", "b/1"))
                }
                await expectRefusal(.conflict, naming: "never divided") {
                    try await cluster.node(1).cluster.split("t.1", at: "a/2").wait()
                }
            }
            await cluster.restartAll()
            await expectRefusal(.conflict, naming: "has the partition key components(1") {
                try await cluster.open("t", AsOne.self, opening, on: cluster.nodes)
            }
            await cluster.restartAll()
            let back = try await cluster.open("t", Undeclared.self, opening, on: cluster.nodes)
            #expect(try await [back.propose("a/1"), back.read("a/2")] == [4, 2])
        }
    }

    @Test(arguments: [true, false])
    func `a partition that was divided before its declaration serves whole once it is joined`(
        isPlaced: Bool
    ) throws {
        try SimulatedCluster.runPlainly(isPlaced: isPlaced) { cluster in
            try await cluster.open("t", Undeclared.self, on: cluster.nodes).visit([
                "a/1", "a/7", "b/1",
            ])
            try await cluster.node(1).cluster.split("t.1", at: "a/5").wait()
            await cluster.restartAll()
            let new = try await cluster.open("t", ByTenant.self, on: cluster.nodes)
            await expectRefusal(.badRequest, naming: #"isolate(prefix: "a/""#) {
                try await new.propose(.init("a/1", "a/2"))
            }
            await expectRefusal(.conflict, naming: "isolate") {
                try await new.transaction([.init("a/1", "a/2"), "b/1"])
            }
            #expect(try await [new.propose("a/1"), new.propose(.init("b/1", "b/2"))] == [2, 2])
            if isPlaced {
                try await cluster.node(2).cluster.isolate(prefix: "a/", in: "t")
            } else {
                try await cluster.node(2).cluster.merge("t.1.2", into: "t.1").wait()
            }
            #expect(try await new.transaction([.init("a/7", "a/1"), "b/1"]) == [2, 3])
            #expect(try await new.read("a/1") == 3)
        }
    }

    @Test(arguments: [true, false])
    func `hashed groups become one partition by a merge, and are never split again`(isPlaced: Bool)
        throws
    {
        try SimulatedCluster.runPlainly(isPlaced: isPlaced) { cluster in
            let keys = (0..<8).map { "k\($0)" }
            try await cluster.open("t", Undeclared.self, .hashes, on: cluster.nodes).visit(keys)
            await cluster.restartAll()
            let byKey = try await cluster.open("t", ByKey.self, .hashes, on: cluster.nodes)
            #expect(await byKey.counts(keys).allSatisfy { $0 == 1 })
            await cluster.restartAll()
            let new = try await cluster.open("t", AsOne.self, .hashes, on: cluster.nodes)
            await expectRefusal(.badRequest, naming: "cluster.merge") {
                try await new.propose(.init("k0", "k1"))
            }
            try await cluster.node(1).cluster.merge("t.2", into: "t.1").wait()
            for key in keys.dropFirst() {
                #expect(try await new.transaction([.init(key, "k0")]) == [2])
            }
            #expect(try await new.read("k0") == 8)
            await expectRefusal(.conflict, naming: "never divided") {
                try await cluster.node(1).cluster.split("t.1", at: "k3").wait()
            }
        }
    }

    /// Each node's first and third start run the last release's format.
    @Test(arguments: [1, 3], [true, false])
    func `linked keys refuse a program that declares nothing, while it can still go back`(
        nodes: Int, isPlaced: Bool
    ) throws {
        var plan = KraftTestKit.Plan(seed: 1)
        (plan.nodes, plan.options.beginsWithOldestFormat) = (nodes, true)
        let cluster = SimulatedCluster(plan, isPlaced: isPlaced)
        let result: Result<Void, any Error>? = cluster.run {
            @Sendable func format() async -> FormatVersion? {
                await cluster.node(1).status().format
            }
            let old = try await cluster.open("t", Undeclared.self, on: cluster.nodes)
            #expect(try await old.propose(.init("a/1", "a/2")) == 1)
            await expectRefusal(.conflict, naming: "upgraded") {
                try await cluster.node(1).cluster.split("t.1", at: "b").wait()
            }

            await cluster.restartAll()
            await expectRefusal(.configuration, naming: #""a/1" and "a/2""#, "wholeKeyspace") {
                try await cluster.open("t", Undeclared.self, on: cluster.nodes)
            }
            await cluster.sleep(for: .seconds(15))
            #expect(await format() == .oldest)

            await cluster.restartAll()
            let back = try await cluster.open("t", ByTenant.self, on: cluster.nodes)
            #expect(try await back.propose(.init("a/1", "b/1")) == 2)
            #expect(await format() == .oldest)

            await cluster.restartAll()
            let new = try await cluster.open("t", ByTenant.self, on: cluster.nodes)
            try await cluster.eventually("the format rises") { await format() == .newest }
            #expect(try await new.propose(.init("a/1", "a/2")) == 3)
            await expectRefusal(.badRequest, naming: #""b/1""#) {
                try await new.propose(.init("a/1", "b/1"))
            }
            try await cluster.node(1).cluster.split("t.1", at: "b").wait()
            #expect(await new.counts(["a/2", "b/1"]) == [2, 1])
        }
        try #require(result, "\(cluster.simulation.violations)").get()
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

    @Test func `a keyspace without any description is declared in place`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            try await cluster.open("old", Undeclared.self, on: cluster.nodes).visit(["a/1"])
            for process in cluster.allProcesses { process.removeDescriptions() }
            await cluster.restartAll()
            let old = try await cluster.open("old", ByTenant.self, on: cluster.nodes)
            #expect(try await old.propose(.init("a/1", "a/2")) == 2)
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
            }
            let old = try await cluster.open("old", ByTenant.self, on: [4, 5, 6, 7])
            #expect(try await old.propose(.init("a/1", "a/2")) == 2)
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
                    try await node(id).keyspace(
                        name, KeyspaceRouting(division), copies: min(3, self.nodes.count)
                    ) {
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
