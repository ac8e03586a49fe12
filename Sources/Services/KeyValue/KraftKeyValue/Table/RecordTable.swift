import CKraftXXHash
import KraftMachines
import KraftRouting
import RaftCore

/// The records of a `KeyValueStore`: keys with values, versions and expiries, in an open-addressing
/// hash table. A lookup reads the key in place and allocates nothing. A write to an existing key
/// allocates only if its value changes its size.
///
/// The table uses linear probing at a load of at most 3/4. A removal closes the gap by moving later
/// records back (Knuth, The Art of Computer Programming, volume 3, section 6.4, algorithm R), so
/// there are no tombstones. Records that expire are also in a queue, ordered by time. The table is
/// a value: copies share memory until one of them changes. Records are grouped in pages, and pages
/// in chunks. While a snapshot is held, a write therefore copies one page and not the whole table.
struct RecordTable: Sendable {
    struct Hash { var rawValue: UInt64 }

    /// The location of an existing key. Valid until the table changes.
    struct Location {
        fileprivate var slot: Int
        fileprivate var record: Number
    }

    /// A record's number, counted over all pages.
    fileprivate struct Number {
        var rawValue: UInt32
        var chunk: Int { Int(rawValue) >> (2 * RecordTable.pageBits) }
        var page: Int { Int(rawValue) >> RecordTable.pageBits & RecordTable.pageMask }
        var offset: Int { Int(rawValue) & RecordTable.pageMask }
    }

    typealias Expiry = StoreRecord.Expiry

    /// 0 for an empty slot. Otherwise the low half is the record's number plus one, and the high
    /// half is 32 bits of the key's hash, whose low bits are the key's preferred slot.
    private var slots: [UInt64]
    typealias Chunk = [StorePage]
    /// All pages and chunks except the last are full. Snapshots share these, but not `slots`.
    private(set) var chunks: [Chunk] = []
    /// The number of records, including free ones.
    private(set) var recordCount = 0
    private var freeRecords: [UInt32] = []
    /// May have outdated entries, but its first entry is always current.
    private var expiries = ExpiryQueue()
    /// The same for named times, which are on another clock.
    private var namedExpiries = ExpiryQueue()
    /// For each record, how often it was used since `hand` came by, up to 3. Replicas differ in
    /// this.
    private var uses: [UInt8] = []
    /// The hand of the CLOCK algorithm: the record at which `findUnused` continues.
    private var hand: UInt32 = 0
    /// Nil unless keys are being read in order.
    private var sorted: SortedKeys?
    /// The size of both queues, including outdated entries.
    var queuedExpiryCount: Int { expiries.count + namedExpiries.count }
    let seed: UInt64
    private(set) var sums = TableSums()
    /// Set while log entries are applied. It is told of each value that is written or removed.
    var log: ChangeLog?

    var count: Int { sums.all.keyCount }
    var contentSizeBytes: Int { sums.contentSizeBytes }
    /// An estimate of the table's memory, including unused space in pages and the allocator's
    /// overhead.
    var memoryBytes: Int {
        contentSizeBytes + contentSizeBytes / 32 + 27 * recordCount + 56 * sums.largeCount
            + 8 * slots.count + 4 * freeRecords.capacity + 24 * queuedExpiryCount
    }
    /// Changes when records get other numbers. Not the same on all replicas.
    let layout: UInt32
    /// How many records have been removed, since the layout last changed.
    private(set) var removalCount: UInt32 = 0

    /// Limited by the 32 bits of a record's number. Inserting more keys traps.
    static let recordLimit = Int(UInt32.max) - 1
    /// A page has 2^pageBits records, and a chunk has as many pages. The first write to a page that
    /// a snapshot shares copies the page. If the chunk's list of pages and the list of chunks are
    /// still shared, it copies them as well. docs/decisions/0020 has the measurements.
    private static let pageBits = 7
    private static let pageMask = 1 << pageBits - 1
    private static let initialSlotCount = 16
    /// All empty tables share these.
    private static let emptySlots = [UInt64](repeating: 0, count: initialSlotCount)
    /// A table with fewer records, free ones included, is never made smaller.
    private static let smallRecordCount = 4_096

