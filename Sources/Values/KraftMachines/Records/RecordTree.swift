/// Where a record is: one byte for its index at each level of the tree, the leaf's in the lowest byte.
/// Locations are in the order of their keys. They stay valid until a key is added or removed.
@usableFromInline
struct RecordLocation: Equatable, Sendable {
    static var start: RecordLocation { RecordLocation(path: 0) }

    var path: Int

    func index(atHeight height: Int) -> Int { path &>> (8 &* height) & 0xFF }
}

/// The records of `Records` in the order of their keys: a B+ tree of copy-on-write pages. The first
/// write after a copy copies one page of each level.
///
/// No page is empty. An inner page has one record for each child, whose key is the child's last key.
/// Equal records may be divided into pages differently, so no result may depend on that.
struct RecordTree: ~Copyable {
    /// The tree owns one reference to it.
    private var root: RecordPage?
    /// The count, size and hash of all records.
    private(set) var sum = RecordSum()
    /// The record that was replaced last, which a command often reads again. Nil after any other change.
    private var recent: (location: RecordLocation, leaf: RecordPage)?

    /// Nil until the records' deadlines are searched. Until then, each record may be due.
    var expiry: DeadlineRule?
    /// Nothing expires before this time. The tree's owner raises it, and writes lower it.
    var quietUntil: GroupTime = .zero
    /// The pages' bounds on deadlines may leave out the records up to here.
    var skipped: ExpiryPosition?

    init() {}

    deinit { root?.release() }

    func copy() -> RecordTree {
        var other = RecordTree()
        (other.root, other.sum) = (root?.retained(), sum)
        other.expiry = expiry
        other.quietUntil = quietUntil
        other.skipped = skipped
        return other
    }

    // MARK: Reading

    var height: Int { root?.height ?? 0 }
    var end: RecordLocation { RecordLocation(path: (root?.count ?? 0) &<< (8 &* height)) }

    /// The page of this height on the way to a record.
    @inline(__always)
    func page(at location: RecordLocation, height: Int = 0) -> RecordPage {
        guard var page = root else { preconditionFailure("no record has this index") }
        while page.height > height { page = page.child(location.index(atHeight: page.height)) }
        return page
    }

    @inline(__always)
    subscript(location: RecordLocation) -> StoredRecord {
        page(at: location)[location.index(atHeight: 0)]
    }

    /// Where a key is, or where it would be inserted, and its record if it has one.
    @inline(__always)
    func search(_ key: UnsafeRawBufferPointer) -> (location: RecordLocation, record: StoredRecord?)
    {
        let (location, leaf): (RecordLocation, RecordPage?) = descend(to: key)
        return (location, leaf?[location.index(atHeight: 0)])
    }

    /// The leaf is nil unless it has the key.
    private func descend(to key: UnsafeRawBufferPointer) -> (RecordLocation, leaf: RecordPage?) {
        if let (location, leaf) = recent, isSame(leaf.key(location.index(atHeight: 0)), key) {
            return (location, leaf)
        }
        guard var page = root else { return (.start, nil) }
        var location: RecordLocation = .start
        while true {
            let (index, isFound): (Int, Bool) = page.search(key)
            guard index < page.count else { return (end, nil) }
            location.path = location.path << 8 | index
            guard page.height > 0 else { return (location, isFound ? page : nil) }
            page = page.child(index)
            page.prefetch()
        }
    }

    func location(of key: [UInt8]) -> RecordLocation { key.withUnsafeBytes { search($0).location } }
    subscript(key: [UInt8]) -> StoredRecord? { key.withUnsafeBytes { search($0).record } }

    /// The next record. With `levels`, the first record after the leaf (1), after its parent (2), and
    /// so on.
    func location(after location: RecordLocation, levels: Int = 0) -> RecordLocation {
        for height in levels..<height + 1
        where location.index(atHeight: height) + 1 < page(at: location, height: height).count {
            return RecordLocation(path: (location.path &>> (8 * height) + 1) &<< (8 * height))
        }
        return end
    }

