/// Writes one value through its `Codable` conformance, in one pass and into one buffer.
///
/// The format is a subset of CBOR that `docs/value-format.md` describes. `Encoder` never says when
/// a container is complete. So the writer keeps a stack of open values, and ends the inner values
/// when an outer value continues.
final class ValueWriter {
    var output = ByteWriter()
    /// The field names written so far. A name that repeats is written as its index here.
    private var names: [String] = []
    /// The values that aren't complete yet. Each is nested in the previous one.
    private var open: [OpenValue] = []

    static func write(_ value: some Encodable, to output: inout ByteWriter) throws {
        let writer = ValueWriter()
        swap(&writer.output, &output)
        defer { swap(&writer.output, &output) }
        try writer.write(value)
    }

    static func bytes(of value: some Encodable) throws -> [UInt8] {
        let writer = ValueWriter()
        try writer.write(value)
        return writer.output.bytes
    }

    /// Inlined, because the cast costs nothing where the type is known.
    @inline(__always)
    func write<T: Encodable>(_ value: T) throws {
        if let value = value as? any DirectEncodable {
            try value.write(to: self)
        } else {
            try writeStepwise(value)
        }
    }

    private func writeStepwise(_ value: some Encodable) throws {
        let encoder = begin()
        try value.encode(to: encoder)
        complete(until: encoder)
        completeLast()
    }

    func write(bytes: [UInt8]) {
        output.write(.bytes, UInt64(bytes.count))
        output.write(raw: bytes)
    }

    func writeElements(_ write: () throws -> Void) rethrows {
        output.write(ItemMark.array)
        try write()
        output.write(ItemMark.end)
    }

    func writeName(_ name: String) {
        if let number = names.firstIndex(of: name) {
            output.write(.unsigned, UInt64(number))
        } else {
            if names.count < ValueFormat.numberedNames { names.append(name) }
            name.write(to: &output)
        }
    }

    /// Begins a value that is written step by step.
    func begin() -> OpenValue {
        let value = OpenValue(writer: self, level: open.count)
        open.append(value)
        return value
    }

    /// Completes everything that was begun inside `value`, which continues.
    func complete(until value: OpenValue) {
        precondition(
            value.level < open.count && open[value.level] === value,
            "encode(to:) uses a container after it began the next value")
        while open.count > value.level + 1 { completeLast() }
    }

    private func completeLast() {
        let last = open.removeLast()
        switch last.form {
        case nil:
            // A type that has written nothing counts as an empty list of fields.
            output.write(ItemMark.fields)
            output.write(ItemMark.end)
        case .single, .bytes: break
        case .elements:
            if last.count == 0 { output.write(ItemMark.array) }
            output.write(ItemMark.end)
        case .fields: output.write(ItemMark.end)
        }
    }
}

/// The `Encoder` for one value whose `encode(to:)` is running.
final class OpenValue: Encoder {
    /// The kind of container that the value has asked for.
    enum Form { case single, elements, bytes, fields }

    /// Nil until something has been written.
    private(set) var form: Form?
    private(set) var count = 0
    let level: Int
    private let writer: ValueWriter

    init(writer: ValueWriter, level: Int) { (self.writer, self.level) = (writer, level) }

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }  // ordered: always empty

    private func setForm(_ form: Form) {
        guard self.form == nil else {
            // A type may ask for its fields more than once, for example to add those of another
            // type.
            precondition(self.form == form && form != .single, "a value is written in two ways")
            return
        }
        self.form = form
        if form == .fields { writer.output.write(ItemMark.fields) }
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        setForm(.fields)
        return KeyedEncodingContainer(FieldsEncoder<Key>(value: self))
    }
    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        setForm(.elements)
        return ElementsEncoder(value: self)
    }
    func singleValueContainer() -> any SingleValueEncodingContainer { SingleEncoder(value: self) }

    // MARK: What the containers call

    func beginSingle() -> ValueWriter {
        writer.complete(until: self)
        setForm(.single)
        return writer
    }
    func beginField(_ key: some CodingKey) -> ValueWriter {
        writer.complete(until: self)
        writer.writeName(key.stringValue)
        return writer
    }
    func beginElement() -> ValueWriter {
        writer.complete(until: self)
        precondition(form == .elements, "a value is written in two ways")
        if count == 0 { writer.output.write(ItemMark.array) }
        count += 1
        return writer
    }
    /// The value consists of these bytes only, as `Data` does.
    func write(bytes: [UInt8]) {
        form = .bytes
        writer.write(bytes: bytes)
    }
}

// `Int128` and `UInt128` need their own functions. Otherwise Swift uses its default, which throws.

private struct FieldsEncoder<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let value: OpenValue
    var codingPath: [any CodingKey] { [] }

    func encodeNil(forKey key: Key) { value.beginField(key).output.write(ItemMark.null) }
    func encode<T: Encodable>(_ field: T, forKey key: Key) throws {
        try value.beginField(key).write(field)
    }
    func encode(_ field: Int128, forKey key: Key) throws {
        try value.beginField(key).write(field)
    }
    func encode(_ field: UInt128, forKey key: Key) throws {
        try value.beginField(key).write(field)
    }
    func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type, forKey key: Key
    ) -> KeyedEncodingContainer<NestedKey> {
        value.beginField(key).begin().container(keyedBy: type)
    }
    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        value.beginField(key).begin().unkeyedContainer()
    }
    func superEncoder() -> any Encoder { value.beginField(SuperKey()).begin() }
    func superEncoder(forKey key: Key) -> any Encoder { value.beginField(key).begin() }
}

private struct ElementsEncoder: UnkeyedEncodingContainer {
    let value: OpenValue
    var codingPath: [any CodingKey] { [] }
    var count: Int { value.count }

    func encodeNil() { value.beginElement().output.write(ItemMark.null) }
    func encode<T: Encodable>(_ element: T) throws { try value.beginElement().write(element) }
    func encode<Bytes: Sequence<UInt8>>(contentsOf bytes: Bytes) throws {
        guard count > 0 else { return value.write(bytes: Array(bytes)) }
        for byte in bytes { try encode(byte) }
    }
    func encode(_ element: Int128) throws { try value.beginElement().write(element) }
    func encode(_ element: UInt128) throws { try value.beginElement().write(element) }
    func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type
    ) -> KeyedEncodingContainer<NestedKey> {
        value.beginElement().begin().container(keyedBy: type)
    }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
        value.beginElement().begin().unkeyedContainer()
    }
    func superEncoder() -> any Encoder { value.beginElement().begin() }
}

private struct SingleEncoder: SingleValueEncodingContainer {
    let value: OpenValue
    var codingPath: [any CodingKey] { [] }

    func encodeNil() { value.beginSingle().output.write(ItemMark.null) }
    func encode<T: Encodable>(_ content: T) throws { try value.beginSingle().write(content) }
    func encode(_ content: Int128) throws { try value.beginSingle().write(content) }
    func encode(_ content: UInt128) throws { try value.beginSingle().write(content) }
}

/// The field into which `superEncoder()` puts what a superclass writes.
struct SuperKey: CodingKey {
    var stringValue: String { "super" }
    var intValue: Int? { nil }
    init() {}
    init?(stringValue: String) {}
    init?(intValue: Int) { nil }
}
