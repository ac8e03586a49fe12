import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftDirectory

/// What lets the directory's work follow its changes, each beside the plain way to get the same result.
@Suite struct SizeTests {
    private func tenant(_ number: Int) throws -> NewKeyspace {
        NewKeyspace(
            GroupName("t\(number)")!,
            first: try Router.hash(groups: [GroupName("t\(number).1")!], hashing: .tags))
    }

    @Test(arguments: 1...4)
    func `a copy follows creations and deletions of keyspaces without the whole table`(seed: Int)
        throws
    {
        var random = SeededRandom(seed: UInt64(seed), stream: 1)
        var directory = smallDirectory()
        var copy = directory.table
        for step in 0..<1_500 {
            let new = try tenant(random.below(seed * seed * 25))
            if let group = directory.table.groups(of: new.name).first {
                let renews = group.isUnfounded && random.chance(700)
                directory.take(
                    renews
                        ? .renew(group.name, GroupID(UInt64(step + 100)), incarnation: 1)
                        : .removeKeyspace(new.name))
            } else {
                directory.take(.foundKeyspace(new, founders: [[1, 2]]))
            }
            guard random.chance(30) else { continue }
            let (old, table) = (copy, directory.table)
            let isTaken = copy.take(table.changes(since: old.version))
            try #require(isTaken && copy == table)
            let names = Set(old.groups.map(\.name) + table.groups.map(\.name))
            #expect(
                Set(copy.differences(from: old).groups).intersection(names)
                    == names.filter { old.group($0) != table.group($0) })
            #expect(
                copy.keyspaces.map(\.name).filter(copy.isReady)
                    == Set(table.groups.filter { !$0.isUnfounded }.compactMap(\.keyspace)).sorted())
        }
    }

    @Test func `an entry that is no batch keeps its limit of keyspaces`() throws {
        var directory = Directory()
        for number in 0..<4_096 { directory.take(.foundKeyspace(try tenant(number), founders: [])) }
        let (new, table) = (try tenant(4_096), directory.table)
        #expect(table.refusal(of: new) == nil)
        #expect(
            table.refusal(of: new, commandSizeBytes: 20)?.message.contains(
                "commandSizeBytes") == true)
        let command = DirectoryCommand.foundKeyspace(new, founders: [])
        for (entry, count) in [
            (command.entry, 4_096), (CommandBatch.entries(of: [command], sizeBytes: 100)[0], 4_097),
        ] {
            entry.withUnsafeBytes { bytes in
                [
                    CommittedBatch.Entry(
                        context: ApplyContext(index: LogIndex(1), time: .zero), bytes: bytes)
                ].withUnsafeBufferPointer {
                    var replies = ReplyBuffer()
                    directory.apply(CommittedBatch($0), replies: &replies)
                }
            }
            #expect(directory.table.keyspaceCount == count)
        }
    }

    @Test(arguments: [(false, 2), (true, 32)])
    func `a fourth node gets two groups with data at once, or 32 small ones from all others`(
        isSmall: Bool, count: Int
    ) {
        var view = ClusterView(
            nodes: [1, 2, 3, 4].map { .init($0) },
            groups: (0..<300).map {
                .init(GroupName("g\($0)")!, on: [1, 2, 3], leader: NodeID(UInt32($0 % 3 + 1)))
            })
        for index in view.groups.indices { view.groups[index].isSmall = isSmall }
        var sources: [NodeID] = []
        for case .change(_, let change) in Placement.actions(for: view, policy: PlacementPolicy())
            .map(\.order)
        { sources += change.remove }
        #expect(sources.count == count)
        #expect(sources.count { $0 == 1 } <= 11)
    }

    @Test func `a node gets no leaders of the keyspaces that it has yet to open`() {
        var view = ClusterView(
            nodes: [1, 2, 3].map { .init($0) },
            groups: (0..<12).map { .init(GroupName("g\($0)")!, on: [1, 2, 3], leader: 1) })
        for index in view.groups.indices { view.groups[index].barred = [2] }
        var heirs: Set<NodeID> = []
        for case .transfer(_, _, let heir) in Placement.actions(
            for: view, policy: PlacementPolicy()
        ).map(\.order) { heirs.insert(heir) }
        #expect(heirs == [3])
    }

    @Test
    func `a leader's report counts again after a stray candidate's, without being sent again`() {
        var (intake, table) = (ReportIntake(), smallDirectory().table)
        var report = GroupReport("a", id: GroupID(1), leader: 1, members: [.init(1), .init(2)])
        _ = intake.record(NodeReport(1, groups: ["a"]), [report], table, at: .zero)
        #expect(intake.repeats(of: 1).isEmpty)
        (report.leader, report.term) = (.none, Term(2))
        _ = intake.record(NodeReport(2, groups: ["a"]), [report], table, at: .zero)
        #expect(Array(intake.repeats(of: 1)) == ["a"])
    }

    @Test func `a view of a few groups gives the nodes the weights of all groups`() throws {
        var (directory, reports, scope) = (smallDirectory(), Reports(), PlacementScope())
        var random = SeededRandom(seed: 1, stream: 1)
        scope.patrol = Patrol(count: 2)
        for node: NodeID in [1, 2, 3] { reports.take(NodeReport(node, groups: []), []) }
        for step in 1...300 {
            let name = GroupName("g\(random.below(60))")!
            let old = directory.table.group(name)
            if let old, random.chance(200) {
                directory.take(.removeGroup(name, old.id))
            } else {
                _ = directory.apply(.createGroup(GroupDescriptor(name), copies: 2))
                let voters: [NodeID] = random.pick([1, 2], [2, 3], [3, 1])
                let id = try #require(directory.table.group(name)?.id)
                _ = reports.offer(
                    GroupReport(
                        name, id: id, term: Term(UInt64(step)), leader: voters[0],
                        members: voters.map { .init($0) }), from: voters[0])
            }
            scope.replace(old, by: directory.table.group(name))
            let view = scope.nextView(
                directory, reports, PlacementPolicy(), at: .zero + .seconds(UInt64(step)))
            scope.review(view, isLimited: false)
            let weights = [view, ClusterView(directory, reports)].map {
                Placement($0, PlacementPolicy()).nodes.map { [$0.weight, $0.burden] }
            }
            try #require(view.groups.count <= 5 && weights[0] == weights[1])
        }
    }
}
