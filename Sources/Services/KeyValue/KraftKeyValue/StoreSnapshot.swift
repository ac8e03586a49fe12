import KraftMachines
import RaftCore

// The bytes of a store's snapshot, little-endian. The first piece is
//
//     offset  size
//     0       1     version of this layout: 2, or 3 if transactions are under way. 4 is like 3,
//                   for a store that is sealed before its deletion. Plus 128 if the store has
//                   claims or flush holds. Plus 64 if the group's clock is ahead
//     1       8     number of keys
//     9       8     size of all keys and values
//     17      8     the store's digest XOR `mix` of the group's time; inverted in version 4
//     25      8     the group's time at the last command
//     33      4     size of the `TransactionTable` (from version 3 on)
//     …       4     size of the `ClaimTable` and of each `FlushHold` behind it (only with 128)
//     …       8     how far the group's clock is ahead, in milliseconds (only with 64)
//
// Next come these two tables, if present, one after the other in pieces without records.
//
// Then one record after another, in no particular order:
//
//     0       2     key length, 1...4,096; plus 32,768 if the key expires
//     2       4     value length, at most 1 MiB
//     6       8     version, above 0
//     14      8     when it expires on the group's clock (only if it does); plus 2^62 for a lock,
//                   and 2^61 more for a lasting one (see `StoreRecord.Lock`); plus 2^60 if the time is
//                   one of the wall clocks
//     …             the key, then the value
//
// A record is in one piece up to the end of its key; its value may continue in the next ones.
//
// Version 1 had no time in the first piece, and no keys that expire. It can be read, too.

/// A store's content at one index. It shares the store's memory, and keeps the old version of each
/// page that the store changes in the meantime.
public struct StoreSnapshot: StateSnapshot {
    static let layoutVersion: UInt8 = 2
    static let transactionVersion: UInt8 = 3
    static let sealedVersion: UInt8 = 4
    static let claimsFlag: UInt8 = 128
    static let leadFlag: UInt8 = 64
    static let expiryFlag: UInt16 = 1 << 15
    /// Spreads the time over all bits, so that a corrupted time is noticed.
    static func mix(_ time: GroupTime) -> UInt64 { time.milliseconds &* 0xC2B2_AE3D_27D4_EB4F }

    /// A piece ends when it has at least this size, even in the middle of a value.
    static let pieceSizeBytes = 64 << 10

    /// Chunks are released when they are written, so that the store no longer needs to copy them.
    private var chunks: [RecordTable.Chunk]
    private let keyCount: Int
    private let contentSizeBytes: Int
    private let digest: UInt64
    private let time: GroupTime
    private let clockLeadMilliseconds: UInt64
    private let isSealed: Bool
    private var transactions: TransactionTable
    private let claims: ClaimTable
    private let flushHolds: [FlushHold]
    /// The part of the encoded `transactions` and `claims` that hasn't been written yet.
    private var encoded: ArraySlice<UInt8> = []

    private var hasBegun = false
    /// `chunk`, `page` and `offset` locate the next record to write.
    private var chunk = 0
    private var page = 0
    private var offset = 0
    /// How many of the record's bytes have been written.
    private var written = 0

    init(
        _ table: RecordTable, _ transactions: TransactionTable, _ claims: ClaimTable,
        _ flushHolds: [FlushHold], time: GroupTime, clockLeadMilliseconds: UInt64, isSealed: Bool
    ) {
        (self.time, self.isSealed) = (time, isSealed)
        self.transactions = transactions
        self.claims = claims
        self.clockLeadMilliseconds = clockLeadMilliseconds
        self.flushHolds = flushHolds
        chunks = table.chunks
        keyCount = table.count
        contentSizeBytes = table.contentSizeBytes
        digest = table.digest
    }

