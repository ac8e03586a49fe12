import Foundation
import KraftRouting
import KraftTestKit
import RaftCore

@testable import KraftEngine

/// What a round of fuzzing found, and how to see it again.
struct FuzzFinding: Error, CustomStringConvertible {
    var description: String

    init(_ what: String, _ seed: UInt64) {
        description = "\(what); reproduce: \(FuzzRounds.reproduction(seed))"
    }
}

/// Valid bytes of everything that goes over the wire: where fuzzing starts.
enum WireSamples {
    static let group = GroupID(9)

    static func rounds(_ count: Int) -> FuzzRounds {
        let divisor = SearchSize.choose(short: 4, usual: 4, full: 1)
        return FuzzRounds(count / divisor, environment: ProcessInfo.processInfo.environment)
    }

    static let tag = SessionTag(session: SessionID(77), sequence: 3)

    private static func payload(_ fill: (inout ByteWriter) -> Void) -> [UInt8] {
        var writer = ByteWriter()
        fill(&writer)
        return writer.bytes
    }

    static let sessionCommand = payload { writer in
        [5, 6].withUnsafeBytes { SessionEntry.write(tag, route: 0, $0, into: &writer) }
    }
    /// Opens a session as formats 2 and 3 do.
    static func oldOpening(_ session: SessionID, ttlMilliseconds: UInt64) -> [UInt8] {
        var bytes = payload {
            SessionEntry.write(.open(session, ttlMilliseconds: ttlMilliseconds), into: &$0)
        }
        bytes[SessionEntry.changeHeaderSize - 1] = 1
        return bytes
    }

    static let sessionChanges: [[UInt8]] = [
        oldOpening(tag.session, ttlMilliseconds: 5_000),
        payload { SessionEntry.write(.touch([tag.session, SessionID(78)]), into: &$0) },
        payload { SessionEntry.write(.close(tag.session), into: &$0) },
    ]

    static let shapes: [[UInt8]] = {
        guard let part = KeyPart(.key, from: [7], to: [9]), let name = GroupName("child") else {
            return []
        }
        return [
            payload { RangeOrder.own(part, at: .first).encode(into: &$0) },
            payload {
                RangeOrder.split(part, of: GroupID(7), to: name, incarnation: 1, at: .first).encode(
                    into: &$0)
            },
            payload { RangeOrder.safe(child: GroupID(99)).encode(into: &$0) },
        ] + handOver(of: part).map { order in payload { order.encode(into: &$0) } }
    }()

    private static func handOver(of part: KeyPart) -> [RangeOrder] {
        let id = HandOverID(giver: GroupID(7), epoch: Epoch(3))
        return [
            .give(part, of: GroupID(7), to: GroupID(8), receiverEpoch: Epoch(5), at: Epoch(2)),
            .piece(1, [1, 2, 3], of: id, stream: Term(4), at: Epoch(5)),
            .absorb(
                .init(
                    id: id, part: part, stream: Term(4), pieceCount: 2, version: 99,
                    machine: "Log", epoch: Epoch(5))),
            .decline(id, at: Epoch(5)), .settle(id, .takeBack),
        ]
    }

    /// One of each kind: a leader's own, a command, a routed one, a configuration, a session's.
    static let entries: [UInt8] = {
        let configuration = WireSamples.membership?.encoded ?? []
        var writer = ByteWriter()
        for (kind, payload) in [
            (EntryKind.noOp, []), (.command, [65, 66, 67]),
            (.routedCommand, [1, 0, 0, 0, 0, 0, 0, 0, 88]), (.membership, configuration),
            (.sessionCommand, sessionCommand), (.session, sessionChanges[0]),
            (.stampedCommand, [9, 1, 0, 0, 0, 0, 0, 0, 65]),
            (.stampedRoutedCommand, [9, 1, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 88]),
            (.advance, [9, 1, 0, 0, 0, 0, 0, 0]), (.keyRange, shapes[1]),
        ] {
            writer.write(UInt32(payload.count))
            writer.write(kind.rawValue)
            writer.write(raw: payload)
        }
        return writer.bytes
    }()

