/// The `Decoder` for Kraft's encoding of `Codable` values, a subset of CBOR that
/// `docs/value-format.md` describes. `ValueWriter` is its counterpart.
///
/// `ValueParts` has already parsed the bytes into a flat list of items, and a decoder reads one of
/// these items. It marks each item that the type reads. The caller can then detect fields that this
/// version of the type doesn't know.
struct ValueDecoder: Decoder, SingleValueDecodingContainer {
    let parts: ValueParts
    let partIndex: Int

    var codingPath: [any CodingKey] { parts.path(to: partIndex) }
    var userInfo: [CodingUserInfoKey: Any] { [:] }  // ordered: always empty

    var item: ValueItem { parts.item(at: partIndex) }

    /// The item as the other kinds of numbers, if the parts are lenient.
    var equalNumbers: [ValueItem] {
        guard parts.isLenient,
            let number = Double(item) ?? Float(item).map({ Double($0) })
                ?? Int128(item).map({ Double($0) })
        else { return [] }
        let whole: ValueItem? =
            UInt64(exactly: number).map { .unsigned($0) }
            ?? Int64(exactly: number).map { .negative(UInt64(~$0)) }
        return [.double(number), .float(Float(number)), whole ?? .null]
    }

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

    func readElements(as kind: ItemMark = .listTag, _ read: (inout ElementsDecoder) throws -> Void)
        throws
    {
        var elements = try elements(as: kind, acceptsBytes: parts.isLenient)
        while !elements.isAtEnd { try read(&elements) }
    }

    func decodeNil() -> Bool {
        guard case .null = item else { return false }
        parts.markRead(partIndex)
        return true
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try elements(as: .listTag, acceptsBytes: true)
    }

    func container<Key: CodingKey>(keyedBy: Key.Type) throws -> KeyedDecodingContainer<Key> {
        if parts.isLenient { parts.convertToFields(partIndex) }
        guard case .fields = item else { throw mismatch(Key.self) }
        parts.markRead(partIndex)
        return KeyedDecodingContainer(FieldsDecoder(parts: parts, partIndex: partIndex))
    }

    private func elements(as kind: ItemMark, acceptsBytes: Bool) throws -> ElementsDecoder {
        if acceptsBytes, case .bytes(let bytes) = item {
            parts.markRead(partIndex)
            return ElementsDecoder(parts: ValueParts(bytes), total: bytes.count, partIndex: 0)
        }
        guard case .array(let count) = item, parts.open(partIndex, as: kind) else {
            throw mismatch((any Collection).self)
        }
        parts.markRead(partIndex)
        return ElementsDecoder(parts: parts, total: count, partIndex: partIndex + 1)
    }

    func mismatch(_ type: Any.Type) -> DecodingError {
        .typeMismatch(
            type, .init(codingPath: [PartKey(partIndex)], debugDescription: "another kind of value")
        )
    }
}

// `Int128` and `UInt128` need their own functions. Otherwise Swift uses its default, which throws.

/// The keyed container: finds the fields of the item at `partIndex` by their names.
private struct FieldsDecoder<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let parts: ValueParts
    let partIndex: Int
    var codingPath: [any CodingKey] { parts.path(to: partIndex) }

    var allKeys: [Key] {
        parts.children(of: partIndex).compactMap { $0.name.flatMap(Key.init(stringValue:)) }
    }

    private func find(_ key: some CodingKey) throws -> ValueDecoder {
        guard let field = parts.find(key.stringValue, inFieldsAt: partIndex) else {
            throw DecodingError.keyNotFound(
                key, .init(codingPath: [PartKey(partIndex)], debugDescription: "no such field"))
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
    private let arrayIndex: Int
    /// How many more types may fail on the next element. The limit ends a loop that ignores errors.
    private var attemptsLeft: Int = ElementsDecoder.attemptLimit
    private static let attemptLimit: Int = 32

    private(set) var currentIndex = 0
    var codingPath: [any CodingKey] { parts.path(to: arrayIndex) }
    var count: Int? { total }
    var isAtEnd: Bool { currentIndex == total }

    init(parts: ValueParts, total: Int, partIndex: Int) {
        (self.parts, self.total, self.partIndex) = (parts, total, partIndex)
        arrayIndex = partIndex - 1
    }

    private mutating func next() throws -> ValueDecoder {
        guard !isAtEnd else {
            throw DecodingError.valueNotFound(
                Any.self,
                .init(codingPath: [PartKey(arrayIndex)], debugDescription: "no more elements"))
        }
        defer {
            partIndex = parts.end(of: partIndex)
            currentIndex += 1
        }
        return ValueDecoder(parts: parts, partIndex: partIndex)
    }

    /// Reads the next element. If that fails and the parts are lenient, another type may try it.
    @inline(__always)
    private mutating func read<T>(_ body: (ValueDecoder) throws -> T) throws -> T {
        let element: ValueDecoder = try next()
        do {
            let value: T = try body(element)
            attemptsLeft = Self.attemptLimit
            return value
        } catch {
            parts.hasSkippedElement = true
            if parts.isLenient, attemptsLeft > 0 {
                (partIndex, currentIndex) = (element.partIndex, currentIndex - 1)
                attemptsLeft -= 1
            }
            throw error
        }
    }

    mutating func decodeNil() throws -> Bool {
        var copy = self
        guard try copy.next().decodeNil() else { return false }
        self = copy
        return true
    }
    mutating func decode<T: Decodable>(_ type: T.Type) throws -> T {
        try read { try $0.decode(type) }
    }
    mutating func decode(_ type: Int128.Type) throws -> Int128 { try read { try $0.decode(type) } }
    mutating func decode(_ type: UInt128.Type) throws -> UInt128 {
        try read { try $0.decode(type) }
    }
    mutating func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type
    ) throws -> KeyedDecodingContainer<NestedKey> { try read { try $0.container(keyedBy: type) } }
    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try read { try $0.unkeyedContainer() }
    }
    mutating func superDecoder() throws -> any Decoder { try next() }
}
