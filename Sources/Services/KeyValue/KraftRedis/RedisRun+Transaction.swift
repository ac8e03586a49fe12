import KraftBase
import KraftKeyValue
import RaftCore

// Commands that must be atomic across groups, and the commands between `MULTI` and `EXEC`. Each
// edit and each read of such a command becomes a step of one transaction. The run (a batch of one
// client's commands) then has a single call, which holds that transaction.
//
// This file also has the reads across groups that need no transaction, for `MGET`, `EXISTS` and
// `WATCH`.

extension RedisRun {
    /// The index of the run's only call, which holds the transaction. Adds the call if necessary.
    mutating func transactionCallIndex() -> Int {
        guard calls.isEmpty else { return 0 }
        var transaction = Transaction()
        transaction.allowsBulk = true
        addCall(of: 0) { $0.transaction = transaction }
        return 0
    }

    /// Pipelined commands share a transaction up to this number of steps. A larger transaction
    /// would conflict with the locks of others too often.
    private static let sharedStepLimit = 16

    /// Whether the transaction has room for another command. Each argument counts as one step,
    /// because it may be a key.
    func hasRoom(for argumentCount: Int) -> Bool {
        let stepCount = calls.first?.transaction?.steps.count ?? 0
        return stepCount + argumentCount <= RedisRun.sharedStepLimit
    }

    /// Whether a full node treats a command like those in the transaction. It refuses only `MSET`.
    func failsAlike(_ command: RedisCommand) -> Bool {
        let hasSet: Bool = items.contains { if case .allSet = $0.replyKind { true } else { false } }
        return hasSet == (command == .mset)
    }

    // MARK: EXEC

    /// Starts the transaction of `EXEC`, with a condition for each watched key. The run must be
    /// empty.
    mutating func begin(_ queue: RedisQueue) {
        begin(.transaction, .exec(queue.count))
        isClosed = true
        guard !queue.watched.isEmpty else { return }
        let index = transactionCallIndex()
        for condition in queue.watched {
            calls[index].transaction?.require(condition.key, version: condition.version)
        }
    }

    /// Adds a queued command on keys.
    mutating func add(queued command: RedisCommand, _ reader: borrowing RedisReader) {
        // This only validates the keys. Their groups don't matter in a transaction.
        if case .failure(let problem) = RedisRun.group(command, reader, { _ in 0 }) {
            return add { $0.error(problem.text) }
        }
        begin(.transaction, nil)
        append(command, reader, to: transactionCallIndex())
    }

    /// Writes the array header of the answer to `EXEC`. Returns false if it wrote an error or a
    /// null array instead, so that the commands' answers must not follow.
    func beginAnswers(_ count: Int, _ out: inout RedisWriter) -> Bool {
        if let error = calls.first?.error {
            out.error(error)
            return false
        }
        if calls.first?.isRefused == true {
            out.nullArray()
            return false
        }
        out.array(count)
        return true
    }

    // MARK: Keys of several groups

    /// Adds reads of a command's keys, with one call for each group. The run must have nothing else.
    ///
    /// - Parameter keys: The indexes of the arguments to read. Nil for all.
    /// - Returns: For each key, the index of its call.
    mutating func add(
        keysOf reader: borrowing RedisReader, in keys: Range<Int>? = nil,
        reading parts: [StoreReads.Part],
        route: (UnsafeRawBufferPointer) -> Int?
    ) -> [Int] {
        begin(.reads, nil)
        var indexes: [Int] = []
        indexes.reserveCapacity(keys?.count ?? reader.count)
        /// The index of each group's call, by group number. It avoids a search for each key.
        var callOfGroup: [Int?] = Array(
            repeating: nil, count: (calls.lazy.map(\.group).max() ?? -1) + 1)
        for index in calls.indices { callOfGroup[calls[index].group] = index }
        for key in keys ?? 1..<reader.count {
            let group = reader.withArgument(key, route) ?? 0
            if group >= callOfGroup.count {
                let missing = group + 1 - callOfGroup.count
                callOfGroup.append(contentsOf: repeatElement(nil, count: missing))
            }
            let call = callOfGroup[group] ?? calls.count
            if call == calls.count {
                addCall(of: group) { _ in }
                callOfGroup[group] = call
            }
            reader.withArgument(key) { key in
                for part in parts { calls[call].read(part, key) }
            }
            indexes.append(call)
        }
        return indexes
    }

