import KraftRouting

/// All of `Records` that doesn't depend on the type of the values: the tree, and those who observe it.
/// It is copied on write. It is an object so that a `RecordUndoLog` gets the tree before a command
/// replaces its records as a whole, or goes on with a copy.
///
/// `@unchecked Sendable`: only its sole owner changes it. It has observers only while a batch is
/// applied.
@usableFromInline
final class RecordStorage: @unchecked Sendable {
    static let empty = RecordStorage(RecordTree())
    /// A longer encoding isn't kept for the next write.
    static var keptBytes: Int { 2_048 }

    // Exclusivity is unchecked, because accesses can't overlap and each write makes several.
    /// Observers learn nothing of direct accesses.
    @exclusivity(unchecked) var tree: RecordTree
    /// None of their keys is in the tree.
    @exclusivity(unchecked) var unreadable = UnreadableRecords()
    /// The last key that each of the latest batches has changed, the oldest first. Fingerprints sample
    /// these records. They are no part of the state.
    @exclusivity(unchecked) var recentKeys: [[UInt8]] = []
    /// Set while a command of a transaction is applied. Copies inherit it.
    @exclusivity(unchecked) var watch: RecordWatch?
    /// The watch of the last such command, which the next may use again.
    @exclusivity(unchecked) var spareWatch: RecordWatch?
    /// Set while log entries are applied. Copies inherit it.
    @exclusivity(unchecked) var tracker: RecordTracker?
    /// Only the log sets this.
    @exclusivity(unchecked) var undoLog: RecordUndoLog?
    /// Whether these records are a group's state, and no constant or scratch table of the program.
    /// Only then do they tell the thread's `FootprintRecorder` of accesses. Copies inherit it.
    @exclusivity(unchecked) var isWatched: Bool = false
    @exclusivity(unchecked) private var encoded = ByteWriter()
    /// Whether commands have run without `ObjectLoans`, so that an object may have changed since its
    /// record was hashed. Copies and parts inherit it.
    @exclusivity(unchecked) var mayHaveStaleHashes: Bool = false
    /// The calls of `applyInPartition`. Copies inherit it.
    var testCount: UInt64 = 0

    init(_ tree: consuming RecordTree, unreadable: UnreadableRecords = UnreadableRecords()) {
        self.tree = tree
        self.unreadable = unreadable
    }

    deinit { undoLog?.keep(tree.copy()) }

    /// Must come before each change.
    @inlinable @inline(__always)
    static func makeUnique(_ storage: inout RecordStorage) {
        if !isKnownUniquelyReferenced(&storage) { storage = storage.copyForWriting() }
    }

    @usableFromInline
    func copyForWriting() -> RecordStorage {
        undoLog?.detach()
        let copy = RecordStorage(tree.copy(), unreadable: unreadable)
        copy.recentKeys = recentKeys
        (copy.watch, copy.tracker) = (watch, tracker)
        copy.isWatched = isWatched
        copy.mayHaveStaleHashes = mayHaveStaleHashes
        copy.testCount = testCount
        return copy
    }

    @inline(__always)
    var recorder: UnsafeMutablePointer<FootprintRecorder>? {
        isWatched ? FootprintRecorder.current : nil
    }

    /// Tells the observers of an access that depends on all records in a range.
    func willWalk(_ range: @autoclosure () -> KeyInterval) {
        watch?.see(nil)
        recorder?.pointee.note(range())
    }

    /// Like `willWalk`, for a walk that can keep to the call's partition. Returns the keys to walk.
    func keys(toWalkIn range: KeyInterval) -> KeyInterval {
        watch?.see(nil)
        return recorder?.pointee.noteWalk(of: range) ?? range
    }

    @usableFromInline
    func mayBeDue(at time: GroupTime) -> Bool { tree.quietUntil <= time }

    func describeMemory(in set: inout WorkingSet) {
        set.add(storageOf: self, byteCount: 192)
        set.add(storageOf: encoded)
        if tree.sum.count > 0 {
            set.add(storageOf: tree.page(at: .start, height: tree.height), byteCount: 256)
        }
    }

    // MARK: Single records

    /// Where a key is or would be, and its value. The pointer is valid until the storage changes.
    @usableFromInline
    typealias Match = (location: RecordLocation, value: UnsafeRawPointer?)

    /// Finds a key that is going to be overwritten or deleted.
    @usableFromInline
    func find(_ key: UnsafeRawBufferPointer) -> Match {
        let (location, record, _): (RecordLocation, StoredRecord?, Bool) = search(key)
        return (location, record?.value)
    }

