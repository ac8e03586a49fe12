/// The numbered databases of the Redis port. Those from 1 on are prefixes of keys: `kraft.db1:`.
package enum KeyDatabase {
    package static let count = 16

    package struct Census: Hashable, Sendable {
        package var keyCount = 0
        package var expiringCount = 0

        package init() {}
    }

    package static func prefix(of number: Int) -> [UInt8] {
        number == 0 ? [] : Array("kraft.db\(number):".utf8)
    }

    /// `kraft.db`, as a number.
    private static var start: UInt64 { 0x6B72_6166_742E_6462 }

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
    /// Keys that have just expired may still be counted.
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
