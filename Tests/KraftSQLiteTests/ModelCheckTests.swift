import KraftMachines
import KraftRouting
import Synchronization
import Testing

@testable import KraftSQLite

private struct Varied: SQLiteModel {
    static let schema = """
        CREATE TABLE t (k VARCHAR(36), n, v, PRIMARY KEY (k, n)) WITHOUT ROWID
        """
    @TaskLocal static var keyColumns = ["t": "k"]
    @TaskLocal static var migrations: [SchemaMigration] = []
    static let partitionKey = PartitionKey.wholeKeyspace

    static func key(of sql: String) -> String { "a" }
    func apply(_ sql: String, at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute(sql)
    }
    func answer(_ key: String, in db: Database) throws -> Int { 0 }
}

/// Its keys may be in several groups.
private struct Collated: SQLiteModel {
    static let schema =
        "CREATE TABLE u (k TEXT COLLATE NOCASE, PRIMARY KEY (k COLLATE BINARY)) STRICT"
    static let keyColumns = ["u": "k"]

    static func key(of key: String) -> String { key }
    func apply(_ key: String, at context: ApplyContext, in db: Database) throws -> Int { 0 }
    func answer(_ key: String, in db: Database) throws -> Int { 0 }
}

private func table(_ columns: String) -> String {
    "CREATE TABLE u (k TEXT PRIMARY KEY, \(columns)) STRICT"
}

private func trigger(_ event: String, _ body: String) -> String {
    "CREATE TRIGGER g AFTER \(event) ON t BEGIN \(body); END"
}

struct ModelCheckTests {
    private typealias Machine = SQLiteMachine<Varied>

    private func warnings(_ steps: String..., keys: [String: String] = ["t": "k"]) throws
        -> [String]
    {
        try Varied.$keyColumns.withValue(keys) {
            try warnings(of: steps.enumerated().map { SchemaMigration("s\($0)", sql: $1) })
        }
    }

    private func warnings(of steps: [SchemaMigration]) throws -> [String] {
        try Varied.$migrations.withValue(steps) { try Machine.schemaWarnings() }
    }

    /// Takes the step on a row, and then uses all that it has created.
    private func use(_ sql: String) throws {
        try Varied.$migrations.withValue([SchemaMigration("s", sql: sql)]) {
            let machine = Machine(Varied())
            _ = try machine.execute("INSERT INTO t VALUES ('a', 1, 1)")
            try machine.migrate()
            if sql.contains("TABLE u") { _ = try machine.execute("INSERT INTO u (k) VALUES ('a')") }
            if sql.contains("VIEW w") { _ = try machine.execute("SELECT * FROM w") }
            for sql in [
                "INSERT INTO t (k, n) VALUES ('b', 1)", "UPDATE t SET v = 2", "DELETE FROM t",
            ] {
                _ = try machine.execute(sql)
            }
        }
    }

    private static let failing: [(String, String)] = [
        (table("at TEXT DEFAULT current_timestamp"), "u.at uses CURRENT_TIMESTAMP"),
        (table("at TEXT DEFAULT (datetime('NOW', '+1 day'))"), "context.time"),
        (table("at TEXT DEFAULT (strftime('%s'))"), "u.at uses strftime('%s')"),
        (table("at INT DEFAULT (unixepoch())"), "u.at uses unixepoch()"),
        (table("id TEXT DEFAULT (hex(randomblob(16)))"), "u.id uses randomblob(16)"),
        (table("at TEXT DEFAULT (now())"), "now() of u.at fails"),
        (table("at TEXT, CHECK (at < date('now'))"), "CHECK (at < date('now')) of the table u"),
        (table("n INT DEFAULT 'none'"), "of u.n doesn't fit"),
        (table("n BLOB DEFAULT ''"), "of the type BLOB"),
        (table("n INT, FOREIGN KEY (k, n) REFERENCES t (k, v)"), "u (k, n) REFERENCES t (k, v)"),
        (table("FOREIGN KEY (k) REFERENCES t"), "mismatch"),
        (trigger("UPDATE", "UPDATE t SET v = CURRENT_TIME"), "trigger g on t uses CURRENT_TIME"),
        (trigger("UPDATE OF v", "SELECT new.typo"), "new.typo"),
        (trigger("INSERT", "DELETE FROM gone"), "gone"),
        (trigger("DELETE", "SELECT new.v"), "DELETE on t fails"),
        ("CREATE VIEW w AS SELECT random() FROM t", "view w uses random()"),
        ("CREATE VIEW w AS SELECT date(v, 'localtime') FROM t", "view w uses"),
        ("CREATE VIEW w AS SELECT typo FROM t", "typo"),
        (
            "CREATE VIEW w AS SELECT * FROM gone; CREATE TRIGGER g INSTEAD OF DELETE ON w BEGIN SELECT 1; END",
            "gone"
        ),
        ("ALTER TABLE t ADD COLUMN Note TEXT NOT NULL", "t.Note as NOT NULL"),
        ("ALTER TABLE main.t ADD [x] NOT NULL DEFAULT NULL", "t.x as NOT NULL"),
        ("ALTER TABLE t ADD x AS (v) STORED", "VIRTUAL"),
    ]

