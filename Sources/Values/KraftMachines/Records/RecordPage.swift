import CKraftXXHash

/// A run of records in one allocation: a header, then all entries, summaries, values and keys. It is
/// the unit that a write copies while a copy of the records shares it.
///
/// A page is an unsafe pointer whose references are counted by hand, because the compiler would count
/// atomically at each level of each search. Whoever creates or retains a page must release it. Only
/// such an owner may call mutating methods. They never write to a shared page, but replace it by a
/// copy. Any number of threads may read and search a page at once.
struct RecordPage: Equatable {
    /// The most records in a page of a tree.
    static var limit: Int { 64 }

    private struct Header {
        let memory: Unmanaged<Memory>
        let type: PageValues.Type
        var deadlineBound: GroupTime = .zero
        /// Nil, or one element for each record.
        var earlier: [EarlierValue?]?
        /// `sum.count <= capacity`.
        var sum = RecordSum()
        /// Even, so that the values are aligned.
        let capacity: UInt32
        let keyCapacity: UInt32
        let stride: UInt32
        let height: UInt16
        /// See `PageValues.isWord`.
        let hasWords: Bool
        /// All keys begin with this many equal bytes.
        var sharedCount: UInt32 = 0
    }

    private struct Entry {
        /// See `head(of:)`. A search reads a key only if the heads are equal.
        var head: UInt32
        var keyEnd: UInt32
    }

    /// The elements have the largest alignment that a value can have.
    private final class Memory: ManagedBuffer<Void, SIMD16<UInt8>> {
        deinit {
            withUnsafeMutablePointerToElements {
                let page = RecordPage(at: UnsafeMutableRawPointer($0))
                page.type.destroy(page.count, at: page.value(0))
                page.header.deinitialize(count: 1)
            }
        }
    }

    private let base: UnsafeMutableRawPointer

    private init(at base: UnsafeMutableRawPointer) { self.base = base }

    init(of type: PageValues.Type, height: Int = 0, capacity: Int, keyCapacity: Int) {
        let (capacity, stride): (Int, Int) = (capacity + capacity % 2, type.stride)
        let keyStart: Int = Self.headerBytes + capacity * (Self.overheadBytes + stride)
        let units: Int = (keyStart + keyCapacity + 15) / 16
        // The cast is safe, because `create` makes an instance of the class on which it is called.
        let memory: Memory = unsafeDowncast(
            Memory.create(minimumCapacity: units) { _ in }, to: Memory.self)
        base = memory.withUnsafeMutablePointerToElements { UnsafeMutableRawPointer($0) }
        base.initializeMemory(
            as: Header.self,
            to: Header(
                memory: .passRetained(memory), type: type, capacity: UInt32(capacity),
                keyCapacity: UInt32(units * 16 - keyStart), stride: UInt32(stride),
                height: UInt16(height), hasWords: type.isWord))
        (base + Self.headerBytes).bindMemory(to: Entry.self, capacity: capacity)
        UnsafeMutableRawPointer(entries + capacity)
            .bindMemory(to: RecordSummary.self, capacity: capacity)
    }

    func retained() -> RecordPage {
        _ = header.pointee.memory.retain()
        return self
    }

    func release() {
        let memory: Unmanaged<Memory> = header.pointee.memory
        memory.release()
    }

    /// `Unmanaged` has no such check, but it has the layout of a reference.
    @inline(never)
    private var isUnique: Bool {
        var memory: Unmanaged<Memory> = header.pointee.memory
        return withUnsafeMutablePointer(to: &memory) {
            $0.withMemoryRebound(to: Memory.self, capacity: 1) {
                isKnownUniquelyReferenced(&$0.pointee)
            }
        }
    }

    // MARK: Layout

    private static var headerBytes: Int { (MemoryLayout<Header>.size + 15) & ~15 }
    private static var overheadBytes: Int {
        MemoryLayout<Entry>.stride + MemoryLayout<RecordSummary>.stride
    }

    private var header: UnsafeMutablePointer<Header> { base.assumingMemoryBound(to: Header.self) }
    private var capacity: Int { Int(header.pointee.capacity) }
    private var entries: UnsafeMutablePointer<Entry> {
        (base + Self.headerBytes).assumingMemoryBound(to: Entry.self)
    }
    private var summaries: UnsafeMutablePointer<RecordSummary> {
        UnsafeMutableRawPointer(entries + capacity).assumingMemoryBound(to: RecordSummary.self)
    }
    private func value(_ index: Int) -> UnsafeMutableRawPointer {
        UnsafeMutableRawPointer(summaries + capacity) + index &* Int(header.pointee.stride)
    }
    private var keys: UnsafeMutableRawPointer { value(capacity) }
    private func keyStart(_ index: Int) -> Int { index == 0 ? 0 : Int(entries[index &- 1].keyEnd) }

