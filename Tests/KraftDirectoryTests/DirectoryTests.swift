import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

/// Three nodes and the keyspace `kv` with the groups a, up to "m", and b.
func smallDirectory() -> Directory {
    var directory = Directory()
    for id: NodeID in [1, 2, 3] { directory.take(.join(NodeRecord(id, address: "host\(id):7001"))) }
    directory.take(
        .createKeyspace(
            KeyspaceRecord("kv", kind: .range, placement: .key),
            [shape("a", 1, from: "", to: "m"), shape("b", 2, from: "m")], copies: 3))
    return directory
}

func part(from start: String, to end: String? = nil) -> KeyPart {
    KeyPart(.key, from: Array(start.utf8), to: end.map { Array($0.utf8) })!
}

func shape(
    _ name: GroupName, _ id: UInt64, from start: String, to end: String? = nil, epoch: UInt64 = 1
) -> GroupDescriptor {
    GroupDescriptor(
        name, id: GroupID(id), incarnation: 1, epoch: Epoch(epoch), part: part(from: start, to: end)
    )
}

extension Directory {
    /// Carries out a command that must be accepted.
    mutating func take(_ command: DirectoryCommand, at location: SourceLocation = #_sourceLocation)
    {
        if case .refused(let refusal) = apply(command) {
            Issue.record("refused: \(refusal)", sourceLocation: location)
        }
    }

    /// The code of a refusal. Checks that nothing has changed.
    mutating func refusal(_ command: DirectoryCommand) -> Refusal.Code? {
        let before = self
        guard case .refused(let refusal) = apply(command) else { return nil }
        #expect(self == before)
        return refusal.code
    }
}

@Suite struct DirectoryTests {
    @Test func `a command that changes nothing makes no new version`() {
        var directory = smallDirectory()
        let version = directory.table.version
        directory.take(.join(NodeRecord(1, address: "host1:7001")))
        directory.take(.setMode(1, .active))
        directory.take(.setPolicy(PlacementPolicy()))
        directory.take(.publish([shape("a", 1, from: "", to: "m")], isPinned: false))
        #expect(directory.table.version == version)
    }

    @Test func `a node may come back at another address, and after it has left`() {
        var directory = smallDirectory()
        directory.take(.setMode(2, .maintenance))
        directory.take(.join(NodeRecord(2, address: "elsewhere:7001")))
        #expect(directory.table.node(2)?.address == "elsewhere:7001")
        #expect(directory.table.node(2)?.mode == .maintenance)
        directory.take(.setMode(2, .left))
        #expect(directory.refusal(.setMode(2, .active)) == .notFound)
        directory.take(.join(NodeRecord(2, address: "elsewhere:7001")))
        #expect(directory.table.node(2)?.mode == .active)
        #expect(directory.refusal(.join(NodeRecord(9, address: ""))) == .badRequest)
    }

