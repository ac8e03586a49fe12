import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

@Suite("Names of groups that point to a keyspace")
struct ReservedNameTests {
    private func directory(isDeleted: Bool) -> Directory {
        var directory = smallDirectory()
        directory.take(.foundKeyspace(books(), founders: [[1], [2]]))
        if isDeleted { directory.take(.removeKeyspace("books")) }
        return directory
    }

    @Test func `a name that points to a keyspace of Kraft's services is only for that keyspace`() {
        let table = smallDirectory().table
        #expect(
            table.reservation(of: "kraft-vectors-1.1", besides: "kv")
                == "name: kraft-vectors-1.1 is reserved for the keyspace kraft-vectors-1")
        for other: GroupName in ["a", "books.1", "kraft-vectors-2.1"] {
            #expect(table.reservation(of: "kraft-vectors-1.1", besides: other) != nil)
        }
        for own: GroupName in ["kraft-vectors-1", "kraft-vectors-1.1"] {
            #expect(table.reservation(of: "kraft-vectors-1.1.2", besides: own) == nil)
        }
        for name: GroupName in ["a.2", "tenant.7", "kraft-vectors-1", "kraft-vectors-1.x"] {
            #expect(table.reservation(of: name, besides: "a") == nil)
        }
    }

    @Test func `the names of a deleted keyspace stay reserved`() {
        let table = directory(isDeleted: true).table
        #expect(table.reservation(of: "books.7", besides: "kv")?.hasSuffix("books") == true)
        #expect(table.reservation(of: "books.7", besides: "books") == nil)
    }

    @Test func `only groups of a deleted keyspace and their children are left over`() {
        let names: [GroupName] = ["books.1", "books.1.2", "books.7", "books", "other.1", "a.2"]
        func leftovers(isDeleted: Bool) -> [GroupName] {
            let table = directory(isDeleted: isDeleted).table
            return names.filter { table.isLeftover($0, at: Epoch(2)) }
        }
        #expect(leftovers(isDeleted: false) == [])
        #expect(leftovers(isDeleted: true) == ["books.1", "books.1.2"])
    }

    @Test func `a keyspace that is made again keeps its groups, whatever they are called`() throws {
        var directory = self.directory(isDeleted: true)
        directory.take(.foundKeyspace(books(), founders: [[1], [2]]))
        let table = directory.table
        let claim = try #require(table.claims(of: "books").first)
        let child = try #require(GroupName("\(claim.group).2"))
        #expect(table.isLeftover("books.1", at: .first))
        for name in [claim.group, child, "books.1"] {
            #expect(!table.isLeftover(name, at: claim.epoch.next))
        }
    }

    @Test func `a group of the store that gets the name of a merged group isn't left over`() {
        var directory = smallDirectory()
        directory.take(.createGroup(GroupDescriptor("a.2", id: GroupID(7)), copies: 3))
        directory.take(.removeGroup("a.2", GroupID(7)))
        // Group a was split again, and the directory hasn't heard of that yet.
        for name: GroupName in ["a.2", "a.2.5"] {
            #expect(!directory.table.isLeftover(name, at: Epoch(4)))
        }
    }
}