    init(seed: UInt64) { self.init(seed: seed, layout: UInt32(truncatingIfNeeded: seed)) }

    /// An empty table that replaces `old`, with the same seed.
    init(replacing old: RecordTable) {
        self.init(seed: old.seed, layout: old.layout &+ 1)
        log = old.log
    }

    private init(seed: UInt64, layout: UInt32) {
        (self.seed, self.layout) = (seed, layout)
        slots = RecordTable.emptySlots
    }

    var digest: UInt64 { sums.digest }

    func hash(of key: UnsafeRawBufferPointer) -> Hash { RecordTable.hash(of: key, seed: seed) }

    static func hash(of key: UnsafeRawBufferPointer, seed: UInt64) -> Hash {
        Hash(rawValue: XXH3_64bits_withSeed(key.baseAddress, key.count, seed))
    }

    // MARK: Looking up

    func find(_ key: UnsafeRawBufferPointer, hash: Hash) -> Location? {
        let tag = hash.rawValue >> 32
        let mask = slots.count - 1
        var slot = Int(tag) & mask
        while slots[slot] != 0 {
            if slots[slot] >> 32 == tag {
                let record = recordNumber(slots[slot])
                if hasKey(key, record) { return Location(slot: slot, record: record) }
            }
            slot = (slot + 1) & mask
        }
        return nil
    }

    func version(at location: Location) -> LogIndex { head(location.record).version }

    func expiry(at location: Location) -> Expiry { head(location.record).expiry }

    func valueCount(at location: Location) -> Int { withRecord(location.record) { $0.value.count } }

    @inline(__always)
    private func head(_ number: Number) -> StoreRecord.Head {
        chunks[number.chunk][number.page].head(at: number.offset)
    }

    @inline(__always)
    private func withRecord<R>(_ number: Number, _ body: (StoreRecord) -> R) -> R {
        chunks[number.chunk][number.page].withRecord(at: number.offset, body)
    }

    func withValue<R>(at location: Location, _ body: (UnsafeRawBufferPointer) -> R) -> R {
        withRecord(location.record) { body($0.value) }
    }

    private func hasKey(_ key: UnsafeRawBufferPointer, _ record: Number) -> Bool {
        withRecord(record) { RecordTable.areEqual($0.key, key) }
    }

    static func areEqual(_ stored: UnsafeRawBufferPointer, _ key: UnsafeRawBufferPointer) -> Bool {
        guard stored.count == key.count else { return false }
        // Compares eight bytes at a time, because keys are short and every command looks one up.
        var offset = 0
        while offset + 8 <= key.count {
            guard
                stored.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
                    == key.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            else { return false }
            offset += 8
        }
        while offset < key.count {
            guard stored[offset] == key[offset] else { return false }
            offset += 1
        }
        return true
    }

    /// Brings the records with these hashes into the processor's cache, and changes nothing else.
    ///
    /// A lookup misses the cache up to three times in a row: at the slot, the record and its bytes.
    /// Here each step is made for all keys before the next one, so that their misses overlap.
    func prefetch(_ hashes: UnsafeBufferPointer<Hash>) {
        let mask = slots.count - 1
        var loaded: UInt64 = 0
        prefetchSlots(hashes)
        withUnsafeTemporaryAllocation(of: Number.self, capacity: hashes.count) { numbers in
            var count = 0
            for hash in hashes {
                let tag = hash.rawValue >> 32
                var slot = Int(tag) & mask
                while slots[slot] != 0, slots[slot] >> 32 != tag { slot = (slot + 1) & mask }
                guard slots[slot] != 0 else { continue }
                numbers.initializeElement(at: count, to: recordNumber(slots[slot]))
                count += 1
            }
            for number in numbers[..<count] { loaded &+= head(number).version.rawValue }
            for number in numbers[..<count] {
                withRecord(number) { record in
                    // Touch up to 192 bytes. The processor prefetches the rest of a longer value.
                    let last = min(record.bytes.count, 192) - 1
                    loaded &+= UInt64(record.bytes[last / 3] ^ record.bytes[2 * last / 3])
                    loaded &+= UInt64(record.bytes[last])
                }
            }
        }
        keep(loaded)
    }

