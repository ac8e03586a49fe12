import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

struct OwnershipTests {
    private let scratch = Scratch()
    private let all = KeyPart(allOf: .key)
    private let low: KeyPart
    private let high: KeyPart

    init() throws {
        high = try #require(KeyPart(.key, from: Array("m".utf8)))
        low = KeyPart(allOf: .key).subtracting(high)
    }

    private func confine(_ machine: SQLiteMachine<Console>, to part: KeyPart) {
        machine.confine(to: KeyOwnership(part: part, isEnforced: true))
    }

    private func rows(of machine: SQLiteMachine<Console>) throws -> String {
        try machine.answer("SELECT group_concat(k || '=' || v, ' ') FROM t").get()
    }

    private func reasons(in replies: ReplyBuffer) -> [String] {
        (0..<replies.count).filter(replies.isRefusal).map {
            String(decoding: replies.writer.bytes[replies.reply($0)], as: UTF8.self)
        }
    }

    private func makeStore(_ script: String, keyColumns: [String: String]) throws -> Store {
        try Store(
            Schema(script: script, keyColumns: keyColumns), at: .temporary, cacheSizeBytes: 1 << 20)
    }

    @Test(
        "A command that writes a row of another group is refused with the table's name, and changes nothing",
        arguments: [
            ("INSERT INTO t VALUES ('total', 1) ON CONFLICT DO UPDATE SET v = v + 1", "t"),
            ("REPLACE INTO t VALUES ('c', 1), (CAST('total' AS BLOB), 1)", "t"),
            ("UPDATE t SET k = 'total' WHERE k = 'a'", "t"),
            ("INSERT INTO stamped VALUES ('total', 0)", "stamped"),
        ])
    func foreignWrite(sql: String, table: String) throws {
        // The model can't get around it by catching errors.
        let machine = try scratch.open(Console(ignoresErrors: true))
        _ = try machine.execute(["INSERT INTO t VALUES ('a', 1)"])
        confine(machine, to: low)
        let digest = machine.digest()
        // The first refusal rolls back in the transaction that has made the triggers, and the second in the next one.
        for index in 1...2 {
            let error = #expect(throws: DatabaseError.self) {
                try machine.execute(["INSERT INTO t VALUES ('b', 1)", sql])
            }
            let message = try #require(error).message
            #expect(message.contains(#"table "\#(table)" with the key "total""#))
            #expect(reasons(in: machine.replies(to: [[sql]])) == [message])
            #expect(machine.failure == nil && machine.digest() == digest)
            try machine.persist(checkpoint(index))
        }
        _ = try machine.execute(["INSERT INTO t VALUES ('b', 2)"])
        #expect(try rows(of: machine) == #"text("a=1 b=2")"#)
    }

    @Test func `each refusal of a batch has its own reason`() throws {
        let machine = try scratch.open(Console())
        confine(machine, to: low)
        let replies = machine.replies(to: [
            ["INSERT INTO t VALUES ('total', 1)"], ["no SQL"],
            ["INSERT INTO stamped VALUES ('total', 0)"],
        ])
        let texts = reasons(in: replies)
        try #require(texts.count == 3)
        #expect(texts[0].contains(#"table "t""#))
        #expect(texts[1].contains("syntax error"))
        #expect(texts[2].contains(#"table "stamped""#))
    }

    @Test func `a row of another group is refused if a trigger of the model writes it`() throws {
        let store = try makeStore(
            """
            CREATE TABLE sales (k TEXT PRIMARY KEY) WITHOUT ROWID;
            CREATE TABLE "it's all" (k TEXT PRIMARY KEY) WITHOUT ROWID;
            CREATE TRIGGER summing AFTER INSERT ON sales BEGIN INSERT INTO "it's all" VALUES ('total'); END;
            CREATE TRIGGER skipping AFTER INSERT ON "it's all" BEGIN SELECT RAISE(IGNORE); END;
            """, keyColumns: ["sales": "k", "it's all": "k"])
        let result = try store.command(confinedTo: low) { (db: Database) -> Int in
            try db.execute("INSERT INTO sales VALUES ('a')")
        }
        let error = #expect(throws: DatabaseError.self) { try result.get() }
        #expect(error?.message.contains("it's all") == true)
        #expect(try store.size().keyCount == 0)
    }

    @Test(
        "A group that owns all keys may write any row", arguments: [KeyPart.Placement.key, .hash])
    func oneGroup(placement: KeyPart.Placement) throws {
        let machine = SQLiteMachine(Console())
        confine(machine, to: KeyPart(allOf: placement))
        _ = try machine.execute(["INSERT INTO t VALUES ('a', 1), ('total', 1)"])
        #expect(try rows(of: machine) == #"text("a=1 total=1")"#)
    }

    @Test func `entries before the confinement write any row, and later ones may only delete it`()
        throws
    {
        let machine = try scratch.open(Console())
        machine.confine(to: KeyOwnership(part: low, isEnforced: false))
        _ = try machine.execute(["INSERT INTO t VALUES ('a', 1), ('total', 1)"])
        confine(machine, to: low)
        let replies = machine.replies(to: [
            ["UPDATE t SET v = 2"], ["UPDATE t SET v = 3 WHERE k = 'a'"],
        ])
        #expect((0..<replies.count).map(replies.isRefusal) == [true, false])
        #expect(try rows(of: machine) == #"text("a=3 total=1")"#)
        _ = try machine.execute(["DELETE FROM t WHERE k = 'total'"])
        #expect(try rows(of: machine) == #"text("a=3")"#)
    }

    @Test func `after a merge, a replica that has restarted agrees with one that has not`() throws {
        let running = try scratch.open(Console())
        confine(running, to: low)
        _ = try running.execute(["INSERT INTO t VALUES ('a', 1), ('b', 1)"])
        let restarted = SQLiteMachine(Console())
        try restarted.restore(running.snapshot().pieces())
        for machine in [running, restarted] {
            confine(machine, to: all)
            // In SQLite 3.40 this changes one row, but two if the table has a trigger.
            _ = try machine.execute([
                "UPDATE t SET v = 2 WHERE NOT EXISTS (SELECT 1 FROM t AS o WHERE o.v = 2 AND o.k < t.k)"
            ])
        }
        #expect(running.digest() == restarted.digest())

        confine(running, to: high)
        #expect(throws: DatabaseError.self) { try running.execute(["UPDATE t SET v = 3"]) }
    }

    @Test func `a merge replaces a row that was in the wrong group, and reports both rows`() throws
    {
        let (receiver, giver) = (try scratch.open(Console()), try scratch.open(Console(), "b"))
        _ = try receiver.execute(["INSERT INTO t VALUES ('a', 1), ('total', 1)"])
        _ = try giver.execute(["INSERT INTO t VALUES ('s', 5), ('total', 5), ('z', 0)"])
        confine(receiver, to: low)
        _ = try receiver.execute(["UPDATE t SET v = 2 WHERE k = 'a'"])

        receiver.absorb(giver.split(off: high))
        let discarded = receiver.takeFindings().discarded
        #expect(
            discarded == [
                #""t" ('total', 1), for "t" ('total', 5) of the group that owned its key"#
            ])
        try receiver.persist(checkpoint(1))
        receiver.close()
        #expect(try rows(of: scratch.open(Console())) == #"text("a=2 s=5 total=5 z=0")"#)
    }

    @Test func `each row that is in the way of a merge is reported, whichever index finds it`()
        throws
    {
        let script = """
            CREATE TABLE t (
                k TEXT, name TEXT COLLATE NOCASE, code, PRIMARY KEY (k, name),
                UNIQUE (k, code) ON CONFLICT REPLACE) WITHOUT ROWID;
            CREATE TRIGGER keeping BEFORE DELETE ON t BEGIN SELECT RAISE(ABORT, 'kept'); END;
            """
        let receiver = try makeStore(script, keyColumns: ["t": "k"])
        let giver = try makeStore(script, keyColumns: ["t": "k"])
        try receiver.connection.run(
            script: "INSERT INTO t VALUES ('x', 'p', 1), ('x', 'q', 2), ('x', 'r', 3)")
        try giver.connection.run(script: "INSERT INTO t VALUES ('x', 'P', 2)")
        var reports: [String] = []
        try receiver.absorbRows(from: giver) { old, new in reports.append("\(old) \(new)") }
        #expect(
            reports.sorted() == [
                #""t" ('x', 'p', 1) "t" ('x', 'P', 2)"#, #""t" ('x', 'q', 2) "t" ('x', 'P', 2)"#,
            ])
        let names: [String] = try receiver.connection.database.rows(
            "SELECT name FROM t ORDER BY name", as: String.self)
        #expect(names == ["P", "r"])
    }

    @Test func `a group that gives its last key away reports the first rows that stay behind`()
        throws
    {
        let machine = SQLiteMachine(Console())
        _ = try machine.execute([
            """
            WITH RECURSIVE n(i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 299)
            INSERT INTO t SELECT 'x' || i, zeroblob(5000) FROM n
            """
        ])
        confine(machine, to: KeyPart(noneOf: .key))
        _ = machine.split(off: low)
        let discarded = machine.takeFindings().discarded
        #expect(discarded.count == Store.describedRowLimit + 1 && discarded.last == "and others")
        #expect(discarded.first?.hasPrefix(#""t" ('x100', X'00"#) == true)
        #expect(discarded.allSatisfy { $0.utf8.count < 1_100 })
    }
}
