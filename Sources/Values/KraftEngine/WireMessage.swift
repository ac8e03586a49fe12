import KraftRouting
import RaftCore

/// Messages between two nodes, other than the Raft messages of their groups.
///
/// This file and `RunMessages` define the bytes of all messages. A frame (see `WireFormat`) holds any number of
/// them. Each message is a `MessageTag` followed by little-endian fields, so each `size` below is 1
/// plus the fields. `WireMessage` decodes all messages and encodes Raft messages. The others are
/// encoded where they are sent.
enum NodeMessage {
    /// One heartbeat for all groups that two nodes share. It shows that the sender is alive. `echo`
    /// is the sequence of the last beat that the sender received.
    struct Beat {
        var sequence: UInt64
        var echo: UInt64
        var groupsLed: UInt32
        var groups: UInt32
        /// How long the sender supports the receiver's leaderships, counted from when it received
        /// the beat that it echoes; 0 if it promises nothing.
        var leaseMilliseconds: UInt32
        /// What the sender's wall clock shows; zero if that can't be right.
        var wallClock = GroupTime.zero
        /// The sender's `ClusterClock`; zero if it isn't settled.
        var time = GroupTime.zero
        /// The sender's disk is full, slow or hanging: others should lead.
        var isBurdened: Bool
        var memory = MemoryLevel()
        static let size = 1 + 45
    }

    /// A client's command, forwarded to the leader. The command follows, encoded as in an entry.
    struct ForwardedProposal {
        var request: UInt64
        var group: GroupID
        var timeout: Nanoseconds
        /// The epoch of the group's key ranges at which the command was routed; 0 if it wasn't.
        var route: UInt64
        /// `command`, `session`, `sessionCommand` or `keyRange`.
        var kind: EntryKind
        var commandCount: UInt32
        static let headerSize = 1 + 37
    }

    /// The outcome of a forwarded proposal. The reply's bytes follow.
    struct ForwardedOutcome {
        var request: UInt64
        /// 0: done; 254: forgotten; 255: unknown; otherwise a `Completion.Refusal`.
        var code: UInt8
        var leader: NodeID
        var index: LogIndex
        var replyCount: UInt32
        static let headerSize = 1 + 25
        static let done: UInt8 = 0
        static let forgotten: UInt8 = 254
        static let unknown: UInt8 = 255
    }

    /// The format that the sender's data folder is marked with, and the one that its cluster uses.
    struct Formats {
        var folder: FormatVersion
        var inUse: FormatVersion
    }

    /// Asks the leader for a read index.
    struct ReadIndexRequest {
        var request: UInt64
        var group: GroupID
        /// The replica that asks, and the term in which it follows the receiver.
        var replica: ReplicaID
        var term: Term
        static let size: Int = 1 + 40
    }

    struct ReadIndexReply {
        var request: UInt64
        var group: GroupID
        /// Zero if the node doesn't lead, so that another one must be asked.
        var index: LogIndex
        static let size = 1 + 24
    }

    /// Tells a leader that this node has no such replica. Sent as an inquiry, it means that this
    /// replica can't find its leader. Sent as `damagedReplica`, it means that this replica is
    /// damaged.
    struct UnknownReplica {
        var group: GroupID
        var replica: ReplicaID
        static let size = 1 + 24
    }

    /// The answer to an invitation: the replica was created and is empty.
    struct ReplicaBegun {
        var group: GroupID
        var replica: ReplicaID
        static let size = 1 + 24
    }

    /// Tells the receiver that it is a member, with everything it needs to create its replica.
    struct Invitation {
        var group: GroupID
        /// The receiver's `Hello.boot` at the time when the replica was added; 0 if unknown.
        var boot: UInt64
        var record: GroupRecord
        /// A special value of `boot`: the sender doesn't invite, but only reports that it has a
        /// different group with this name.
        static let isNoInvitation = UInt64.max
    }

