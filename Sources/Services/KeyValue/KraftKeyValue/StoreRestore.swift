import KraftMachines
import RaftCore

/// Rebuilds a `KeyValueStore`'s table from the pieces of a snapshot, whose layout is described in
/// StoreSnapshot.swift. `restore` passes each piece to `receive`, and then calls `finish`. The
/// pieces may be corrupt, so anything that a store wouldn't write is refused.
struct StoreRestore {
    private struct Header {
        var keyCount: UInt64
        var contentSizeBytes: UInt64
        var digest: UInt64
        var time: GroupTime
        /// The size in bytes of the encoded transactions, which follow in pieces of their own.
        var transactionCount: Int
        /// The size in bytes of the encoded claims and flush holds, which follow the transactions.
        var claimSizeBytes: Int

        var tablesSizeBytes: Int { transactionCount + claimSizeBytes }
    }

    /// A record whose value continues in the next piece.
    private struct Unfinished {
        /// The key, then the part of the value that has arrived.
        var bytes: [UInt8]
        var keyCount: Int
        /// The size of the whole record.
        var byteCount: Int
        var version: LogIndex
        var expiry: RecordTable.Expiry
    }

    private var header: Header?
    private var table: RecordTable
    private var unfinished: Unfinished?
    /// The encoded transactions, followed by the claims until `takeClaimsAndHolds`.
    private var transactions: [UInt8] = []
    private(set) var isSealed: Bool = false
    private(set) var clockLeadMilliseconds: UInt64 = 0

    init(into empty: RecordTable) { table = empty }

    mutating func receive(_ piece: UnsafeRawBufferPointer) throws(ByteReader.Malformed) {
        var reader = ByteReader(piece)
        // Stores never write empty pieces.
        guard reader.remaining > 0 else { throw .init() }
        guard let header else { return try readHeader(&reader) }
        if transactions.count < header.tablesSizeBytes {
            guard transactions.count + reader.remaining <= header.tablesSizeBytes else {
                throw .init()
            }
            transactions.append(contentsOf: try reader.read(count: reader.remaining))
            return
        }
        if unfinished != nil { try continueRecord(&reader) }
        while reader.remaining > 0 { try readRecord(&reader) }
    }

