/// What a fingerprint tells a later program about a state of encoded values: its totals, and some of
/// its records. A state that is encoded as a whole counts as one record. docs/disk-format.md has the
/// bytes.
struct ReplayEvidence {
    /// The hashes that stand for a value that is too large.
    struct Hashes: Equatable {
        var digest: UInt32
        var content: UInt32
        var ordered: UInt32
        var unordered: UInt32
    }

    struct Sample {
        /// Nil in an old baseline, and if the sample is from another entry.
        var key: [UInt8]?
        /// Nil in an old baseline.
        var form: Int?
        var sizeBytes: Int
        /// The encoded value. If it is too large, only its first byte, where its version stands.
        var bytes: [UInt8]
        var hashes: Hashes?

        var isWhole: Bool { bytes.count == sizeBytes }
    }

    /// The most bytes of keys and of whole values.
    private static let (keyLimitBytes, valueLimitBytes): (Int, Int) = (512, 1_024)
    /// No further record is encoded beyond this.
    private static let workLimitBytes: Int = 16 << 10

    /// The number of records, or the digest of a machine without records.
    var summary: UInt64
    /// The digest and the size of all bytes. Nil in an old baseline.
    var totals: (digest: UInt64, sizeBytes: UInt64)?
    /// Whether the hashes have all changes that were made to objects.
    var coversObjects: Bool = false
    var samples: [Sample] = []

    mutating func add(_ bytes: [UInt8], key: [UInt8], form: Int) {
        let isWhole: Bool =
            samples.reduce(bytes.count) { $0 + $1.bytes.count } <= Self.valueLimitBytes
        samples.append(
            Sample(
                key: key, form: form, sizeBytes: bytes.count,
                bytes: isWhole ? bytes : Array(bytes.prefix(1))))
        if samples.last?.isWhole == false { samples[samples.count - 1].hashes = Hashes(of: bytes) }
    }

    private mutating func add(_ record: StoredRecord?, _ forms: RecordForms) {
        guard let record, !samples.contains(where: { $0.key?.elementsEqual(record.key) == true }),
            samples.reduce(record.key.count, { $0 + ($1.key?.count ?? 0) }) <= Self.keyLimitBytes,
            samples.isEmpty
                || samples.reduce(record.byteCount, { $0 + $1.sizeBytes }) <= Self.workLimitBytes
        else { return }
        add(record.storedBytes, key: Array(record.key), form: forms.form(of: record))
    }

    func fingerprint(hash: UInt64) -> ReplayFingerprint {
        var evidence = ByteWriter()
        for number in [summary, totals?.digest, totals?.sizeBytes] { evidence.write(number ?? 0) }
        coversObjects.encode(into: &evidence)
        for sample in samples {
            evidence.writeBlob(sample.key ?? [])
            evidence.write(UInt8(sample.form ?? 0))
            evidence.write(UInt32(clamping: sample.sizeBytes))
            evidence.writeBlob(sample.bytes)
            guard let all = sample.hashes else { continue }
            for hash in [all.digest, all.content, all.ordered, all.unordered] {
                evidence.write(hash)
            }
        }
        return ReplayFingerprint(hash: hash, evidence: evidence.bytes)
    }
}

extension ReplayEvidence {
    /// Samples the records that were written last, and a large one, which shows much of its encoding.
    init(of storage: RecordStorage, _ forms: RecordForms) {
        defer { extendLifetime(storage) }
        let sum: RecordSum = storage.tree.sum
        self.init(summary: UInt64(sum.count), totals: (sum.digest, UInt64(sum.byteCount)))
        coversObjects = storage.isWatched && !storage.mayHaveStaleHashes
        guard sum.count > 0 else { return }
        for key in storage.recentKeys.reversed() { add(storage.tree[key], forms) }
        let page: RecordPage = storage.tree.page(at: .start)
        let largest: Int? = (0..<page.count).max { page[$0].byteCount < page[$1].byteCount }
        // A value of a standard type only has to show what type it has.
        guard let largest, forms.hasCustomValues || page[largest].byteCount < 200 else { return }
        add(page[largest], forms)
    }

    /// Nil if the fingerprint is of another kind.
    init?(in fingerprint: ReplayFingerprint) {
        let read: ReplayEvidence? =
            fingerprint.evidence.isEmpty
            ? try? fingerprint.basis.withUnsafeBytes { try Self(oldBasis: $0) }
            : try? fingerprint.evidence.withUnsafeBytes { try Self($0) }
        guard let read else { return nil }
        self = read
        guard !fingerprint.isOfSameEntry else { return }
        totals = nil
        for index in samples.indices { samples[index].key = nil }
    }

    private init(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        self.init(summary: try reader.read())
        totals = (try reader.read(), try reader.read())
        coversObjects = try Bool(from: &reader)
        while reader.remaining > 0 {
            var sample = Sample(
                key: Array(try reader.readBlob()), form: Int(try reader.read(UInt8.self)),
                sizeBytes: Int(try reader.read(UInt32.self)), bytes: Array(try reader.readBlob()))
            if !sample.isWhole {
                sample.hashes = Hashes(
                    digest: try reader.read(), content: try reader.read(),
                    ordered: try reader.read(), unordered: try reader.read())
            }
            samples.append(sample)
        }
    }
}

extension ReplayEvidence.Hashes {
    init(of bytes: [UInt8]) {
        func hash(_ order: ContentHash.Order) -> UInt32 {
            UInt32(truncatingIfNeeded: ContentHash.of(bytes, order: order))
        }
        self.init(
            digest: UInt32(
                truncatingIfNeeded: bytes.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }),
            content: hash(.ofScalars), ordered: hash(.counted), unordered: hash(.ignored))
    }
}

extension RecordStorage {
    private static var recentKeyLimit: Int { 6 }

    func noteRecent(_ key: UnsafeRawBufferPointer) {
        let known: Int? = recentKeys.firstIndex { $0.withUnsafeBytes { isSame($0, key) } }
        // The memory of a key is used again.
        var added: [UInt8] =
            known != nil || recentKeys.count == Self.recentKeyLimit
            ? recentKeys.remove(at: known ?? 0) : []
        added.replaceSubrange(added.indices, with: key)
        recentKeys.append(added)
    }
}
