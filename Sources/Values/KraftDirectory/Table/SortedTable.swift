import KraftRouting

/// A record that a `SortedTable` can store and find by its key.
protocol Keyed: Hashable, Sendable {
    associatedtype Key: Comparable
    var key: Key { get }
    /// When the record last changed, for `SortedTable.records(after:)`.
    var version: Epoch { get }
}

extension Keyed {
    var version: Epoch { Epoch(0) }
}

/// A set of records, sorted by key. The directory uses it instead of a dictionary, because every
/// replica must iterate over the records in the same order.
///
/// The records are stored in copy-on-write pages. After the table is copied, for example for a
/// snapshot, a change copies one page of records and not all of them.
struct SortedTable<Record: Keyed>: Sendable {
    /// Each page has 1 to `pageLimit` records. Keys ascend strictly, within and across pages.
    private var pages: [[Record]] = []
    /// For each page, a version that none of its records exceeds.
    private var versions: [Epoch] = []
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

    var isEmpty: Bool { count == 0 }

    /// The records from `key` on.
    func records(from key: Record.Key) -> some Sequence<Record> {
        guard let page = page(for: key) else { return Iterator(pages) }
        let index: Int = position(of: key, in: page)
        return index < pages[page].count ? Iterator(pages, page, index) : Iterator(pages, page + 1)
    }

    /// The records with a later version. Only their pages are read.
    func records(after version: Epoch) -> [Record] {
        var found: [Record] = []
        for page in versions.indices where versions[page] > version {
            found += pages[page].lazy.filter { $0.version > version }
        }
        return found
    }

    /// The keys whose records differ between two tables, or are in only one of them. Pages that the tables
    /// share aren't read, so comparing a table with an earlier copy of itself is cheap.
    func keys(differingFrom other: SortedTable) -> [Record.Key] {
        guard !pages.sharesStorage(with: other.pages) else { return [] }
        var keys: [Record.Key] = []
        var (mine, theirs) = (Iterator(pages), Iterator(other.pages))
        while true {
            mine.skipSharedPages(of: &theirs)
            guard let own = mine.current, let their = theirs.current else {
                return keys + mine.map(\.key) + theirs.map(\.key)
            }
            if own != their { keys.append(Swift.min(own.key, their.key)) }
            if own.key <= their.key { mine.advance() }
            if their.key <= own.key { theirs.advance() }
        }
    }

    /// Adds a record, or replaces the record with the same key.
    mutating func put(_ record: Record) {
        guard let page = page(for: record.key) else {
            precondition(count == 0, "a table without pages counts \(count) records")
            pages = [[record]]
            versions = [record.version]
            count = 1
            return
        }
        if record.version > versions[page] { versions[page] = record.version }
        let index = position(of: record.key, in: page)
        if index < pages[page].count, pages[page][index].key == record.key {
            pages[page][index] = record
            return
        }
        count += 1
        if pages[page].count < SortedTable.pageLimit {
            pages[page].insert(record, at: index)
        } else if index == pages[page].count, page == pages.count - 1 {
            // Start another page instead of splitting, so that ascending inserts leave full pages.
            pages.insert([record], at: page + 1)
            versions.append(record.version)
        } else {
            precondition(
                pages[page].count == SortedTable.pageLimit, "a page has outgrown its limit")
            let upper = Array(pages[page][(SortedTable.pageLimit / 2)...])
            pages[page].removeLast(upper.count)
            pages.insert(upper, at: page + 1)
            versions.insert(versions[page], at: page + 1)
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
        if pages[page].isEmpty {
            pages.remove(at: page)
            versions.remove(at: page)
        }
        count -= 1
        precondition(pages.isEmpty == (count == 0), "\(pages.count) pages hold \(count) records")
    }
}

extension SortedTable: Sequence {
    struct Iterator: IteratorProtocol, Sequence {
        private let pages: [[Record]]
        private var page: Int
        private var index: Int

        fileprivate init(_ pages: [[Record]], _ page: Int = 0, _ index: Int = 0) {
            (self.pages, self.page, self.index) = (pages, page, index)
        }

        fileprivate var current: Record? { page < pages.count ? pages[page][index] : nil }

        fileprivate mutating func advance() {
            index += 1
            if index == pages[page].count { (page, index) = (page + 1, 0) }
        }

        fileprivate mutating func skipSharedPages(of other: inout Iterator) {
            while index == 0, other.index == 0, page < pages.count, other.page < other.pages.count,
                pages[page].sharesStorage(with: other.pages[other.page])
            {
                page += 1
                other.page += 1
            }
        }

        mutating func next() -> Record? {
            guard let current else { return nil }
            advance()
            return current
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

extension Array {
    fileprivate func sharesStorage(with other: Self) -> Bool {
        withUnsafeBufferPointer { own in
            other.withUnsafeBufferPointer { $0.baseAddress == own.baseAddress }
        }
    }
}