    private func prefetchSlots(_ hashes: UnsafeBufferPointer<Hash>) {
        let mask: Int = slots.count - 1
        var loaded: UInt64 = 0
        for hash in hashes { loaded &+= slots[Int(hash.rawValue >> 32) & mask] }
        keep(loaded)
    }

    private func recordNumber(_ slot: UInt64) -> Number {
        Number(rawValue: UInt32(truncatingIfNeeded: slot) - 1)
    }

    // MARK: Changing

    /// Adds a key that isn't in the table.
    mutating func insert(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, hash: Hash,
        version: LogIndex, expiry: Expiry = .never
    ) {
        let head = StoreRecord.Head(keyCount: key.count, version: version, expiry: expiry)
        insert(hash: hash, byteCount: key.count + value.count) {
            $0.write(key, value, head, at: $1)
        }
        log?.note(key, value, version: version.rawValue)
    }

    /// Adds the record of another table, if it isn't free.
    private mutating func insert(from page: StorePage, at offset: Int, hash known: Hash? = nil) {
        guard page.head(at: offset).keyCount > 0 else { return }
        let (hash, size) = page.withRecord(at: offset) {
            (known ?? self.hash(of: $0.key), $0.bytes.count)
        }
        insert(hash: hash, byteCount: size) { $0.adopt(from: page, at: offset, to: $1) }
    }

    /// - `fill`: writes the record at an offset of a page.
    @inline(__always)
    private mutating func insert(hash: Hash, byteCount: Int, _ fill: (inout StorePage, Int) -> Void)
    {
        if (count + 1) * 4 > slots.count * 3 { grow() }
        let number = freeRecords.popLast().map(Number.init) ?? addRecord(byteCount: byteCount)
        fill(&chunks[number.chunk][number.page], number.offset)
        count(number, 1)
        uses[Int(number.rawValue)] = 0
        occupy(tag: hash.rawValue >> 32, number: number)
        if sorted != nil { changeSorted { $0.insert(number.rawValue, of: $1) } }
        if head(number).expiry != .never { noteExpiry(of: number) }
    }

    /// Adds a free record.
    private mutating func addRecord(byteCount: Int) -> Number {
        precondition(recordCount < RecordTable.recordLimit, "more keys than a group can hold")
        let number = Number(rawValue: UInt32(recordCount))
        recordCount += 1
        uses.append(0)
        if number.offset == 0 {
            if number.page == 0 { chunks.append([]) }
            chunks[number.chunk].append(
                StorePage(recordSizeBytes: number.rawValue > 0 ? byteCount : nil))
        }
        chunks[number.chunk][number.page].extend()
        return number
    }

    /// Adds a record to `sums` if `sign` is 1, and subtracts it if `sign` is -1.
    @inline(__always)
    private mutating func count(_ number: Number, _ sign: Int) {
        chunks[number.chunk][number.page].withRecord(at: number.offset) { sums.count($0, sign) }
    }

    mutating func replace(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, at location: Location,
        version: LogIndex, expiry: Expiry
    ) {
        change(location, version: version, expiry: expiry) { $0.write(key, value, $1, at: $2) }
        log?.note(key, value, version: version.rawValue)
    }

    mutating func setExpiry(_ expiry: Expiry, at location: Location) {
        guard expiry != self.expiry(at: location) else { return }
        change(location, version: version(at: location), expiry: expiry) { $0.setHead($1, at: $2) }
    }

    mutating func append(_ value: UnsafeRawBufferPointer, at location: Location, version: LogIndex)
    {
        change(location, version: version, expiry: expiry(at: location)) {
            $0.append(value, $1, at: $2)
        }
        if let log { withRecord(location.record) { log.note($0.key, $0.value) } }
    }

