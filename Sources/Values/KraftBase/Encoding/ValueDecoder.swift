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
    private var equalNumbers: [ValueItem] {
        guard parts.isLenient,
            let number = Double(item, in: parts) ?? Float(item, in: parts).map({ Double($0) })
                ?? Int128(item, in: parts).map({ Double($0) })
        else { return [] }
        let whole: ValueItem? =
            UInt64(exactly: number).map { .unsigned($0) }
            ?? Int64(exactly: number).map { .negative(UInt64(~$0)) }
        return [.double(number), .float(Float(number)), whole ?? .null]
    }

    @inline(never)
    func equalNumber<Scalar: ScalarValue>() throws -> Scalar {
        for item in equalNumbers { if let scalar = Scalar(item, in: parts) { return scalar } }
        throw mismatch(Scalar.self)
    }

    /// Inlined, because the cast costs nothing where the type is known.
    @inline(__always)
    func decode<T: Decodable>(_ type: T.Type) throws -> T {
        @inline(__always) func read<Direct: DirectDecodable>(_: Direct.Type) throws -> T {
            sameType(try Direct(decoding: self))
        }
        parts.markRead(partIndex)
        if case .bytes(let index) = item, FoundationValue.isData(type) { return parts.data(index) }
        guard mayBeDirect(type), let direct = type as? any DirectDecodable.Type else {
            return try decodeStepwise()
        }
        return try read(direct)
    }

    private func decodeStepwise<T: Decodable>() throws -> T {
        switch item {

        case .text(let index) where FoundationValue.isUUID(T.self):
            guard let uuid = FoundationValue.uuid(parts.text(index)) else { break }
            return unsafeBitCast(uuid, to: T.self)  // `isUUID` says why this is safe.
        default: break
        }
        return try T(from: self)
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
        return parts.container(for: Key.self, at: partIndex) { makeContainer() }
    }

    /// Not inlined, because a generic function looks up all types that it uses when it begins.
    @inline(never)
    private func makeContainer<Key: CodingKey>() -> KeyedDecodingContainer<Key> {
        parts.plan(
            KeyedDecodingContainer(FieldsDecoder(parts: parts, partIndex: partIndex)),
            for: Key.self, at: partIndex)
    }

    private func elements(as kind: ItemMark, acceptsBytes: Bool) throws -> ElementsDecoder {
        if acceptsBytes, case .bytes(let index) = item {
            let bytes: [UInt8] = parts.bytes(index)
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
        if let name = parts.onlyName(inFieldsAt: partIndex), let key = Key(stringValue: name) {
            return [key]
        }
        return keysOfChildren()
    }

    @inline(never)
    private func keysOfChildren() -> [Key] {
        parts.children(of: partIndex).compactMap { $0.name.flatMap(Key.init(stringValue:)) }
    }

    @inline(__always)
    private func find(_ key: some CodingKey) throws -> ValueDecoder {
        guard let field = parts.find(key.stringValue, inFieldsAt: partIndex) else {
            throw notFound(key)
        }
        return ValueDecoder(parts: parts, partIndex: field)
    }

    @inline(never)
    private func notFound(_ key: some CodingKey) -> any Error {
        DecodingError.keyNotFound(
            key, .init(codingPath: [PartKey(partIndex)], debugDescription: "no such field"))
    }

    /// Searches once, whereas Swift's default for `decodeIfPresent` searches three times.
    @inline(__always)
    private func findUnlessNil(_ key: Key) -> ValueDecoder? {
        guard let index = parts.find(key.stringValue, inFieldsAt: partIndex) else { return nil }
        let field = ValueDecoder(parts: parts, partIndex: index)
        return field.decodeNil() ? nil : field
    }

    func decodeIfPresent<T: Decodable>(_ type: T.Type, forKey key: Key) throws -> T? {
        try findUnlessNil(key)?.decode(type)
    }
    func decodeIfPresent(_ type: String.Type, forKey key: Key) throws -> String? {
        try findUnlessNil(key)?.decode(type)
    }
    func decodeIfPresent(_ type: Int.Type, forKey key: Key) throws -> Int? {
        try findUnlessNil(key)?.decode(type)
    }

    func contains(_ key: Key) -> Bool {
        parts.find(key.stringValue, inFieldsAt: partIndex) != nil
    }
    func decodeNil(forKey key: Key) throws -> Bool { try find(key).decodeNil() }
    @inline(__always)
    func decode<T: Decodable>(_ type: T.Type, forKey key: Key) throws -> T {
        try find(key).decode(type)
    }
    func decode(_ type: String.Type, forKey key: Key) throws -> String {
        try parts.scalar(key.stringValue, inFieldsAt: partIndex) ?? decodeUnusual(key)
    }

    func decode(_ type: Int.Type, forKey key: Key) throws -> Int {
        try parts.scalar(key.stringValue, inFieldsAt: partIndex) ?? decodeUnusual(key)
    }

    @inline(never)
    private func decodeUnusual<T: Decodable>(_ key: Key) throws -> T {
        try decode(T.self, forKey: key)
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
