import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

/// Groups `g0` and `g1` on one node own the lower and the upper half of all keys. Each has ten commands.
@Suite struct HandOverTests {
    private static let upperHalf: UInt64 = 1 << 63
    private static let lower = KeyPart(.key, from: [], to: AuditLog.key(of: upperHalf))!
    private static let upper = KeyPart(.key, from: AuditLog.key(of: upperHalf))!
    /// The commands 3 to 5 of `g0`, and 6 to 8.
    private static let some = KeyPart(.key, from: AuditLog.key(of: 3), to: AuditLog.key(of: 6))!
    private static let more = KeyPart(.key, from: AuditLog.key(of: 6), to: AuditLog.key(of: 9))!
    private static let all = (1...10 as ClosedRange<UInt64>).flatMap { [$0, upperHalf + $0] }
        .sorted()

    private func makeNode() throws -> TestNode {
        let node = try TestNode(groups: 2, limits: LostLog.limits)
        for id in 1...10 as ClosedRange<UInt64> {
            try node.propose(id, to: 0)
            try node.propose(HandOverTests.upperHalf + id, to: 1)
        }
        try node.settle()
        for (number, part) in [HandOverTests.lower, HandOverTests.upper].enumerated() {
            try order(on: node) { engine, token, now in
                engine.own(
                    part, node.slots[number], at: .first, token: token, deadline: now + .seconds(9),
                    now: now)
            }
        }
        return node
    }

    private func order(
        on node: TestNode, _ body: (inout Engine, RequestToken, Instant) -> Void
    ) throws {
        let token = node.token()
        try node.withEngine { body(&$0, token, node.now) }
        #expect(node.outcomes[token] != nil)
    }

    private func give(_ part: KeyPart, on node: TestNode) throws {
        let epochs = node.slots.compactMap { node.engine.owned($0)?.epoch }
        try #require(epochs.count == 2)
        let receiver = node.engine.id(of: node.slots[1])
        try order(on: node) { engine, token, now in
            engine.give(
                part, of: node.slots[0], to: receiver, at: epochs[1], from: epochs[0], token: token,
                deadline: now + .seconds(9), now: now)
        }
        #expect(outgoing(on: node)?.part == part)
    }

    private func outgoing(on node: TestNode) -> Descriptor.Outgoing? {
        node.engine.groups[node.slots[0]].keyRange?.descriptor.outgoing
    }

    private func child(on node: TestNode) -> GroupID? {
        node.engine.status(of: node.slots[0]).splitOff
    }

    private func incoming(on node: TestNode) -> Descriptor.Incoming? {
        node.engine.groups[node.slots[1]].keyRange?.descriptor.incoming
    }

    /// Which of the two groups may be removed.
    private func removable(on node: TestNode) -> [Bool] {
        node.slots.map { node.engine.mayRemove($0) }
    }

    /// Makes each of these a new group with the same log, one after the other.
    private func recover(_ memory: LogMemory, _ groups: [String] = ["g0"]) throws -> TestNode {
        var disk = RecoveryDisk(memory)
        for group in groups {
            var recovery = try QuorumRecovery(
                &disk, owner: LostLog.owner, segmentSizeBytes: LostLog.segmentSizeBytes, seed: 5)
            let name = try #require(GroupName(group))
            let recovered = try recovery.recover(name, &disk) { _, _, _ throws(KraftError) in
                throw KraftError(.storage, "there is no snapshot in this log")
            }
            #expect(recovered.id != recovered.oldID)
        }
        return try TestNode(groups: 2, memory: disk.memory, limits: LostLog.limits, life: 2)
    }

