/// A key of the key-value store or of a transaction: 1 to 4,096 arbitrary bytes. The initializers
/// check the length, so code that gets a `KeyBytes` needn't.
public struct KeyBytes: Hashable, Sendable {
    /// The longest key in bytes. The shortest has one byte.
    @inlinable public static var sizeLimitBytes: Int { 4_096 }

    @inlinable package static func allows(sizeBytes: Int) -> Bool {
        (1...sizeLimitBytes).contains(sizeBytes)
    }

    public let bytes: [UInt8]

    /// Nil if there are too few or too many bytes.
    @inlinable
    public init?(_ bytes: some Sequence<UInt8>) {
        let bytes = Array(bytes)
        guard (1...KeyBytes.sizeLimitBytes).contains(bytes.count) else { return nil }
        self.bytes = bytes
    }

    /// The key with the string's UTF-8 bytes. Nil if there are too few or too many bytes.
    public init?(_ string: String) { self.init(string.utf8) }

    /// Hashes all bytes at once, which is faster than an array's hashing of each element.
    public func hash(into hasher: inout Hasher) {
        hasher.combine(bytes.count)
        bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
    }

    /// Like `init(_:)` for a sequence, but fast without specialization.
    @inlinable
    package init?(copying bytes: UnsafeRawBufferPointer) {
        guard (1...KeyBytes.sizeLimitBytes).contains(bytes.count) else { return nil }
        self.bytes = [UInt8](bytes)
    }
}