    @inline(__always)
    private mutating func change(
        _ location: Location, version: LogIndex, expiry: Expiry,
        _ body: (inout StorePage, StoreRecord.Head, _ offset: Int) -> Void
    ) {
        let (number, old) = (location.record, head(location.record))
        count(number, -1)
        let head = StoreRecord.Head(keyCount: old.keyCount, version: version, expiry: expiry)
        body(&chunks[number.chunk][number.page], head, number.offset)
        count(number, 1)
        if version != old.version { noteUse(at: location) }
        if expiry.locking(.none) != old.expiry.locking(.none) { noteExpiry(of: number) }
    }

    mutating func remove(at location: Location) {
        vacate(location)
        releaseRoom()
    }

    mutating func removeAll(where isLeaving: (_ key: UnsafeRawBufferPointer) -> Bool) {
        removeAll(where: isLeaving) { _, _, _ in }
    }

    /// Goes page by page, so that the cache misses of a page's keys overlap, and the page is repacked only once.
    ///
    /// - `visit`: gets the records that are about to leave a page, and their hashes.
    private mutating func removeAll(
        where isLeaving: (_ key: UnsafeRawBufferPointer) -> Bool,
        _ visit: (StorePage, [Number], [Hash]) -> Void
    ) {
        var (numbers, hashes): ([Number], [Hash]) = ([], [])
        for start in stride(from: 0, to: recordCount, by: StorePage.recordLimit) {
            numbers.removeAll(keepingCapacity: true)
            hashes.removeAll(keepingCapacity: true)
            for raw in start..<min(recordCount, start + StorePage.recordLimit) {
                let number = Number(rawValue: UInt32(raw))
                withRecord(number) { record in
                    guard !record.isFree, isLeaving(record.key) else { return }
                    numbers.append(number)
                    hashes.append(hash(of: record.key))
                }
            }
            guard let first = numbers.first else { continue }
            visit(chunks[first.chunk][first.page], numbers, hashes)
            hashes.withUnsafeBufferPointer(prefetchSlots)
            for (number, hash) in zip(numbers, hashes) {
                vacate(locate(record: number, hash: hash), repacks: false)
            }
            chunks[first.chunk][first.page].repackIfSparse()
        }
        releaseRoom()
    }

    /// - `version`: the deletion's version in feeds. Nil means that of the log entry.
    private mutating func vacate(_ location: Location, version: UInt64? = nil, repacks: Bool = true)
    {
        let (number, expiry) = (location.record, expiry(at: location))
        if let log { withRecord(number) { log.note($0.key, nil, version: version) } }
        if sorted != nil { changeSorted { $0.remove(number.rawValue, of: $1) } }
        count(number, -1)
        chunks[number.chunk][number.page].free(at: number.offset, repacks: repacks)
        removalCount &+= 1
        freeRecords.append(number.rawValue)
        closeGap(at: location.slot)
        if expiry != .never { noteExpiry(of: number) }
    }

    private mutating func releaseRoom() {
        if count < recordCount / 8, recordCount > RecordTable.smallRecordCount { shrink() }
    }

    /// Rebuilds the table to free the memory of removed records. This is rare, because it happens
    /// only when seven eighths of the records are free.
    private mutating func shrink() {
        var smaller = RecordTable(replacing: self)
        smaller.absorb(self)
        self = smaller
    }

    // MARK: Use

    mutating func noteUse(at location: Location) {
        let number = Int(location.record.rawValue)
        uses[number] = min(uses[number] + 1, 3)
    }

    /// Finds eviction candidates with the CLOCK algorithm. It continues where the last call
    /// stopped, and decrements each record's use count. It calls `body` with each record whose
    /// count is already zero, until `body` returns false. A key that replaces such a record has a
    /// whole round in which to be used.
    ///
    /// - `limit`: the most records to examine.
    mutating func findUnused(among limit: Int, _ body: (StoreRecord) -> Bool) {
        for _ in 0..<min(limit, recordCount) {
            let number = Number(rawValue: hand < recordCount ? hand : 0)
            hand = number.rawValue + 1
            if uses[Int(number.rawValue)] > 0 {
                uses[Int(number.rawValue)] -= 1
            } else if !withRecord(number, { $0.isFree || body($0) }) {
                return
            }
        }
    }

    // MARK: Splitting