    /// Each key has one owner, which has its commands.
    private func expectWhole(
        _ node: TestNode, sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let parts = node.slots.compactMap { node.engine.owned($0)?.part }
        #expect(
            parts.count == 2 && parts[0].isDisjoint(with: parts[1])
                && parts[0].union(parts[1]) == KeyPart(allOf: .key),
            "\(parts)", sourceLocation: sourceLocation)
        #expect(
            (node.ids(0) + node.ids(1)).sorted() == HandOverTests.all,
            sourceLocation: sourceLocation)
    }

    // MARK: Recovery from one replica

    @Test(
        "either group can be recovered from one replica at any point of a hand-over",
        arguments: [["g0"], ["g1"], ["g1", "g0", "g1"]])
    func recovered(groups: [String]) throws {
        let node = try makeNode()
        var images: [LogMemory] = []
        node.watchDisk { images.append($0) }
        try give(HandOverTests.some, on: node)
        try node.run(.seconds(1))
        expectWhole(node)
        #expect(node.rare.partsTaken == 1 && images.count > 6)
        for image in images {
            let next = try recover(image, groups)
            try next.run(.seconds(5))
            expectWhole(next)
        }
    }

    @Test func `a group that was recovered from one replica knows the group that was split off it`()
        throws
    {
        let node = try makeNode()
        let name = try #require(GroupName("child"))
        try order(on: node) { engine, token, now in
            engine.split(
                HandOverTests.some, off: node.slots[0], into: name, at: .first, token: token,
                deadline: now + .seconds(9), now: now)
        }
        let child = try #require(self.child(on: node))
        let next = try recover(node.memory)
        #expect(self.child(on: next) == child)
        let slot = next.engine.slot(of: child)
        #expect(slot != nil)
        #expect(next.rare.childrenHomeless == 0)
    }

    // MARK: One after another

    @Test func `a hand-over right after another one begins with its own first piece`() throws {
        let node = try makeNode()
        try give(HandOverTests.some, on: node)
        for _ in 0..<100 where outgoing(on: node) != nil { try node.run(.milliseconds(1)) }
        try give(HandOverTests.more, on: node)
        try node.run(.seconds(5))
        #expect(node.rare.partsTaken == 2)
        expectWhole(node)
    }

    @Test func `an order that may still take effect is repeated until there is an answer`() throws {
        let giver = GroupID(7)
        var handOvers = HandOvers()
        handOvers.begin(giver, now: .zero)
        var now = Instant.zero
        for _ in 0..<20 {
            let order = handOvers.next(giver, stream: Term(3), byteCount: 1, now: now)
            #expect(order?.step == .deliver(0), "the last order may still take effect")
            handOvers.answered(try #require(order).request, .unknown, now: now)
            now = now + HandOvers.pause
        }
    }

    // MARK: Receivers that don't take the part

    @Test func `a group can't be removed while keys are on their way to it`() throws {
        let node = try makeNode()
        try node.withEngine { $0.stopGroup(node.slots[1], now: node.now) }
        #expect(removable(on: node) == [true, true])
        try give(HandOverTests.some, on: node)
        try node.run(.seconds(1))
        #expect(incoming(on: node) == nil)
        #expect(removable(on: node) == [false, false])
        try node.withEngine { $0.startGroup(node.slots[1], now: node.now) }
        try node.run(.seconds(5))
        #expect(removable(on: node) == [true, true])
        expectWhole(node)
    }

    @Test func `a receiver that claims to have more pieces than there are doesn't get the part`()
        throws
    {
        let node = try makeNode()
        try node.withEngine { $0.stopGroup(node.slots[1], now: node.now) }
        try give(HandOverTests.some, on: node)
        try node.run(.seconds(1))
        let later = node.now + .seconds(1)
        let reply = HandOvers.Answer.reply(.staged, pieceCount: 1 << 61)
        try node.withEngine { engine in
            let group = engine.groups[node.slots[0]].id
            let order = engine.handOvers.next(
                group, stream: engine.groups[node.slots[0]].raft.term, byteCount: 0,
                now: later)
            let answer = reply.withUnsafeBytes { HandOvers.Answer(reply: $0) }
            engine.handOvers.answered(order?.request ?? 0, answer, now: node.now)
            engine.startGroup(node.slots[1], now: node.now)
        }
        try node.run(.seconds(10))
        #expect(node.rare.partsTakenBack == 1 && node.rare.partsTaken == 0)
        expectWhole(node)
    }

    /// The leader that sent them is lost, and the group was recovered from a replica that never heard of
    /// its term.
    @Test func `pieces from a leader with a higher term don't keep the next one from giving up`()
        throws
    {
        let node = try makeNode()
        try node.withEngine { $0.stopGroup(node.slots[1], now: node.now) }
        try give(HandOverTests.some, on: node)
        let outgoing = try #require(self.outgoing(on: node))
        try node.withEngine { engine in
            let receiver = node.slots[1]
            guard var shape = engine.groups[receiver].keyRange else { return }
            _ = try shape.descriptor.stage(
                0, of: outgoing.id, stream: Term(1_000), at: outgoing.receiverEpoch)
            shape.staged = [[1]]
            engine.groups[receiver].keyRange = shape
            engine.startGroup(node.slots[1], now: node.now)
        }
        let last = node.last(1)
        try node.run(.seconds(5))
        #expect(node.rare.partsTakenBack == 1)
        #expect(node.last(1) - last < 50, "the receiver's log is flooded")
        expectWhole(node)
        try give(HandOverTests.some, on: node)
        try node.run(.seconds(1))
        #expect(node.rare.partsTaken == 1)
        expectWhole(node)
    }

    @Test func `a part that no group would take comes back without asking`() {
        var handOvers = HandOvers()
        let steps: [(Int, HandOvers.Step)] = [
            (Parcel.sizeLimitBytes, .deliver(0)), (Parcel.sizeLimitBytes + 1, .settle(.takeBack)),
        ]
        for (byteCount, step) in steps {
            handOvers.begin(GroupID(1), now: .zero)
            let order = handOvers.next(
                GroupID(1), stream: Term(1), byteCount: byteCount, now: .zero)
            #expect(order?.step == step)
        }
    }

    /// The bytes are never touched, so they take no memory.
    @Test func `a part that no group takes doesn't hold snapshots up`() throws {
        let node = try makeNode()
        try node.withEngine { $0.stopGroup(node.slots[1], now: node.now) }
        try give(HandOverTests.some, on: node)
        var policy = SnapshotPolicy()
        policy.entryLimit = 1
        let isDue = try node.withEngine { engine in
            let slot = node.slots[0]
            let shape = engine.groups[slot].keyRange
            defer { engine.groups[slot].keyRange = shape }
            return [Parcel.sizeLimitBytes, Parcel.sizeLimitBytes + 1].map { size in
                engine.groups[slot].keyRange?.parcel = Array(unsafeUninitializedCapacity: size) {
                    $1 = size
                }
                return engine.groups[slot].isCaptureDue(policy, now: node.now)
            }
        }
        #expect(isDue == [true, true])
    }

    @Test(arguments: [1, 7, 8, 9, 16, 20])
    func `a snapshot holds a part of any length`(count: Int) throws {
        let part = (0..<count).map { UInt8($0) }
        var writer = ByteWriter()
        Parcel.encode(part, chunkSizeBytes: 8, into: &writer)
        #expect(writer.count == count + 4 * (count / 8 + 1))
        writer.write(UInt8(42))
        try writer.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            let decoded = try Parcel.decode(from: &reader, chunkSizeBytes: 8)
            let remaining = reader.remaining
            #expect(decoded == part && remaining == 1)
        }
    }
}
