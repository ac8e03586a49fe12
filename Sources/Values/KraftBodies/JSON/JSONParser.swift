import KraftBase

extension JSON {
    /// Parses a document in UTF-8. Unlike strict JSON, it accepts a comma after the last item of a
    /// list or object.
    ///
    /// - Parameter bytes: The document.
    /// - Parameter valueLimit: The most values. Parsed values need far more memory than their
    ///   bytes.
    /// - Parameter verbatim: The values of fields with these names are only checked, and become
    ///   `raw`.
    /// - Parameter floats: Lists of numbers inside a field named in `within` become `floats`,
    ///   unless a field named in `except` comes first on their path. In such a list, `NaN`,
    ///   `Infinity` and null become NaN, so that the caller can report their position.
    /// - Throws: `badRequest` if the bytes aren't JSON, are nested too deeply, or have a field
    ///   twice. `tooLarge` if there are more than `valueLimit` values, or a field's name has over
    ///   1 MiB.
    public init(
        parsing bytes: [UInt8], valueLimit: Int = .max, verbatim: [String] = [],
        floats: (within: [String], except: [String]) = ([], [])
    ) throws(KraftError) {
        try self.init(
            parsing: bytes, valueLimit: valueLimit, verbatim: verbatim, floats: floats,
            exactField: nil)
    }

    /// - Parameter exactField: A list in a field of this name never becomes `floats`.
    /// - Parameter itemLimit: A document with more items is `tooLarge`.
    /// - Parameter textLimitBytes: A document with a longer string is `tooLarge`.
    package init(
        parsing bytes: [UInt8], valueLimit: Int = .max, verbatim: [String] = [],
        floats: (within: [String], except: [String]), exactField: String?,
        itemLimit: JSONItemLimit? = nil, textLimitBytes: Int = .max
    ) throws(KraftError) {
        self = try bytes.withUnsafeBufferPointer { bytes throws(KraftError) in
            var parser = JSONParser(
                rest: Unread(bytes), valueLimit: valueLimit, valuesLeft: valueLimit,
                verbatim: verbatim, floats: floats, exactField: exactField, itemLimit: itemLimit,
                textLimitBytes: textLimitBytes)
            // Some editors begin a file with a byte order mark.
            _ = parser.skip("\u{FEFF}")
            let value = try parser.value()
            guard parser.peek() == nil else { throw parser.invalid }
            return value
        }
    }
}

/// A recursive-descent parser for untrusted request bodies. It bounds the depth and the number of
/// values, and its errors say where the document is wrong.
private struct JSONParser {
    private static let depthLimit = 32
    private static let rawDepthLimit = 1_000
    /// No stored payload or header is larger.
    private static let nameLimitBytes = 1 << 20

    var rest: Unread
    let valueLimit: Int
    var valuesLeft: Int
    let verbatim: [String]
    let floats: (within: [String], except: [String])
    let exactField: String?
    let itemLimit: JSONItemLimit?
    let textLimitBytes: Int
    /// The items so far that count towards `itemLimit`.
    var itemCount: Int = 0
    /// The path to the value that is being read: the names of fields, and indexes in lists.
    var path: [(name: String?, index: Int)] = []

    /// The syntax error for the current position.
    var invalid: KraftError {
        if let compression {
            return KraftError(
                .badRequest,
                "body: is compressed with \(compression); send plain JSON, without Content-Encoding"
            )
        }
        guard !rest.contains(0) else {
            return KraftError(.badRequest, "body: not valid JSON in UTF-8: it has a zero byte")
        }
        var line: Int = 1
        var column: Int = 1
        for byte in rest.bytes[..<rest.startIndex] where byte & 0xC0 != 0x80 {
            if byte == 0x0A { line += 1 }
            column = byte == 0x0A ? 1 : column + 1
        }
        let found = String(decoding: rest.prefix(12), as: UTF8.self).visible
        return KraftError(
            .badRequest,
            "body: not valid JSON at line \(line), column \(column): "
                + (rest.isEmpty ? "it ends too early" : "unexpected '\(found)'"))
    }

    /// The compression that the document's first bytes stand for. No JSON begins with them.
    private var compression: String? {
        switch Array(rest.bytes.prefix(2)) {
        case [0x1F, 0x8B]: "gzip"
        case [0x78, 0x01], [0x78, 0x9C], [0x78, 0xDA]: "deflate"
        case [0x28, 0xB5]: "zstd"
        default: nil
        }
    }