    /// Moves the records whose keys are in the part to a table of their own. Looks at every key,
    /// but changes and allocates only for what moves, and copies no large record.
    mutating func split(off part: KeyPart) -> RecordTable {
        var other = RecordTable(seed: seed)
        removeAll(where: part.contains) { page, numbers, hashes in
            hashes.withUnsafeBufferPointer(other.prefetchSlots)
            for (number, hash) in zip(numbers, hashes) {
                other.insert(from: page, at: number.offset, hash: hash)
            }
        }
        return other
    }

    /// Adds the records of another table, which has none of the keys that are here.
    mutating func absorb(_ other: RecordTable) {
        for page in other.chunks.joined() {
            for offset in 0..<page.count { insert(from: page, at: offset) }
        }
    }

    /// Calls `body` with the keys of about `limit` records, spread over the table, and their sizes.
    func sample(_ limit: Int, _ body: (UnsafeRawBufferPointer, _ byteCount: Int) -> Void) {
        let step = max(1, recordCount / limit)
        for raw in stride(from: 0, to: recordCount, by: step) {
            withRecord(Number(rawValue: UInt32(raw))) {
                if !$0.isFree { body($0.key, $0.bytes.count) }
            }
        }
    }

    // MARK: Expiry

    var hasNamedTimes: Bool { namedExpiries.first != nil }

    /// The record that expires next, with its time on the group's clock; nil if none does.
    func nextExpiry(at clock: StoreClock) -> ExpiryQueue.Entry? {
        guard var named = namedExpiries.first else { return expiries.first }
        named.time += clock.leadMilliseconds
        return expiries.first.flatMap { $0.time <= named.time ? $0 : nil } ?? named
    }

    /// Removes expired records in order of time, about `limit` at a time. All replicas remove the
    /// same ones.
    ///
    /// - `version`: a deletion's version in feeds. Nil means that of the log entry.
    mutating func removeExpired(
        at clock: StoreClock, limit: Int, version: (StoreRecord) -> UInt64?
    ) {
        defer { releaseRoom() }
        var removed = 0
        var last: ExpiryQueue.Entry?
        while let first = nextExpiry(at: clock), first.time <= clock.time.milliseconds {
            // Records with equal hashes have no defined order, so they are removed together.
            guard removed < limit || (first.time == last?.time && first.tie == last?.tie) else {
                return
            }
            last = first
            removed += 1
            let number = Number(rawValue: first.record)
            vacate(locate(record: number), version: withRecord(number, version))
        }
    }

    /// Moves every expiry later by `span`, except named times.
    mutating func postpone(by span: Duration) {
        guard sums.all.expiringCount > 0 else { return }
        for raw in 0..<UInt32(recordCount) {
            let number = Number(rawValue: raw)
            guard case let expiry = head(number).expiry, expiry != .never else { continue }
            setExpiry(expiry.postponed(by: span), at: locate(record: number))
        }
    }

    private func locate(record number: Number, hash known: Hash? = nil) -> Location {
        let found = withRecord(number) { find($0.key, hash: known ?? hash(of: $0.key)) }
        guard let found else { preconditionFailure("no slot refers to the record") }
        return found
    }

    /// Updates the queues after a record's expiry has changed, or the record was removed.
    private mutating func noteExpiry(of number: Number) {
        if case let new = head(number).expiry, new != .never {
            let entry = ExpiryQueue.Entry(
                time: new.rawValue, tie: tie(of: number), record: number.rawValue)
            if new.isNamed { namedExpiries.add(entry) } else { expiries.add(entry) }
        }
        if queuedExpiryCount > 2 * sums.all.expiringCount + ExpiryQueue.room {
            var (plain, named) = (expiries, namedExpiries)
            plain.keep { isCurrent($0, isNamed: false) }
            named.keep { isCurrent($0, isNamed: true) }
            (expiries, namedExpiries) = (plain, named)
        }
        while let first = expiries.first, !isCurrent(first, isNamed: false) {
            expiries.removeFirst()
        }
        while let first = namedExpiries.first, !isCurrent(first, isNamed: true) {
            namedExpiries.removeFirst()
        }
    }