    /// Writes the answer to `MGET`, or to a command that counts the keys that exist, and empties
    /// the run.
    ///
    /// - `indexes`: what `add` returned for two reads of each key: its `Part.stamp`, and its value
    ///   or presence.
    mutating func finish(_ command: RedisCommand, _ indexes: [Int], _ out: inout RedisWriter) {
        defer { removeAll() }
        let start = out.bytes.count
        if command == .mget { out.array(indexes.count) }
        do throws(RedisProblem) {
            let count: Int = try takeReplies(to: command, indexes[...], hasStamps: true, &out)
            guard command == .mget else { return out.number(Int64(count)) }
            counts.hits += count
            counts.misses += indexes.count - count
        } catch {
            out.bytes.removeSubrange(start...)
            out.error(error.text)
        }
    }

    /// Consumes the replies for the next keys, and returns how many of them exist. For `MGET`, it
    /// writes their values.
    mutating func takeReplies(
        to command: RedisCommand, _ indexes: ArraySlice<Int>, hasStamps: Bool,
        _ out: inout RedisWriter
    ) throws(RedisProblem) -> Int {
        if let error = calls.lazy.compactMap(\.error).first { throw RedisProblem(error) }
        var count: Int = 0
        var isWhole = true
        for index in indexes {
            let isDecoded = calls[index].takeReplies { reader throws(ByteReader.Malformed) in
                if hasStamps { _ = try EditReply(from: &reader) }
                let reply = try EditReply(from: &reader)
                if reply == .omitted { isWhole = false }
                if reply != .none { count += 1 }
                if command == .mget { out.write(reply, isNumber: false) }
            }
            guard isDecoded, isWhole else { throw isDecoded ? .tooLongValues : .malformedReply }
        }
        return count
    }

    /// Returns the version of each watched key, and empties the run.
    ///
    /// - `indexes`: what `add` returned for versions.
    mutating func finishWatch(_ indexes: [Int]) throws(RedisProblem) -> [LogIndex] {
        defer { removeAll() }
        var versions: [LogIndex] = []
        for index in indexes {
            if let error = calls[index].error { throw RedisProblem(error) }
            let isDecoded = calls[index].takeReplies { reader throws(ByteReader.Malformed) in
                guard case .number(let version) = try EditReply(from: &reader) else {
                    throw ByteReader.Malformed()
                }
                versions.append(LogIndex(UInt64(bitPattern: version)))
            }
            guard isDecoded else { throw .malformedReply }
        }
        return versions
    }
}

extension RedisProblem {
    static let changingKeys: RedisProblem = RedisProblem(
        "TRYAGAIN the keys are changing all the time")
    static let behindUnknownOutcome: RedisProblem = RedisProblem(
        "ERR unavailable an earlier write of this pipeline has an unknown outcome")
    static let unknownGroupOfKey: RedisProblem = RedisProblem(
        "ERR unavailable this node doesn't know the key's group yet")
    static let tooLargeTransaction: RedisProblem = RedisProblem(
        "ERR too_large a transaction may have \(Transaction.bulkPartLimit) commands and keys, "
            + "and \(RedisQueue.sizeLimitBytes) bytes")
}

extension RedisRun.Call {
    /// Turns the pending edit into a step of the transaction.
    mutating func endStep(on key: [UInt8]) {
        guard let key = KeyValueStore.Key(key) else {
            preconditionFailure("a key is checked before its command is added")
        }
        transaction?.add(edits, on: key)
        edits = EditWriter()
    }

    /// Adds a read as a step of the transaction, so that the read sees the earlier steps' writes.
    mutating func addStep(reading part: StoreReads.Part, of key: [UInt8]) {
        key.withUnsafeBytes { edits.add(reading: part, of: $0) }
        endStep(on: key)
    }

    /// The transaction takes effect only if none of its keys has a value.
    mutating func requireMissingKeys() {
        for step in transaction?.steps ?? [] { transaction?.require(step.key, version: .zero) }
    }
}
