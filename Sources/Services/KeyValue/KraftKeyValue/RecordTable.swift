import CXXHash
import KraftMachines
import KraftRouting
import RaftCore

/// Keys with values and versions in an open-addressing table. A lookup reads the key in place and
/// allocates nothing. A write to an existing key allocates only if its value grows.
///
/// The table uses linear probing at a load of at most 3/4. A removal closes the gap by moving later
/// records back (Knuth, The Art of Computer Programming, volume 3, section 6.4, algorithm R), so
/// there are no tombstones. Records that expire are also in a queue, ordered by time. The table is
/// a value: copies share memory until one of them changes. Records are grouped in pages, and pages
/// in chunks. While a snapshot is held, a write therefore copies one page and not the whole table.
struct RecordTable: Sendable {
    struct Hash { var rawValue: UInt64 }

    /// The location of an existing key. Valid until the table changes.
    struct Place {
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

    /// A free record is empty.
    struct Record: Sendable {
        /// The key, then the value. They share one allocation, and are hashed in one run.
        var bytes: [UInt8]
        /// The key's length in the low 16 bits, and the expiry above them. Packed because there may
        /// be millions of records.
        private var packed: UInt64
        var version: LogIndex
        /// The record's contribution to the digest.
        var share: UInt64 = 0

        init(bytes: [UInt8], keyCount: Int, version: LogIndex, expiry: Expiry) {
            self.bytes = bytes
            self.version = version
            packed = expiry.rawValue << 16 | UInt64(keyCount)
        }

        static var free: Record {
            Record(bytes: [], keyCount: 0, version: .zero, expiry: .never)
        }

        var keyCount: Int { Int(packed & 0xFFFF) }
        var expiry: Expiry {
            get { Expiry(rawValue: packed >> 16) }
            set { packed = newValue.rawValue << 16 | packed & 0xFFFF }
        }
    }

    /// When a record expires: milliseconds on the group's clock, in 48 bits; 0 for never.
    struct Expiry: Hashable {
        fileprivate(set) var rawValue: UInt64

        static var never: Expiry { Expiry(rawValue: 0) }
        static let limit: UInt64 = 1 << 48

        fileprivate init(rawValue: UInt64) { self.rawValue = rawValue }
        init(_ time: GroupTime) {
            rawValue = min(max(1, time.milliseconds), Expiry.limit - 1)
        }

        /// The order of expiry; records that never expire come last.
        var order: UInt64 { rawValue == 0 ? .max : rawValue }
        /// Nil if the record never expires.
        var time: GroupTime? { rawValue == 0 ? nil : GroupTime(milliseconds: rawValue) }
        func isOver(at time: GroupTime) -> Bool { rawValue != 0 && rawValue <= time.milliseconds }
    }

    /// 0 for an empty slot. Otherwise the low half is the record's number plus one, and the high
    /// half is 32 bits of the key's hash, whose low bits are the key's preferred slot.
    private var slots: [UInt64]
    typealias Page = [Record]
    typealias Chunk = [Page]
    /// All pages and chunks except the last are full. Snapshots share these, but not `slots`.
    private(set) var chunks: [Chunk] = []
    /// With free ones.
    private(set) var recordCount = 0
    private var freeRecords: [UInt32] = []
    /// The first entry is always current.
    private var expiries = ExpiryQueue()
    /// The number of records that expire.
    private var expiringCount = 0
    /// Nil unless keys are being read in order.
    private var sorted: SortedKeys?
    /// With old entries.
    var queuedExpiryCount: Int { expiries.count }
    let seed: UInt64
    private var sum: UInt64 = 0

    private(set) var count = 0
    private(set) var contentSizeBytes = 0
    /// Changes when records get other numbers. Not the same on all replicas.
    let layout: UInt32
    /// How many records have been removed, without those before the layout changed.
    private(set) var removalCount: UInt32 = 0

    /// Limited by the 32 bits of a record's number. Inserting more keys traps.
    static let recordLimit = Int(UInt32.max) - 1
    /// A page has 2^pageBits records, and a chunk has as many pages. The first write to a page that
    /// a snapshot shares copies the page. If the chunk's list of pages and the list of chunks are
    /// still shared, it copies them as well. docs/decisions/0020 has the measurements.
    private static let pageBits = 7
    private static let pageMask = 1 << pageBits - 1
    private static let initialSlotCount = 16
    /// A table with fewer records, free ones included, is never made smaller.
    private static let smallRecordCount = 4_096

