import KraftRouting

/// A key of `Records`: a string, which stands for its UTF-8, or bytes.
public protocol RecordKey {
    /// Records are ordered by these bytes, from left to right, with a prefix before any longer key.
    var keyBytes: [UInt8] { get }
}

extension String: RecordKey {
    public var keyBytes: [UInt8] { Array(utf8) }
}

extension [UInt8]: RecordKey {
    public var keyBytes: [UInt8] { self }
}

/// Values by key, in the order of the keys' bytes: the state of a `RecordStateMachine`.
///
/// Reading or writing a record takes logarithmic time. A write also encodes the value, to keep the
/// digest and the size up to date. So `Value` must be a value type, and equal values must have
/// equal bytes. A copy costs nothing. The first write after it copies the list of pages, and each
/// page of up to 128 records is copied when it is first written.
///
/// ```swift
/// var stock = Records<Int>()
/// stock["fruit/apple", default: 0] += 3
/// stock["fruit/pear"] = 2
/// stock["tool/saw"] = nil
/// let fruit = stock[prefix: "fruit/"].reduce(0) { $0 + $1.value }
/// ```
public struct Records<Value: BinaryCodable>: Sendable {
    var storage: RecordStorage = .empty
    /// Set while a command of a transaction is applied.
    var watch: RecordWatch?
    /// Set while log entries are applied.
    var tracker: RecordTracker?

    private var pages: RecordPages {
        _read { yield storage.pages }
        _modify {
            RecordStorage.makeUnique(&storage)
            yield &storage.pages
        }
    }

    private var isObserved: Bool { tracker != nil || storage.undoLog != nil }

    private func wrote(
        _ key: [UInt8], old: StoredRecord?, new: StoredRecord?, encoded: [UInt8]? = nil
    ) {
        tracker?.wrote(key, old: old, new: new, encoded: encoded)
        storage.undoLog?.wrote(old: old, new: new)
    }

    /// The pages, for any operation that may depend on several records. The access is reported to
    /// `watch`.
    var table: RecordPages {
        _read {
            watch?.see(nil)
            yield pages
        }
        _modify {
            watch?.see(nil)
            yield &pages
        }
    }

    /// Creates an empty collection of records.
    public init() {}

    /// The number of records, and the total size of their keys and encoded values.
    public var size: StateSize { StateSize(keyCount: count, byteCount: table.sum.byteCount) }

    /// A hash of all keys and values. It is equal for equal records, whatever their history.
    public var digest: UInt64 { table.sum.digest }

    /// The value of a key. Assign nil to remove the record.
    public subscript(key: some RecordKey) -> Value? {
        get { pages[watched(key)].map { value(of: $0) } }
        set {
            let key = watched(key)
            guard let newValue else {
                if let old = pages.remove(key) { wrote(key, old: old, new: nil) }
                return
            }
            put(newValue, key, at: nil)
        }
    }

    /// The value of a key, or `fallback` if it has none. Only a write adds the record.
    public subscript(key: some RecordKey, default fallback: @autoclosure () -> Value) -> Value {
        get { self[key] ?? fallback() }
        set { self[key] = .some(newValue) }
        // Changing a value in place takes one search, not one to read it and one to write it.
        _modify {
            let key: [UInt8] = watched(key)
            let location: RecordLocation = pages.location(of: key)
            var changed: Value =
                pages.key(at: location) == key ? value(of: pages[location]) : fallback()
            defer { put(changed, key, at: location) }
            yield &changed
        }
    }

    private mutating func put(_ value: Value, _ key: [UInt8], at location: RecordLocation?) {
        let encoded: [UInt8] = TypedRecord.bytes(of: value)
        let record: StoredRecord = TypedRecord(key, value, encoded: encoded)
        let old: StoredRecord? = pages.put(record, at: location)
        wrote(key, old: old, new: record, encoded: encoded)
    }

    private func watched(_ key: some RecordKey) -> [UInt8] {
        let bytes = key.keyBytes
        watch?.see(bytes)
        return bytes
    }

