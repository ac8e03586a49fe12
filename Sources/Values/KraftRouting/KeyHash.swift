import CKraftXXHash

/// The 64-bit xxHash (XXH64) of a key or name.
///
/// Source: the xxHash specification, algorithm XXH64. Keys use seed 0; `Router.consistentHash` uses
/// other seeds for the points of its ring.
@inline(__always)
public func keyHash(_ key: UnsafeRawBufferPointer, seed: UInt64 = 0) -> UInt64 {
    XXH64(key.baseAddress, key.count, seed)
}

/// Which part of a key a hash or consistent-hash router hashes. The choice decides which group owns
/// a key, so it must not change once keys are stored.
public struct KeyHashing: Hashable, Sendable {
    private let hasTags: Bool
    /// If one is declared, only a key's partition key is hashed.
    package private(set) var partitionKey: PartitionKey = .undeclared

    private init(hasTags: Bool) { self.hasTags = hasTags }

    /// Hashes a key's partition key, or its tag if none is declared.
    package init(_ partitionKey: PartitionKey) {
        hasTags = !partitionKey.isDeclared
        self.partitionKey = partitionKey
    }

    /// If the key has a tag, as in `user/{17}/name`, only the tag counts, so that all keys with
    /// this tag are in the same group. As in Redis, the tag is what stands between the first `{`
    /// and the next `}`, unless that is empty.
    public static var tags: KeyHashing { KeyHashing(hasTags: true) }
    /// The whole key is hashed, and braces have no special meaning.
    public static var wholeKeys: KeyHashing { KeyHashing(hasTags: false) }

    @inline(__always)
    package func hash(_ key: UnsafeRawBufferPointer) -> UInt64 {
        hasTags ? placingHash(key) : hashOfPartition(key)
    }

    @inline(never)
    private func hashOfPartition(_ key: UnsafeRawBufferPointer) -> UInt64 {
        keyHash(partitionKey.bytes(in: key))
    }

    /// Whether these bytes have a tag, so that all keys that begin with them have one hash.
    package func hasTag(_ prefix: UnsafeRawBufferPointer) -> Bool {
        hasTags && tag(of: prefix).count < prefix.count
    }
}

/// The hash of the key's tag, or of the key if it has none.
@inline(__always)
func placingHash(_ key: UnsafeRawBufferPointer) -> UInt64 {
    hasOpeningBrace(key) ? keyHash(tag(of: key)) : keyHash(key)
}

private func tag(of key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    guard let open = key.firstIndex(of: UInt8(ascii: "{")) else { return key }
    let rest = key[(open + 1)...]
    guard let close = rest.firstIndex(of: UInt8(ascii: "}")), close > rest.startIndex else {
        return key
    }
    return UnsafeRawBufferPointer(rebasing: rest[..<close])
}

/// Whether the key contains `{`. Every request runs this check, so a key of the usual 8 to 16 bytes
/// is tested as two overlapping 64-bit words.
@inline(__always)
private func hasOpeningBrace(_ key: UnsafeRawBufferPointer) -> Bool {
    guard 8...16 ~= key.count else { return key.contains(UInt8(ascii: "{")) }
    let braces =
        openingBraces(key.loadUnaligned(as: UInt64.self))
        | openingBraces(key.loadUnaligned(fromByteOffset: key.count &- 8, as: UInt64.self))
    return braces & 0x8080_8080_8080_8080 != 0
}

/// Returns a word in which some byte has its highest bit set if `word` contains `{`. The XOR turns
/// each brace into 0. Subtracting 1 from a byte sets its highest bit, which was clear, only if the
/// byte is 0 or a lower byte was 0.
@inline(__always)
private func openingBraces(_ word: UInt64) -> UInt64 {
    let difference = word ^ 0x7B7B_7B7B_7B7B_7B7B
    return (difference &- 0x0101_0101_0101_0101) & ~difference
}
