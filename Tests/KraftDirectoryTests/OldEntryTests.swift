import KraftEngineTypes
import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

/// Entries of the directory's log that only clusters of older formats have proposed.
@Suite struct OldEntryTests {
    @Test(arguments: [true, false])
    func `only an old publication leaves a new group without its parent's home`(isOld: Bool) {
        var directory = smallDirectory()
        directory.take(.setHome("a", "east"))
        let halves: [GroupDescriptor] = [
            shape("a", 1, from: "", to: "f", epoch: 2), shape("c", 3, from: "f", to: "m", epoch: 2),
        ]
        directory.take(
            isOld
                ? .publish(halves, isPinned: false) : .publishKeepingPins(halves, isPinned: false))
        #expect(directory.table.group("c")?.home == (isOld ? "" : "east"))
    }

    /// Lists `books` with groups on the nodes 1 to 3, and begins its deletion as format 7 did.
    private func unrecordedDeletion() -> (Scene, PlanID) {
        var scene = Scene()
        scene.setPolicy()
        scene.directory.take(.foundKeyspace(books(), founders: []))
        for group in scene.directory.table.groups(of: "books") {
            scene.report(
                GroupReport(
                    group.name, id: group.id, leader: 1, members: [.init(1), .init(2), .init(3)],
                    owned: group.part))
        }
        let plan: PlanID = scene.begin(.deleteKeyspace("books"))
        return (scene, plan)
    }

    @Test(arguments: [[], [3, 4]] as [[NodeID]])
    func `a deletion without a record ends`(dead: [NodeID]) {
        var (scene, plan) = unrecordedDeletion()
        #expect(scene.directory.table.deletion(of: "books") == nil)
        for second: UInt64 in 0..<10 { scene.tick(at: second, dead: dead) }
        #expect(scene.directory.table.keyspace("books") == nil)
        #expect(scene.outcome(plan) == .done)
    }

    @Test func `a deletion without a record waits for no seal when it is repeated`() {
        var (scene, plan) = unrecordedDeletion()
        _ = scene.directory.apply(deletion: .begin("books", isForced: false))
        let deletion: Deletion? = scene.directory.table.deletion(of: "books")
        #expect(deletion?.plan == plan)
        #expect(deletion?.stage == .forced)
    }

    @Test func `a deletion without a record waits for its orders, and can time out`() {
        var (scene, plan) = unrecordedDeletion()
        var step: PlanStep = scene.step(plan)
        step.next = .record(.end(plan, .done))
        func commands(_ expiry: PlanDeadlines.Expiry?) -> [DirectoryCommand] {
            UnrecordedDeletion.commands(for: plan, at: step, expiry: expiry, hasOrders: true)
        }
        #expect(commands(nil).isEmpty)
        for command in commands(.late) { scene.directory.take(command) }
        #expect(scene.outcome(plan) == PlanDeadlines.Expiry.late.outcome(at: step))
    }

    @Test(arguments: [true, false])
    func `only an old publication takes a group's pin away with its border`(isOld: Bool) {
        func groups(border: String, epoch: UInt64) -> [GroupDescriptor] {
            [
                shape("a", 1, from: "", to: border, epoch: epoch),
                shape("b", 2, from: border, epoch: epoch),
            ]
        }
        var directory = smallDirectory()
        directory.take(.publish(groups(border: "k", epoch: 2), isPinned: true))
        #expect(directory.table.group("b")?.isPinned == true)
        let moved: [GroupDescriptor] = groups(border: "n", epoch: 3)
        directory.take(
            isOld ? .publish(moved, isPinned: false) : .publishKeepingPins(moved, isPinned: false))
        #expect(directory.table.group("b")?.isPinned == !isOld)
    }
}
