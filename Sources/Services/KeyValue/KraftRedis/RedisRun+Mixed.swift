import KraftBase
import KraftKeyValue

// Reads between writes. Such a read goes into its group's log entry, and is answered when the entry
// is applied, so a pipeline that alternates between the two needs one sync.
//
// A read behind a write first waits in `trailingReads`. It joins the run only if another write follows.
// Otherwise it is an ordinary read of the next run, which costs no log and no other replica.

extension RedisRun {
    /// The longest value that an entry reads. Memory for its reply is reserved beforehand. A longer
    /// value ends the entry, and the group's further commands are postponed.
    static let loggedValueLimitBytes: Int = 4 << 10
    private static let loggedReadLimit: Int = 256

    /// Keeps a read that follows a write. Returns false if it has to wait for the next run.
    mutating func addTrailing(
        _ command: RedisCommand, _ reader: borrowing RedisReader, in group: Int
    ) -> Bool {
        let limit: Int = min(
            isOrdered && calls.count > 1 ? combinedReadLimit : RedisRun.loggedReadLimit,
            answerLimitBytes / 2 / RedisRun.loggedValueLimitBytes)
        var single: Call = Call(group: group)
        guard command.keyCount(among: reader.count) == 1,
            loggedReads.count + trailingReads.count < limit,
            let replyKind = try? RedisRun.add(command, reader, to: &single)
        else { return false }
        trailingReads.append((Postponed(replyKind: replyKind, bytes: single.reads.bytes), group))
        return true
    }

    /// Adds the trailing reads to their groups' entries, because a write follows them.
    mutating func logTrailingReads() {
        for (read, group) in trailingReads {
            let call: Int = beginCommand(read.replyKind, in: group)
            items[items.count - 1].isLoggedRead = true
            loggedReads.append(read.bytes)
            calls[call].hasLoggedReads = true
            read.bytes.withUnsafeBytes { bytes in
                var reader: ByteReader = ByteReader(bytes)
                guard let (part, key) = StoreReads.nextRead(&reader) else {
                    preconditionFailure("a read without a key")
                }
                calls[call].edits.add(reading: part, of: key, upTo: RedisRun.loggedValueLimitBytes)
            }
        }
        trailingReads.removeAll(keepingCapacity: true)
    }

    /// Whether an item of a run of writes had no effect, and is left to a later run. That holds
    /// behind a long value, from the first read of a refused entry on, and for all that a full node
    /// would have accepted alone. So reads and deletions don't fail only because another command did.
    mutating func isLeftOver(_ item: Item) -> Bool {
        if case .text = item.replyKind { return false }
        guard calls[item.index].lacksNextReply else { return false }
        if calls[item.index].isRefusedAsFull {
            locateCommands()
            var own: EditWriter = EditWriter()
            own.add(encoded: calls[item.index].nextUnwritten)
            return !own.addsData
        }
        if item.isLoggedRead, !calls[item.index].isOutcomeUnknown { calls[item.index].isCut = true }
        return calls[item.index].isCut
    }
}

extension RedisRun.Call {
    /// Whether the next unanswered command has neither a reply nor an error of its own.
    var lacksNextReply: Bool { failures.isEmpty && position == replies.count }
    var isRefusedAsFull: Bool { error.map(Self.isOfFullNode) == true && edits.addsData }
    var isOutcomeUnknown: Bool { error?.hasPrefix("UNKNOWNOUTCOME") == true }

    /// Whether only commands that add data get this error. A full disk has no code of its own.
    static func isOfFullNode(_ error: String) -> Bool {
        error.hasPrefix("OOM") || error.hasPrefix("ERR unavailable read-only")
    }

    /// Whether an entry has ended at a long value. Its last byte is that read's reply then.
    static func endsEarly(_ reply: UnsafeRawBufferPointer) -> Bool {
        var reader: ByteReader = ByteReader(reply)
        while let next = try? EditReply(from: &reader) { if next == .omitted { return true } }
        return false
    }

    mutating func write(
        loggedRead replyKind: RedisRun.ReplyKind, _ out: inout RedisWriter,
        _ counts: inout RedisCounts
    ) {
        // The read can't be repeated, because it might see what later commands have written.
        guard !lacksNextReply else {
            return out.error("ERR unavailable the writes beside this read have an unknown outcome")
        }
        switch replyKind {
        case .value, .array: countHits(among: 1, &counts)
        default: break
        }
        write(replyKind, &out)
    }
}

extension EditWriter {
    var addsData: Bool { bytes.withUnsafeBytes { KeyValueStore.addsData(encoded: $0) } }

    /// Appends the edit that replies as a read of this part does, or with the whole value.
    ///
    /// - Parameter limitBytes: The longest value to read; 0 for any.
    mutating func add(
        reading part: StoreReads.Part, of key: UnsafeRawBufferPointer, upTo limitBytes: Int = 0
    ) {
        switch part {
        case .value, .length: add(.read, key: key, number: Int64(limitBytes))
        // Only such a read counts as a use of the key, for eviction.
        case .presence where limitBytes > 0: add(.read, key: key, number: Int64(limitBytes))
        // The number 1 asks for the time of expiry, and 0 for the remaining time.
        case .expiry: add(.readExpiry, key: key, number: 1)
        default: add(.readExpiry, key: key)
        }
    }
}
