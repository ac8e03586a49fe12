import CKraftSQLite
import KraftMachines
import RaftCore
import Testing

@testable import KraftSQLite

struct PageCacheTests {
    private let scratch = Scratch()

    /// Returns how many pages the end of the batch has written.
    private func batch(_ sql: String, on machine: SQLiteMachine<Console>) throws -> Int {
        let store = try #require(machine.store)
        _ = try machine.execute([sql])
        let before = store.status(SQLITE_DBSTATUS_CACHE_WRITE)
        _ = machine.takeFindings()
        return store.status(SQLITE_DBSTATUS_CACHE_WRITE) - before
    }

    @Test(arguments: [false, true])
    func `only a crowded cache is flushed, and that commits nothing`(persists: Bool) throws {
        let machine = try scratch.open(Console())
        try machine.persist(checkpoint(1))
        #expect(try batch("INSERT INTO t VALUES ('a', 1)", on: machine) == 0)
        #expect(try batch("INSERT INTO t VALUES ('z', zeroblob(200000))", on: machine) > 0)
        #expect(try batch("INSERT INTO stamped VALUES ('a', 1)", on: machine) == 0)
        #expect(try batch("SELECT length(hex(v)) FROM t WHERE k = 'z'", on: machine) > 0)
        if persists { try machine.persist(checkpoint(2)) }
        machine.close()
        let count = try scratch.open(Console()).answer("SELECT count(*) FROM t")
        #expect(count == .value("integer(\(persists ? 2 : 0))"))
    }

    @Test func `a refused command is undone, however much of its journal is in memory`() throws {
        let machine = try scratch.open(Console())
        for key in 100..<300 {
            _ = try machine.execute(["INSERT INTO t VALUES ('\(key)', printf('%04000d', \(key)))"])
        }
        let digest = machine.digest()
        for end in [130, 101, 300, 102] {
            let update = "UPDATE t SET v = replace(v, '0', 'x') WHERE k < '\(end)'"
            #expect(throws: DatabaseError.self) { try machine.execute([update, "nonsense"]) }
            #expect(machine.digest() == digest)
        }
    }

    @Test func `a flush that finds the disk full stops the machine`() throws {
        let machine = try scratch.open(Console())
        _ = try machine.execute(["INSERT INTO t VALUES ('z', zeroblob(200000))"])
        var found: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(
            machine.store?.connection.handle, "main", SQLITE_FCNTL_JOURNAL_POINTER, &found)
        let log = try #require(found)
        let usual = try #require(log.pointee.pMethods)
        var failing = usual.pointee
        failing.xWrite = { _, _, _, _ in SQLITE_FULL }
        withUnsafePointer(to: failing) {
            log.pointee.pMethods = $0
            _ = machine.takeFindings()
            log.pointee.pMethods = usual
        }
        #expect((machine.failure as? DatabaseError)?.message == "database or disk is full")
        #expect(throws: DatabaseError.self) { try machine.persist(checkpoint(1)) }
    }
}
