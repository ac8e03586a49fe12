import KraftEngineTypes
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftDirectory

/// Makes commands as a cluster would, and some that don't fit.
private struct Life {
    var directory = smallDirectory()
    var nextGroup = 0

    mutating func live(_ random: inout SeededRandom) {
        let groups = Array(directory.table.groups)
        let group = random.pick(groups)
        switch random.below(12) {
        case 0:
            let node = NodeID(UInt32(random.number(in: 1...9)))
            _ = directory.apply(
                .join(NodeRecord(node, address: "h\(random.below(3))", datacenter: "dc")))
        case 1:
            let node = NodeID(UInt32(random.number(in: 1...9)))
            _ = directory.apply(.setMode(node, random.pick(NodeMode.allCases)))
        case 2:
            var policy = PlacementPolicy()
            policy.migrationsAtOnce = random.number(in: 0...4)
            _ = directory.apply(.setPolicy(policy))
        case 3:
            nextGroup += 1
            _ = directory.apply(
                .createGroup(GroupDescriptor(GroupName("own\(nextGroup)")!), copies: 3))
        case 4: _ = directory.apply(.removeGroup(group.name, group.id))
        case 5, 6, 7: split(group, &random)
        case 8, 9: merge(group, into: random.pick(groups))
        case 10:
            nextGroup += 1
            let goal = random.pick(
                Goal.split(group.name, at: nil, into: GroupName("g\(nextGroup)")!),
                .copies(group.name, random.below(9)),
                .leave(NodeID(UInt32(random.number(in: 1...9)))),
                .rebalance, .migrate(group.name, from: 1, to: 2),
                .move(part(from: "c", to: "d"), from: group.name, to: "a"))
            _ = directory.apply(.begin(goal))
        default:
            guard let plan = random.element(Array(directory.plans)) else { return }
            _ = directory.apply(.end(plan.id, random.pick(.done, .cancelled, .failed("why"))))
        }
    }

    private mutating func split(_ group: GroupRecord, _ random: inout SeededRandom) {
        nextGroup += 1
        let border = [UInt8(random.number(in: 97...122)), UInt8(random.number(in: 97...122))]
        guard let owned = group.part, let upper = KeyPart(.key, from: border) else { return }
        let part = owned.intersection(upper)
        guard !part.isEmpty, part != owned else { return }
        directory.take(
            .publish(
                [
                    GroupDescriptor(
                        group.name, id: group.id, epoch: group.epoch.next,
                        part: owned.subtracting(part)),
                    GroupDescriptor(
                        GroupName("g\(nextGroup)")!, id: GroupID(UInt64(100 + nextGroup)),
                        incarnation: 1,
                        epoch: group.epoch.next, part: part),
                ], isPinned: random.chance(500)))
    }

    private mutating func merge(_ giver: GroupRecord, into receiver: GroupRecord) {
        guard let part = giver.part, let owned = receiver.part, giver != receiver else { return }
        let epoch = max(giver.epoch, receiver.epoch).next
        directory.take(
            .publish(
                [
                    GroupDescriptor(
                        giver.name, id: giver.id, epoch: epoch, part: KeyPart(noneOf: .key)),
                    GroupDescriptor(
                        receiver.name, id: receiver.id, epoch: epoch, part: owned.union(part)),
                ], isPinned: false))
    }
}

@Suite struct SpreadingTests {
    private func bytes(of value: some BinaryCodable) -> [UInt8] {
        var writer = ByteWriter()
        value.encode(into: &writer)
        return writer.bytes
    }