    /// Reads no further than to the end of the transactions.
    consuming func readTransactions(from pieces: inout SnapshotPieces) throws -> TransactionTable {
        while transactions.count < header?.transactionCount ?? .max {
            guard let piece = try pieces.next() else { throw ByteReader.Malformed() }
            try receive(piece)
        }
        guard !transactions.isEmpty else { return TransactionTable() }
        return try transactions.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try TransactionTable(from: &reader)
        }
    }

    /// Call it once, after the last piece and before `finish`.
    mutating func takeClaimsAndHolds() throws -> (ClaimTable, [FlushHold]) {
        guard let header, transactions.count == header.tablesSizeBytes else {
            throw ByteReader.Malformed()
        }
        guard header.claimSizeBytes > 0 else { return (ClaimTable(), []) }
        var holds: [FlushHold] = []
        let claims: ClaimTable = try transactions[header.transactionCount...].withUnsafeBytes {
            var reader = ByteReader($0)
            let found = try ClaimTable(from: &reader)
            while reader.remaining > 0 { holds.append(try FlushHold(from: &reader)) }
            return found
        }
        transactions.removeLast(header.claimSizeBytes)
        return (claims, holds)
    }

    /// Returns the table, the transactions and the group's time. Throws unless they match the
    /// header.
    consuming func finish() throws(ByteReader.Malformed) -> (
        RecordTable, TransactionTable, GroupTime
    ) {
        guard let header, unfinished == nil, header.keyCount == UInt64(table.count),
            header.contentSizeBytes == UInt64(table.contentSizeBytes),
            header.digest == table.digest ^ StoreSnapshot.mix(header.time) ^ (isSealed ? .max : 0),
            header.transactionCount == transactions.count
        else { throw .init() }
        guard !transactions.isEmpty else { return (table, TransactionTable(), header.time) }
        let found = transactions.withUnsafeBytes { bytes -> TransactionTable? in
            var reader = ByteReader(bytes)
            let found = try? TransactionTable(from: &reader)
            return reader.remaining == 0 ? found : nil
        }
        guard let found, found.locks.allSatisfy(\.effect.isOfStore) else { throw .init() }
        return (table, found, header.time)
    }

    private mutating func readHeader(_ reader: inout ByteReader) throws(ByteReader.Malformed) {
        let first: UInt8 = try reader.read()
        let version: UInt8 = first & ~(StoreSnapshot.claimsFlag | StoreSnapshot.leadFlag)
        guard (1...StoreSnapshot.sealedVersion).contains(version) else { throw .init() }
        isSealed = version == StoreSnapshot.sealedVersion
        header = Header(
            keyCount: try reader.read(), contentSizeBytes: try reader.read(),
            digest: try reader.read(),
            time: version == 1 ? .zero : GroupTime(milliseconds: try reader.read()),
            transactionCount: version >= StoreSnapshot.transactionVersion
                ? Int(try reader.read(UInt32.self)) : 0,
            claimSizeBytes: first & StoreSnapshot.claimsFlag != 0
                ? Int(try reader.read(UInt32.self)) : 0)
        if first & StoreSnapshot.leadFlag != 0 {
            clockLeadMilliseconds = try reader.read()
            guard version > 1, clockLeadMilliseconds > 0 else { throw .init() }
        }
        guard reader.remaining == 0 else { throw .init() }
    }

    private mutating func readRecord(_ reader: inout ByteReader) throws(ByteReader.Malformed) {
        let head = try reader.read(UInt16.self)
        let keyCount = Int(head & ~StoreSnapshot.expiryFlag)
        let valueCount = Int(try reader.read(UInt32.self))
        let version = LogIndex(try reader.read())
        guard (1...KeyValueStore.keySizeLimitBytes).contains(keyCount),
            valueCount <= KeyValueStore.valueSizeLimitBytes, version > .zero
        else { throw .init() }
        var expiry = RecordTable.Expiry.never
        if head & StoreSnapshot.expiryFlag != 0 {
            let time = GroupTime(milliseconds: try reader.read())
            expiry = RecordTable.Expiry(stored: time)
            guard expiry.stored == time else { throw .init() }
        }
        let key = try reader.read(count: keyCount)
        guard reader.remaining < valueCount else {
            guard insert(key, try reader.read(count: valueCount), version, expiry) else {
                throw .init()
            }
            return
        }
        unfinished = Unfinished(
            bytes: Array(key) + Array(try reader.read(count: reader.remaining)),
            keyCount: keyCount, byteCount: keyCount + valueCount, version: version,
            expiry: expiry)
    }

    private mutating func continueRecord(_ reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard var record = unfinished else { return }
        // Drop the second reference. Otherwise each piece would copy everything before it.
        unfinished = nil
        let missing = record.byteCount - record.bytes.count
        record.bytes.append(contentsOf: try reader.read(count: min(missing, reader.remaining)))
        guard record.bytes.count == record.byteCount else {
            unfinished = record
            return
        }
        let isNew = record.bytes.withUnsafeBytes { bytes in
            insert(
                UnsafeRawBufferPointer(rebasing: bytes[..<record.keyCount]),
                UnsafeRawBufferPointer(rebasing: bytes[record.keyCount...]), record.version,
                record.expiry)
        }
        guard isNew else { throw .init() }
    }

    /// Returns false if the key is already there, because a store never writes a key twice.
    private mutating func insert(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ version: LogIndex,
        _ expiry: RecordTable.Expiry
    ) -> Bool {
        let hash = table.hash(of: key)
        guard table.find(key, hash: hash) == nil, table.count < RecordTable.recordLimit else {
            return false
        }
        table.insert(key, value, hash: hash, version: version, expiry: expiry)
        return true
    }
}