    init(seed: UInt64) { self.init(seed: seed, layout: UInt32(truncatingIfNeeded: seed)) }

    /// An empty table in the place of another one.
    init(replacing old: RecordTable) {
        self.init(seed: old.seed, layout: old.layout &+ 1)
    }

    private init(seed: UInt64, layout: UInt32) {
        (self.seed, self.layout) = (seed, layout)
        slots = Array(repeating: 0, count: RecordTable.initialSlotCount)
    }

    /// A sum over all records, mixed with their number. Equal for equal content, whatever the order
    /// of the writes.
    var digest: UInt64 {
        withUnsafeBytes(of: (sum.littleEndian, UInt64(count).littleEndian)) {
            XXH3_64bits($0.baseAddress, $0.count)
        }
    }

    func hash(of key: UnsafeRawBufferPointer) -> Hash {
        Hash(rawValue: XXH3_64bits_withSeed(key.baseAddress, key.count, seed))
    }

    // MARK: Looking up

    func find(_ key: UnsafeRawBufferPointer, hash: Hash) -> Place? {
        let tag = hash.rawValue >> 32
        let mask = slots.count - 1
        var slot = Int(tag) & mask
        while slots[slot] != 0 {
            if slots[slot] >> 32 == tag {
                let record = recordNumber(slots[slot])
                if hasKey(key, record) { return Place(slot: slot, record: record) }
            }
            slot = (slot + 1) & mask
        }
        return nil
    }

    func version(at place: Place) -> LogIndex {
        withRecord(place.record) { $0.version }
    }

    func expiry(at place: Place) -> Expiry {
        withRecord(place.record) { $0.expiry }
    }

    func valueCount(at place: Place) -> Int {
        withRecord(place.record) { $0.bytes.count - $0.keyCount }
    }

    @inline(__always)
    private func withRecord<R>(_ number: Number, _ body: (borrowing Record) -> R) -> R {
        body(chunks[number.chunk][number.page][number.offset])
    }

    func withValue<R>(at place: Place, _ body: (UnsafeRawBufferPointer) -> R) -> R {
        withRecord(place.record) { record in
            record.bytes.withUnsafeBytes {
                body(UnsafeRawBufferPointer(rebasing: $0[record.keyCount...]))
            }
        }
    }

    private func hasKey(_ key: UnsafeRawBufferPointer, _ record: Number) -> Bool {
        withRecord(record) { record in
            record.keyCount == key.count
                && record.bytes.withUnsafeBytes { RecordTable.begins($0, with: key) }
        }
    }

    private static func begins(
        _ stored: UnsafeRawBufferPointer, with key: UnsafeRawBufferPointer
    ) -> Bool {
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
        for hash in hashes { loaded &+= slots[Int(hash.rawValue >> 32) & mask] }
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
            for number in numbers[..<count] { loaded &+= withRecord(number) { $0.share } }
            for number in numbers[..<count] {
                loaded &+= withRecord(number) { UInt64($0.bytes.count) }
            }
            for number in numbers[..<count] {
                withRecord(number) { record in
                    // The processor follows longer values by itself.
                    let last = min(record.bytes.count, 192) - 1
                    loaded &+= UInt64(record.bytes[last / 3] ^ record.bytes[2 * last / 3])
                    loaded &+= UInt64(record.bytes[last])
                }
            }
        }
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
        let bytes = [UInt8](unsafeUninitializedCapacity: key.count + value.count) { buffer, count in
            let raw = UnsafeMutableRawBufferPointer(buffer)
            raw.copyMemory(from: key)
            UnsafeMutableRawBufferPointer(rebasing: raw[key.count...]).copyMemory(from: value)
            count = key.count + value.count
        }
        var record = Record(
            bytes: bytes, keyCount: key.count, version: version, expiry: expiry)
        record.share = RecordTable.share(of: record)
        insert(record, hash: hash)
    }

