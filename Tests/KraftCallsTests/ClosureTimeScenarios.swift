import KraftKeyspaces
import KraftTestKit
import Testing

/// Times by key, with queries whose answers depend on the group's time.
private struct Timeline<IsDeclared: Declaring>: RecordStateMachine {
    struct Put: Codable, BinaryCodable {
        var key: String
        var milliseconds = 0
    }

    enum Query: Codable, BinaryCodable {
        case value(String)
        case now(String)
        case isAhead(String)
        case lastMinute(String)
    }

    static var typeName: String { "Timeline" }
    static var partitionKey: PartitionKey { IsDeclared.partitionKey }
    var records = Records<Int>()

    static func key(of put: Put) -> String { put.key }
    static func key(of query: Query) -> String? {
        switch query {
        case .value(let key), .now(let key), .isAhead(let key), .lastMinute(let key): key
        }
    }

    mutating func apply(_ put: Put, at context: ApplyContext) -> Int {
        records[put.key] = Int(context.time.milliseconds) + put.milliseconds
        return Int(context.time.milliseconds)
    }

    func answer(_ query: Query) -> Int { answer(query, at: .zero) }
    func answer(_ query: Query, at time: GroupTime) -> Int {
        let now = Int(time.milliseconds)
        return switch query {
        case .value(let key): records[key] ?? 0
        case .now: now
        case .isAhead(let key): records[key] ?? 0 > now ? 1 : 0
        case .lastMinute(let key):
            records[from: "\(key)\(now - 60_000)", before: "\(key)\(now + 1)"].count
        }
    }
}

private protocol Declaring: Sendable { static var partitionKey: PartitionKey { get } }
private enum No: Declaring { static let partitionKey = PartitionKey.undeclared }
private enum Yes: Declaring { static let partitionKey = PartitionKey.components(1, separator: "/") }

@Suite struct ClosureTimeScenarios {
    private static func run<IsDeclared>(
        _: IsDeclared.Type,
        _ test:
            @escaping @Sendable (SimulatedCluster, Keyspace<Timeline<IsDeclared>>) async throws ->
            Void
    ) throws {
        try SimulatedCluster.run(plan: Tickets.calm) { cluster in
            let timeline = try await cluster.keyspace("t", .range(borders: ["m/"])) {
                Timeline<IsDeclared>()
            }
            try await timeline.on(2).transaction([.init(key: "b/"), .init(key: "y/")])
            try await test(cluster, timeline.on(2))
        }
    }

    @Test(arguments: [["a/"], ["a/", "z/"]])
    func `a closure commits although its ranges and its key move with the time`(users: [String])
        throws
    {
        func check<IsDeclared: Declaring>(_ declared: IsDeclared.Type) throws {
            try Self.run(declared) { cluster, timeline in
                for round in 0..<3 {
                    let (now, runs) = try await Self.counting(timeline) { transaction in
                        for user in users {
                            #expect(
                                try await transaction.read(.lastMinute(user), in: timeline) == round
                            )
                        }
                        let now = try await transaction.read(.now("c/"), in: timeline)
                        await cluster.sleep(for: .milliseconds(5))
                        for user in users {
                            try transaction.add(.init(key: "\(user)\(now)"), to: timeline)
                        }
                        return now
                    }
                    #expect(try await timeline.read(.now("c/")) >= now && runs <= 3)
                }
            }
        }
        try check(Yes.self)
    }

    @Test func `an answer that depends on the time commits in the second run`() throws {
        try Self.run(No.self) { cluster, timeline in
            let (_, runs) = try await Self.counting(timeline) { transaction in
                let now = try await transaction.read(.now("c/"), in: timeline)
                await cluster.sleep(for: .milliseconds(5))
                try transaction.add(.init(key: "a/", milliseconds: now), to: timeline)
                return now
            }
            #expect(runs == 2)
        }
    }

    enum Observer: CaseIterable { case ofAnotherKey, outside }

    /// The closure's second run outlasts the lease, and somebody looks for the result meanwhile.
    @Test(arguments: Observer.allCases)
    func `no result appears after its lease was seen to have ended`(observer: Observer) throws {
        try Self.run(No.self) { cluster, timeline in
            _ = try await timeline.propose(.init(key: "a/lease", milliseconds: 100))
            let result = observer == .ofAnotherKey ? "z/2" : "z/1"
            @Sendable func findsNothingAfterLease() async -> Bool {
                await cluster.sleep(for: .milliseconds(120))
                return await (try? timeline.read(.isAhead("a/lease"))) == 0
                    ? await (try? timeline.read(.value(result))) == 0 : false
            }
            let outside = Environment.spawn { await findsNothingAfterLease() }
            var runs = 0
            try await timeline.transaction {
                runs += 1
                _ = try await $0.read(.value("b/"), in: timeline)
                if runs == 1 {
                    try await asRival { _ = try await timeline.propose(.init(key: "b/")) }
                }
                guard try await $0.read(.isAhead("a/lease"), in: timeline) == 1 else { return }
                if runs == 2 { await cluster.sleep(for: .milliseconds(150)) }
                try $0.add(.init(key: runs == 1 ? "z/1" : result), to: timeline)
            }
            let wasMissed = await outside.value
            // An observer from outside waits for a result whose key is locked.
            #expect(wasMissed == (observer != .outside))
            #expect(try await (timeline.read(.value(result)) == 0) == wasMissed)
        }
    }

    private static func counting<Schema>(
        _ keyspace: Keyspace<Schema>, _ body: (InteractiveTransaction) async throws -> Int
    ) async throws -> (value: Int, runs: Int) {
        var runs = 0
        let value = try await keyspace.transaction {
            runs += 1
            return try await body($0)
        }
        return (value, runs)
    }
}
