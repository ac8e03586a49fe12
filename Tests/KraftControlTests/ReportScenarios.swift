import KraftEngine
import KraftKeyspaces
import KraftTestKit
import Testing

/// A world without faults, delays or low limits.
private let calm: String =
    "1 nodes=3 faults=none network=calm disk=calm clock=calm turns=calm limits=plain timing=plain"

/// Each query is the sum of a group's numbers.
private struct Sums: RecordStateMachine {
    struct Add: Codable, BinaryCodable {
        var key: String
        var amount: Int = 1
    }

    var records = Records<Int>()

    static func key(of add: Add) -> String { add.key }
    static func key(of query: String) -> String? { nil }

    mutating func apply(_ add: Add, at context: ApplyContext) -> Int {
        records[add.key, default: 0] += add.amount
        return records[add.key, default: 0]
    }

    func answer(_ query: String) -> Int { records.reduce(0) { $0 + $1.value } }

    static func run(
        plan: String = "1 nodes=3", format: FormatVersion = .newest,
        _ test: @escaping @Sendable (SimulatedCluster, SimulatedKeyspace<Sums>) async throws -> Void
    ) throws {
        let configure = { (options: inout SimulationOptions) in options.newestFormat = format }
        try SimulatedCluster.run(plan: plan, configure: configure) { cluster in
            try await test(
                cluster, cluster.keyspace("numbers", .range(borders: ["h", "p"])) { Sums() })
        }
    }
}

/// Its query has no encoding, so only a replica on the caller's node can answer it.
private struct Offers: ExpiringStateMachine {
    struct Put: Codable, BinaryCodable {
        var key: String
        var end: GroupTime = .never
    }

    /// Counts a group's records, after it has waited up to a second for `awaited` of them.
    struct Count { var awaited: Int = 0 }

    var records = Records<GroupTime>()

    static func key(of put: Put) -> String { put.key }
    static func key(of count: Count) -> String? { nil }

    mutating func apply(_ put: Put, at context: ApplyContext) -> GroupTime {
        records[put.key] = put.end
        return context.time
    }

    func answer(_ count: Count) -> Int { records.count }
    func longPollTimeout(for count: Count) -> Duration? {
        records.count < count.awaited ? .seconds(1) : nil
    }

    static func deadline(of end: GroupTime) -> GroupTime? { end == .never ? nil : end }
    mutating func expire(_ key: String, at context: ApplyContext) { records[key] = nil }

    static func run(
        _ test:
            @escaping @Sendable (SimulatedCluster, SimulatedKeyspace<Offers>) async throws -> Void
    ) throws {
        try SimulatedCluster.run(plan: calm) { cluster in
            try await test(
                cluster, cluster.keyspace("offers", .range(borders: ["h", "p"])) { Offers() })
        }
    }
}

@Suite struct ReportScenarios {
    @Test func `totals and transfers take turns, and every total adds up`() throws {
        try Sums.run { cluster, numbers in
            _ = await numbers.on(1).propose((0..<6).map { Sums.Add(key: "a\($0)", amount: 100) })
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                for number in 0..<10 {
                    tasks.addTask {
                        for _ in 0..<5 where number < 6 {
                            try await numbers.onAnyNode.transaction([
                                .init(key: "a\(number)", amount: -2), .init(key: "k"),
                                .init(key: "z\(number)"),
                            ])
                        }
                        for _ in 0..<5 where number >= 6 {
                            let caller = number < 8 ? numbers.onClient : numbers.onAnyNode
                            let sums =
                                try await
                                (number.isMultiple(of: 2) ? caller.report("") : caller.readAll(""))
                            #expect(sums.reduce(0, +) == 600)
                        }
                    }
                }
                try await cluster.split("numbers.1", at: "a3")
                try await tasks.waitForAll()
            }
        }
    }

    enum LateStep: CaseIterable {
        case confirmation, queryOfReadAll, queryOfReport, answerInFormat8
    }

    @Test(arguments: LateStep.allCases)
    func `a total begins again if a pause has ended before its answer`(late: LateStep) throws {
        try Sums.run(plan: calm, format: late == .answerInFormat8 ? .oldest : .newest) {
            cluster, numbers in
            _ = try await numbers.onClient.readEachGroup("")
            var isFirst = true
            cluster.client.intercept = { node, request, send, reply in
                guard case .read(_, .report(let step), _) = request.work,
                    request.group == "numbers.3", isFirst
                else { return send(reply) }
                switch (step, late) {
                case (.confirm, .confirmation), (.query, .queryOfReadAll), (.query, .queryOfReport),
                    (.answer, .answerInFormat8):
                    isFirst = false
                    cluster.simulation.after(.seconds(2)) {
                        cluster.client.ask(node, request, then: reply)
                    }
                default: send(reply)
                }
            }
            let isReport = late == .queryOfReport || late == .answerInFormat8
            async let sums = isReport ? numbers.onClient.report("") : numbers.onClient.readAll("")
            await cluster.sleep(for: .seconds(1))
            try await numbers.on(1).transaction([.init(key: "a"), .init(key: "z")])
            #expect(try await sums == [1, 0, 1])
            #expect(!isFirst)
            #expect(try await numbers.onClient.readAll("") == [1, 0, 1])
        }
    }

    @Test func `one group, each group and stale reads pause nothing`() throws {
        try Sums.run(plan: calm) { cluster, numbers in
            let caller = numbers.onClient
            _ = try await caller.propose(.init(key: "a"))
            var stepCount = 0
            cluster.client.intercept = { _, request, send, reply in
                if case .read(_, .report, _) = request.work { stepCount += 1 }
                send(reply)
            }
            #expect(try await caller.readEachGroup("") == [1, 0, 0])
            #expect(try await caller.readAll("", in: caller.groups[0].part) == [1])
            #expect(try await caller.readAll("", .local).count == 3)
            #expect(stepCount == 0)
            #expect(try await caller.readAll("", .lease) == [1, 0, 0])
            #expect(stepCount > 0)
        }
    }

    @Test func `equal deadlines have passed in all groups or in none`() throws {
        try Offers.run { cluster, offers in
            let now = try await offers.on(1).propose(.init(key: "a", end: .zero))
            let puts: [Offers.Put] = (0..<100).flatMap { number in
                ["a", "k", "z"].map {
                    .init(key: "\($0)\(number)", end: now + .milliseconds(1_000 + 3 * number))
                }
            }
            for result in await offers.on(1).propose(puts) { _ = try result.get() }
            await cluster.sleep(for: .milliseconds(900))
            let seen: [[[Int]]] = await cluster.nodes.mapAtOnce { node in
                var seen: [[Int]] = []
                while seen.last?.allSatisfy({ $0 <= 0 }) != true {
                    seen.append((try? await offers.on(node).readAll(.init())) ?? [-1])
                }
                return seen
            }
            for counts in seen.joined() { #expect(counts == [counts[0], counts[0], counts[0]]) }
            #expect(seen.joined().count { (1..<100).contains($0[0]) } >= 5)
        }
    }

    @Test func `a long poll waits while writes go on, and then sees one moment`() throws {
        try Offers.run { cluster, offers in
            _ = try await offers.on(1).propose(.init(key: "k"))
            async let counts = offers.on(2).readAll(.init(awaited: 1))
            await cluster.sleep(for: .milliseconds(500))
            for key in ["a", "b", "z"] { _ = try await offers.on(1).propose(.init(key: key)) }
            #expect(try await counts == [2, 1, 1])
            // A poll that has waited in vain is answered too.
            #expect(try await offers.on(3).readAll(.init(awaited: 2)) == [2, 1, 1])
        }
    }
}