    /// The next byte that isn't white space.
    mutating func peek() -> Unicode.Scalar? {
        rest.skipSpace()
        return rest.first.map { Unicode.Scalar($0) }
    }

    mutating func skip(_ text: StaticString) -> Bool { rest.skip(text) }

    private var wantsFloats: Bool {
        for case (let name?, _) in path where !floats.within.isEmpty {
            if floats.within.contains(name) {
                return exactField == nil || path.last?.name != exactField
            }
            if floats.except.contains(name) { break }
        }
        return false
    }

    mutating func value() throws(KraftError) -> JSON {
        guard valuesLeft > 0 else {
            throw KraftError(.tooLarge, "body: has too many values: over \(valueLimit)")
        }
        valuesLeft -= 1
        guard path.count <= JSONParser.depthLimit else {
            throw KraftError(.badRequest, "body: nested more than \(JSONParser.depthLimit) deep")
        }
        switch peek() {
        case "{": return try object()
        case "[":
            if wantsFloats, let values = rest.floats() { return .floats(values) }
            var items: [JSON] = []
            let isLimited = itemLimit?.covers(path) == true
            while try hasMore(before: "]", isFirst: items.isEmpty) {
                if isLimited { try countItem() }
                path.append((nil, items.count))
                items.append(try value())
                path.removeLast()
            }
            return .array(items)
        case "\"": return .string(try string(upTo: textLimitBytes))
        case "n" where skip("null"): return .null
        case "t" where skip("true"): return .bool(true)
        case "f" where skip("false"): return .bool(false)
        default: return try number()
        }
    }

    private mutating func countItem() throws(KraftError) {
        itemCount += 1
        if let itemLimit, itemCount > itemLimit.count {
            throw KraftError(.tooLarge, itemLimit.message)
        }
    }

    /// Reads up to the next item of a list or object, or past its end. A comma may follow the last
    /// item.
    private mutating func hasMore(before end: Unicode.Scalar, isFirst: Bool) throws(KraftError)
        -> Bool
    {
        guard isFirst || peek() == "," || peek() == end else { throw invalid }
        if isFirst || peek() == "," { rest.advance() }
        guard peek() == end else { return true }
        rest.advance()
        return false
    }

    private mutating func object() throws(KraftError) -> JSON {
        var members: [JSON.Member] = []
        var names = Set<String>()  // ordered: only looked up
        while try hasMore(before: "}", isFirst: members.isEmpty) {
            let name = try string(upTo: JSONParser.nameLimitBytes)
            path.append((name, 0))
            // Find duplicate names by a linear search up to 8 members. Most objects are that small,
            // and a set would cost more than all the rest.
            if members.count == 8 { names.formUnion(members.map(\.name)) }
            guard
                members.count < 8
                    ? !members.contains(where: { $0.name == name }) : names.insert(name).inserted
            else {
                let steps = path.map { step in
                    step.name.map { ".\($0.excerpt(40))" } ?? "[\(step.index)]"
                }
                let field = steps.joined().dropFirst(path[0].name == nil ? 0 : 1).suffix(200)
                throw KraftError(.badRequest, "\(field): given twice")
            }
            guard peek() == ":", skip(":") else { throw invalid }
            members.append(.init(name: name, value: try verbatim.contains(name) ? raw() : value()))
            path.removeLast()
        }
        return .object(members)
    }

    /// Checks a value's syntax without recursion, and returns its text as `raw`. Unlike other
    /// values, it may have a name twice and numbers of any size, but no trailing comma.
    private mutating func raw() throws(KraftError) -> JSON {
        _ = peek()
        let whole = rest
        // The closing brackets of the lists and objects that are open.
        var ends: [Unicode.Scalar] = []
        repeat {
            if ends.last == "}" {
                guard peek() == "\"", skipString(), peek() == ":", skip(":") else { throw invalid }
            }
            if let start = peek(), start == "[" || start == "{" {
                guard ends.count < JSONParser.rawDepthLimit else {
                    throw KraftError(.badRequest, "body: nested more than \(ends.count) deep")
                }
                rest.advance()
                ends.append(start == "[" ? "]" : "}")
                if peek() != ends.last { continue }
            } else {
                guard
                    skip("null") || skip("true") || skip("false")
                        || (rest.first == 0x22 ? skipString() : skipNumber())
                else { throw invalid }
            }
            while let end = ends.last, peek() == end {
                rest.advance()
                ends.removeLast()
            }
            guard ends.isEmpty || skip(",") else { throw invalid }
        } while !ends.isEmpty
        return .raw(try text(rest.read(since: whole)))
    }

