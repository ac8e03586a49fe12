/// A log entry by which Kraft itself changes a keyed group. A query, an undone command or a snapshot may
/// find something out on one replica only, and this entry tells all replicas.
///
/// Its bytes are `TransactionMark`, the byte 65, and this value.
package enum KeyRuleEntry: Codable, BinaryCodable {
    /// Only old entries have this. It keeps the keys of a query together.
    case link(KeyBinding)
    /// See `Reservations`.
    case reserve(KeySet, id: UInt64)
    case release(id: UInt64)
    /// The keys that a `SnapshotInspection` has found.
    case setAside([[UInt8]])
    /// Deletes some of the keys with a prefix. The reply says whether none is left.
    case discard(prefix: [UInt8])
    /// Like `discard`, for a partition that is a single key.
    case discardKey([UInt8])

    private static let tag: UInt8 = 65

    package var entry: [UInt8] {
        var writer = ByteWriter()
        TransactionMark.write(to: &writer)
        writer.write(KeyRuleEntry.tag)
        encode(into: &writer)
        return writer.bytes
    }

    /// Nil for any other command.
    init?(entry: UnsafeRawBufferPointer) {
        var reader = ByteReader(entry)
        guard reader.skipTransactionMark(), (try? reader.read(UInt8.self)) == KeyRuleEntry.tag,
            let decoded = try? KeyRuleEntry(from: &reader), reader.remaining == 0
        else { return nil }
        self = decoded
    }
}