    // MARK: Reading

    var type: PageValues.Type { header.pointee.type }
    var sum: RecordSum { header.pointee.sum }
    var count: Int { header.pointee.sum.count }
    /// 0 for a leaf.
    var height: Int { Int(header.pointee.height) }
    /// No record in or below the page is due earlier. The tree keeps it true, and sets it only in unique pages.
    var deadlineBound: GroupTime {
        get { header.pointee.deadlineBound }
        nonmutating set { header.pointee.deadlineBound = newValue }
    }
    var keySizeBytes: Int { keyStart(count) }
    var lastKey: UnsafeRawBufferPointer { key(count - 1) }

    @inline(__always)
    private func check(_ index: Int) {
        precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "no record has this index")
    }

    @inline(__always)
    func key(_ index: Int) -> UnsafeRawBufferPointer {
        check(index)
        let start: Int = keyStart(index)
        return UnsafeRawBufferPointer(
            start: keys + start, count: Int(entries[index].keyEnd) &- start)
    }

    @inline(__always)
    subscript(index: Int) -> StoredRecord {
        StoredRecord(
            key: key(index), value: value(index), type: type, summary: summaries[index],
            earlier: header.pointee.earlier?[index].map { .passUnretained($0) })
    }

    /// Only for an inner page.
    func child(_ index: Int) -> RecordPage {
        check(index)
        return value(index).load(as: RecordPage.self)
    }

    // MARK: Searching

    /// The four bytes after the shared ones as a big-endian number, with zeros for missing ones. Keys
    /// whose heads differ are in the order of their heads.
    @inline(__always)
    private func head(of key: UnsafeRawBufferPointer) -> UInt32 {
        let start = Int(header.pointee.sharedCount)
        guard key.count >= 4 else {
            return (start..<start + 4).reduce(0) {
                $0 << 8 | ($1 < key.count ? UInt32(key[$1]) : 0)
            }
        }
        let loaded: Int = min(start, key.count - 4)
        let word: UInt32 = key.loadUnaligned(fromByteOffset: loaded, as: UInt32.self).bigEndian
        return UInt32(truncatingIfNeeded: UInt64(word) &<< (8 &* (start &- loaded)))
    }

    @inline(__always)
    private func hasSharedBytes(_ key: UnsafeRawBufferPointer) -> Bool {
        let count = Int(header.pointee.sharedCount)
        return key.count >= count
            && isSame(.init(start: key.baseAddress, count: count), .init(start: keys, count: count))
    }

    /// Begins to load the reference count, the header and the entries, so that their cache misses overlap.
    @inline(__always)
    func prefetch() {
        let end: Int = Self.headerBytes + Self.limit * MemoryLayout<Entry>.stride
        for line in 0...end / 64 { kraft_prefetch(base + (64 * line - 8)) }
    }

    @inline(__always)
    private func firstIndex(withHeadFrom head: UInt32) -> Int {
        // 1 or 0, without a branch that the processor couldn't predict.
        func isBelow(_ index: Int) -> Int {
            Int(truncatingIfNeeded: (UInt64(entries[index].head) &- UInt64(head)) >> 63)
        }
        // One head of each cache line comes first. These loads don't wait for one another.
        var lines: Int = 0
        for line in 0..<count >> 3 { lines &+= isBelow(line << 3 | 7) }
        var low: Int = lines << 3
        kraft_prefetch(value(low))
        var passed: Int = 0
        for step in 0..<7 { passed &+= isBelow(min(low &+ step, count &- 1)) }
        low = min(low &+ passed, count)
        kraft_prefetch(value(low))
        if height == 0 { kraft_prefetch(summaries + low) }
        kraft_prefetch(keys + keyStart(low))
        return low
    }

    /// Where a key is, or where it would be inserted. The page must be sorted, and not empty.
    @inline(__always)
    func search(_ key: UnsafeRawBufferPointer) -> (index: Int, isFound: Bool) {
        // The shared bytes are compared afterwards, so that their cache miss overlaps with the record's.
        kraft_prefetch(keys)
        let head: UInt32 = head(of: key)
        var low: Int = firstIndex(withHeadFrom: head)
        guard hasSharedBytes(key) else { return (precedes(key, self.key(0)) ? 0 : count, false) }
        guard low < count, entries[low].head == head else { return (low, false) }
        // Usually only one key has this head.
        var (middle, high): (Int, Int) = (low, count)
        while low < high {
            let hasHead: Bool = entries[middle].head == head
            if hasHead, isSame(self.key(middle), key) { return (middle, true) }
            if hasHead, precedes(self.key(middle), key) { low = middle &+ 1 } else { high = middle }
            middle = (low &+ high) >> 1
        }
        return (low, false)
    }

    /// Prepares a sorted page for `search`, after `append`.
    mutating func reindex() {
        makeUnique()
        let (first, last): (UnsafeRawBufferPointer, UnsafeRawBufferPointer) = (key(0), lastKey)
        let limit: Int = min(first.count, last.count)
        header.pointee.sharedCount = UInt32((0..<limit).first { first[$0] != last[$0] } ?? limit)
        for index in 0..<count { entries[index].head = head(of: key(index)) }
    }

    // MARK: Writing

    // A record that is passed in must not be a view into this page, unless the page is shared.

    mutating func insert(_ record: StoredRecord, at index: Int) {
        precondition(index >= 0 && index <= count, "no record has this index")
        let keepsHeads: Bool = count > 0 && hasSharedBytes(record.key)
        reserve(1, keyBytes: record.key.count)
        shift(from: index, by: 1, keyBytes: record.key.count)
        initialize(index, to: record)
        if keepsHeads { entries[index].head = head(of: record.key) } else { reindex() }
    }

    /// Adds a record with any key. The page can't be searched until `reindex`.
    mutating func append(_ record: StoredRecord) {
        reserve(1, keyBytes: record.key.count)
        initialize(count, to: record)
    }

    mutating func remove(at index: Int) {
        let keyBytes: Int = key(index).count
        makeUnique()
        let removed = RecordSum(summaries[index])
        type.destroy(1, at: value(index))
        shift(from: index + 1, by: -1, keyBytes: -keyBytes)
        header.pointee.earlier?.remove(at: index)
        header.pointee.sum -= removed
    }

    mutating func removeAll() {
        makeUnique()
        if !header.pointee.hasWords { type.destroy(count, at: value(0)) }
        header.pointee.sum = RecordSum()
        if header.pointee.earlier != nil { header.pointee.earlier = nil }
    }

    /// Lends an inner page's reference to a child.
    @inline(__always)
    mutating func withChild<Result>(_ index: Int, _ body: (inout RecordPage) -> Result) -> Result {
        makeUnique()
        var child: RecordPage = child(index)
        defer { value(index).storeBytes(of: child, as: RecordPage.self) }
        return body(&child)
    }

    /// Takes out the records from this index on. Both pages must get some. The caller owns the result.
    mutating func cut(at index: Int) -> RecordPage {
        check(index)
        makeUnique()
        var upper = RecordPage(
            of: type, height: height, capacity: count - index,
            keyCapacity: keySizeBytes - keyStart(index))
        upper.fill(from: self, start: index, isMoving: true)
        upper.reindex()
        reallocate(capacity: count, keyCapacity: keySizeBytes)
        reindex()
        return upper
    }

    /// Adds copies of records whose keys all come later.
    mutating func append(contentsOf upper: RecordPage) {
        reserve(upper.count, keyBytes: upper.keySizeBytes)
        for index in 0..<upper.count { append(upper[index]) }
        noteDeadline(upper.deadlineBound)
        reindex()
    }

    // MARK: Memory

    @inline(__always)
    mutating func makeUnique() {
        if !isUnique { reallocate(capacity: count, keyCapacity: keySizeBytes) }
    }

    /// Makes the page unique, with room for more. It grows by an eighth, so that little is unused.
    @inline(__always)
    private mutating func reserve(_ added: Int, keyBytes: Int) {
        let (needed, keyBytes): (Int, Int) = (count + added, keySizeBytes + keyBytes)
        if needed <= capacity, keyBytes <= header.pointee.keyCapacity, isUnique { return }
        let capacity: Int = (needed + needed / 8 + 1) & ~1
        reallocate(capacity: capacity, keyCapacity: keyBytes * capacity / needed)
    }

    private mutating func reallocate(capacity: Int, keyCapacity: Int) {
        let page = RecordPage(
            of: type, height: height, capacity: capacity, keyCapacity: keyCapacity)
        page.fill(from: self, start: 0, isMoving: isUnique)
        release()
        self = page
    }

    // The methods below need a page that is unique and has enough room.

    @inline(__always)
    func noteDeadline(_ time: GroupTime) { if time < deadlineBound { deadlineBound = time } }

    /// Makes a child unique, and returns it.
    @inline(__always)
    func uniqueChild(_ index: Int) -> RecordPage {
        var child: RecordPage = child(index)
        child.makeUnique()
        value(index).storeBytes(of: child, as: RecordPage.self)
        return child
    }

    /// Replaces a record by one with the same key, and returns the old summary.
    @inline(__always)
    func replace(at index: Int, with record: StoredRecord) -> RecordSummary {
        check(index)
        if !copyWord(of: record, to: index) { type.assign(record.value, to: value(index)) }
        header.pointee.sum -= RecordSum(summaries[index])
        header.pointee.sum += RecordSum(record.summary)
        setEarlier(record.earlier, at: index)
        return exchange(&summaries[index], with: record.summary)
    }

    /// Gives an empty page the records of `source` from `start` on.
    private func fill(from source: RecordPage, start: Int, isMoving: Bool) {
        let (count, skipped): (Int, Int) = (source.count - start, source.keyStart(start))
        entries.initialize(from: source.entries + start, count: count)
        summaries.initialize(from: source.summaries + start, count: count)
        keys.copyMemory(from: source.keys + skipped, byteCount: source.keySizeBytes - skipped)
        var sum: RecordSum = source.sum
        if start > 0 {
            for index in 0..<start { sum -= RecordSum(source.summaries[index]) }
            for index in 0..<count { entries[index].keyEnd -= UInt32(skipped) }
        }
        header.pointee.sum = sum
        deadlineBound = source.deadlineBound
        header.pointee.sharedCount = source.header.pointee.sharedCount
        header.pointee.earlier = source.header.pointee.earlier.map { Array($0[start...]) }
        guard isMoving else { return type.copy(count, from: source.value(start), to: value(0)) }
        type.move(count, from: source.value(start), to: value(0))
        source.header.pointee.earlier?.removeLast(count)
        source.header.pointee.sum -= sum
    }

    /// Moves the records from `start` on, to open or close a gap.
    private func shift(from start: Int, by distance: Int, keyBytes: Int) {
        let (moved, target, keyStart): (Int, Int, Int) = (
            count - start, start + distance, keyStart(start)
        )
        guard moved > 0 else { return }
        (keys + keyStart + keyBytes)
            .copyMemory(from: keys + keyStart, byteCount: keySizeBytes - keyStart)
        type.move(moved, from: value(start), to: value(target))
        (summaries + target).moveInitialize(from: summaries + start, count: moved)
        (entries + target).moveInitialize(from: entries + start, count: moved)
        for index in target..<target + moved {
            entries[index].keyEnd &+= UInt32(truncatingIfNeeded: keyBytes)
        }
    }

    @inline(__always)
    private func initialize(_ index: Int, to record: StoredRecord) {
        let start: Int = keyStart(index)
        UnsafeMutableRawBufferPointer(start: keys + start, count: record.key.count)
            .copyMemory(from: record.key)
        entries[index] = Entry(head: 0, keyEnd: UInt32(start + record.key.count))
        summaries[index] = record.summary
        if !copyWord(of: record, to: index) { type.copy(1, from: record.value, to: value(index)) }
        header.pointee.sum += RecordSum(record.summary)
        header.pointee.earlier?.insert(nil, at: index)
        setEarlier(record.earlier, at: index)
    }

    /// Returns false, and does nothing, unless the values are words.
    @inline(__always)
    private func copyWord(of record: StoredRecord, to index: Int) -> Bool {
        guard header.pointee.hasWords else { return false }
        value(index).copyMemory(from: record.value, byteCount: 8)
        return true
    }

    @inline(__always)
    private func setEarlier(_ value: Unmanaged<EarlierValue>?, at index: Int) {
        if value != nil, header.pointee.earlier == nil {
            header.pointee.earlier = Array(repeating: nil, count: count)
        }
        header.pointee.earlier?[index] = value?.takeUnretainedValue()
    }
}
