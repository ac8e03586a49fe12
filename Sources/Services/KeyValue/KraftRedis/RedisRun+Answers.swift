import KraftBase
import KraftKeyValue

// Turns the store's replies (`EditReply`) into the answers that Redis would give. A call carries a
// batch of commands to one Raft group, and each command's `ReplyKind` says how many replies it
// consumes and how to encode them for the client.

extension RedisRun.Call {
    /// Consumes a command's replies from `reader`, and writes the command's answer.
    static func write(
        _ replyKind: RedisRun.ReplyKind, _ reader: inout ByteReader, _ out: inout RedisWriter
    ) throws(ByteReader.Malformed) {
        switch replyKind {
        case .text: preconditionFailure("a text has no call")
        case .set, .value, .number:
            out.write(try EditReply(from: &reader), isNumber: replyKind.isNumber)
        case .type:
            if try EditReply(from: &reader) == .none {
                out.simple("none")
            } else {
                out.simple("string")
            }
        case .encoding:
            // The store keeps every value as plain bytes.
            if try EditReply(from: &reader) == .none { out.null() } else { out.bulk("raw") }
        case .count(let count):
            var found: Int64 = 0
            for _ in 0..<count where try EditReply(from: &reader) != .none { found += 1 }
            out.number(found)
        case .allSet(let count):
            for _ in 0..<count { _ = try EditReply(from: &reader) }
            out.simple("OK")
        case .allAdded(let count):
            for _ in 0..<count { _ = try EditReply(from: &reader) }
            out.number(1)
        case .array(let count):
            let start = out.bytes.count
            out.array(count)
            var isWhole = true
            for _ in 0..<count {
                let reply = try EditReply(from: &reader)
                if reply == .omitted { isWhole = false }
                if isWhole { out.write(reply, isNumber: false) }
            }
            guard !isWhole else { return }
            out.bytes.removeSubrange(start...)
            out.write(.omitted, isNumber: false)
        case .time(let isSeconds):
            // As in Redis, -2 means that the key is missing, and -1 that it doesn't expire.
            switch try EditReply(from: &reader) {
            case .none: out.number(-2)
            case .done: out.number(-1)
            case .number(let time): out.number(isSeconds ? (time &+ 500) / 1_000 : time)
            case let other: out.write(other, isNumber: true)
            }
        case .fraction:
            switch try EditReply(from: &reader) {
            case .notANumber: out.error("ERR value is not a valid float")
            case .overflow: out.error("ERR increment would produce NaN or Infinity")
            case let other: out.write(other, isNumber: false)
            }
        case .memory(let overhead):
            switch try EditReply(from: &reader) {
            case .number(let length): out.number(length &+ Int64(overhead))
            case .value(let value): out.number(Int64(value.count + overhead))
            case let other: out.write(other, isNumber: false)
            }
        case .setAndGet: preconditionFailure("these are two answers")
        case .keyCount, .allRemoved, .someKey, .information, .exec:
            preconditionFailure("these are made of the replies of all calls")
        case .range(let first, let last):
            switch try EditReply(from: &reader) {
            case .value(let value):
                let part = range(first, last, of: value.count)
                out.bulk(UnsafeRawBufferPointer(rebasing: value[part]))
            case .none: out.bulk("")
            case let other: out.write(other, isNumber: false)
            }
        }
    }

    /// The byte range that `GETRANGE` selects. Both bounds are inclusive, and a negative bound
    /// counts from the end of the value.
    private static func range(_ first: Int64, _ last: Int64, of count: Int) -> Range<Int> {
        if first < 0, last < 0, first > last { return 0..<0 }
        let count = Int64(count)
        let start = max(0, first < 0 ? first + count : first)
        let end = min(count - 1, max(0, last < 0 ? last + count : last))
        return count == 0 || start > end ? 0..<0 : Int(start)..<Int(end + 1)
    }
}

extension RedisWriter {
    mutating func write(_ reply: EditReply, isNumber: Bool) {
        switch reply {
        case .done: simple("OK")
        case .none: if isNumber { number(0) } else { null() }
        // In a transaction, `STRLEN` reads the value.
        case .value(let value): if isNumber { number(Int64(value.count)) } else { bulk(value) }
        case .number(let value): number(value)
        case .notANumber: error(RedisProblem.notANumber.text)
        case .overflow: error("ERR increment or decrement would overflow")
        case .omitted: error(RedisProblem.tooLongValues.text)
        case .tooLarge:
            error(RedisProblem.valueSize.text)
        }
    }
}
