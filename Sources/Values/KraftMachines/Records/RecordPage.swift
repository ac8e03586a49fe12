/// What some records add up to. It doesn't depend on their order, or on how they came to be.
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

/// A record's key, with the size and the hash of the whole record.
struct RecordHead: Sendable {
    let key: [UInt8]
    let byteCount: Int
    private let digest: UInt64

    /// Replicas are compared by the hash, also across versions of Kraft. So it must stay the same.
    init(_ key: [UInt8], _ value: some BinaryCodable) {
        var writer = ByteWriter(capacity: 32)
        value.encode(into: &writer)
        let seed = key.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
        self.key = key
        byteCount = key.count + writer.count
        digest = writer.bytes.withUnsafeBytes { StableHash.xxh3($0, seed: seed) }
    }

    var sum: RecordSum { RecordSum(count: 1, byteCount: byteCount, digest: digest) }
}

/// Neighbouring records, which are copied together.
///
/// The keys have an array of their own, so that a search is fast without being specialized.
struct RecordPage<Value: Sendable>: Sendable {
    /// The most records in a page.
    static var limit: Int { 128 }

    /// Ascending by key.
    private(set) var heads: [RecordHead] = []
    /// One for each head.
    private(set) var values: [Value] = []
    private(set) var sum = RecordSum()

    var count: Int { sum.count }
    /// The page must not be empty.
    var lastKey: [UInt8] { heads[count - 1].key }

    mutating func insert(_ head: RecordHead, _ value: Value, at place: Int) {
        heads.insert(head, at: place)
        values.insert(value, at: place)
        sum += head.sum
    }

    /// Returns the old head.
    mutating func replace(at place: Int, with head: RecordHead, _ value: Value) -> RecordHead {
        let old = heads[place]
        (heads[place], values[place]) = (head, value)
        sum -= old.sum
        sum += head.sum
        return old
    }

    mutating func remove(at place: Int) -> (head: RecordHead, value: Value) {
        sum -= heads[place].sum
        return (heads.remove(at: place), values.remove(at: place))
    }

    /// Takes out the records from this place on.
    mutating func cut(at place: Int) -> RecordPage {
        var upper = RecordPage()
        (upper.heads, upper.values) = (Array(heads[place...]), Array(values[place...]))
        for head in upper.heads { upper.sum += head.sum }
        heads.removeLast(upper.count)
        values.removeLast(upper.count)
        sum -= upper.sum
        return upper
    }

    /// Adds records whose keys all come later.
    mutating func append(_ upper: RecordPage) {
        heads += upper.heads
        values += upper.values
        sum += upper.sum
    }
}