    private func isCurrent(_ entry: ExpiryQueue.Entry, isNamed: Bool) -> Bool {
        // The record may have been reused for another key.
        let number = Number(rawValue: entry.record)
        let expiry: Expiry = head(number).expiry
        return expiry.rawValue == entry.time && expiry.isNamed == isNamed
            && tie(of: number) == entry.tie
    }

    /// A hash of the record's key, equal on all replicas.
    private func tie(of number: Number) -> UInt32 {
        withRecord(number) {
            UInt32(truncatingIfNeeded: XXH3_64bits($0.bytes.baseAddress, $0.keyCount))
        }
    }

    // MARK: Keys in order

    /// Sorts up to `limit` more keys. Returns true when all are sorted; then they stay so for a
    /// while.
    mutating func sortKeys(limit: Int) -> Bool {
        if sorted == nil { sorted = SortedKeys() }
        var isDone = false
        changeSorted { isDone = $0.addMissing(of: $1, limit: limit) }
        return isDone
    }

    /// Calls `body` with the records that haven't expired, from a key on and in the order of their
    /// keys, until it returns false. All keys must be sorted.
    mutating func readInOrder(
        from key: UnsafeRawBufferPointer, at clock: StoreClock, _ body: (StoreRecord) -> Bool
    ) {
        changeSorted { sorted, table in
            sorted.read(from: key, of: table) { number in
                table.withRecord(Number(rawValue: number)) {
                    $0.expiry.isOver(at: clock) || body($0)
                }
            }
        }
    }

    private mutating func changeSorted(_ body: (inout SortedKeys, RecordTable) -> Void) {
        // Move the keys out of the table first. `body` gets a copy of the table, which must not
        // share them.
        var taken: SortedKeys?
        swap(&taken, &sorted)
        guard var keys = taken else { preconditionFailure("keys that aren't sorted") }
        taken = nil
        body(&keys, self)
        if keys.isWorthKeeping(recordCount: recordCount) { sorted = keys }
    }

    func isInUse(_ number: UInt32) -> Bool {
        head(Number(rawValue: number)).keyCount > 0
    }

    func withKey<R>(of number: UInt32, _ body: (UnsafeRawBufferPointer) -> R) -> R {
        withRecord(Number(rawValue: number)) { body($0.key) }
    }

    // MARK: All records

    /// Calls `body` with the records that haven't expired, from this number on and in their order,
    /// until it returns false. Returns the number to go on with; nil after the last one.
    func walk(
        from first: UInt32, at clock: StoreClock, _ body: (StoreRecord) -> Bool
    ) -> UInt32? {
        var number = Number(rawValue: first)
        while number.rawValue < recordCount {
            let isWanted = withRecord(number) { record in
                record.isFree || record.expiry.isOver(at: clock) || body(record)
            }
            number.rawValue += 1
            if !isWanted { return number.rawValue < recordCount ? number.rawValue : nil }
        }
        return nil
    }

    /// Fills an emptied slot by moving back later slots of the same probe sequence.
    private mutating func closeGap(at start: Int) {
        let mask = slots.count - 1
        var gap = start
        var next = (gap + 1) & mask
        while slots[next] != 0 {
            let preferred = Int(slots[next] >> 32) & mask
            // A record must not move before its preferred slot, where the search for it begins.
            if (next - preferred) & mask >= (next - gap) & mask {
                slots[gap] = slots[next]
                gap = next
            }
            next = (next + 1) & mask
        }
        slots[gap] = 0
    }

    private mutating func occupy(tag: UInt64, number: Number) {
        let mask = slots.count - 1
        var slot = Int(tag) & mask
        while slots[slot] != 0 { slot = (slot + 1) & mask }
        slots[slot] = tag << 32 | (UInt64(number.rawValue) + 1)
    }

    private mutating func grow() {
        let old = slots
        slots = Array(repeating: 0, count: old.count * 2)
        for slot in old where slot != 0 {
            occupy(tag: slot >> 32, number: recordNumber(slot))
        }
    }
}

/// Keeps the compiler from removing the loads that a value comes from.
@inline(never) @_optimize(none)
private func keep(_ value: UInt64) {}
