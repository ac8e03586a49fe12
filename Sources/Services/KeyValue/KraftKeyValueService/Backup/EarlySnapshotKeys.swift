import KraftMultiRaft
import KraftServer

extension KeyValueService: EarlyBackupReader {
    package func earlyKeys(of keyspace: String) -> (any EarlyKeyScanner)? {
        keyspace == KeyValueService.keyspace ? EarlySnapshotKeys() : nil
    }
}

/// Finds the keys in the pieces of the key-value store's snapshots of format 2, without keeping them.
/// Finds none in other layouts, and stops at bytes that no store has written.
struct EarlySnapshotKeys: EarlyKeyScanner {
    /// How much of a value is still to come; nil before the first piece.
    private var pendingValueBytes: Int?
    private(set) var hasEnded = false

    mutating func scan(
        _ piece: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) -> Void
    ) {
        guard !hasEnded else { return }
        guard var rest = pendingValueBytes else {
            (pendingValueBytes, hasEnded) = (0, piece.first != 1)
            return
        }
        var reader = ByteReader(piece)
        do {
            while rest < reader.remaining {
                _ = try reader.read(count: rest)
                let keyCount = Int(try reader.read(UInt16.self))
                rest = Int(try reader.read(UInt32.self))
                _ = try reader.read(UInt64.self)
                visit(try reader.read(count: keyCount))
            }
            pendingValueBytes = rest - reader.remaining
        } catch {
            hasEnded = true
        }
    }
}