    @inline(__always)
    private mutating func insert(_ record: consuming Record, hash: Hash) {
        if (count + 1) * 4 > slots.count * 3 { grow() }
        sum &+= record.share
        contentSizeBytes += record.bytes.count
        count += 1
        let expiry = record.expiry
        let number = place(record)
        occupy(tag: hash.rawValue >> 32, number: number)
        if sorted != nil { changeSorted { $0.insert(number.rawValue, of: $1) } }
        if expiry != .never { noteExpiry(of: number, from: .never, to: expiry) }
    }

    /// Stores a record in a free place.
    private mutating func place(_ record: consuming Record) -> Number {
        if let free = freeRecords.popLast() {
            let number = Number(rawValue: free)
            chunks[number.chunk][number.page][number.offset] = record
            return number
        }
        precondition(recordCount < RecordTable.recordLimit, "more keys than a group can hold")
        let number = Number(rawValue: UInt32(recordCount))
        recordCount += 1
        if number.offset == 0 {
            if number.page == 0 { chunks.append([]) }
            var page: Page = []
            // The first page grows with its records, because there may be thousands of small
            // stores.
            if number.rawValue > 0 { page.reserveCapacity(1 << RecordTable.pageBits) }
            chunks[number.chunk].append(page)
        }
        chunks[number.chunk][number.page].append(record)
        return number
    }

    mutating func replace(
        _ value: UnsafeRawBufferPointer, at place: Place, version: LogIndex, expiry: Expiry
    ) {
        let old = self.expiry(at: place)
        change(place, version: version) { record in
            record.expiry = expiry
            let keyCount = record.keyCount
            if record.bytes.count == keyCount + value.count {
                record.bytes.withUnsafeMutableBytes {
                    UnsafeMutableRawBufferPointer(rebasing: $0[keyCount...])
                        .copyMemory(from: value)
                }
            } else {
                record.bytes.replaceSubrange(keyCount..., with: value)
            }
        }
        if old != expiry { noteExpiry(of: place.record, from: old, to: expiry) }
    }

    mutating func setExpiry(_ expiry: Expiry, at place: Place) {
        let old = self.expiry(at: place)
        guard old != expiry else { return }
        change(place, version: version(at: place)) { $0.expiry = expiry }
        noteExpiry(of: place.record, from: old, to: expiry)
    }

    mutating func append(_ value: UnsafeRawBufferPointer, at place: Place, version: LogIndex) {
        change(place, version: version) { $0.bytes.append(contentsOf: value) }
    }

    private mutating func change(
        _ place: Place, version: LogIndex, _ body: (inout Record) -> Void
    ) {
        let number = place.record
        // Checks only once whether the page is shared, however often `body` uses the record.
        let change = RecordTable.change(&chunks[number.chunk][number.page][number.offset]) {
            body(&$0)
            $0.version = version
        }
        sum &+= change.share
        contentSizeBytes += change.size
    }

    @inline(__always)
    private static func change(
        _ record: inout Record, _ body: (inout Record) -> Void
    ) -> (share: UInt64, size: Int) {
        let old = (share: record.share, size: record.bytes.count)
        body(&record)
        record.share = share(of: record)
        return (record.share &- old.share, record.bytes.count - old.size)
    }

    mutating func remove(at place: Place) {
        vacate(place)
        releaseRoom()
    }

    private mutating func vacate(_ place: Place) {
        let expiry = self.expiry(at: place)
        if sorted != nil { changeSorted { $0.remove(place.record.rawValue, of: $1) } }
        let change = RecordTable.change(
            &chunks[place.record.chunk][place.record.page][place.record.offset]
        ) {
            $0 = .free
        }
        sum &+= change.share
        contentSizeBytes += change.size
        count -= 1
        removalCount &+= 1
        freeRecords.append(place.record.rawValue)
        closeGap(at: place.slot)
        if expiry != .never { noteExpiry(of: place.record, from: expiry, to: .never) }
    }

    private mutating func releaseRoom() {
        if count < recordCount / 8, recordCount > RecordTable.smallRecordCount { shrink() }
    }

    /// Gives back the room of removed records. Not often: seven eighths must be gone again first.
    private mutating func shrink() {
        var smaller = RecordTable(replacing: self)
        for page in chunks.joined() {
            for record in page where !record.bytes.isEmpty {
                let hash = record.bytes.withUnsafeBytes {
                    self.hash(of: UnsafeRawBufferPointer(rebasing: $0[..<record.keyCount]))
                }
                smaller.insert(record, hash: hash)
            }
        }
        self = smaller
    }

