import Foundation
import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

/// Makes 5 MB, which is more than SQLite sorts in memory.
private let texts: String = """
    WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)
    SELECT printf('%01000d', -i) AS text FROM n
    """

@Suite struct ConnectionTests {
    private let scratch = Scratch()

    @Test(arguments: [
        "SELECT count(*) FROM t, json_each(v)", "SELECT count(*) FROM t, json_tree(v)",
        "SELECT count(*) FROM t, jsonb_each(v)", "SELECT date('2024-02-29', '+1 year')",
        "SELECT random()", "SELECT count(*) FROM pragma_table_list", "DELETE FROM t",
        "SELECT count(*) FROM pragma_page_size", "SELECT count(*) FROM dbstat",
    ])
    func `a report's connection answers as the machine's does`(sql: String) throws {
        let machine = try scratch.open(Console())
        _ = try machine.execute(["INSERT INTO t VALUES ('a', '[1, 2]')"])
        try machine.persist(checkpoint(1))
        let report = try #require(machine.detach(query: sql) { false })
        let (reported, answered) = (report() as? SQLiteAnswer<String>, machine.answer(sql))
        #expect((try? reported?.get()) == (try? answered.get()))
        if sql.contains("json_") { #expect(throws: Never.self) { try reported?.get() } }
    }

    @Test func `without a folder, temporary files stay in memory`() throws {
        let connection = try Connection(path: "", scratchFolder: nil)
        try connection.run(script: "CREATE TABLE t AS \(texts) ORDER BY 1")
        let values: [DatabaseValue?] = try [
            "SELECT count(*) FROM t", "PRAGMA temp_store", "PRAGMA journal_mode",
        ].map { try connection.database.row($0, as: DatabaseValue.self) }
        #expect(values == [.integer(5_000), .integer(2), .text("memory")])
    }

    @Test(arguments: [
        "\(texts) ORDER BY 1", "SELECT count(DISTINCT text) FROM (\(texts))", "VACUUM",
        "CREATE TEMP TABLE u AS \(texts)",
        "BEGIN; UPDATE t SET text = text || 1; SAVEPOINT s; DELETE FROM t WHERE text > ''",
    ])
    func `each kind of temporary file goes into its connection's folder, and has no name`(
        sql: String
    )
        throws
    {
        func run(in folder: String, named name: String) throws -> Connection {
            let path: String = try scratch.folder() + "/" + name
            let connection = try Connection(path: path, scratchFolder: folder)
            try connection.run(script: "CREATE TABLE t AS \(texts)")
            try connection.run(script: sql)
            return connection
        }
        let folder: String = try scratch.folder("files")
        try withExtendedLifetime(run(in: folder, named: "first")) {
            #expect(throws: DatabaseError.self) { try run(in: folder + "/no", named: "second") }
            let names: [String] = try FileManager.default.contentsOfDirectory(atPath: folder)
            #expect(names.isEmpty)
        }
    }

    @Test func `parts and scratch stores use the folder of their machine`() throws {
        let machine = try scratch.open(Console())
        let part = machine.split(off: KeyPart(noneOf: .key))
        #expect(part.answer("\(texts) ORDER BY 1") == machine.answer("\(texts) ORDER BY 1"))
        let temporary: Store = try #require(try machine.store?.scratch(at: 0))
        try FileManager.default.removeItem(atPath: scratch.folder())
        #expect(part.answer("\(texts) ORDER BY 1") == .refused(ScratchFiles.failure))
        #expect(throws: DatabaseError.self) { try temporary.db.execute("\(texts) ORDER BY 1") }
    }

    @Test func `opening removes a temporary file that a crash has left`() throws {
        let path: String = try scratch.folder() + "/sqlite-1" + ScratchFiles.suffix
        try Data().write(to: URL(fileURLWithPath: path))
        _ = try scratch.open(Console())
        #expect(!FileManager.default.fileExists(atPath: path))
    }
}
