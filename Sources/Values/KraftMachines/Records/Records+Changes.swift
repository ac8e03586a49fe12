/// Compares two versions of a state machine's records, for example to update a search index with
/// only the records that have changed.
extension Records {
    /// A record that was added, removed or replaced.
    public typealias Change = (key: [UInt8], old: Value?, new: Value?)

    /// The differences from `earlier`, ascending by key. Records are stored in pages, and equal
    /// pages are skipped, so this is fast for a recent copy.
    ///
    /// - Parameter earlier: The records to compare with.
    /// - Parameter start: Keys before this key are left out.
    /// - Parameter limit: The most changes to return.
    public func changes(since earlier: Records, from start: [UInt8] = [], limit: Int = .max)
        -> [Change]
    {
        table.differences(from: earlier.table, start: start, limit: limit).map { old, new in
            ((new ?? old)?.key ?? [], old.map(value), new.map(value))
        }
    }
}

extension RecordPages {
    /// The records that differ from those of `old`, ascending by key.
    ///
    /// - Parameter byIdentity: Whether a record that was written again with the same bytes counts.
    func differences(
        from old: RecordPages, start: [UInt8] = [], limit: Int = .max, byIdentity: Bool = false
    ) -> [RecordUndoLog.Write] {
        guard byIdentity || !old.sum.isLike(sum) else { return [] }
        func isSame(_ a: RecordPage, _ b: RecordPage) -> Bool {
            guard byIdentity else { return a.sum.isLike(b.sum) }
            return a.records.withUnsafeBufferPointer { a in
                b.records.withUnsafeBufferPointer { $0.baseAddress == a.baseAddress }
            }
        }
        var (changes, from, to): ([RecordUndoLog.Write], RecordLocation, RecordLocation) = (
            [], old.location(of: start), location(of: start)
        )
        // Walk through both versions in key order. `from` is in the old one, and `to` in the new
        // one.
        while changes.count < limit, from != old.end || to != end {
            if from != old.end, to != end, from.offset == 0, to.offset == 0,
                isSame(old.pages[from.page], pages[to.page])
            {
                (from.page, to.page) = (from.page + 1, to.page + 1)
                continue
            }
            let (before, after) = (from == old.end ? nil : old[from], to == end ? nil : self[to])
            if let before, let after, before === after || before.key == after.key {
                if byIdentity ? before !== after : !before.sum.isLike(after.sum) {
                    changes.append((before, after))
                }
                (from, to) = (old.location(after: from), location(after: to))
            } else if let before, after?.key.lexicographicallyPrecedes(before.key) != true {
                changes.append((before, nil))
                from = old.location(after: from)
            } else if let after {
                changes.append((nil, after))
                to = location(after: to)
            }
        }
        return changes
    }
}

extension RecordSum {
    /// Whether both sums are of the same records, judging by their count and hash.
    func isLike(_ other: RecordSum) -> Bool {
        digest == other.digest && count == other.count
    }
}
