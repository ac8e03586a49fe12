import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("A group's rules, in entries and in snapshots")
struct GroupRulesTests {
    private let all = KeyPart(allOf: .key)

    private func decode(order bytes: [UInt8]) -> RangeOrder? {
        bytes.withUnsafeBytes { RangeOrder.decode($0) }
    }

    private func decode(state bytes: [UInt8]) -> EngineState? {
        bytes.withUnsafeBytes { try? EngineState.decode($0, at: WireSamples.snapshot.position) }
    }

    @Test func `the orders that set rules have these bytes, and no shorter or longer ones`() {
        let samples: [(order: RangeOrder, hex: HexBytes)] = [
            (.confine(all), "0B 00 01000000 00000000"), (.audit, "0F"), (.auditFootprints, "11"),
            (.auditPartitions(.components(1, separator: "/")), "12 012F0100 00000000"),
            (.auditPositions(.undeclared, isInPlace: false), "16 00000000 00000000 00"),
            (.auditPositions(.wholeKeyspace, isInPlace: true), "16 02010000 00000000 01"),
            (.skip(upTo: GroupTime(milliseconds: 0x0102)), "0C 0201000000000000"),
            (
                .reassign(all, at: Epoch(2), to: Epoch(0x0402)),
                "0D 0200000000000000 00 01000000 00000000 0204000000000000"
            ),
        ]
        for sample in samples {
            let bytes = sample.hex.bytes
            #expect(hex(sample.order) == sample.hex)
            #expect(decode(order: bytes) == sample.order)
            #expect(decode(order: bytes + [0]) == nil)
            for count in bytes.indices { #expect(decode(order: Array(bytes[..<count])) == nil) }
        }
    }

    @Test func `the rules of format 9 have these bytes, and an adopter begins below them`() {
        func decode(_ hex: HexBytes) -> GroupRules? {
            hex.bytes.withUnsafeBytes {
                var reader = ByteReader($0)
                return try? GroupRules(from: &reader)
            }
        }
        let declared = GroupRules(
            auditLevel: .positions, partitionKey: .wholeKey, isDeclaredInPlace: true)
        let samples: [(GroupRules, HexBytes)] = [
            (GroupRules(auditLevel: .positions), "0000000000000000 56 0000000000000000"),
            (declared, "0000000000000000 D6 0001000000000000"),
        ]
        for (rules, bytes) in samples { #expect(hex(rules) == bytes && decode(bytes) == rules) }
        #expect(decode("0000000000000000 D6 0000000000000000") == nil, "nothing is declared")
        #expect(decode("0000000000000000 96 0001000000000000") == nil, "the level is too low")
        #expect(declared.ofAdopter(declaring: .undeclared) == GroupRules(auditLevel: .partitions))
    }

    @Test func `a group takes one declaration in place, and admits a program without it`() throws {
        let node = try TestNode(groups: 1, limits: LostLog.limits)
        let (slot, deadline) = (node.slots[0], node.now + .seconds(1))
        let programs: [PartitionKey] = [.undeclared, .wholeKey, .wholeKeyspace]
        for logged in programs {
            let order = RangeOrder.auditPositions(logged, isInPlace: false)
            try node.withEngine { $0.order(order, slot, .engine, deadline: deadline) }
            let admitted: [Bool] = programs.map { node.engine.groups[slot].admits($0) }
            #expect(admitted == [true, true, !logged.isDeclared])
        }
    }

    @Test func `no order makes an epoch fall, or leaves versions no room to rise`() {
        let orders: [RangeOrder] = [
            .reassign(all, at: Epoch(2), to: Epoch(2)), .reassign(all, at: Epoch(2), to: .first),
            .skip(upTo: GroupTime(milliseconds: 1 << 48)),
        ]
        for order in orders { #expect(decode(order: encoded(order)) == nil) }
    }

    @Test func `a skip by a clock that is behind lowers no version`() {
        var rules = GroupRules()
        rules.skipVersions(upTo: .zero, at: LogIndex(9))
        #expect(rules == GroupRules())
        rules.skipVersions(upTo: GroupTime(milliseconds: 2), at: LogIndex(48))
        #expect(rules.versionBase == 2_000)
        rules.skipVersions(upTo: GroupTime(milliseconds: 1), at: LogIndex(50))
        #expect(rules.versionBase == 2_000)
    }

    @Test func `a state with rules, or with a split that isn't over, is read as it was written`()
        throws
    {
        #expect(SnapshotSample.statesOfFormat5.count == 4)
        for state in SnapshotSample.statesOfFormat5 {
            let bytes = SnapshotSample.bytes(of: state)
            let found = try #require(decode(state: bytes))
            #expect(bytes.first == 3)
            #expect(found.rules == state.rules && found.keyRange?.child == state.keyRange?.child)
            #expect(found.keyRange?.isChildSafe == state.keyRange?.isChildSafe)
            #expect(found.keyRange?.descriptor == state.keyRange?.descriptor)
        }
    }

    @Test func `any other state has the version that released nodes read`() throws {
        var state = try #require(SnapshotSample.statesOfFormat5.last)
        state.rules = GroupRules()
        state.keyRange?.isChildSafe = false
        let bytes = SnapshotSample.bytes(of: state)
        state.keyRange?.child = nil
        #expect(bytes.first == 2 && bytes == SnapshotSample.bytes(of: state))
    }

    @Test func `a state of version 3 that no node could have written is refused`() {
        let plain = SnapshotSample.all[1].state
        let noRules: [UInt8] = [3] + Array(plain.dropFirst()) + encoded(GroupRules())
        let child: [UInt8] = [1, 9, 0, 0, 0, 0, 0, 0, 0]
        #expect(decode(state: plain) != nil)
        #expect(decode(state: noRules + child) == nil, "a child without a shape")
        #expect(decode(state: noRules + [0]) == nil, "neither rules nor a child")
    }

    @Test func `a recovered group keeps its rules, and a group that adopts the state doesn't`()
        throws
    {
        let state = try #require(SnapshotSample.statesOfFormat5.first)
        var owner = state.owner
        #expect(state.owned(by: owner).rules == GroupRules())
        owner.epoch = nil
        #expect(state.owned(by: owner).rules == state.rules)
    }
}
