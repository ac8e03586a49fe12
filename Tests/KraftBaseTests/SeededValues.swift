import Foundation
import KraftBase

/// Makes `Codable` values of many shapes from a seed. `ReleasedBytesTests` pins their bytes, so
/// nothing here may change. It uses only public declarations, and compiles with earlier releases.
struct SeededValues {
    enum Status: String, Codable { case open, closed }

    struct Record: Codable, BinaryCodable, Hashable {
        var id: UUID, created: Date, name: String, note: String?, limit: Int?, parent: UUID?
        var status: Status, isActive: Bool, aNameOfMoreThanFifteenBytes: Int, photo: Data
        var tags: [String]
    }

    struct Numbers: Codable, BinaryCodable, Hashable {
        var a: Int8, b: Int16, c: Int32, d: Int64, e: Int128, f: UInt8, g: UInt16, h: UInt32
        var i: UInt64, j: UInt128, k: UInt, l: Float, m: Double?
    }

    struct Lists: Codable, BinaryCodable, Hashable {
        var bytes: [UInt8], small: [Int16], wide: [Int128], flags: [Bool], reals: [Double]
        var gaps: [Int?], rows: [[Int]?], ids: Set<UUID>, files: [String: Data]
    }

    /// Its field names are data, and may be more than get numbers.
    struct Table: Codable, BinaryCodable, Hashable {
        var cells: [String: Int]
    }

    indirect enum Command: Codable, BinaryCodable, Hashable {
        case clear
        case deposit(account: String, amount: Int)
        case put(Record, ifAbsent: Bool?)
        case measure(Numbers, Lists)
        case compare(Table, Table)
        case batch([Command])
    }

    var seed: UInt64

    mutating func next() -> UInt64 {
        seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return seed ^ seed >> 33
    }

    mutating func below(_ limit: Int) -> Int { Int(next() % UInt64(limit)) }
    mutating func flag() -> Bool { below(2) == 0 }
    mutating func real() -> Double { Double(integer() as Int32) / 8 }
    mutating func data() -> Data { Data(list(below: 30) { UInt8($0.below(256)) }) }

    mutating func integer<Number: FixedWidthInteger>() -> Number {
        let bits: UInt128 = UInt128(next()) << 64 | UInt128(next())
        return Number(truncatingIfNeeded: bits) >> below(Number.bitWidth)
    }

    mutating func list<Element>(below limit: Int = 4, _ make: (inout Self) -> Element) -> [Element]
    {
        (0..<below(limit)).map { _ in make(&self) }
    }

    mutating func text() -> String {
        let letters: [String] = ["a", "b", "K", "\0", "\u{212A}", "\u{E9}", "e\u{301}", "👋"]
        let count: Int = below(4) == 0 ? letters.count : 4
        return list(below: flag() ? 3 : 27) { letters[$0.below(count)] }.joined()
    }

    mutating func uuid() -> UUID {
        withUnsafeBytes(of: (next().littleEndian, next().littleEndian)) {
            UUID(uuid: $0.load(as: uuid_t.self))
        }
    }

    mutating func record() -> Record {
        Record(
            id: uuid(), created: Date(timeIntervalSinceReferenceDate: real()), name: text(),
            note: flag() ? text() : nil, limit: flag() ? below(999) : nil,
            parent: flag() ? uuid() : nil, status: flag() ? .open : .closed, isActive: flag(),
            aNameOfMoreThanFifteenBytes: integer(), photo: data(), tags: list { $0.text() })
    }

    mutating func numbers() -> Numbers {
        Numbers(
            a: integer(), b: integer(), c: integer(), d: integer(), e: integer(), f: integer(),
            g: integer(), h: integer(), i: integer(), j: integer(), k: integer(), l: Float(real()),
            m: flag() ? real() : nil)
    }

    mutating func lists() -> Lists {
        let gaps: [Int?] = list { $0.flag() ? $0.below(99) : nil }
        let rows: [[Int]?] = list { $0.flag() ? [$0.below(99), -1] : nil }
        let files: [(String, Data)] = list { ($0.text(), $0.data()) }
        return Lists(
            bytes: Array(data()), small: list { $0.integer() }, wide: list { $0.integer() },
            flags: list { $0.flag() }, reals: list { $0.real() }, gaps: gaps, rows: rows,
            ids: Set(list { $0.uuid() }), files: Dictionary(files) { first, _ in first })
    }

    mutating func table() -> Table {
        let cells: [(String, Int)] = list(below: flag() ? 6 : 150) { ($0.text(), $0.below(99)) }
        return Table(cells: Dictionary(cells) { first, _ in first })
    }

    mutating func command() -> Command {
        switch below(6) {
        case 0: .clear
        case 1: .deposit(account: text(), amount: integer())
        case 2: .put(record(), ifAbsent: flag() ? flag() : nil)
        case 3: .measure(numbers(), lists())
        case 4: .compare(table(), table())
        default: .batch(list { $0.command() })
        }
    }

    /// A hash of the bytes of 200 values.
    static func hash<Value: BinaryCodable>(of make: (inout Self) -> Value) -> UInt64 {
        var (values, writer) = (Self(seed: 1), ByteWriter())
        for _ in 0..<200 { make(&values).encode(into: &writer) }
        return writer.bytes.reduce(1) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
    }
}

extension SeededValues.Table {
    struct Key: CodingKey {
        var stringValue: String
        var intValue: Int? { nil }
        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: Key.self)
        cells = [:]
        for key in fields.allKeys.reversed() {
            cells[key.stringValue] = try fields.decode(Int.self, forKey: key)
        }
    }

    func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: Key.self)
        for name in cells.keys.sorted(by: { $0.utf8.lexicographicallyPrecedes($1.utf8) }) {
            try fields.encode(cells[name], forKey: Key(stringValue: name))
        }
    }
}
