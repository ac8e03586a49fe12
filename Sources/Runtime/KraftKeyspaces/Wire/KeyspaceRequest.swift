/// A request to a node about a Raft group, as it goes over the wire. A `Caller` on another node or
/// in a client sends it, and `Keyspaces.answer` dispatches it. The node replies with a
/// `KeyspaceAnswer`.
///
/// An epoch is the version of a group's key ranges that the sender's routing table had.
package struct KeyspaceRequest: Codable, BinaryCodable {
    package enum Work: Codable, BinaryCodable {
        /// Asks for the claims (keys and epoch) of the keyspace's groups on that node.
        case claims
        /// Like `claims`, but first makes the named group track its keys: record in its log which
        /// keys it owns, so that it refuses stale routes.
        case track
        /// Opens a session in the group's log. Session 0 asks instead for the start time of a brief
        /// session, which needs no log entry: 8 bytes, or none if there can be no such session.
        case open(session: UInt64)
        /// A `TransactionCommand`. Session 0 means no session, here and for `propose`.
        case transact(command: [UInt8], session: UInt64, sequence: UInt64, epoch: UInt64)
        case propose(command: [UInt8], session: UInt64, sequence: UInt64, epoch: UInt64)
        case read(query: [UInt8], freshness: Freshness, epoch: UInt64)
        /// How the keyspace began, as a `KeyspaceRouting.Form`.
        case division
        /// Where clients reach the node that is asked. Empty if they can't.
        case clientAddress
        /// The nodes that clients can reach, as an array of `ClientAddress`.
        case nodes
        /// A step of a backup or restore of the keyspace. Only other nodes may ask for it.
        case backup([UInt8])

        // Only from other nodes:

        /// A report, order or call of the cluster layer.
        case cluster([UInt8])
        /// Changes to sessions that their clients manage.
        case openFor(session: UInt64, ttlMilliseconds: UInt64)
        case touch(sessions: [UInt64])
        case close(session: UInt64)
        /// Opens the first groups of a keyspace that has waited for its first use.
        case begin
        /// Whether such a keyspace is in use.
        case hasBegun
        /// Asks the leader for a gap between transactions' locks, for a query that is starving. See
        /// `LockLine.makeRoom`.
        case makeRoom

        /// A `ChangePoll`, from a node or a client. With epoch 0 the node answers from its journals,
        /// and needs no replica of the group.
        case changes(poll: [UInt8], epoch: UInt64)
        /// Asks for a `MigrationReport` on the group's keyspace, or on the group if it has none. Only
        /// from other nodes.
        case migrations
    }

    package enum Freshness: Codable, BinaryCodable {
        case linearizable, lease, local
        case bounded(milliseconds: UInt64)
        /// Like `lease`, but only the leader answers.
        case leader
        /// Like `linearizable`, for a transaction that has locked keys itself.
        case ignoringLocks
        case report(ReportStep)
    }

    /// Whether this is a poll for changes, which a node may hold for seconds.
    package var isPoll: Bool { if case .changes = work { true } else { false } }

    /// Empty if the request is about the node.
    package var group: String
    package var timeoutMilliseconds: UInt64
    package var work: Work
    /// The sender's span. It is no part of the encoding: see `writeWithTrace`.
    package var trace: TraceContext.Fields = [:]
    /// The prefixes of a client's token; nil if it may use all keys. The client port sets them, and
    /// they are no part of the encoding.
    package var allowedPrefixes: [[UInt8]]?

    private enum CodingKeys: CodingKey { case group, timeoutMilliseconds, work }

    package init(_ group: GroupName?, _ work: Work, timeout: Duration) {
        (self.group, self.work) = (group?.string ?? "", work)
        timeoutMilliseconds = timeout.wholeMilliseconds
    }
}