    static let raft: [(Message, entries: [UInt8])] = [
        (
            .append(
                .init(
                    term: Term(5), previous: .init(index: LogIndex(8), term: Term(4)),
                    entriesTerm: Term(5), count: 9, commit: LogIndex(7))), entries
        ),
        (
            .append(
                .init(
                    term: Term(5), previous: .init(index: LogIndex(8), term: Term(4)),
                    entriesTerm: Term(5), count: 0, commit: LogIndex(7))), []
        ),
        (
            .appendReply(
                .init(
                    term: Term(5), index: LogIndex(8), isRejected: true,
                    hint: .init(index: LogIndex(3), term: Term(2)))), []
        ),
        (.heartbeat(.init(term: Term(5), commit: LogIndex(8), readSequence: 77)), []),
        (.heartbeatReply(.init(term: Term(6), readSequence: 77)), []),
        (
            .vote(
                .init(
                    term: Term(6), last: .init(index: LogIndex(8), term: Term(5)),
                    isPreVote: true, isTransfer: false)), []
        ),
        (.vote(.init(term: Term(6), last: .start, isPreVote: false, isTransfer: true)), []),
        (.voteReply(.init(term: Term(6), isPreVote: false, isGranted: true)), []),
        (.timeoutNow(.init(term: Term(6))), []),
        (.resigned(.init(term: Term(6))), []),
        (.removed(.init(term: Term(6), committed: replica.added)), []),
    ]

    static func bytes(
        of message: Message, entries: UnsafeRawBufferPointer,
        _ envelope: RaftEnvelope = .init(group: group)
    ) -> [UInt8] {
        let size = WireMessage.size(message, envelope)
        var bytes = [UInt8](repeating: 0, count: size)
        bytes.withUnsafeMutableBytes { target in
            guard let base = target.baseAddress else { return }
            WireMessage.write(message, envelope, entriesCount: entries.count, to: base)
        }
        return bytes + Array(entries)
    }

    /// Each message alone.
    static let messages: [[UInt8]] =
        [RaftEnvelope(group: group), RaftEnvelope(group: group, to: replica)].flatMap { envelope in
            raft.map { sample in
                sample.entries.withUnsafeBytes { bytes(of: sample.0, entries: $0, envelope) }
            }
        } + others

    static let replica = ReplicaID(added: .init(index: LogIndex(4), term: Term(3)))

    /// In the middle of a change, with every kind of member.
    static let membership: Membership? = {
        let initial = Membership(voters: [1, 2, 3])
        let change = MembershipChange(
            add: [.init(4, .witness), .init(5, .learner), .init(6, .voter)], remove: [2])
        return try? initial?.begin(change, at: replica.added)
    }()

    private static func message(
        _ tag: MessageTag, _ fill: (inout ByteWriter) -> Void
    ) -> [UInt8] {
        payload { writer in
            writer.write(tag.rawValue)
            fill(&writer)
        }
    }

    private static func proposal(_ kind: EntryKind, _ command: [UInt8]) -> [UInt8] {
        message(.proposal) { out in
            for number in [1, group.rawValue, 1_000_000_000, 0] { out.write(number) }
            out.write(kind.rawValue)
            out.writeBlob(command)
        }
    }

