import KraftBase
import KraftKeyValue

// Commands that a run has accepted, but leaves to later runs. The answers behind such a command wait
// with it, so that the client gets all answers in order.

extension RedisRun {
    /// A text, or a command that is encoded as in `Call.reads` or `Call.edits`.
    struct Postponed {
        var replyKind: ReplyKind
        var bytes: [UInt8]
        var isWrite: Bool = false

        var isText: Bool { if case .text = replyKind { true } else { false } }
        var hasSeveralKeys: Bool {
            if case .allSet(let count) = replyKind { count > 1 } else { replyKind.replyCount > 1 }
        }
    }

    func isOmitted(_ item: Item) -> Bool {
        if case .text = item.replyKind { return false }
        return calls[item.index].isOmitted(item.replyKind)
    }

    /// Postpones the item at `first` and all later items to the next run. No logged read may come
    /// before `first`.
    mutating func postpone(from first: Int, _ textStart: Int) {
        locateCommands()
        var textStart = textStart
        var rest: [Postponed] = []
        var reads: ArraySlice<[UInt8]> = loggedReads[...]
        for item in items[first...] {
            if case .text = item.replyKind {
                let text = Array(texts.bytes[textStart..<item.index])
                rest.append(Postponed(replyKind: .text, bytes: text))
                textStart = item.index
            } else {
                let command = calls[item.index].takeUnwritten()
                let read: [UInt8]? = item.isLoggedRead ? reads.popFirst() : nil
                let isWrite: Bool = kind == .writes && read == nil
                rest.append(
                    Postponed(replyKind: item.replyKind, bytes: read ?? command, isWrite: isWrite))
            }
        }
        postponed = rest + postponed
    }

    /// Postpones all items, and empties the run. No command may have taken effect.
    mutating func postponeAll() {
        postpone(from: 0, 0)
        for (read, _) in trailingReads { postponed.append(read) }
        removeAll()
    }

    /// Postpones commands, and takes the answers behind the first of them back out of `out`.
    ///
    /// - Parameter commands: Each with the offset in `out` at which its answer belongs.
    mutating func postpone(
        _ commands: [(position: Int, command: Postponed)], withAnswersIn out: inout RedisWriter
    ) {
        var reversed: [Postponed] = []
        for (position, command) in commands.reversed() {
            if position < out.bytes.count {
                reversed.append(Postponed(replyKind: .text, bytes: Array(out.bytes[position...])))
                out.bytes.removeSubrange(position...)
            }
            reversed.append(command)
        }
        postponed.insert(contentsOf: reversed.reversed(), at: 0)
    }

    /// Writes the postponed answers, and an error for each postponed command.
    mutating func refusePostponed(_ error: String, _ out: inout RedisWriter) {
        // Without a routing, the probe's reads are postponed too.
        if phase == .probing { _ = endProbe { _ in nil } }
        for command in postponed {
            if command.isText { out.bytes += command.bytes } else { out.error(error) }
            if case .setAndGet = command.replyKind { out.error(error) }
        }
        postponed = []
    }

    /// Adds the item of a command whose bytes the caller appends next. Returns the index of its call.
    mutating func beginCommand(_ replyKind: ReplyKind, in group: Int) -> Int {
        let call: Int = callIndex(of: group)
        let start: Int = calls[call].sizeBytes
        if start > 0 { calls[call].progress.count += 1 }
        items.append(Item(replyKind: replyKind, start: UInt32(start), index: call))
        return call
    }

    /// Begins the run with the next postponed reads, or writes. Returns false if there are none.
    mutating func resume(_ route: (UnsafeRawBufferPointer) -> Int?) -> Bool {
        if phase == .probing, endProbe(route) { return true }
        guard let isWrite = postponed.first?.isWrite else {
            if !failures.isEmpty { failures = RedisFailures() }
            return false
        }
        let limit: Int = isNextAlone ? 1 : isWrite ? .max : readLimit
        let isOneGroup: Bool = isOrdered && (isWrite || !failures.isEmpty)
        isNextAlone = false
        var takenCount: Int = 0
        for command in postponed.prefix(limit) {
            guard command.isText || command.isWrite == isWrite else { break }
            takenCount += 1
            if command.isText {
                add { $0.bytes.append(contentsOf: command.bytes) }
                continue
            }
            var single = Call(group: 0)
            single.append(command)
            let group: Int? = single.group(route)
            if group == nil, command.hasSeveralKeys {
                if isEmpty {
                    beginTransaction(command.replyKind, of: single)
                } else {
                    takenCount -= 1
                }
                break
            }
            guard let group else {
                let error: String = RedisServerStream.movedKeys
                add { $0.error(error) }
                if case .setAndGet = command.replyKind { add { $0.error(error) } }
                continue
            }
            if isOneGroup, !calls.isEmpty, calls[0].group != group {
                takenCount -= 1
                break
            }
            kind = isWrite ? .writes : .reads
            let call: Int = beginCommand(command.replyKind, in: group)
            calls[call].append(command)
        }
        postponed.removeFirst(takenCount)
        if calls.count == 1, kind != .transaction,
            let error = failures.error(for: calls[0], isWrite: isWrite)
        {
            fail(call: 0, error)
        }
        return true
    }

    /// Begins the empty run with a command whose keys have been parted since it was read.
    private mutating func beginTransaction(_ replyKind: ReplyKind, of single: Call) {
        begin(.transaction, replyKind)
        let call: Int = transactionCallIndex()
        hasWrites = !single.edits.isEmpty
        if hasWrites { calls[call].transaction?.add(eachOf: single.edits) }
        single.reads.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            while let (part, key) = StoreReads.nextRead(&reader) {
                calls[call].addStep(reading: part, of: Array(key))
            }
        }
    }
}

extension RedisRun.Call {
    fileprivate mutating func append(_ command: RedisRun.Postponed) {
        if command.isWrite {
            edits.add(encoded: command.bytes)
        } else {
            reads.write(raw: command.bytes)
        }
    }
}
