import Foundation
import KraftMachines
import Testing

@testable import KraftSQLite

// Qualified names stand for `@retroactive`, which a type of the same package can't have.
extension KraftBase.GroupTime: KraftSQLite.StandardDatabaseValue {}
extension Foundation.Date: KraftSQLite.StandardDatabaseValue {}
extension Foundation.UUID: KraftSQLite.StandardDatabaseValue {}
extension Foundation.Data: KraftSQLite.StandardDatabaseValue {}

@Suite struct StandardValueTests {
    private func check<Value: DatabaseValueConvertible & Equatable>(
        _ value: Value, isStoredAs stored: DatabaseValue, refusing other: DatabaseValue
    ) throws {
        let store = try Store(SQLiteMachine<Shop>.schema, at: .temporary, cacheSizeBytes: 1 << 20)
        let row = try store.command {
            try $0.row("SELECT ?1, ?1", value, as: (Value, DatabaseValue).self)
        }.get()
        #expect(row?.0 == value && row?.1 == stored)
        #expect(Value(databaseValue: other) == nil && Value(databaseValue: .null) == nil)
    }

    @Test func `times, ids and data have one form each`() throws {
        try check(GroupTime(milliseconds: 7), isStoredAs: .integer(7), refusing: .integer(-1))
        try check(GroupTime.never, isStoredAs: .integer(.max), refusing: .text("7"))
        try check(
            Date(timeIntervalSince1970: -1.5), isStoredAs: .integer(-1_500), refusing: .real(1))
        let id = UUID()
        try check(id, isStoredAs: .text(id.uuidString), refusing: .text("id"))
        try check(Data([0, 1]), isStoredAs: .blob([0, 1]), refusing: .text("data"))
        #expect(Date(timeIntervalSince1970: .nan).databaseValue == .null)
    }
}
