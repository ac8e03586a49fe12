import KraftMultiRaft
import KraftServer

extension KeyValueService: EarlyBackupReader {
    package func earlyKeys(of keyspace: String) -> (any EarlyKeyScanner)? {
        keyspace == KeyValueService.keyspace ? EarlySnapshotKeys() : nil
    }
}

/// Lists the keys in a snapshot of the key-value store from an early release (format 2), without
/// keeping them. Such a file doesn't say which keys its group owned. So a restore of one group
/// checks the keys themselves, and refuses the backup if they belong to other groups.
///
/// The scanner finds no keys in later layouts, and stops at malformed bytes. StoreSnapshot.swift
/// describes the layouts.
struct EarlySnapshotKeys: EarlyKeyScanner {
    /// How much of a value is still to come; nil before the first piece.
    private var pendingValueBytes: Int?
    private(set) var hasEnded = false

    mutating func scan(
        _ piece: UnsafeRawBufferPointer, visit: (UnsafeRawBufferPointer) -> Void
    ) {
        guard !hasEnded else { return }
        guard var rest = pendingValueBytes else {
            // The first piece is the header. Its first byte is the layout's version.
            (pendingValueBytes, hasEnded) = (0, piece.first != 1)
            return
        }
        var reader = ByteReader(piece)
        do {
            while rest < reader.remaining {
                _ = try reader.read(count: rest)
                // A record has the key's length, the value's length, a version, the key and the
                // value.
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
