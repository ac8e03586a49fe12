import KraftMachines
import KraftSQLite
import Testing

/// A command adds a successor to each row of its key, while it walks those rows.
private struct Successors: ShopModel {
    static let schema = "CREATE TABLE t (k TEXT, n INTEGER, PRIMARY KEY (k, n)) WITHOUT ROWID"
    static let keyColumns = ["t": "k"]

    static func key(of call: [String]) -> String { call[0] }
    static func key(of call: [String]) -> String? { call[0] }

    func apply(_ call: [String], at context: ApplyContext, in db: Database) throws -> String {
        try db.execute("INSERT INTO t VALUES (?, 1)", call[0])
        try db.forEachRow("SELECT n FROM t WHERE k = ? AND n < 5", call[0], as: Int.self) {
            try db.execute("INSERT INTO t VALUES (?, ?)", call[0], $0 + 1)
        }
        return try answer(call, in: db)
    }

    func answer(_ call: [String], in db: Database) throws -> String {
        "\(try db.rows("SELECT n FROM t WHERE k = ?", call[0], as: Int.self))"
    }
}

@Suite struct RepeatedLoopTests {
    @Test(arguments: [(7, "[1, 2, 3, 4, 5]"), (8, "[1, 2]")])
    func `a commit walks the rows that its attempt has walked, but old entries replay as they did`(
        format: Int, committed: String
    ) {
        let group = SQLGroup<Successors>()
        group.format = format
        #expect(group.run("a") == "[1, 2]" && group.prepare(1, ["b"]) == "done")
        group.finish(1, "b")
        #expect(group.read("b") == committed)
    }

    @Test func `a command of format 6 walks its own writes`() {
        let group = SQLGroup<Successors>()
        group.format = 6
        #expect(group.run("a") == "[1, 2, 3, 4, 5]")
    }

    @Test func `a commit in a backup walks them too, although it has no group`() {
        let group = SQLGroup<Successors>()
        group.format = 8
        group.prepare(1, ["b"])
        group.state.machine.confine(to: nil)
        group.state.endTransactions { _ in true }
        #expect(group.read("b") == "[1, 2]")
    }
}