    func location(before location: RecordLocation) -> RecordLocation {
        precondition(location != .start, "no record comes before the first")
        let lowest: Int = location.path.trailingZeroBitCount / 8
        var before = RecordLocation(path: location.path - 1 << (8 * lowest))
        for height in (0..<lowest).reversed() {
            before.path += (page(at: before, height: height).count - 1) << (8 * height)
        }
        return before
    }

    /// Ascending by key. They are valid until the tree changes.
    var leaves: [RecordPage] {
        var pages: [RecordPage] = root.map { [$0] } ?? []
        for _ in 0..<height {
            pages = pages.flatMap { page in (0..<page.count).lazy.map { page.child($0) } }
        }
        return pages
    }

    /// Visits records in order, until `body` returns false. Returns the location of the record at
    /// which it has stopped, or `end`.
    @discardableResult @inline(__always)
    func visit(from start: RecordLocation = .start, while body: (StoredRecord) -> Bool)
        -> RecordLocation
    {
        var next: RecordLocation = start
        while next != end {
            let leaf: RecordPage = page(at: next)
            for index in next.index(atHeight: 0)..<leaf.count where !body(leaf[index]) {
                return RecordLocation(path: next.path & ~0xFF | index)
            }
            next = location(after: next, levels: 1)
        }
        return next
    }

    @inline(__always)
    func visitAll(_ body: (StoredRecord) -> Void) {
        visit { record in
            body(record)
            return true
        }
    }

    // MARK: Single records

    /// Adds a record, or replaces the record with the same key.
    mutating func put(_ record: StoredRecord) {
        let (location, old): (RecordLocation, StoredRecord?) = search(record.key)
        if old == nil { insert(record, at: location) } else { replace(at: location, with: record) }
    }

    @inline(__always)
    mutating func replace(at location: RecordLocation, with record: StoredRecord) {
        guard var page = root else { preconditionFailure("no record has this index") }
        page.makeUnique()
        root = page
        let due: GroupTime = expiry?.deadline(of: record.value) ?? .zero
        quietUntil = min(quietUntil, due)
        page.noteDeadline(due)
        while page.height > 0 {
            page = page.uniqueChild(location.index(atHeight: page.height))
            page.noteDeadline(due)
        }
        sum -= RecordSum(page.replace(at: location.index(atHeight: 0), with: record))
        sum += RecordSum(record.summary)
        recent = (location, page)
    }

    mutating func insert(_ record: StoredRecord, at location: RecordLocation) {
        guard root != nil else {
            var leaf = RecordPage(of: record.type, capacity: 2, keyCapacity: 2 * record.key.count)
            leaf.insert(record, at: 0)
            return insert(leaf: leaf, at: location)
        }
        sum += RecordSum(record.summary)
        let due: GroupTime = expiry?.deadline(of: record.value) ?? .zero
        edit(at: location, adding: due) { leaf, index in
            leaf.insert(record, at: index)
            leaf.noteDeadline(due)
            guard leaf.count > RecordPage.limit else { return nil }
            // Ascending keys leave full pages behind.
            return leaf.cut(at: index == RecordPage.limit ? index : leaf.count / 2)
        }
    }

    mutating func remove(at location: RecordLocation) {
        let removed = RecordSum(self[location].summary)
        sum -= removed
        edit(at: location) { leaf, index in
            leaf.remove(at: index)
            return nil
        }
    }

    // MARK: Whole leaves

    /// Takes over the caller's reference to a leaf. Its keys must all belong at `location`, which must
    /// be the beginning of a leaf, or `end`.
    mutating func insert(leaf added: RecordPage, at location: RecordLocation) {
        sum += added.sum
        guard root != nil else {
            root = added
            quietUntil = .zero
            return
        }
        edit(at: location, adding: added.deadlineBound) { leaf, index in
            var upper: RecordPage = added
            if index == 0 { swap(&leaf, &upper) }
            guard leaf.shouldJoin(upper) else { return upper }
            leaf.append(contentsOf: upper)
            upper.release()
            return nil
        }
    }