/// What the node answers.
package enum KeyspaceAnswer: BinaryCodable {
    /// The encoded reply, answer or claims.
    case done([UInt8])
    case failed(
        code: String, message: String, details: (leader: UInt32, reason: String?, refusal: [UInt8]?)
    )

    /// The encoding. Readers skip the fields of a reply that they don't know.
    private enum Fields: Codable, BinaryCodable {
        case done([UInt8])
        case failed(
            code: String, message: String, leader: UInt32, reason: String?, refusal: [UInt8]?)
    }

    package init(_ error: KraftError) {
        self = .failed(
            code: error.code.rawValue, message: error.message,
            details: (
                (error.leader ?? .none).rawValue, error.sentReason, error.commandRefusal?.bytes
            ))
    }

    package func get(_ group: GroupName?) throws(KraftError) -> [UInt8] {
        switch self {
        case .done(let bytes): return bytes
        case .failed(let code, let message, let (leader, reason, refusal)):
            let error = KraftError(
                received: .init(rawValue: code), message, reason: reason, group: group,
                leader: leader == NodeID.none.rawValue ? nil : NodeID(leader))
            throw refusal.map { error.with(CommandRefusal(bytes: $0)) } ?? error
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .done(let bytes): Fields.done(bytes).encode(into: &writer)
        case .failed(let code, let message, let (leader, reason, refusal)):
            Fields.failed(
                code: code, message: message, leader: leader, reason: reason, refusal: refusal
            )
            .encode(into: &writer)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        switch try Fields(from: &reader) {
        case .done(let bytes): self = .done(bytes)
        case .failed(let code, let message, let leader, let reason, let refusal):
            self = .failed(code: code, message: message, details: (leader, reason, refusal))
        }
    }
}

extension ReadConsistency {
    package init(_ freshness: KeyspaceRequest.Freshness) {
        switch freshness {
        case .linearizable, .ignoringLocks: self = .linearizable
        case .lease, .leader: self = .lease
        case .local: self = .local
        case .report(let step): self = step.consistency
        case .bounded(let time): self = .bounded(.milliseconds(Int64(clamping: time)))
        }
    }

    var forOthers: KeyspaceRequest.Freshness {
        switch self {
        case .linearizable: .linearizable
        case .lease: .lease
        case .local: .local
        case .bounded(let staleness): .bounded(milliseconds: staleness.wholeMilliseconds)
        }
    }
}

extension GroupCall {
    /// Makes the call a query.
    package final func read(_ freshness: KeyspaceRequest.Freshness) {
        attempt.work = .read
        attempt.consistency = ReadConsistency(freshness)
        switch freshness {
        case .leader: needsLeader = true
        case .ignoringLocks: attempt.ignoresLocks = true
        case .report(let step):
            attempt.reportStep = step
            needsLeader = step.needsLeader
        default: break
        }
    }

    /// The reverse of `read`.
    final var freshness: KeyspaceRequest.Freshness {
        if let step = attempt.reportStep { return .report(step) }
        return needsLeader
            ? .leader : attempt.ignoresLocks ? .ignoringLocks : attempt.consistency.forOthers
    }
}

extension [Claim] {
    /// The most bytes of claims that are encoded. A message between nodes has at most 8 MiB.
    private static var sizeLimitBytes: Int { 2 << 20 }

    /// The encoded claims. Claims beyond the size limit are left out.
    package var bytes: [UInt8] {
        var writer = ByteWriter()
        for claim in self where writer.count < Self.sizeLimitBytes {
            writer.writeString(claim.group.string)
            writer.write(claim.epoch.rawValue)
            claim.part.encode(into: &writer)
        }
        return writer.bytes
    }

    /// Reads what `bytes` has written, up to the first thing that isn't a claim.
    package init(bytes: UnsafeRawBufferPointer) {
        self = []
        var reader = ByteReader(bytes)
        while reader.remaining > 0,
            let name = try? reader.readString(limit: GroupName.lengthLimit),
            let group = GroupName(name), let epoch = try? reader.read(UInt64.self),
            let part = try? KeyPart(from: &reader)
        {
            append(Claim(group: group, epoch: Epoch(epoch), part: part))
        }
    }
}