    private static var others: [[UInt8]] {
        [
            message(.beat) { out in
                for number in [1, 2] as [UInt64] { out.write(number) }
                for number in [3, 4, 500] as [UInt32] { out.write(number) }
                out.write(UInt64(1_800_000_000_000))
                out.write(UInt64(1_800_000_000_001))
                out.write(UInt8(1))
            },
            proposal(.command, [1, 2, 3, 4]), proposal(.sessionCommand, sessionCommand),
            proposal(.session, sessionChanges[1]), proposal(.session, sessionChanges[2]),
            proposal(.keyRange, shapes[0]), proposal(.keyRange, shapes[2]),
            proposal(.keyRange, shapes[5]),
            message(.inquiry) { out in
                out.write(group.rawValue)
                out.write(position: replica.added)
            },
            message(.outcome) { out in
                out.write(UInt64(1))
                out.write(NodeMessage.ForwardedOutcome.done)
                out.write(UInt32(2))
                out.write(UInt64(12))
                out.writeBlob([9, 9])
            },
            message(.followerRead) { out in
                for number in [1, group.rawValue, 2, 9, 3] { out.write(number) }
            },
            message(.readIndexReply) { out in
                for number in [1, group.rawValue, 12] { out.write(number) }
            },
            message(.transfer) { out in
                out.write(group.rawValue)
                out.write(UInt32(2))
            },
            compare(.init(group: group, index: LogIndex(12), machine: "Flags")),
            message(.digest) { out in
                for number in [group.rawValue, 12, 4_711] { out.write(number) }
            },
            message(.minority) { out in
                for number in [group.rawValue, 12, 4_711] { out.write(number) }
            },
            message(.sqliteVersion) { $0.write(UInt32(3_040_001)) },
            message(.outvoted) { out in
                for number in [group.rawValue, 9_000, 12, 815] { out.write(number) }
                out.write(raw: [2, 7, 7])
            },
            compare(.init(group: group, index: LogIndex(12), machine: "Flags", wantsOutline: true)),
            message(.outline) { out in
                for number in [group.rawValue, 12, 4_711, 815] { out.write(number) }
                out.write(UInt8(1))
                StateOutline(digest: 3, content: 4).encode(into: &out)
            },
            message(.contentDigest) { out in
                for number in [group.rawValue, 12, 4_711, 815] { out.write(number) }
                out.write(UInt8(1))
            },
            message(.unknownReplica) { out in
                out.write(group.rawValue)
                out.write(position: replica.added)
            },
            message(.damagedReplica) { out in
                out.write(group.rawValue)
                out.write(position: replica.added)
            },
            message(.roster) { RosterEntry.writeAll(roster, into: &$0) },
            message(.folders) { KnownFolder.writeAll([.init(node: 3, store: 9)], into: &$0) },
            horizon(.init(generation: 0, node: 7, hasForgottenGroups: true), [1, 2, 3]),
            message(.tombstones) { out in
                let origin = GroupOrigin(parent: group, index: LogIndex(5))
                let tombstone = Tombstone(fact: .former(GroupID(9), replica), need: .split(origin))
                TombstoneReview(step: .question, number: 3, tombstones: [tombstone]).encode(
                    into: &out)
            },
            message(.formats) { $0.write(raw: [4, 0, 3, 0]) },
            message(.durable) { $0.write(UInt64(3)) },
            message(.change) { out in
                for number in [1, group.rawValue] { out.write(number) }
                MembershipChange(add: [.init(4, .witness)], remove: [2]).encode(into: &out)
            },
            message(.changeReply) { out in
                for number in [1, group.rawValue] { out.write(number) }
                out.write(UInt8(0))
                out.write(UInt32(2))
                out.write(position: replica.added)
            },
            message(.invitation) { out in
                out.write(group.rawValue)
                out.write(UInt64(5))
                if let record { out.write(raw: record.encoded) }
            },
            message(.info) { $0.writeString("http=127.0.0.1:1") },
            reach([2, 3]), disk(DiskReport(writeMilliseconds: 420, isFull: true)),
            message(.server) { $0.writeBlob([1, 2, 3]) },
            message(.replicaBegun) { out in
                out.write(group.rawValue)
                out.write(position: .init(index: LogIndex(8), term: Term(2)))
            },
            offer, fetch(NodeMessage.Fetch(name: snapshot, offset: 4_096, count: 512)),
            fetchEnd(NodeMessage.FetchEnd(name: snapshot, reason: .busy)),
            chunk(snapshot, 512, [1, 2, 3, 4, 5]),
            run(.run, [64, group.rawValue, 1_000_000_000], [sessionCommand, sessionCommand]),
            run(.plainRun, [128, group.rawValue, 1_000_000_000, 3], [[1, 2], []]),
            run(.runOutcome, [65, 12], [[9, 9], [], [7]]),
        ]
    }

