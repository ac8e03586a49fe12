import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

/// Commands of format 9, which follow the declaration in the log, and queries.
@Suite struct KeyScopeTests {
    private let group: ShopGroup = .filled(format: 9)
    private let undeclared: String = "declares no partition key"

    @Test(arguments: [
        "SELECT v FROM t WHERE k = 'p'", "SELECT count(*) FROM t", "DELETE FROM t WHERE v < 5",
        "SELECT v FROM t WHERE k GLOB 'a*'", "INSERT INTO t VALUES ('a/1', 1)",
        "UPDATE t SET k = 'c' WHERE k = 'a'", "INSERT INTO u VALUES ('a', 100, 'p')",
    ])
    func `SQL that may use another key is refused, in a group and in a unit test`(sql: String)
        throws
    {
        let machine = SQLiteMachine(Shop())
        _ = try machine.execute(["a", "INSERT INTO t VALUES ('a', 1)"])
        let error = #expect(throws: KraftError.self) { try machine.execute(["a", sql]) }
        var reasons: [String] = [
            group.run("a", sql), group.atomic(["a", sql]), group.prepare(1, ["a", sql]),
            error?.message ?? "",
        ]
        if sql.hasPrefix("SELECT") {
            reasons += [group.read("a", sql), "\(machine.answer(["a", sql]))"]
        }
        #expect(reasons.allSatisfy { $0.contains(undeclared) }, "\(reasons)")
        #expect(group.values == "a=1 b=2 p=10" && group.state.linkedKeys == nil)
    }

    @Test func `SQL may use the keys with its tag, or with its key function's value`() {
        group.owned = KeyPart(allOf: .hash)
        #expect(group.run("a", "INSERT INTO t VALUES ('{a}/1', 3), ('{a}/2', 4)") == "")
        #expect(group.read("{a}/1", "SELECT v FROM t WHERE k GLOB '{a}/*' OR k = 'a'") == "1 3 4")
        #expect(group.run("a", "DELETE FROM t WHERE k GLOB '{a*'").contains(undeclared))

        let function = KeyFunction.hashed("tenant") { $0.prefix { $0 != "/" } }
        group.owned = KeyPart(allOf: function.placement).with(function)
        #expect(group.run("a", "INSERT INTO t VALUES ('a/1', 5)") == "")
        #expect(group.read("a", "SELECT v FROM t WHERE k IN ?", "[a,a/1]") == "1 5")
        #expect(group.read("a", "SELECT v FROM t WHERE k IN ?", "[a,b]").contains(undeclared))
    }

    @Test func `a declaration in the log frees commands, except in a divided partition`() {
        let sql: String = "REPLACE INTO t VALUES ('a/1', 1), ('a/2', 2)"
        #expect(group.run("a/1", sql).contains(#"PartitionKey.components(1, separator: "/")`"#))
        group.loggedKey = .components(1, separator: "/")
        #expect(group.run("a/1", sql) == "")
        _ = group.split(off: "a/5")
        #expect(group.run("a/1", sql).contains(#"cluster.isolate(prefix: "a/""#))
        #expect(group.run("a/1", "SELECT v FROM t WHERE k = 'a/1'") == "1")
    }

    @Test func `the whole keyspace is one partition only in one group`() {
        group.loggedKey = .wholeKeyspace
        let sql: String = "UPDATE t SET v = v + 1"
        #expect(group.run("a", sql) == "" && group.prepare(1, ["a", sql]) == "done")
        group.finish(1, "a")
        #expect(group.values == "a=3 b=4 p=12" && !group.state.isContended)
        _ = group.split(off: "p")
        #expect(group.run("a", sql).contains("cluster.merge"))
    }

    @Test(arguments: [7, 8])
    func `old entries replay under a later declaration, and their transactions commit`(format: Int)
    {
        let group = SQLGroup<TenantShop>()
        (group.format, group.loggedKey) = (format, .undeclared)
        let buy: [String] = [
            "a/1", "UPDATE t SET v = v + (SELECT v FROM t WHERE k = 'p') WHERE k = 'a/1'",
        ]
        #expect(group.run("a/1", "INSERT INTO t VALUES ('a/1', 1), ('a/2', 2), ('p', 10)") == "")
        // A query follows the program at once. It must leave no plan behind that changes a command.
        let scan: String = "SELECT sum(v) FROM t"
        #expect(
            group.read("a/1", scan).contains("all partitions") && group.run("a/1", scan) == "13")
        #expect(group.prepare(1, buy) == "done")
        #expect(group.prepare(2, ["a/2", "UPDATE t SET v = v + 1 WHERE k = 'a/2'"]) == "done")

        (group.format, group.loggedKey) = (9, TenantShop.partitionKey)
        #expect(group.restart() && group.run("p", "DELETE FROM t WHERE k = 'p'") == "locked")
        group.finish(1, "a/1")
        #expect(group.read("a/1", "SELECT v FROM t WHERE k = 'a/2'") == "locked")
        group.finish(2, "a/2")
        #expect(group.values == "a/1=11 a/2=3 p=10" && group.state.linkedKeys == nil)
        #expect(group.atomic(buy).contains(#"a call in the partition "a/""#))
    }
}
