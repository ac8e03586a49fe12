import KraftRouting
import RaftCore
import Testing

@testable import KraftMachines
@testable import KraftSQLite

extension SQLGroup {
    /// Whether the group has no links, reservations or locks on what was only read.
    fileprivate var storesOnlyLocks: Bool {
        StoredProgramState(state.state.program, state.state.admission).isEmpty
            && state.transactions.locks.allSatisfy { $0.effect != .none }
    }
}

/// The commands are entries of format 7 unless a test says otherwise, so they may use any keys of their group.
@Suite struct FootprintTests {
    private let buy: [String] = [
        "a", "UPDATE t SET v = v + (SELECT v FROM t WHERE k = 'p') WHERE k = 'a'",
    ]
    private let raise: String = "UPDATE t SET v = v + 1 WHERE k = 'p'"

    private static let usesOfP: [String] = [
        "SELECT v FROM t WHERE k = 'p'", "UPDATE t SET v = v WHERE k = 'p' AND v > 50",
        "DELETE FROM u WHERE k = 'p'", "INSERT OR IGNORE INTO t VALUES ('p', -1)",
        "INSERT INTO t VALUES ('p', -1)", "UPDATE OR IGNORE t SET k = 'p', v = -1 WHERE k = 'a'",
        "INSERT INTO u VALUES ('a', 100, 'p')", "SELECT * FROM totals WHERE owner = 'p'",
        "UPDATE t SET v = -ifnull((SELECT v FROM t WHERE k = 'p'), 1) WHERE k = 'a'",
    ]

    @Test(arguments: usesOfP)
    func `a command that changes nothing respects locks, links and borders`(sql: String) {
        let group: ShopGroup = .filled()
        group.prepare(1, ["p", raise])
        #expect(group.run("a", sql) == "locked" && group.atomic(["a", sql]) == "locked")
        #expect(group.run("a", "SELECT 1") == "1" && group.state.linkedKeys == nil)
        group.finish(1, "p")
        let reply: String = group.run("a", sql)
        #expect(reply != "locked")
        // A command that throws links nothing.
        #expect((group.state.linkedKeys == nil) == reply.contains("constraint failed"))
        _ = group.split(off: "p")
        #expect(group.run("a", sql).contains("\"p\", which another group owns"))
        #expect(group.prepare(2, ["a", sql]).contains("\"p\", which another group owns: give"))
    }

    @Test func `a prefix is discarded once no transaction needs its keys`() {
        let group: ShopGroup = .filled()
        func discard(_ prefix: String) {
            group.apply(KeyRuleEntry.discard(prefix: Array(prefix.utf8)).entry)
        }
        group.prepare(1, buy)
        for prefix in ["a", "b", "p"] { discard(prefix) }
        group.finish(1, "a")
        #expect(group.values == "a=11 p=10")
        discard("p")
        #expect(group.values == "a=11")
    }

