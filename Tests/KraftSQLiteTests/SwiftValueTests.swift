import Foundation
import KraftMachines
import KraftSeeds
import Testing

@testable import KraftSQLite

/// A program's own form for a type that Kraft would store otherwise.
extension Swift.UInt16: KraftSQLite.DatabaseValueConvertible {
    public var databaseValue: DatabaseValue { .text("#\(self)") }
    public init?(databaseValue: DatabaseValue) {
        self.init(String(databaseValue: databaseValue)?.dropFirst() ?? "")
    }
}

@Suite struct SwiftValueTests {
    private enum Priority: String, Decodable { case low, high }
    private struct Ticket: Decodable, Equatable {
        var id: UUID, priority: Priority, opened: Date, due: GroupTime?, scan: Data?, count: Int32
    }

    private let store: Store

    init() throws {
        store = try Store(SQLiteMachine<Shop>.schema, at: .temporary, cacheSizeBytes: 1 << 20)
    }

    private func run<Value>(_ body: (Database) throws -> Value) throws -> Value {
        try store.command(body).get()
    }

    private func message<Value>(_ body: (Database) throws -> Value) -> String {
        do { return "nothing was refused: \(try run(body))" } catch { return "\(error)" }
    }

    private func check<Value: Decodable & Equatable & Sendable>(
        _ value: Value, isStoredAs stored: DatabaseValue, refusing other: DatabaseValue
    ) throws {
        #expect(try run { try $0.row("SELECT ? IS ?", value, stored, as: Bool.self) ?? false })
        #expect(try run { try $0.rows("SELECT ?", stored, as: Value.self) } == [value])
        #expect(
            message { try $0.row("SELECT ? AS x", other, as: Value.self) }.hasPrefix("column x"))
    }

    @Test func `each type has one form, and a program's own conformance comes first`() throws {
        let seven = DatabaseValue.text("1970-01-01 00:00:00.007")
        try check(GroupTime(milliseconds: 7), isStoredAs: seven, refusing: .text("1969-12-31"))
        try check(GroupTime.never, isStoredAs: .text("9999-12-31 23:59:59.999"), refusing: .null)
        try check(
            Date(timeIntervalSince1970: -1.5), isStoredAs: .text("1969-12-31 23:59:58.500"),
            refusing: .integer(1))
        let id = UUID()
        try check(id, isStoredAs: .text(id.uuidString), refusing: .text("id"))
        try check(UUID?.some(id), isStoredAs: .text(id.uuidString), refusing: .integer(1))
        try check(UUID?.none, isStoredAs: .null, refusing: .integer(1))
        try check(Int?.none, isStoredAs: .null, refusing: .text("1"))
        try check(Int?.some(1), isStoredAs: .integer(1), refusing: .text("1"))
        try check(Data([0, 1]), isStoredAs: .blob([0, 1]), refusing: .text("data"))
        try check(Data(), isStoredAs: .blob([]), refusing: .null)
        try check(Priority.high, isStoredAs: .text("high"), refusing: .text("higher"))
        try check(UInt8(7), isStoredAs: .integer(7), refusing: .integer(256))
        try check(Float(0.5), isStoredAs: .real(0.5), refusing: .real(1e300))
        try check(UInt16(7), isStoredAs: .text("#7"), refusing: .integer(7))
    }

    @Test func `SQLite's functions agree about drawn times`() throws {
        var random = SeededRandom(seed: 1)
        for _ in 0..<300 {
            let seconds: Int = random.number(in: -11_000_000_000...253_000_000_000)
            let date = Date(timeIntervalSince1970: Double(seconds) + 0.25)
            let sql = """
                SELECT unixepoch(?1), strftime('%Y-%m-%dT%H:%M:%fZ', ?1), datetime(?1, '+1 day')
                """
            let row = try run { try $0.row(sql, date, as: (Int, Date, Date).self) }
            #expect(row?.0 == seconds && row?.1 == date && row?.2 == date + 86_399.75, "\(seconds)")
        }
        for text in [
            "2027-02-30", "2027-01-05 24:00", "2027-1-5", "2027-01-05 10:00:00+01:00", "ü",
        ] {
            #expect(Timestamp(text: text)?.text == nil, "\(text)")
        }
        #expect(Timestamp(text: "0000-01-01")?.text == "0000-01-01 00:00:00.000")
    }

    @Test func `rows decode by the names of their columns`() throws {
        let ticket = Ticket(
            id: UUID(), priority: .low, opened: Date(timeIntervalSince1970: 60), due: nil,
            scan: Data([1]), count: 3)
        let sql = """
            SELECT ? AS count, ? AS opened, ? AS due, ? AS scan, 'low' AS priority, 1 AS unused, column1 AS id
            FROM (VALUES (?), ('none')) WHERE id IN ?
            """
        var seen: [Ticket] = []
        try run {
            try $0.forEachRow(
                sql, 3, ticket.opened, nil, ticket.scan, ticket.id, DatabaseList([ticket.id]),
                as: Ticket.self
            ) { seen.append($0) }
        }
        #expect(seen == [ticket])
    }

    @Test func `a mistake names its column or type`() {
        struct Named: Decodable { var name: String? }
        struct Nested: Decodable { var tags: [String] }
        let messages: [String: String] = [
            "has nmae": message { try $0.row("SELECT 1 AS nmae", as: Named.self) },
            "has name, name": message { try $0.row("SELECT 1 AS name, 2 AS name", as: Named.self) },
            "column tags": message { try $0.row("SELECT '[]' AS tags", as: Nested.self) },
            "1 types for 2": message { try $0.row("SELECT 1, 2", as: Date.self) },
            "DatabaseList": message { try $0.execute("SELECT 1 IN (?)", ["a"]) },
            "Named can't": message { try $0.execute("SELECT ?", Named()) },
            "too large": message { try $0.execute("SELECT ?", UInt64.max) },
            "9999": message { try $0.execute("SELECT ?", Date(timeIntervalSince1970: .nan)) },
        ]
        for (words, message) in messages { #expect(message.contains(words), "\(message)") }
    }
}