    /// Like `find`, with the value that the program gets.
    @usableFromInline
    func read(_ key: UnsafeRawBufferPointer) -> (match: Match, value: UnsafeRawPointer?) {
        let (location, record, isSeen): (RecordLocation, StoredRecord?, Bool) = search(key)
        guard isSeen else { return ((location, record?.value), nil) }
        guard let record else {
            if !unreadable.isEmpty, unreadable[Array(key)] != nil { noteUnreadable(Array(key)) }
            return ((location, nil), nil)
        }
        willRead(KeyInterval(key: Array(key)))
        return ((location, record.value), record.summary.hasObjects ? lend(record) : record.value)
    }

    /// A call doesn't see the records of other partitions.
    @inline(__always)
    private func search(_ key: UnsafeRawBufferPointer) -> (
        RecordLocation, StoredRecord?, isSeen: Bool
    ) {
        watch?.see(key)
        let (location, record): (RecordLocation, StoredRecord?) = tree.search(key)
        let isSeen: Bool =
            recorder?.pointee.noteLookup(of: key, record == nil ? .named : .found) ?? true
        return (location, record, isSeen)
    }

    /// Stores a copy of a value.
    ///
    /// - Parameter match: What `find` has returned for the key.
    @usableFromInline
    func put(
        _ value: UnsafeRawPointer, _ type: PageValues.Type, for key: UnsafeRawBufferPointer,
        _ match: Match
    ) {
        if type.isOwnEncoding {
            return put(
                StoredRecord(key: key, word: value, type: type), at: match,
                encoded: .init(start: value, count: 8))
        }
        let new = StoredRecord(key: key, value: value, type: type, encoded: &encoded)
        if new.summary.hasObjects { loans?.add(new, origin: new.summary.digest) }
        encoded.bytes.withUnsafeBytes { put(new, at: match, encoded: $0) }
        if encoded.count > RecordStorage.keptBytes { encoded = ByteWriter() }
    }

    private func put(_ new: StoredRecord, at match: Match, encoded: UnsafeRawBufferPointer? = nil) {
        let old: StoredRecord? = match.value == nil ? nil : tree[match.location]
        willWrite(old: old, new: new, encoded: encoded)
        guard old == nil else { return tree.replace(at: match.location, with: new) }
        if !unreadable.isEmpty { dropUnreadable(new.key) }
        tree.insert(new, at: match.location)
    }

    @usableFromInline
    func remove(_ key: UnsafeRawBufferPointer) {
        let match: Match = find(key)
        if !unreadable.isEmpty { dropUnreadable(key) }
        guard match.value != nil else { return }
        willWrite(old: tree[match.location], new: nil)
        tree.remove(at: match.location)
    }

    /// Tells the observers of a write.
    @inline(__always)
    func willWrite(old: StoredRecord?, new: StoredRecord?, encoded: UnsafeRawBufferPointer? = nil) {
        guard let record = old ?? new else { return }
        // Neither call can release its observer, so their references needn't be counted.
        tracker.map(Unmanaged.passUnretained)?._withUnsafeGuaranteedRef {
            $0.wrote(record.key, old: old?.summary, new: new?.summary, encoded: encoded)
        }
        undoLog.map(Unmanaged.passUnretained)?._withUnsafeGuaranteedRef {
            $0.wrote(record, isAdded: old == nil)
        }
    }

    // MARK: Parts

    private var isObserved: Bool { tracker != nil || undoLog != nil }

    func split(off part: KeyPart) -> RecordStorage {
        willWalk(.all)
        return noteRemoval(of: tree.split(off: part)) { key in key.withUnsafeBytes(part.contains) }
    }

    func split(off keys: [[UInt8]]) -> RecordStorage {
        var other = RecordTree()
        for key in keys {
            if let recorder { key.withUnsafeBytes { recorder.pointee.note($0) } }
            guard case (let location, let record?) = key.withUnsafeBytes({ tree.search($0) })
            else { continue }
            other.put(record)
            tree.remove(at: location)
        }
        return noteRemoval(of: other, isRemoved: keys.contains)
    }

    private func noteRemoval(of removed: consuming RecordTree, isRemoved: ([UInt8]) -> Bool)
        -> RecordStorage
    {
        watch?.see(nil)
        if isObserved { removed.visitAll { willWrite(old: $0, new: nil) } }
        let part = RecordStorage(removed, unreadable: unreadable.split(where: isRemoved))
        part.mayHaveStaleHashes = mayHaveStaleHashes
        return part
    }

    func absorb(_ other: RecordStorage) {
        absorb(other.tree)
        for record in other.unreadable.all { putUnreadable(record) }
    }

    private func absorb(_ other: borrowing RecordTree) {
        watch?.see(nil)
        // A few records are put one by one anyway, which finds the old ones in the same search.
        guard other.height > 0, recorder == nil else {
            return other.visitAll { put($0, at: find($0.key)) }
        }
        if isObserved { other.visitAll { willWrite(old: tree.search($0.key).record, new: $0) } }
        _ = unreadable.split { other[$0] != nil }
        tree.absorb(other)
    }
}
