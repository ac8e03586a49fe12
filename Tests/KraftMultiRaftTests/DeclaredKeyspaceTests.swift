import Foundation
import KraftClient
import KraftSQLite
import Testing

@testable import KraftMultiRaft

private protocol Declaration: Sendable {
    static var partitionKey: PartitionKey { get }
}

private enum Undeclared: Declaration { static let partitionKey = PartitionKey.undeclared }
private enum ByKey: Declaration { static let partitionKey = PartitionKey.wholeKey }
private enum AsOne: Declaration { static let partitionKey = PartitionKey.wholeKeyspace }
private enum ByTenant: Declaration {
    static let partitionKey = PartitionKey.components(1, separator: "/")
}

private struct Visit: Codable, BinaryCodable {
    var keys: [String]
    init(_ keys: String...) { self.keys = keys }
}

private struct Visits<Declared: Declaration>: RecordStateMachine {
    static var typeName: String { "Visits" }
    static var partitionKey: PartitionKey { Declared.partitionKey }
    var records = Records<Int>()

    static func key(of visit: Visit) -> String { visit.keys[0] }
    mutating func apply(_ visit: Visit, at context: ApplyContext) -> Int {
        for key in visit.keys { records[key, default: 0] += 1 }
        return answer(visit.keys[0])
    }
    func answer(_ key: String) -> Int { records[key] ?? 0 }
}

private struct VisitRows<Declared: Declaration>: SQLiteModel {
    static var typeName: String { "VisitRows" }
    static var partitionKey: PartitionKey { Declared.partitionKey }
    static var schema: String {
        "CREATE TABLE visits (page TEXT PRIMARY KEY, count INTEGER) WITHOUT ROWID"
    }
    static var keyColumns: [String: String] { ["visits": "page"] }

    static func key(of visit: Visit) -> String { visit.keys[0] }
    func apply(_ visit: Visit, at context: ApplyContext, in db: Database) throws -> Int {
        for key in visit.keys {
            try db.execute(
                "INSERT INTO visits VALUES (?, 1) ON CONFLICT DO UPDATE SET count = count + 1", key)
        }
        return try answer(visit.keys[0], in: db)
    }
    func answer(_ page: String, in db: Database) throws -> Int {
        try db.row("SELECT count FROM visits WHERE page = ?", page, as: Int.self) ?? 0
    }
}

/// The answer of either machine.
private protocol Count: Sendable {
    func get() throws(KraftError) -> Int
}

extension Int: Count { fileprivate func get() -> Int { self } }
extension SQLiteAnswer<Int>: Count {}

/// The parts of a partition key that the simulator lacks: files, SQL on disk, and clients.
@Suite(.hangLimit) struct DeclaredKeyspaceTests {
    private typealias Counting = KeyedStateMachine & Sendable
    private let keys: [String] = (0..<12).flatMap { ["t\($0)/{a}", "t\($0)/{b}"] }

    private func expectOneVisitEach<Machine: Counting>(_ keyspace: Keyspace<Machine>) async throws
    where Machine.Query == String, Machine.Answer: Count {
        for key in keys {
            #expect(try await keyspace.read(key).get() == 1, "\(key) in \(keyspace.name)")
        }
    }

    /// Restores a keyspace that has tags into one with a declaration, and that one back.
    private func convert<Old: Counting, New: Counting>(
        _ old: @escaping @Sendable () -> Old, to new: @escaping @Sendable () -> New
    ) async throws
    where
        Old.Command == Visit, Old.Query == String, Old.Answer: Count, New.Command == Visit,
        New.Query == String, New.Answer: Count
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let first = try await kraft.keyspace("first", .hash(groups: 3), old)
            for key in keys { _ = try await first.propose(Visit(key)) }
            _ = try await first.propose(Visit("x{a}", "y{a}"))
            try await kraft.backup(of: first, to: "\(cluster.folder)/first")
            for (name, routing) in [
                ("hashes", KeyspaceRouting.hash(groups: 3)), ("ranges", .range(borders: [])),
            ] {
                let declared = try await kraft.keyspace(name, routing, new)
                try await kraft.restore(declared, from: "\(cluster.folder)/first")
                try await kraft.cluster.split("\(name).1").wait(timeout: HangLimit.step)
                try await expectOneVisitEach(declared)
                _ = try await declared.propose(Visit("t1/x", "t1/y"))
                await #expect(throws: KraftError.self) {
                    try await declared.propose(Visit("x{a}", "y{a}"))
                }

