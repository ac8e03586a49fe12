import KraftMachines
import RaftCore
import Testing

@testable import KraftSQLite

/// Makes rows whose sort keys have 5 MB, which is more than SQLite holds in memory.
private let numbers =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000) "
private let sorting =
    numbers + "SELECT i FROM n ORDER BY printf('%01000d', -i), (SELECT count(*) FROM t)"
private let collecting =
    numbers + "SELECT count(DISTINCT printf('%01000d', i)) + (SELECT count(*) FROM t) FROM n"

/// Limits that all replicas of a group reach alike.
struct LimitTests {
    private let scratch = Scratch()

    private func checkpointRowCount(of machine: SQLiteMachine<Console>) throws -> Int? {
        guard let db = machine.store?.connection.database else { return nil }
        return try db.row("SELECT count(*) FROM kraft_checkpoint", as: Int.self)
    }

    @Test(
        "A query that fills the disk with temporary files fails alone, and loses no uncommitted command",
        arguments: [(sorting, "integer(1)"), (collecting, "integer(5002)")])
    func queryFillsDisk(sql: String, result: String) throws {
        let machine = try scratch.open(Console())
        _ = try machine.execute(["INSERT INTO t VALUES ('a', 1)"])
        try machine.persist(checkpoint(1))
        _ = try machine.execute(["INSERT INTO t VALUES ('b', 1)"])

        let answer = ScratchFiles.$sizeLimitBytes.withValue(65_536) { machine.answer(sql) }
        #expect(answer == .refused(ScratchFiles.failure))
        #expect(machine.failure == nil)
        #expect(machine.answer(sql) == .value(result))

        _ = try machine.execute(["INSERT INTO t VALUES ('c', 1)"])
        try machine.persist(checkpoint(2))
        machine.close()
        let reopened = try scratch.open(Console())
        #expect(reopened.answer("SELECT group_concat(k) FROM t") == .value(#"text("a,b,c")"#))
    }

    @Test
    func
        `a command that fills the disk with temporary files gets no reply, because other replicas may have room`()
        throws
    {
        let machine = try scratch.open(Console(ignoresErrors: true, repliesWithErrors: true))
        let replyCount = ScratchFiles.$sizeLimitBytes.withValue(65_536) {
            machine.replies(to: [[sorting]]).count
        }
        #expect(replyCount == 0)
        #expect((machine.failure as? DatabaseError)?.message == ScratchFiles.failure)
    }

    @Test
    func `a checkpoint that is larger than a row reopens, and leaves nothing to a smaller one`()
        throws
    {
        var machine = try scratch.open(Console())
        let cases: [(byteCount: Int, rowCount: Int)] = [
            (13, 4), (8, 2), (5, 2), (4, 1), (9, 3), (0, 1),
        ]
        for (byteCount, rowCount) in cases {
            let stored = DiskCheckpoint(
                index: LogIndex(7), bytes: (0..<byteCount).map { UInt8($0) })
            try Store.$checkpointRowSizeBytes.withValue(4) { try machine.persist(stored) }
            #expect(try checkpointRowCount(of: machine) == rowCount)
            machine.close()
            machine = SQLiteMachine(Console())
            let found = try machine.open(in: scratch.folder())
            #expect(found == stored)
        }
    }
}
