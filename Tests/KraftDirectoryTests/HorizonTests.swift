import KraftEngineTypes
import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

/// A directory with three nodes that remembers two removals, and has had the groups `g1` to `g6`.
@Suite struct HorizonTests {
    private var directory = smallDirectory()
    private var reports = Reports()
    private var planner = HorizonPlanner()
    private let early: DirectoryTable

    init() throws {
        planner.retention.tombstones = 2
        planner.retention.formerNodes = 1
        early = directory.table
        for number in 1...6 as ClosedRange<UInt64> {
            let name = try #require(GroupName("g\(number)"))
            directory.take(
                .createGroup(GroupDescriptor(name, id: GroupID(100 + number)), copies: 1))
            directory.take(.removeGroup(name, GroupID(100 + number)))
        }
        for node: NodeID in [1, 2, 3] { report(node) }
    }

    private mutating func report(_ node: NodeID, holds: [GroupName] = []) {
        reports.take(NodeReport(node, groups: holds), [])
        reports.tableVersions[node] = directory.table.version
    }

    /// The names of the removed groups that the table remembers after some minutes.
    private mutating func remembered() -> [String] {
        for seconds in stride(from: UInt64(0), to: 200, by: 10) {
            if let horizon = planner.next(directory.table, reports, at: .zero + .seconds(seconds)) {
                _ = directory.apply(horizon: horizon)
            }
        }
        return directory.table.removals.map(\.name.string)
    }

    @Test mutating func `the table keeps only the latest removals, and their names stay unusable`()
    {
        let least = directory.table.leastEpoch(for: "g1")
        #expect(remembered() == ["g5", "g6"])
        #expect(directory.table.leastEpoch(for: "g1") >= least)
    }

    @Test mutating func `a removal stays while a node holds its group`() {
        report(2, holds: ["g3"])
        #expect(remembered() == ["g3", "g4", "g5", "g6"])
    }

    @Test mutating func `a removal stays while a replica may still replay the split of its group`()
    {
        let members: [GroupReport.Member] = [.init(1), .init(2, .voter, .behind(percent: 50))]
        let parent = GroupReport(
            "a", id: GroupID(1), leader: 1, members: members, owned: part(from: "", to: "m"))
        reports.take(NodeReport(1, groups: ["a"]), [parent])
        #expect(remembered().count == 6)
    }

    @Test mutating func `a removal stays until every member has heard of it`() {
        reports.tableVersions[3] = early.version
        #expect(remembered().count == 6)
        report(3)
        reports.set(silence: .seconds(10), of: 3)
        #expect(remembered().count == 6)
    }

    @Test mutating func `copies of any age follow the table past its horizon`() throws {
        let recent = directory.table
        for id: NodeID in [7, 8] {
            directory.take(.join(NodeRecord(id, address: "host\(id):7001")))
            directory.take(.setMode(id, .left))
        }
        for node: NodeID in [1, 2, 3] { report(node) }
        _ = remembered()
        #expect(directory.table.nodes.map(\.id) == [1, 2, 3, 8])
        for var copy in [early, recent] {
            let bytes = directory.table.changes(since: copy.version).entry
            let changes = try #require(bytes.withUnsafeBytes { DirectoryChanges(entry: $0) })
            let isTaken = copy.take(changes)
            #expect(isTaken && copy == directory.table)
        }
    }
}

@Suite struct KeyChangeBackoffTests {
    @Test func `a merge that gets nowhere is ordered less and less often, and health names it`() {
        var scene = Scene()
        scene.setPolicy()
        let plan = scene.begin(.merge("b", into: "a"))
        let times = (0..<500 as Range<UInt64>).filter { !scene.tick(at: $0).orders.isEmpty }
        #expect(times == [0, 10, 20, 30, 40, 50, 60, 90, 135, 203, 305, 458])
        #expect(scene.scheduler.alerts.map(\.code) == ["plan_failing"])
        scene.directory.take(.end(plan, .cancelled))
        scene.tick(at: 501)
        #expect(scene.scheduler.alerts.isEmpty)
    }
}
