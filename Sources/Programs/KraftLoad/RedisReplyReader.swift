import KraftRedis

/// What the demo needs to know of an answer.
package enum RedisReply: Sendable, Equatable {
    case ok
    case missing
    /// A number, or a text that is one.
    case number(Int)
    /// Any other text.
    case text
    /// An error that promises that nothing took effect.
    case refused
    /// The command may take effect or not.
    case outcomeUnknown
}

/// Cuts the bytes from a node's Redis port into answers to single commands.
package struct RedisReplyReader {
    package struct Malformed: Error {}

    /// The demo writes short values only.
    private static let sizeLimitBytes = 64 << 10

    private var input: [UInt8] = []
    /// The first byte that isn't parsed yet.
    private var position = 0

    package mutating func receive(_ bytes: UnsafeRawBufferPointer) {
        input.removeFirst(position)
        position = 0
        input.append(contentsOf: bytes)
    }

    /// The next answer; nil if it isn't complete.
    package mutating func next() throws(Malformed) -> RedisReply? {
        guard let line = try nextLine(), let kind = line.first else { return nil }
        let words = line.dropFirst()
        var end = line.upperBound + 2
        let reply: RedisReply
        switch input[kind] {
        case UInt8(ascii: "+"): reply = .ok
        case UInt8(ascii: "-"):
            let isOpen = input[words].starts(with: "UNKNOWNOUTCOME".utf8)
            reply = isOpen ? .outcomeUnknown : .refused
        case UInt8(ascii: ":"):
            guard let number = number(in: words) else { throw Malformed() }
            reply = .number(number)
        case UInt8(ascii: "$"):
            guard let count = number(in: words),
                (-1...RedisReplyReader.sizeLimitBytes).contains(count)
            else { throw Malformed() }
            guard count >= 0 else {
                reply = .missing
                break
            }
            let text = end..<end + count
            end += count + 2
            guard end <= input.count else { return nil }
            reply = number(in: text).map { .number($0) } ?? .text
        default: throw Malformed()
        }
        position = end
        return reply
    }

    /// The next line without its end, which is at least one byte long.
    private func nextLine() throws(Malformed) -> Range<Int>? {
        guard let end = input[position...].firstIndex(of: UInt8(ascii: "\n")) else {
            guard input.count - position <= RedisReplyReader.sizeLimitBytes else {
                throw Malformed()
            }
            return nil
        }
        guard end > position + 1, input[end - 1] == UInt8(ascii: "\r") else { throw Malformed() }
        return position..<end - 1
    }

    private func number(in digits: Range<Int>) -> Int? {
        input.withUnsafeBytes { RedisNumber.parse(.init(rebasing: $0[digits])).map { Int($0) } }
    }
}
