import CKraftXXHash

/// Running totals over the records of a `RecordTable`: key counts, sizes, and the digest by which
/// replicas are compared. The table updates them at each write, so reading them needs no scan. The
/// totals are equal for equal content, whatever the order of the writes.
struct TableSums: Sendable {
    /// The wrapping sum of all records' hashes. A sum lets a removal subtract its record.
    private var hash: UInt64 = 0
    private(set) var all = KeyDatabase.Census()
    private(set) var contentSizeBytes = 0
    /// How many records have an allocation of their own.
    private(set) var largeCount = 0
    /// The key counts of the Redis databases from 1 on. Empty until one of them has a key.
    private var databases: [KeyDatabase.Census] = []

    var digest: UInt64 {
        withUnsafeBytes(of: (hash.littleEndian, UInt64(all.keyCount).littleEndian)) {
            XXH3_64bits($0.baseAddress, $0.count)
        }
    }

    func census(of database: Int) -> KeyDatabase.Census {
        guard database == 0 else { return databases.isEmpty ? .init() : databases[database - 1] }
        return databases.reduce(into: all) { rest, other in
            rest.keyCount -= other.keyCount
            rest.expiringCount -= other.expiringCount
        }
    }

    /// Adds a record to the totals if `sign` is 1, and subtracts it if `sign` is -1.
    @inline(__always)
    mutating func count(_ record: StoreRecord, _ sign: Int) {
        let expiry = record.expiry.stored?.milliseconds ?? 0
        // The seed makes the hash depend on the version, the expiry and the end of the key.
        let seed =
            record.version.rawValue &* 0x9E37_79B9_7F4A_7C15 ^ UInt64(record.keyCount)
            ^ expiry &* 0xC2B2_AE3D_27D4_EB4F
        let share = XXH3_64bits_withSeed(record.bytes.baseAddress, record.bytes.count, seed)
        hash &+= share &* UInt64(truncatingIfNeeded: sign)
        contentSizeBytes += sign * record.bytes.count
        if record.bytes.count > StorePage.smallLimitBytes { largeCount += sign }
        let expiring = expiry == 0 ? 0 : sign
        all.keyCount += sign
        all.expiringCount += expiring
        guard case let database = KeyDatabase.number(of: record.key), database > 0 else { return }
        if databases.isEmpty { databases = Array(repeating: .init(), count: KeyDatabase.count - 1) }
        databases[database - 1].keyCount += sign
        databases[database - 1].expiringCount += expiring
    }
}
