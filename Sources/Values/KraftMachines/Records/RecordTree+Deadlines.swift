/// Finds records by their deadlines.
///
/// Each page has a time before which none of its records is due. A write can only lower that bound, and a
/// search raises the bounds that it passes. Bounds differ between replicas, so no result may depend on them.
extension RecordTree {
    /// Says whether a search passes over the record with this key and deadline.
    typealias Exemption = (UnsafeRawBufferPointer, GroupTime) -> Bool

    /// Keeps later searches from going through the `SkippedExpiries` again and again. They must exempt
    /// these records. If the position goes back, the next search looks at all records.
    mutating func skipDeadlines(upTo last: ExpiryPosition?) {
        guard last != skipped else { return }
        if let skipped, last.map({ $0 < skipped }) ?? true { clearDeadlineBounds() }
        skipped = last
    }

    /// Makes the next search look at all records.
    mutating func clearDeadlineBounds() { withRoot { $0.clearDeadlineBounds() } }

    /// The skipped keys that a round retries next, and the key at which it then goes on, if any. This counts
    /// records and uses no bounds, so all replicas take the same step.
    func nextStep(of round: SkippedExpiries, by expiry: DeadlineRule) -> (
        keys: [[UInt8]], nextKey: [UInt8]?
    ) {
        var keys: [[UInt8]] = []
        var visitCount: Int = 0
        let next: RecordLocation = visit(from: location(of: round.nextKey)) { record in
            guard visitCount < SkippedExpiries.visitLimit, keys.count < SkippedExpiries.retryLimit
            else { return false }
            visitCount += 1
            if round.last.covers(record.key, dueAt: expiry.deadline(of: record.value)) {
                keys.append(Array(record.key))
            }
            return true
        }
        return (keys, next == end ? nil : Array(self[next].key))
    }

    /// The record with the earliest deadline, and the smallest key among equals.
    mutating func earliest(except isExempt: Exemption) -> (
        deadline: GroupTime, location: RecordLocation
    )? {
        guard let expiry else { return nil }
        var best: (deadline: GroupTime, path: Int) = (.never, -1)
        let skipped: ExpiryPosition? = skipped
        withRoot { $0.findEarliest(&best, path: 0, after: skipped, expiry, isExempt) }
        return best.path < 0 ? nil : (best.deadline, RecordLocation(path: best.path))
    }

    /// The first of these keys whose record is due.
    func firstKey(in keys: KeySet, dueAt time: GroupTime, except isExempt: Exemption) -> [UInt8]? {
        guard let expiry else { return nil }
        for interval in keys.intervals {
            var next: RecordLocation = location(of: interval.start)
            let limit: RecordLocation = interval.end.map { location(of: $0) } ?? end
            while next.path < limit.path {
                let quiet: Int? = (0...height).last {
                    page(at: next, height: $0).deadlineBound > time
                }
                if quiet == nil, case let due = expiry.deadline(of: self[next].value), due <= time,
                    !isExempt(self[next].key, due)
                {
                    return Array(self[next].key)
                }
                next = location(after: next, levels: quiet.map { $0 + 1 } ?? 0)
            }
        }
        return nil
    }
}

extension RecordPage {
    fileprivate mutating func clearDeadlineBounds() {
        makeUnique()
        deadlineBound = .zero
        guard height > 0 else { return }
        for index in 0..<count { withChild(index) { $0.clearDeadlineBounds() } }
    }

    /// - Parameter path: The location of the page's first record.
    fileprivate mutating func findEarliest(
        _ best: inout (deadline: GroupTime, path: Int), path: Int, after skipped: ExpiryPosition?,
        _ expiry: DeadlineRule,
        _ isExempt: RecordTree.Exemption
    ) {
        makeUnique()
        var bound: GroupTime = .never
        defer { deadlineBound = bound }
        guard height > 0 else {
            for index in 0..<count {
                let due: GroupTime = expiry.deadline(of: self[index].value)
                if skipped?.covers(key(index), dueAt: due) == true { continue }
                bound = min(bound, due)
                if (due, path + index) < best, !isExempt(key(index), due) {
                    best = (due, path + index)
                }
            }
            return
        }
        // The most promising child comes first, so that the others needn't be searched.
        let first: Int = (0..<count).min { child($0).deadlineBound < child($1).deadlineBound } ?? 0
        for turn in 0..<count {
            let index: Int = turn == 0 ? first : turn <= first ? turn - 1 : turn
            let start: Int = path + index &<< (8 * height)
            if (child(index).deadlineBound, start) < best {
                withChild(index) {
                    $0.findEarliest(&best, path: start, after: skipped, expiry, isExempt)
                }
            }
            bound = min(bound, child(index).deadlineBound)
        }
    }
}
