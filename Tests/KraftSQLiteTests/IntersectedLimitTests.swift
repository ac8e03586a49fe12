import KraftMachines
import KraftRouting
import Testing

@testable import KraftSQLite

/// For old entries of a model without a partition key. The views `pair` and `early` also have the key "p".
@Suite struct IntersectedLimitTests {
    private static let ofOneTenant: [String] = [
        "SELECT v FROM pair WHERE k = 'a'", "SELECT v FROM pair WHERE k BETWEEN 'a' AND 'b'",
        "SELECT v FROM t WHERE k IN ('a', 'p') AND k < 'b'",
    ]

    @Test(arguments: [7, 8])
    func `all limits count from format 8 on`(format: Int) {
        let group: ShopGroup = .filled(format: format)
        _ = group.split(off: "p")
        for sql in Self.ofOneTenant {
            let reply: String = group.run("a", sql)
            #expect(format == 8 ? reply == "1" : reply.contains("another group owns"), "\(sql)")
        }
        #expect(group.read("a", Self.ofOneTenant[0]) == "1")
        #expect(group.run("a", "SELECT v FROM pair WHERE k = 'p'").contains("another group owns"))
    }

    @Test func `what was a scan is still answered`() {
        let group: ShopGroup = .filled(format: 8)
        _ = group.split(off: "a/1")
        // The narrower range would be below the command's key, which needs all of it.
        #expect(group.run("a", "SELECT v FROM early WHERE k GLOB 'a/*'") == "")
        #expect(group.run("a", "SELECT v FROM t WHERE main.t.k = 'a/1'") == "")
        #expect(group.run("a", "SELECT v FROM t WHERE k IN ('a/1', NULL)") == "")
    }
}