    /// Asks the leader to start a membership change.
    struct ForwardedChange {
        var request: UInt64
        var group: GroupID
        var change: MembershipChange
    }

    /// `code` 0: started, and `position` identifies the change. Otherwise a `Completion.Refusal`.
    struct ChangeReply {
        var request: UInt64
        var group: GroupID
        var code: UInt8
        var leader: NodeID
        var position: EntryPosition
        static let size = 1 + 37
    }

    /// Asks for a part of a snapshot over the ordinary connection. The answer comes over the bulk
    /// connection.
    struct Fetch {
        var name: SnapshotName
        var offset: UInt64
        var count: UInt32
        static let size = 1 + nameSize + 12
        static let nameSize = 32
    }

    /// Why one side of a snapshot transfer stops.
    struct FetchEnd {
        var name: SnapshotName
        var reason: Reason
        static let size = 1 + Fetch.nameSize + 1

        enum Reason: UInt8 {
            /// Too many transfers are in progress here. Ask again later.
            case busy = 1
            /// The snapshot isn't here, or was removed. If it comes from the node that was
            /// fetching, that node has given up.
            case gone = 2
            /// Tells the snapshot's sender that its bytes are not what was once written.
            case damaged = 3
        }
    }

    /// The leader wants to know the state of the receiver's replica at this entry.
    struct Compare {
        var group: GroupID
        var index: LogIndex
        /// The name of the leader's state machine.
        var machine: String
        /// Only in `MessageTag.compareOutlines`.
        var wantsOutline: Bool = false
        static let machineLimit = 128
    }

    /// The digest of the sender's state machine when it had applied exactly this entry.
    struct Digest {
        var group: GroupID
        var index: LogIndex
        var digest: UInt64
        /// Only in `MessageTag.contentDigest` and `outline`.
        var content: Comparison.Content?
        static let size = 1 + 24
    }

    /// The receiver's state differs from that of the leader and of all other replicas that answered.
    struct Outvoted {
        var group: GroupID
        /// How long the leader's process has run.
        var uptime: Nanoseconds
        /// The leader's latest baseline, which shows how it encodes its state.
        var baseline: ReplayBaseline
    }

    /// Asks the leader to transfer leadership to `target`.
    struct ForwardedTransfer {
        var group: GroupID
        var target: NodeID
        static let size = 1 + 12
    }
}

/// A decoded message. Its payload is still in the frame.
enum IncomingMessage {
    case raft(RaftEnvelope, Message, entries: UnsafeRawBufferPointer)
    case unknownReplica(NodeMessage.UnknownReplica)
    case invitation(NodeMessage.Invitation)
    case replicaBegun(NodeMessage.ReplicaBegun)
    /// The nodes of the cluster with their addresses, as the sender knows them.
    case roster([RosterEntry])
    /// The ids of the data folders by which the sender recognises other nodes.
    case folders([KnownFolder])
    case formats(NodeMessage.Formats)
    /// The sender's log is durable up to this batch. With 0, it asks for a marker instead.
    case durable(UInt64)
    case inquiry(NodeMessage.UnknownReplica)
    /// The sender's replica is damaged.
    case damagedReplica(NodeMessage.UnknownReplica)
    /// The text that the sender wants its peers to know about it.
    case info(String)
    /// The nodes that the sender hears from and whose disks take writes. Sent only while some
    /// node misses others.
    case reach([NodeID])
    case disk(DiskReport)
    case tombstones(TombstoneReview)
    /// What the sender has forgotten, and the members of the cluster that it knows.
    case horizon(Roster.Horizon, members: [NodeID])
    /// For the server that runs beside this engine.
    case server(UnsafeRawBufferPointer)
    case compare(NodeMessage.Compare)
    case digest(NodeMessage.Digest)
    case outvoted(NodeMessage.Outvoted)
    case sqliteVersion(SQLiteVersion)
    /// This digest of the receiver's SQL replica differs from that of a majority.
    case minority(NodeMessage.Digest)
    case change(NodeMessage.ForwardedChange)
    case changeReply(NodeMessage.ChangeReply)
    case beat(NodeMessage.Beat)
    case proposal(NodeMessage.ForwardedProposal, command: UnsafeRawBufferPointer)
    case outcome(NodeMessage.ForwardedOutcome, reply: UnsafeRawBufferPointer)
    case run(NodeMessage.ForwardedRun)
    case runOutcome(NodeMessage.RunOutcome)
    case readIndexRequest(NodeMessage.ReadIndexRequest)
    case readIndexReply(NodeMessage.ReadIndexReply)
    case transfer(NodeMessage.ForwardedTransfer)
    case fetch(NodeMessage.Fetch)
    case fetchEnd(NodeMessage.FetchEnd)
    /// A part of a snapshot, starting at `offset`. Only on a bulk connection.
    case chunk(SnapshotName, offset: UInt64, UnsafeRawBufferPointer)
}

