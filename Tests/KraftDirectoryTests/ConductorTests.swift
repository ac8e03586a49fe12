import KraftEngineTypes
import KraftRouting
import RaftCore
import Testing

@testable import KraftDirectory

extension GroupStatus {
    /// A group on the nodes 1 to 3, as its leader sees it.
    init(_ name: GroupName, _ id: UInt64, owning owned: KeyPart? = nil) {
        self.init(
            slot: GroupSlot(rawValue: 0), name: name, id: GroupID(id), incarnation: 1,
            epoch: .first,
            owned: owned, state: .running, role: .leader, term: Term(1), leader: 1,
            commitIndex: .zero, appliedIndex: .zero, firstIndex: .zero, lastIndex: .zero,
            members: [], isJoint: false, isMembershipCommitted: true, committedConfiguration: .zero,
            replicas: [], isQuiesced: false)
    }
}

/// Node 1 leads the directory, and node 2 reports to it.
private struct Pair {
    var directory = smallDirectory()
    var (leader, follower) = (NodeAgent(), NodeAgent())
    var now = Instant.zero
    var seen = NodeAgent.Observation(
        node: 2, address: "host2:7001", datacenter: "east", hasRoom: true,
        peers: [],
        groups: [])

    /// A round of each. Returns the follower's effects.
    mutating func round() throws -> [NodeAgent.Effect] {
        now = now + .seconds(1)
        var own = seen
        (own.node, own.address, own.groups) = (1, "host1:7001", [GroupStatus(.directory, 9)])
        #expect(leader.look(own, at: now) == [.readDirectory])
        _ = leader.take(directory, at: now)
        return follower.take(answer: try leader.answer(report: report(), at: now))
    }

    mutating func report() -> [UInt8] {
        guard case .report(let bytes)? = follower.look(seen, at: now).first else { return [] }
        return bytes
    }
}

