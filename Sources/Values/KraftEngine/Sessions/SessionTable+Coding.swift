import DequeModule
import RaftCore

/// Encodes a group's table of client sessions. The table is replicated state, so it is stored in
/// snapshots and is hashed when replicas are compared.
///
/// The bytes come from a disk or another node. Decoding therefore checks the table's invariants,
/// and throws for anything that `encode` could not have written.
extension SessionTable {
    fileprivate static let keptByte: UInt8 = 0
    fileprivate static let refusedByte: UInt8 = 1
    fileprivate static let droppedByte: UInt8 = 2
    fileprivate static let explainedByte: UInt8 = 3
    /// Precedes the fingerprint of a record that has one. One of the bytes above follows that.
    fileprivate static let fingerprintByte: UInt8 = 4
    private static let renewalFlag: UInt8 = 1
    private static let briefFlag: UInt8 = 2

    /// Must not be called between a command's `record` and its `finish`.
    func encode(into writer: inout ByteWriter) {
        writer.write(clock)
        let renewal = isRenewalDue ? SessionTable.renewalFlag : 0
        writer.write(renewal | (brief == nil ? 0 : SessionTable.briefFlag))
        writer.write(UInt32(ended.count))
        for id in ended { writer.write(id.rawValue) }
        writer.write(UInt32(ids.count))
        for (id, session) in zip(ids, sessions) {
            writer.write(id.rawValue)
            session.encode(into: &writer)
        }
        brief?.encode(into: &writer)
    }

    /// Equal on every replica that has applied the same index.
    func digest() -> UInt64 {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.bytes.withUnsafeBytes { LogFormat.checksum($0, seed: 0) }
    }

    /// - `isEarly`: the table is part of an early `EngineState`, and has no byte of flags.
    init(from reader: inout ByteReader, isEarly: Bool = false) throws(ByteReader.Malformed) {
        clock = try reader.readNumber()
        let flags = isEarly ? 0 : try reader.read(UInt8.self)
        guard flags <= SessionTable.renewalFlag | SessionTable.briefFlag else {
            throw ByteReader.Malformed()
        }
        isRenewalDue = flags & SessionTable.renewalFlag != 0
        let endedCount = try reader.read(UInt32.self)
        guard endedCount <= SessionTable.endedLimit else { throw ByteReader.Malformed() }
        for _ in 0..<endedCount { ended.append(SessionID(try reader.read())) }
        let count = try reader.read(UInt32.self)
        guard count <= SessionTable.sessionLimit else { throw ByteReader.Malformed() }
        for _ in 0..<count {
            let id = SessionID(try reader.read())
            guard id > ids.last ?? SessionID(0) else { throw ByteReader.Malformed() }
            let session = try Session(from: &reader)
            guard session.lastUse <= clock, clock <= session.expiry else {
                throw ByteReader.Malformed()
            }
            ids.append(id)
            sessions.append(session)
        }
        if flags & SessionTable.briefFlag != 0 {
            brief = try BriefSessions(from: &reader, clock: clock)
        }
        guard !isRenewalDue || !isEmpty else { throw ByteReader.Malformed() }
        updateEarliestExpiry()
    }
}

extension SessionTable.Session {
    func encode(into writer: inout ByteWriter) {
        writer.write(openedAt.rawValue)
        writer.write(ttl)
        writer.write(lastUse)
        writer.write(floor)
        writer.write(replyBytes)
        writer.write(UInt16(records.count))
        for record in records { record.encode(into: &writer) }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        openedAt = LogIndex(try reader.readNumber())
        ttl = try reader.readNumber()
        lastUse = try reader.readNumber()
        floor = try reader.readNumber()
        replyBytes = try reader.readNumber()
        guard (1...SessionChange.ttlLimitMilliseconds).contains(ttl) else {
            throw ByteReader.Malformed()
        }
        let count = try reader.read(UInt16.self)
        guard count <= SessionTable.windowLimit else { throw ByteReader.Malformed() }
        oldestKept = replyBytes
        for _ in 0..<count {
            let record = try Record(from: &reader)
            // The index may be one of another group's log, if the command's key came from there.
            guard record.sequence > records.last?.sequence ?? floor, record.index > .zero else {
                throw ByteReader.Malformed()
            }
            try checkReply(of: record)
            records.append(record)
        }
    }

    /// Checks that a reply is within the bytes produced so far, and isn't kept for too long.
    private mutating func checkReply(of record: Record) throws(ByteReader.Malformed) {
        guard record.replyStart <= replyBytes else { throw ByteReader.Malformed() }
        let since = replyBytes - record.replyStart
        switch record.reply {
        case .kept(let bytes), .explained(let bytes):
            guard bytes.count <= since, since <= SessionTable.replyLimitBytes else {
                throw ByteReader.Malformed()
            }
            oldestKept = min(oldestKept, record.replyStart)
        case .dropped:
            guard since > SessionTable.replyLimitBytes else { throw ByteReader.Malformed() }
        case .refused, .awaited: break
        }
    }
}

extension SessionTable.Record {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(sequence)
        writer.write(index.rawValue)
        writer.write(replyStart)
        if fingerprint != 0 {
            writer.write(SessionTable.fingerprintByte)
            writer.write(fingerprint)
        }
        switch reply {
        case .awaited: preconditionFailure("encodes a table while its machine is working")
        case .kept(let bytes), .explained(let bytes):
            writer.write(isExplained ? SessionTable.explainedByte : SessionTable.keptByte)
            writer.writeBlob(bytes)
        case .refused: writer.write(SessionTable.refusedByte)
        case .dropped: writer.write(SessionTable.droppedByte)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(sequence: try reader.readNumber(), index: LogIndex(try reader.readNumber()))
        replyStart = try reader.readNumber()
        var kind: UInt8 = try reader.read()
        if kind == SessionTable.fingerprintByte {
            (fingerprint, kind) = (try reader.read(), try reader.read())
            guard fingerprint != 0 else { throw ByteReader.Malformed() }
        }
        switch kind {
        case SessionTable.keptByte:
            reply = .kept(Array(try reader.readBlob(limit: Int(SessionTable.replyLimitBytes))))
        case SessionTable.explainedByte:
            reply = .explained(Array(try reader.readBlob(limit: Int(SessionTable.replyLimitBytes))))
        case SessionTable.refusedByte: reply = .refused
        case SessionTable.droppedByte: reply = .dropped
        default: throw ByteReader.Malformed()
        }
    }
}