    func value(of record: StoredRecord) -> Value {
        // The cast is safe, because only `Records<Value>` puts records into its pages.
        unsafeDowncast(record, to: TypedRecord<Value>.self).value
    }

    // MARK: Ranges

    /// The records whose keys begin with these bytes.
    ///
    /// Like every slice, it is a copy. Collect what you need from it before you change records.
    public subscript(prefix prefix: some RecordKey) -> Slice<Records> {
        let prefix = prefix.keyBytes
        let end = table.first { $0.lexicographicallyPrecedes(prefix) || $0.starts(with: prefix) }
        return self[Index(table.location(of: prefix))..<Index(end)]
    }

    /// The records whose keys are `start` or later.
    public subscript(from start: some RecordKey) -> Slice<Records> {
        self[Index(table.location(of: start.keyBytes))..<endIndex]
    }

    /// The records from `start` (inclusive) to `end` (exclusive). Empty unless `end` is after
    /// `start`.
    public subscript(from start: some RecordKey, before end: some RecordKey) -> Slice<Records> {
        let start = Index(table.location(of: start.keyBytes))
        return self[start..<Swift.max(start, Index(table.location(of: end.keyBytes)))]
    }

    // MARK: Parts

    /// Takes out the records whose keys are in `part`. A key range moves as whole pages. If keys
    /// are routed by their hashes, all keys are scanned.
    public mutating func split(off part: KeyPart) -> Records {
        var other = Records()
        other.table = table.split(off: part)
        noteRemoval(of: other)
        return other
    }

    /// Takes out the records of these keys, and looks at no others.
    public mutating func split(off keys: [[UInt8]]) -> Records {
        var other = Records()
        for key in keys {
            if let record = table.remove(key) { other.table.put(record) }
        }
        noteRemoval(of: other)
        return other
    }

    private func noteRemoval(of removed: Records) {
        guard isObserved else { return }
        for page in removed.pages.pages {
            for record in page.records { wrote(record.key, old: record, new: nil) }
        }
    }

    /// Adds other records. They replace existing records with the same keys.
    public mutating func absorb(_ other: Records) {
        if isObserved {
            // A few records are put one by one anyway, which finds the old ones without a search.
            let isFew: Bool = other.pages.sum.count < RecordPage.limit
            for page in other.table.pages {
                for record in page.records {
                    let old: StoredRecord? = isFew ? table.put(record) : pages[record.key]
                    wrote(record.key, old: old, new: record)
                }
            }
            if isFew { return }
        }
        table.absorb(other.table)
    }

    /// A position that divides the part's bytes about evenly. Nil if there is none.
    public func middle(of part: KeyPart) -> [UInt8]? { table.sample(of: part).middle }

    /// Positions that divide the part into slices of about this many bytes, ascending.
    public func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        table.sample(of: part).borders(every: byteCount)
    }
}

extension Records: BidirectionalCollection {
    /// Where a record is. It is valid until the records change.
    public struct Index: Comparable, Sendable {
        let page: Int, offset: Int

        init(_ location: RecordLocation) { (page, offset) = location }

        public static func < (a: Index, b: Index) -> Bool {
            (a.page, a.offset) < (b.page, b.offset)
        }
    }

    /// The number of records.
    public var count: Int { table.sum.count }
    public var startIndex: Index { Index((0, 0)) }
    public var endIndex: Index { Index(table.end) }

    /// The key and value of the record at `index`.
    public subscript(index: Index) -> (key: [UInt8], value: Value) {
        let record = table[(index.page, index.offset)]
        return (record.key, value(of: record))
    }

    public func index(after index: Index) -> Index {
        Index(table.location(after: (index.page, index.offset)))
    }

    public func index(before index: Index) -> Index {
        guard index.offset == 0 else { return Index((index.page, index.offset - 1)) }
        return Index((index.page - 1, table.pages[index.page - 1].count - 1))
    }
}
