import KraftTestKit
import Testing

/// Alarms that ring a number of times, at equal intervals, and note how late they were.
private struct Alarms: ExpiringStateMachine {
    struct Alarm: Codable, BinaryCodable {
        var name: String
        var days: Int
        var count = 1
        var due: GroupTime?
        var delays: [Duration] = []
    }

    var records = Records<Alarm>()

    static func key(of alarm: Alarm) -> String { alarm.name }
    static func deadline(of alarm: Alarm) -> GroupTime? { alarm.due }
    func answer(_ name: String) -> [Duration] { records[name]?.delays ?? [] }

    mutating func apply(_ alarm: Alarm, at context: ApplyContext) -> GroupTime {
        records[alarm.name] = alarm
        records[alarm.name]?.due = context.time + .days(alarm.days)
        return context.time
    }

    mutating func expire(_ name: String, at context: ApplyContext) {
        guard var alarm = records[name], let due = alarm.due else { return }
        alarm.delays.append(context.time - due)
        alarm.due = alarm.delays.count < alarm.count ? due + .days(alarm.days) : nil
        records[name] = alarm
    }
}

extension Duration {
    fileprivate static func days(_ count: Int) -> Duration { .seconds(count * 86_400) }
}

@Suite struct FastForwardScenarios {
    private static let alarms: [Alarms.Alarm] = [
        .init(name: "a", days: 7, count: 9), .init(name: "k", days: 14), .init(name: "l", days: 30),
        .init(name: "z", days: 31),
    ]

    private static func run(
        seed: UInt64, nodes: Int, before: @escaping @Sendable (SimulatedCluster) async -> Void
    ) throws {
        try SimulatedCluster.run(plan: "\(seed) nodes=\(nodes)") { cluster in
            let space = try await cluster.keyspace("s", .range(borders: ["h", "p"])) { Alarms() }
            var start = GroupTime.zero
            for alarm in alarms { start = try await space.onClient.propose(alarm) }
            _ = try await space.on(1).propose(.init(name: "b", days: 99))
            await before(cluster)
            await cluster.fastForward(by: .days(30))

            // A local read doesn't make a deadline run.
            let delays = try await space.on(1).read(alarms.map(\.name), .local).map { try $0.get() }
            #expect(delays.map(\.count) == [4, 1, 1, 0])
            #expect(delays.joined().allSatisfy { $0 < .seconds(5) }, "\(delays)")
            // The sessions of both callers have expired meanwhile.
            for caller in [space.on(1), space.onClient] {
                let passed = try await caller.propose(.init(name: "b", days: 99)) - start
                #expect(passed >= .days(30) && passed < .days(30) + .seconds(90))
                try await caller.transaction([.init(name: "b", days: 1), .init(name: "y", days: 1)])
            }
        }
    }

    @Test(arguments: [1, 3], UInt64(1)...SearchSize.choose(short: 2, usual: 2, full: 60))
    func `a month passes, and each deadline runs at its time`(nodes: Int, seed: UInt64) throws {
        try Self.run(seed: seed, nodes: nodes) { _ in }
    }

    @Test(
        arguments: ["down", "cut off", "restarted", "faults"],
        UInt64(1)...SearchSize.choose(short: 1, usual: 1, full: 20))
    func `deadlines run at their times whatever has happened to nodes`(event: String, seed: UInt64)
        throws
    {
        try Self.run(seed: seed, nodes: 3) { cluster in
            switch event {
            case "down": cluster.crash(3)
            case "cut off": cluster.partition([3])
            case "restarted":
                cluster.nodes.forEach(cluster.crash)
                cluster.nodes.forEach(cluster.restart)
            default: await cluster.withFaults { await cluster.fastForward(by: .seconds(20)) }
            }
        }
    }

    @Test(arguments: [Duration.seconds(-1), .days(40_000)])
    func `an impossible span fails the test`(span: Duration) {
        let failure = #expect(throws: SimulationFailure.self) {
            try SimulatedCluster.run(plan: "1 nodes=1") { await $0.fastForward(by: span) }
        }
        #expect(failure?.reason.contains("from 0 to 100 years") == true)
    }
}
