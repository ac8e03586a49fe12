@testable import KraftHTTP

/// The first message in some bytes, after which the connection ends.
struct ParsedMessage {
    var head: HTTPHead
    var body: [UInt8]
    /// How many bytes follow the message.
    var restCount: Int

    /// Nil if the parser fails, or the message isn't complete.
    init?(_ bytes: [UInt8], _ kind: HTTPParser.Kind, partSize: Int = .max) {
        var parser = HTTPParser(kind)
        var (used, event) = (0, HTTPParser.Event.starved)
        while event == .head || event == .starved && used < bytes.count {
            // A copy, so that the parser can't rely on the bytes around a part.
            Array(bytes[used...].prefix(partSize)).withUnsafeBytes { part in
                var rest = part
                event = parser.parse(&rest)
                used += part.count - rest.count
            }
            if event == .head { parser.bodyLimit = .max }
        }
        guard event == .end || parser.finish() == .end else { return nil }
        (head, body, restCount) = (parser.head, parser.body, bytes.count - used)
    }

    var bodyText: String { String(decoding: body, as: UTF8.self) }

    /// The message in one line. Values that aren't UTF-8 appear with replacement characters.
    var summary: String {
        var words =
            head.status > 0
            ? ["\(head.status)"] : [hex(head.methodName.utf8), head.withTarget(hex)]
        for place in 0..<head.fieldCount
        where head.name(at: place).lowercased() != "transfer-encoding" {
            words.append("\(hex(head.name(at: place).utf8))=\(hex(head.value(at: place).utf8))")
        }
        return (words + ["body=\(hex(body))", "rest=\(restCount)"]).joined(separator: " ")
    }
}

func hex(_ bytes: some Sequence<UInt8>) -> String {
    let digits = Array("0123456789abcdef".utf8)
    return String(
        decoding: bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
}
