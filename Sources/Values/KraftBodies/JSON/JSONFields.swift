import KraftBase

/// Typed access to the fields of a JSON object, for routes that decode a request field by field. A
/// batch has thousands of objects, and `Decodable` is too slow for that.
///
/// A field that is null counts as missing. Each error is a `badRequest` that names its field.
package struct JSONFields {
    private let members: [JSON.Member]
    private let path: () -> String

    /// Wraps an object.
    ///
    /// - Parameter json: The object.
    /// - Parameter known: The allowed fields. Nil allows all, as for an answer to which a later
    ///   version may have added some.
    /// - Parameter path: The prefix of field names in errors, such as `writes[0].`.
    /// - Throws: `badRequest` if `json` isn't an object, or has a field that isn't allowed.
    package init(_ json: JSON, known: [String]?, at path: @autoclosure @escaping () -> String = "")
        throws(KraftError)
    {
        guard case .object(let members) = json else {
            throw KraftError(
                .badRequest, "\(path().isEmpty ? "body" : path().dropLast()): must be an object")
        }
        (self.members, self.path) = (members, path)
        if let known, let other = members.first(where: { !known.contains($0.name) }) {
            throw refusal(other.name.excerpt(40), "no such field here")
        }
    }

    /// Makes a `badRequest` error that names a field.
    package func refusal(_ name: String, _ words: String) -> KraftError {
        KraftError(.badRequest, "\(path())\(name): \(words)")
    }

    /// The error for a field that is required.
    package func missing(_ name: String) -> KraftError {
        refusal(name, "missing").with(reason: .missingField)
    }

    package subscript(name: String) -> JSON? {
        for member in members where member.name == name {
            if case .null = member.value { return nil }
            return member.value
        }
        return nil
    }

    package func text(_ name: String) throws(KraftError) -> String? {
        guard let value = self[name] else { return nil }
        guard case .string(let text) = value else { throw refusal(name, "must be a text") }
        return text
    }

    package func required(_ name: String) throws(KraftError) -> String {
        guard let text = try text(name) else { throw missing(name) }
        return text
    }

    package func number(_ name: String) throws(KraftError) -> Double? {
        switch self[name] {
        case nil: return nil
        case .integer(let number)?: return Double(number)
        case .unsigned(let number)?: return Double(number)
        case .number(let number)?: return number
        default: throw refusal(name, "must be a number")
        }
    }

    /// A whole number. It is clamped to a magnitude of 2^52, so that a huge number fails the
    /// caller's range check instead of overflowing.
    package func integer(_ name: String) throws(KraftError) -> Int? {
        guard let number = try number(name) else { return nil }
        guard number == number.rounded() else { throw refusal(name, "must be a whole number") }
        return Int(max(-0x1p52, min(number, 0x1p52)))
    }

    /// An integer with all its digits, or `usual` if the field is missing. Null is refused here,
    /// because the client has probably lost its number.
    func exactly<Integer: FixedWidthInteger>(_ name: String, or usual: Integer? = nil)
        throws(KraftError) -> Integer
    {
        guard let value = members.first(where: { $0.name == name })?.value else {
            guard let usual else { throw missing(name) }
            return usual
        }
        guard let number = value.exactly(Integer.self) else {
            throw refusal(name, "must be a whole number from \(Integer.min) to \(Integer.max)")
        }
        return number
    }

    package func list(_ name: String) throws(KraftError) -> [JSON]? {
        guard let value = self[name] else { return nil }
        guard case .array(let items) = value else { throw refusal(name, "must be a list") }
        return items
    }

    package func integer(_ name: String, in range: ClosedRange<Int>) throws(KraftError) -> Int? {
        guard let number = try integer(name) else { return nil }
        guard range.contains(number) else {
            throw refusal(name, "must be from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    package func flag(_ name: String) throws(KraftError) -> Bool? {
        guard let value = self[name] else { return nil }
        guard case .bool(let flag) = value else { throw refusal(name, "must be true or false") }
        return flag
    }

    /// Empty if the field is missing.
    package func texts(_ name: String) throws(KraftError) -> [String] {
        try (list(name) ?? []).map { item throws(KraftError) in
            guard case .string(let text) = item else {
                throw refusal(name, "must be a list of texts")
            }
            return text
        }
    }

    /// The fields of an object in this one; nil if it is missing.
    package func object(_ name: String, known: [String]?) throws(KraftError) -> JSONFields? {
        guard let value = self[name] else { return nil }
        return try JSONFields(value, known: known, at: "\(path())\(name).")
    }

    /// Throws `notImplemented` if one of these fields is there, and isn't empty.
    package func refuse(_ names: [String]) throws(KraftError) {
        guard let name = names.first(where: { ![nil, [], .object([])].contains(self[$0]) }) else {
            return
        }
        throw KraftError(.notImplemented, "\(path())\(name): isn't supported")
    }
}
