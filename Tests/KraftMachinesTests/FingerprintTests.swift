import KraftRouting
import RaftCore
import Testing

@testable import KraftMachines

/// A later program compares its state with the fingerprint of an earlier one.
@Suite struct FingerprintTests {
    private struct Old: Codable, BinaryCodable, Hashable { var a: Int8, b: String }
    private struct New: Codable, BinaryCodable, Hashable { var note: String?, b: String, a: Int }

    private struct Versioned<Number: FixedWidthInteger & Sendable>: BinaryCodable {
        var number: Number
        init(_ number: Number) { self.number = number }
        init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            number =
                try reader.read(UInt8.self) == 8 ? Number(reader.read(Int8.self)) : reader.read()
        }
        func encode(into writer: inout ByteWriter) {
            writer.write(UInt8(Number.bitWidth))
            writer.write(number)
        }
    }

    private struct Table<Value: BinaryCodable>: RecordStateMachine {
        var records = Records<Value>()
        init(_ values: [Value]) {
            for (key, value) in values.enumerated() { records["\(key)"] = value }
        }
        static func key(of command: Int) -> String { "\(command)" }
        func apply(_ command: Int, at context: ApplyContext) -> Bool { true }
        func answer(_ key: String) -> Value? { records[key] }
    }

    private struct Whole<Value: Codable & Sendable>: StateMachine, Codable, BinaryCodable {
        var value: Value
        func apply(_ command: Int, at context: ApplyContext) -> Bool { true }
        func answer(_ query: Void) -> Value { value }
    }

    private struct Bag: StateMachine {
        var numbers: [Int], salt = 0
        func apply(_ command: Int, at context: ApplyContext) -> Bool { true }
        func answer(_ query: Void) -> [Int] { numbers }
        func snapshot() -> EncodedSnapshot<[Int]> { EncodedSnapshot(numbers) }
        mutating func restore(from pieces: inout SnapshotPieces) throws {
            numbers = try pieces.decode()
        }
        func digest() -> UInt64 { UInt64(numbers.reduce(salt, +)) }
    }

    /// Nil if the states can't be compared.
    private func agree(_ old: some StateMachine, _ new: some StateMachine) throws -> Bool? {
        let earlier = try #require(old.fingerprint(comparableTo: nil))
        #expect(earlier.evidence.count <= ReplayFingerprint.evidenceLimitBytes)
        return new.fingerprint(comparableTo: earlier).map { $0.hash == earlier.hash }
    }

    @Test(arguments: [1, 300], [0, 1])
    func allowedChangesOfATypeNeitherRaiseNorHideAnAlarm(length: Int, error: Int) throws {
        let texts = ["ÿ", "ß", "a"].map { String(repeating: $0, count: length) }
        let old = texts.enumerated().map { Old(a: Int8($0), b: $1) }
        let new = texts.enumerated().map { New(note: nil, b: $1, a: $0 + error) }
        #expect(
            try agree(TransactionalMachine(Table(old)), TransactionalMachine(Table(new)))
                == (error == 0))
        #expect(try agree(Table([old]), Table([new])) == (error == 0))
        #expect(try agree(Table([Set(old)]), Table([Set(new)])) == (error == 0))
        #expect(try agree(Whole(value: Set(old)), Whole(value: Set(new))) == (error == 0))
    }

    @Test(arguments: [1, 300])
    func anotherEncodingProvesNothing(count: Int) throws {
        func table<Number>(_ number: Number) -> Table<[Versioned<Number>]> {
            Table([[], Array(repeating: Versioned(number), count: count)])
        }
        #expect(try agree(table(Int8(1)), table(Int16(1))) == nil)
        #expect(try agree(table(Int8(1)), table(Int8(2))) == false)
    }

    @Test func aProgramThatCannotReadTheEarlierValuesDiffers() throws {
        struct Larger: Codable, BinaryCodable { var a = 1, b = "b", points = 0 }
        #expect(try agree(Table([Old(a: 1, b: "b")]), Table([Larger()])) == false)
    }

    @Test func valuesThatChangePlacesAreNoticed() throws {
        #expect(try agree(Table([1, 2]), Table([2, 1])) == false)
        #expect(try agree(Table([1]), Table<Int>([])) == false)
        #expect(
            try agree(Whole(value: ["a": 1, "b": 2]), Whole(value: ["a": 2, "b": 1])) == false)
    }

    @Test func aDigestOrASnapshotAloneRaisesNoAlarm() throws {
        #expect(try agree(Bag(numbers: [1, 2]), Bag(numbers: [1, 2], salt: 1)) == true)
        #expect(try agree(Bag(numbers: [1, 2]), Bag(numbers: [2, 1])) == true)
        #expect(try agree(Bag(numbers: [1, 2]), Bag(numbers: [1, 3])) == false)
    }

    @Test func splitsSnapshotsAndMergesKeepTheFingerprint() {
        let whole = Table((0..<300).map { New(note: nil, b: "b", a: $0) })
        var (rest, restored) = (whole, Table<New>([]))
        let part = rest.split(off: KeyPart(only: (0..<150).map { "\($0 * 2)".keyBytes }))
        let isRestored = restored.unpack(part.packed())
        restored.absorb(rest)
        #expect(
            isRestored
                && restored.fingerprint(comparableTo: nil) == whole.fingerprint(comparableTo: nil))
    }

    /// Logs have these hashes on disk. Change the code, never the expectation.
    @Test func theHashStaysAsItIs() {
        #expect(Table([[Everything()]]).fingerprint(comparableTo: nil)?.hash == 1_842_070_608)
    }
}
