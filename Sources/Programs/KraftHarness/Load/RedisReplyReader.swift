/// A reply of a node's Redis port, in the terms that a load test needs to judge a write.
package enum RedisReply: Sendable, Equatable {
    case missing
    /// An integer reply, or a value that parses as an integer.
    case number(Int)
    /// Any other value, `OK` or `QUEUED`.
    case text(String)
    case list([RedisReply])
    /// An error that promises that nothing took effect.
    case refused(String)
    /// The command may or may not take effect.
    case outcomeUnknown

    package var isError: Bool {
        if case .refused = self { true } else { self == .outcomeUnknown }
    }
}

/// Parses the bytes from a Redis port (RESP2) into replies, for `RedisConnection`.
struct RedisReplyReader {
    /// The longest line or value. Load tests write only short values.
    private static let sizeLimitBytes = 64 << 10
    private static let depthLimit = 8

    /// Waits for more bytes. Returns nil at the end of the stream.
    private let more: () -> [UInt8]?
    private var input: [UInt8] = []
    /// The first byte that isn't parsed yet.
    private var position = 0

    init(_ more: @escaping () -> [UInt8]?) { self.more = more }

    /// Reads `count` replies, or fewer if the stream ends or is malformed.
    mutating func next(_ count: Int, depth: Int = 0) -> [RedisReply] {
        var replies: [RedisReply] = []
        while replies.count < count, let reply = next(depth: depth) { replies.append(reply) }
        return replies
    }

    private mutating func next(depth: Int) -> RedisReply? {
        guard let kind = take(1), let words = line() else { return nil }
        switch kind {
        case "+": return .text(words)
        case "-": return words.hasPrefix("UNKNOWNOUTCOME") ? .outcomeUnknown : .refused(words)
        case ":": return Int(words).map { .number($0) }
        case "$" where words == "-1", "*" where words == "-1": return .missing
        case "$":
            guard let count = Int(words), let text = take(count), take(2) == "\r\n" else {
                return nil
            }
            return Int(text).map { .number($0) } ?? .text(text)
        case "*":
            guard let count = Int(words), depth < RedisReplyReader.depthLimit else { return nil }
            let replies = next(count, depth: depth + 1)
            return replies.count == count ? .list(replies) : nil
        default: return nil
        }
    }

    /// The rest of a line, without its end.
    private mutating func line() -> String? {
        while true {
            if let end = input[position...].firstIndex(of: UInt8(ascii: "\n")) {
                guard let text = take(end - position - 1), take(2) == "\r\n" else { return nil }
                return text
            }
            guard fill() else { return nil }
        }
    }

    private mutating func take(_ count: Int) -> String? {
        guard (0...RedisReplyReader.sizeLimitBytes).contains(count) else { return nil }
        while input.count - position < count { guard fill() else { return nil } }
        defer { position += count }
        return String(decoding: input[position..<position + count], as: UTF8.self)
    }

    private mutating func fill() -> Bool {
        input.removeFirst(position)
        position = 0
        guard input.count <= RedisReplyReader.sizeLimitBytes, let part = more() else {
            return false
        }
        input += part
        return true
    }
}