    /// Nil for bytes that are refused.
    private func decode<Value: BinaryCodable>(_ bytes: [UInt8], _: Value.Type = Value.self)
        -> Value?
    {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let value = try? Value(from: &reader), reader.remaining == 0 else { return nil }
            return value
        }
    }

    @Test func `a table that gets only the changes is the same as the directory's`() {
        FuzzRounds(60).run { mutator in
            var life = Life()
            var copies = [DirectoryTable](repeating: DirectoryTable(), count: 3)
            for _ in 0..<120 {
                life.live(&mutator.random)
                let place = mutator.random.below(3)
                guard mutator.random.chance(300) else { continue }
                // A node fetches from another one, which may be behind.
                let source =
                    mutator.random.chance(500) ? life.directory.table : mutator.random.pick(copies)
                let old = copies[place].version
                let changes = source.changes(since: min(old, source.version))
                #expect(decode(bytes(of: changes)) == changes)
                let isTaken = copies[place].take(changes)
                #expect(isTaken, FuzzRounds.hint(mutator))
                #expect(copies[place].version == max(old, source.version))
                #expect(copies[place].isSound)
            }
            for place in copies.indices {
                let update = life.directory.table.changes(since: copies[place].version)
                let isTaken = copies[place].take(update)
                #expect(isTaken, FuzzRounds.hint(mutator))
                #expect(copies[place] == life.directory.table, FuzzRounds.hint(mutator))
            }
        }
    }

    @Test func `a directory comes back from its bytes, which are the same for equal directories`()
        throws
    {
        FuzzRounds(60).run { mutator in
            var life = Life()
            for _ in 0..<80 { life.live(&mutator.random) }
            let bytes = bytes(of: life.directory)
            let copy: Directory? = decode(bytes)
            #expect(copy == life.directory, FuzzRounds.hint(mutator))
            #expect(copy.map { self.bytes(of: $0) } == bytes)
            #expect(copy?.digest() == life.directory.digest())
        }
    }

    @Test func `damaged bytes are refused or mean something sound`() {
        var life = Life()
        var random = SeededRandom(seed: 5)
        for _ in 0..<60 { life.live(&random) }
        let whole = bytes(of: life.directory)
        let changes = bytes(of: life.directory.table.changes(since: Epoch(4)))
        FuzzRounds(4_000).run { mutator in
            var damaged = whole
            mutator.mutate(&damaged, others: [changes])
            if let directory: Directory = decode(damaged) {
                #expect(directory.table.isSound, FuzzRounds.hint(mutator))
                #expect(bytes(of: directory) == damaged, FuzzRounds.hint(mutator))
            }
            damaged = changes
            mutator.mutate(&damaged, others: [whole])
            var table = life.directory.table
            if let update: DirectoryChanges = decode(damaged), table.take(update) {
                #expect(table.isSound, FuzzRounds.hint(mutator))
            }
        }
    }

    @Test func `what a node tells comes back from its bytes, and damage is noticed or harmless`() {
        var group = GroupReport(
            "a", id: GroupID(7), incarnation: 2, term: Term(900), leader: 3,
            members: [.init(1, .witness, .unknown), .init(2, .learner, .snapshot(percent: 40))],
            epoch: Epoch(5), owned: part(from: "x"))
        (group.givesTo, group.isJoint, group.sizeBytes) = ("b", true, 1 << 40)
        group.members[0].isLeaving = true
        group.load = .init(now: 77)
        var node = NodeReport(3, groups: ["b", "a"], hasRoom: false)
        // What earlier versions say.
        let short = NodeUpdate(node, [group])
        #expect(decode(bytes(of: short)) == short)
        node.missing = [4, 5]
        node.unknownPeers = [.init(4, store: 9, address: "h:4")]
        let update = NodeUpdate(node, [group])
        #expect(decode(bytes(of: update)) == update)
        FuzzRounds(2_000).run { mutator in
            var damaged = bytes(of: update)
            mutator.mutate(&damaged)
            guard let other: NodeUpdate = decode(damaged) else { return }
            #expect(bytes(of: other) == damaged, FuzzRounds.hint(mutator))
            var scheduler = DirectoryScheduler(now: .zero)
            scheduler.take(other.node, other.groups, at: .zero)
            _ = scheduler.next(smallDirectory(), at: .zero + .seconds(20))
        }
    }

    @Test func `commands and replies come back from their bytes`() {
        let node = NodeRecord(7, address: "a:1", http: "a:2", datacenter: "north")
        var patient = PlacementPolicy()
        (patient.mergeAfter, patient.isDividing) = (.seconds(3_600), false)
        // Can't be set any more, but may have been.
        var slow = PlacementPolicy()
        slow.migrationBytesPerSecond = 1 << 10
        let commands: [DirectoryCommand] = [
            .join(node), .setMode(300, .leaving), .setPolicy(PlacementPolicy()),
            .setPolicy(patient), .setPolicy(slow),
            .createKeyspace(
                KeyspaceRecord("kv", kind: .hash, placement: .slots(16)),
                [GroupDescriptor("a", part: KeyPart(allOf: .slots(16)))], copies: 3),
            .createGroup(GroupDescriptor("a", id: GroupID(.max), incarnation: 1 << 40), copies: 1),
            .removeGroup("a", GroupID(3)), .renew("a", GroupID(9), incarnation: 2),
            .publish([shape("a", 1, from: "x", to: "y", epoch: 900)], isPinned: true),
            .setHome("a", "south"), .begin(.split("a", at: [1, 2], into: "b")),
            .begin(.merge("a", into: "b")), .begin(.move(part(from: "k"), from: "a", to: "b")),
            .begin(.migrate("a", from: 1, to: 70_000)), .begin(.copies("a", 5)), .begin(.leave(1)),
            .begin(.maintenance(1)), .begin(.rebalance), .end(PlanID(200), .failed("no")),
        ]
        for command in commands {
            #expect(decode(bytes(of: command)) == command)
            FuzzRounds(200).run { mutator in
                var damaged = bytes(of: command)
                mutator.mutate(&damaged, others: commands.map { self.bytes(of: $0) })
                guard let other: DirectoryCommand = decode(damaged) else { return }
                #expect(bytes(of: other) == damaged, FuzzRounds.hint(mutator))
                var directory = smallDirectory()
                _ = directory.apply(other)
                #expect(directory.table.isSound, FuzzRounds.hint(mutator))
            }
        }
        for reply: DirectoryReply in [.done(at: Epoch(9)), .refused(Refusal(.conflict, "no"))] {
            #expect(decode(bytes(of: reply)) == reply)
        }
    }
}

extension FuzzRounds {
    static func hint(_ mutator: ByteMutator) -> Comment {
        Comment(rawValue: reproduction(mutator.seed))
    }
}
