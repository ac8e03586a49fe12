import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

@Suite struct LostGroupTests {
    /// The table after group `a` has claimed these keys. No node that has reported has the group `b`.
    private func table(claiming owned: KeyPart, reporting nodes: [NodeID]) -> DirectoryTable {
        var (directory, reports) = (smallDirectory(), Reports())
        let heir = GroupReport(
            "a", id: GroupID(1), leader: 1, members: [.init(1)], epoch: Epoch(1_025), owned: owned)
        for node in nodes { reports.take(NodeReport(node, groups: ["a"]), [heir]) }
        for command in directory.updates(in: reports) { directory.take(command) }
        return directory.table
    }

    @Test func `a group without replicas is removed once another owns all its keys`() {
        let table = self.table(claiming: part(from: ""), reporting: [1, 2, 3])
        #expect(table.group("a")?.part == part(from: ""))
        #expect(table.group("b") == nil && table.isRemoved(GroupID(2)))
    }

    @Test func `it stays while a node may have it, or some of its keys have no other owner`() {
        let before = smallDirectory().table
        #expect(table(claiming: part(from: ""), reporting: [1, 2]) == before)
        #expect(table(claiming: part(from: "", to: "t"), reporting: [1, 2, 3]) == before)
    }
}
