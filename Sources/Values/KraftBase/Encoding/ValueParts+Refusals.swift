/// Words for a value that a type can't read: the type, the field and the remedy.
extension ValueParts {
    /// Names come from the bytes, which may be anything.
    private static let quoteLimit: Int = 200
    private static let otherProgram: String = "or run the program that wrote it"

    func refusal(of type: Any.Type, unknown index: Int) -> ByteReader.Malformed {
        refusal(type, "\(subject(index)) is unknown", "Declare it as an optional")
    }

    func refusal(of type: Any.Type, changedConstant index: Int) -> ByteReader.Malformed {
        refusal(type, "\(subject(index)) differs from the type's constant", "Declare it with 'var'")
    }

    func refusal(of type: Any.Type, for error: any Error) -> ByteReader.Malformed {
        func index(_ context: DecodingError.Context) -> Int {
            let key: PartKey? = context.codingPath.compactMap { $0 as? PartKey }.last
            return min(max(key?.partIndex ?? 0, 0), end(of: 0) - 1)
        }
        switch error as? DecodingError {
        case .keyNotFound(let key, let context):
            return refusal(
                type, "\(subject(index(context), key.stringValue)) is missing", "Make it optional")
        case .typeMismatch(let wanted, let context):
            return refusal(of: type, at: index(context), wanted: wanted)
        case .valueNotFound(_, let context), .dataCorrupted(let context):
            let fault: String =
                "\(subject(index(context))) is refused (\(quote(context.debugDescription)))"
            return refusal(type, fault, "Add the case or value to its type")
        default:
            return refusal(
                type, "a decoder throws '\(quote("\(error)"))'", "Let it accept the value")
        }
    }

    private func refusal(of type: Any.Type, at index: Int, wanted: Any.Type) -> ByteReader.Malformed
    {
        let stored: String
        switch item(at: index) {
        case .unsigned, .negative:
            if wanted is any FixedWidthInteger.Type {
                return refusal(
                    type, "\(subject(index)) is out of the range of \(wanted)", "Use a wider type")
            }
            stored = "an integer"
        case .fields:
            // Kraft's own mismatches name a scalar or a collection, and those of an enum name the enum.
            let names: [String] = children(of: index).compactMap(\.name)
            if names.count == 1, wanted is any Decodable.Type, !(wanted is any DirectDecodable.Type)
            {
                let fault: String = "\(subject(index)) has the unknown case '\(quote(names[0]))'"
                return refusal(type, fault, "Add the case to \(wanted)")
            }
            stored = "a struct or enum"
        case .null: return refusal(type, "\(subject(index)) is nil", "Make it optional")
        case .bytes: stored = "bytes"
        case .shortText, .text: stored = "a String"
        case .bool: stored = "a Bool"
        case .float: stored = "a Float"
        case .double: stored = "a Double"
        case .array: stored = "a collection"
        }
        let name: String = wanted is any CodingKey.Type ? "a struct or enum" : "\(wanted)"
        return refusal(
            type, "\(subject(index)) holds \(stored), and is read as \(name)",
            "Keep its type and add another field")
    }

    private func refusal(_ type: Any.Type, _ fault: String, _ remedy: String)
        -> ByteReader.Malformed
    {
        .init(because: "\(type) can't be read: \(fault). \(remedy), \(Self.otherProgram)")
    }

    private func subject(_ index: Int, _ field: String? = nil) -> String {
        var steps: [String] = path(to: index).map { key in
            key.name.map { ".\($0)" } ?? "[\(key.position)]"
        }
        if let field { steps.append(".\(field)") }
        return steps.isEmpty
            ? "the value" : "the field '\(quote(String(steps.joined().drop { $0 == "." })))'"
    }

    private func quote(_ text: String) -> String {
        String(decoding: text.utf8.prefix(Self.quoteLimit).map { max($0, 0x20) }, as: UTF8.self)
    }
}