    @Test(arguments: failing) func `what fails in use has one warning`(sql: String, words: String)
        throws
    {
        let found = try warnings(sql)
        #expect(found.count == 1 && found[0].contains(words), "\(found)")
        #expect(throws: DatabaseError.self) { try use(sql) }
    }

    @Test(arguments: [
        (trigger("UPDATE OF v, typo", "SELECT 1"), "t.typo"),
        (table("n INT, FOREIGN KEY (k, n) REFERENCES t ON UPDATE SET NULL"), "ON UPDATE SET NULL"),
        (
            table("n INT, FOREIGN KEY (k, n) REFERENCES t ON DELETE SET NULL"),
            "SET NULL of u (k, n)"
        ),
        (table("n INT, FOREIGN KEY (k, n) REFERENCES t ON DELETE SET DEFAULT"), "CASCADE"),
        ("CREATE INDEX i ON t (k) WHERE length(json_array(v)) > 5", "index i puts t.v into JSON"),
    ])
    func `a fault is refused, unless a group has it already`(sql: String, words: String) throws {
        let error = #expect(throws: DatabaseError.self) { try warnings(sql) }
        #expect(error?.message.contains(words) == true, "\(error?.message ?? "")")
        let steps = [
            SchemaMigration("fault", sql: sql), SchemaMigration("next", sql: "ALTER TABLE t ADD x"),
        ]
        try Varied.$migrations.withValue(steps) {
            let faults: [String] = try Machine.check(folders: []).faults
            #expect(faults.count == 1)
            let machine = Machine(Varied())
            let refused = machine.rehearse(upTo: 2, sparing: [], isInKeyspace: true)
            #expect(refused.step == 0 && refused.failure?.contains(words) == true)
            #expect(machine.migrate(to: 1, sparing: []).step == 1)
            #expect(machine.rehearse(upTo: 2, sparing: [], isInKeyspace: true).step == 2)
        }
    }

    @Test(arguments: [
        ("CREATE TABLE u (id TEXT, k TEXT, PRIMARY KEY (id, k)) STRICT", "not to u.k"),
        ("DROP TABLE t; CREATE TABLE t (id TEXT PRIMARY KEY, k TEXT) STRICT", "not to t.k"),
    ])
    func `what does something else than it seems has one warning`(sql: String, words: String) throws
    {
        let found = try warnings(sql)
        #expect(found.count == 1 && found[0].contains(words), "\(found)")
    }

    @Test(
        arguments: [
            table(
                "a INT DEFAULT '1', b TEXT DEFAULT 1, c REAL DEFAULT -1, d TEXT DEFAULT word, e INT DEFAULT true"
            ),
            table(
                "a TEXT DEFAULT 'now', b TEXT DEFAULT 'random()', c TEXT DEFAULT (date(0, 'unixepoch'))"
            ),
            table("current_date TEXT, now TEXT COLLATE NOCASE CHECK (date(\"now\") > date(now))"),
            table("n INT DEFAULT 1, FOREIGN KEY (k, n) REFERENCES T ON DELETE CASCADE"),
            table("n INT") + "; ALTER TABLE u ADD x INT NOT NULL ON CONFLICT IGNORE",
            "CREATE TABLE changes (k TEXT NOT NULL PRIMARY KEY, at DATETIME(6)); "
                + trigger("INSERT", "INSERT INTO changes (k) VALUES (new.k)"),
            "CREATE VIEW w AS SELECT k, value FROM t, json_each(v); CREATE TRIGGER g INSTEAD OF UPDATE OF Value ON w BEGIN SELECT new.k; END",
            "CREATE INDEX i ON t (json_array(v)) WHERE v ->> 'a' OR json_array(json(v)) > '['",
            "ALTER TABLE t ADD x NOT NULL DEFAULT 0; ALTER TABLE t ADD y CHECK (k IS NOT NULL)",
            "ALTER TABLE t ADD x AS (n) NOT NULL; " + trigger("INSERT", "SELECT new.x"),
        ] as [String])
    func `what works has no warning`(sql: String) throws {
        #expect(try warnings(sql) == [])
        try use(sql)
    }

