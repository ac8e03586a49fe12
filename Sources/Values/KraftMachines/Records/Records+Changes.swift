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
        var changes: [Change] = []
        table.visitDifferences(from: earlier.table, start: start, limit: limit) { key, old, new in
            changes.append((Array(key), old.map(value), new.map(value)))
        }
        return changes
    }
}

extension RecordTree {
    /// Visits the keys whose records differ from those of `old`, ascending.
    ///
    /// - Parameter comparesForms: Whether equal bytes in another form count as a difference.
    func visitDifferences(
        from old: borrowing RecordTree, start: [UInt8] = [], limit: Int = .max,
        comparesForms: Bool = false,
        _ body: (UnsafeRawBufferPointer, _ old: StoredRecord?, _ new: StoredRecord?) -> Void
    ) {
        if !comparesForms, old.sum.isLike(sum) { return }
        // Walk through both versions in key order. `from` is in the old one, and `to` in this one.
        var (from, to, count): (RecordLocation, RecordLocation, Int) = (
            old.location(of: start), location(of: start), 0
        )
        while count < limit {
            var before: StoredRecord? = from == old.end ? nil : old[from]
            var after: StoredRecord? = to == end ? nil : self[to]
            var levels: Int = 0
            if let left = before?.key, let right = after?.key {
                if isSame(left, right) {
                    levels = equalLevels(at: to, old, at: from, mustBeShared: comparesForms)
                } else if precedes(left, right) {
                    after = nil
                } else {
                    before = nil
                }
            }
            guard let key = (after ?? before)?.key else { return }
            if before?.summary.digest != after?.summary.digest
                || comparesForms && before?.earlier?.toOpaque() != after?.earlier?.toOpaque()
            {
                body(key, before, after)
                count += 1
            }
            if before != nil { from = old.location(after: from, levels: levels) }
            if after != nil { to = location(after: to, levels: levels) }
        }
    }

    /// How many pages around a key are equal in both trees, from its leaf upwards.
    private func equalLevels(
        at location: RecordLocation, _ other: borrowing RecordTree, at match: RecordLocation,
        mustBeShared: Bool
    ) -> Int {
        let levels: Int = min(height, other.height) + 1
        for height in 0..<levels {
            let own: RecordPage = page(at: location, height: height)
            let theirs: RecordPage = other.page(at: match, height: height)
            guard own == theirs || height == 0 && !mustBeShared && own.sum.isLike(theirs.sum)
            else { return height }
        }
        return levels
    }
}
