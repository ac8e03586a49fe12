import KraftBase
import RaftCore

/// A `Decoder` that builds a `Decodable` type from a parsed `JSON` value. `JSONBody` reads requests
/// and answers with it. Each nested value gets a reader of its own.
///
/// It can refuse unknown fields, and its errors are meant for users: they are `badRequest`, and
/// they begin with the value's path, such as `writes[0].put.key`.
struct JSONReader: Decoder, SingleValueDecodingContainer {
    private let json: JSON
    private let isSnakeCase: Bool
    /// Whether fields that the type doesn't have are refused.
    private let isStrict: Bool
    private var path = ""

    init(_ json: JSON, isSnakeCase: Bool, isStrict: Bool) {
        (self.json, self.isSnakeCase, self.isStrict) = (json, isSnakeCase, isStrict)
    }

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }  // ordered: always empty

    /// Decodes the whole value, and turns any error into a `KraftError`.
    func whole<Value: Decodable>() throws(KraftError) -> Value {
        do { return try decode(Value.self) } catch {
            throw error as? KraftError ?? refusal("\(error)")
        }
    }

    private func refusal(_ words: String) -> KraftError {
        KraftError(
            .badRequest,
            "\(path.isEmpty ? "body" : String(path.unicodeScalars.suffix(200))): \(words.excerpt(200))"
        )
    }

    private func reader(of json: JSON, _ step: String) -> JSONReader {
        var reader = JSONReader(json, isSnakeCase: isSnakeCase, isStrict: isStrict)
        reader.path = path.isEmpty || step.hasPrefix("[") ? path + step : "\(path).\(step)"
        return reader
    }

    // MARK: Single values

    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    func decodeNil() -> Bool { json == .null }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        if let scalar = try scalar(type) as? Value { return scalar }
        do { return try Value(from: self) } catch let error as DecodingError {
            switch error {
            case .dataCorrupted(let context), .typeMismatch(_, let context):
                throw refusal(context.debugDescription)
            default: throw refusal("\(error)")
            }
        }
    }

    /// Decodes a string, flag, node id or number. Returns `()` for other types, which decode
    /// themselves.
    private func scalar(_ type: Any.Type) throws(KraftError) -> Any {
        if type == String.self {
            guard case .string(let text) = json else { throw refusal("must be a text") }
            return text
        } else if type == Bool.self {
            guard case .bool(let flag) = json else { throw refusal("must be true or false") }
            return flag
        } else if type == NodeID.self {
            guard let id = try? integer(UInt32.self), id > 0 else {
                throw refusal("must be a node's id, from 1")
            }
            return NodeID(id)
        } else if type == Double.self || type == Float.self {
            let number: Double
            switch json {
            case .integer(let integer): number = Double(integer)
            case .unsigned(let integer): number = Double(integer)
            case .number(let value): number = value
            default: throw refusal("must be a number")
            }
            return type == Float.self ? Float(number) as Any : number
        } else if let type = type as? any FixedWidthInteger.Type {
            return try integer(type)
        }
        return ()
    }

    private func integer<Integer: FixedWidthInteger>(_: Integer.Type) throws(KraftError) -> Integer
    {
        guard let found = json.exactly(Integer.self) else {
            throw refusal("must be a whole number from \(Integer.min) to \(Integer.max)")
        }
        return found
    }

    // MARK: Objects

    func container<Key: CodingKey>(keyedBy _: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard case .object(let members) = json else { throw refusal("must be an object") }
        var fields = Fields<Key>(reader: self)
        for member in members {
            let name = isSnakeCase ? member.name.camelCase : member.name
            // Converting back rejects a field that is spelt in camel case.
            if let key = Key(stringValue: name), fields.name(of: key) == member.name {
                fields.allKeys.append(key)
                fields.values[key.stringValue] = member.value
            } else if isStrict {
                throw KraftError(.badRequest, "\(member.name.excerpt(40)): no such field here")
            }
        }
        return KeyedDecodingContainer(fields)
    }

    private struct Fields<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let reader: JSONReader
        var allKeys: [Key] = []
        var values: [String: JSON] = [:]  // ordered: only looked up
        var codingPath: [any CodingKey] { [] }

        func name(of key: Key) -> String {
            reader.isSnakeCase ? key.stringValue.snakeCase : key.stringValue
        }

        func superDecoder(forKey key: Key) throws -> any Decoder { try field(key) }
        func superDecoder() -> any Decoder { reader }
        func contains(_ key: Key) -> Bool { values[key.stringValue] != nil }
        func decodeNil(forKey key: Key) throws -> Bool { try field(key).decodeNil() }
        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            try field(key).decode(type)
        }
        func nestedContainer<Inner>(keyedBy type: Inner.Type, forKey key: Key) throws
            -> KeyedDecodingContainer<Inner>
        {
            try field(key).container(keyedBy: type)
        }
        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
            try field(key).unkeyedContainer()
        }

        private func field(_ key: Key) throws(KraftError) -> JSONReader {
            let value = values[key.stringValue]
            let field = reader.reader(of: value ?? .null, name(of: key))
            guard value != nil else { throw field.refusal("missing").with(reason: .missingField) }
            return field
        }
    }

    // MARK: Lists

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard case .array(let items) = json else { throw refusal("must be a list") }
        return Items(reader: self, items: items)
    }

    private struct Items: UnkeyedDecodingContainer {
        let reader: JSONReader
        let items: [JSON]
        var currentIndex = 0
        var codingPath: [any CodingKey] { [] }
        var count: Int? { items.count }
        var isAtEnd: Bool { currentIndex == items.count }

        mutating func superDecoder() throws -> any Decoder { try next() }
        mutating func decodeNil() -> Bool {
            guard !isAtEnd, items[currentIndex] == .null else { return false }
            currentIndex += 1
            return true
        }
        mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
            try next().decode(type)
        }
        mutating func nestedContainer<Key>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<
            Key
        > {
            try next().container(keyedBy: type)
        }
        mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
            try next().unkeyedContainer()
        }

        private mutating func next() throws(KraftError) -> JSONReader {
            guard !isAtEnd else { throw reader.refusal("has too few items") }
            defer { currentIndex += 1 }
            return reader.reader(of: items[currentIndex], "[\(currentIndex)]")
        }
    }
}
