import KraftRouting

/// Where a record is: its page, and its offset in that page. The end is offset 0 of the page after
/// the last page.
typealias RecordLocation = (page: Int, offset: Int)

/// The storage behind `Records`: records in the order of their keys, in copy-on-write pages. A
/// write after a snapshot copies one page instead of all records, and a split of a key range moves
/// whole pages. `sum` always has the count, size and hash of all records.
///
/// Equal records may be divided into pages differently, so no result may depend on that.
struct RecordPages: Sendable {
    /// Ascending by key. No page is empty.
    private(set) var pages: [RecordPage] = []
    private(set) var sum = RecordSum()

    var end: RecordLocation { (pages.count, 0) }

    func location(after location: RecordLocation) -> RecordLocation {
        location.offset + 1 == pages[location.page].count
            ? (location.page + 1, 0) : (location.page, location.offset + 1)
    }

    // MARK: Searching

    /// The location of the first record for which `isBefore` is false. `isBefore` must be false for
    /// all later records too.
    func first(notBefore isBefore: ([UInt8]) -> Bool) -> RecordLocation {
        let page = countOfLeading(pages.count) { isBefore(pages[$0].lastKey) }
        guard page < pages.count else { return end }
        let records = pages[page].records
        return (page, countOfLeading(records.count) { isBefore(records[$0].key) })
    }

    /// Where a key is, or where it would be inserted.
    func location(of key: [UInt8]) -> RecordLocation {
        let page: Int = countOfLeading(pages.count) { precedes(pages[$0].lastKey, key) }
        return page < pages.count ? (page, pages[page].offset(of: key)) : end
    }

    private func find(_ key: [UInt8]) -> RecordLocation? {
        let location = location(of: key)
        return self.key(at: location) == key ? location : nil
    }

    subscript(location: RecordLocation) -> StoredRecord {
        pages[location.page].records[location.offset]
    }
    subscript(key: [UInt8]) -> StoredRecord? { find(key).map { self[$0] } }

    /// Nil at the end.
    func key(at location: RecordLocation) -> [UInt8]? {
        location.page < pages.count ? self[location].key : nil
    }

    // MARK: Single records

    /// Adds a record, or replaces the record with the same key. Returns the replaced record.
    ///
    /// - Parameter known: The key's `location(of:)`, if the caller has it.
    @discardableResult
    mutating func put(_ record: StoredRecord, at known: RecordLocation? = nil) -> StoredRecord? {
        var (page, index) = known ?? location(of: record.key)
        guard let next = key(at: (page, index)) else {
            append(record)
            return nil
        }
        sum += record.sum
        guard next != record.key else {
            let old: StoredRecord = pages[page].replace(at: index, with: record)
            sum -= old.sum
            return old
        }
        if pages[page].count == RecordPage.limit {
            let half = RecordPage.limit / 2
            _ = beginPage(at: (page, half))
            if index > half { (page, index) = (page + 1, index - half) }
        }
        pages[page].insert(record, at: index)
        return nil
    }

    /// Adds a record whose key comes after all others. It starts another page only when the last
    /// page is full.
    mutating func append(_ record: StoredRecord) {
        if pages.last?.count ?? RecordPage.limit == RecordPage.limit { pages.append(RecordPage()) }
        let (page, index) = (pages.count - 1, pages[pages.count - 1].count)
        pages[page].insert(record, at: index)
        sum += record.sum
    }

    mutating func remove(_ key: [UInt8]) -> StoredRecord? {
        guard let (page, index) = find(key) else { return nil }
        let record = pages[page].remove(at: index)
        sum -= record.sum
        if pages[page].count == 0 { pages.remove(at: page) } else { join(at: page + 1) }
        join(at: page)
        return record
    }

    // MARK: Many records

    /// Takes out the records whose keys are in `part`. Key ranges move as whole pages. If keys are
    /// routed by their hashes, each key must be checked.
    mutating func split(off part: KeyPart) -> RecordPages {
        var other = RecordPages()
        guard !part.isEmpty else { return other }
        guard part.placement == .key else {
            var rest = RecordPages()
            for record in pages.lazy.flatMap(\.records) {
                if part.contains(record.key) { other.append(record) } else { rest.append(record) }
            }
            self = rest
            return other
        }
        let borders = part.borders
        for index in stride(from: 0, to: borders.count, by: 2) {
            let first = beginPage(at: location(of: borders[index]))
            let last = beginPage(
                at: index + 1 < borders.count ? location(of: borders[index + 1]) : end)
            other.insert(pages[first..<last], at: other.end)
            pages.removeSubrange(first..<last)
            join(at: first)
        }
        sum -= other.sum
        return other
    }

    /// Adds the records of `other`. Its pages stay whole if they fit between two existing records.
    mutating func absorb(_ other: RecordPages) {
        var rest = other.pages[...]
        while let page = rest.first {
            let location = location(of: page.records[0].key)
            let next = key(at: location)
            let run = rest.prefix { page in next.map(page.lastKey.lexicographicallyPrecedes) ?? true
            }
            // Insert a few records, such as a transaction's, one by one. Inserting their page would
            // shift the whole list of pages.
            if run.isEmpty || other.sum.count < RecordPage.limit {
                for record in page.records { put(record) }
                rest.removeFirst()
            } else {
                insert(run, at: location)
                rest.removeFirst(run.count)
            }
        }
    }

    private mutating func insert(_ run: ArraySlice<RecordPage>, at location: RecordLocation) {
        let page = beginPage(at: location)
        pages.insert(contentsOf: run, at: page)
        for page in run { sum += page.sum }
        join(at: page + run.count)
        join(at: page)
    }

    /// Splits a page if necessary, so that a page begins at `location`. Returns that page's index.
    private mutating func beginPage(at location: RecordLocation) -> Int {
        guard location.offset > 0 else { return location.page }
        let upper = pages[location.page].cut(at: location.offset)
        pages.insert(upper, at: location.page + 1)
        return location.page + 1
    }

    /// Joins a page to the previous page if together they fill at most half a page. With this
    /// margin, adding and removing the same record doesn't split and join pages each time.
    private mutating func join(at page: Int) {
        guard page > 0, page < pages.count,
            pages[page - 1].count + pages[page].count <= RecordPage.limit / 2
        else { return }
        let upper = pages.remove(at: page)
        pages[page - 1].append(upper)
    }

    /// Samples about `KeySample.limit` keys, evenly spaced by bytes, to find split positions. A
    /// record that is larger than the spacing is always included.
    func sample(of part: KeyPart) -> KeySample {
        let step = sum.byteCount / KeySample.limit
        return KeySample(of: part) { add in
            var passed = 0
            for page in pages {
                guard passed + page.sum.byteCount >= step else {
                    passed += page.sum.byteCount
                    continue
                }
                for record in page.records {
                    passed += record.byteCount
                    guard passed >= step else { continue }
                    record.key.withUnsafeBytes { add($0, passed) }
                    passed = 0
                }
            }
        }
    }
}
