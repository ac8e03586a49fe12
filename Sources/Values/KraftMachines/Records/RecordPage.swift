// The storage of `Records`, the sorted map of a `RecordStateMachine`: single records, and the
// copy-on-write pages that hold them. `RecordPages` keeps the list of pages.

/// The count, size and hash of some records. The hashes are added, so the result depends neither on
/// the order of the records nor on their history, and a write updates it in constant time.
struct RecordSum: Sendable {
    var count = 0
    var byteCount = 0
    var digest: UInt64 = 0

    static func += (sum: inout RecordSum, other: RecordSum) {
        sum.count += other.count
        sum.byteCount += other.byteCount
        sum.digest &+= other.digest
    }

    static func -= (sum: inout RecordSum, other: RecordSum) {
        sum.count -= other.count
        sum.byteCount -= other.byteCount
        sum.digest &-= other.digest
    }
}

/// An immutable key and value. Only the subclass `TypedRecord` knows the value's type, so that
/// pages needn't be generic. Generic code that isn't specialized, as in transactions, would take
/// several times as long.
///
/// `@unchecked Sendable`: a record never changes after it is created.
class StoredRecord: @unchecked Sendable {
    let key: [UInt8]
    let byteCount: Int
    private let digest: UInt64

    /// Replicas are compared by the hash, also across versions of Kraft. So the way in which it is
    /// computed must never change.
    fileprivate init(_ key: [UInt8], encoded: [UInt8]) {
        let seed = key.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
        self.key = key
        byteCount = key.count + encoded.count
        digest = encoded.withUnsafeBytes { StableHash.xxh3($0, seed: seed) }
    }

    final var sum: RecordSum { RecordSum(count: 1, byteCount: byteCount, digest: digest) }

    func encodeValue(into writer: inout ByteWriter) { preconditionFailure("abstract") }

    final var encodedValue: [UInt8] {
        var writer = ByteWriter()
        encodeValue(into: &writer)
        return writer.bytes
    }
}

/// A record with its value. The value is encoded once here, to compute the size and the hash.
final class TypedRecord<Value: BinaryCodable>: StoredRecord, @unchecked Sendable {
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
}

/// A run of neighbouring records. It is the unit that a write copies while a snapshot shares it.
struct RecordPage: Sendable {
    /// The most records in a page.
    static let limit = 128

    /// Ascending by key.
    private(set) var records: [StoredRecord] = []
    /// The `head` of each record's key. A search reads these, and follows no pointer unless they are
    /// equal.
    private(set) var heads: [UInt64] = []
    private(set) var sum = RecordSum()

    /// A key's first eight bytes as a big-endian number, with zeros for missing ones. Keys whose
    /// heads differ are in the order of their heads.
    static func head(of key: [UInt8]) -> UInt64 {
        var head: UInt64 = 0
        for index in 0..<min(8, key.count) { head |= UInt64(key[index]) << (56 - 8 * index) }
        return head
    }

    var count: Int { sum.count }
    /// The page must not be empty.
    var lastKey: [UInt8] { records[count - 1].key }

    mutating func insert(_ record: StoredRecord, at index: Int) {
        records.insert(record, at: index)
        heads.insert(RecordPage.head(of: record.key), at: index)
        sum += record.sum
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
        sum -= records[index].sum
        heads.remove(at: index)
        return records.remove(at: index)
    }

    /// Takes out the records from this index on.
    mutating func cut(at index: Int) -> RecordPage {
        var upper = RecordPage()
        (upper.records, upper.heads) = (Array(records[index...]), Array(heads[index...]))
        for record in upper.records { upper.sum += record.sum }
        records.removeLast(upper.count)
        heads.removeLast(upper.count)
        sum -= upper.sum
        return upper
    }

    /// Adds records whose keys all come later.
    mutating func append(_ upper: RecordPage) {
        records += upper.records
        heads += upper.heads
        sum += upper.sum
    }
}