/// The group and the replicas that a Raft message is sent between.
struct RaftEnvelope {
    var group: GroupID
    var from = ReplicaID.initial
    var to = ReplicaID.initial
    /// The memberships among an append's entries.
    var memberships: [(offset: Int, membership: Membership)] = []
    /// The snapshot to fetch for an offer. A witness needs none.
    var snapshot: SnapshotReference?

    /// Replicas that were there from the beginning need no id.
    var hasIDs: Bool { from != .initial || to != .initial }
    var size: Int { 1 + 8 + (hasIDs ? 32 : 0) }
}

/// The first byte of each message. In Raft messages with replica ids its top bit is set.
enum MessageTag: UInt8 {
    case append = 1
    case appendReply, heartbeat, heartbeatReply, vote, voteReply, timeoutNow, resigned, removed
    case beat = 16
    case proposal, outcome
    case readIndexReply = 20
    case transfer
    case unknownReplica, invitation, roster, change, changeReply, inquiry, info, replicaBegun
    case snapshot = 30
    case fetch, fetchEnd, chunk, damagedReplica, reach, server, compare, digest, folders
    case formats, durable, disk, contentDigest, outvoted, compareOutlines, outline
    case run, runOutcome, plainRun, followerRead, tombstones, horizon
    case sqliteVersion, minority

    static let replicaIDs: UInt8 = 0x80

    /// The tag of an append, its reply or a heartbeat, which are most messages; otherwise nil.
    @inline(__always)
    static func frequent(_ first: UInt8) -> MessageTag? {
        switch first & ~replicaIDs {
        case append.rawValue: .append
        case appendReply.rawValue: .appendReply
        case heartbeat.rawValue: .heartbeat
        default: nil
        }
    }

    /// Whether it is sent between two replicas.
    var isRaft: Bool { rawValue <= MessageTag.removed.rawValue || self == .snapshot }
}

/// Writes the fields of one message into memory that has been reserved for them.
struct FieldWriter {
    /// Where the next field goes.
    private(set) var place: UnsafeMutableRawPointer

    init(_ target: UnsafeMutableRawPointer, _ tag: MessageTag) {
        self.place = target
        put(tag.rawValue)
    }

    /// The start of a Raft message.
    init(_ target: UnsafeMutableRawPointer, _ tag: MessageTag, _ envelope: RaftEnvelope) {
        self.place = target
        put(tag.rawValue | (envelope.hasIDs ? MessageTag.replicaIDs : 0))
        put(envelope.group.rawValue)
        if envelope.hasIDs {
            put(envelope.from)
            put(envelope.to)
        }
    }

    mutating func put(_ position: EntryPosition) {
        put(position.term.rawValue)
        put(position.index.rawValue)
    }

    mutating func put(_ replica: ReplicaID) { put(replica.added) }

    mutating func put(_ name: SnapshotName) {
        put(name.group.rawValue)
        put(name.position)
        put(name.nonce)
    }

    mutating func put(_ bytes: UnsafeRawBufferPointer) {
        guard let source = bytes.baseAddress else { return }
        place.copyMemory(from: source, byteCount: bytes.count)
        place += bytes.count
    }

