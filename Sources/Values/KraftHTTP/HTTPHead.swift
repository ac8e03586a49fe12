/// The first line and the header fields of an HTTP request or response, as received. The parser
/// fills it, and reuses its memory for the connection's next message. Names and values stay bytes
/// in one buffer until they are asked for.
package struct HTTPHead: Sendable {
    /// The methods that servers usually tell apart.
    package enum Method: UInt8, Sendable {
        case delete, get, head, post, put
    }

    /// Offsets into `text`.
    private struct Field: Sendable {
        var nameStart: Int32
        var valueStart: Int32
        var end: Int32
    }

    /// The target of a request, then the names and values of the fields.
    private var text: [UInt8] = []
    private var targetCount = 0
    private var fields: [Field] = []

    /// Nil for other methods.
    package private(set) var method: Method?
    /// The name of a method that isn't a `Method`.
    private var otherMethodName = ""
    /// The status of a response; 0 for a request.
    package internal(set) var status = 0
    /// Whether the connection can be used for another message.
    package internal(set) var isKeptAlive = true
    /// HTTP/1.0 closes connections unless both sides agree to keep them.
    package internal(set) var isVersion10 = false
    /// The length of the body, if the head names one.
    package internal(set) var contentLength: Int?
    package internal(set) var isChunked = false

    package var hasBody: Bool { isChunked || (contentLength ?? 0) > 0 }

    package var methodName: String {
        switch method {
        case .delete: "DELETE"
        case .get: "GET"
        case .head: "HEAD"
        case .post: "POST"
        case .put: "PUT"
        case nil: otherMethodName
        }
    }

    // MARK: Reading

    /// The target of a request as it was sent. Valid only during the call.
    package func withTarget<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        text.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[..<targetCount])) }
    }

    /// The path and query of a request, still encoded.
    package var target: String {
        let target = String(decoding: text[..<targetCount], as: UTF8.self)
        guard targetCount > 0, text[0] != UInt8(ascii: "/") else { return target }
        // Servers must accept `http://host/path` as well (RFC 9112, section 3.2.2).
        let parts = target.split(separator: "/", maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count > 2, parts[0].hasSuffix(":"), parts[1].isEmpty else { return target }
        return "/" + (parts.count > 3 ? parts[3] : "")
    }

    package var fieldCount: Int { fields.count }

    package func name(at index: Int) -> String {
        let field = fields[index]
        return String(decoding: text[Int(field.nameStart)..<Int(field.valueStart)], as: UTF8.self)
    }

    package func value(at index: Int) -> String {
        let field = fields[index]
        return String(decoding: text[Int(field.valueStart)..<Int(field.end)], as: UTF8.self)
    }

    /// Whether a field's name starts with these lower-case letters. Ignores the case of the name.
    package func hasName(at index: Int, startingWith start: StaticString) -> Bool {
        let field = fields[index]
        let (begin, end) = (Int(field.nameStart), Int(field.valueStart))
        return end - begin >= start.utf8CodeUnitCount && matches(start, at: begin)
    }

    /// Whether a field limits what a request may change: it is `If`, `If-…` or `Content-Range`.
    package func isCondition(at index: Int) -> Bool {
        let start = Int(fields[index].nameStart)
        switch (text[start] | 0x20, Int(fields[index].valueStart) - start) {
        case (UInt8(ascii: "i"), 2): return matches("if", at: start)
        case (UInt8(ascii: "i"), 3...): return matches("if-", at: start)
        case (UInt8(ascii: "c"), 13): return matches("content-range", at: start)
        default: return false
        }
    }

    /// Whether a field is a condition, or its name starts with these lower-case letters.
    package func hasCondition(orNameStartingWith start: StaticString) -> Bool {
        for index in fields.indices {
            // The first letter rules out most names.
            let first = text[Int(fields[index].nameStart)] | 0x20
            if first == start.utf8Start[0], hasName(at: index, startingWith: start) { return true }
            if first == UInt8(ascii: "i") || first == UInt8(ascii: "c"), isCondition(at: index) {
                return true
            }
        }
        return false
    }

    /// The value of a field, by its lower-case name. If there are several fields with this name,
    /// their values are joined by commas.
    package subscript(name: StaticString) -> String? {
        var value: String?
        for index in fields.indices {
            let field = fields[index]
            guard Int(field.valueStart - field.nameStart) == name.utf8CodeUnitCount,
                matches(name, at: Int(field.nameStart))
            else { continue }
            let next = self.value(at: index)
            value = value.map { "\($0), \(next)" } ?? next
        }
        return value
    }

    /// Whether no `Host` has anything but digits, dots and colons. A browser sends such a host only for an
    /// IPv4 address. Most requests have one, so this makes no string.
    package var hasNumericHost: Bool {
        text.withUnsafeBufferPointer { text in
            for field in fields
            where field.valueStart - field.nameStart == 4
                && matches("host", at: Int(field.nameStart))
            {
                for index in Int(field.valueStart)..<Int(field.end) {
                    let byte: UInt8 = text[index]
                    guard byte &- UInt8(ascii: "0") <= 10 || byte == UInt8(ascii: ".") else {
                        return false
                    }
                }
            }
            return true
        }
    }

    private func matches(_ name: StaticString, at start: Int) -> Bool {
        text.withUnsafeBufferPointer { text in
            for offset in 0..<name.utf8CodeUnitCount {
                var byte = text[start + offset]
                if (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(byte) { byte |= 0x20 }
                if byte != name.utf8Start[offset] { return false }
            }
            return true
        }
    }

    // MARK: Writing, by the parser

    mutating func removeAll() {
        // Don't keep the memory of a huge head forever.
        let isSmall = text.count <= 4_096
        text.removeAll(keepingCapacity: isSmall)
        fields.removeAll(keepingCapacity: isSmall)
        (targetCount, status, contentLength) = (0, 0, nil)
        (method, otherMethodName) = (nil, "")
        (isKeptAlive, isVersion10, isChunked) = (true, false, false)
    }

    mutating func begin(method name: UnsafeRawBufferPointer, target: UnsafeRawBufferPointer) {
        if name.is("GET") {
            method = .get
        } else if name.is("PUT") {
            method = .put
        } else if name.is("POST") {
            method = .post
        } else if name.is("DELETE") {
            method = .delete
        } else if name.is("HEAD") {
            method = .head
        } else {
            otherMethodName = String(decoding: name, as: UTF8.self)
        }
        text.append(contentsOf: target)
        targetCount = text.count
    }

    mutating func add(name: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
        let start = Int32(text.count)
        text.append(contentsOf: name)
        text.append(contentsOf: value)
        fields.append(
            Field(nameStart: start, valueStart: start + Int32(name.count), end: Int32(text.count)))
    }
}
