/// The `Decoder` for Kraft's encoding of `Codable` values, a subset of CBOR that
/// `docs/value-format.md` describes. `ValueWriter` is its counterpart.
///
/// `ValueParts` has already parsed the bytes into a flat list of items, and a decoder reads one of
/// these items. It marks each item that the type reads. The caller can then detect fields that this
/// version of the type doesn't know.
struct ValueDecoder: Decoder, SingleValueDecodingContainer {
    let parts: ValueParts
    let partIndex: Int

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }  // ordered: always empty

    var item: ValueItem { parts.item(at: partIndex) }

    /// Inlined, because the casts cost nothing where the type is known.
    @inline(__always)
    func decode<T: Decodable>(_ type: T.Type) throws -> T {
        parts.markRead(partIndex)
        guard let type = type as? any DirectDecodable.Type else { return try T(from: self) }
        guard let value = try type.init(decoding: self) as? T else { throw mismatch(type) }
        return value
    }
    func decode(_: Int128.Type) throws -> Int128 { try decodeDirectly() }
    func decode(_: UInt128.Type) throws -> UInt128 { try decodeDirectly() }

    private func decodeDirectly<T: DirectDecodable>() throws -> T {
        parts.markRead(partIndex)
        return try T(decoding: self)
    }

    func readElements(_ read: (inout ElementsDecoder) throws -> Void) throws {
        var elements = try elements()
        while !elements.isAtEnd { try read(&elements) }
    }

    func decodeNil() -> Bool {
        guard case .null = item else { return false }
        parts.markRead(partIndex)
        return true
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard case .bytes(let bytes) = item else { return try elements() }
        parts.markRead(partIndex)
        return ElementsDecoder(parts: ValueParts(bytes), total: bytes.count, partIndex: 0)
    }

    func container<Key: CodingKey>(keyedBy: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard case .fields = item else { throw mismatch(Key.self) }
        parts.markRead(partIndex)
        return KeyedDecodingContainer(FieldsDecoder(parts: parts, partIndex: partIndex))
    }

    private func elements() throws -> ElementsDecoder {
        guard case .array(let count) = item else { throw mismatch([Any].self) }
        parts.markRead(partIndex)
        return ElementsDecoder(parts: parts, total: count, partIndex: partIndex + 1)
    }

    func mismatch(_ type: Any.Type) -> DecodingError {
        .typeMismatch(type, .init(codingPath: [], debugDescription: "another kind of value"))
    }
}

// `Int128` and `UInt128` need their own functions. Otherwise Swift uses its default, which throws.

/// The keyed container: finds the fields of the item at `partIndex` by their names.
private struct FieldsDecoder<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let parts: ValueParts
    let partIndex: Int
    var codingPath: [any CodingKey] { [] }

    var allKeys: [Key] { parts.names(ofFieldsAt: partIndex).compactMap { Key(stringValue: $0) } }

    private func find(_ key: some CodingKey) throws -> ValueDecoder {
        guard let field = parts.find(key.stringValue, inFieldsAt: partIndex) else {
            throw DecodingError.keyNotFound(
                key, .init(codingPath: [], debugDescription: "no such field"))
        }
        return ValueDecoder(parts: parts, partIndex: field)
    }

    func contains(_ key: Key) -> Bool {
        parts.find(key.stringValue, inFieldsAt: partIndex) != nil
    }
    func decodeNil(forKey key: Key) throws -> Bool { try find(key).decodeNil() }
    func decode<T: Decodable>(_ type: T.Type, forKey key: Key) throws -> T {
        try find(key).decode(type)
    }
    func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 {
        try find(key).decode(type)
    }
    func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 {
        try find(key).decode(type)
    }
    func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<NestedKey> { try find(key).container(keyedBy: type) }
    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try find(key).unkeyedContainer()
    }
    func superDecoder() throws -> any Decoder { try find(SuperKey()) }
    func superDecoder(forKey key: Key) throws -> any Decoder { try find(key) }
}

/// The unkeyed container: reads the elements of an array in order.
struct ElementsDecoder: UnkeyedDecodingContainer {
    let parts: ValueParts
    let total: Int
    /// The index in `parts` of the next element.
    var partIndex: Int

    private(set) var currentIndex = 0
    var codingPath: [any CodingKey] { [] }
    var count: Int? { total }
    var isAtEnd: Bool { currentIndex == total }

    init(parts: ValueParts, total: Int, partIndex: Int) {
        (self.parts, self.total, self.partIndex) = (parts, total, partIndex)
    }

    private mutating func next() throws -> ValueDecoder {
        guard !isAtEnd else {
            throw DecodingError.valueNotFound(
                Any.self, .init(codingPath: [], debugDescription: "no more elements"))
        }
        defer {
            partIndex = parts.end(of: partIndex)
            currentIndex += 1
        }
        return ValueDecoder(parts: parts, partIndex: partIndex)
    }

    mutating func decodeNil() throws -> Bool {
        var copy = self
        guard try copy.next().decodeNil() else { return false }
        self = copy
        return true
    }
    mutating func decode<T: Decodable>(_ type: T.Type) throws -> T { try next().decode(type) }
    mutating func decode(_ type: Int128.Type) throws -> Int128 { try next().decode(type) }
    mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try next().decode(type) }
    mutating func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type
    ) throws -> KeyedDecodingContainer<NestedKey> { try next().container(keyedBy: type) }
    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try next().unkeyedContainer()
    }
    mutating func superDecoder() throws -> any Decoder { try next() }
}
