import KraftRouting

// The storage of `Records`, the sorted map of a `RecordStateMachine`: single records, and the
// copy-on-write pages that hold them. `RecordPages` keeps the list of pages.

/// The count, size and hash of some records. The hashes are added, so the result depends neither on
/// the order of the records nor on their history, and a write updates it in constant time.
struct RecordSum: Sendable {
    var count = 0
    var byteCount = 0
    var digest: UInt64 = 0
    /// Like `digest`, from each record's `ContentHash`.
    var contentHash: UInt32 = 0

    static func += (sum: inout RecordSum, other: RecordSum) {
        sum.count += other.count
        sum.byteCount += other.byteCount
        sum.digest &+= other.digest
        sum.contentHash &+= other.contentHash
    }

    static func -= (sum: inout RecordSum, other: RecordSum) {
        sum.count -= other.count
        sum.byteCount -= other.byteCount
        sum.digest &-= other.digest
        sum.contentHash &-= other.contentHash
    }
}

/// An immutable key and value. Only the subclass `TypedRecord` knows the value's type, so that
/// pages needn't be generic. Generic code that isn't specialized, as in transactions, would take
/// several times as long.
///
/// `@unchecked Sendable`: a record never changes after it is created.
class StoredRecord: @unchecked Sendable {
    let key: [UInt8]
    /// These two share a word.
    private let sizeBytes: UInt32, contentHash: UInt32
    private let digest: UInt64

    /// Replicas are compared by the hash, also across versions of Kraft. So the way in which it is
    /// computed must never change.
    fileprivate init(_ key: [UInt8], encoded: [UInt8]) {
        let seed = key.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
        self.key = key
        sizeBytes = UInt32(clamping: key.count + encoded.count)
        contentHash = UInt32(truncatingIfNeeded: ContentHash.of(encoded, seed: seed))
        digest = encoded.withUnsafeBytes { StableHash.xxh3($0, seed: seed) }
    }

    final var byteCount: Int { Int(sizeBytes) }
    final var sum: RecordSum {
        RecordSum(count: 1, byteCount: byteCount, digest: digest, contentHash: contentHash)
    }

    func encodeValue(into writer: inout ByteWriter) { preconditionFailure("abstract") }

    /// Nil if the record is stored as the type that the program sees. See `RecordForms`.
    var earlierForm: Int? { nil }
    var storedValue: any BinaryCodable { preconditionFailure("abstract") }

    final var encodedValue: [UInt8] {
        var writer = ByteWriter()
        encodeValue(into: &writer)
        return writer.bytes
    }
}

/// A record with its value. The value is encoded once here, to compute the size and the hash.
class TypedRecord<Value: BinaryCodable>: StoredRecord, @unchecked Sendable {
    let value: Value

    init(_ key: [UInt8], _ value: Value, encoded: [UInt8]? = nil) {
        self.value = value
        super.init(key, encoded: encoded ?? TypedRecord.bytes(of: value))
    }

    static func bytes(of value: Value) -> [UInt8] {
        var writer = ByteWriter(capacity: 32)
        value.encode(into: &writer)
        return writer.bytes
    }

    override func encodeValue(into writer: inout ByteWriter) { value.encode(into: &writer) }
    override var storedValue: any BinaryCodable { value }
}

/// A run of neighbouring records. It is the unit that a write copies while a snapshot shares it.
struct RecordPage: Sendable {
    /// The most records in a page.
    static let limit = 128

    /// Ascending by key.
    private(set) var records: [StoredRecord] = []
    /// Empty in an empty page.
    private(set) var lastKey: [UInt8] = []
    private(set) var sum = RecordSum()
    /// All keys begin with this many equal bytes.
    private var sharedCount: Int = 0
    /// The `head` of each record's key. A search reads these, and follows no pointer unless they are
    /// equal.
    private var heads: [UInt64] = []

    var count: Int { sum.count }

    /// The eight bytes after the shared ones as a big-endian number, with zeros for missing ones. Keys
    /// whose heads differ are in the order of their heads.
    private func head(of key: [UInt8]) -> UInt64 {
        var head: UInt64 = 0
        for index in sharedCount..<min(sharedCount + 8, key.count) {
            head |= UInt64(key[index]) << (56 - 8 * (index - sharedCount))
        }
        return head
    }

    private func hasSharedBytes(_ key: [UInt8]) -> Bool {
        key.count >= sharedCount && (0..<sharedCount).allSatisfy { key[$0] == lastKey[$0] }
    }

    /// Where a key is, or where it would be inserted. It must not come after `lastKey`.
    func offset(of key: [UInt8]) -> Int {
        guard hasSharedBytes(key) else { return 0 }
        let head: UInt64 = head(of: key)
        return countOfLeading(count) {
            heads[$0] == head ? precedes(records[$0].key, key) : heads[$0] < head
        }
    }

    private mutating func reindex() {
        lastKey = records.last?.key ?? []
        let first: [UInt8] = records.first?.key ?? []
        let limit: Int = min(first.count, lastKey.count)
        sharedCount = (0..<limit).first { first[$0] != lastKey[$0] } ?? limit
        heads.removeAll(keepingCapacity: true)
        for index in records.indices { heads.append(head(of: records[index].key)) }
    }

    mutating func insert(_ record: StoredRecord, at index: Int) {
        records.insert(record, at: index)
        sum += record.sum
        guard count > 1, hasSharedBytes(record.key) else { return reindex() }
        heads.insert(head(of: record.key), at: index)
        if index == count - 1 { lastKey = record.key }
    }

    /// Returns the old record.
    mutating func replace(at index: Int, with record: StoredRecord) -> StoredRecord {
        let old = records[index]
        records[index] = record
        sum -= old.sum
        sum += record.sum
        return old
    }

    mutating func remove(at index: Int) -> StoredRecord {
        let old: StoredRecord = records.remove(at: index)
        sum -= old.sum
        heads.remove(at: index)
        if index == count { lastKey = records.last?.key ?? [] }
        return old
    }

    /// Takes out the records from this index on.
    mutating func cut(at index: Int) -> RecordPage {
        var upper = RecordPage()
        upper.records = Array(records[index...])
        for record in upper.records { upper.sum += record.sum }
        records.removeLast(upper.count)
        sum -= upper.sum
        reindex()
        upper.reindex()
        return upper
    }

    /// Adds records whose keys all come later.
    mutating func append(_ upper: RecordPage) {
        records += upper.records
        sum += upper.sum
        reindex()
    }
}
