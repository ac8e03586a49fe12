import KraftMachines
import KraftRouting
import RaftCore
import Testing

/// A record holds its deadline. Its key says what its expiry does, and `t/log` lists the expiries.
private struct Reminders: ExpiringStateMachine {
    struct Failure: Error {}
    struct Entry: Codable, BinaryCodable {
        var due: GroupTime?
        var lines: [String] = []
    }

    static let partitionKey = PartitionKey.components(1, separator: "/")
    var records = Records<Entry>()

    init(_ deadlines: [String: UInt64]) {
        for (key, due) in deadlines { records[key] = Entry(due: GroupTime(milliseconds: due)) }
    }

    var log: [String] { records["t/log"]?.lines ?? [] }

    static func key(of key: String) -> String { key }
    static func deadline(of entry: Entry) -> GroupTime? { entry.due }
    func apply(_ key: String, at context: ApplyContext) -> Int { 0 }
    func answer(_ key: String) -> Int { 0 }

    mutating func expire(_ key: String, at context: ApplyContext) throws {
        records["t/log", default: Entry()].lines.append("\(key) \(context.time.milliseconds)")
        switch key {
        case "t/again": records[key]?.due = context.time + .milliseconds(20)
        case "t/stay": break
        case "t/throw": throw Failure()
        default: records[key] = nil
        }
    }
}

/// Its records expire only after a migration, which also converts them.
private struct LateTimers: ExpiringStateMachine {
    static let migrations = [
        Migration(
            "times", convert: { (old: UInt64) in GroupTime(milliseconds: old) },
            revert: { $0.milliseconds })
    ]
    static let expiryMigration = "times"
    var records = Records<GroupTime>()

    static func key(of key: String) -> String { key }
    static func deadline(of time: GroupTime) -> GroupTime? { time }
    func apply(_ key: String, at context: ApplyContext) -> Int { 0 }
    func answer(_ key: String) -> Int { 0 }
    mutating func expire(_ key: String, at context: ApplyContext) {
        if context.hasMigrated(to: "times") { records[key] = nil }
        if key == "greedy" { records["other"] = .never }
    }
}

@Suite struct ExpiryWithoutClusterTests {
    @Test func `records expire in order, each at its own deadline`() throws {
        var reminders = Reminders(["t/a": 50, "t/b": 10, "t/again": 25, "t/c": 51])
        try reminders.expireRecords(until: GroupTime(milliseconds: 50))
        #expect(reminders.log == ["t/b 10", "t/again 25", "t/again 45", "t/a 50"])
        _ = try reminders.applyInPartition("t/a")
        try reminders.expireRecords(
            until: GroupTime(milliseconds: 65),
            from: ApplyContext(index: 2, time: GroupTime(milliseconds: 60)))
        #expect(reminders.log.dropFirst(4) == ["t/c 60", "t/again 65"])
    }

    @Test(arguments: [("t/stay", "must delete"), ("t/throw", "Failure"), ("u/a", "partition")])
    func `an expiry that a group would undo is thrown`(key: String, reason: String) {
        var reminders = Reminders(["t/a": 1, key: 2])
        let error = #expect(throws: KraftError.self) { try reminders.expireRecords(until: .never) }
        #expect(error?.code == .badRequest && error?.message.contains(reason) == true)
        #expect(reminders.log == ["t/a 1"] && reminders.records[key] != nil)
    }

    @Test func `all of a backlog expires, but not before its migration`() throws {
        var timers = LateTimers()
        for number in 0..<1_100 { timers.records["\(number)"] = GroupTime(milliseconds: 5) }
        timers.records["later"] = GroupTime(milliseconds: 6)
        try timers.expireRecords(until: GroupTime(milliseconds: 5))
        #expect(timers.records.count == 1_101)
        try timers.expireRecords(
            until: GroupTime(milliseconds: 5),
            from: ApplyContext(index: 1).migrated(LateTimers.self))
        #expect(timers.records.map(\.value.milliseconds) == [6])
    }

    @Test func `without a partition key, an expiry uses only its own record`() {
        var timers = LateTimers()
        timers.records["greedy"] = GroupTime(milliseconds: 5)
        let error = #expect(throws: KraftError.self) {
            try timers.expireRecords(
                until: .never, from: ApplyContext(index: 1).migrated(LateTimers.self))
        }
        #expect(error?.message.contains("declares no partition key") == true)
        #expect(timers.records.map(\.key) == ["greedy".keyBytes])
    }

    @Test func `a context takes a number, and each earlier spelling of an index`() {
        let number: Int = 1
        let contexts = [
            ApplyContext(index: 1), ApplyContext(index: number), ApplyContext(index: .init(1)),
            ApplyContext(index: .zero + 1),
        ]
        #expect(contexts.allSatisfy { $0.index == LogIndex(1) })
        #expect(ApplyContext(index: .zero).index == .zero)
    }
}