    // MARK: Splitting

    /// Moves the records whose keys are in the part to a table of their own, without copying their
    /// bytes. Looks at every key, but changes and allocates only for what moves.
    mutating func split(off part: KeyPart) -> RecordTable {
        var other = RecordTable(seed: seed)
        for raw in 0..<UInt32(recordCount) {
            let number = Number(rawValue: raw)
            let isMoving = withRecord(number) { record in
                record.keyCount > 0
                    && record.bytes.withUnsafeBytes {
                        part.contains(UnsafeRawBufferPointer(rebasing: $0[..<record.keyCount]))
                    }
            }
            guard isMoving else { continue }
            let record = chunks[number.chunk][number.page][number.offset]
            vacate(number)
            let hash = record.bytes.withUnsafeBytes {
                self.hash(of: UnsafeRawBufferPointer(rebasing: $0[..<record.keyCount]))
            }
            other.insert(record, hash: hash)
        }
        releaseRoom()
        return other
    }

    /// Adds the records of another table, which has none of the keys that are here.
    mutating func absorb(_ other: RecordTable) {
        for page in other.chunks.joined() {
            for record in page where record.keyCount > 0 {
                let hash = record.bytes.withUnsafeBytes {
                    self.hash(of: UnsafeRawBufferPointer(rebasing: $0[..<record.keyCount]))
                }
                insert(record, hash: hash)
            }
        }
    }

    /// Calls `body` with the keys of about `limit` records, spread over the table, and their sizes.
    func sample(_ limit: Int, _ body: (UnsafeRawBufferPointer, _ byteCount: Int) -> Void) {
        let step = max(1, recordCount / limit)
        for raw in stride(from: 0, to: recordCount, by: step) {
            withRecord(Number(rawValue: UInt32(raw))) { record in
                guard record.keyCount > 0 else { return }
                record.bytes.withUnsafeBytes {
                    body(UnsafeRawBufferPointer(rebasing: $0[..<record.keyCount]), $0.count)
                }
            }
        }
    }

    // MARK: Expiry

    /// When the next record expires; nil if none does.
    var nextExpiry: GroupTime? { expiries.first.map { GroupTime(milliseconds: $0.time) } }

    /// Removes expired records in order of time, about `limit` at a time. All replicas remove the
    /// same ones.
    mutating func removeExpired(at time: GroupTime, limit: Int) {
        defer { releaseRoom() }
        var removed = 0
        var last: ExpiryQueue.Entry?
        while let first = expiries.first, first.time <= time.milliseconds {
            // Records with equal hashes have no defined order, so they are removed together.
            guard removed < limit || (first.time == last?.time && first.tie == last?.tie) else {
                return
            }
            last = first
            removed += 1
            vacate(Number(rawValue: first.record))
        }
    }

    /// Every record that expires does so later by this much.
    mutating func postpone(by span: Duration) {
        guard expiringCount > 0 else { return }
        for raw in 0..<UInt32(recordCount) {
            let number = Number(rawValue: raw)
            guard let time = withRecord(number, { $0.expiry.time }) else { continue }
            setExpiry(Expiry(time + span), at: place(ofRecord: number))
        }
    }

    private mutating func vacate(_ number: Number) { vacate(place(ofRecord: number)) }

    private func place(ofRecord number: Number) -> Place {
        let (bytes, keyCount) = withRecord(number) { ($0.bytes, $0.keyCount) }
        let place = bytes.withUnsafeBytes { bytes in
            let key = UnsafeRawBufferPointer(rebasing: bytes[..<keyCount])
            return find(key, hash: hash(of: key))
        }
        guard let place else { preconditionFailure("no slot refers to the record") }
        return place
    }

    private mutating func noteExpiry(of number: Number, from old: Expiry, to new: Expiry) {
        expiringCount += (new == .never ? 0 : 1) - (old == .never ? 0 : 1)
        if new != .never {
            expiries.add(.init(time: new.rawValue, tie: tie(of: number), record: number.rawValue))
        }
        if expiries.count > 2 * expiringCount + ExpiryQueue.room {
            var all = ExpiryQueue()
            swap(&all, &expiries)
            all.keep { isCurrent($0) }
            swap(&all, &expiries)
        } else {
            while let first = expiries.first, !isCurrent(first) { expiries.removeFirst() }
        }
    }

