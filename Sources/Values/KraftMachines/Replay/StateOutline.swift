/// What is known about two states that should be equal.
package enum StateVerdict: Sendable {
    case same
    case different
    /// Their bytes differ, but their values may not.
    case unproven
}

/// The hashes of a state's values, property by property. Replicas whose digests differ compare their
/// outlines, which depend neither on the order of a process's sets nor on a program's encoding.
package struct StateOutline: Hashable, Sendable {
    private struct Entry: Hashable {
        var path: UInt32
        var sums: ValueSurvey.Sums
    }

    private static let entryLimit: Int = 256
    /// Of more records, each outline has another share.
    private static let recordLimit: Int = 50_000

    /// A hash of what no encoding changes, such as the keys.
    package var keys: UInt64 = 0
    /// A hash of the encoded values in which no order counts.
    private var content: UInt64 = 0
    /// See `ValueSurvey.total`.
    private var total: UInt64 = 0
    /// A hash of all bytes, if the machine's digest is another hash. Otherwise zero.
    package var snapshotDigest: UInt64 = 0
    /// Whether records or paths are left out.
    private var isPartial: Bool = false
    /// Ascending by path.
    private var entries: [Entry] = []

    /// Only the paths that both outlines have prove anything. So a property may be added or renamed.
    ///
    /// - Parameter hasSameDecoder: Whether this program has decoded the values of both.
    package func verdict(against other: StateOutline, hasSameDecoder: Bool = false) -> StateVerdict
    {
        guard keys == other.keys else { return .different }
        let hasOtherBytes: Bool = content != other.content
        // An optional that only one program always fills may have got a default.
        let mayHaveDefault: Bool =
            !hasSameDecoder
            && entries.contains { own in
                other.entries.contains { $0.path == own.path && $0.sums.hasNil != own.sums.hasNil }
            }
        var (unmatched, added): ([Entry], [Entry]) = (other.entries, [])
        for entry in entries {
            guard let index = unmatched.firstIndex(where: { $0.path == entry.path }) else {
                added.append(entry)
                continue
            }
            let theirs: ValueSurvey.Sums = unmatched.remove(at: index).sums
            guard entry.sums.ordered != theirs.ordered, !mayHaveDefault || theirs.optional == 0
            else { continue }
            // Other values must show in the bytes, or they are in a property that isn't stored.
            let hasOtherSum: Bool = entry.sums.unordered != theirs.unordered
            let isProof: Bool =
                entry.sums.isEnum && theirs.isEnum ? hasOtherSum : !hasOtherSum || hasOtherBytes
            if isProof { return .different }
        }
        guard !isPartial, !other.isPartial else { return .unproven }
        // An added optional is nil in all that the other program stores.
        let extra: [Entry] = added + unmatched
        if hasOtherBytes, added.isEmpty || unmatched.isEmpty,
            extra.allSatisfy({ entry in extra.contains { $0.path == entry.sums.optional } }),
            extra.contains(where: { $0.sums.hasNil && $0.sums.unordered != 0 })
        {
            return .different
        }
        guard entries == other.entries else { return .unproven }
        return total != other.total ? .different : hasOtherBytes ? .unproven : .same
    }
}

extension StateOutline {
    private struct Builder {
        var outline = StateOutline()
        private var stored = ValueSurvey()
        /// The same values after they were decoded again. What differs isn't stored, such as a cache.
        private var restored = ValueSurvey()
        /// The same values as a migration converts them. Nil without a conversion.
        private var converted: ValueSurvey?

        mutating func add(digest: UInt64) {
            stored.add(hash: digest)
            restored.add(hash: digest)
            outline.content &+= digest
        }

        mutating func add(_ value: any BinaryCodable, record: UInt64) {
            let bytes: [UInt8] = value.storedBytes
            outline.content &+= ContentHash.mix(record, ContentHash.of(bytes, order: .ignored))
            stored.add(value, record: record)
            guard let copy = type(of: value).restored(from: bytes) else {
                return restored.add(value, record: record)
            }
            restored.add(copy, record: record)
        }

