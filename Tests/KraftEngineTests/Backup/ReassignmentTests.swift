import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

/// Group `g0` has the commands 1 to 4, and gives 3 and 4 to `g1`, which has 11 and 12. One of the
/// groups is then taken from a node that has missed the hand-over.
@Suite("Keys get one owner again after a recovery")
struct ReassignmentTests {
    private let first = [
        KeyPart(.key, from: [], to: AuditLog.key(of: 10))!,
        KeyPart(.key, from: AuditLog.key(of: 10))!,
    ]
    private let moved = KeyPart(.key, from: AuditLog.key(of: 3), to: AuditLog.key(of: 10))!

    /// - `isTracking`: whether the groups keep track of their keys.
    private func before(isTracking: Bool = true) throws -> TestNode {
        let node = try TestNode(groups: 2, limits: LostLog.limits)
        for id: UInt64 in [1, 2, 3, 4, 11, 12] { try node.propose(id, to: id < 10 ? 0 : 1) }
        try node.settle()
        guard isTracking else { return node }
        for (slot, part) in zip(node.slots, first) {
            let (token, now) = (node.token(), node.now)
            try node.withEngine {
                $0.own(part, slot, at: .first, token: token, deadline: now + .seconds(9), now: now)
            }
        }
        return node
    }

    /// - `lost`: a receiver that no node has, in place of `g1`.
    private func beginHandOver(on node: TestNode, to lost: GroupID? = nil) throws {
        let (token, now, second) = (node.token(), node.now, node.engine.id(of: node.slots[1]))
        let receiver = lost ?? second
        try node.withEngine {
            $0.give(
                moved, of: node.slots[0], to: receiver, at: .first, from: .first, token: token,
                deadline: now + .seconds(9), now: now)
        }
    }

    private func after() throws -> TestNode {
        let node = try before()
        try beginHandOver(on: node)
        try node.run(.seconds(2))
        try #require(node.ids(0) == [1, 2])
        return node
    }