    @Test func `entries of format 6 replay as they did`() {
        let group: ShopGroup = .filled(format: 6)
        group.prepare(1, ["p", raise])
        for sql in Self.usesOfP { #expect(group.run("a", sql) != "locked") }
        #expect(group.prepare(2, buy) == "done")
        group.finish(1, "p")
        group.finish(2, "a")
        #expect(group.values == "a=12 b=2 p=11" && group.storesOnlyLocks)
    }

    @Test func `statements on their own key neither wait nor link`() {
        let group: ShopGroup = .filled()
        group.prepare(1, ["p", raise])
        for sql in [
            "INSERT INTO u VALUES (?, 1, 'p')",
            "REPLACE INTO u SELECT k, 2, 'p' FROM t WHERE k = ?",
            "INSERT INTO t VALUES (?, 1) ON CONFLICT (k) DO UPDATE SET v = (SELECT count(*) FROM u WHERE k = excluded.k)",
            "UPDATE t SET v = n FROM u WHERE u.k = t.k AND t.k = ?",
            "DELETE FROM u WHERE (k, n) IN (SELECT k, n FROM u WHERE k = ? ORDER BY n LIMIT 1)",
            "UPDATE u INDEXED BY by_n SET n = 3 WHERE n = 2 AND k = ?",
            "DELETE FROM main.t WHERE k = ?",
        ] { #expect(group.run("a", sql, "a") == "", "\(sql)") }
        #expect(group.storesOnlyLocks)
    }

    @Test func `a trigger on a view has a footprint`() {
        let group: ShopGroup = .filled()
        group.run("a", "INSERT INTO u VALUES ('a', 1, '')")
        group.prepare(1, ["p", raise])
        #expect(group.run("a", "DELETE FROM totals WHERE owner = 'a'") == "")
        group.prepare(2, ["a/old", "SELECT 1"])
        #expect(group.run("a", "DELETE FROM totals WHERE owner = 'a'") == "locked")
    }

    @Test func `a cleanup waits for all locks and links nothing`() {
        let group: ShopGroup = .filled()
        group.prepare(1, ["p", raise])
        #expect(group.run("a", "DELETE FROM t WHERE v < 5") == "locked")
        group.finish(1, "p")
        group.run("a", "DELETE FROM t WHERE v < 5")
        #expect(group.values == "p=11" && group.state.linkedKeys == nil)
    }

    @Test func `a query respects locks, and follows the present rule in any format`() {
        let group: ShopGroup = .filled()
        group.prepare(1, ["{a}1", "SELECT 1"])
        group.owned = KeyPart(allOf: .hash)
        #expect(group.read("a", "SELECT v FROM t WHERE k GLOB '{a}*'") == "locked")
        for condition in ["= 'a/1'", "GLOB 'a/*'", "LIKE 'a/%'"] {
            let reason: String = group.read("a", "SELECT v FROM t WHERE k \(condition)")
            #expect(reason.contains("declares no partition key"), "\(reason)")
        }
    }

    // MARK: Transactions

    @Test func `readers share a key, and its writer gets a turn`() {
        let group: ShopGroup = .filled()
        let look: [String] = ["b", "SELECT v FROM t WHERE k = 'p'"]
        #expect(group.prepare(1, buy) == "done" && group.prepare(2, look) == "done")
        #expect(group.restart() && group.read("p", look[1]) == "10")
        #expect(group.run("p", raise) == "locked" && group.prepare(3, ["p", raise]) == "locked")
        group.finish(1, "a")
        #expect(group.prepare(4, buy) == "locked" && group.atomic(["p", raise]) == "locked")
        group.finish(2, "b", commits: false)
        #expect(group.run("p", raise) == "" && !group.state.isContended)
        #expect(group.values == "a=11 b=2 p=11")
    }

    @Test func `a transaction that scans gets a turn`() {
        let group: ShopGroup = .filled()
        let scan: [String] = ["a", "SELECT sum(v) FROM t"]
        group.prepare(1, ["p", raise])
        #expect(group.prepare(2, scan) == "locked")
        group.finish(1, "p")
        #expect(group.prepare(3, ["p", raise]) == "locked" && group.prepare(4, scan) == "done")
        #expect(group.run("c", "INSERT INTO t VALUES ('c', 1)") == "locked")
    }

    @Test func `commands that read each other's keys commit what they have replied`() {
        let group: ShopGroup = .filled()
        group.prepare(
            1, ["p", raise], buy, ["p", raise], ["a", "INSERT INTO u VALUES ('a', 1, 'x')"])
        group.finish(1, "a", "p")
        #expect(group.values == "a=13 b=2 p=12")
        group.prepare(2, ["a", "REPLACE INTO u SELECT 'a', v, 'x' FROM t WHERE k = 'b'"])
        group.state.endTransactions { _ in true }
        #expect(group.readAll("SELECT * FROM u") == "a=2=x" && !group.state.isContended)
    }

    @Test(arguments: ["cleaner", "merge", "time"])
    func `a forced split changes no commit, and frees what was read`(end: String) {
        let group: ShopGroup = .filled()
        group.prepare(1, buy)
        var other: ShopGroup = group.split(off: "p")
        if end == "merge" {
            group.state.absorb(other.state)
            group.owned = KeyPart(allOf: .key)
            other = group
        }
        if end != "time" { #expect(other.run("p", raise) == "locked") }
        group.finish(1, "a")
        #expect(group.values.hasPrefix("a=11 b=2"))
        if end == "cleaner" {
            #expect(
                other.restart()
                    && other.state.leftovers(at: .never, olderThan: .zero, limit: 9).count == 1)
            other.finish(1, "p")
        } else if end == "time" {
            other.run("p", "SELECT 1")
            other.milliseconds += 600_000
        }
        #expect(other.run("p", raise + " RETURNING v") == "11" && !other.state.isContended)
    }

    @Test(arguments: [7, 8])
    func `a closure's second vote migrates its keys only from format 8 on`(format: Int) {
        let group: ShopGroup = .filled(format: format)
        let increment: [String] = ["a", "UPDATE t SET v = v + 1 WHERE k = 'a'"]
        #expect(group.prepare(1, increment, as: .exclusive) == "done")
        group.migrate()
        #expect(group.prepare(1, increment, as: .exclusive) == (format == 7 ? "done" : "locked"))
        group.finish(1, "a", commits: format == 7)
        #expect(group.values == (format == 7 ? "a=4 b=4 p=20" : "a=2 b=4 p=20"))
    }

    @Test func `a migration changes no commit, and hides no rows`() {
        let group: ShopGroup = .filled()
        group.prepare(1, buy)
        group.migrate()
        var local = ShopGroup.Machine.Query(["{a}", "SELECT v FROM t WHERE k = 'a'"])
        (local.lastLock, local.owned) = (.zero, KeyPart(allOf: .hash))
        #expect("\(group.state.answer(local))".contains("until its migration is done"))
        #expect(group.run("b", local.own[1]) == "locked")
        group.finish(1, "a")
        #expect(group.values == "a=22 b=4 p=20")
    }
}