    /// Takes out a leaf. The caller owns it.
    mutating func removeLeaf(at location: RecordLocation) -> RecordPage {
        let removed: RecordPage = page(at: location)
        sum -= removed.sum
        edit(at: location) { leaf, _ in
            leaf = RecordPage(of: leaf.type, capacity: 0, keyCapacity: 0)
            return nil
        }
        return removed
    }

    /// Empties the tree. If it had only one leaf, the caller gets to own that.
    mutating func removeAllKeepingLeaf() -> RecordPage? {
        let leaf: RecordPage? = height == 0 ? root.take() : nil
        self = RecordTree()
        return leaf
    }

    /// Divides a leaf before a record that isn't its first.
    mutating func beginLeaf(at location: RecordLocation) {
        edit(at: location) { leaf, index in leaf.cut(at: index) }
    }

    // MARK: Keeping the shape

    /// Lends the root, if there is one, to code that may copy pages and changes no record.
    mutating func withRoot(_ body: (inout RecordPage) -> Void) {
        guard var page = root else { return }
        body(&page)
        root = page
        recent = nil
    }

    /// Changes a leaf at an index. It may leave the leaf empty, or hand over a page to follow it.
    fileprivate typealias Edit = (inout RecordPage, Int) -> RecordPage?

    /// Changes a leaf, and repairs the pages above it. `end` stands for the end of the last leaf.
    private mutating func edit(
        at location: RecordLocation, adding due: GroupTime = .never, _ body: Edit
    ) {
        quietUntil = min(quietUntil, due)
        guard var page = root else { preconditionFailure("no record has this index") }
        recent = nil
        let path: Int = location == end ? self.location(before: location).path + 1 : location.path
        if let upper = page.edit(at: RecordLocation(path: path), due, body) {
            let lower: RecordPage = page
            precondition(lower.height < 7, "a location has one byte for each level")
            page = RecordPage(
                of: ChildPages.self, height: lower.height + 1, capacity: 2,
                keyCapacity: lower.lastKey.count + upper.lastKey.count)
            page.adopt(lower, at: 0)
            page.adopt(upper, at: 1)
        }
        while page.height > 0, page.count == 1 {
            let child: RecordPage = page.child(0).retained()
            page.release()
            page = child
        }
        root = page
        if page.count == 0 { root.take()?.release() }
    }
}

extension RecordPage {
    fileprivate mutating func edit(
        at location: RecordLocation, _ due: GroupTime, _ body: RecordTree.Edit
    )
        -> RecordPage?
    {
        let index: Int = location.index(atHeight: height)
        guard height > 0 else { return body(&self, index) }
        let countBefore: Int = child(index).count
        let upper: RecordPage? = withChild(index) { $0.edit(at: location, due, body) }
        noteDeadline(due)
        let countAfter: Int = child(index).count
        if countAfter == 0 { remove(at: index) } else { updateKey(at: index) }
        if let upper {
            adopt(upper, at: index + 1)
        } else if countAfter < countBefore {
            join(at: index + 1)
            join(at: index)
        }
        return count > RecordPage.limit ? cut(at: count / 2) : nil
    }

    /// Inserts a child, and takes over the caller's reference to it.
    fileprivate mutating func adopt(_ child: RecordPage, at index: Int) {
        withUnsafePointer(to: child) { value in
            let record = StoredRecord(
                key: child.lastKey, value: value, type: type, summary: RecordSummary())
            insert(record, at: index)
        }
        child.release()
    }

    private mutating func updateKey(at index: Int) {
        guard !isSame(key(index), child(index).lastKey) else { return }
        let child: RecordPage = child(index).retained()
        remove(at: index)
        adopt(child, at: index)
    }

    /// Whether both fill at most half a page. With this margin, adding and removing the same record
    /// doesn't split and join pages each time.
    fileprivate func shouldJoin(_ upper: RecordPage) -> Bool {
        count + upper.count <= RecordPage.limit / 2
    }

    /// Joins a child to the previous child if both are small.
    private mutating func join(at index: Int) {
        guard index > 0, index < count, child(index - 1).shouldJoin(child(index)) else { return }
        let upper: RecordPage = child(index)
        withChild(index - 1) { $0.append(contentsOf: upper) }
        remove(at: index)
        updateKey(at: index - 1)
    }
}