        mutating func add(converted value: any BinaryCodable, record: UInt64) {
            if converted == nil { converted = ValueSurvey() }
            converted?.add(value, record: record)
        }

        func finish() -> StateOutline {
            let removed: [UInt64] = converted.map(stored.paths(lostIn:)) ?? []
            var done: StateOutline = outline
            done.total = stored.total
            let entries: [Entry] = stored.sums
                .filter { restored.sums[$0.key] == $0.value && !removed.contains($0.key) }
                .map { Entry(path: UInt32(truncatingIfNeeded: $0.key), sums: $0.value) }
            done.entries = Array(entries.sorted { $0.path < $1.path }.prefix(entryLimit))
            if stored.isPartial || done.entries.count < stored.sums.count { done.isPartial = true }
            return done
        }
    }

    /// For a state of which only hashes are known. It differs from another one if both hashes do.
    package init(digest: UInt64, content: UInt64) {
        var builder = Builder()
        builder.add(digest: digest)
        self = builder.finish()
        self.content = content
    }

    init(of value: any BinaryCodable) {
        var builder = Builder()
        builder.add(value, record: 0)
        self = builder.finish()
    }

    /// - Parameter round: The same number on all replicas, which picks the share of a large state.
    init(of tree: borrowing RecordTree, _ forms: RecordForms, round: UInt64) {
        let isStandard: [Bool] = (0...forms.newest).map { ValueKind.isStandard(forms.type(of: $0)) }
        let shareCount = UInt64(tree.sum.count / Self.recordLimit + 1)
        var (builder, standardDigest): (Builder, UInt64) = (Builder(), 0)
        tree.visitAll { record in
            let key: UInt64 = StableHash.xxh3(record.key, seed: 0)
            builder.outline.keys &+= key
            if isStandard[forms.form(of: record)] {
                standardDigest &+= record.summary.digest
            } else if (key &+ round) % shareCount != 0 {
                builder.outline.isPartial = true
            } else {
                builder.add(record.storedValue, record: key)
                guard record.earlier != nil else { return }
                builder.add(converted: record.type.load(record.value), record: key)
            }
        }
        if standardDigest != 0 { builder.add(digest: standardDigest) }
        self = builder.finish()
    }
}

extension ValueSurvey {
    /// The paths whose values a conversion neither keeps nor moves. The later program can only guess
    /// what the earlier one stores there.
    func paths(lostIn converted: ValueSurvey) -> [UInt64] {
        let moved: [UInt32] = converted.sums.filter { sums[$0.key] == nil }.map(\.value.unordered)
        return sums.filter { path, own in
            converted.sums[path] == nil && (own.unordered == 0 || !moved.contains(own.unordered))
        }.map(\.key)
    }
}

extension StateOutline: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        for hash in [keys, content, total, snapshotDigest] { writer.write(hash) }
        isPartial.encode(into: &writer)
        writer.write(UInt16(entries.count))
        for entry in entries {
            for hash in [entry.path, entry.sums.ordered, entry.sums.unordered, entry.sums.optional]
            {
                writer.write(hash)
            }
            for flag in [entry.sums.isEnum, entry.sums.hasNil] { flag.encode(into: &writer) }
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (keys, content) = (try reader.read(), try reader.read())
        (total, snapshotDigest) = (try reader.read(), try reader.read())
        isPartial = try Bool(from: &reader)
        let count: UInt16 = try reader.read()
        guard count <= Self.entryLimit else { throw ByteReader.Malformed() }
        for _ in 0..<count {
            let path: UInt32 = try reader.read()
            let sums = ValueSurvey.Sums(
                ordered: try reader.read(), unordered: try reader.read(),
                optional: try reader.read(), isEnum: try Bool(from: &reader),
                hasNil: try Bool(from: &reader))
            entries.append(Entry(path: path, sums: sums))
        }
    }
}
