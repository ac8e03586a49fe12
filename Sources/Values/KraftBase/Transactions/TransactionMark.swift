import KraftRouting

/// Begins bytes that belong to transactions where those of the program's state machine are expected otherwise: in
/// the commands, replies and snapshots of a keyspace's groups.
///
/// Random, so nothing else begins like this. No value of `docs/value-format.md` has the first byte, and as a count the
/// first four are too large.
package enum TransactionMark {
    private static let first: UInt64 = 0x8FD1_6A3E_F25B_97C5
    private static let second: UInt64 = 0x36B8_04E9_7D1C_A352
    package static let byteCount = 16

    package static func begins(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard bytes.count >= byteCount,
            UInt64(littleEndian: bytes.loadUnaligned(as: UInt64.self)) == first
        else { return false }
        return UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
            == second
    }

    package static func write(to writer: inout ByteWriter) {
        writer.write(first)
        writer.write(second)
    }
}

extension ByteReader {
    /// Whether the mark comes next. Then it is skipped.
    package mutating func skipTransactionMark() -> Bool {
        guard TransactionMark.begins(rest) else { return false }
        rest = UnsafeRawBufferPointer(rebasing: rest[TransactionMark.byteCount...])
        return true
    }
}

extension KeyBytes {
    /// Whether it names a key of another keyspace: see `KeyspaceSpan`.
    package var isQualified: Bool { bytes.withUnsafeBytes { TransactionMark.begins($0) } }
}

/// A reply that may begin with the mark. Any other that does means that the command's key was locked.
package protocol MarkedReply: BinaryCodable {}

extension KraftError {
    /// A transaction over several groups has locked the key, usually for some milliseconds.
    package static func locked(_ group: GroupName?) -> KraftError {
        KraftError(.unavailable, "a transaction has locked the key", group: group)
    }
}
