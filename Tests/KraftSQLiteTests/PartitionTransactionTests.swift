import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

@Suite struct PartitionTransactionTests {
    /// Writes the rows of "a/1" and "a/2", and reads that of "a/3".
    private let move: [String] = [
        "a/1",
        "UPDATE t SET v = v + (SELECT v FROM t WHERE k = 'a/3') WHERE k = 'a/2';;DELETE FROM t WHERE k = 'a/1'",
    ]
    private let group = SQLGroup<TenantShop>()

    init() {
        group.run("a/1", "INSERT INTO t VALUES ('a/1', 1), ('a/2', 2), ('a/3', 3)")
    }

    private var values: String { group.read("a/9", "SELECT k, v FROM t WHERE k GLOB 'a/*'") }

    private func raise(_ key: String) -> [String] {
        [key, "UPDATE t SET v = v + 10 WHERE k = '\(key)'"]
    }

    @Test(arguments: [false, true])
    func `a prepared command locks what it has written, and shares what it has read`(commits: Bool)
    {
        #expect(group.prepare(1, move) == "done" && group.restart())
        #expect(group.read("a/2", "SELECT v FROM t WHERE k = 'a/2'") == "locked")
        #expect(group.read("a/3", "SELECT v FROM t WHERE k = 'a/3'") == "3")
        #expect(group.atomic(raise("a/3")) == "locked" && group.atomic(raise("a/4")) == "done")
        group.finish(1, "a/1", commits: commits)
        #expect(values == (commits ? "a/2=5 a/3=3" : "a/1=1 a/2=2 a/3=3"))
        #expect(group.atomic(raise("a/2"), raise("a/3")) == "done")
    }

    @Test(arguments: [false, true])
    func `commands that write each other's keys commit what they have replied`(isAtomic: Bool) {
        if isAtomic {
            #expect(group.atomic(raise("a/2"), move, raise("a/2"), raise("a/3")) == "done")
        } else {
            #expect(group.prepare(1, raise("a/2"), move, raise("a/2"), raise("a/3")) == "done")
            group.finish(1, "a/1", "a/2", "a/3")
        }
        #expect(values == "a/2=25 a/3=13" && !group.state.isContended)
    }

    @Test func `a feed hears of further keys only at the commit`() {
        var changed: Set<[UInt8]> {
            Set(group.state.machine.store?.connection.restrictions.changes.keys ?? [])
        }
        group.state.machine.store?.connection.restrictions.changes.removeAll()
        group.prepare(1, move)
        #expect(changed.isEmpty)
        group.finish(1, "a/1")
        #expect(changed == [Array("a/1".utf8), Array("a/2".utf8)])
    }

    @Test func `a migration changes no commit, and hides no rows of the partition`() {
        group.prepare(1, move)
        group.migrate()
        var local = SQLGroup<TenantShop>.Machine.Query(["a/3", "SELECT v FROM t WHERE k = 'a/2'"])
        (local.lastLock, local.owned) = (.zero, group.owned)
        #expect("\(group.state.answer(local))".contains("until its migration is done"))
        group.finish(1, "a/1")
        #expect(values == "a/2=10 a/3=6")
    }

    @Test func `a closure whose locks have kept keys from a migration begins again`() {
        #expect(group.prepare(1, move, as: .absent) == "done")
        #expect(group.prepare(1, move, as: .renewal) == "done")
        var aside = SQLGroup<TenantShop>.Machine.Query(["a/3", "SELECT v FROM t WHERE k = 'a/2'"])
        aside.owned = group.owned
        aside.closure = ClosureQuery(
            under: TransactionID(process: 1, number: 1), wantsReport: false)
        #expect("\(group.state.answer(aside))".hasPrefix("own"))
        group.migrate()
        #expect("\(group.state.answer(aside))".hasPrefix("locked"))
        #expect(group.prepare(1, move, as: .renewal) == "locked")
        #expect(values == "a/1=2 a/2=4 a/3=6")
        #expect(group.prepare(2, move, as: .absent) == "done")
        group.finish(2, "a/1")
        #expect(values == "a/2=10 a/3=6")
    }

    @Test func `a key that no lock can name is refused, also in one group`() {
        let long: [String] = [
            "a/1", "INSERT INTO t VALUES (?, 1)", "a/" + String(repeating: "x", count: 70_000),
        ]
        #expect(group.atomic(long) == "tooLarge" && group.prepare(1, long) == "tooLarge")
        #expect(values == "a/1=1 a/2=2 a/3=3")
    }

    @Test func `a refused command waits for no lock of another partition`() {
        group.prepare(1, ["z/1", "INSERT INTO t VALUES ('z/1', 1)"])
        for sql in ["SELECT * FROM t", "INSERT INTO t VALUES ('z/1', 1)"] {
            #expect(group.run("a/1", sql).contains(#"a call in the partition "a/""#))
        }
    }
}