    @Test func `the first schema is judged too`() throws {
        #expect(try SQLiteMachine<Shelves>.schemaWarnings() == [])
        #expect(try SQLiteMachine<Console>.schemaWarnings().count == 1)
        try SQLiteMachine<Console>.checkSchema()
    }

    @Test func `a collated key is a fault, unless all keys stay in one group`() throws {
        let faults: [String] = try SQLiteMachine<Collated>.check(folders: []).faults
        #expect(faults.count == 1 && faults[0].contains("u.k has the collation NOCASE"))
        #expect(try warnings(Collated.schema) == [])
    }

    @Test func `no command adds a row under a key beyond the limits`() {
        let group = ShopGroup.filled(format: 8)
        #expect(group.run("", "INSERT INTO t VALUES ('', 1)") == "")
        group.format = 9
        #expect(group.run("", "UPDATE t SET v = 2 WHERE k = ''") == "")
        #expect(group.read("", "SELECT v FROM t WHERE k = ''") == "2")
        #expect(group.run("", "DELETE FROM t WHERE k = ''") == "")
        #expect(group.run("", "INSERT INTO t VALUES ('', 1)").contains("a key of 0 bytes"))
        #expect(group.read("", "SELECT v FROM t WHERE k = ''") == "")
    }

    @Test func `a later step ends a warning or a fault`() throws {
        #expect(try warnings(trigger("UPDATE OF typo", "SELECT 1"), "DROP TRIGGER g") == [])
        #expect(try warnings(trigger("INSERT", "SELECT random()"), "DROP TRIGGER g") == [])
        let wrong = SchemaMigration("x") { try $0.execute("ALTER TABLE t ADD x NOT NULL") }
        let right = SchemaMigration("y", sql: "ALTER TABLE t ADD x NOT NULL DEFAULT 0")
        #expect(try warnings(of: [wrong]).count == 1)
        #expect(try warnings(of: [wrong, right.replacing("x")]) == [])
    }

    @Test func `keyColumns may name the tables that steps add, and no others`() throws {
        let added = "CREATE TABLE IF NOT EXISTS u (id TEXT, k TEXT, PRIMARY KEY (id, k)) STRICT"
        let wrong = #expect(throws: DatabaseError.self) {
            try warnings(added, keys: ["t": "k", "u": "k"])
        }
        #expect(wrong?.message.contains("PRIMARY KEY (k, id)") == true)
        let unknown = #expect(throws: DatabaseError.self) {
            try warnings(added, keys: ["t": "k", "x": "k"])
        }
        #expect(unknown?.message.contains("names x, which is no table") == true)
        #expect(
            try warnings(
                added, "ALTER TABLE u RENAME TO x", keys: ["t": "k", "u": "id", "x": "id"]) == [])
        #expect(try warnings("ALTER TABLE t RENAME k TO tenant") == [])
        #expect(try warnings("\u{FEFF}" + table("v ANY"), keys: ["t": "k", "u": "k"]) == [])
    }

    @Test func `steps that a folder has taken run once, and later ones are checked`() throws {
        let runs = Mutex(0)
        let scratch = Scratch()
        let steps = (0..<10).map { SchemaMigration("s\($0)") { _ in runs.withLock { $0 += 1 } } }
        let folders = try [scratch.folder("empty"), scratch.folder()]
        try Varied.$migrations.withValue(steps) {
            let machine = try scratch.open(Varied())
            try machine.migrate()
            try machine.persist(checkpoint(1))
            machine.close()
            runs.withLock { $0 = 0 }
            try Machine.check(folders: folders)
            #expect(try scratch.open(Varied()).migrationState.step == 10)
            #expect(runs.withLock { $0 } == 10)
        }
        let seed = SchemaMigration("seed", sql: "INSERT INTO t VALUES ('a', 1, 1)")
        _ = Varied.$migrations.withValue(steps + [seed]) {
            #expect(throws: DatabaseError.self) { try Machine.check(folders: folders) }
        }
    }

    @Test func `a folder that has finished gives the warnings that the steps give`() throws {
        let scratch = Scratch()
        let sql = """
            ALTER TABLE t ADD plan TEXT NOT NULL;
            CREATE TABLE u (k TEXT PRIMARY KEY, at DEFAULT CURRENT_TIMESTAMP) WITHOUT ROWID
            """
        try Varied.$migrations.withValue([SchemaMigration("both", sql: sql)]) {
            let machine = try scratch.open(Varied())
            try machine.migrate()
            try machine.persist(checkpoint(1))
            let warnings = try Machine.check(folders: [scratch.folder()]).warnings
            #expect(try warnings.count == 2 && warnings == Machine.schemaWarnings())
        }
    }
}
