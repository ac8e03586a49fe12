import KraftBase
import RaftCore

/// The body of a request or an answer of Kraft's own routes.
///
/// Each body is declared once, as a `Codable` struct. The server, the command line and
/// `KeyValueClient` share that declaration, so they agree on the fields. A property `leaderId` is
/// the field `leader_id`. A nil property is left out, unless it is `@OrNull`.
///
/// Bodies are read in two ways:
///
/// - `init(request:)` is strict by default. It refuses unknown fields, so that a misspelt field
///   isn't silently ignored. Its errors are `badRequest` and name the field.
/// - `init(answer:)` ignores unknown fields, because a later version may have added some. For the
///   same reason, a field that some released node doesn't send must be optional.
///
/// The coding goes through `JSON`, which keeps the order of fields and all digits of 64-bit
/// integers. What a request means, and any check that needs the cluster, is left to the server.
package protocol JSONBody: Codable, Sendable {
    /// Whether an empty request means the same as `{}`.
    static var mayBeMissing: Bool { get }
    /// Whether a request with other fields is refused. Otherwise a misspelt field is silently
    /// ignored.
    static var refusesOtherFields: Bool { get }
    /// The limit of values in a request.
    static var valueLimit: Int { get }
}

extension JSONBody {
    package static var mayBeMissing: Bool { false }
    package static var refusesOtherFields: Bool { true }
    package static var valueLimit: Int { .max }

    /// Throws `badRequest` with the name of the field that is wrong.
    package init(request bytes: [UInt8]) throws(KraftError) {
        let json: JSON =
            bytes.isEmpty && Self.mayBeMissing
            ? .object([]) : try JSON(parsing: bytes, valueLimit: Self.valueLimit)
        try self.init(request: json)
    }

    package init(request json: JSON) throws(KraftError) {
        self = try JSONReader(json, isSnakeCase: true, isStrict: Self.refusesOtherFields).whole()
    }

    /// Ignores other fields, which a later version may have added.
    package init(answer bytes: [UInt8]) throws(KraftError) {
        self = try JSONReader(try JSON(parsing: bytes), isSnakeCase: true, isStrict: false).whole()
    }

    package var json: JSON {
        do { return try JSONWriter(isSnakeCase: true).write(self) } catch {
            preconditionFailure("\(Self.self) can't be encoded: \(error)")
        }
    }

    package var bytes: [UInt8] { Array(json.text.utf8) }
}

extension Array: JSONBody where Element: JSONBody {}

extension JSON {
    /// A value's fields, with the names of its properties and in their order. Throws what its
    /// `encode` throws.
    public init(encoding value: some Encodable) throws {
        self = try JSONWriter(isSnakeCase: false).write(value)
    }

    /// Throws `badRequest` with the name of a field that is missing, unknown, or of another type.
    public func decode<Value: Decodable>(_: Value.Type) throws(KraftError) -> Value {
        try JSONReader(self, isSnakeCase: false, isStrict: true).whole()
    }

    /// A field of an object; nil if there is none.
    public subscript(name: String) -> JSON? {
        guard case .object(let members) = self else { return nil }
        return members.first { $0.name == name }?.value
    }

    /// A node's id; null if there is none.
    public static func node(_ node: NodeID) -> JSON {
        node.isNone ? .null : .unsigned(UInt64(node.rawValue))
    }
}

/// A field that is written as `null` while it is nil, instead of being left out.
@propertyWrapper
package struct OrNull<Value: Codable & Equatable & Sendable>: Codable, Equatable, Sendable {
    package var wrappedValue: Value?

    package init(wrappedValue: Value?) { self.wrappedValue = wrappedValue }
    package init(from decoder: any Decoder) throws { wrappedValue = try Value?(from: decoder) }
    package func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
}

extension KeyedDecodingContainer {
    /// A missing field counts as null.
    package func decode<Value>(_: OrNull<Value>.Type, forKey key: Key) throws -> OrNull<Value> {
        OrNull(wrappedValue: try decodeIfPresent(Value.self, forKey: key))
    }
}

extension String {
    /// `leader_id` for `leaderId`.
    var snakeCase: String {
        guard utf8.contains(where: { (0x41...0x5A).contains($0) }) else { return self }
        let bytes = utf8.flatMap { (0x41...0x5A).contains($0) ? [0x5F, $0 | 0x20] : [$0] }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// `leaderId` for `leader_id`.
    var camelCase: String {
        guard utf8.contains(0x5F) else { return self }
        var bytes: [UInt8] = []
        var beginsWord = false
        for byte in utf8 {
            defer { beginsWord = byte == 0x5F }
            guard byte != 0x5F else { continue }
            bytes.append(beginsWord && (0x61...0x7A).contains(byte) ? byte - 0x20 : byte)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
