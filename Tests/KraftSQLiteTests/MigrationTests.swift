import Foundation
import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftSQLite

private enum Chosen: SchemaHistory {
    @TaskLocal static var steps: [SchemaMigration] = []
}

@Suite struct MigrationTests {
    private typealias Machine = SQLiteMachine<Notes<Second>>
    private let scratch = Scratch()

    private func machine(_ rows: String, at step: String? = nil) throws -> Machine {
        let machine = Machine(Notes())
        _ = try machine.execute(["", "INSERT INTO t VALUES \(rows)"])
        if let step { try machine.migrate(to: step) }
        return machine
    }

    @Test
    func `a step that fails on the rows changes nothing, and is taken once they are corrected`()
        throws
    {
        let machine = try machine("('a', 1), ('b', -1)")
        let error = #expect(throws: DatabaseError.self) { try machine.migrate() }
        #expect(
            error?.message.hasPrefix("the migration 'positive' fails: CHECK constraint failed")
                == true)
        #expect(try machine.answer(nil).get() == "a=2 b=-2")
        #expect(try machine.execute(["b", "UPDATE t SET w = 5 WHERE k = 'b'"]) == 1)
        let digest = machine.digest()
        #expect(machine.rehearse(upTo: 2, sparing: [[97]], isInKeyspace: true).step == 2)
        #expect(machine.digest() == digest && machine.migrationState.step == 1)
        try machine.migrate()
        #expect(try machine.execute(["c", "INSERT INTO t VALUES ('c', 1, 1)"]) == 2)
    }

    @Test(arguments: [
        ("CREATE TABLE u (k TEXT)", "needs a primary key"),
        ("INSERT INTO t VALUES ('all', 0)", "every group"),
        ("CREATE UNIQUE INDEX i ON t (v)", "must include"),
        ("ALTER TABLE t RENAME TO kraft_t", "reserved"),
        ("DROP TABLE kraft_checkpoint", "reserved"),
        ("ALTER TABLE kraft_waiting ADD x", "reserved"),
        ("COMMIT", "begins and ends"), ("CREATE TEMP TABLE u (k)", "none temporary"),
        ("ALTER TABLE t DROP x", "no such"),
    ])
    func `a wrong step is refused with the reason`(sql: String, reason: String) {
        Chosen.$steps.withValue([SchemaMigration("wrong", sql: sql)]) {
            let error = #expect(throws: DatabaseError.self) {
                try SQLiteMachine<Notes<Chosen>>.checkSchema()
            }
            #expect(error?.message.contains(reason) == true, "\(error?.message ?? "")")
        }
    }

    @Test(arguments: [
        "ALTER TABLE t ADD x AS (json_extract(v, '$.x'))", "ALTER TABLE t ADD x TEXT DEFAULT true",
    ])
    func `a step fails if it leaves rows that can't be copied`(sql: String) throws {
        // Later versions of SQLite give `true` the type of its column, so such rows can be copied.
        let plain = try Connection(path: "")
        try plain.run(script: "CREATE TABLE t (v); INSERT INTO t VALUES ('{}'); \(sql)")
        let type: String? = try plain.database.row("SELECT typeof(x) FROM t", as: String.self)
        if type == "text" { return }
        try Chosen.$steps.withValue([SchemaMigration("wrong", sql: sql)]) {
            try SQLiteMachine<Notes<Chosen>>.checkSchema()
            let machine = SQLiteMachine(Notes<Chosen>())
            _ = try machine.execute(["a", "INSERT INTO t VALUES ('a', '{}'), ('b', '')"])
            #expect(throws: DatabaseError.self) { try machine.migrate() }
            #expect(machine.failure == nil && machine.migrationState.step == 0)
        }
    }

    @Test func `a failure names its key among thousands, and then the next one`() throws {
        let machine = try machine(
            (0..<3_000).map { "('k\($0)', \($0 == 2_345 ? -1 : 1))" }.joined(separator: ","))
        func failure() -> String {
            machine.rehearse(upTo: 2, sparing: [], isInKeyspace: true).failure ?? ""
        }
        #expect(failure().hasSuffix(#"the key "k2345""#))
        _ = try machine.execute(["", "UPDATE t SET v = -v WHERE k IN ('k2345', 'k1')"])
        #expect(failure().hasSuffix(#"the key "k1""#))
    }

    @Test(arguments: [true, false], [true, false])
    func `from format 6 on, a step may not give rows other keys`(isAudited: Bool, isCode: Bool)
        throws
    {
        let sql = "UPDATE t SET k = lower(k)"
        let step =
            isCode
            ? SchemaMigration("low") { try $0.execute(sql) } : SchemaMigration("low", sql: sql)
        try Chosen.$steps.withValue([step]) {
            let machine = SQLiteMachine(Notes<Chosen>())
            machine.confine(
                to: KeyOwnership(
                    part: KeyPart(allOf: .key), isEnforced: true,
                    auditLevel: isAudited ? .writes : .off)
            )
            _ = try machine.execute(["a", "INSERT INTO t VALUES ('a', 1), ('B', 1)"])
            let failure = machine.migrate(to: 1, sparing: []).failure
            #expect(isAudited ? failure?.contains("stay with their key") == true : failure == nil)
            _ = try machine.execute(["B", "DELETE FROM t WHERE k = 'B'"])
            #expect(machine.migrate(to: 1, sparing: []).step == 1)
        }
    }

    @Test func `a replacement brings groups and waiting keys that have parted to one schema`()
        throws
    {
        let steps =
            Second.steps + [
                SchemaMigration("next", sql: "UPDATE t SET w = w + 1"),
                SchemaMigration("any", sql: "ALTER TABLE t ADD x DEFAULT 7").replacing("positive"),
            ]
        try Chosen.$steps.withValue(steps) {
            try SQLiteMachine<Notes<Chosen>>.checkSchema()
            let groups = try [
                ("a", -1, "double"), ("b", 2, "positive"), ("c", 3, "next"), ("d", -4, "double"),
            ]
            .map { key, value, step in
                let machine = SQLiteMachine(Notes<Chosen>())
                _ = try machine.execute([key, "INSERT INTO t VALUES ('\(key)', \(value))"])
                try machine.migrate(to: step)
                return machine
            }
            groups[2].absorb(groups[3])
            #expect(groups[2].migrationState.hasWaitingRows)
            let all = SQLiteMachine(Notes<Chosen>())
            for group in groups.prefix(3) {
                #expect(group.rehearse(upTo: 4, sparing: [], isInKeyspace: true).step == 4)
                #expect(group.migrate(to: 4, sparing: []).failure == nil)
                #expect(try group.execute(["", "UPDATE t SET w = -w"]) == 4)
                let copy = SQLiteMachine(Notes<Chosen>())
                try copy.restore(group.snapshot().pieces())
                all.absorb(copy)
            }
            #expect(try all.answer(nil).get() == "a=1 b=-5 c=-7 d=7")
        }
    }

    @Test(arguments: [("y", "positive", "same tables and columns"), ("x", "gone", "must stay")])
    func `a wrong replacement is refused`(column: String, replaced: String, reason: String) {
        let step = SchemaMigration("any", sql: "ALTER TABLE t ADD \(column)").replacing(replaced)
        Chosen.$steps.withValue(Second.steps + [step]) {
            let error = #expect(throws: DatabaseError.self) {
                try SQLiteMachine<Notes<Chosen>>.checkSchema()
            }
            #expect(error?.message.contains(reason) == true)
        }
    }

    @Test(arguments: ["released", "kept", "format 5"])
    func `a step lets locks drain, and a key that stays locked keeps its schema`(lock: String)
        throws
    {
        let rows = try machine("('a', 1)")
        let ownership = KeyOwnership(
            part: KeyPart(allOf: .key), isEnforced: true,
            auditLevel: lock == "format 5" ? .off : .writes)
        rows.confine(to: ownership)
        var group = TransactionalMachine(rows)
        group.follow(ownership)
        var context = ApplyContext(index: LogIndex(1), time: GroupTime(milliseconds: 1))
        let id = TransactionID(process: 1, number: 1)
        func prepare(_ key: String) throws -> Bool {
            let bytes = try #require(KeyBytes(key))
            var share = Transaction()
            let command = [key, "UPDATE t SET v = 5 WHERE k = '\(key)'"]
            share.add(encoded(command), on: bytes)
            let head = TransactionHead(id: id, primary: bytes, deadline: .never)
            let reply = group.apply(.transaction(.prepare(head, share)), at: context)
            if case .transaction(.done) = reply { return true } else { return false }
        }
        func migrate() {
            var replies = ReplyBuffer()
            MigrationCommand.bytes(step: 1, of: Machine.migrationSteps).withUnsafeBytes {
                [CommittedBatch.Entry(context: context, bytes: $0)].withUnsafeBufferPointer {
                    group.apply(CommittedBatch($0), replies: &replies)
                }
            }
        }
        #expect(try prepare("a"))
        migrate()
        if lock != "format 5" {
            #expect(try group.awaitsLocks && rows.migrationState.step == 0 && !prepare("b"))
        }
        if lock == "kept" {
            context = ApplyContext(index: LogIndex(2), time: GroupTime(milliseconds: 4_000))
            migrate()
        }
        #expect(rows.migrationState.hasWaitingRows == (lock != "released"))
        let keys = [try #require(KeyBytes("a"))]
        _ = group.apply(.transaction(.finish(id, isCommitted: true, keys)), at: context)
        migrate()
        #expect(try rows.answer(nil).get() == "a=10" && !group.awaitsLocks)
    }

    @Test func `rows with row ids keep their order while their key waits`() throws {
        let table = "CREATE TABLE u (k TEXT, n INT, PRIMARY KEY (k, n)) STRICT"
        try Chosen.$steps.withValue(First.steps + [.init("u", sql: table), .init("last", sql: "")])
        {
            let machine = SQLiteMachine(Notes<Chosen>())
            try machine.migrate(to: "u")
            _ = try machine.execute(["a", "INSERT INTO u VALUES ('a', 2), ('a', 3), ('a', 1)"])
            for locked: [[UInt8]] in [[[97]], []] {
                #expect(machine.migrate(to: 3, sparing: locked).failure == nil)
                _ = try machine.execute([
                    "a", "REPLACE INTO t SELECT k, group_concat(n) FROM u NOT INDEXED",
                ])
                #expect(try machine.answer("a").get() == "a=2,3,1")
            }
        }
    }

    @Test func `a folder whose schema was written with other spacing migrates`() throws {
        let spaced = Schema(
            script: "create table t (k TEXT PRIMARY KEY,\n v /* any */) WITHOUT ROWID",
            keyColumns: ["t": "k"])
        try Store(spaced, at: .folder(StateFolder(path: scratch.folder())), cacheSizeBytes: 1 << 20)
            .commit(checkpoint(1))
        let machine = try scratch.open(Notes<Second>())
        try machine.migrate()
        #expect(machine.migrationState.step == 2 && machine.digest() == Machine(Notes()).digest())
    }

    @Test func `a step may not move rows to keys of another group`() throws {
        try Chosen.$steps.withValue([SchemaMigration("upper", sql: "UPDATE t SET k = upper(k)")]) {
            let machine = SQLiteMachine(Notes<Chosen>())
            machine.confine(
                to: KeyOwnership(part: try #require(KeyPart(.key, from: [97])), isEnforced: true))
            _ = try machine.execute(["a", "INSERT INTO t VALUES ('a', 1)"])
            #expect(
                machine.migrate(to: 1, sparing: []).failure?.contains("another group")
                    == true)
        }
    }

    @Test func `snapshots, splits and merges work between steps, in both directions`() throws {
        let (old, new) = (
            try machine("('a', 1)"), try machine("('b', 2), ('c', 3)", at: "positive")
        )
        let copy = Machine(Notes())
        for source in [new, old] {
            try copy.restore(source.snapshot().pieces())
            #expect(
                copy.digest() == source.digest() && copy.migrationState == source.migrationState)
        }
        old.absorb(new.split(off: KeyPart(only: [[98]])))
        new.absorb(copy)
        #expect(try old.answer(nil).get() == "a=2 b=4" && new.answer(nil).get() == "a=2 c=6")
        #expect(old.migrationState.hasReached(2) && new.migrationState.hasReached(2))
    }

    @Test(arguments: [true, false])
    func `keys on which a step fails serve after a merge, and migrate once they are corrected`(
        isReceiver: Bool
    ) throws {
        let (stuck, done) = (
            try machine("('a', -1)", at: "double"), try machine("('b', 2)", at: "positive")
        )
        let merged = isReceiver ? stuck : done
        merged.absorb(isReceiver ? done : stuck)
        #expect(try merged.answer("a").get() == "a=-2" && merged.answer("b").get() == "b=4")
        #expect(throws: KraftError.self) { try merged.answer(nil).get() }
        #expect(merged.migrate(to: 2, sparing: []).failure?.contains("CHECK") == true)
        let copy = Machine(Notes())
        try copy.restore(merged.snapshot().pieces())
        #expect(try copy.execute(["a", "UPDATE t SET w = 7 WHERE k = 'a'"]) == 1)
        #expect(copy.migrate(to: 2, sparing: []).failure == nil)
        #expect(try copy.answer(nil).get() == "a=7 b=4" && copy.migrationState.hasReached(2))
    }

    @Test func `a crash undoes a step, and a program that is too old leaves a folder alone`() throws
    {
        var machine = try scratch.open(Notes<Second>())
        _ = try machine.execute(["a", "INSERT INTO t VALUES ('a', 1)"])
        try machine.persist(checkpoint(1))
        try machine.migrate()
        machine.close()
        try SQLiteMachine<Notes<First>>.check(folders: [scratch.folder()])
        machine = try scratch.open(Notes<Second>())
        #expect(try machine.answer(nil).get() == "a=1")
        try machine.migrate()
        try machine.persist(checkpoint(2))
        #expect(machine.snapshot().digest() == machine.digest())
        machine.close()
        #expect(throws: DatabaseError.self) {
            try SQLiteMachine<Notes<First>>.check(folders: [scratch.folder()])
        }
        #expect(throws: DatabaseError.self) { try scratch.open(Notes<First>()) }
        #expect(try scratch.open(Notes<Second>()).answer(nil).get() == "a=2")
    }

    @Test(arguments: [true, false]) func `a file shrinks after its rows have left`(
        isOfEarlierRelease: Bool
    ) throws {
        let path = try scratch.folder() + "/state.sqlite"
        if isOfEarlierRelease {
            try Connection(path: path).run(script: "PRAGMA journal_mode = WAL")
        }
        let store = try Store(
            Machine.schema, at: .folder(StateFolder(path: scratch.folder())),
            cacheSizeBytes: 1 << 20)
        try store.db.execute("INSERT INTO t VALUES ('a', zeroblob(8000000)), ('b', 1)")
        try store.commit(checkpoint(1))
        let mode: Int? = try store.db.row("PRAGMA auto_vacuum", as: Int.self)
        #expect(mode == (isOfEarlierRelease ? 0 : 2))
        try store.db.execute("DELETE FROM t WHERE k = 'a'")
        #expect(try store.hasSpareRoom())
        try store.commit(checkpoint(2))
        #expect(
            try #require(FileManager.default.contents(atPath: path)).count < 100_000
                && !store.hasSpareRoom())
        #expect(try store.db.rows("SELECT k FROM t", as: String.self) == ["b"])
    }
}