    static func run(_ tag: MessageTag, _ numbers: [UInt64], _ items: [[UInt8]]) -> [UInt8] {
        message(tag) { out in
            for number in numbers { out.write(number) }
            out.write(UInt8(items.count))
            out.writeBlob(payload { for item in items { $0.writeBlob(item) } })
        }
    }

    private static func items(_ items: NodeMessage.RunItems) -> [[UInt8]] {
        var all: [[UInt8]] = []
        items.visit { all.append(Array(items.bytes[$1])) }
        return all
    }

    static let snapshot = SnapshotName(
        group: group, position: EntryPosition(index: LogIndex(9), term: Term(2)), nonce: 4_711)

    private static var offer: [UInt8] {
        guard let membership else { return [] }
        var envelope = RaftEnvelope(group: group, to: replica)
        envelope.snapshot = SnapshotReference(name: snapshot, byteCount: 100_000)
        let message = Message.snapshot(
            .init(
                term: Term(3), position: snapshot.position,
                configuration: .init(index: LogIndex(4), membership: membership)))
        return bytes(of: message, entries: .init(start: nil, count: 0), envelope)
    }

    private static func write(_ name: SnapshotName, into out: inout ByteWriter) {
        out.write(name.group.rawValue)
        out.write(position: name.position)
        out.write(name.nonce)
    }

    private static func fetch(_ m: NodeMessage.Fetch) -> [UInt8] {
        message(.fetch) { out in
            write(m.name, into: &out)
            out.write(m.offset)
            out.write(m.count)
        }
    }

    private static func fetchEnd(_ m: NodeMessage.FetchEnd) -> [UInt8] {
        message(.fetchEnd) { out in
            write(m.name, into: &out)
            out.write(m.reason.rawValue)
        }
    }

    private static func compare(_ m: NodeMessage.Compare) -> [UInt8] {
        message(m.wantsOutline ? .compareOutlines : .compare) { out in
            for number in [m.group.rawValue, m.index.rawValue] { out.write(number) }
            out.writeString(m.machine)
        }
    }

    private static func disk(_ report: DiskReport) -> [UInt8] {
        message(.disk) { out in
            out.write(report.writeMilliseconds)
            out.write(UInt8(report.isFull ? 1 : 0))
        }
    }

    private static func horizon(_ horizon: Roster.Horizon, _ members: [NodeID]) -> [UInt8] {
        message(.horizon) { out in
            horizon.encode(into: &out)
            out.write(UInt16(members.count))
            for node in members { out.write(node.rawValue) }
        }
    }

    private static func reach(_ nodes: [NodeID]) -> [UInt8] {
        message(.reach) { out in
            out.write(UInt16(nodes.count))
            for node in nodes { out.write(node.rawValue) }
        }
    }

    private static func chunk(_ name: SnapshotName, _ offset: UInt64, _ bytes: [UInt8]) -> [UInt8] {
        message(.chunk) { out in
            write(name, into: &out)
            out.write(offset)
            out.writeBlob(bytes)
        }
    }

