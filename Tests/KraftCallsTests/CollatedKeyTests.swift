import KraftControl
import KraftSQLite
import KraftTestKit
import Testing

private protocol Collation: Sendable {}
private enum NoCase: Collation {}
private enum Binary: Collation {}

private struct Names<Order: Collation>: SQLiteModel {
    static var schema: String {
        "CREATE TABLE names (k TEXT COLLATE \(Order.self), PRIMARY KEY (k COLLATE BINARY)) WITHOUT ROWID"
    }
    static var keyColumns: [String: String] { ["names": "k"] }
    static var typeName: String { "Names" }

    static func key(of name: String) -> String { name }
    func apply(_ name: String, at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute("INSERT INTO names VALUES (?)", name)
    }
    func answer(_ name: String, in db: Database) throws -> Int {
        try db.rows("SELECT k FROM names WHERE k = ? COLLATE BINARY", name, as: String.self).count
    }
}

@Suite struct CollatedKeyTests {
    /// Writes rows in format 5, runs `body`, and expects each row under its key.
    private func run<Order: Collation>(
        _: Order.Type, isHashed: Bool = false, _ body: @escaping SimulatedCluster.Test
    ) throws {
        func inFormat5(_ options: inout SimulationOptions) { options.firstFormat = .withGroupRules }
        try SimulatedCluster.run(plan: "1 nodes=3", configure: inFormat5) { cluster in
            let names = try await cluster.keyspace(
                "names", isHashed ? .hash(groups: 2) : .range(borders: ["x"])
            ) { SQLiteMachine(Names<Order>()) }
            // "Z" is before "m" by its byte, and after "x" by NOCASE.
            let keys = ["A", "P", "Z", "a", "p", "z"]
            for key in keys { _ = try await names.on(1).propose(key) }
            try await body(cluster)
            for key in keys { #expect(try await names.on(1).read(key).get() == 1, "\(key)") }
            // The final check splits the keyspace.
            await upgrade(cluster)
        }
    }

    private func upgrade(_ cluster: SimulatedCluster) async {
        for node in cluster.nodes where cluster.simulation.format(on: node) != .newest {
            cluster.crash(node)
            cluster.restart(node)
            await cluster.sleep(for: .seconds(5))
        }
        #expect(cluster.nodes.allSatisfy { cluster.simulation.format(on: $0) == .newest })
    }

    @Test func `format 5 refuses to split, merge or move the ranges of a collated key`() throws {
        try run(NoCase.self) { cluster in
            func expectRefusal(_ call: () async throws -> Void) async {
                let error = await #expect(throws: KraftError.self) { try await call() }
                #expect(error?.code == .conflict)
                #expect(
                    error?.message.contains("names.k COLLATE NOCASE, so finish the upgrade") == true
                )
            }
            let node = cluster.node(2)
            for force in [false, true] {
                await expectRefusal {
                    _ = try await node.cluster.split("names.1", at: "m", force: force)
                }
            }
            await expectRefusal { _ = try await node.cluster.merge("names.1", into: "names.2") }
            let part = try #require(KeyPart(.key, from: Array("y".utf8)))
            await expectRefusal { _ = try await node.move(part, from: "names.2", to: "names.1") }
        }
    }

    @Test func `format 5 moves keys that are hashed or have no collation`() throws {
        try run(Binary.self) { _ = try await $0.split("names.1", at: "m") }
        try run(NoCase.self, isHashed: true) { try await $0.merge("names.1", into: "names.2") }
    }

    @Test(arguments: [false, true])
    func `a group without writes since the upgrade is audited before it gives keys away`(
        isMerge: Bool
    ) throws {
        try run(NoCase.self) { cluster in
            await upgrade(cluster)
            if isMerge {
                try await cluster.merge("names.1", into: "names.2")
            } else {
                _ = try await cluster.split("names.1", at: "m")
            }
        }
    }
}
