/// An `Encoder` that turns an `Encodable` value into `JSON`, with the fields in the order of their
/// declaration. `JSONBody` writes requests and answers with it.
///
/// Each nested value gets a writer of its own. The writers form a tree, which `json` collects.
final class JSONWriter: Encoder, SingleValueEncodingContainer {
    private let isSnakeCase: Bool
    /// The value if it is a scalar. Otherwise an empty object or list, which says whether `parts`
    /// are members or items.
    private var content = JSON.object([])
    private var parts: [(name: String, writer: JSONWriter)] = []

    init(isSnakeCase: Bool) { self.isSnakeCase = isSnakeCase }

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }  // ordered: always empty

    func write(_ value: some Encodable) throws -> JSON {
        try encode(value)
        return json
    }

    private var json: JSON {
        switch content {
        case .object: .object(parts.map { .init(name: $0.name, value: $0.writer.json) })
        case .array: .array(parts.map(\.writer.json))
        default: content
        }
    }

    private func add(_ name: String = "") -> JSONWriter {
        let writer = JSONWriter(isSnakeCase: isSnakeCase)
        parts.append((isSnakeCase ? name.snakeCase : name, writer))
        return writer
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { self }

    func encodeNil() { content = .null }

    func encode<Value: Encodable>(_ value: Value) throws {
        if Value.self == String.self, let text = value as? String {
            content = .string(text)
        } else if Value.self == UInt64.self, let integer = value as? UInt64 {
            content = .unsigned(integer)
        } else if Value.self == Bool.self, let flag = value as? Bool {
            content = .bool(flag)
        } else if let integer = value as? any BinaryInteger {
            content = Int64(exactly: integer).map(JSON.integer) ?? .number(Double(integer))
        } else if let number = value as? any BinaryFloatingPoint {
            content = .number(Double(number))
        } else {
            try value.encode(to: self)
        }
    }

    func container<Key: CodingKey>(keyedBy _: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(Fields(writer: self))
    }

    private struct Fields<Key: CodingKey>: KeyedEncodingContainerProtocol {
        let writer: JSONWriter
        var codingPath: [any CodingKey] { [] }

        func superEncoder() -> any Encoder { writer }
        func superEncoder(forKey key: Key) -> any Encoder { writer.add(key.stringValue) }
        func encodeNil(forKey key: Key) { writer.add(key.stringValue).encodeNil() }
        func encode(_ value: some Encodable, forKey key: Key) throws {
            try writer.add(key.stringValue).encode(value)
        }
        func nestedContainer<Inner>(keyedBy type: Inner.Type, forKey key: Key)
            -> KeyedEncodingContainer<Inner>
        {
            writer.add(key.stringValue).container(keyedBy: type)
        }
        func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
            writer.add(key.stringValue).unkeyedContainer()
        }
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        content = []
        return Items(writer: self)
    }

    private struct Items: UnkeyedEncodingContainer {
        let writer: JSONWriter
        var codingPath: [any CodingKey] { [] }
        var count: Int { writer.parts.count }

        func superEncoder() -> any Encoder { writer.add() }
        func encodeNil() { writer.add().encodeNil() }
        func encode(_ value: some Encodable) throws { try writer.add().encode(value) }
        func nestedContainer<Key>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
            writer.add().container(keyedBy: type)
        }
        func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
            writer.add().unkeyedContainer()
        }
    }
}
