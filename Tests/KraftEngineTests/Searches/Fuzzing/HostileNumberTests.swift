import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// One node names numbers that can't be. That may cost its own connection, and nobody else anything.
@Suite("Numbers that a bad peer makes up")
struct HostileNumberTests {
    /// The highest that can be read.
    private static let top = ByteReader.numberLimit - 1
    private static let end = EntryPosition(index: LogIndex(top), term: Term(top))

    private static let raft: [Message] = {
        let term = Term(top)
        let before = EntryPosition(index: LogIndex(top), term: Term(top - 1))
        let configuration = Membership(voters: [1, 2, 3]).map {
            Raft.Configuration(index: .zero, membership: $0)
        }
        var messages: [Message] = [
            .append(
                .init(term: term, previous: .start, entriesTerm: term, count: 0, commit: .zero)),
            .append(
                .init(term: term, previous: end, entriesTerm: term, count: 0, commit: end.index)),
            .appendReply(.init(term: term, index: end.index, isRejected: false, hint: .start)),
            .appendReply(.init(term: term, index: end.index, isRejected: true, hint: end)),
            .heartbeat(.init(term: term, commit: end.index, readSequence: .max)),
            .heartbeatReply(.init(term: term, readSequence: .max)),
            .voteReply(.init(term: term, isPreVote: false, isGranted: false)),
            .voteReply(.init(term: term, isPreVote: true, isGranted: true)),
            .timeoutNow(.init(term: term)), .resigned(.init(term: term)),
            .removed(.init(term: term, committed: end)),
        ]
        for (isPreVote, isTransfer) in [(true, false), (false, false), (false, true)] {
            messages.append(
                .vote(
                    .init(
                        term: term, last: before, isPreVote: isPreVote, isTransfer: isTransfer)))
        }
        if let configuration {
            for position in [end, EntryPosition(index: end.index, term: Term(1))] {
                messages.append(
                    .snapshot(
                        .init(
                            term: position.term == term ? term : Term(1_000), position: position,
                            configuration: configuration)))
            }
        }
        return messages
    }()

    private static var messages: [[UInt8]] {
        var all = raft.map { message in
            WireSamples.bytes(
                of: message, entries: .init(start: nil, count: 0),
                RaftEnvelope(group: TestNet.groupID))
        }
        var roster = ByteWriter()
        roster.write(MessageTag.roster.rawValue)
        RosterEntry.writeAll(
            [
                RosterEntry(
                    node: 2, address: "2", generation: RosterEntry.generationLimit, hasLeft: true)
            ], into: &roster)
        all.append(roster.bytes)
        if let name = GroupName("another"), let base = Membership(voters: [1, 2, 3]) {
            let record = GroupRecord(name: name, incarnation: top, replica: .initial, base: base)
            var invitation = ByteWriter()
            invitation.write(MessageTag.invitation.rawValue)
            invitation.write(Engine.groupID(record).rawValue)
            invitation.write(UInt64(0))
            invitation.write(raw: record.encoded)
            all.append(invitation.bytes)
        }
        return all
    }

    /// Has 3 say something else to 1 in the place of its next messages.
    private static func say(_ body: [UInt8], in cluster: TestNet) -> Bool {
        var isSaid = false
        cluster.tamper = { from, to, bytes in
            guard from == 3, to == 1, !isSaid else { return }
            bytes = WireSamples.resealed(bytes, cluster.binding) { kind, messages in
                guard kind == .messages, !isSaid else { return }
                isSaid = true
                messages = body
            }
        }
        defer { cluster.tamper = nil }
        return cluster.run(atMost: .seconds(2)) { isSaid }
    }

    @Test(
        "the highest numbers there are cost their own connection, and the group goes on",
        arguments: messages.indices, [0, 1])
    func highest(number: Int, leader: Int) throws {
        let cluster = try EngineFuzzTests.led()
        try #require(cluster.lead(leader))
        let sound = cluster.link(0, 1)
        let refusals = cluster.nodes[0].refusals.count
        try #require(HostileNumberTests.say(HostileNumberTests.messages[number], in: cluster))
        cluster.run(for: .milliseconds(50))
        #expect(cluster.nodes[0].refusals.count == refusals + 1)
        #expect(cluster.link(0, 1) == sound)
        cluster.run(for: .seconds(2))
        #expect(cluster.write(1, on: 0))
        #expect(cluster.write(2, on: 2))
        cluster.run(for: .seconds(1))
        for place in cluster.nodes.indices {
            #expect(cluster.nodes[place].machine.ids == [1, 2])
            #expect(cluster.summary(place).map { $0.term < Term(1_000) } == true)
        }
    }

    @Test("no number in any field traps a node")
    func everywhere() throws {
        let own = TestNet.groupID.rawValue
        let values: [UInt64] = [.max, 1 << 63, 1 << 62, HostileNumberTests.top, 1 << 32, 0]
        let samples =
            EngineFuzzTests.messages
            + WireSamples.messages.map { HostileNumberTests.replaced($0, WireSamples.group, own) }
        for sample in samples {
            var hostile: [[UInt8]] = []
            for offset in 1..<max(2, min(sample.count, 120)) where offset + 8 <= sample.count {
                for value in values {
                    hostile.append(HostileNumberTests.put(value, at: offset, in: sample))
                }
            }
            let cluster = try EngineFuzzTests.led()
            cluster.tamper = { from, to, bytes in
                guard from == 3 || to == 3 else { return }
                bytes = WireSamples.resealed(bytes, cluster.binding) { kind, messages in
                    guard kind == .messages, let next = hostile.popLast() else { return }
                    messages = next
                }
            }
            let isDone = cluster.run(atMost: .seconds(600)) { hostile.isEmpty }
            #expect(isDone)
        }
    }

    private static func put(_ value: UInt64, at offset: Int, in sample: [UInt8]) -> [UInt8] {
        var bytes = sample
        withUnsafeBytes(of: value.littleEndian) {
            bytes.replaceSubrange(offset..<(offset + 8), with: $0)
        }
        return bytes
    }

    private static func replaced(_ sample: [UInt8], _ old: GroupID, _ new: UInt64) -> [UInt8] {
        let found = sample.indices.dropLast(7).first { offset in
            sample[offset..<(offset + 8)].elementsEqual(
                withUnsafeBytes(of: old.rawValue.littleEndian) { Array($0) })
        }
        return found.map { put(new, at: $0, in: sample) } ?? sample
    }
}
