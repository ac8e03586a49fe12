/// The 16 numbered databases that a Redis client chooses with `SELECT`. They all share one store.
/// The keys of database 0 are stored as they are, and the other databases' keys get a prefix such
/// as `kraft.db1:`.
package enum KeyDatabase {
    package static let count = 16

    /// How many keys a database has, and how many of them expire.
    package struct Census: Hashable, Sendable {
        package var keyCount = 0
        package var expiringCount = 0

        package init() {}
    }

    package static func prefix(of number: Int) -> [UInt8] {
        number == 0 ? [] : Array("kraft.db\(number):".utf8)
    }

    /// The bytes of `kraft.db` as a big-endian number, so that one comparison rules out most keys.
    private static var start: UInt64 { 0x6B72_6166_742E_6462 }

    /// The database that a stored key belongs to; 0 if the key has no database's prefix.
    @inline(__always)
    package static func number(of key: UnsafeRawBufferPointer) -> Int {
        guard key.count >= 10, UInt64(bigEndian: key.loadUnaligned(as: UInt64.self)) == start else {
            return 0
        }
        let (first, second) = (Int(key[8]) - 48, Int(key[9]) - 48)
        if key[9] == UInt8(ascii: ":") { return (1...9).contains(first) ? first : 0 }
        guard key.count > 10, key[10] == UInt8(ascii: ":"), first == 1 else { return 0 }
        return (0..<count - 10).contains(second) ? 10 + second : 0
    }
}

extension KeyValueStore {
    /// Counts a database's keys. Keys that have just expired may still be counted.
    package func census(ofDatabase number: Int) -> KeyDatabase.Census {
        table.sums.census(of: number)
    }

    mutating func removeAll(inDatabase number: Int) {
        let count = census(ofDatabase: number).keyCount
        guard count > 0 else { return }
        guard count < keyCount else { return removeAll() }
        table.removeAll { KeyDatabase.number(of: $0) == number }
    }
}
