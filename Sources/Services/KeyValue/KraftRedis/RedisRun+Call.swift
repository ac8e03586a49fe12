import KraftBase
import KraftKeyValue

// A call is the part of a `RedisRun` that goes to one Raft group: a batch of reads or of edits.
// This file builds the call's payload. It also consumes the group's replies in order, while the
// answers for the client are written.

extension RedisRun {
    /// The commands for one group.
    package struct Call: Sendable {
        /// The group's number, as returned by `route`. 0 for a transaction.
        package var group: Int
        /// Positions of keys differ between replicas, so all steps of `SCAN` and `KEYS` go to the
        /// leader.
        package internal(set) var isForLeader = false
        /// A command of the store, for writes.
        var edits = EditWriter()
        /// Instead of `edits` and `reads`: steps that take effect together, in any groups.
        package internal(set) var transaction: Transaction?
        /// For reads: what to read, the length of the key, and the key.
        var reads = ByteWriter()
        /// Reads of the stamps of the keys in `reads`. They follow `reads`, unless the call is divided.
        var stamps: [UInt8] = []
        var progress = RedisCallProgress()
        /// A sequence of `EditReply`.
        var replies = ByteWriter()
        /// The offset in `replies` of the first reply that no answer has consumed yet.
        var position = 0
        /// Errors of single commands, each with the offset in `replies` where it belongs.
        var failures: [(position: Int, error: String)] = []
        /// All replies from the end of `replies` on are missing, because they would be too long, or
        /// because keys have moved. Writes without replies had no effect.
        var isCut = false
        var hasLoggedReads: Bool = false
        /// How many of its answers were written.
        var writtenCount = 0
        /// The error of all commands that have no replies.
        var error: String?
        /// The call has failed without effect, because its keys are in other groups now.
        var hasMoved: Bool = false
        /// A condition of the transaction doesn't hold, so nothing took effect.
        var isRefused = false
        var hasEnded = false
    }
}

extension RedisRun.Call {
    package var commandCount: Int { progress.open.count }

    /// The encoded commands that are in flight: a command of the store, or `StoreReads`.
    package var payload: [UInt8] {
        let isRead = reads.count > 0
        let all = isRead ? reads.bytes : edits.bytes
        guard progress.open.count < progress.count else {
            return stamps.isEmpty ? all : isRead ? all + stamps : stamps
        }
        // The first byte of edits is a marker, which every payload of edits must repeat.
        let byteRange = progress.position(of: progress.open, in: (isRead ? 0 : 1)..<all.count)
        return isRead ? Array(all[byteRange]) : [all[0]] + all[byteRange]
    }

    var request: RedisServerStream.Request {
        mutating get { (stamps.isEmpty ? payload : reads.bytes, isSingle, isForLeader) }
    }

    /// Whether exactly one command is in flight.
    package var isSingle: Bool { progress.open.count == 1 }

    var sizeBytes: Int { reads.count > 0 ? reads.count : edits.bytes.count }

    /// Whether the group omitted a value from its replies to the next unanswered command.
    func isOmitted(_ replyKind: RedisRun.ReplyKind) -> Bool {
        guard failures.first?.position != position else { return false }
        if position == replies.count { return isCut }
        return replies.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[position...]))
            for _ in 0..<replyKind.replyCount {
                if let reply = try? EditReply(from: &reader), reply == .omitted { return true }
            }
            return false
        }
    }

    /// Counts the next `count` replies as cache hits or misses, without consuming them.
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

    /// Returns the encoded reads or edits of the next unanswered command. This call then skips
    /// that command's answer.
    mutating func takeUnwritten() -> [UInt8] {
        defer { writtenCount += 1 }
        return nextUnwritten
    }

    /// The encoded reads or edits of the next unanswered command.
    var nextUnwritten: [UInt8] {
        let command = writtenCount..<(writtenCount + 1)
        let (all, start): ([UInt8], Int) = reads.count > 0 ? (reads.bytes, 0) : (edits.bytes, 1)
        return Array(all[progress.position(of: command, in: start..<all.count)])
    }

    /// See `RedisServerStream.group(ofCall:route:)`.
    func group(_ route: (UnsafeRawBufferPointer) -> Int?) -> Int? {
        var common: Int?
        var isCommon: Bool = true
        func add(_ group: Int?) {
            if group == nil || common != nil && common != group { isCommon = false }
            common = group
        }
        edits.forEachKey { add($0.isEmpty ? nil : route($0)) }
        (stamps.isEmpty ? reads.bytes : stamps).withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            while let (part, key) = StoreReads.nextRead(&reader) {
                add(part.isOfKey ? route(key) : nil)
            }
        }
        return isCommon ? common : nil
    }

    var isEmpty: Bool {
        edits.isEmpty && reads.count == 0 && transaction?.isEmpty ?? true
    }

    mutating func read(_ part: StoreReads.Part, _ key: UnsafeRawBufferPointer) {
        if reads.count == 0 { reads = ByteWriter(capacity: 64 + key.count) }
        reads.write(part.rawValue)
        reads.write(UInt16(key.count))
        reads.write(raw: key)
    }

    mutating func write(_ replyKind: RedisRun.ReplyKind, _ out: inout RedisWriter) {
        writtenCount += 1
        if let failure = failures.first, failure.position == position {
            failures.removeFirst()
            return out.error(failure.error)
        }
        if let error, position == replies.count { return out.error(error) }
        // A refused transaction answers 0, as `MSETNX` does. A refused `EXEC` never gets here.
        if isRefused { return out.number(0) }
        let isDecoded = takeReplies { reader throws(ByteReader.Malformed) in
            try RedisRun.Call.write(replyKind, &reader, &out)
        }
        if !isDecoded { out.error(RedisProblem.malformedReply.text) }
    }

    /// Writes the answers to a `SET` and to the `GET` of the same key that follows it.
    ///
    /// - Returns: Nil if both answers were written. If the `SET` and all later commands were
    ///   refused, for example because memory is full, the payload of the read that must answer the
    ///   `GET`.
    mutating func writeSetAndGet(
        at start: Int, _ out: inout RedisWriter, _ counts: inout RedisCounts
    ) -> [UInt8]? {
        let isRefused: Bool = lacksNextReply && error != nil && !isOutcomeUnknown
        let answerStart = out.bytes.count
        write(.set, &out)
        if isRefused {
            return edits.withPlainSet(at: start) { key, _ in StoreReads.payload(reading: Array(key))
            }
        }
        if out.bytes[answerStart] == UInt8(ascii: "+") {
            edits.withPlainSet(at: start) { _, value in out.bulk(value) }
            counts.note(isHit: true)
        } else {
            // The `GET` can't be repeated as a read, which might see what later commands have
            // written.
            out.error("ERR unavailable the SET of this key just before has failed")
        }
        return nil
    }

    /// Calls `body` with the unconsumed replies, without copying them, and consumes what `body`
    /// reads. Returns false if the replies are malformed.
    mutating func takeReplies(
        _ body: (inout ByteReader) throws(ByteReader.Malformed) -> Void
    ) -> Bool {
        let start = position
        var isDecoded = true
        position = replies.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[start...]))
            do throws(ByteReader.Malformed) { try body(&reader) } catch { isDecoded = false }
            return bytes.count - reader.remaining
        }
        return isDecoded
    }
}
