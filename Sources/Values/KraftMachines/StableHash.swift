import CKraftHash

/// A 64-bit hash that is the same in every process and on every computer, for
/// `StateMachine.digest`.
///
/// Swift's `Hasher` is seeded anew in each process, so replicas that use it always differ.
///
/// <!-- snippet: let version: Int64; let users: [String: Int64] -->
/// ```swift
/// func digest() -> UInt64 {
///     var hash = StableHash()
///     hash.combine(version)
///     hash.combine(unordered: users) { $0.combine($1.key); $0.combine($1.value) }
///     return hash.value
/// }
/// ```
public struct StableHash: Hashable, Sendable {
    /// The hash of the seed and of everything combined so far.
    public private(set) var value: UInt64

    /// Creates a hash whose value starts as `seed`.
    public init(seed: UInt64 = 0) { value = seed }

    /// Adds bytes to the hash. The order of calls matters, and so does how bytes are divided
    /// between them.
    public mutating func combine(bytes: UnsafeRawBufferPointer) {
        value = StableHash.xxh3(bytes, seed: value ^ UInt64(bytes.count))
    }

    /// Adds a value's binary encoding to the hash.
    public mutating func combine(_ value: some BinaryCodable) {
        var writer = ByteWriter()
        value.encode(into: &writer)
        writer.bytes.withUnsafeBytes { combine(bytes: $0) }
    }

    /// Adds the elements of a set or dictionary. The result doesn't depend on their order, which
    /// differs from process to process.
    ///
    /// - `each`: adds one element to an empty hash.
    public mutating func combine<Elements: Sequence>(
        unordered elements: Elements, _ each: (inout StableHash, Elements.Element) -> Void
    ) {
        var sum: UInt64 = 0
        var count: UInt64 = 0
        for element in elements {
            var hash = StableHash(seed: 1)
            each(&hash, element)
            sum &+= hash.value
            count += 1
        }
        for number in [sum, count] {
            withUnsafeBytes(of: number.littleEndian) { combine(bytes: $0) }
        }
    }

    /// The underlying hash function. Replicas are compared by its results, also while their nodes
    /// run different versions of the program. So it must never change.
    package static func xxh3(_ bytes: UnsafeRawBufferPointer, seed: UInt64) -> UInt64 {
        kraft_xxh3(bytes.baseAddress, bytes.count, seed)
    }
}
