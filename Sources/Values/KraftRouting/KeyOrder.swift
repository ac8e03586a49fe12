/// The order of byte strings: by unsigned bytes from left to right, with a prefix before any longer
/// string. Range and prefix routers sort keys in this order. To make lookups fast, `IntervalTable`
/// first compares heads, the first eight bytes as one number.
enum KeyOrder {
    /// How many bytes of a key its head contains.
    static let headBytes = 8

    /// The first eight bytes as a big-endian number, with zeros for missing ones.
    ///
    /// If the heads of two keys differ, they are in the same order as the keys, because the first
    /// byte that differs decides. If one key has already ended there, its zero is the smaller byte.
    @inline(__always)
    static func head(_ key: UnsafeRawBufferPointer) -> UInt64 {
        if key.count >= headBytes {
            return UInt64(bigEndian: key.loadUnaligned(as: UInt64.self))
        }
        var head: UInt64 = 0
        for index in 0..<key.count {
            head |= UInt64(key[index]) << UInt64(56 - 8 * index)
        }
        return head
    }

    /// Whether `a <= b`, given that their heads are equal.
    @inline(__always)
    static func isNotAfter(
        _ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer
    ) -> Bool {
        let common = min(a.count, b.count)
        var index = headBytes
        while index < common {
            if a[index] != b[index] { return a[index] < b[index] }
            index += 1
        }
        return a.count <= b.count
    }

    static func precedes(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        a.lexicographicallyPrecedes(b)
    }

    /// The smallest key after all keys that begin with `prefix`. Nil means infinity: there is no
    /// such key if the prefix is empty or all 0xFF.
    static func successor(ofPrefix prefix: [UInt8]) -> [UInt8]? {
        guard let last = prefix.lastIndex(where: { $0 != 0xFF }) else { return nil }
        var successor = Array(prefix[...last])
        successor[last] += 1
        return successor
    }

    /// A human-readable form of a key: quoted if it is printable ASCII, otherwise in hex.
    static func describe(_ key: [UInt8]) -> String {
        if key.allSatisfy({ (0x20..<0x7F).contains($0) && $0 != UInt8(ascii: "\"") }) {
            return "\"\(String(decoding: key, as: UTF8.self))\""
        }
        let digits = key.prefix(32).map(\.hexDigits)
        return "0x" + digits.joined() + (key.count > 32 ? "… (\(key.count) bytes)" : "")
    }
}
