import KraftRouting

/// A key of `Records`: a string, which stands for its UTF-8, or bytes.
public protocol RecordKey {
    /// Records are ordered by these bytes, from left to right, with a prefix before any longer key.
    var keyBytes: [UInt8] { get }
}

extension String: RecordKey {
    public var keyBytes: [UInt8] { withKeyBytes { Array($0) } }
}

extension [UInt8]: RecordKey {
    public var keyBytes: [UInt8] { self }
}

extension RecordKey {
    /// Lends `keyBytes`. For a string, that needs no array.
    @inlinable @inline(__always)
    package func withKeyBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        guard Self.self == String.self else { return keyBytes.withUnsafeBytes(body) }
        // The type is checked above. `as?` would be slow where this code isn't specialized.
        var text: String = unsafeBitCast(self, to: String.self)
        return text.withUTF8 { body(UnsafeRawBufferPointer($0)) }
    }
}

/// Values by key, in the order of the keys' bytes: the state of a `RecordStateMachine`.
///
/// Reading or writing a record takes logarithmic time. A write also encodes the value, to keep the
/// digest and the size up to date. A command gets a copy of a value that has objects, which
/// costs a decoding. A copy of all records costs nothing. They are stored in a tree of pages with
/// up to 64 records, and each page that a copy shares is copied when it is first written.
///
/// If the machine declares a `PartitionKey`, a call with a key sees only the records of that partition.
///
/// ```swift
/// var stock = Records<Int>()
/// stock["fruit/apple", default: 0] += 3
/// stock["fruit/pear"] = 2
/// stock["tool/saw"] = nil
/// let fruit = stock[prefix: "fruit/"].reduce(0) { $0 + $1.value }
/// ```
public struct Records<Value: BinaryCodable>: Sendable {
    /// Its values are of type `Value`, which makes the casts of raw pointers below safe.
    @usableFromInline var storage: RecordStorage

    /// Set while a command of a transaction is applied.
    @usableFromInline var watch: RecordWatch? {
        get { storage.watch }
        set {
            RecordStorage.makeUnique(&storage)
            storage.watch = newValue
        }
    }

    /// The tree, for any operation that may depend on all records. The access is reported to
    /// the observers.
    var table: RecordTree {
        _read {
            storage.willWalk(.all)
            yield storage.tree
        }
        _modify {
            storage.willWalk(.all)
            RecordStorage.makeUnique(&storage)
            yield &storage.tree
        }
    }

    private var sum: RecordSum {
        storage.watch?.see(nil)
        storage.willReadAll()
        guard let seen = storage.recorder?.pointee.noteCount() else { return storage.tree.sum }
        var sum = RecordSum()
        storage.tree.visit(from: storage.tree.location(of: seen.start)) { record in
            guard seen.contains(record.key) else { return false }
            sum += RecordSum(record.summary)
            return true
        }
        return sum
    }

    init(_ storage: RecordStorage) { self.storage = storage }

    /// Creates an empty collection of records.
    public init() { storage = .empty }

    /// The number of records, and the total size of their keys and encoded values.
    public var size: StateSize {
        let unreadable: [UnreadableRecords.Record] = storage.unreadable.all.filter {
            storage.recorder?.pointee.partition?.contains($0.key) != false
        }
        return StateSize(
            keyCount: count + unreadable.count,
            byteCount: unreadable.reduce(sum.byteCount) { $0 + $1.key.count + $1.bytes.count })
    }

    /// A hash of all keys and values. It is equal for equal records, whatever their history.
    public var digest: UInt64 { sum.digest }

    /// The value of a key. Assign nil to remove the record.
    @inlinable
    public subscript(key: some RecordKey) -> Value? {
        get { find(key).value }
        set {
            RecordStorage.makeUnique(&storage)
            guard let newValue else { return key.withKeyBytes { storage.remove($0) } }
            put(newValue, key, nil)
        }
    }

    /// The value of a key, or `fallback` if it has none. Only a write adds the record.
    @inlinable
    public subscript(key: some RecordKey, default fallback: @autoclosure () -> Value) -> Value {
        get { self[key] ?? fallback() }
        set { self[key] = .some(newValue) }
        // Changing a value in place takes one search, not one to read it and one to write it.
        @inline(__always) _modify {
            RecordStorage.makeUnique(&storage)
            let (match, value): (RecordStorage.Match, Value?) = find(key)
            var changed: Value = value ?? fallback()
            defer { put(changed, key, match) }
            yield &changed
        }
    }

    /// Removes a record, and returns its value. Returns nil if the key has no record.
    // Disfavored, because programs may have defined this method themselves.
    @inlinable @discardableResult @_disfavoredOverload
    public mutating func removeValue(forKey key: some RecordKey) -> Value? {
        guard let value = self[key] else { return .none }
        self[key] = .none
        return .some(value)
    }

    @inlinable
    func find(_ key: some RecordKey) -> (match: RecordStorage.Match, value: Value?) {
        defer { extendLifetime(storage) }
        let (match, value): (RecordStorage.Match, UnsafeRawPointer?) = key.withKeyBytes {
            storage.read($0)
        }
        guard let value else { return (match, nil) }
        return (match, .some(value.assumingMemoryBound(to: Value.self).pointee))
    }

