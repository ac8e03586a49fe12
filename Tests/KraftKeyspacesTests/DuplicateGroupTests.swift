import KraftKeyspaces
import Testing

@Suite struct DuplicateGroupTests {
    @Test func `the group that 0.5.0 founded for one more border is a duplicate`() throws {
        let table = try KeyspaceTable("accounts", routing: .range(borders: ["h"]))
        let extra = Claim(
            group: try GroupName(checking: "accounts.3"), epoch: .first,
            part: try #require(KeyPart(.key, from: Array("t".utf8))))
        #expect(
            table.duplicates(among: table.claims + [extra]).map(\.group) == [extra.group],
            "the duplicate isn't found")
        // Without the second group, nobody else is known to have its keys.
        let first: [Claim] = table.claims.filter { $0.group.string == "accounts.1" }
        #expect(table.duplicates(among: first + [extra]).isEmpty)
    }
}
