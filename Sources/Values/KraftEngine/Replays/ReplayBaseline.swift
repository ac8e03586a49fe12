import RaftCore

/// What a replica's state machine had made of its log at one index. The next start compares its replay
/// with this, and so notices a changed program that gets other results from the same commands.
/// Commit records and checkpoints carry it.
struct ReplayBaseline: Hashable {
    var index: LogIndex
    var fingerprint: ReplayFingerprint
}

extension ReplayBaseline: BinaryCodable {
    /// In place of the size of a basis, which is never so large.
    private static let evidenceMark: UInt8 = .max

    func encode(into writer: inout ByteWriter) {
        writer.write(index.rawValue)
        writer.write(fingerprint.hash)
        guard fingerprint.evidence.isEmpty else {
            writer.write(ReplayBaseline.evidenceMark)
            return writer.writeBlob(fingerprint.evidence)
        }
        writer.write(UInt8(fingerprint.basis.count))
        writer.write(raw: fingerprint.basis)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        index = LogIndex(try reader.readNumber())
        let hash = try reader.read(UInt64.self)
        let count = Int(try reader.read(UInt8.self))
        fingerprint = ReplayFingerprint(hash: hash)
        guard count == ReplayBaseline.evidenceMark else {
            fingerprint.basis = Array(try reader.read(count: count))
            return
        }
        fingerprint.evidence = Array(
            try reader.readBlob(limit: ReplayFingerprint.evidenceLimitBytes))
        guard !fingerprint.evidence.isEmpty else { throw ByteReader.Malformed() }
    }
}

/// Asks the driver for the fingerprint of a state machine, before anything more is applied to it.
package struct FingerprintRequest: Sendable {
    package let slot: GroupSlot
    package let index: LogIndex
    /// The fingerprint that the result will be compared with. Nil if the result becomes a baseline.
    package let earlier: ReplayFingerprint?
    package let cost: FingerprintCost
    /// The `ReplayTable.Replica.history` at the time of the request.
    let history: UInt32
}
