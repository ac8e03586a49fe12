import KraftBase
import KraftKeyValue

// The bytes of a call, and the way through its replies.

extension RedisRun.Call {
    /// The commands that are under way, encoded: a command of the store, or the input of `replies`.
    public var payload: [UInt8] {
        let isRead = reads.count > 0
        let all = isRead ? reads.bytes : edits.bytes
        guard progress.open.count < progress.count else { return all }
        // Edits begin with a mark.
        let index = progress.position(of: progress.open, in: (isRead ? 0 : 1)..<all.count)
        return isRead ? Array(all[index]) : [all[0]] + all[index]
    }

    /// Whether only one command is under way.
    public var isSingle: Bool { progress.open.count == 1 }

    var sizeBytes: Int { reads.count > 0 ? reads.count : edits.bytes.count }

    /// Whether a value of the next command that wasn't written yet was omitted.
    func isOmitted(_ shape: RedisRun.ReplyKind) -> Bool {
        guard failures.first?.position != position else { return false }
        if position == replies.count { return isCut }
        return replies.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[position...]))
            for _ in 0..<shape.replyCount {
                if let reply = try? EditReply(from: &reader), reply == .omitted { return true }
            }
            return false
        }
    }

    /// Looks at the next replies.
    func countHits(among count: Int, _ counts: inout RedisCounts) {
        guard failures.isEmpty else { return }
        replies.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[position...]))
            guard count > 1 else {
                if position < bytes.count { counts.note(isHit: bytes[position] != 0) }
                return
            }
            for _ in 0..<count {
                if let reply = try? EditReply(from: &reader) { counts.note(isHit: reply != .none) }
            }
        }
    }

    /// The next command that wasn't written yet, encoded. It won't be written.
    mutating func takeUnwritten() -> [UInt8] {
        writtenCount += 1
        let command = (writtenCount - 1)..<writtenCount
        return Array(reads.bytes[progress.position(of: command, in: 0..<reads.count)])
    }

    /// See `RedisServerStream.group(ofCall:route:)`.
    func group(_ route: (UnsafeRawBufferPointer) -> Int?) -> Int? {
        var groups: [Int?] = []
        edits.forEachKey { groups.append($0.isEmpty ? nil : route($0)) }
        reads.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            while let (part, key) = RedisRun.Call.nextRead(&reader) {
                groups.append(part.isOfKey ? route(key) : nil)
            }
        }
        guard let first = groups.first, groups.allSatisfy({ $0 == first }) else { return nil }
        return first
    }

    var isEmpty: Bool {
        edits.isEmpty && reads.count == 0 && transaction?.isEmpty ?? true
    }

    mutating func read(_ part: RedisRun.Part, _ key: UnsafeRawBufferPointer) {
        reads.write(part.rawValue)
        reads.write(UInt16(key.count))
        reads.write(raw: key)
    }

    mutating func write(_ shape: RedisRun.ReplyKind, _ out: inout RedisWriter) {
        writtenCount += 1
        if let failure = failures.first, failure.position == position {
            failures.removeFirst()
            return out.error(failure.error)
        }
        if let error, position == replies.count { return out.error(error) }
        // `EXEC` doesn't get here then.
        if isRefused { return out.number(0) }
        let isRead = takeReplies { reader throws(ByteReader.Malformed) in
            try RedisRun.Call.write(shape, &reader, &out)
        }
        if !isRead { out.error(RedisProblem.malformedReply.text) }
    }

    /// Writes the answers of a `SET` and of the `GET` behind it. If the `SET` was refused with all that follows it, as
    /// when the memory is full, returns the read that the `GET` needs instead.
    mutating func writeSetAndGet(
        at start: Int, _ out: inout RedisWriter, _ counts: inout RedisCounts
    ) -> [UInt8]? {
        let isRefused =
            failures.isEmpty && position == replies.count
            && error?.hasPrefix("UNKNOWNOUTCOME") == false
        let answerStart = out.bytes.count
        write(.set, &out)
        if isRefused {
            return edits.withPlainSet(at: start) { key, _ in Self.payload(reading: Array(key)) }
        }
        if out.bytes[answerStart] == UInt8(ascii: "+") {
            edits.withPlainSet(at: start) { _, value in out.bulk(value) }
            counts.note(isHit: true)
        } else {
            // A read might see what later commands have written.
            out.error("ERR unavailable the SET of this key just before has failed")
        }
        return nil
    }

    /// Passes on the replies that haven't been used yet. They are read in place, not copied.
    /// Returns false if they are malformed.
    mutating func takeReplies(
        _ body: (inout ByteReader) throws(ByteReader.Malformed) -> Void
    ) -> Bool {
        let start = position
        var isRead = true
        position = replies.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[start...]))
            do throws(ByteReader.Malformed) { try body(&reader) } catch { isRead = false }
            return bytes.count - reader.remaining
        }
        return isRead
    }
}
