import KraftRouting

/// Builds, divides and merges whole trees.
extension RecordTree {
    /// Builds a tree of full leaves from ascending records, without any search.
    struct Builder: ~Copyable {
        private var tree = RecordTree()
        /// The last records, which aren't in the tree yet. The builder owns this page.
        private var leaf: RecordPage?

        init() {}

        deinit { leaf?.release() }

        var count: Int { tree.sum.count + (leaf?.count ?? 0) }
        var lastKey: UnsafeRawBufferPointer? { leaf?.lastKey }

        mutating func append(_ record: StoredRecord) {
            if leaf == nil || leaf?.count == RecordPage.limit {
                let next = RecordPage(
                    of: record.type, capacity: leaf?.count ?? 2,
                    keyCapacity: leaf?.keySizeBytes ?? 2 * record.key.count)
                flush()
                leaf = next
            }
            leaf?.append(record)
        }

        /// Returns the tree, and leaves the builder empty.
        mutating func finish() -> RecordTree {
            flush()
            return exchange(&tree, with: RecordTree())
        }

        private mutating func flush() {
            guard var full = leaf.take() else { return }
            full.reindex()
            tree.insert(leaf: full, at: tree.end)
        }
    }

    /// Takes out the records whose keys are in `part`. Key ranges move as whole leaves. If keys are
    /// routed by their hashes, each key must be checked.
    mutating func split(off part: KeyPart) -> RecordTree {
        guard part.isEmpty || part.placement == .key else {
            var taken = Builder()
            var rest = Builder()
            visitAll { if part.contains($0.key) { taken.append($0) } else { rest.append($0) } }
            self = rest.finish()
            return taken.finish()
        }
        var other = RecordTree()
        other.skipped = skipped
        for index in stride(from: 0, to: part.borders.count, by: 2) {
            move(
                from: part.borders[index], before: part.borders.dropFirst(index + 1).first,
                to: &other)
        }
        return other
    }

    private mutating func move(from start: [UInt8], before limit: [UInt8]?, to other: inout Self) {
        func isInside(_ key: UnsafeRawBufferPointer) -> Bool {
            limit?.withUnsafeBytes { precedes(key, $0) } ?? true
        }
        while case let next = location(of: start), next != end, isInside(self[next].key) {
            if next.index(atHeight: 0) == 0, isInside(page(at: next).lastKey) {
                other.insert(leaf: removeLeaf(at: next), at: other.end)
            } else {
                other.insert(self[next], at: other.end)
                remove(at: next)
            }
        }
    }

    /// Adds the records of `other`. A leaf stays whole if it fits between two existing records, and
    /// isn't nearly empty.
    mutating func absorb(_ other: borrowing RecordTree) {
        if let last = other.skipped { skipped = max(last, skipped ?? last) }
        for leaf in other.leaves {
            let next: RecordLocation = search(leaf.key(0)).location
            guard leaf.count >= RecordPage.limit / 4,
                next == end || precedes(leaf.lastKey, self[next].key)
            else {
                for index in 0..<leaf.count { put(leaf[index]) }
                continue
            }
            if next != end, next.index(atHeight: 0) > 0 { beginLeaf(at: next) }
            insert(leaf: leaf.retained(), at: search(leaf.key(0)).location)
        }
    }

    /// Samples about `KeySample.limit` keys, evenly spaced by bytes, to find split positions. A
    /// record that is larger than the spacing is always included.
    func sample(of part: KeyPart) -> KeySample {
        let step: Int = sum.byteCount / KeySample.limit
        return KeySample(of: part) { add in
            var passed: Int = 0
            for leaf in leaves {
                guard passed + leaf.sum.byteCount >= step else {
                    passed += leaf.sum.byteCount
                    continue
                }
                for index in 0..<leaf.count {
                    passed += leaf[index].byteCount
                    guard passed >= step else { continue }
                    add(leaf.key(index), passed)
                    passed = 0
                }
            }
        }
    }
}
