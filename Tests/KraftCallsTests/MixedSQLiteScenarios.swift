import KraftCalls
import KraftControl
import KraftSQLite
import Testing

@testable import KraftTestKit

/// Adds up amounts. Each version of SQLite "rounds" them differently, by adding its own minor number.
private struct Sums: SQLiteModel {
    static let schema = "CREATE TABLE sums (name TEXT PRIMARY KEY, total INTEGER) WITHOUT ROWID"
    static let keyColumns = ["sums": "name"]
    static func key(of name: String) -> String { name }

    var minor: Int

    func apply(_ name: String, at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute(
            "INSERT INTO sums VALUES (?1, ?2) ON CONFLICT DO UPDATE SET total = total + ?2", name,
            name == "exact" ? 1 : minor)
    }

    func answer(_ name: String, in db: Database) throws -> Int {
        try db.row("SELECT total FROM sums WHERE name = ?", name, as: Int.self) ?? 0
    }
}

/// One SQL group on nodes that begin with SQLite 3.40.
private struct Deployment {
    let cluster: SimulatedCluster
    let sums: SimulatedKeyspace<SQLiteMachine<Sums>>
    let group: String = "sums.1"

    static func run(
        seed: UInt64 = 1, nodeCount: Int = 3,
        _ test: @escaping @Sendable (Deployment) async throws -> Void
    ) throws {
        try SimulatedCluster.run(plan: "\(seed) nodes=\(nodeCount)") { cluster in
            cluster.simulation.hasChangedProgram = true
            for node in cluster.nodes { cluster.simulation.setSQLiteVersion(3_040_000, on: node) }
            let sums = try await cluster.keyspace("sums", KeyspaceRouting.hash(groups: 1)) {
                SQLiteMachine(Sums(minor: 40))
            }
            try await test(Deployment(cluster: cluster, sums: sums))
        }
    }

    /// Restarts a node with SQLite 3.`minor`, and waits until the comparisons after its start are over.
    /// With `isEdit`, SQLite stays and the program computes differently.
    func upgrade(
        _ node: NodeID, to minor: Int, isEdit: Bool = false, meanwhile: () async throws -> Void = {}
    ) async throws {
        cluster.simulation.stopAsPlanned(node)
        await cluster.sleep(for: .seconds(6))
        try await meanwhile()
        if !isEdit {
            cluster.simulation.setSQLiteVersion(3_000_000 + UInt32(minor) * 1_000, on: node)
        }
        let definition = try KeyspaceDefinition("sums", sums.routing) {
            SQLiteMachine(Sums(minor: minor))
        }
        cluster.deployed[node] = ["sums": definition]
        cluster.restart(node)
        await cluster.sleep(for: .seconds(30))
    }

    func write(_ name: String = "rounded") async throws {
        _ = try await sums.onClient.propose(name)
    }

    func write(forSeconds seconds: Int) async throws {
        for _ in 0..<2 * seconds {
            try await write()
            await cluster.sleep(for: .milliseconds(500))
        }
    }

    func totals(_ consistency: ReadConsistency = .linearizable) async throws -> [Int] {
        var totals: [Int] = []
        for node in cluster.nodes {
            totals.append(try await sums.on(node).read("rounded", consistency).get())
        }
        return totals
    }

    var stopped: [NodeID] {
        cluster.nodes.filter { cluster.simulation.status(of: group, on: $0)?.state == .unrestored }
    }

    func health(of node: NodeID) async -> String {
        await cluster.node(node).cluster.health().reasons.joined(separator: "\n")
    }
}

