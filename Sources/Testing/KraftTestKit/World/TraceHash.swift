/// A running 64-bit hash over everything that has happened in a simulation. Equal runs have equal
/// hashes, in any process.
///
/// The standard library's `Hasher` can't be used, because its key differs in each process.
package struct TraceHash: Hashable, Sendable {
    /// The hash of all that was mixed in so far.
    package private(set) var value: UInt64 = 0x6B72_6166_7420_7369

    /// Begins with a fixed value, the same in every process.
    package init() {}

    /// Continues from a value.
    package init(value: UInt64) { self.value = value }

    /// Adds a number to the hash. The order of the calls matters.
    package mutating func mix(_ word: UInt64) {
        value = (value ^ word) &* 0x9E37_79B9_7F4A_7C15
        value ^= value >> 29
    }

    /// Adds bytes to the hash.
    package mutating func mix(_ bytes: UnsafeRawBufferPointer) {
        var offset = 0
        while offset + 8 <= bytes.count {
            mix(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)))
            offset += 8
        }
        var tail = UInt64(bytes.count) << 56
        while offset < bytes.count {
            tail = (tail << 8) ^ UInt64(bytes[offset])
            offset += 1
        }
        mix(tail)
    }

    /// The hash of these bytes alone.
    package static func of(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        var hash = TraceHash()
        hash.mix(bytes)
        return hash.value
    }

    /// The hash of these bytes alone.
    package static func of(_ bytes: [UInt8]) -> UInt64 { bytes.withUnsafeBytes { of($0) } }
}
