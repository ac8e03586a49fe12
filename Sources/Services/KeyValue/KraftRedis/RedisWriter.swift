/// Encodes answers in the version of the Redis protocol (RESP) that the client has chosen. It can
/// also encode a command, which is an array of bulk strings.
package struct RedisWriter: Sendable {
    /// Bytes for the client. The owner removes them once they are sent.
    package var bytes: [UInt8] = []
    /// The protocol version: 2 or 3.
    package var version = 2

    package init() {}

    /// Writes a simple string, such as `OK`. The text must have no line breaks.
    package mutating func simple(_ text: StaticString) {
        append("+")
        append(text)
        endLine()
    }

    /// Writes an error. `text` begins with an error code in capitals, such as `ERR`.
    package mutating func error(_ text: String) {
        append("-")
        // A line break inside the text would violate the protocol.
        for byte in text.utf8 { bytes.append(byte < 32 ? 32 : byte) }
        endLine()
    }

    package mutating func number(_ number: Int64) {
        append(":")
        append(number)
        endLine()
    }

    package mutating func bulk(_ value: UnsafeRawBufferPointer) {
        append("$")
        append(Int64(value.count))
        endLine()
        bytes.append(contentsOf: value)
        endLine()
    }

    package mutating func bulk(_ text: String) {
        var text = text
        text.withUTF8 { bulk(UnsafeRawBufferPointer($0)) }
    }

    mutating func bulks(_ words: [[UInt8]]) {
        array(words.count)
        for word in words { word.withUnsafeBytes { bulk($0) } }
    }

    package mutating func null() {
        if version == 3 { append("_") } else { append("$-1") }
        endLine()
    }

    /// Writes the null that stands for a missing array.
    package mutating func nullArray() {
        if version == 3 { append("_") } else { append("*-1") }
        endLine()
    }

    /// Writes an array's header. The caller must write `count` elements next.
    package mutating func array(_ count: Int) {
        append("*")
        append(Int64(count))
        endLine()
    }

    /// Writes a map's header, or in version 2 an array's. The caller must write `count` pairs next.
    package mutating func map(_ count: Int) {
        guard version == 3 else { return array(count * 2) }
        append("%")
        append(Int64(count))
        endLine()
    }

    // MARK: Bytes

    private mutating func append(_ text: StaticString) {
        bytes.append(
            contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    private mutating func endLine() {
        bytes.append(13)
        bytes.append(10)
    }

    private mutating func append(_ number: Int64) {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 20) { digits in
            var start = 20
            var rest = number.magnitude
            repeat {
                start -= 1
                digits[start] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10)
                rest /= 10
            } while rest > 0
            if number < 0 {
                start -= 1
                digits[start] = UInt8(ascii: "-")
            }
            bytes.append(contentsOf: UnsafeBufferPointer(rebasing: digits[start...]))
        }
    }
}
