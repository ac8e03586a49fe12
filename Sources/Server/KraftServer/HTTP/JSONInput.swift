import Foundation

/// A received JSON document. Accepts any well-formed one that isn't nested far too deeply, so that an
/// error can name the field that is wrong.
package enum JSONInput: Decodable, Equatable {
    case null
    case bool(Bool)
    case number(Double)
    /// A whole number from ±2^53 on, which `number` would round.
    case largeInteger(Int64)
    case string(String)
    case array([JSONInput])
    case object([String: JSONInput])

    /// No request has as many levels. The time for a value grows with the square of its depth.
    private static let depthLimit = 8

    package init(from decoder: any Decoder) throws {
        guard decoder.codingPath.count <= JSONInput.depthLimit else {
            throw DecodingError.dataCorrupted(.init(codingPath: [], debugDescription: "too deep"))
        }
        let container = try decoder.singleValueContainer()
        if container.decodeNil() {
            self = .null
        } else if let value = try? container.decode(Bool.self) {
            self = .bool(value)
        } else if let value = try? container.decode(Double.self) {
            // Decoding it as an Int64 could end the process, if it has hundreds of decimals.
            if value.magnitude >= JSONInput.exactLimit,
                let exact = try? container.decode(Decimal.self), let integer = Int64("\(exact)")
            {
                self = .largeInteger(integer)
            } else {
                self = .number(value)
            }
        } else if let value = try? container.decode(String.self) {
            self = .string(value)
        } else if let value = try? container.decode([JSONInput].self) {
            self = .array(value)
        } else {
            self = .object(try container.decode([String: JSONInput].self))
        }
    }

    /// Throws `bad_request` unless the body is JSON in UTF-8, and no field stands twice.
    package init(_ body: [UInt8]) throws(HTTPFault) {
        // The decoder would also accept UTF-16, in which the search for fields would be wrong.
        guard !body.contains(0) else { throw JSONInput.notUTF8 }
        guard let input = try? JSONDecoder().decode(JSONInput.self, from: Data(body)) else {
            throw .badRequest("body: not valid JSON")
        }
        if let path = RepeatedFields.first(in: body) { throw .badRequest("\(path): given twice") }
        self = input
    }

    package static let notUTF8 = HTTPFault.badRequest(
        "body: not valid JSON in UTF-8: it has a zero byte")

    /// From here on, neighbouring whole numbers are the same `Double`.
    private static let exactLimit = Double(1 << 53)

    /// A whole number, exactly as it was written.
    package var integer: Int64? {
        switch self {
        case .number(let number) where number.magnitude < JSONInput.exactLimit:
            Int64(exactly: number)
        case .largeInteger(let integer): integer
        default: nil
        }
    }

    /// The fields of a body that must be an object with no other fields. Otherwise a misspelt field
    /// would be silently ignored.
    package static func object(
        _ body: [UInt8], known: [String]
    ) throws(HTTPFault) -> [String: JSONInput] {
        try JSONInput(body).object("body", known: known)
    }

    /// The same for a body that may be missing.
    package static func optionalObject(
        _ body: [UInt8], known: [String]
    ) throws(HTTPFault) -> [String: JSONInput] {
        try body.isEmpty ? [:] : object(body, known: known)
    }

    package func object(_ name: String, known: [String]) throws(HTTPFault) -> [String: JSONInput] {
        guard case .object(let fields) = self else {
            throw .badRequest("\(name): must be an object")
        }
        if let other = fields.keys.sorted().first(where: { !known.contains($0) }) {
            throw .badRequest("\(other.prefix(40)): no such field here")
        }
        return fields
    }

    /// A node's id.
    var node: UInt32? {
        guard case .number(let number) = self, let id = UInt32(exactly: number), id > 0 else {
            return nil
        }
        return id
    }
}