    /// What was read, as it should have been written.
    static func bytes(of incoming: IncomingMessage) -> [UInt8] {
        switch incoming {
        case .raft(let envelope, let m, let entries): bytes(of: m, entries: entries, envelope)
        case .beat(let m):
            message(.beat) { out in
                for number in [m.sequence, m.echo] { out.write(number) }
                for number in [m.groupsLed, m.groups, m.leaseMilliseconds] { out.write(number) }
                out.write(m.wallClock.milliseconds)
                out.write(m.time.milliseconds)
                out.write(UInt8(m.isBurdened ? 1 : 0) | m.memory.code << 1)
            }
        case .proposal(let m, let command):
            message(.proposal) { out in
                for number in [m.request, m.group.rawValue, m.timeout.rawValue, m.route] {
                    out.write(number)
                }
                out.write(m.kind.rawValue)
                out.writeBlob(command)
            }
        case .outcome(let m, let reply):
            message(.outcome) { out in
                out.write(m.request)
                out.write(m.code)
                out.write(m.leader.rawValue)
                out.write(m.index.rawValue)
                out.writeBlob(reply)
            }
        case .readIndexRequest(let m):
            message(.followerRead) { out in
                for number in [m.request, m.group.rawValue] { out.write(number) }
                let added = m.replica.added
                for number in [added.term.rawValue, added.index.rawValue, m.term.rawValue] {
                    out.write(number)
                }
            }
        case .readIndexReply(let m):
            message(.readIndexReply) { out in
                for number in [m.request, m.group.rawValue, m.index.rawValue] {
                    out.write(number)
                }
            }
        case .transfer(let m):
            message(.transfer) { out in
                out.write(m.group.rawValue)
                out.write(m.target.rawValue)
            }
        case .run(let m):
            run(
                m.route == nil ? .run : .plainRun,
                [m.request, m.group.rawValue, m.timeout.rawValue] + (m.route.map { [$0] } ?? []),
                items(m.commands))
        case .runOutcome(let m): run(.runOutcome, [m.request, m.index.rawValue], items(m.replies))
        case .unknownReplica(let m): question(.unknownReplica, m)
        case .inquiry(let m): question(.inquiry, m)
        case .damagedReplica(let m): question(.damagedReplica, m)
        case .roster(let entries):
            message(.roster) { RosterEntry.writeAll(entries, into: &$0) }
        case .folders(let folders):
            message(.folders) { KnownFolder.writeAll(folders, into: &$0) }
        case .durable(let batch): message(.durable) { $0.write(batch) }
        case .formats(let m):
            message(.formats) { out in
                for format in [m.folder, m.inUse] { out.write(format.rawValue) }
            }
        case .change(let m):
            message(.change) { out in
                for number in [m.request, m.group.rawValue] { out.write(number) }
                m.change.encode(into: &out)
            }
        case .changeReply(let m):
            message(.changeReply) { out in
                for number in [m.request, m.group.rawValue] { out.write(number) }
                out.write(m.code)
                out.write(m.leader.rawValue)
                out.write(position: m.position)
            }
        case .invitation(let m):
            message(.invitation) { out in
                out.write(m.group.rawValue)
                out.write(m.boot)
                out.write(raw: m.record.encoded)
            }
        case .info(let info): message(.info) { $0.writeString(info) }
        case .reach(let nodes): reach(nodes)
        case .disk(let report): disk(report)
        case .tombstones(let review): message(.tombstones) { review.encode(into: &$0) }
        case .horizon(let horizon, let members): self.horizon(horizon, members)
        case .server(let bytes): message(.server) { $0.writeBlob(bytes) }
        case .compare(let m): compare(m)
        case .sqliteVersion(let version): message(.sqliteVersion) { $0.write(version.number) }
        case .minority(let m):
            message(.minority) { out in
                for number in [m.group.rawValue, m.index.rawValue, m.digest] { out.write(number) }
            }
        case .outvoted(let m):
            message(.outvoted) { out in
                for number in [m.group.rawValue, m.uptime.rawValue] { out.write(number) }
                m.baseline.encode(into: &out)
            }
        case .digest(let m):
            message(m.content.map { $0.outline == nil ? .contentDigest : .outline } ?? .digest) {
                out in
                for number in [m.group.rawValue, m.index.rawValue, m.digest] { out.write(number) }
                guard let content = m.content else { return }
                out.write(content.hash)
                out.write(UInt8(content.hasRestarted ? 1 : 0))
                content.outline?.encode(into: &out)
            }
        case .replicaBegun(let m):
            message(.replicaBegun) { out in
                out.write(m.group.rawValue)
                out.write(position: m.replica.added)
            }
        case .fetch(let m): fetch(m)
        case .fetchEnd(let m): fetchEnd(m)
        case .chunk(let name, let offset, let part): chunk(name, offset, Array(part))
        }
    }