    public mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        guard hasBegun else {
            hasBegun = true
            let hasTransactions = !transactions.isEmpty || isSealed
            let version: UInt8 =
                hasTransactions ? StoreSnapshot.transactionVersion : StoreSnapshot.layoutVersion
            let flag: UInt8 = claims.isEmpty && flushHolds.isEmpty ? 0 : StoreSnapshot.claimsFlag
            let lead: UInt8 = clockLeadMilliseconds > 0 ? StoreSnapshot.leadFlag : 0
            writer.write((isSealed ? StoreSnapshot.sealedVersion : version) | flag | lead)
            writer.write(UInt64(keyCount))
            writer.write(UInt64(contentSizeBytes))
            writer.write(digest ^ StoreSnapshot.mix(time) ^ (isSealed ? .max : 0))
            writer.write(time.milliseconds)
            if hasTransactions {
                var table = ByteWriter()
                transactions.encode(into: &table)
                transactions = TransactionTable()
                encoded = table.bytes[...]
                writer.write(UInt32(encoded.count))
            }
            if flag != 0 {
                var table = ByteWriter()
                claims.encode(into: &table)
                for hold in flushHolds { hold.encode(into: &table) }
                encoded += table.bytes
                writer.write(UInt32(table.count))
            }
            if lead != 0 { writer.write(clockLeadMilliseconds) }
            return true
        }
        if !encoded.isEmpty {
            writer.write(raw: encoded.prefix(StoreSnapshot.pieceSizeBytes))
            encoded = encoded.dropFirst(StoreSnapshot.pieceSizeBytes)
            return true
        }
        while writer.count < StoreSnapshot.pieceSizeBytes, chunk < chunks.count {
            let current = chunks[chunk][page]
            guard current.withRecord(at: offset, { writeRecord($0, into: &writer) }) else { break }
            moveToNextRecord()
        }
        return writer.count > 0
    }

    private mutating func moveToNextRecord() {
        offset += 1
        guard offset == chunks[chunk][page].count else { return }
        chunks[chunk][page] = StorePage()
        (page, offset) = (page + 1, 0)
        guard page == chunks[chunk].count else { return }
        chunks[chunk] = []
        (chunk, page) = (chunk + 1, 0)
    }

    /// Writes the rest of the record. Returns false if the piece has room for only a part of it.
    private mutating func writeRecord(
        _ record: StoreRecord, into writer: inout ByteWriter
    ) -> Bool {
        let size = record.bytes.count
        guard size > 0 else { return true }
        if written == 0 {
            let expiry = record.expiry.stored
            writer.write(UInt16(record.keyCount) | (expiry == nil ? 0 : StoreSnapshot.expiryFlag))
            writer.write(UInt32(size - record.keyCount))
            writer.write(record.version.rawValue)
            if let expiry { writer.write(expiry.milliseconds) }
        }
        let room = StoreSnapshot.pieceSizeBytes - writer.count
        let end = min(size, max(written + room, record.keyCount))
        writer.write(raw: UnsafeRawBufferPointer(rebasing: record.bytes[written..<end]))
        written = end == size ? 0 : end
        return end == size
    }
}

extension KeyValueStore {
    /// Takes the same time however large the store is. While the snapshot is held, the first write
    /// to each page of records copies that page.
    public func snapshot() -> StoreSnapshot {
        StoreSnapshot(
            table, transactions, claims, flushHolds, time: time,
            clockLeadMilliseconds: clockLeadMilliseconds, isSealed: isSealed)
    }

    package static func transactions(atStartOf pieces: inout SnapshotPieces) throws
        -> TransactionTable
    {
        try StoreRestore(into: KeyValueStore().table).readTransactions(from: &pieces)
    }

    public mutating func restore(from pieces: inout SnapshotPieces) throws {
        // Frees the old content first, because a node may not have room for both.
        table = RecordTable(replacing: table)
        transactions = TransactionTable()
        var reading = StoreRestore(into: table)
        while let piece = try pieces.next() { try reading.receive(piece) }
        isSealed = reading.isSealed
        clockLeadMilliseconds = dropsRestoredClaims ? 0 : reading.clockLeadMilliseconds
        (claims, flushHolds) = try reading.takeClaimsAndHolds()
        if dropsRestoredClaims { (claims, flushHolds) = (ClaimTable(), []) }
        (table, transactions, time) = try reading.finish()
    }
}