    /// - `nodes`: the one that has `g0`, and the one that has `g1`.
    private func changes(_ nodes: [TestNode]) throws -> [Reassignment.Change] {
        var marks: [BackupMark] = []
        for (number, node) in nodes.enumerated() {
            let mark = node.engine.backupMark(of: node.slots[number], firstPart: first[number])
            marks.append(try #require(mark))
        }
        return try Reassignment(marks).changes
    }

    /// Returns the refusal; nil if the change took effect.
    private func order(
        _ change: Reassignment.Change, _ nodes: [TestNode]
    ) throws -> Completion.Refusal? {
        let number = change.group.string == "g0" ? 0 : 1
        let node = nodes[number]
        let (slot, token, deadline) = (node.slots[number], node.token(), node.now + .seconds(9))
        try node.withEngine { $0.order(change, slot, token: token, deadline: deadline) }
        #expect(node.isDone(token) || node.refusal(of: token) != nil)
        return node.refusal(of: token)
    }

    private func write(
        _ id: UInt64, to number: Int, at epoch: Epoch, on node: TestNode
    ) throws -> RequestToken {
        let (slot, token, now) = (node.slots[number], node.token(), node.now)
        try node.withEngine { engine in
            encoded(AuditLog.Command(id: id)).withUnsafeBytes {
                engine.propose(
                    slot, $0, route: epoch, token: token, deadline: now + .seconds(9), now: now)
            }
        }
        return token
    }

    /// The groups own what the hand-over has left them, also after a restart.
    private func expectHandedOver(
        _ nodes: [TestNode], ids: [[UInt64]], sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let parts = [first[0].subtracting(moved), first[1].union(moved)]
        for (number, running) in nodes.enumerated() {
            let restarted = try TestNode(
                groups: 2, memory: running.memory, limits: LostLog.limits, life: 2)
            for node in [running, restarted] {
                let owned = node.engine.owned(node.slots[number])?.part
                #expect(owned == parts[number], sourceLocation: sourceLocation)
                #expect(node.ids(number).sorted() == ids[number], sourceLocation: sourceLocation)
            }
        }
    }

    @Test(arguments: [true, false])
    func `keys without an owner go to the group that has missed them`(isTracking: Bool) throws {
        let nodes = [try after(), try before(isTracking: isTracking)]
        let changes = try self.changes(nodes)
        #expect(changes.map(\.group.string) == ["g0", "g1"], "only the last one adds keys")
        for change in changes { #expect(try order(change, nodes) == nil) }
        let later = try #require(changes.last).later
        #expect(later > Epoch(1_000), "routers may remember epochs that were lost")
        let current = try write(5, to: 1, at: later, on: nodes[1])
        let stale = try write(13, to: 1, at: .first, on: nodes[1])
        #expect(nodes[1].isDone(current) && nodes[1].refusal(of: stale) == .staleRoute)
        try expectHandedOver(nodes, ids: [[1, 2], [5, 11, 12]])
    }

    @Test(arguments: [true, false])
    func `keys with two owners stay with the group that got them last`(isTracking: Bool) throws {
        let nodes = [try before(isTracking: isTracking), try after()]
        for change in try changes(nodes) { #expect(try order(change, nodes) == nil) }
        try expectHandedOver(nodes, ids: [[1, 2], [3, 4, 11, 12]])
    }

    @Test func `the heir of a lost group gets its keys, and skips its versions`() throws {
        let node = try before()
        let changes = try self.changes([node])
        let change = try #require(changes.first)
        let time = GroupTime(milliseconds: 1_800_000_000_000)
        let (slot, token, deadline) = (node.slots[0], node.token(), node.now + .seconds(9))
        try node.withEngine { $0.order(change, slot, token: token, deadline: deadline, time: time) }
        let owned = node.engine.owned(slot)?.part
        let version = node.engine.groups[slot].versionBase + node.last(0).rawValue
        #expect(node.isDone(token) && owned == KeyPart(allOf: .key))
        #expect(version >= time.firstUnusedVersion)
    }

    @Test func `a change is refused if its group has gone on`() throws {
        let nodes = [try before(), try after()]
        let changes = try self.changes(nodes)
        let change = try #require(changes.last)
        try beginHandOver(on: nodes[0])
        try nodes[0].run(.seconds(2))
        #expect(change.group.string == "g0")
        #expect(try order(change, nodes) == .staleRoute)
    }

    @Test func `nothing is reassigned while keys are on their way`() throws {
        let node = try before()
        try beginHandOver(on: node)
        let error = #expect(throws: KraftError.self) { try changes([node, node]) }
        #expect(error?.code == .conflict)
    }

    @Test func `a giver whose receiver is lost takes its keys back, with their data`() throws {
        let node = try before()
        try beginHandOver(on: node, to: GroupID(99))
        try node.run(.seconds(2))
        try #require(node.ids(0) == [1, 2])
        let changes = try self.changes([node, node])
        #expect(changes.map(\.group.string) == ["g1", "g0"], "no group may absorb the part later")
        #expect(changes.last?.takenBack == moved)
        for change in changes {
            var writer = ByteWriter()
            change.encode(into: &writer)
            let sent = try writer.bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try Reassignment.Change(from: &reader)
            }
            #expect(try order(sent, [node, node]) == nil)
        }
        let owned = node.engine.owned(node.slots[0])?.part
        #expect(owned == first[0] && node.ids(0).sorted() == [1, 2, 3, 4])
    }

    @Test func `a giver forgets its part if a lost receiver had passed it on`() throws {
        let nodes = [try before(), try after()]
        let found = nodes[1].engine.backupMark(of: nodes[1].slots[1], firstPart: nil)
        let taker = try #require(found)
        // It has the keys, but didn't take them from this giver.
        let heir = BackupMark(
            name: taker.name, id: taker.id, term: taker.term, appliedIndex: taker.appliedIndex,
            commandCount: 0, descriptor: Descriptor(owned: taker.owned, epoch: taker.epoch),
            restoration: nil, pieceSizeBytes: taker.pieceSizeBytes)
        try beginHandOver(on: nodes[0], to: GroupID(99))
        let mark = nodes[0].engine.backupMark(of: nodes[0].slots[0], firstPart: nil)
        let changes = try Reassignment([try #require(mark), heir]).changes
        #expect(changes.last?.deleted == moved)
        for change in changes { #expect(try order(change, nodes) == nil) }
        try expectHandedOver(nodes, ids: [[1, 2], [3, 4, 11, 12]])
    }

    @Test func `a giver keeps the keys of its part that nobody owns`() throws {
        let node = try before()
        try beginHandOver(on: node, to: GroupID(99))
        let marks = try [0, 1].map { (number: Int) -> BackupMark in
            let mark = node.engine.backupMark(of: node.slots[number], firstPart: first[number])
            return try #require(mark)
        }
        let passedOn = try #require(
            KeyPart(.key, from: AuditLog.key(of: 4), to: AuditLog.key(of: 10)))
        let heir = BackupMark(
            name: marks[1].name, id: marks[1].id, term: marks[1].term,
            appliedIndex: marks[1].appliedIndex, commandCount: 0,
            descriptor: Descriptor(owned: marks[1].owned.union(passedOn), epoch: Epoch(9)),
            restoration: nil, pieceSizeBytes: marks[1].pieceSizeBytes)
        let change = try #require(try Reassignment([marks[0], heir]).changes.last)
        #expect(change.deleted == passedOn && change.takenBack == moved.subtracting(passedOn))
        #expect(try order(change, [node, node]) == nil)
        #expect(node.ids(0).sorted() == [1, 2, 3])
    }

    @Test func `a keyspace whose keys never moved needs no change`() throws {
        let node = try before()
        #expect(try changes([node, node]) == [])
    }
}
