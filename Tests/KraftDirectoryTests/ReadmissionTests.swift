import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

/// Three nodes and two groups. Node 3 has lost its disk, and comes back with an empty one.
private struct Loss {
    var directory = smallDirectory()
    var scheduler = DirectoryScheduler(now: .zero)
    var now = Instant.zero
    var leader: NodeID = 1
    private(set) var readmissions: [NodeReport.UnknownPeer] = []
    static let unknownPeer = NodeReport.UnknownPeer(3, store: 77, address: "h:3")

    /// So many seconds pass, in which some nodes report.
    ///
    /// - `hearing`: those that still hear the old node 3.
    mutating func pass(
        _ seconds: Int, _ nodes: [NodeID] = [1, 2], hearing: [NodeID] = [],
        _ unknownPeers: [NodeReport.UnknownPeer] = [Loss.unknownPeer]
    ) {
        for _ in 0..<seconds {
            now = now + .seconds(1)
            let members = [NodeID(1), 2, 3].map { GroupReport.Member($0) }
            let groups = directory.table.groups.map { group in
                GroupReport(
                    group.name, id: group.id, term: Term(leader == 3 ? 1 : 2), leader: leader,
                    members: members, epoch: group.epoch, owned: group.part)
            }
            for node in nodes {
                var report = NodeReport(node, groups: groups.map(\.name))
                if !nodes.contains(3), !hearing.contains(node) { report.missing = [3] }
                if node == 1 { report.unknownPeers = unknownPeers }
                scheduler.take(report, node == leader ? groups : [], at: now)
            }
            readmissions += scheduler.next(directory, at: now).readmissions
        }
    }
}

@Suite struct ReadmissionTests {
    @Test func `an emptied node is let in when nobody has heard the old one for long enough`() {
        var loss = Loss()
        loss.pass(1, [1, 2, 3], [])
        loss.pass(299)
        #expect(loss.readmissions.isEmpty)
        loss.pass(1)
        #expect(loss.readmissions == [Loss.unknownPeer])
        // The next leader of the directory knows nothing, so it waits as long.
        loss.scheduler = DirectoryScheduler(now: loss.now)
        loss.pass(299)
        #expect(loss.readmissions.count == 1)
        loss.pass(1)
        #expect(loss.readmissions.count == 2)
    }

    @Test func `as long as anybody may hear the old node, no other takes its place`() {
        var loss = Loss()
        loss.pass(1, [1, 2, 3], [])
        loss.pass(400, hearing: [2])
        #expect(loss.readmissions.isEmpty)
        // Now it is really gone.
        loss.pass(299)
        #expect(loss.readmissions.isEmpty)
        loss.pass(2)
        #expect(!loss.readmissions.isEmpty)
    }

    @Test func `nobody takes the place of a node that may have the last copy`() {
        var loss = Loss()
        loss.leader = 3
        loss.pass(1, [1, 2, 3], [])
        loss.pass(400)
        #expect(loss.readmissions.isEmpty)
        loss.leader = 2
        loss.pass(1)
        #expect(loss.readmissions == [Loss.unknownPeer])
    }

    @Test func `a silent node stays a member if no other claims its id`() {
        var loss = Loss()
        loss.pass(1, [1, 2, 3], [])
        loss.pass(400, [1, 2], [])
        #expect(loss.readmissions.isEmpty)
    }
}
