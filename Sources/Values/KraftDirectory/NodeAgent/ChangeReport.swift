import KraftBase
import KraftRouting
import RaftCore

/// A node's report: the entries of its `Inventory` that the directory's leader hasn't
/// acknowledged. See docs/decisions/0080-work-follows-change.md.
struct ChangeReport: Equatable, Sendable {
    /// The first byte.
    private static let layout: UInt8 = 2
    static let entryLimit: Int = 8_192

    /// From the leader's last answer. 0 begins a session, with an empty inventory.
    var session: UInt64 = 0
    /// Rises with each report of a session, so that a late one is refused.
    var sequence: UInt64 = 0
    /// False until the session has carried the whole inventory once.
    var isComplete: Bool = true
    /// See `LeaderLog`.
    var hintCursor: UInt64 = 0
    /// How much the node has of changes of the table that come in pieces.
    var receivedBytes: Int = 0
    var entries: [Inventory.Entry] = []
    /// Without the names of the inventory.
    var head: NodeReport
}

/// The beginning of the answer to a `ChangeReport`.
struct ReportReceipt: Equatable, Sendable {
    static let pieceSizeBytes: Int = 512 << 10

    /// 0 if the leader doesn't know the report's session.
    var session: UInt64 = 0
    var hintCursor: UInt64 = 0
    /// The next bytes of the encoded `DirectoryChanges`.
    var piece: [UInt8] = []
    var isLastPiece: Bool = false
}

extension ChangeReport: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(ChangeReport.layout)
        writer.write(session)
        writer.write(compact: sequence)
        writer.write(flag: isComplete)
        writer.write(compact: hintCursor)
        writer.write(compact: receivedBytes)
        writer.write(list: entries) { writer, entry in
            writer.write(optional: entry.report) { $1.encode(into: &$0) }
            if entry.report == nil { writer.write(entry.name) }
            writer.write(flag: entry.isHeld)
            writer.write(flag: entry.isServed)
        }
        NodeUpdate(head, []).encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard try reader.read(UInt8.self) == ChangeReport.layout else {
            throw ByteReader.Malformed()
        }
        session = try reader.read()
        sequence = try reader.readCompact()
        isComplete = try reader.readBit()
        hintCursor = try reader.readCompact()
        receivedBytes = try reader.readCompact(upTo: DirectoryChanges.sizeLimitBytes)
        entries = try reader.readList(upTo: ChangeReport.entryLimit) {
            reader throws(ByteReader.Malformed) in
            let report: GroupReport? = try reader.readBit() ? GroupReport(from: &reader) : nil
            let name: GroupName = if let report { report.name } else { try reader.readName() }
            return try Inventory.Entry(
                name: name, isHeld: reader.readBit(), isServed: reader.readBit(), report: report)
        }
        head = try NodeUpdate(from: &reader).node
    }
}

extension ReportReceipt: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(session)
        writer.write(compact: hintCursor)
        writer.write(compact: piece)
        writer.write(flag: isLastPiece)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        try self.init(
            session: reader.read(), hintCursor: reader.readCompact(),
            piece: reader.readBytes(upTo: ReportReceipt.pieceSizeBytes),
            isLastPiece: reader.readBit())
    }
}