    @Test func `no position of a keyspace is without an owner or has two`() {
        var directory = smallDirectory()
        let keyspace = KeyspaceRecord("other", kind: .range, placement: .key)
        for groups in [
            [], [shape("x", 7, from: "", to: "m")],
            [shape("x", 7, from: "", to: "m"), shape("y", 8, from: "n")],
            [shape("x", 7, from: "", to: "n"), shape("y", 8, from: "m")],
        ] {
            #expect(
                directory.refusal(.createKeyspace(keyspace, groups, copies: 3)) == .badRequest)
        }
        #expect(
            directory.refusal(.createKeyspace(keyspace, [shape("a", 7, from: "")], copies: 3))
                == .conflict)
        #expect(
            directory.refusal(
                .publish([shape("a", 1, from: "", to: "f", epoch: 2)], isPinned: false))
                == .conflict)
    }

    @Test func `a new group can't be published twice at once`() {
        var directory = smallDirectory()
        let shapes = [
            shape("b", 2, from: "m", to: "p", epoch: 2),
            shape("x", 7, from: "p", to: "t", epoch: 2), shape("x", 7, from: "t", epoch: 2),
        ]
        #expect(directory.refusal(.publish(shapes, isPinned: false)) == .badRequest)
    }

    @Test func `two groups of one name can't come into being`() throws {
        var directory = smallDirectory()
        directory.take(.createGroup(GroupDescriptor("jobs"), copies: 3))
        let first = try #require(directory.table.group("jobs"))
        #expect(directory.refusal(.createGroup(GroupDescriptor("jobs"), copies: 3)) == .conflict)
        directory.take(.removeGroup("jobs", first.id))
        directory.take(.createGroup(GroupDescriptor("jobs"), copies: 3))
        let second = try #require(directory.table.group("jobs"))
        #expect(second.id != first.id && second.incarnation > first.incarnation)
        // An order to remove the first one comes again.
        directory.take(.removeGroup("jobs", first.id))
        #expect(directory.table.group("jobs") == second)
        #expect(directory.table.isRemoved(first.id) && !directory.table.isRemoved(second.id))
    }

    @Test func `a group that owns keys can't be removed`() {
        var directory = smallDirectory()
        #expect(directory.refusal(.removeGroup("b", GroupID(2))) == .conflict)
        directory.take(
            .publish(
                [
                    shape("a", 1, from: "", epoch: 3),
                    GroupDescriptor(
                        "b", id: GroupID(2), epoch: Epoch(3), part: KeyPart(noneOf: .key)),
                ], isPinned: false))
        directory.take(.removeGroup("b", GroupID(2)))
        #expect(directory.table.groupCount == 1)
    }

    @Test func `a split is published with both groups, and late reports have no effect`() {
        var directory = smallDirectory()
        let split = DirectoryCommand.publish(
            [
                shape("a", 1, from: "", to: "f", epoch: 2),
                shape("a.2", 9, from: "f", to: "m", epoch: 2),
            ],
            isPinned: false)
        directory.take(split)
        #expect(directory.table.group("a.2")?.copies == 3)
        #expect(directory.table.group("a.2")?.isPinned == false)
        // Borders that were there before stay pinned.
        #expect(directory.table.group("a")?.isPinned == true)
        let version = directory.table.version
        directory.take(split)
        directory.take(.publish([shape("a", 1, from: "", to: "m")], isPinned: false))
        #expect(directory.table.version == version)
        #expect(directory.table.isSound)
    }

    @Test func `a plan that touches what another one changes is refused`() {
        var directory = smallDirectory()
        directory.take(.begin(.split("a", at: Array("c".utf8), into: "c")))
        for goal in [
            Goal.merge("b", into: "a"), .migrate("a", from: 1, to: 2), .copies("a", 5),
            .split("b", at: nil, into: "c"),
        ] { #expect(directory.refusal(.begin(goal)) == .conflict) }
        #expect(directory.refusal(.createGroup(GroupDescriptor("c"), copies: 3)) == .conflict)
        directory.take(.begin(.copies("b", 5)))
        let first = Array(directory.plans)[0]
        directory.take(.end(first.id, .cancelled))
        directory.take(.begin(.migrate("a", from: 1, to: 2)))
        // It has ended, and stays as it ended.
        directory.take(.end(first.id, .done))
        #expect(directory.plan(first.id)?.outcome == .cancelled)
    }

    @Test func `a group gets the number of replicas that was ordered last`() {
        var directory = smallDirectory()
        directory.take(.begin(.copies("a", 5)))
        let first = Array(directory.plans)[0].id
        #expect(directory.refusal(.begin(.copies("a", 4))) == .conflict)
        #expect(directory.plan(replacedBy: .copies("a", 4)) == first)
        // The same order, an impossible one, one for another group, and one about something else.
        for goal in [
            Goal.copies("a", 5), .copies("a", 0), .copies("b", 4), .migrate("a", from: 1, to: 2),
        ] { #expect(directory.plan(replacedBy: goal) == nil, "\(goal)") }
        directory.take(.end(first, .cancelled))
        directory.take(.begin(.copies("a", 4)))
        #expect(directory.table.group("a")?.copies == 4)
    }

    @Test func `impossible goals are refused with a reason`() {
        var directory = smallDirectory()
        directory.take(.createGroup(GroupDescriptor("jobs"), copies: 3))
        for (goal, code) in [
            (Goal.split("x", at: nil, into: "y"), Refusal.Code.notFound),
            (.split("a", at: Array("z".utf8), into: "y"), .badRequest),
            (.split("a", at: nil, into: "b"), .conflict),
            (.split("jobs", at: nil, into: "y"), .conflict),
            (.merge("a", into: "a"), .badRequest),
            (.merge("a", into: "jobs"), .badRequest),
            (.migrate("a", from: 1, to: 1), .badRequest),
            (.migrate("a", from: 1, to: 9), .notFound),
            (.copies("a", 0), .badRequest),
            (.leave(9), .notFound),
        ] { #expect(directory.refusal(.begin(goal)) == code, "\(goal)") }
    }

    @Test func `a node that doesn't leave after all is active again`() {
        var directory = smallDirectory()
        directory.take(.begin(.leave(3)))
        #expect(directory.table.node(3)?.mode == .leaving)
        directory.take(.end(Array(directory.plans)[0].id, .cancelled))
        #expect(directory.table.node(3)?.mode == .active)
        directory.take(.begin(.leave(3)))
        directory.take(.end(Array(directory.plans)[1].id, .done))
        #expect(directory.table.node(3)?.mode == .left)
        directory.take(.begin(.leave(2)))
        #expect(directory.refusal(.begin(.leave(1))) == .conflict)
    }
}