    private static func question(
        _ tag: MessageTag, _ m: NodeMessage.UnknownReplica
    ) -> [UInt8] {
        message(tag) { out in
            out.write(m.group.rawValue)
            out.write(position: m.replica.added)
        }
    }

    static let roster = [
        RosterEntry(node: 4, address: "127.0.0.1:7004", generation: 3),
        RosterEntry(node: 5, address: "[::1]:7005", generation: 1, hasLeft: true),
        RosterEntry(
            node: 6, address: "h:1", generation: 4, folder: .init(store: 11, isSuccessor: true)),
        {
            var entry = RosterEntry(node: 7, address: "h:2", generation: 0)
            entry.movedTo = "h:3"
            return entry
        }(),
    ]

    static let record: GroupRecord? = {
        guard let name = GroupName("group-a"), let membership else { return nil }
        return GroupRecord(name: name, incarnation: 2, replica: replica, base: membership)
    }()

    static let checkpoint: Checkpoint? = {
        guard let record, let membership else { return nil }
        let base = EntryPosition(index: LogIndex(1), term: Term(1))
        let name = SnapshotName(
            group: LogUnderTest.group, position: EntryPosition(index: LogIndex(2), term: Term(1)),
            nonce: 7)
        return Checkpoint(
            record: record, hardState: HardState(term: Term(2), vote: 3), base: base,
            configuration: .init(index: LogIndex(1), membership: membership),
            snapshot: SnapshotReference(name: name, byteCount: 4_711), isReset: false)
    }()

    static let nodeLists: NodeLists = {
        var lists = NodeLists()
        lists.note(
            BootRecord(
                store: 7, bootCount: 3, leaseMilliseconds: 500, earlierLeaseMilliseconds: 400,
                boot: 9))
        for entry in roster { lists.note(entry) }
        lists.note(PeerIdentity(store: 7, bootCount: 3, boot: 9), of: 2)
        if let name = GroupName("group-b") { lists.note(tombstone: 3, of: name) }
        lists.note(former: replica, of: GroupID(9))
        return lists
    }()

    static let hello = Hello(
        clusterID: "cluster", node: 1, expected: 2, boot: 3, store: 4,
        bootCount: 5, known: PeerIdentity(store: 6, bootCount: 7, boot: 8),
        address: "127.0.0.1:7001",
        info: "127.0.0.1:8001")

    /// A block of whole frames, the first of them bound so, with other bodies.
    static func resealed(
        _ block: [UInt8], _ binding: FrameBinding,
        _ change: (FrameKind, inout [UInt8]) -> Void
    ) -> [UInt8] {
        var changed: [UInt8] = []
        var reader = FrameReader()
        reader.binding = binding
        var binding = binding
        block.withUnsafeBytes { buffer in
            try? reader.receive(buffer, format: StandardWireFormat()) { kind, body in
                var body = Array(body)
                change(kind, &body)
                changed += frame(kind, body, binding: binding)
                binding.advance()
                return true
            }
        }
        return changed
    }

    /// A frame of this body, with a checksum that is right.
    static func frame(
        _ kind: FrameKind, _ body: [UInt8], binding: FrameBinding = .opening
    ) -> [UInt8] {
        let format = StandardWireFormat()
        var bytes = [UInt8](repeating: 0, count: format.headerSize) + body
        bytes.withUnsafeMutableBytes { format.seal($0, kind: kind, binding: binding) }
        return bytes
    }
}