    @inline(__always)
    mutating func put<T: FixedWidthInteger>(_ value: T) {
        place.storeBytes(of: value.littleEndian, as: T.self)
        place += MemoryLayout<T>.size
    }
}

/// Encodes Raft messages and decodes all messages. Decoding validates the bytes and never traps.
enum WireMessage {
    static let appendBodySize = 8 + 8 + 8 + 8 + 4 + 4

    /// The size of a Raft message, without an append's entries.
    @inline(__always)
    static func size(_ message: Message, _ envelope: RaftEnvelope) -> Int {
        let body =
            switch message {
            case .append: appendBodySize
            case .appendReply: 8 + 1 + 16
            case .heartbeat: 16
            case .heartbeatReply: 8
            case .vote: 16 + 1
            case .voteReply: 1
            case .timeoutNow, .resigned: 0
            case .removed: 16
            case .snapshot(let m):
                16 + 8 + m.configuration.membership.encoded.count + 8 + 8
            }
        return envelope.size + 8 + body
    }

    /// Writes `size(message)` bytes at `target`; `entriesCount` bytes of entries will follow.
    @inline(__always)
    static func write(
        _ message: Message, _ envelope: RaftEnvelope, entriesCount: Int,
        to target: UnsafeMutableRawPointer
    ) {
        var out = FieldWriter(target, tag(message), envelope)
        out.put(message.term.rawValue)
        switch message {
        case .append(let m):
            out.put(m.previous.index.rawValue)
            out.put(m.previous.term.rawValue)
            out.put(m.entriesTerm.rawValue)
            out.put(m.commit.rawValue)
            out.put(UInt32(m.count))
            out.put(UInt32(entriesCount))
        case .appendReply(let m):
            out.put(m.index.rawValue)
            out.put(UInt8(m.isRejected ? 1 : 0))
            out.put(m.hint.index.rawValue)
            out.put(m.hint.term.rawValue)
        case .heartbeat(let m):
            out.put(m.commit.rawValue)
            out.put(m.readSequence)
        case .heartbeatReply(let m): out.put(m.readSequence)
        case .vote(let m):
            out.put(m.last.index.rawValue)
            out.put(m.last.term.rawValue)
            out.put(
                UInt8(
                    (m.isPreVote ? 1 : 0) | (m.isTransfer ? 2 : 0) | (m.isForced ? 4 : 0)))
        case .voteReply(let m):
            out.put(UInt8((m.isPreVote ? 1 : 0) | (m.isGranted ? 2 : 0)))
        case .removed(let m): out.put(m.committed)
        case .snapshot(let m):
            out.put(m.position)
            out.put(m.configuration.index.rawValue)
            m.configuration.membership.encoded.withUnsafeBytes { out.put($0) }
            out.put(envelope.snapshot?.name.nonce ?? 0)
            out.put(envelope.snapshot?.byteCount ?? 0)
        case .timeoutNow, .resigned: break
        }
    }

    private static func tag(_ message: Message) -> MessageTag {
        switch message {
        case .append: .append
        case .appendReply: .appendReply
        case .heartbeat: .heartbeat
        case .heartbeatReply: .heartbeatReply
        case .vote: .vote
        case .voteReply: .voteReply
        case .timeoutNow: .timeoutNow
        case .resigned: .resigned
        case .removed: .removed
        case .snapshot: .snapshot
        }
    }