    /// The storage must be unique.
    @inlinable
    func put(_ value: Value, _ key: some RecordKey, _ match: RecordStorage.Match?) {
        key.withKeyBytes { key in
            withUnsafePointer(to: value) {
                storage.put($0, RecordValues<Value>.self, for: key, match ?? storage.find(key))
            }
        }
    }

    func value(of record: StoredRecord) -> Value {
        defer { extendLifetime(storage) }
        let lent: UnsafeRawPointer? = record.summary.hasObjects ? storage.lend(record) : nil
        return (lent ?? record.value).assumingMemoryBound(to: Value.self).pointee
    }

    // MARK: Ranges

    /// The records whose keys begin with these bytes.
    ///
    /// Like every slice, it is a copy. Collect what you need from it before you change records.
    public subscript(prefix prefix: some RecordKey) -> Slice<Records> {
        slice(KeyInterval(prefix: prefix.keyBytes))
    }

    /// The records whose keys are `start` or later.
    public subscript(from start: some RecordKey) -> Slice<Records> {
        slice(KeyInterval(start: start.keyBytes, end: nil))
    }

    /// The records from `start` (inclusive) to `end` (exclusive). Empty unless `end` is after
    /// `start`.
    public subscript(from start: some RecordKey, before end: some RecordKey) -> Slice<Records> {
        slice(KeyInterval(start: start.keyBytes, end: end.keyBytes))
    }

    private func slice(_ asked: KeyInterval) -> Slice<Records> {
        let range: KeyInterval = storage.keys(toWalkIn: asked)
        if asked.end != nil, let key = storage.unreadable.firstKey(in: range) {
            storage.noteUnreadable(key)
        }
        storage.willRead(range)
        let start: RecordLocation = storage.tree.location(of: range.start)
        let end: RecordLocation =
            range.end.map { storage.tree.location(of: $0) } ?? storage.tree.end
        let walk: UInt8? = storage.recorder?.pointee.beginWalk(of: range)
        let lower = Index(start, from: walk.map { RangeWalks.Origin(walk: $0, isEnd: false) })
        let upper = Index(
            end.path < start.path ? start : end,
            from: walk.map { RangeWalks.Origin(walk: $0, isEnd: true) })
        return Slice(base: self, bounds: lower..<upper)
    }

    // MARK: Parts

    /// Takes out the records whose keys are in `part`. A key range moves as whole pages. If keys
    /// are routed by their hashes, all keys are scanned.
    public mutating func split(off part: KeyPart) -> Records {
        RecordStorage.makeUnique(&storage)
        return Records(storage.split(off: part))
    }

    /// Takes out the records of these keys, and looks at no others.
    public mutating func split(off keys: [[UInt8]]) -> Records {
        guard !keys.isEmpty else { return Records() }
        RecordStorage.makeUnique(&storage)
        return Records(storage.split(off: keys))
    }

    /// Adds other records. They replace existing records with the same keys.
    public mutating func absorb(_ other: Records) {
        RecordStorage.makeUnique(&storage)
        other.storage.willWalk(.all)
        storage.absorb(other.storage)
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
        let location: RecordLocation
        let origin: RangeWalks.Origin?

        init(_ location: RecordLocation, from origin: RangeWalks.Origin? = nil) {
            self.location = location
            self.origin = origin
        }

        public static func == (a: Index, b: Index) -> Bool {
            a.noteComparison(with: b, tellsEquality: true)
            return a.location == b.location
        }

        public static func < (a: Index, b: Index) -> Bool {
            a.noteComparison(with: b, tellsEquality: a.origin?.isEnd == false)
            return a.location.path < b.location.path
        }

        private func noteComparison(with other: Index, tellsEquality: Bool) {
            guard origin != other.origin else { return }
            RangeWalks.noteComparison(
                (location, origin), (other.location, other.origin), tellsEquality: tellsEquality)
        }
    }

    /// The number of records. A call in a partition counts those of its partition, one by one.
    public var count: Int { sum.count }
    public var startIndex: Index {
        storage.willReadAll()
        guard let seen = storage.recorder?.pointee.noteCount() else { return Index(.start) }
        return Index(storage.tree.location(of: seen.start))
    }
    public var endIndex: Index {
        storage.watch?.see(nil)
        storage.willReadAll()
        guard let end = storage.recorder?.pointee.noteCount()?.end else {
            return Index(storage.tree.end)
        }
        return Index(storage.tree.location(of: end))
    }

    /// The key and value of the record at `index`.
    public subscript(index: Index) -> (key: [UInt8], value: Value) {
        let record = storage.tree[index.location]
        storage.watch?.see(nil)
        storage.recorder?.pointee.noteVisit(to: record.key)
        if let origin = index.origin {
            storage.recorder?.pointee.footprint?.walks.noteVisit(to: record.key, from: origin)
        }
        return (Array(record.key), value(of: record))
    }

    public func index(after index: Index) -> Index {
        storage.watch?.see(nil)
        return Index(storage.tree.location(after: index.location), from: index.origin)
    }

    public func index(before index: Index) -> Index {
        storage.watch?.see(nil)
        return Index(storage.tree.location(before: index.location), from: index.origin)
    }
}