                try await kraft.backup(of: declared, to: "\(cluster.folder)/\(name)")
                let back = try await kraft.keyspace("\(name)-back", .hash(groups: 3), old)
                try await kraft.restore(back, from: "\(cluster.folder)/\(name)")
                try await expectOneVisitEach(back)
                _ = try await back.propose(Visit("x{a}", "y{a}"))
            }
        }
    }

    @Test func `records get a declaration by a restore, and lose it by another`() async throws {
        try await convert({ Visits<Undeclared>() }, to: { Visits<ByTenant>() })
    }

    @Test func `rows get a declaration by a restore, and lose it by another`() async throws {
        try await convert(
            { SQLiteMachine(VisitRows<Undeclared>()) }, to: { SQLiteMachine(VisitRows<ByTenant>()) }
        )
    }

    @Test func `the backups of single groups are hashed again for a declaration`() async throws {
        try await TestCluster.with(nodes: 1) { old in
            let kraft = try await old.start(1)
            let shop = try await kraft.keyspace("shop", .hash(groups: 3)) { Visits<Undeclared>() }
            for key in keys { _ = try await shop.propose(Visit(key)) }
            let folder = "\(old.folder)/backup"
            try FileManager.default.createDirectory(
                atPath: folder, withIntermediateDirectories: true)
            for group in ["shop.1", "shop.2", "shop.3"] {
                let backup = try await kraft.backup(of: group)
                try Data(await backup.read(at: 0, count: backup.byteCount))
                    .write(to: URL(fileURLWithPath: "\(folder)/\(group).snap"))
            }
            try await TestCluster.with(nodes: 1) { new in
                let kraft = try await new.start(1)
                let shop = try await kraft.keyspace("shop", .hash(groups: 3)) { Visits<ByTenant>() }
                _ = try await shop.read("t1/", timeout: HangLimit.step)
                try await kraft.restore(shop, from: folder)
                try await expectOneVisitEach(shop)
            }
        }
    }

    @Test func `a group keeps its own declaration when it adopts a backup`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            func adopt(_ source: String, into target: String) async throws {
                let backup = try await kraft.backup(of: source)
                let bytes = try await backup.read(at: 0, count: backup.byteCount)
                let parts = AsyncStream<[UInt8]> {
                    $0.yield(bytes)
                    $0.finish()
                }
                _ = try await kraft.restore(target, from: parts)
            }
            let first = try await kraft.keyspace("a", .range(borders: [])) { Visits<Undeclared>() }
            let second = try await kraft.keyspace("b", .range(borders: [])) { Visits<ByTenant>() }
            let third = try await kraft.keyspace("c", .range(borders: [])) { Visits<Undeclared>() }
            #expect(try await first.propose(Visit("x")) == 1)
            try await adopt("a.1", into: "b.1")
            await #expect(throws: KraftError.self) { try await second.propose(Visit("x", "y")) }
            #expect(try await second.propose(Visit("x/1", "x/2")) == 1)
            try await adopt("b.1", into: "c.1")
            await #expect(throws: KraftError.self) { try await third.propose(Visit("x/1", "x/2")) }
            #expect(try await third.propose(Visit("x")) == 2)
        }
    }

    @Test func `a client routes by the declaration, and a damaged description refuses no program`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1) { $0.clientListen = "127.0.0.1:0" }
            var shop = try await kraft.keyspace("shop", .hash(groups: 4)) { Visits<ByTenant>() }
            let client = try KraftClient(seeds: [try #require(kraft.clientAddress)])
            defer { client.close() }
            // The client's own schema needs no declaration.
            let outside = try await client.keyspace("shop", of: Visits<Undeclared>.self)
            for key in keys {
                _ = try await outside.propose(Visit(key))
                #expect(outside.owner(of: key) == shop.owner(of: String(key.dropLast(3))))
            }
            _ = try await kraft.keyspace("one", .hash(groups: 1)) { Visits<AsOne>() }
            let one = try await client.keyspace("one", of: Visits<Undeclared>.self)
            await #expect(throws: KraftError.self) {
                try await one.transaction {
                    try $0.add(Visit("a", "b"), to: one)
                    _ = try await $0.read("b", in: one)
                }
            }
            #expect(try await one.transaction([Visit("a", "b")]) == [1])
            await cluster.stop(1)
            try Data().write(to: URL(fileURLWithPath: "\(cluster.folder)/1/keyspaces/shop"))
            kraft = try await cluster.start(1)
            shop = try await kraft.keyspace("shop", .hash(groups: 4)) { Visits<ByTenant>() }
            try await expectOneVisitEach(shop)
        }
    }

    @Test func `a tenant that is one SQL key is discarded alone`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) { $0.placement = .automatic }
            let shop = try await kraft.keyspace("shop", .range(borders: [])) {
                SQLiteMachine(VisitRows<ByKey>())
            }
            let tenants = ["acme", "acme2", "acme-labs"]
            for tenant in tenants {
                _ = try await shop.propose(Visit(tenant), timeout: HangLimit.step)
            }
            try await kraft.cluster.isolate(prefix: "acme", in: "shop")
            #expect(try await shop.propose(Visit("acme")) == 2)
            #expect(shop.owner(of: "acme") != shop.owner(of: "acme-labs"))
            let refusal = await #expect(throws: KraftError.self) {
                try await kraft.cluster.discard(prefix: "acme/", in: "shop")
            }
            #expect(refusal?.message.hasSuffix(#"such as "acme""#) == true)
            try await kraft.cluster.discard(prefix: "acme", in: "shop")
            for tenant in tenants {
                #expect(try await shop.read(tenant).get() == (tenant == "acme" ? 0 : 1))
            }
        }
    }
}
