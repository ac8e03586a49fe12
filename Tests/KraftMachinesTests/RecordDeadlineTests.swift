import KraftRouting
import KraftSeeds
import Testing

@testable import KraftMachines

private struct Timers: ExpiringStateMachine {
    static let migrations = [Migration("first"), Migration("timers")]
    static let expiryMigration = "timers"

    static var rule: DeadlineRule {
        DeadlineRule(type: RecordExpiry.rule(of: self).type, stage: MigrationStage(2, of: self))
    }

    var records = Records<GroupTime>()

    static func key(of key: String) -> String { key }
    static func deadline(of time: GroupTime) -> GroupTime? {
        time.milliseconds % 7 == 0 ? nil : time
    }
    func apply(_ key: String, at context: ApplyContext) -> Int { 0 }
    func answer(_ key: String) -> Int { 0 }
    mutating func expire(_ key: String, at context: ApplyContext) { records[key] = nil }
}

@Suite struct RecordDeadlineTests {
    @Test(arguments: [("due", true), ("later", false), ("absent", false)])
    func `a call waits exactly if its record is overdue`(key: String, waits: Bool) throws {
        var records = Records<GroupTime>()
        records["due"] = GroupTime(milliseconds: 1)
        records["later"] = GroupTime(milliseconds: 100)
        records.table.expiry = Timers.rule
        let due = DueKeys(
            records: records.storage, time: GroupTime(milliseconds: 50), deferred: nil)
        var share = Transaction()
        share.add([1], on: try #require(KeyBytes(key.keyBytes)))
        let uses: [KeyAdmission.Use] = [
            .command(key: key.keyBytes), .run(KeySet(keys: [key.keyBytes])), .commit(share),
            .prepare(share),
        ]
        #expect(uses.allSatisfy { KeyAdmission().mustWait($0, behind: due) == waits })
    }

    @Test func `a plain constant names the migration that deadlines wait for`() {
        #expect(RecordExpiry.rule(of: Timers.self).firstStep == 2)
    }

    @Test func `the pages' bounds find what a scan finds`() throws {
        var random = SeededRandom(seed: 1, stream: 1)
        var records = Records<GroupTime>()
        var copy = records
        func key() -> String { "\(10_000 + random.below(9_000))" }
        for round in 0..<120 {
            // Later rounds write earlier times, which every bound on their way must learn.
            for _ in 0..<(round == 0 ? 6_000 : random.pick(1, 3, 200)) {
                let time = GroupTime(milliseconds: UInt64(1_000 - 5 * round + random.below(20)))
                records[key()] = random.chance(round * 7) ? nil : time
            }
            if round % 10 == 3 { copy = records }
            if round % 10 == 5 { swap(&copy, &records) }
            if round % 10 == 7 {
                records.absorb(
                    copy.split(off: try #require(KeyPart(.key, from: key().keyBytes, to: nil))))
            }
            let due = records.filter { Timers.deadline(of: $0.value) != nil && $0.key.last != 48 }
            let first = try #require(due.min { $0.value < $1.value })
            records.table.expiry = Timers.rule
            let start = key().keyBytes
            let limit = first.value + .milliseconds(10)
            let found = records.table.firstKey(
                in: KeySet([KeyInterval(start: start, end: nil)]), dueAt: limit
            ) { key, _ in key.last == 48 }
            #expect(
                found
                    == due.first { $0.value <= limit && !$0.key.lexicographicallyPrecedes(start) }?
                    .key)
            let earliest = records.table.earliest { key, _ in key.last == 48 }
            let earliestKey = earliest.map { Array(records.table[$0.location].key) }
            #expect(earliestKey == first.key, "round \(round)")
            if round % 2 == 0 { records[first.key] = nil }
        }
    }
}