    private func isCurrent(_ entry: ExpiryQueue.Entry) -> Bool {
        // The record may have been reused for another key.
        let number = Number(rawValue: entry.record)
        return withRecord(number) { $0.expiry.rawValue == entry.time }
            && tie(of: number) == entry.tie
    }

    /// A hash of the record's key, equal on all replicas.
    private func tie(of number: Number) -> UInt32 {
        withRecord(number) { record in
            record.bytes.withUnsafeBytes {
                UInt32(truncatingIfNeeded: XXH3_64bits($0.baseAddress, record.keyCount))
            }
        }
    }

    // MARK: Keys in order

    /// Sorts up to `limit` more keys. Returns true when all are sorted; then they stay so for a while.
    mutating func sortKeys(limit: Int) -> Bool {
        if sorted == nil { sorted = SortedKeys() }
        var isDone = false
        changeSorted { isDone = $0.addMissing(of: $1, limit: limit) }
        return isDone
    }

    /// Calls `body` with the records that haven't expired, from a key on and in the order of their keys,
    /// until it returns false. All keys must be sorted.
    mutating func readInOrder(
        from key: UnsafeRawBufferPointer, at time: GroupTime, _ body: (borrowing Record) -> Bool
    ) {
        changeSorted { sorted, table in
            sorted.read(from: key, of: table) { number in
                table.withRecord(Number(rawValue: number)) {
                    $0.expiry.isOver(at: time) || body($0)
                }
            }
        }
    }

    private mutating func changeSorted(_ body: (inout SortedKeys, RecordTable) -> Void) {
        // Taken out, because `body` reads the table as well.
        var taken: SortedKeys?
        swap(&taken, &sorted)
        guard var keys = taken else { preconditionFailure("keys that aren't sorted") }
        taken = nil
        body(&keys, self)
        if keys.isWorthKeeping(recordCount: recordCount) { sorted = keys }
    }

    func isInUse(_ number: UInt32) -> Bool {
        withRecord(Number(rawValue: number)) { !$0.bytes.isEmpty }
    }

    func withKey<R>(of number: UInt32, _ body: (UnsafeRawBufferPointer) -> R) -> R {
        withRecord(Number(rawValue: number)) { record in
            record.bytes.withUnsafeBytes {
                body(UnsafeRawBufferPointer(rebasing: $0[..<record.keyCount]))
            }
        }
    }

    // MARK: All records

    /// Calls `body` with the records that haven't expired, from this number on and in their order, until
    /// it returns false. Returns the number to go on with; nil after the last one.
    func walk(
        from first: UInt32, at time: GroupTime, _ body: (borrowing Record) -> Bool
    ) -> UInt32? {
        var number = Number(rawValue: first)
        while number.rawValue < recordCount {
            let isWanted = withRecord(number) { record in
                record.bytes.isEmpty || record.expiry.isOver(at: time) || body(record)
            }
            number.rawValue += 1
            if !isWanted { return number.rawValue < recordCount ? number.rawValue : nil }
        }
        return nil
    }

    /// Closes the gap with records from the run behind it, as far as they may move there.
    private mutating func closeGap(at start: Int) {
        let mask = slots.count - 1
        var gap = start
        var next = (gap + 1) & mask
        while slots[next] != 0 {
            let home = Int(slots[next] >> 32) & mask
            // A record must not move before its preferred slot, where the search for it begins.
            if (next - home) & mask >= (next - gap) & mask {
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

    private static func share(of record: borrowing Record) -> UInt64 {
        if record.bytes.isEmpty { return 0 }
        // The seed makes the hash depend on the version, the expiry and the end of the key.
        let seed =
            record.version.rawValue &* 0x9E37_79B9_7F4A_7C15 ^ UInt64(record.keyCount)
            ^ record.expiry.rawValue &* 0xC2B2_AE3D_27D4_EB4F
        return record.bytes.withUnsafeBytes {
            XXH3_64bits_withSeed($0.baseAddress, $0.count, seed)
        }
    }
}

/// Keeps the compiler from removing the loads that a value comes from.
@inline(never) @_optimize(none)
private func keep(_ value: UInt64) {}
