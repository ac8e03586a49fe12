import KraftTestKit
import Testing

@testable import KraftKeyspaces

private struct Tallies: RecordStateMachine {
    var records = Records<Int>()

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Int {
        records[key, default: 0] += 1
        return records[key, default: 0]
    }
    func answer(_ key: String) -> Int? { records[key] }
}

/// The first batch after a cursor's text, with a key for each `put`.
private func read(_ keyspace: Keyspace<Tallies>, after cursor: String) async throws
    -> (events: [String], cursor: String)
{
    var feed = keyspace.changes(after: ChangeCursor(cursor)).makeAsyncIterator()
    guard let batch = try await feed.next() else { throw SimulationFailure("the feed has ended") }
    let events = batch.events.map { if case .put(let key, _, _) = $0 { "\(key)" } else { "\($0)" } }
    return (events, batch.cursor.description)
}

private func simulate<Value: Sendable>(
    seed: UInt64, nodes: Int,
    _ body:
        @escaping @Sendable (SimulatedCluster, SimulatedKeyspace<Tallies>) async throws -> Value
) throws -> Value {
    let drawn = KraftTestKit.Plan(text: "\(seed) nodes=\(nodes)")
    var plan = try #require(drawn)
    plan.options.beginsWithOldestFormat = false
    let cluster = SimulatedCluster(plan)
    let result: Result<Value, any Error>? = cluster.run(timeLimit: .seconds(600)) {
        try await body(cluster, try await cluster.keyspace("c", .range(borders: [])) { Tallies() })
    }
    #expect(cluster.simulation.violations.isEmpty)
    return try #require(result).get()
}

@Suite struct FeedHistoryTests {
    /// Two runs of one seed are copies of each other until they act differently, with the same ids
    /// and terms.
    @Test(arguments: [1, 3])
    func `a cursor is reset in another history, unless it is from their common past`(nodes: Int)
        throws
    {
        let (common, lost) = try simulate(seed: 1, nodes: nodes) { cluster, space in
            _ = try await space.on(1).propose("common")
            let common = try await read(space.on(1), after: "now").cursor
            await cluster.sleep(for: .milliseconds(5))
            _ = try await space.on(1).propose("lost")
            return (common, try await read(space.on(1), after: common).cursor)
        }
        for seed in UInt64(1)...2 {
            try simulate(seed: seed, nodes: nodes) { cluster, space in
                _ = try await space.on(1).propose("common")
                _ = try await read(space.on(1), after: "now")
                await cluster.sleep(for: .seconds(1))
                for key in ["x", "y", "z"] { _ = try await space.on(1).propose(key) }
                let whole = ["reset", "common", "x", "y", "z", "synced"]
                for keyspace in cluster.nodes.map(space.on) + [space.onClient] {
                    #expect(try await read(keyspace, after: lost).events == whole)
                    let events = try await read(keyspace, after: common).events
                    #expect(events == (seed == 1 ? ["x", "y", "z"] : whole))
                }
            }
        }
    }

    /// A session moves the group's clock without a command.
    @Test(arguments: [0, 1, 300])
    func `a cursor goes on from snapshots, after restarts and a split`(sessionCount: Int) throws {
        try simulate(seed: 3, nodes: 3) { cluster, space in
            _ = try await space.on(1).propose("a")
            for _ in 0..<sessionCount {
                await cluster.sleep(for: .milliseconds(2))
                _ = try await space.on(1).openSession()
            }
            await cluster.sleep(for: .seconds(1))
            await cluster.takeSnapshots(on: cluster.nodes)
            var cursor = try await read(space.on(1), after: "now").cursor
            for node in cluster.nodes { cluster.crash(node) }
            for node in cluster.nodes { cluster.restart(node) }
            try await cluster.waitUntilServing(cluster.nodes)
            try await cluster.split("c.1", at: "m")
            for keyspace in cluster.nodes.map(space.on) + [space.onClient] {
                _ = try await keyspace.propose("z")
                let batch = try await read(keyspace, after: cursor)
                #expect(batch.events == ["z"])
                cursor = batch.cursor
            }
        }
    }

    /// Each batch has a reader of its own, as over HTTP.
    @Test(arguments: [1, 3])
    func `busy groups take turns in small batches`(limit: Int) throws {
        try simulate(seed: 5, nodes: 3) { cluster, space in
            for border in ["t", "m"] { try await cluster.split("c.1", at: border) }
            let start = try await read(space.on(1), after: "now").cursor
            for _ in 0..<9 {
                for key in ["a", "n", "z"] { _ = try await space.on(1).propose(key) }
            }
            for keyspace in [space.on(1), space.onClient] {
                var (cursor, keys) = (start, [String]())
                for _ in 0..<6 {
                    let reader = try ChangeReader(
                        keyspace.onLoop, KeyInterval(prefix: []), after: ChangeCursor(cursor),
                        limit: limit, timeout: .seconds(30))
                    defer { reader.close() }
                    let batch = try ChangeBatch<Int>(try await reader.next()) { $0.count }
                    for case .put(let key, _, _) in batch.events { keys.append("\(key)") }
                    cursor = batch.cursor.description
                }
                for key in ["a", "n", "z"] { #expect(keys.filter { $0 == key }.count == 2 * limit) }
            }
        }
    }

    @Test func `a cursor of format 5 goes on, and gets its marks`() throws {
        try simulate(seed: 4, nodes: 3) { _, space in
            let scope = try FeedScope(space.onClient.onLoop.table, KeyInterval(prefix: []))
            var feed = space.onClient.changes(after: .now).makeAsyncIterator()
            guard case .table(let table, _)? = try await feed.next()?.cursor.content else {
                throw SimulationFailure("the feed has no cursor")
            }
            var piece = table.pieces[0]
            piece.mark = nil
            _ = try await space.on(1).propose("a")
            let busy = try await read(space.onClient, after: scope.text(of: CursorTable([piece])))
            let idle = try await read(space.onClient, after: busy.cursor)
            #expect(busy.events == ["a"] && idle.events == [])
            // Only an empty reply gives a cursor its first mark.
            #expect(try scope.cursor(from: busy.cursor)?.pieces.map(\.usesMarks) == [false])
            #expect(try scope.cursor(from: idle.cursor)?.pieces[0].mark != nil)
        }
    }

    @Test func `the cursor of 256 busy groups fills less than half of an 8 KB header`() throws {
        let table = try KeyspaceTable("accounts", routing: .hash(groups: 256))
        let scope = try FeedScope(table, KeyInterval(prefix: []))
        let pieces = table.claims.map {
            CursorPiece(
                part: $0.part, location: .group(ChangeSource($0.group, GroupID(.max))),
                version: 2_000_000, mark: HistoryMark(GroupTime(milliseconds: 0xABCDEF)))
        }
        let text = scope.text(of: CursorTable(pieces))
        #expect(pieces.count == 256 && text.count < 4_096)
        #expect(try scope.cursor(from: text)?.pieces == pieces)
    }
}
