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
}

/// A record with its value. The value is encoded once here, to compute the size and the hash.
final class TypedRecord<Value: BinaryCodable>: StoredRecord, @unchecked Sendable {
    let value: Value

    init(_ key: [UInt8], _ value: Value) {
        var writer = ByteWriter(capacity: 32)
        value.encode(into: &writer)
        self.value = value
        super.init(key, encoded: writer.bytes)
    }

    override func encodeValue(into writer: inout ByteWriter) { value.encode(into: &writer) }
}

/// A run of neighbouring records. It is the unit that a write copies while a snapshot shares it.
struct RecordPage: Sendable {
    /// The most records in a page.
    static let limit = 128

    /// Ascending by key.
    private(set) var records: [StoredRecord] = []
    private(set) var sum = RecordSum()

    var count: Int { sum.count }
    /// The page must not be empty.
    var lastKey: [UInt8] { records[count - 1].key }

    mutating func insert(_ record: StoredRecord, at index: Int) {
        records.insert(record, at: index)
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
        return records.remove(at: index)
    }

    /// Takes out the records from this index on.
    mutating func cut(at index: Int) -> RecordPage {
        var upper = RecordPage()
        upper.records = Array(records[index...])
        for record in upper.records { upper.sum += record.sum }
        records.removeLast(upper.count)
        sum -= upper.sum
        return upper
    }

    /// Adds records whose keys all come later.
    mutating func append(_ upper: RecordPage) {
        records += upper.records
        sum += upper.sum
    }
}
