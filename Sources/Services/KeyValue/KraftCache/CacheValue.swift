import KraftMultiRaft

/// A value that a `Cache` can store.
///
/// A `String` is stored as its UTF-8 bytes and an `Int` in decimal, so that the HTTP routes and
/// Redis clients see the same values. A `BinaryCodable` type conforms without further code:
///
/// ```swift
/// struct Page: Codable, BinaryCodable, CacheValue { var title: String, visits: Int }
/// ```
public protocol CacheValue: Sendable {
    /// The bytes that the cache stores.
    var cacheBytes: [UInt8] { get }

    /// Reads a stored value. Nil if the bytes aren't a value of this type.
    init?(cacheBytes: [UInt8])
}

extension CacheValue where Self: BinaryCodable {
    public var cacheBytes: [UInt8] {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.bytes
    }

    public init?(cacheBytes: [UInt8]) {
        guard let value = ByteReader.value(Self.self, of: cacheBytes, as: .reply) else {
            return nil
        }
        self = value
    }
}

extension String: CacheValue {
    public var cacheBytes: [UInt8] { Array(utf8) }
    public init?(cacheBytes: [UInt8]) { self.init(validating: cacheBytes, as: UTF8.self) }
}

extension Int: CacheValue {
    public var cacheBytes: [UInt8] { Array(description.utf8) }
    public init?(cacheBytes: [UInt8]) { self.init(String(decoding: cacheBytes, as: UTF8.self)) }
}

extension [UInt8]: CacheValue {
    public var cacheBytes: [UInt8] { self }
    public init?(cacheBytes: [UInt8]) { self = cacheBytes }
}

extension CacheValue {
    /// Throws `badRequest` if the key's value is of another type.
    init(_ bytes: [UInt8], of key: @autoclosure () -> String) throws(KraftError) {
        guard let value = Self(cacheBytes: bytes) else {
            throw KraftError(.badRequest, "the value of '\(key().prefix(128))' is no \(Self.self)")
        }
        self = value
    }
}
