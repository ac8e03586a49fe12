/// A log entry that a replica proposes for a query, a command that was undone, a snapshot or an operator:
/// `TransactionMark`, the byte 65, and this value. Needs format 7.
package enum CallNote: Codable, BinaryCodable {
    case link(KeyBinding)
    /// See `Reservations`.
    case reserve(KeySet, id: UInt64)
    case release(id: UInt64)
    /// The keys that a `SnapshotInspection` has found.
    case setAside([[UInt8]])
    /// Deletes some of the keys with a prefix. The reply says whether none is left.
    case discard(prefix: [UInt8])

    private static let tag: UInt8 = 65

    package var entry: [UInt8] {
        var writer = ByteWriter()
        TransactionMark.write(to: &writer)
        writer.write(CallNote.tag)
        encode(into: &writer)
        return writer.bytes
    }

    /// Nil for any other command.
    init?(entry: UnsafeRawBufferPointer) {
        var reader = ByteReader(entry)
        guard reader.skipTransactionMark(), (try? reader.read(UInt8.self)) == CallNote.tag,
            let note = try? CallNote(from: &reader), reader.remaining == 0
        else { return nil }
        self = note
    }
}
