/// The legacy messages with which a `kraft-node` in wire format 3 forwards commands and queries to
/// another node. They exist for rolling upgrades: until a cluster reaches format 4, `KeyspacePort`
/// translates to and from them for adopted keyspaces, which are those whose groups the program
/// opens itself, like the key-value store.
///
/// A request consists of the byte 2, its number (8 bytes), its timeout in milliseconds (4), its
/// `Kind` (1), the route's epoch (8), the group's name (a blob) and its payload. An answer consists
/// of the byte 3, the number, an `End` (1) and the reply. Numbers are little-endian.
enum EarlierCalls {
    static let requestMark: UInt8 = 2
    static let answerMark: UInt8 = 3

    /// The first byte of an encoded query is `reads` or `page`. The key-value store has other kinds
    /// of query, which these messages can't carry.
    private enum Kind: UInt8 {
        case reads, writes, leaderReads, page
        /// The payload begins with a session and the command's number in it (8 bytes each).
        case sessionWrites
    }

    /// How a request has ended.
    private enum End: UInt8 {
        case done
        /// The reply is `ERR`, a code and a message, or `UNKNOWNOUTCOME` and a message. These words
        /// are fixed by wire format 3, whichever service the keyspace belongs to.
        case failed
        /// The node can't serve the group, so the sender should ask another node.
        case misdirected
        /// The route is stale. The reply says which keys that node's groups own (their claims).
        case moved
        case locked
    }

    /// Encodes a request. Nil if format 3 has no message for it.
    static func message(_ request: KeyspaceRequest, _ number: UInt64) -> [UInt8]? {
        var payload = ByteWriter()
        let (kind, epoch): (Kind, UInt64)
        switch request.work {
        case .propose(let command, 0, _, let route), .transact(let command, 0, _, let route):
            (kind, epoch) = (.writes, route)
            payload.write(raw: command)
        case .transact(let command, let session, let sequence, let route):
            (kind, epoch) = (.sessionWrites, route)
            payload.write(session)
            payload.write(sequence)
            payload.write(raw: command)
        case .read(let query, let freshness, let route):
            guard let own = query.first.flatMap({ Kind(rawValue: $0) }),
                own == .reads || own == .page
            else { return nil }
            if case .leader = freshness { kind = .leaderReads } else { kind = own }
            epoch = route
            payload.write(raw: query.dropFirst())
        default: return nil
        }
        var writer = ByteWriter(capacity: 64 + payload.count)
        writer.write(requestMark)
        writer.write(number)
        writer.write(UInt32(clamping: request.timeoutMilliseconds))
        writer.write(kind.rawValue)
        writer.write(epoch)
        writer.writeString(request.group)
        writer.write(raw: payload.bytes)
        return writer.bytes
    }

    /// Decodes a request, after its first byte and its number.
    static func request(
        from reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> KeyspaceRequest {
        let milliseconds = try reader.read(UInt32.self)
        guard let kind = Kind(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        let epoch = try reader.read(UInt64.self)
        let group = GroupName(try reader.readString(limit: GroupName.lengthLimit))
        var (session, sequence) = (UInt64(0), UInt64(0))
        if kind == .sessionWrites { (session, sequence) = (try reader.read(), try reader.read()) }
        let payload = Array(try reader.read(count: reader.remaining))
        let work: KeyspaceRequest.Work =
            switch kind {
            case .writes: .propose(command: payload, session: 0, sequence: 0, epoch: epoch)
            case .sessionWrites:
                .transact(command: payload, session: session, sequence: sequence, epoch: epoch)
            case .reads, .page:
                .read(query: [kind.rawValue] + payload, freshness: .lease, epoch: epoch)
            case .leaderReads:
                .read(query: [Kind.reads.rawValue] + payload, freshness: .leader, epoch: epoch)
            }
        return KeyspaceRequest(group, work, timeout: .milliseconds(milliseconds))
    }

    static func message(
        _ answer: KeyspaceAnswer, to request: KeyspaceRequest, _ number: UInt64,
        _ table: KeyspaceTable, claims: () -> [Claim]
    ) -> [UInt8] {
        var (isRead, isInSession) = (false, false)
        if case .read = request.work { isRead = true }
        if case .transact = request.work { isInSession = true }
        let (end, reply): (End, [UInt8]) =
            switch answer {
            case .done(let reply):
                (reply == table.lockedReply && !isInSession ? .locked : .done, reply)
            case .failed(KraftError.Code.notFound.rawValue, _, _): (.misdirected, [])
            case .failed(KraftError.Code.staleRoute.rawValue, _, _): (.moved, claims().bytes)
            case .failed(KraftError.Code.outcomeUnknown.rawValue, let message, _):
                (.failed, Array("\(isRead ? "ERR unavailable" : "UNKNOWNOUTCOME") \(message)".utf8))
            case .failed(let code, let message, _): (.failed, Array("ERR \(code) \(message)".utf8))
            }
        var writer = ByteWriter(capacity: 16 + reply.count)
        writer.write(answerMark)
        writer.write(number)
        writer.write(end.rawValue)
        writer.write(raw: reply)
        return writer.bytes
    }

    /// Decodes an answer.
    ///
    /// - Parameter table: Is updated from the claims in a `moved` answer.
    static func answer(
        from reader: inout ByteReader, _ table: KeyspaceTable?
    ) throws(ByteReader.Malformed) -> KeyspaceAnswer {
        guard let end = End(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        let reply = try reader.read(count: reader.remaining)
        switch end {
        case .done, .locked: return .done(Array(reply))
        case .misdirected: return KeyspaceAnswer(.cannotServe)
        case .moved:
            _ = try? table?.learn([Claim](bytes: reply))
            return KeyspaceAnswer(KraftError(.staleRoute, Completion.Refusal.staleRoute.message))
        case .failed:
            let text = String(decoding: reply, as: UTF8.self)
            let words = text.split(separator: " ", maxSplits: 2).map(String.init)
            guard words.count == 3, words[0] == "ERR" else {
                let message = words.dropFirst().joined(separator: " ")
                return KeyspaceAnswer(KraftError(.outcomeUnknown, message))
            }
            return KeyspaceAnswer(KraftError(.init(rawValue: words[1]), words[2]))
        }
    }
}

extension CallHost {
    /// Whether some nodes may know only `EarlierCalls`.
    var speaksEarlierCalls: Bool { format < .withPeerCalls }
}
