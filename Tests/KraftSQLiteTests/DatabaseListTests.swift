import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

@Suite struct DatabaseListTests {
    private func withDatabase(_ body: (Database) throws -> Void) throws {
        let store = try Store(SQLiteMachine<Shop>.schema, at: .temporary, cacheSizeBytes: 1 << 20)
        try store.command { db in
            try db.execute("INSERT INTO t VALUES ('a', 1), ('b', 2), ('7', 3)")
            try body(db)
        }.get()
    }

    @Test func `one statement takes lists of any length`() throws {
        try withDatabase { db in
            var preparedCount: Int = 0
            db.connection.restrictions.observer = { _ in preparedCount += 1 }
            let sql: String = "SELECT v FROM t WHERE v < ? AND k in ? AND v NOT IN ?3 ORDER BY v"
            func values(_ keys: [String], without: [Int] = []) throws -> [Int] {
                try db.rows(sql, 9, DatabaseList(keys), DatabaseList(without), as: Int.self)
            }
            #expect(try values([]) == [])
            #expect(try values(["b", "a", "b"]) == [1, 2])
            #expect(try values(["a", "b"], without: [1]) == [2])
            let ofMany: [Int] = try values((0..<10_000).map { "\($0)" })
            #expect(ofMany == [3])
            #expect(preparedCount == 1 && db.connection.lists.isEmpty)
        }
    }

    @Test func `values keep their types and bytes`() throws {
        let values: [DatabaseValue] = [
            .text(""), .text("a\0b"), .blob([]), .blob([0, 255]), .integer(.min), .real(0.1),
        ]
        try withDatabase { db in
            for (index, value) in values.enumerated() {
                let found = try db.row(
                    "SELECT ?1 IN ?2, ?1 IN ?3", value, DatabaseList(values),
                    DatabaseList(values[..<index] + values[(index + 1)...]), as: (Bool, Bool).self)
                #expect(found?.0 == true && found?.1 == false, "\(value)")
            }
        }
    }

    @Test func `a loop over a list may run the same statement with another`() throws {
        try withDatabase { db in
            let sql: String = "SELECT k FROM t WHERE k IN ?"
            var found: [String] = []
            try db.forEachRow(sql, DatabaseList(["a", "b"]), as: String.self) { key in
                found += try [key] + db.rows(sql, DatabaseList([7]), as: String.self)
            }
            #expect(found == ["a", "7", "b", "7"])
        }
    }

    @Test func `a misused list throws the same, whether or not the statement is cached`() throws {
        let list = DatabaseList(["a"])
        try withDatabase { db in
            func error(_ sql: String, _ argument: any DatabaseValueConvertible) -> String {
                #expect(throws: DatabaseError.self) { try db.execute(sql, argument) }?.message ?? ""
            }
            for sql in ["SELECT 1 IN (?)", "SELECT ?", "SELECT ?1 IN ?1"] {
                for _ in 0..<2 { #expect(error(sql, list).contains("without parentheses")) }
            }
            let first: String = error("SELECT 1 IN ?", "a")
            try db.execute("SELECT 1 IN ?", list)
            #expect(error("SELECT 1 IN ?", "a") == first && first.contains("syntax error"))
            let long = DatabaseList(0...DatabaseList.countLimit)
            #expect(error("SELECT 1 IN ?", long).contains("at most 100000"))
        }
    }

    @Test func `the values of a list are named keys`() {
        let group: ShopGroup = .filled()
        let sql: String = "SELECT v FROM t WHERE k IN ?"
        _ = group.split(off: "p")
        group.prepare(1, ["c", "SELECT 1"])
        #expect(group.run("a", sql, "[a,b]") == "1 2" && group.run("a", sql, "[a,c]") == "locked")
        #expect(group.run("a", sql, "[a,p]").contains(#""p", which another group owns"#))
    }
}
