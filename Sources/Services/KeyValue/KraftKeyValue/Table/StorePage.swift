/// Up to 128 records of a `RecordTable`. A page is the unit that a write copies while a snapshot
/// shares the table's memory.
///
/// Small records share one allocation, `arena`, so they have no allocator overhead and their memory
/// is freed in large pieces. Each large record has its own allocation, which a copy of the page
/// shares.
struct StorePage: Sendable {
    private struct Entry {
        var head = StoreRecord.Head.free
        /// Where a small record is in `arena`.
        var start: UInt32 = 0
        var byteCount: UInt32 = 0

        var isLarge: Bool { byteCount > StorePage.smallLimitBytes }
    }

    static let recordLimit = 128
    static let smallLimitBytes = 256

    private var entries: [Entry] = []
    private var arena: [UInt8] = []
    /// How much of the arena belongs to no record.
    private var unusedBytes = 0
    /// The bytes of the large records, by offset. Empty until there is a large record.
    private var large: [[UInt8]] = []

    /// The number of records, including free ones.
    var count: Int { entries.count }

    /// - `recordSizeBytes`: makes room for a full page of such records. The first page of a table
    ///   grows with its records instead, because there may be thousands of small tables.
    init(recordSizeBytes: Int? = nil) {
        guard let recordSizeBytes else { return }
        entries.reserveCapacity(StorePage.recordLimit)
        guard recordSizeBytes <= StorePage.smallLimitBytes else { return }
        arena.reserveCapacity(StorePage.recordLimit * recordSizeBytes)
    }

    func head(at offset: Int) -> StoreRecord.Head { entries[offset].head }

    @inline(__always)
    func withRecord<Result>(at offset: Int, _ body: (StoreRecord) -> Result) -> Result {
        let entry = entries[offset]
        if entry.isLarge {
            return large[offset].withUnsafeBytes { body(StoreRecord(bytes: $0, head: entry.head)) }
        }
        return arena.withUnsafeBytes { arena in
            let bytes = arena[Int(entry.start)..<Int(entry.start + entry.byteCount)]
            return body(
                StoreRecord(bytes: UnsafeRawBufferPointer(rebasing: bytes), head: entry.head))
        }
    }

    // MARK: Changing

    /// Adds a free record.
    mutating func extend() { entries.append(Entry()) }

    mutating func setHead(_ head: StoreRecord.Head, at offset: Int) { entries[offset].head = head }

    /// Writes a record. A record that is already at `offset` must have the same key. The bytes must
    /// not be this page's.
    mutating func write(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ head: StoreRecord.Head,
        at offset: Int
    ) {
        let (old, size) = (entries[offset], key.count + value.count)
        if old.byteCount == size {
            func overwrite(_ bytes: UnsafeMutableRawBufferPointer, from start: Int) {
                UnsafeMutableRawBufferPointer(rebasing: bytes[(start + key.count)..<(start + size)])
                    .copyMemory(from: value)
            }
            if old.isLarge {
                large[offset].withUnsafeMutableBytes { overwrite($0, from: 0) }
            } else {
                arena.withUnsafeMutableBytes { overwrite($0, from: Int(old.start)) }
            }
            entries[offset].head = head
            return
        }
        if old.byteCount > 0 { free(at: offset) }
        guard size <= StorePage.smallLimitBytes else {
            var bytes: [UInt8] = []
            bytes.reserveCapacity(size)
            bytes.append(contentsOf: key)
            bytes.append(contentsOf: value)
            return store(large: bytes, head, at: offset)
        }
        if arena.count + size > arena.capacity { repack(adding: size) }
        entries[offset] = Entry(head: head, start: UInt32(arena.count), byteCount: UInt32(size))
        arena.append(contentsOf: key)
        arena.append(contentsOf: value)
    }

    /// Copies a record of another page to the free slot at `offset`.
    mutating func adopt(from page: StorePage, at source: Int, to offset: Int) {
        guard !page.entries[source].isLarge else {
            return store(large: page.large[source], page.entries[source].head, at: offset)
        }
        page.withRecord(at: source) { write($0.key, $0.value, $0.head, at: offset) }
    }

    mutating func append(_ value: UnsafeRawBufferPointer, _ head: StoreRecord.Head, at offset: Int)
    {
        guard entries[offset].isLarge else {
            let whole = withRecord(at: offset) { [UInt8]($0.bytes) + value }
            return whole.withUnsafeBytes { bytes in
                let record = StoreRecord(bytes: bytes, head: head)
                write(record.key, record.value, head, at: offset)
            }
        }
        large[offset].append(contentsOf: value)
        entries[offset] = Entry(head: head, byteCount: UInt32(large[offset].count))
    }

    /// - `repacks`: if false, call `repackIfSparse` after the last record that is freed.
    mutating func free(at offset: Int, repacks: Bool = true) {
        let old = entries[offset]
        entries[offset] = Entry()
        if old.isLarge { large[offset] = [] } else { unusedBytes += Int(old.byteCount) }
        if repacks { repackIfSparse() }
    }

    mutating func repackIfSparse() {
        if unusedBytes > max(StorePage.smallLimitBytes, arena.count / 4) { repack(adding: 0) }
    }

    private mutating func store(large bytes: [UInt8], _ head: StoreRecord.Head, at offset: Int) {
        if large.count <= offset { large += repeatElement([], count: entries.count - large.count) }
        large[offset] = bytes
        entries[offset] = Entry(head: head, byteCount: UInt32(bytes.count))
    }

    /// Moves the small records into a fresh arena without gaps. It has room for `byteCount` more
    /// bytes, and some to spare.
    private mutating func repack(adding byteCount: Int) {
        let needed = arena.count - unusedBytes + byteCount
        let expected = min(needed, needed / entries.count * (StorePage.recordLimit - entries.count))
        var packed: [UInt8] = []
        packed.reserveCapacity(needed + max(expected, needed / 8))
        arena.withUnsafeBytes { old in
            for offset in entries.indices where !entries[offset].isLarge {
                let (start, count) = (Int(entries[offset].start), Int(entries[offset].byteCount))
                entries[offset].start = UInt32(count == 0 ? 0 : packed.count)
                packed.append(
                    contentsOf: UnsafeRawBufferPointer(rebasing: old[start..<start + count]))
            }
        }
        (arena, unusedBytes) = (packed, 0)
    }
}
