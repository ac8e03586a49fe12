import KraftBase
import KraftKeyValue

// Keeps the order of a run's commands across groups. Decision 74 has the reasons.
//
// Writes go to one group after the other, or take effect together in one transaction.
//
// Reads go to all their groups at once, after a probe has read the stamps of their keys. Keys whose
// stamps are still the same all had their values at the moment when the probe ended.

extension RedisRun {
    /// What `calls` and `otherCalls` hold. Both are in the same order, except for a transaction.
    enum Phase {
        /// `calls` has the commands, and there are no other calls.
        case plain
        /// `calls` reads stamps, and `otherCalls` has the reads.
        case probing
        /// `calls` has the reads, and `otherCalls` has the probe's replies.
        case validating
        /// `calls` is one transaction with the edits of `otherCalls`.
        case combined
    }

    /// Writes that would need more entries in a row become a transaction.
    private static let sequenceLimit: Int = 4
    /// The size of an `EditReply.number`.
    private static let stampSizeBytes: Int = 9

    /// A transaction can't stop at a long value, so each of its reads needs room for the longest.
    var combinedReadLimit: Int { answerLimitBytes / KeyValueStore.valueSizeLimitBytes }

    /// Rearranges the calls so that the commands take effect in order. No call may have begun.
    ///
    /// - Parameter allowsStaleReads: Whether the client accepts reads in any order.
    mutating func order(allowsStaleReads: Bool, _ route: (UnsafeRawBufferPointer) -> Int?) {
        guard calls.count > 1, items.count > 1, isOrdered, phase == .plain else { return }
        if kind == .reads {
            if !allowsStaleReads { beginProbe() }
        } else if loggedReads.count <= combinedReadLimit,
            sequenceLength > RedisRun.sequenceLimit
        {
            combine()
        } else {
            postponeAll()
            _ = resume(route)
        }
    }

    /// Puts the calls that have the commands back into `calls`, or takes them out.
    private mutating func swapCalls(for next: Phase) {
        swap(&calls, &otherCalls)
        phase = next
        open = calls.count
    }

    // MARK: Writes

    /// How many calls the commands need if only neighbours share one.
    private var sequenceLength: Int {
        var count: Int = 0
        var last: Int?
        for item in items where !item.isText && item.index != last {
            count += 1
            last = item.index
        }
        return count
    }

    private mutating func combine() {
        var transaction: Transaction = Transaction()
        transaction.allowsBulk = true
        transaction.needsReplies = true
        transaction.steps.reserveCapacity(items.count)
        for index in calls.indices { transaction.add(eachOf: calls[index].edits) }
        otherCalls = [Call(group: 0, transaction: transaction)]
        swapCalls(for: .combined)
        kind = .transaction
        hasWrites = true
    }

    /// Gives each call the replies to its steps of the transaction.
    mutating func distribute(_ replies: [[UInt8]]) {
        var rest: ArraySlice<[UInt8]> = replies[...]
        for index in otherCalls.indices {
            var own: ByteWriter = ByteWriter()
            otherCalls[index].edits.forEachKey { _ in own.write(raw: rest.popFirst() ?? []) }
            otherCalls[index].replies = own
        }
    }

    /// Ends the transaction. If it had no effect, this returns false, and later runs take the
    /// commands to one group after the other. So each command gets its own outcome.
    mutating func endCombined() -> Bool {
        let transaction: Call = calls[0]
        swapCalls(for: .combined)
        kind = .writes
        guard transaction.error == nil && !transaction.isRefused || transaction.isOutcomeUnknown
        else {
            postponeAll()
            return false
        }
        for index in calls.indices { calls[index].error = transaction.error }
        return true
    }

    // MARK: Reads

    private mutating func beginProbe() {
        otherCalls.reserveCapacity(calls.count)
        for index in calls.indices {
            var stamps: [UInt8] = calls[index].reads.bytes
            calls[index].reads.bytes.withUnsafeBytes { bytes in
                var reader: ByteReader = ByteReader(bytes)
                var start: Int = 0
                while StoreReads.nextRead(&reader) != nil {
                    stamps[start] = StoreReads.Part.stamp.rawValue
                    start = bytes.count - reader.remaining
                }
            }
            calls[index].stamps = stamps
            otherCalls.append(Call(group: calls[index].group, stamps: stamps))
        }
        swapCalls(for: .probing)
    }

    /// Begins the reads. If a call's keys are no longer in one group, it postpones all reads and
    /// returns false.
    mutating func endProbe(_ route: (UnsafeRawBufferPointer) -> Int?) -> Bool {
        swapCalls(for: .validating)
        for index in calls.indices {
            guard let group = calls[index].group(route) else {
                postponeAll()
                return false
            }
            calls[index].group = group
        }
        return true
    }

    /// How many of the first items have answers that are in order. These are the reads of unchanged
    /// keys, and then the reads of one more call, which took effect later. So there is always one.
    var orderedCount: Int {
        var offsets: [Int] = Array(repeating: 0, count: calls.count)
        var lastCall: Int?
        for (number, item) in items.enumerated() where !item.isText {
            // An error shows nothing of a key.
            if calls[item.index].error != nil, calls[item.index].replies.count == 0 { continue }
            if let lastCall, lastCall != item.index { return number }
            let start: Int = offsets[item.index]
            offsets[item.index] += item.replyKind.replyCount * RedisRun.stampSizeBytes
            if !isUnchanged(item, stampsAt: start..<offsets[item.index]) { lastCall = item.index }
        }
        return items.count
    }

    /// - Parameter range: Where the stamps of the item's keys are in the probe's replies.
    private func isUnchanged(_ item: Item, stampsAt range: Range<Int>) -> Bool {
        // A key keeps its stamp when its expiry changes.
        if case .time = item.replyKind { return false }
        let before: [UInt8] = otherCalls[item.index].replies.bytes
        let after: [UInt8] = calls[item.index].replies.bytes
        let shift: Int = after.count - before.count
        return !calls[item.index].stamps.isEmpty && shift > 0 && range.upperBound <= before.count
            && range.allSatisfy { before[$0] == after[shift + $0] }
    }
}