    /// Reads the next message of a frame. Throws for anything that `write` could not have written.
    static func read(
        from reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> IncomingMessage {
        let first = try reader.read(UInt8.self)
        guard let tag = MessageTag(rawValue: first & ~MessageTag.replicaIDs) else {
            throw ByteReader.Malformed()
        }
        let hasIDs = first & MessageTag.replicaIDs != 0
        if hasIDs, !tag.isRaft { throw ByteReader.Malformed() }
        switch tag {
        case .append, .appendReply, .heartbeat, .heartbeatReply, .vote, .voteReply, .timeoutNow,
            .resigned, .removed, .snapshot:
            var envelope: RaftEnvelope = RaftEnvelope(group: GroupID(0))
            let (message, entries): (Message, UnsafeRawBufferPointer) = try readRaft(
                tag, hasIDs: hasIDs, into: &envelope, from: &reader)
            return .raft(envelope, message, entries: entries)
        case .unknownReplica:
            return .unknownReplica(
                .init(
                    group: GroupID(try reader.read()),
                    replica: ReplicaID(added: try reader.readPosition())))
        case .replicaBegun:
            return .replicaBegun(
                .init(
                    group: GroupID(try reader.read()),
                    replica: ReplicaID(added: try reader.readPosition())))
        case .invitation:
            return .invitation(
                .init(
                    group: GroupID(try reader.read()), boot: try reader.read(),
                    record: try GroupRecord(from: &reader)))
        case .damagedReplica:
            return .damagedReplica(
                .init(
                    group: GroupID(try reader.read()),
                    replica: ReplicaID(added: try reader.readPosition())))
        case .inquiry:
            return .inquiry(
                .init(
                    group: GroupID(try reader.read()),
                    replica: ReplicaID(added: try reader.readPosition())))
        case .roster: return .roster(try RosterEntry.readAll(from: &reader))
        case .folders: return .folders(try KnownFolder.readAll(from: &reader))
        case .formats:
            let folder = FormatVersion(try reader.read())
            return .formats(.init(folder: folder, inUse: FormatVersion(try reader.read())))
        case .durable: return .durable(try reader.readNumber())
        case .tombstones: return .tombstones(try TombstoneReview(from: &reader))
        case .horizon:
            let horizon = try Roster.Horizon(from: &reader)
            var members: [NodeID] = []
            for _ in 0..<(try reader.read(UInt16.self)) {
                members.append(NodeID(try reader.read(UInt32.self)))
            }
            return .horizon(horizon, members: members)
        case .disk:
            let milliseconds = try reader.read(UInt16.self)
            return .disk(DiskReport(writeMilliseconds: milliseconds, isFull: try reader.readFlag()))
        case .info: return .info(try reader.readString(limit: Hello.infoLimit))
        case .reach:
            var nodes: [NodeID] = []
            // If the count is too large, reading throws at the end of the bytes.
            for _ in 0..<(try reader.read(UInt16.self)) { nodes.append(NodeID(try reader.read())) }
            return .reach(nodes)
        case .server: return .server(try reader.readBlob(limit: Engine.serverMessageSizeLimit))
        case .compare, .compareOutlines:
            return .compare(
                .init(
                    group: GroupID(try reader.read()), index: LogIndex(try reader.readNumber()),
                    machine: try reader.readString(limit: NodeMessage.Compare.machineLimit),
                    wantsOutline: tag == .compareOutlines))
        case .digest, .minority:
            let told = NodeMessage.Digest(
                group: GroupID(try reader.read()), index: LogIndex(try reader.readNumber()),
                digest: try reader.read())
            return tag == .digest ? .digest(told) : .minority(told)
        case .sqliteVersion: return .sqliteVersion(SQLiteVersion(number: try reader.read()))
        case .outvoted:
            return .outvoted(
                .init(
                    group: GroupID(try reader.read()), uptime: Nanoseconds(try reader.readNumber()),
                    baseline: try ReplayBaseline(from: &reader)))
        case .contentDigest, .outline:
            return .digest(
                .init(
                    group: GroupID(try reader.read()), index: LogIndex(try reader.readNumber()),
                    digest: try reader.read(),
                    content: .init(
                        hash: try reader.read(), hasRestarted: try reader.readFlag(),
                        outline: tag == .outline ? try StateOutline(from: &reader) : nil)))
        case .change:
            return .change(
                .init(
                    request: try reader.read(), group: GroupID(try reader.read()),
                    change: try MembershipChange(from: &reader)))
        case .changeReply:
            return .changeReply(
                .init(
                    request: try reader.read(), group: GroupID(try reader.read()),
                    code: try reader.read(), leader: NodeID(try reader.read()),
                    position: try reader.readPosition()))
        case .beat:
            var beat = NodeMessage.Beat(
                sequence: try reader.read(), echo: try reader.read(),
                groupsLed: try reader.read(), groups: try reader.read(),
                leaseMilliseconds: try reader.read(),
                wallClock: GroupTime(milliseconds: try reader.readNumber()),
                time: GroupTime(milliseconds: try reader.readNumber()), isBurdened: false)
            let flags = try reader.read(UInt8.self)
            // No node promises more: see `EngineConfiguration.validate`.
            guard beat.leaseMilliseconds <= 60_000 else { throw ByteReader.Malformed() }
            (beat.isBurdened, beat.memory) = (flags & 1 == 1, MemoryLevel(code: flags >> 1))
            return .beat(beat)
        case .proposal: return try readProposal(from: &reader) { .proposal($0, command: $1) }
        case .outcome: return try readOutcome(from: &reader) { .outcome($0, reply: $1) }
        case .run, .plainRun: return .run(try .init(from: &reader, isPlain: tag == .plainRun))
        case .runOutcome: return .runOutcome(try .init(from: &reader))
        case .followerRead:
            return .readIndexRequest(
                .init(
                    request: try reader.read(), group: GroupID(try reader.read()),
                    replica: ReplicaID(added: try reader.readPosition()),
                    term: Term(try reader.readNumber())))
        case .readIndexReply:
            return .readIndexReply(
                .init(
                    request: try reader.read(), group: GroupID(try reader.read()),
                    index: LogIndex(try reader.readNumber())))
        case .transfer:
            return .transfer(
                .init(group: GroupID(try reader.read()), target: NodeID(try reader.read())))
        case .fetch:
            return .fetch(
                .init(
                    name: try reader.readSnapshotName(), offset: try reader.readNumber(),
                    count: try reader.read()))
        case .fetchEnd:
            let name = try reader.readSnapshotName()
            guard let reason = NodeMessage.FetchEnd.Reason(rawValue: try reader.read()) else {
                throw ByteReader.Malformed()
            }
            return .fetchEnd(.init(name: name, reason: reason))
        case .chunk:
            return .chunk(
                try reader.readSnapshotName(), offset: try reader.readNumber(),
                try reader.readBlob())
        }
    }

    @inline(__always)
    static func readOutcome<Result>(
        from reader: inout ByteReader,
        _ body: (NodeMessage.ForwardedOutcome, UnsafeRawBufferPointer) -> Result
    ) throws(ByteReader.Malformed) -> Result {
        let header = NodeMessage.ForwardedOutcome(
            request: try reader.read(), code: try reader.read(),
            leader: NodeID(try reader.read()), index: LogIndex(try reader.read()),
            replyCount: try reader.read())
        return body(header, try reader.read(count: Int(header.replyCount)))
    }

    @inline(__always)
    static func readProposal<Result>(
        from reader: inout ByteReader,
        _ body: (NodeMessage.ForwardedProposal, UnsafeRawBufferPointer) -> Result
    ) throws(ByteReader.Malformed) -> Result {
        let request = try reader.read(UInt64.self)
        let group = GroupID(try reader.read())
        let timeout = Nanoseconds(try reader.read())
        let route = try reader.read(UInt64.self)
        guard let kind = EntryKind(rawValue: try reader.read()),
            kind == .command || (kind.isOfSession || kind == .keyRange) && route == 0
        else { throw ByteReader.Malformed() }
        let header = NodeMessage.ForwardedProposal(
            request: request, group: group, timeout: timeout, route: route, kind: kind,
            commandCount: try reader.read())
        let command = try reader.read(count: Int(header.commandCount))
        let isSound =
            switch kind {
            case .session, .sessionCommand: SessionEntry.isSound(kind, command)
            case .keyRange: RangeOrder.decode(command) != nil
            default: true
            }
        guard isSound else { throw ByteReader.Malformed() }
        return body(header, command)
    }

    private static func position(
        _ reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> EntryPosition {
        EntryPosition(
            index: LogIndex(try reader.readNumber()), term: Term(try reader.readNumber()))
    }

    /// Reads what follows a Raft message's tag, and fills in a fresh envelope.
    static func readRaft(
        _ tag: MessageTag, hasIDs: Bool, into envelope: inout RaftEnvelope,
        from reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> (Message, entries: UnsafeRawBufferPointer) {
        envelope.group = GroupID(try reader.read())
        if hasIDs {
            envelope.from = ReplicaID(added: try reader.readPosition())
            envelope.to = ReplicaID(added: try reader.readPosition())
            guard envelope.hasIDs else { throw ByteReader.Malformed() }
        }
        let term = Term(try reader.readNumber())
        var entries = UnsafeRawBufferPointer(start: nil, count: 0)
        let message: Message
        switch tag {
        case .append:
            let previous = try position(&reader)
            let entriesTerm = Term(try reader.readNumber())
            let commit = LogIndex(try reader.readNumber())
            let count = Int(try reader.read(UInt32.self))
            entries = try reader.readBlob()
            guard entriesTerm <= term, previous.term <= entriesTerm || count == 0,
                let memberships = EntryRun.check(entries, count: count)
            else { throw ByteReader.Malformed() }
            envelope.memberships = memberships
            message = .append(
                .init(
                    term: term, previous: previous, entriesTerm: entriesTerm, count: count,
                    commit: commit))
        case .appendReply:
            let index = LogIndex(try reader.readNumber())
            let isRejected = try reader.readFlag()
            message = .appendReply(
                .init(
                    term: term, index: index, isRejected: isRejected,
                    hint: try position(&reader)))
        case .heartbeat:
            message = .heartbeat(
                .init(
                    term: term, commit: LogIndex(try reader.readNumber()),
                    readSequence: try reader.read()))
        case .heartbeatReply:
            message = .heartbeatReply(.init(term: term, readSequence: try reader.read()))
        case .vote:
            let last = try position(&reader)
            let flags = try reader.readFlags(known: 7)
            // Each campaign is for a new term.
            guard last.term < term else { throw ByteReader.Malformed() }
            message = .vote(
                .init(
                    term: term, last: last, isPreVote: flags & 1 != 0,
                    isTransfer: flags & 2 != 0, isForced: flags & 4 != 0))
        case .voteReply:
            let flags = try reader.readFlags(known: 3)
            message = .voteReply(
                .init(term: term, isPreVote: flags & 1 != 0, isGranted: flags & 2 != 0))
        case .timeoutNow: message = .timeoutNow(.init(term: term))
        case .removed:
            let committed = try reader.readPosition()
            guard committed.term <= term else { throw ByteReader.Malformed() }
            message = .removed(.init(term: term, committed: committed))
        case .snapshot:
            let offer = Message.Snapshot(
                term: term, position: try reader.readPosition(),
                configuration: .init(
                    index: LogIndex(try reader.readNumber()),
                    membership: try Membership(from: &reader)))
            guard offer.position.index > .zero, offer.position.term <= term,
                offer.configuration.index <= offer.position.index
            else { throw ByteReader.Malformed() }
            let nonce = try reader.read(UInt64.self)
            let byteCount = try reader.readNumber()
            guard byteCount > 0 || nonce == 0 else { throw ByteReader.Malformed() }
            if byteCount > 0 {
                envelope.snapshot = SnapshotReference(
                    name: SnapshotName(
                        group: envelope.group, position: offer.position, nonce: nonce),
                    byteCount: byteCount)
            }
            message = .snapshot(offer)
        default: message = .resigned(.init(term: term))
        }
        return (message, entries)
    }
}
