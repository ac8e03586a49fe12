import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// Three nodes that keep four tombstones.
@Suite struct TombstoneTests {
    private static let all: [NodeID] = [1, 2, 3]
    private let net = TestNet()

    init() throws {
        for node in TombstoneTests.all { try start(node) }
        net.run(for: .seconds(2))
    }

    private func start(_ node: NodeID) throws {
        try net.start(node, peers: TombstoneTests.all) { $0.retention.tombstones = 4 }
    }

    private func create(_ name: String, on nodes: [NodeID]) throws {
        let name = try #require(GroupName(name))
        for node in nodes {
            try net.act(node) { engine, now throws(KraftError) in
                _ = try engine.openGroup(
                    name, voters: TombstoneTests.all, token: net.token(), now: now)
            }
        }
        net.run(for: .milliseconds(10))
    }

    private func remove(_ name: String, on nodes: [NodeID]) throws {
        for node in nodes {
            try net.act(node) { engine, now in
                guard let slot = GroupName(name).flatMap({ engine.slot(of: $0) }) else { return }
                engine.removeGroup(slot, token: net.token(), now: now)
            }
        }
    }

    private func churn(_ count: Int, on nodes: [NodeID] = TombstoneTests.all) throws {
        for _ in 0..<count {
            let name = "job-\(net.token())"
            try create(name, on: nodes)
            try remove(name, on: nodes)
        }
        net.run(for: .seconds(20))
    }

    private func inspect<Value>(_ node: NodeID, _ body: (borrowing Engine) -> Value) throws -> Value
    {
        var value: Value?
        try net.act(node) { engine, _ in value = body(engine) }
        return try #require(value)
    }

    private func hasEnded(_ name: String) throws -> [Bool] {
        let name = try #require(GroupName(name))
        return try TombstoneTests.all.map { try inspect($0) { $0.hasEnded(name) } }
    }

    @Test func `all nodes forget the same tombstones, for good, and then agree on a name's id`()
        throws
    {
        try create("first", on: TombstoneTests.all)
        try remove("first", on: TombstoneTests.all)
        try churn(30)
        try start(2)
        net.run(for: .seconds(2))
        #expect(try hasEnded("first") == [false, false, false])
        for node in TombstoneTests.all { #expect(try inspect(node) { $0.tombstones.count } <= 5) }
        try create("first", on: TombstoneTests.all)
        let ids = try TombstoneTests.all.map { node in
            try inspect(node) { engine in engine.slots.map { engine.id(of: $0) } }
        }
        #expect(Set(ids).count == 1 && ids[0].count == 1)
    }

    @Test func `a tombstone stays while a node has the group`() throws {
        try create("first", on: TombstoneTests.all)
        try remove("first", on: [1, 2])
        try churn(30)
        #expect(try hasEnded("first") == [true, true, false])
        #expect(try inspect(1) { $0.tombstones.count } <= 6)
    }

    @Test func `a former member forgets its replica together with the name`() throws {
        try create("first", on: TombstoneTests.all)
        try remove("first", on: [1, 2])
        try churn(10)
        try net.act(3) { engine, now in
            engine.withdraw(engine.slots[0], token: net.token(), now: now)
        }
        try churn(30, on: [1, 2])
        try create("first", on: TombstoneTests.all)
        let ids = try TombstoneTests.all.map { try inspect($0) { $0.id(of: $0.slots[0]) } }
        #expect(Set(ids).count == 1)
    }

    @Test func `a node that loses a verdict in a crash gets it again`() throws {
        try create("first", on: TombstoneTests.all)
        try remove("first", on: TombstoneTests.all)
        for number in 0..<4 {
            try create("job-\(number)", on: [1])
            try remove("job-\(number)", on: [1])
        }
        net.run(for: .seconds(1))
        let folder = net.folder(of: 3)
        try #require(
            net.run(atMost: .seconds(20)) { (try? hasEnded("first")) == [false, false, false] })
        net.stop(3)
        net.setFolder(of: 3, folder)
        try start(3)
        #expect(try hasEnded("first") == [false, false, true])
        net.run(for: .seconds(3))
        #expect(try hasEnded("first") == [false, false, false])
    }

    @Test func `nothing is forgotten while a member is away`() throws {
        net.stop(3)
        try churn(30, on: [1, 2])
        #expect(try inspect(1) { $0.tombstones.count } == 30)
        try start(3)
        net.run(for: .seconds(20))
        #expect(try inspect(1) { $0.tombstones.count } <= 5)
    }

    @Test func `the first group of a keyspace stays ended while the keyspace has groups`() throws {
        for name in ["accounts.1", "accounts.2"] { try create(name, on: TombstoneTests.all) }
        let other = try #require(GroupName("accounts.2"))
        net.run(for: .seconds(3))
        try net.act(1) { engine, now in
            guard let slot = engine.slot(of: other) else { return }
            engine.own(
                KeyPart(noneOf: .key), slot, at: .first, token: net.token(),
                deadline: now + .seconds(5), now: now)
        }
        net.run(for: .seconds(2))
        try remove("accounts.1", on: TombstoneTests.all)
        try churn(30)
        #expect(try hasEnded("accounts.1") == [true, true, true])
        try remove("accounts.2", on: TombstoneTests.all)
        try churn(30)
        #expect(try hasEnded("accounts.1") == [false, false, false])
    }
}

@Suite struct LastingTombstoneTests {
    @Test func `tombstones beyond the log's budget survive, and an idle node writes nothing`()
        throws
    {
        var limits = EngineConfiguration.LogLimits()
        (limits.segmentSizeBytes, limits.budgetSizeBytes) = (64 << 10, 256 << 10)
        let names = (0..<2_500).map { "job-\($0)-" + String(repeating: "x", count: 110) }
        // The tombstones of first groups are never forgotten.
        let node = try TestNode(
            groups: 1, limits: limits, firstGroups: Set(names.compactMap { GroupName($0) }))
        for name in names {
            let slot = try node.open(name, voters: [1])
            try node.withEngine { $0.removeGroup(slot, token: node.token(), now: node.now) }
            try node.settle()
        }
        try node.run(.seconds(1))
        let written = node.engine.counters.logBytesWritten
        try node.run(.seconds(5))
        #expect(node.engine.counters.logBytesWritten == written)
        let restarted = try TestNode(groups: 1, memory: node.memory, limits: limits, life: 2)
        #expect(names.allSatisfy { GroupName($0).map { restarted.engine.hasEnded($0) } == true })
    }
}