@Suite struct ConductorTests {
    @Test func `a node gets the table, and deletes only groups that it lists as removed`() throws {
        var pair = Pair()
        pair.directory.take(.createGroup(GroupDescriptor("old", id: GroupID(7)), copies: 3))
        pair.directory.take(.removeGroup("old", GroupID(7)))
        pair.seen.groups = [GroupStatus("old", 7), GroupStatus("unlisted", 8)]
        let effects = try pair.round()
        #expect(pair.follower.table == pair.directory.table)
        #expect(effects.contains(.learn(pair.directory.table)))
        #expect(effects.filter(\.isDeletion) == [.delete("old", GroupID(7), isReplaced: false)])
        pair.directory.take(.createGroup(GroupDescriptor("old", id: GroupID(10)), copies: 3))
        #expect(
            try pair.round().filter(\.isDeletion) == [.delete("old", GroupID(7), isReplaced: true)])
    }

    @Test func `a replica that has missed the end of a merge doesn't keep its node unready`() throws
    {
        var pair = Pair()
        pair.directory.take(.createGroup(GroupDescriptor("old", id: GroupID(7)), copies: 3))
        pair.directory.take(.removeGroup("old", GroupID(7)))
        pair.seen.groups = [GroupStatus("old", 7), GroupStatus("unlisted", 8)]
        for index in pair.seen.groups.indices {
            (pair.seen.groups[index].role, pair.seen.groups[index].leader) = (.candidate, .none)
        }
        #expect(
            try pair.round().filter(\.isDeletion) == [.delete("old", GroupID(7), isReplaced: true)])
    }

    @Test func `a leader that has missed the end of its merge is deleted`() throws {
        var pair = Pair()
        pair.directory.take(.createGroup(GroupDescriptor("old", id: GroupID(7)), copies: 3))
        pair.directory.take(.removeGroup("old", GroupID(7)))
        var old = GroupStatus("old", 7)
        (old.role, old.leader) = (.leader, pair.seen.node)
        old.handsOver = (part(from: "", to: "c"), GroupID(8))
        pair.seen.groups = [old]
        #expect(
            try pair.round().filter(\.isDeletion) == [.delete("old", GroupID(7), isReplaced: true)])
    }

    @Test func `a removed group stays while keys are on their way to it, or only in it`() throws {
        var pair = Pair()
        pair.directory.take(.createGroup(GroupDescriptor("old", id: GroupID(7)), copies: 3))
        pair.directory.take(.removeGroup("old", GroupID(7)))
        let keys = part(from: "", to: "c")
        var (old, giver) = (GroupStatus("old", 7), GroupStatus("a", 1))
        (old.leader, giver.handsOver) = (.none, (keys, old.id))
        pair.seen.groups = [old, giver]
        // The engine refuses this one until the hand-over has ended.
        #expect(
            try pair.round().filter(\.isDeletion) == [.delete("old", old.id, isReplaced: false)])
        (old.owned, old.epoch) = (keys, Epoch(3))
        pair.seen.groups = [old]
        #expect(try pair.round().filter(\.isDeletion) == [])
        var parting = old
        (parting.owned, parting.handsOver) = (KeyPart(noneOf: .key), (keys, giver.id))
        pair.seen.groups = [parting]
        #expect(try pair.round().filter(\.isDeletion) == [])
        pair.seen.groups = [old]
        // These keys have a later owner, so the replica is only stale.
        pair.directory.take(.publish([shape("a", 1, from: "", to: "m", epoch: 4)], isPinned: false))
        #expect(try pair.round().filter(\.isDeletion) == [.delete("old", old.id, isReplaced: true)])
    }

    @Test func `replicas of a deleted keyspace wait for no keys that are on their way`() throws {
        var pair = Pair()
        pair.directory.take(.foundKeyspace(books(), founders: []))
        let group = try #require(pair.directory.table.group("books.1"))
        pair.directory.take(.createGroup(GroupDescriptor("other", id: GroupID(70)), copies: 3))
        pair.directory.take(.removeKeyspace("books"))
        pair.seen.groups = [GroupStatus("books.1", group.id.rawValue)]
        #expect(
            try pair.round().filter(\.isDeletion) == [
                .delete("books.1", group.id, isReplaced: true)
            ])
    }

    /// The keyspace `books` was deleted before the directory knew the ids of its groups.
    private func droppedWhileItBegan() -> Pair {
        var pair = Pair()
        pair.directory.take(.foundKeyspace(books(), founders: [[1, 2], [1, 2]]))
        pair.directory.take(.removeKeyspace("books"))
        return pair
    }

    @Test func `groups of a deleted keyspace go, even if their ids were never listed`() throws {
        var pair = droppedWhileItBegan()
        pair.seen.groups = [
            GroupStatus("books.1", 71), GroupStatus("books.2.2", 72), GroupStatus("other.1", 73),
        ]
        #expect(
            try pair.round().filter(\.isDeletion) == [
                .delete("books.1", GroupID(71), isReplaced: true),
                .delete("books.2.2", GroupID(72), isReplaced: true),
            ])
    }

    @Test func `a split of a split goes with its keyspace, but a later namesake stays`() throws {
        var pair = droppedWhileItBegan()
        var later = GroupStatus("books.1.2.3", 72)
        later.epoch = DirectoryTable.epoch(after: pair.directory.table.version)
        pair.seen.groups = [GroupStatus("books.2.2.3.4", 71), later]
        #expect(
            try pair.round().filter(\.isDeletion) == [
                .delete("books.2.2.3.4", GroupID(71), isReplaced: true)
            ])
    }

    @Test func `no group is deleted for its name by a table that may be out of date`() throws {
        var pair = droppedWhileItBegan()
        _ = try pair.round()
        pair.seen.groups = [GroupStatus("books.1", 71)]
        _ = pair.report()
        let unanswered = pair.follower.take(answer: nil)
        #expect(unanswered.filter(\.isDeletion) == [])

        var own = pair.seen
        own.node = 1
        own.groups.append(GroupStatus(.directory, 9))
        let deletion = NodeAgent.Effect.delete("books.1", GroupID(71), isReplaced: true)
        let reads: [(Directory?, [NodeAgent.Effect])] = [(nil, []), (pair.directory, [deletion])]
        for (directory, deletions) in reads {
            _ = pair.leader.look(own, at: pair.now)
            let effects = pair.leader.take(directory, at: pair.now)
            #expect(effects.filter(\.isDeletion) == deletions)
        }
    }

    @Test func `once the name is in use again, only a replica that knows its epoch goes`() throws {
        var pair = droppedWhileItBegan()
        pair.directory.take(.foundKeyspace(books(), founders: [[1], [1]]))
        var applied = GroupStatus("books.1", 71)
        applied.appliedIndex = LogIndex(3)
        pair.seen.groups = [applied, GroupStatus("books.2", 72)]
        #expect(
            try pair.round().filter(\.isDeletion) == [
                .delete("books.1", GroupID(71), isReplaced: true)
            ])
    }

    @Test func `a listed group stays, although its name points to a deleted keyspace`() throws {
        var pair = droppedWhileItBegan()
        pair.directory.take(.createGroup(GroupDescriptor("books.1", id: GroupID(71)), copies: 3))
        pair.seen.groups = [GroupStatus("books.1", 71)]
        #expect(try pair.round().filter(\.isDeletion) == [])
    }

    @Test func `a single group that is made again stays, although it isn't listed yet`() throws {
        var pair = Pair()
        pair.directory.take(.createGroup(GroupDescriptor("shop.1", id: GroupID(7)), copies: 3))
        pair.directory.take(.removeGroup("shop.1", GroupID(7)))
        (pair.seen.serves, pair.seen.groups) = (["shop.1"], [GroupStatus("shop.1", 8)])
        #expect(try pair.round().filter(\.isDeletion) == [])
    }

    @Test func `a deleted keyspace is closed by the next answer`() throws {
        var pair = Pair()
        pair.directory.take(.foundKeyspace(books(), founders: [[1, 2], [1, 3]]))
        pair.seen.serves = ["books"]
        #expect(try pair.round().contains(.found("books.1", keyspace: "books", voters: [1, 2])))
        pair.directory.take(.removeKeyspace("books"))
        #expect(try pair.round().contains(.close(keyspace: "books")))
        #expect(pair.follower.table == pair.directory.table)
    }

    @Test func `a node reports once a second, and sooner if its replica has an update`() throws {
        var pair = Pair()
        for _ in 0..<2 { _ = try pair.round() }
        let (soon, version) = (pair.now + NodeAgent.tick, pair.follower.table.version)
        #expect(!pair.follower.isDue(at: soon, replicaVersion: version))
        #expect(pair.follower.isDue(at: soon, replicaVersion: version.next))
        #expect(pair.follower.isDue(at: pair.now + .seconds(1), replicaVersion: nil))
    }

    @Test func `rounds follow at once while a keyspace is created, and slow down if it stalls`()
        throws
    {
        var pair = Pair()
        for _ in 0..<2 { _ = try pair.round() }
        func pause(_ agent: NodeAgent, later: UInt64 = 0, roundTime: UInt64 = 0) -> Nanoseconds {
            agent.pause(after: .milliseconds(roundTime), at: pair.now + .milliseconds(later))
        }
        #expect(pause(pair.follower) == NodeAgent.tick && pause(pair.leader) == NodeAgent.tick)

        pair.follower.opened(keyspace: "books", at: pair.now)
        #expect(pair.follower.isDue(at: pair.now, replicaVersion: nil))
        #expect(pause(pair.follower) == .milliseconds(1))
        #expect(pause(pair.follower, later: 400) == .milliseconds(50))
        #expect(pause(pair.follower, roundTime: 30) == .milliseconds(30))
        #expect(pause(pair.follower, later: 2_000) == NodeAgent.tick)

        // The leader learns of it from the report, and the follower of the next step from the table.
        pair.seen.serves = ["books"]
        _ = try pair.round()
        #expect(pause(pair.leader) == .milliseconds(1))
        pair.directory.take(.foundKeyspace(books(), founders: [[1, 2], [1, 2]]))
        _ = try pair.round()
        #expect(pause(pair.follower) == .milliseconds(1))
        for _ in 0..<2 { _ = try pair.round() }
        #expect(!pair.follower.isDue(at: pair.now + NodeAgent.tick, replicaVersion: nil))
        #expect(!pair.leader.isDue(at: pair.now + NodeAgent.tick, replicaVersion: nil))
    }

    @Test func `a keyspace's deletion ends when no node can open it by its lease`() throws {
        var pair = Pair()
        pair.directory.take(.foundKeyspace(books(), founders: []))
        pair.directory.take(.createGroup(GroupDescriptor(.directory, id: GroupID(9)), copies: 3))
        for _ in 0..<6 { _ = try pair.round() }
        #expect(pair.follower.leaseEnd == pair.now + NodeAgent.tableLease)
        pair.directory.take(.begin(.deleteKeyspace("books")))
        let plan = try #require(pair.directory.runningPlans.first { _ in true })
        pair.directory.take(.removeKeyspace("books"))
        // The follower is told, reports that, and the leader sees the report.
        for isDone in [false, false, true] {
            _ = try pair.round()
            #expect((pair.leader.office?.step(of: plan) == .done) == isDone)
        }
    }

    @Test func `a node has no lease until it has deleted the idle replicas of a deleted keyspace`()
        throws
    {
        var pair = droppedWhileItBegan()
        let replica = GroupStatus("books.1.2", 71)
        pair.seen.groups = [replica]
        _ = pair.report()
        _ = pair.follower.take(answer: nil)
        pair.seen.scope = pair.follower.nextScope(at: pair.now)
        pair.seen.groups = []
        _ = try pair.round()
        #expect(pair.follower.leaseEnd == .zero && pair.follower.isCatchingUp)
        #expect(pair.follower.nextScope(at: pair.now).groups.contains(replica.name))
        pair.seen.groups = [replica]
        #expect(try pair.round().contains(where: \.isDeletion))
        #expect(pair.follower.leaseEnd > pair.now)
    }

    @Test func `thousands of groups travel in pieces, and then cost no bytes until one changes`()
        throws
    {
        var pair = Pair()
        let names = (0..<9_000).map { GroupName(String(repeating: "g", count: 40) + "\($0)")! }
        let groups = names.enumerated().map { GroupDescriptor($1, id: GroupID(UInt64($0 + 100))) }
        pair.directory.take(
            .createKeyspace(
                KeyspaceRecord("many", kind: .custom, placement: nil), groups, copies: 3))
        pair.seen.groups = groups.map { GroupStatus($0.name, $0.id!.rawValue) }
        _ = try pair.round()
        #expect(pair.follower.hasMoreToReport && pair.follower.table.groupCount == 0)
        #expect(pair.leader.office?.scheduler.reports.node(2) == nil)
        _ = try pair.round()
        #expect(pair.follower.table == pair.directory.table)
        #expect(pair.leader.office?.scheduler.reports.node(2)?.groups == names.sorted())
        let idle = pair.report()
        #expect(idle.count < 80)
        pair.seen.groups[7].term = Term(2)
        // The first report of the change is lost, and an earlier one comes late.
        #expect(pair.report().count < 200)
        _ = try pair.round()
        _ = try pair.leader.answer(report: idle, at: pair.now)
        #expect(pair.leader.office?.scheduler.reports.group(names[7])?.term == Term(2))
        #expect(pair.report().count == idle.count)
    }

    @Test func `a report says what the node serves, and where it is`() throws {
        var pair = Pair()
        pair.seen.serves = ["kv", "books"]
        _ = try pair.round()
        let profile = pair.leader.office?.scheduler.reports.node(2)?.profile
        #expect(profile == .init(serves: ["books", "kv"], datacenter: "east"))
    }

    @Test func `only the leader takes reports, and only sound ones`() throws {
        var pair = Pair()
        let report = pair.report()
        func code(_ report: [UInt8]) -> KraftError.Code? {
            do throws(KraftError) { _ = try pair.leader.answer(report: report, at: .zero) } catch {
                return error.code
            }
            return nil
        }
        #expect(code(report) == .notFound)
        _ = try pair.round()
        #expect(code(report) == nil && code(report.dropLast()) == .badRequest)
    }

    @Test func `orders, goals and commands survive their bytes, and damage doesn't trap`() {
        let keys = part(from: "c", to: "f")
        let change = MembershipChange(add: [.init(4, .witness), .init(5, .voter)], remove: [1])
        check([
            Action.Order.change("a", change), .transfer("a", from: 1, to: 2), .split("a"),
            .split("a", at: [7], into: "b"), .merge("a", into: "b"),
            .move(keys, from: "a", to: "b"),
            .remove("a", GroupID(3)), .own("a", keys, atLeast: Epoch(70_000)),
            .carve(keys, from: "a", into: "b"),
        ])
        let settings = KeyspaceSettings(copies: 5, mergeAfter: .seconds(1), isDividing: false)
        check([
            DirectoryCommand.begin(.create("c", keys, from: "a", on: [1, 2])),
            .begin(.createKeyspace(books(settings))), .begin(.deleteKeyspace("books")),
            .setKeyspace("kv", settings), .foundKeyspace(books(), founders: [[1], [2, 3]]),
            .endFounding("books.1"), .removeKeyspace("books"), .pin("a", anchors: 2),
        ])
    }

    private func check<Value: BinaryCodable & Equatable>(_ values: [Value]) {
        for value in values {
            let bytes = bytesOf(value)
            #expect(valueOf(bytes) == value)
            for place in bytes.indices {
                #expect(valueOf(Array(bytes[..<place])) as Value? == nil)
                var damaged = bytes
                damaged[place] ^= 0x81
                #expect(valueOf(damaged) != value)
            }
        }
    }

    @Test func `an order makes its groups track their keys, and a split finds the median`() throws {
        let owned = part(from: "", to: "m")
        var run = OrderRun(.split("a"))
        #expect(
            try run.next([GroupStatus("a", 1)]) { _ in owned } == .track("a", owned, at: .first))
        let tracked = [GroupStatus("a", 1, owning: owned)]
        #expect(try run.next(tracked) { _ in nil } == .findMiddle(owned))
        #expect(throws: KraftError.self) { try run.take(middle: nil) }
        try run.take(middle: Array("f".utf8))
        let split = OrderRun.Step.split(part(from: "f", to: "m"), into: "a.2", at: .first)
        #expect(try run.next(tracked) { _ in nil } == split)
        var witness = tracked[0]
        witness.role = .witness
        #expect(throws: KraftError.self) {
            try OrderRun(.own("a", owned, atLeast: Epoch(9))).next([witness]) { _ in nil }
        }
        let move = OrderRun(.move(part(from: "k"), from: "a", to: "b"))
        let both = tracked + [GroupStatus("b", 2, owning: part(from: "m"))]
        #expect(try move.next(both) { _ in nil } == .move(part(from: "k", to: "m"), to: "b"))
    }

    @Test func `keys go slice by slice, until they are refused too often or the time is over`()
        throws
    {
        var giver = GroupStatus("a", 1, owning: part(from: "", to: "m"))
        let receiver = GroupStatus("b", 2, owning: part(from: "m"))
        let end = Instant.zero + .seconds(10)
        var move = try SlicedMove(
            part(from: "c", to: "m"), from: giver, to: receiver, borders: [Array("h".utf8)],
            bytesPerSecond: SlicedMove.sliceSizeBytes, until: end)
        #expect(try move.next(giver, receiver, at: .zero) == .give(part(from: "c", to: "h")))
        giver.owned = giver.owned?.subtracting(part(from: "c", to: "h"))
        #expect(try move.next(giver, receiver, at: .zero) == .wait(.seconds(1), for: nil))
        #expect(try move.next(giver, receiver, at: .zero) == .give(part(from: "h", to: "m")))
        #expect(throws: SlicedMove.cancelled("a")) { try move.next(giver, receiver, at: end) }
        for _ in 0..<8 { move.gave() }
        #expect(throws: KraftError.self) { try move.next(giver, receiver, at: .zero) }
        giver.owned = part(from: "", to: "c")
        #expect(try move.next(giver, receiver, at: .zero) == .done)
    }
}

extension NodeAgent.Effect {
    fileprivate var isDeletion: Bool { if case .delete = self { true } else { false } }
}

func bytesOf(_ value: some BinaryCodable) -> [UInt8] {
    var writer = ByteWriter()
    value.encode(into: &writer)
    return writer.bytes
}

func valueOf<Value: BinaryCodable>(_ bytes: [UInt8]) -> Value? {
    bytes.withUnsafeBytes {
        var reader = ByteReader($0)
        return try? Value(from: &reader)
    }
}
