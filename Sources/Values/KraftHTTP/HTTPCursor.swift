/// Reads the elements of HTTP's grammar from one line (RFC 9110, section 5.6). It is the lowest
/// layer of `HTTPParser`, and copies nothing.
///
/// Results point into the line, so they are valid as long as it is. No method reads past its end.
struct HTTPCursor {
    /// What hasn't been read yet.
    private(set) var rest: UnsafeRawBufferPointer

    init(_ line: UnsafeRawBufferPointer) { rest = line }

    var isAtEnd: Bool { rest.isEmpty }

    /// Reads bytes as long as they match, possibly none.
    @inline(__always)
    @discardableResult
    mutating func read(while matches: (UInt8) -> Bool) -> UnsafeRawBufferPointer {
        guard let start = rest.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return rest }
        let available = rest.count
        var count = 0
        while count < available, matches(start[count]) { count += 1 }
        rest.advance(by: count)
        return UnsafeRawBufferPointer(start: start, count: count)
    }

    /// Reads `expected` if it comes next.
    @inline(__always)
    mutating func skip(_ expected: StaticString) -> Bool {
        let count = expected.utf8CodeUnitCount
        guard rest.count >= count,
            UnsafeRawBufferPointer(start: rest.baseAddress, count: count).is(expected)
        else { return false }
        rest.advance(by: count)
        return true
    }

    /// Reads up to the first control character other than a tab.
    @inline(__always)
    mutating func text() -> UnsafeRawBufferPointer {
        let all = rest
        while rest.count >= 8, !rest.loadUnaligned(as: UInt64.self).hasControlByte {
            rest.advance(by: 8)
        }
        read { $0 >= .space && $0 != .delete || $0 == .tab }
        return UnsafeRawBufferPointer(start: all.baseAddress, count: all.count - rest.count)
    }

    /// Reads a method or a name. Empty if none comes next.
    mutating func token() -> UnsafeRawBufferPointer { read { $0.isToken } }

    /// Reads spaces, but no tabs. Returns whether there were any.
    mutating func skipSpaces() -> Bool { !read { $0 == .space }.isEmpty }

    mutating func skipWhitespace() { read { $0.isWhitespace } }

    /// Reads digits in base 10 or 16, without a sign. Nil if there are none, or if they overflow.
    @inline(__always)
    mutating func number(base: Int) -> Int? {
        var number = 0
        var isTooLarge = false
        let digits = read { byte in
            let digit = byte.digitValue
            guard digit < base else { return false }
            isTooLarge = number > (Int.max - digit) / base
            number = number &* base &+ digit
            return !isTooLarge
        }
        return digits.isEmpty || isTooLarge ? nil : number
    }

    /// Reads a field line: the name, a colon directly after it, and the value. Nil if the line is
    /// no field, for example because it starts with whitespace to continue the field before
    /// (obs-fold).
    mutating func field() -> (name: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)? {
        let name = token()
        guard !name.isEmpty, skip(":") else { return nil }
        defer { rest.advance(by: rest.count) }
        return (name, rest.trimmed)
    }

    /// Reads one element of a comma-separated list. It may be empty.
    mutating func element() -> UnsafeRawBufferPointer { read { $0 != UInt8(ascii: ",") }.trimmed }

    /// Reads the line that begins a chunk, and returns the size (RFC 9112, section 7.1).
    ///
    /// Extensions are ignored. Their quotes must be closed: another parser might otherwise take the
    /// end of the line for a part of the quoted text.
    mutating func chunkSize() -> Int? {
        guard let size = number(base: 16) else { return nil }
        guard !isAtEnd else { return size }
        skipWhitespace()
        guard skip(";") else { return nil }
        while true {
            read {
                $0.isToken || $0.isWhitespace || $0 == UInt8(ascii: ";") || $0 == UInt8(ascii: "=")
            }
            guard !isAtEnd else { return size }
            guard skipQuotedText() else { return nil }
        }
    }

    private mutating func skipQuotedText() -> Bool {
        guard skip("\"") else { return false }
        while !skip("\"") {
            _ = skip("\\")
            guard !isAtEnd else { return false }
            rest.advance(by: 1)
        }
        return true
    }
}

extension UnsafeRawBufferPointer {
    @inline(__always)
    func `is`(_ text: StaticString) -> Bool { equals(text) { $0 } }

    /// - Parameter text: In lower case.
    @inline(__always)
    func isIgnoringCase(_ text: StaticString) -> Bool {
        equals(text) { $0.isLetter ? $0 | 0x20 : $0 }
    }

    @inline(__always)
    private func equals(_ text: StaticString, after change: (UInt8) -> UInt8) -> Bool {
        guard count == text.utf8CodeUnitCount else { return false }
        var index = 0
        while index < count, change(self[index]) == text.utf8Start[index] { index += 1 }
        return index == count
    }

    /// Without whitespace at both ends.
    fileprivate var trimmed: UnsafeRawBufferPointer {
        var (start, end) = (0, count)
        while start < end, self[start].isWhitespace { start += 1 }
        while start < end, self[end - 1].isWhitespace { end -= 1 }
        return UnsafeRawBufferPointer(start: baseAddress?.advanced(by: start), count: end - start)
    }
}

extension UInt64 {
    /// Whether one of the eight bytes is below a space, or is DEL.
    @inline(__always)
    fileprivate var hasControlByte: Bool {
        let ones: UInt64 = 0x0101_0101_0101_0101
        // Adding 1 to the low seven bits of each byte maps the control characters to 0...32.
        let shifted = ((self & (ones &* 0x7F)) &+ ones) & (ones &* 0x7F)
        // Adding 95 sets the high bit of those that are above 32. No byte carries into the next.
        return ((shifted &+ ones &* 95) | self) & (ones &* 0x80) != ones &* 0x80
    }
}

extension UInt8 {
    static var tab: UInt8 { 0x09 }
    static var lf: UInt8 { 0x0A }
    static var cr: UInt8 { 0x0D }
    static var space: UInt8 { 0x20 }
    static var delete: UInt8 { 0x7F }

    @inline(__always)
    var isLetter: Bool { (self | 0x20) &- 0x61 < 26 }

    @inline(__always)
    fileprivate var isWhitespace: Bool { self == .space || self == .tab }

    @inline(__always)
    fileprivate var isToken: Bool {
        if isLetter || self == 0x2D || self &- 0x30 < 10 { return true }
        // A colon or a space ends most tokens, so they are ruled out before the search.
        return self != 0x3A && self != .space && "!#$%&'*+.^_`|~".utf8.contains(self)
    }

    /// The value of a hexadecimal digit; 16 for other bytes.
    @inline(__always)
    fileprivate var digitValue: Int {
        if self &- 0x30 < 10 { return Int(self &- 0x30) }
        let letter = (self | 0x20) &- 0x61
        return letter < 6 ? Int(letter) + 10 : 16
    }
}
