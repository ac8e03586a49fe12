/// The size and the hashes of one record.
struct RecordSummary {
    private(set) var digest: UInt64 = 0
    private(set) var contentHash: UInt32 = 0
    /// The size, and `hasObjects` in the lowest bit.
    private var sizeAndFlag: UInt32 = 0

    var sizeBytes: UInt32 { sizeAndFlag >> 1 }
    /// Whether the value has an instance of a class. See `ObjectLoans`.
    var hasObjects: Bool { sizeAndFlag & 1 != 0 }

    init() {}

    /// Replicas are compared by the hashes, also across versions of Kraft. So the way in which they
    /// are computed must never change.
    init(key: UnsafeRawBufferPointer, encoded: UnsafeRawBufferPointer, hasObjects: Bool = false) {
        let seed: UInt64 = StableHash.xxh3(key, seed: 0)
        sizeAndFlag = UInt32(clamping: (key.count + encoded.count) << 1 | (hasObjects ? 1 : 0))
        contentHash = UInt32(truncatingIfNeeded: ContentHash.of(encoded, seed: seed))
        digest = StableHash.xxh3(encoded, seed: seed)
    }
}

/// The count, size and hash of some records. The hashes are added, so the result depends neither on
/// the order of the records nor on their history, and a write updates it in constant time.
struct RecordSum: Sendable {
    var count: Int = 0
    var byteCount: Int = 0
    var digest: UInt64 = 0
    /// Like `digest`, from each record's `ContentHash`.
    var contentHash: UInt32 = 0

    init() {}

    init(_ record: RecordSummary) {
        (count, byteCount) = (1, Int(record.sizeBytes))
        (digest, contentHash) = (record.digest, record.contentHash)
    }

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

    /// Whether both sums are of the same records, judging by their count and hash.
    func isLike(_ other: RecordSum) -> Bool { digest == other.digest && count == other.count }
}

/// A view of one record. It owns nothing, so that passing it counts no references. A view into a
/// `RecordTree` is valid until that tree changes or is destroyed.
struct StoredRecord {
    var key: UnsafeRawBufferPointer
    /// The value that the program sees.
    var value: UnsafeRawPointer
    var type: PageValues.Type
    var summary: RecordSummary
    /// Nil if the record is stored as the type that the program sees. See `RecordForms`.
    var earlier: Unmanaged<EarlierValue>?

    var byteCount: Int { Int(summary.sizeBytes) }
    var earlierForm: Int? { earlier?.takeUnretainedValue().form }
    var storedValue: any BinaryCodable { earlier?.takeUnretainedValue().value ?? type.load(value) }

    var storedBytes: [UInt8] {
        var writer = ByteWriter(capacity: byteCount)
        encodeStoredValue(into: &writer)
        return writer.bytes
    }

    func encodeValue(into writer: inout ByteWriter) { type.encode(value, into: &writer) }

    func encodeStoredValue(into writer: inout ByteWriter) {
        guard let earlier else { return encodeValue(into: &writer) }
        earlier.takeUnretainedValue().value.encode(into: &writer)
    }
}

extension StoredRecord {
    /// Requires `PageValues.isOwnEncoding`.
    @inline(__always)
    init(key: UnsafeRawBufferPointer, word: UnsafeRawPointer, type: PageValues.Type) {
        self.init(
            key: key, value: word, type: type,
            summary: RecordSummary(key: key, encoded: .init(start: word, count: 8)))
    }

    /// Computes the summary, and leaves the bytes of the stored value in `encoded`.
    @inline(__always)
    init(
        key: UnsafeRawBufferPointer, value: UnsafeRawPointer, type: PageValues.Type,
        earlier: Unmanaged<EarlierValue>? = nil, encoded: inout ByteWriter
    ) {
        self.init(key: key, value: value, type: type, summary: RecordSummary(), earlier: earlier)
        let objectCount: UInt64 = EncodingCounts.objects
        // The objects that matter are those of the value that the program sees.
        if earlier != nil { encodeValue(into: &encoded) }
        encoded.removeAll()
        encodeStoredValue(into: &encoded)
        let hasObjects: Bool = EncodingCounts.objects != objectCount
        summary = encoded.bytes.withUnsafeBytes {
            RecordSummary(key: key, encoded: $0, hasObjects: hasObjects)
        }
    }
}

extension BinaryCodable {
    var storedBytes: [UInt8] {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.bytes
    }

    /// Decodes all these bytes, as a restore would.
    static func restored(from bytes: [UInt8]) -> (any BinaryCodable)? {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            reader.content = .snapshot
            // An optional is `BinaryCodable` too, and `try?` would flatten it.
            do {
                let value = try Self(from: &reader)
                guard reader.remaining == 0 else { return .none }
                return .some(value)
            } catch { return .none }
        }
    }
}

/// Whether two keys are equal. It compares eight bytes at a time.
@inline(__always)
func isSame(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Bool {
    guard a.count == b.count else { return false }
    guard let left = a.baseAddress, let right = b.baseAddress else { return true }
    func matches<Word: BitwiseCopyable & Equatable>(_: Word.Type, at offset: Int) -> Bool {
        (left + offset).loadUnaligned(as: Word.self)
            == (right + offset).loadUnaligned(as: Word.self)
    }
    guard a.count >= 8 else {
        guard a.count >= 4 else { return (0..<a.count).allSatisfy { a[$0] == b[$0] } }
        return matches(UInt32.self, at: 0) && matches(UInt32.self, at: a.count - 4)
    }
    var offset: Int = a.count - 8
    while offset > 0 {
        guard matches(UInt64.self, at: offset) else { return false }
        offset -= 8
    }
    return matches(UInt64.self, at: 0)
}
