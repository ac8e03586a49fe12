/// Builds an `HTTPHead` from the lines that `HTTPParser` passes in (RFC 9112, sections 3 to 6).
///
/// To prevent request smuggling, it refuses any head from which two parsers might derive different
/// body lengths. A proxy in front of the node would otherwise see other requests than the node
/// does.
struct HTTPHeadParser {
    static let fieldCountLimit = 1_000

    private(set) var head = HTTPHead()
    private var hasTransferCoding = false
    private var saysClose = false
    private var saysKeepAlive = false

    mutating func removeAll() {
        head.removeAll()
        (hasTransferCoding, saysClose, saysKeepAlive) = (false, false, false)
    }

    /// Whether a field says where the body ends. Such a field must not be a trailer.
    static func isFraming(_ name: UnsafeRawBufferPointer) -> Bool {
        name.isIgnoringCase("content-length") || name.isIgnoringCase("transfer-encoding")
    }

    // MARK: Lines. Each method returns false if the line isn't valid.

    mutating func readRequestLine(_ line: UnsafeRawBufferPointer) -> Bool {
        var cursor = HTTPCursor(line)
        let method = cursor.token()
        guard !method.isEmpty, cursor.skipSpaces() else { return false }
        let target = cursor.read { $0 > .space && $0 < .delete }
        guard HTTPHeadParser.isTarget(target, of: method) else { return false }
        head.begin(method: method, target: target)
        guard !cursor.isAtEnd else {
            // A request that was typed by hand may have no version.
            head.isVersion10 = true
            return true
        }
        return cursor.skipSpaces() && readVersion(&cursor) && cursor.isAtEnd
    }

    mutating func readStatusLine(_ line: UnsafeRawBufferPointer) -> Bool {
        var cursor = HTTPCursor(line)
        guard readVersion(&cursor), cursor.skip(" ") else { return false }
        let before = cursor.rest.count
        guard let status = cursor.number(base: 10), before - cursor.rest.count == 3, status >= 100
        else { return false }
        head.status = status
        return cursor.isAtEnd || cursor.skip(" ")
    }

    mutating func readField(_ line: UnsafeRawBufferPointer) -> Bool {
        var cursor = HTTPCursor(line)
        guard head.fieldCount < HTTPHeadParser.fieldCountLimit, let (name, value) = cursor.field()
        else { return false }
        head.add(name: name, value: value)
        if name.isIgnoringCase("content-length") { return readLength(value) }
        if name.isIgnoringCase("transfer-encoding") { return readCodings(value) }
        if name.isIgnoringCase("connection") { readOptions(value) }
        return true
    }

    /// Finishes the head after its empty line. Returns false if the length of the body is in doubt.
    mutating func end() -> Bool {
        // HTTP/1.0 has no chunks, so a proxy may have misread the message (section 6.1).
        head.isKeptAlive = !saysClose && (!head.isVersion10 || saysKeepAlive && !hasTransferCoding)
        return !hasTransferCoding || head.isChunked && head.contentLength == nil
    }

    /// Records that the body ends when the connection closes, so the connection can't be reused.
    mutating func endConnection() { head.isKeptAlive = false }

    // MARK: Parts of lines

    /// Whether the target has one of the four forms of section 3.2.
    private static func isTarget(
        _ target: UnsafeRawBufferPointer, of method: UnsafeRawBufferPointer
    ) -> Bool {
        var cursor = HTTPCursor(target)
        if cursor.skip("/") || cursor.skip("*") { return true }
        if method.is("CONNECT") { return !target.isEmpty }
        return !cursor.read { $0.isLetter }.isEmpty && cursor.skip("://")
    }

    private mutating func readVersion(_ cursor: inout HTTPCursor) -> Bool {
        if cursor.skip("HTTP/1.1") { return true }
        // Treat any other version as 1.0, because no feature of HTTP/1.1 can be expected of it.
        head.isVersion10 = true
        if cursor.skip("HTTP/1.0") || cursor.skip("HTTP/0.9") { return true }
        // PRI begins the binary frames of HTTP/2.
        return head.methodName != "PRI" && cursor.skip("HTTP/2.0")
    }

    private mutating func readLength(_ value: UnsafeRawBufferPointer) -> Bool {
        var cursor = HTTPCursor(value)
        guard head.contentLength == nil, let length = cursor.number(base: 10) else { return false }
        head.contentLength = length
        return cursor.isAtEnd
    }

    /// `chunked` must be the last coding. Those before it stay in the body.
    private mutating func readCodings(_ value: UnsafeRawBufferPointer) -> Bool {
        // Quotes might hide a comma.
        guard !value.contains(UInt8(ascii: "\"")) else { return false }
        hasTransferCoding = true
        var cursor = HTTPCursor(value)
        repeat {
            guard !head.isChunked else { return false }
            head.isChunked = cursor.element().isIgnoringCase("chunked")
        } while cursor.skip(",")
        return true
    }

    private mutating func readOptions(_ value: UnsafeRawBufferPointer) {
        var cursor = HTTPCursor(value)
        repeat {
            let option = cursor.element()
            if option.isIgnoringCase("close") { saysClose = true }
            if option.isIgnoringCase("keep-alive") { saysKeepAlive = true }
        } while cursor.skip(",")
    }
}
