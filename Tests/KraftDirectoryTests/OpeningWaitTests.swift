import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

/// Node 3 leaves. Node 4 has just joined, and hasn't opened the keyspace.
@Suite struct OpeningWaitTests {
    private var directory: Directory = smallDirectory()
    private var scheduler = DirectoryScheduler(now: .zero)

    init() {
        _ = changes(at: 0)
        directory.take(.join(NodeRecord(4, address: "host4:7001")))
        directory.take(.begin(.leave(3)))
    }

    /// The changes of members that are ordered after all nodes have reported.
    private mutating func changes(at seconds: UInt64, isOpen: Bool = false) -> [MembershipChange] {
        let now: Instant = .zero + .seconds(seconds)
        let group = GroupReport(
            "a", id: GroupID(1), leader: 1, members: [.init(1), .init(2), .init(3)],
            owned: part(from: "", to: "m"))
        for id in directory.table.nodes.map(\.id) {
            var node = NodeReport(id, groups: id == 4 ? [] : ["a"])
            node.profile = .init(serves: id != 4 || isOpen ? ["kv"] : [])
            scheduler.take(node, id == 1 ? [group] : [], at: now)
        }
        return scheduler.next(directory, at: now).orders.compactMap {
            if case .change(_, let change) = $0 { change } else { nil }
        }
    }

    @Test mutating func `a drain waits for a node to open the keyspace`() {
        #expect(changes(at: 1) == [])
        #expect(changes(at: 5, isOpen: true) == [.init(add: [.init(4, .voter)], remove: [3])])
    }

    @Test mutating func `a group shrinks if the node never opens the keyspace`() {
        #expect(changes(at: 1) == [])
        #expect(changes(at: 30) == [])
        #expect(changes(at: 31) == [.init(add: [], remove: [3])])
    }

    @Test(arguments: [UInt64(2), 31])
    mutating func `a drain's warning counts on a node only while it is new`(seconds: UInt64) {
        _ = changes(at: 1)
        _ = changes(at: seconds)
        var view = ClusterView(directory, scheduler.reports)
        for index in view.nodes.indices {
            view.nodes[index].isNew = scheduler.isNew(view.nodes[index].id)
        }
        #expect(view.departure(of: 3).fewer.contains("a") == (seconds == 31))
    }
}
