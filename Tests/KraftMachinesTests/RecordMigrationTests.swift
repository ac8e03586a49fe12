import KraftMachines
import KraftRouting
import Testing

private struct Deposit: Codable, BinaryCodable {
    var account: String
    var cents: Int
    var currency: String?
}

private struct Money: Codable, BinaryCodable, Equatable {
    var cents = 0
    var currency = "EUR"
}

private protocol Edition: Sendable {
    associatedtype Value: BinaryCodable
    static var migrations: [Migration] { get }
    static func add(_ deposit: Deposit, to value: Value?) -> Value
}

private struct Purses<E: Edition>: RecordStateMachine {
    static var migrations: [Migration] { E.migrations }
    var records = Records<E.Value>()

    static func key(of deposit: Deposit) -> String { deposit.account }
    mutating func apply(_ deposit: Deposit, at context: ApplyContext) -> Bool {
        records[deposit.account] = E.add(deposit, to: records[deposit.account])
        return true
    }
    func answer(_ account: String) -> E.Value? { records[account] }
}

private enum Cents: Edition {
    static let migrations: [Migration] = []
    static func add(_ deposit: Deposit, to value: Int?) -> Int { (value ?? 0) + deposit.cents }
}

private enum Fractions: Edition {
    static let migrations: [Migration] = []
    static func add(_ deposit: Deposit, to value: Double?) -> Double { 0 }
}

/// Keeps the type, so only the stored form tells converted records from others.
private enum Mills: Edition {
    static let migrations = [
        Migration("mills", convert: { (cents: Int) in cents * 10 }, revert: { $0 / 10 })
    ]
    static func add(_ deposit: Deposit, to value: Int?) -> Int { (value ?? 0) + deposit.cents * 10 }
}

private enum Currencies: Edition {
    static let migrations =
        Mills.migrations + [
            Migration(
                "currency", convert: { (mills: Int) in Money(cents: mills / 10) },
                revert: { $0.currency == "EUR" ? $0.cents * 10 : nil })
        ]
    static func add(_ deposit: Deposit, to value: Money?) -> Money {
        Money(cents: (value?.cents ?? 0) + deposit.cents, currency: deposit.currency ?? "EUR")
    }
}

private enum WrongTarget: Edition {
    static let migrations = Mills.migrations
    static func add(_ deposit: Deposit, to value: Double?) -> Double { 0 }
}

private enum DroppedConversion: Edition {
    static let migrations = [Migration("mills")]
    static func add(_ deposit: Deposit, to value: Int?) -> Int { 0 }
}

private struct OwnRestore: RecordStateMachine {
    static let migrations = Mills.migrations
    var records = Records<Int>()

    static func key(of account: String) -> String { account }
    mutating func apply(_ account: String, at context: ApplyContext) -> Bool { true }
    func answer(_ account: String) -> Int? { records[account] }
    mutating func restore(from pieces: inout SnapshotPieces) throws {
        records = try Records(from: &pieces)
    }
}

extension TransactionalMachine where Machine: RecordStateMachine, Machine.Command == Deposit {
    fileprivate mutating func take(_ step: Int, noting log: ChangeLog = ChangeLog()) {
        run(entry: MigrationCommand.bytes(step: step, of: Self.migrationSteps), noting: log)
    }

    fileprivate func restored<E: Edition>(by: E.Type) throws -> TransactionalMachine<Purses<E>> {
        try packed().withUnsafeBytes { bytes in
            var (reader, other) = (ByteReader(bytes), TransactionalMachine<Purses<E>>(Purses()))
            var pieces = SnapshotPieces { reader.remaining == 0 ? nil : try reader.readBlob() }
            try other.restore(from: &pieces)
            return other
        }
    }
}

@Suite struct RecordMigrationTests {
    private func filled<E: Edition>(_: E.Type, _ numbers: Range<Int> = 0..<3)
        -> TransactionalMachine<Purses<E>>
    {
        var group = TransactionalMachine(Purses<E>())
        for number in numbers { group.run(Deposit(account: "\(number)", cents: number)) }
        return group
    }

    @Test func `before its steps, a later program stores the bytes of the earlier one`() throws {
        var (old, new) = (filled(Cents.self), filled(Currencies.self))
        old.lock("1", for: Deposit(account: "1", cents: 7))
        new.lock("1", for: Deposit(account: "1", cents: 7))
        #expect(old.packed() == new.packed() && old.digest() == new.digest())
        let dollars = Deposit(account: "2", cents: 1, currency: "USD")
        let early = new.run(dollars)
        #expect(early.isRefusal(naming: "before the migration") && old.digest() == new.digest())
        new.take(2)
        new.commit("1")
        new.run(dollars)
        let values = try new.restored(by: Currencies.self).machine.records.map(\.value)
        #expect(values == [Money(), Money(cents: 8), Money(cents: 3, currency: "USD")])
    }

    @Test func `records convert in slices, through snapshots and splits, and feeds see no change`()
        throws
    {
        var (group, log) = (filled(Mills.self, 0..<1_100), ChangeLog())
        group.take(1, noting: log)
        #expect(!group.migrationState.hasReached(1))
        let entry = MigrationCommand.bytes(step: 1, of: Purses<Mills>.declaredSteps)
        let needsRoom = entry.withUnsafeBytes {
            TransactionalMachine<Purses<Mills>>.addsData(encoded: $0)
        }
        #expect(!needsRoom, "a full node must convert its records")
        #expect(try group.restored(by: Currencies.self).packed() == group.packed())
        group = try group.restored(by: Mills.self)
        var upper = group.split(off: try #require(KeyPart(.key, from: Array("7".utf8))))
        group.take(1, noting: log)
        upper.take(1, noting: log)
        #expect(group.migrationState.hasReached(1) && upper.migrationState.hasReached(1))
        #expect(log.bytes.isEmpty && !log.isIncomplete)
        var expected = Records<Int>()
        for number in 0..<1_100 { expected["\(number)"] = number * 10 }
        #expect(group.digest() &+ upper.digest() == expected.digest)
    }

    @Test func `groups at different steps merge at the later one`() {
        var (early, late, whole) = (
            filled(Mills.self), filled(Mills.self, 3..<6), filled(Mills.self, 0..<6)
        )
        late.take(1)
        whole.take(1)
        for (receiver, part) in [(early, late), (late, early)] {
            early = receiver
            early.absorb(part)
            #expect(early.packed() == whole.packed())
        }
    }

    @Test func `another type of record and a missing step are refused by name`() {
        var group = filled(Mills.self)
        func reason(_ edition: (some Edition).Type) -> String {
            do { _ = try group.restored(by: edition) } catch {
                return (error as? ByteReader.Malformed)?.reason ?? ""
            }
            return "it opens"
        }
        #expect(
            reason(Fractions.self).contains("stored as Int, and this program reads them as Double"))
        #expect(reason(Cents.self) == "it opens")
        group.take(1)
        #expect(
            reason(Cents.self).contains("'mills'")
                && reason(DroppedConversion.self).contains("'mills'"))
        #expect(
            Purses.migrationFault(of: { Purses<WrongTarget>() })?.contains("converts to Int")
                == true)
        #expect(Purses.migrationFault(of: { Purses<Currencies>() }) == nil)
    }

    @Test func `a conversion that would store the wrong type is refused before it runs`() {
        var prefilled = Purses<Currencies>()
        prefilled.records["bank"] = Money(currency: "USD")
        #expect(Purses.migrationFault(of: { prefilled })?.contains("\"bank\"") == true)
        #expect(OwnRestore.migrationFault(of: { OwnRestore() })?.contains("restore") == true)
    }
}
