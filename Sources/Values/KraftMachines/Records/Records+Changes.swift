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
        let (old, new) = (earlier.table, table)
        guard !old.sum.isLike(new.sum) else { return [] }
        var (changes, from, to): ([Change], RecordLocation, RecordLocation) = (
            [], old.location(of: start), new.location(of: start)
        )
        // Walk through both versions in key order. `from` is in the old one, and `to` in the new
        // one.
        while changes.count < limit, from != old.end || to != new.end {
            if from != old.end, to != new.end, from.offset == 0, to.offset == 0,
                old.pages[from.page].sum.isLike(new.pages[to.page].sum)
            {
                (from.page, to.page) = (from.page + 1, to.page + 1)
                continue
            }
            let (before, after) = (from == old.end ? nil : old[from], to == new.end ? nil : new[to])
            if let before, let after, before === after || before.key == after.key {
                if !before.sum.isLike(after.sum) {
                    changes.append((after.key, value(of: before), value(of: after)))
                }
                (from, to) = (old.location(after: from), new.location(after: to))
            } else if let before, after?.key.lexicographicallyPrecedes(before.key) != true {
                changes.append((before.key, value(of: before), nil))
                from = old.location(after: from)
            } else if let after {
                changes.append((after.key, nil, value(of: after)))
                to = new.location(after: to)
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
