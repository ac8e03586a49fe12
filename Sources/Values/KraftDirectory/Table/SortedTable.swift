import KraftRouting

/// A record that a `SortedTable` can store and find by its key.
protocol Keyed: Hashable, Sendable {
    associatedtype Key: Comparable
    var key: Key { get }
}

/// A set of records, sorted by key. The directory uses it instead of a dictionary, because every
/// replica must iterate over the records in the same order.
///
/// The records are stored in copy-on-write pages. After the table is copied, for example for a
/// snapshot, a change copies one page of records and not all of them.
struct SortedTable<Record: Keyed>: Sendable {
    /// Each page has 1 to `pageLimit` records. Keys ascend strictly, within and across pages.
    private var pages: [[Record]] = []
    /// The number of records in all pages.
    private(set) var count = 0

    private static var pageLimit: Int { 128 }

    subscript(key: Record.Key) -> Record? {
        guard let page = page(for: key) else { return nil }
        let index = position(of: key, in: page)
        return index < pages[page].count && pages[page][index].key == key ? pages[page][index] : nil
    }

    /// The last page that begins at or before the key, or else the first page. Nil if the table is
    /// empty.
    private func page(for key: Record.Key) -> Int? {
        guard !pages.isEmpty else { return nil }
        let leading: Int = countOfLeading(pages.count) { pages[$0][0].key <= key }
        return leading == 0 ? 0 : leading - 1
    }

    /// The index in a page of the first record whose key isn't less than `key`.
    private func position(of key: Record.Key, in page: Int) -> Int {
        countOfLeading(pages[page].count) { pages[page][$0].key < key }
    }

    /// Adds a record, or replaces the record with the same key.
    mutating func put(_ record: Record) {
        guard let page = page(for: record.key) else {
            precondition(count == 0, "a table without pages counts \(count) records")
            pages = [[record]]
            count = 1
            return
        }
        let index = position(of: record.key, in: page)
        if index < pages[page].count, pages[page][index].key == record.key {
            pages[page][index] = record
            return
        }
        count += 1
        if pages[page].count < SortedTable.pageLimit {
            pages[page].insert(record, at: index)
        } else if index == pages[page].count {
            // Start another page instead of splitting, so that ascending inserts leave full pages.
            pages.insert([record], at: page + 1)
        } else {
            precondition(
                pages[page].count == SortedTable.pageLimit, "a page has outgrown its limit")
            let upper = Array(pages[page][(SortedTable.pageLimit / 2)...])
            pages[page].removeLast(upper.count)
            pages.insert(upper, at: page + 1)
            let isUpper = index > pages[page].count
            let start = isUpper ? pages[page].count : 0
            pages[isUpper ? page + 1 : page].insert(record, at: index - start)
        }
    }

    mutating func remove(_ key: Record.Key) {
        guard let page = page(for: key) else { return }
        let index = position(of: key, in: page)
        guard index < pages[page].count, pages[page][index].key == key else { return }
        pages[page].remove(at: index)
        if pages[page].isEmpty { pages.remove(at: page) }
        count -= 1
        precondition(pages.isEmpty == (count == 0), "\(pages.count) pages hold \(count) records")
    }
}

extension SortedTable: Sequence {
    struct Iterator: IteratorProtocol {
        private let pages: [[Record]]
        private var page = 0
        private var index = 0

        fileprivate init(_ pages: [[Record]]) { self.pages = pages }

        mutating func next() -> Record? {
            guard page < pages.count else { return nil }
            defer {
                index += 1
                if index == pages[page].count { (page, index) = (page + 1, 0) }
            }
            return pages[page][index]
        }
    }

    func makeIterator() -> Iterator { Iterator(pages) }
    var underestimatedCount: Int { count }
}

/// Compares and hashes only the records, because the page boundaries depend on the order of
/// changes.
extension SortedTable: Hashable {
    static func == (a: SortedTable, b: SortedTable) -> Bool {
        a.count == b.count && a.elementsEqual(b)
    }

    func hash(into hasher: inout Hasher) {
        for record in self { hasher.combine(record) }
    }
}
