import KraftEngineTypes
import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

extension Scene {
    /// Lists `books` with groups on the nodes 1 to 3, and begins its deletion.
    fileprivate init(forcing isForced: Bool) {
        self.init()
        directory.take(.foundKeyspace(books(), founders: []))
        for group in directory.table.groups(of: "books") {
            report(
                GroupReport(
                    group.name, id: group.id, leader: 1, members: [.init(1), .init(2), .init(3)],
                    owned: group.part))
        }
        take(.begin("books", isForced: isForced))
    }

    fileprivate var deletion: Deletion { directory.table.deletion(of: "books")! }

    /// Returns whether the command has changed anything.
    @discardableResult
    fileprivate mutating func take(_ command: DeletionCommand) -> Bool {
        #expect(valueOf(bytesOf(command)) == command)
        let before: Directory = directory
        _ = directory.apply(deletion: command)
        var copy: DirectoryTable = before.table
        let changes: DirectoryChanges? = valueOf(
            bytesOf(directory.table.changes(since: copy.version)))
        #expect(changes.map { copy.take($0) } == true && copy == directory.table)
        #expect(valueOf(bytesOf(directory)) == directory)
        return directory != before
    }

    fileprivate mutating func rebuild() {
        let entries: [[UInt8]] = directory.table.rebuildingEntries(
            for: GroupID(99), incarnation: 1 << 31, living: [], departed: [], sizeBytes: 1 << 20)
        directory = Directory()
        _ = directory.apply(.last, entries[0].dropFirst())
    }
}

@Suite struct DeletionTests {
    @Test func `no group is removed before the seal, and late steps spare the next keyspace`() {
        var scene = Scene(forcing: false)
        let first: Deletion = scene.deletion
        let removal: DeletionCommand = scene.directory.removal(for: first, scene.reports)
        let (seal, again) = (
            DeletionCommand.noteSeal(of: first),
            DeletionCommand.begin("books", firstEpoch: .first, isForced: true)
        )
        let release = DeletionCommand(keyspace: "books", step: .release(first.plan))
        #expect([removal, seal, removal].map { scene.take($0) } == [false, true, true])
        scene.directory.take(.end(first.plan, .done))
        #expect(scene.directory.refusal(.begin(.createKeyspace(books()))) == .conflict)
        scene.take(release)
        scene.directory.take(.foundKeyspace(books(), founders: [[1], [2]]))
        #expect([again].map { scene.take($0) } == [false])
        scene.take(.begin("books", isForced: false))
        #expect([seal, removal, release].map { scene.take($0) } == [false, false, false])
    }

    @Test func `a forced deletion blocks the name while a majority may have its groups`() {
        var scene = Scene(forcing: true)
        scene.take(scene.directory.removal(for: scene.deletion, scene.reports))
        func holdouts() -> [NodeID] { scene.directory.holdouts(of: scene.deletion, scene.reports) }
        #expect(holdouts() == [1, 2, 3])
        for node: NodeID in [1, 2] {
            scene.reports.tableVersions[node] = scene.directory.table.version
        }
        scene.say(2, ["books.2"])
        #expect(holdouts() == [2, 3])
        #expect(scene.directory.sequel(to: scene.deletion, scene.reports) == nil)
        scene.directory.take(.setMode(3, .left))
        #expect(holdouts().isEmpty)
    }

    @Test func `a deletion that waits for its seal never times out`() {
        var scene = Scene(forcing: false)
        for seconds: UInt64 in [0, 100_000] { #expect(scene.tick(at: seconds).deletions.isEmpty) }
        #expect(scene.outcome(scene.deletion.plan) == nil)
    }

    @Test(arguments: [false, true])
    func `a rebuilt directory goes on with a deletion, unless it finds a later keyspace`(
        findsLater: Bool
    ) throws {
        var scene = Scene(forcing: true)
        scene.rebuild()
        if findsLater {
            var group = try #require(scene.directory.table.group("books.1"))
            group.epoch = DirectoryTable.epoch(after: scene.deletion.began.next)
            scene.directory.table.put(group)
        }
        scene.take(try #require(scene.directory.sequel(to: scene.deletion, scene.reports)))
        let deletion: Deletion? = scene.directory.table.deletion(of: "books")
        #expect(
            deletion.flatMap { scene.directory.plan($0.plan) }?.isRunning
                == (findsLater ? nil : true))
        #expect(deletion?.stage == (findsLater ? nil : .forced))
    }

    @Test func `a rebuilt directory resumes no deletion over a keyspace that isn't open yet`() {
        var scene = Scene(forcing: true)
        scene.rebuild()
        scene.say(1, ["books.90.1"])
        let release = DeletionCommand(keyspace: "books", step: .release(scene.deletion.plan))
        #expect(scene.directory.sequel(to: scene.deletion, scene.reports) == release)
    }
}