@Suite struct MixedSQLiteScenarios {
    @Test func `health and explain name the versions while they differ`() throws {
        try Deployment.run { all in
            try await all.upgrade(3, to: 54)
            let versions: String = "3.40.0 on nodes 1, 2 and 3.54.0 on node 3"
            for node in all.cluster.nodes {
                #expect(await all.health(of: node).contains("SQLite, \(versions)"))
            }
            let findings = try await all.cluster.node(1).cluster.explain().findings
                .filter { $0.code != .twoDatacenters }
            #expect(findings.map(\.nodes) == [[3]] && findings[0].text.hasSuffix(versions))
            try await all.upgrade(3, to: 40)
            for node in all.cluster.nodes { #expect(await all.health(of: node) == "") }
        }
    }

    @Test(arguments: [false, true])
    func `one write that differs stops a replica until it has the majority's rows`(leads: Bool)
        throws
    {
        try Deployment.run { all in
            try await all.upgrade(3, to: 54)
            // These use up the comparisons that follow a restart or a first write.
            for _ in 0..<3 {
                try await all.write("exact")
                await all.cluster.sleep(for: .seconds(7))
            }
            try await all.cluster.node(1).transferLeadership(of: all.group, to: leads ? 3 : 1)
            await all.cluster.sleep(for: .seconds(3))
            try await all.write("exact")
            await all.cluster.sleep(for: .seconds(7))
            #expect(all.stopped == [], "equal rows stop nothing")
            #expect(all.cluster.simulation.leader(of: all.group) == (leads ? 3 : 1))
            try await all.write()
            await all.cluster.sleep(for: .milliseconds(1_500))
            #expect(all.stopped == [3])
            #expect(await all.health(of: 3).contains("differ from the majority's"))
            for consistency in [
                ReadConsistency.local, .lease, .bounded(.seconds(9)), .linearizable,
            ] {
                #expect(try await all.totals(consistency) == [40, 40, 40])
            }
            await all.cluster.sleep(for: .seconds(20))
            #expect(all.cluster.simulation.machine(of: all.group, on: 3) != nil)
            #expect(try await all.totals(.local) == [40, 40, 40] && all.stopped == [])
            for node in all.cluster.nodes { #expect(await !all.health(of: node).contains("group")) }
        }
    }

    @Test(arguments: [2, 3])
    func `without a majority nothing is stopped, and health says so`(nodeCount: Int) throws {
        let failure = #expect(throws: SimulationFailure.self) {
            try Deployment.run(nodeCount: nodeCount) { all in
                for node in all.cluster.nodes.dropFirst() {
                    try await all.upgrade(node, to: 50 + Int(node.rawValue))
                }
                try await all.write()
                await all.cluster.sleep(for: .seconds(30))
                #expect(try await all.totals(.local) == Array([40, 52, 53].prefix(nodeCount)))
                let leader: NodeID = try #require(all.cluster.simulation.leader(of: all.group))
                #expect(await all.health(of: leader).contains("no state has a majority"))
            }
        }
        #expect(
            "\(try #require(failure))".contains("the final check has failed: sums.1 has diverged"))
    }

    @Test func `an edited program on most nodes doesn't replace the earlier program's rows`() throws
    {
        let failure = #expect(throws: SimulationFailure.self) {
            try Deployment.run { all in
                for node: NodeID in [1, 2] { try await all.upgrade(node, to: 41, isEdit: true) }
                // With equal versions, a group is compared once a minute, during a write.
                try await all.write()
                await all.cluster.sleep(for: .seconds(70))
                try await all.write()
                await all.cluster.sleep(for: .seconds(10))
                let leader: NodeID = try #require(all.cluster.simulation.leader(of: all.group))
                #expect(await all.health(of: leader).contains("the replicas differ"))
                #expect(try await all.totals(.local) == [82, 82, 80] && all.stopped == [])
            }
        }
        #expect("\(try #require(failure))".contains("the final check has failed"))
    }

    @Test(arguments: UInt64(1)...2)
    func `a rolling upgrade under writes replaces in no loop, and ends with equal rows`(
        seed: UInt64
    ) throws {
        try Deployment.run(seed: seed) { all in
            try await all.upgrade(1, to: 54)
            try await all.write(forSeconds: 40)
            #expect(all.cluster.coverage[.replacementsDone] == 1 && all.stopped == [1])
            #expect(await all.health(of: 1).contains("postponed"))
            for node in [NodeID(2), 3] {
                try await all.upgrade(node, to: 54) { try await all.write(forSeconds: 1) }
                try await all.write(forSeconds: 15)
            }
            await all.cluster.sleep(for: .seconds(20))
            #expect(try await Set(all.totals(.local)).count == 1 && all.stopped == [])
            for node in all.cluster.nodes { #expect(await all.health(of: node) == "") }
        }
    }

    @Test func `an idle group is not compared for ever, although a replica never answers`() throws {
        try Deployment.run { all in
            try await all.upgrade(3, to: 54)
            all.cluster.simulation.kill(3)
            try await all.write("exact")
            await all.cluster.sleep(for: .seconds(45))
            let count = all.cluster.coverage[.comparisonsBegun]
            await all.cluster.sleep(for: .seconds(20))
            #expect(count > 0 && all.cluster.coverage[.comparisonsBegun] == count)
        }
    }
}
