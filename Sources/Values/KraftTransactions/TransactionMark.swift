import KraftRouting

/// A magic 16-byte prefix for the commands, replies and snapshot data of the transaction protocol.
/// They share a group's log and snapshots with the data of the program's own state machine, and
/// `TransactionalMachine` tells the two apart by this prefix.
///
/// The bytes are random, so nothing else begins with them. No value of `docs/value-format.md`
/// starts with the first byte, and the first four bytes are too large to be a count.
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

extension TransactionMark {
    /// Stands in for the reply to a step that has thrown an error.
    package static func reply(for refusal: CommandRefusal) -> [UInt8] {
        var writer: ByteWriter = ByteWriter()
        write(to: &writer)
        return writer.bytes + refusal.bytes
    }

    /// The reverse of `reply(for:)`; nil for an ordinary reply.
    package static func refusal(in reply: [UInt8]) -> CommandRefusal? {
        reply.withUnsafeBytes(begins) ? CommandRefusal(bytes: reply[byteCount...]) : nil
    }
}

extension ByteReader {
    /// Skips the mark if it comes next, and returns whether it did.
    package mutating func skipTransactionMark() -> Bool {
        guard TransactionMark.begins(rest) else { return false }
        rest = UnsafeRawBufferPointer(rebasing: rest[TransactionMark.byteCount...])
        return true
    }
}

extension KeyBytes {
    /// Whether this key belongs to another keyspace than the group that stores it. Such a key is
    /// written as the mark, the keyspace's name, and the key itself: see `KeyspaceSpan`.
    package var isQualified: Bool { bytes.withUnsafeBytes { TransactionMark.begins($0) } }
}

/// A reply type that may begin with the mark. For any other type, the mark means that the command's
/// key was locked.
package protocol MarkedReply: BinaryCodable {}

extension KraftError {
    /// A transaction over several groups has locked the key, usually for some milliseconds.
    package static func locked(_ group: GroupName?) -> KraftError {
        KraftError(.unavailable, "a transaction has locked the key", group: group)
    }
}