    private mutating func skipString() -> Bool {
        rest.advance()
        while true {
            _ = takePlain()
            if skip("\"") { return true }
            guard skip("\\"), skip("u") ? hexDigits() != nil : escape() != nil else { return false }
        }
    }

    /// The bytes of a string up to its end or an escape.
    private mutating func takePlain() -> UnsafeBufferPointer<UInt8> {
        var end = rest
        while case let byte = end.next, byte >= 0x20, byte != 0x22, byte != 0x5C { end.advance() }
        defer { rest = end }
        return end.read(since: rest)
    }

    /// Strings need a limit, because comparing one with combining marks takes ten times its memory.
    private mutating func string(upTo limitBytes: Int) throws(KraftError) -> String {
        let text: String = try string()
        guard text.utf8.count <= limitBytes else {
            throw KraftError(
                .tooLarge,
                "body: the text before byte \(rest.startIndex) has over \(limitBytes) bytes")
        }
        return text
    }

    private mutating func string() throws(KraftError) -> String {
        guard skip("\"") else { throw invalid }
        let start = takePlain()
        if skip("\"") { return try text(start) }
        var bytes = Array(start)
        while !skip("\"") {
            guard skip("\\"), let scalar = escape() else { throw invalid }
            bytes += scalar.utf8
            bytes += takePlain()
        }
        return try bytes.withUnsafeBufferPointer(text)
    }

    private func text(_ bytes: UnsafeBufferPointer<UInt8>) throws(KraftError) -> String {
        // Far faster, and most text is like this.
        if bytes.reduce(0, |) < 0x80 { return String(decoding: bytes, as: UTF8.self) }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw KraftError(
                .badRequest,
                "body: not valid JSON: the text before byte \(rest.startIndex) isn't UTF-8")
        }
        return text
    }

    private mutating func escape() -> Unicode.Scalar? {
        let first = rest.first
        if first != nil { rest.advance() }
        switch first.map({ Unicode.Scalar($0) }) {
        case let same? where same == "\"" || same == "\\" || same == "/": return same
        case "b": return "\u{8}"
        case "f": return "\u{C}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "u":
            guard let high = hexDigits() else { return nil }
            guard (0xD800..<0xDC00).contains(high) else { return Unicode.Scalar(high) }
            guard skip("\\u"), let low = hexDigits(), (0xDC00..<0xE000).contains(low) else {
                return nil
            }
            return Unicode.Scalar(0x10000 + (high - 0xD800) << 10 + (low - 0xDC00))
        default: return nil
        }
    }

    private mutating func hexDigits() -> UInt32? {
        // `UInt32.init` would accept a sign, and both signs are below "0" in ASCII.
        guard rest.count >= 4, rest[rest.startIndex] >= 0x30 else { return nil }
        defer { rest.advance(4) }
        return UInt32(String(decoding: rest.prefix(4), as: UTF8.self), radix: 16)
    }

    private mutating func number() throws(KraftError) -> JSON {
        let whole = rest
        guard skipNumber() else { throw invalid }
        let text = String(decoding: rest.read(since: whole), as: UTF8.self)
        if let integer = Int64(text) { return .integer(integer) }
        if let unsigned = UInt64(text) { return .unsigned(unsigned) }
        guard let number = Double(text), number.isFinite else { throw invalid }
        return .number(number)
    }

    private mutating func skipNumber() -> Bool {
        _ = skip("-")
        guard skip("0") || skipDigits(), !skip(".") || skipDigits() else { return false }
        guard skip("e") || skip("E") else { return true }
        _ = skip("+") || skip("-")
        return skipDigits()
    }

    private mutating func skipDigits() -> Bool {
        let count = rest.prefix { (0x30...0x39).contains($0) }.count
        rest.advance(count)
        return count > 0
    }
}
