/// Decides whether a state whose hashes differ from those of a note has other values. It may visit all
/// records. See docs/decisions/0068-checked-replays.md.
///
/// A sampled record is decoded and compared as a value. The hashes of the other records are proof only
/// if nothing else explains them: neither a collection in hash order, nor a changed encoding.
struct ReplayCheck {
    /// In what two encodings are known to differ.
    private enum Difference {
        /// In the order of structs or of their fields.
        case orderOfBytes
        case orderOfElements
        /// In anything but the order of fields. The size is the same, or unknown.
        case bytes
        /// In more than order.
        case content(hasSameSize: Bool)
    }

    private typealias Values = ((StoredRecord) -> Bool) -> Void

    private let evidence: ReplayEvidence
    private let records: RecordStorage
    private let forms: RecordForms
    /// The sampled values that this program encodes as the earlier one did.
    private var known = ValueSurvey()
    private var probe = DecoderProbe()
    /// The most that this program changes when it writes a sampled value again.
    private var (changesOrder, changesBytes, changesContent): (Bool, Bool, Bool) = (
        false, false, false
    )

    init(_ evidence: ReplayEvidence, against records: RecordStorage, _ forms: RecordForms) {
        (self.evidence, self.records, self.forms) = (evidence, records, forms)
    }

    /// - Parameter hasSameHash: Whether the `ContentHash`es are equal.
    consuming func verdict(hasSameHash: Bool) -> StateVerdict {
        let records: RecordStorage = records
        defer { extendLifetime(records) }
        var sameCount: Int = 0
        let samples: [ReplayEvidence.Sample] = evidence.samples
        for sample in samples.filter(\.isWhole) + samples.filter({ !$0.isWhole }) {
            let verdict: StateVerdict = compare(sample)
            guard verdict != .different else { return verdict }
            if verdict == .same { sameCount += 1 }
        }
        guard sameCount < records.tree.sum.count else { return .same }
        let all: Values = { records.tree.visit(while: $0) }
        if hasSameHash {
            // Without such collections, only the order of fields can have changed.
            let traits = EncodingTraits(forms, coversObjects: coversObjects, all)
            if !traits.survey.hasNestedOrder, !traits.isHandWritten, !traits.isUnreliable,
                forms.hasCustomValues
            {
                return .same
            }
        }
        let hasOtherSize: Bool =
            evidence.totals.map { $0.sizeBytes != records.tree.sum.byteCount } ?? false
        let difference: Difference =
            hasSameHash ? .orderOfBytes : hasOtherSize ? .content(hasSameSize: false) : .bytes
        return isProof(difference, in: all) ? .different : .unproven
    }

    // MARK: Samples

    private mutating func compare(_ sample: ReplayEvidence.Sample) -> StateVerdict {
        guard let key = sample.key else { return learn(from: sample) }
        guard let record = records.tree[key], forms.form(of: record) == sample.form else {
            return .different
        }
        let bytes: [UInt8] = record.storedBytes
        let hashes: ReplayEvidence.Hashes? = sample.isWhole ? nil : .init(of: bytes)
        guard sample.isWhole ? bytes != sample.bytes : hashes != sample.hashes else {
            trust(record.storedValue)
            return .same
        }
        guard let hashes, let old = sample.hashes else {
            return compare(sample.bytes, with: record)
        }
        if bytes.first != sample.bytes.first, !record.storedValue.isContainer {
            changesContent = true
        }
        guard hashes.ordered != old.ordered else {
            changesOrder = true
            return .same
        }
        let difference: Difference =
            hashes.unordered != old.unordered && hashes.content != old.content
            ? .content(hasSameSize: bytes.count == sample.sizeBytes) : .orderOfElements
        return isProof(difference) { _ = $0(record) } ? .different : .unproven
    }

    private mutating func compare(_ bytes: [UInt8], with record: StoredRecord) -> StateVerdict {
        let form: Int = forms.form(of: record)
        // A program that can't read the sample would refuse a snapshot too.
        guard let old = forms.value(bytes, inForm: form) else {
            return forms.canDecode(record) ? .different : .unproven
        }
        learn(from: old, bytes)
        // Both values go through the decoder, which may round or sort, and through the conversions.
        guard let own = forms.value(record.storedBytes, inForm: form),
            let present = forms.value(own, from: form, to: forms.newest),
            let earlier = forms.value(old, from: form, to: forms.newest)
        else { return .unproven }
        guard present.storedBytes != earlier.storedBytes else { return .same }
        return StateOutline(of: present).verdict(
            against: StateOutline(of: earlier), hasSameDecoder: true)
    }

    /// A sample without a key tells only about the encoding.
    private mutating func learn(from sample: ReplayEvidence.Sample) -> StateVerdict {
        guard sample.isWhole else { return .unproven }
        for form in sample.form.map({ $0...$0 }) ?? 0...forms.newest {
            guard let old = forms.value(sample.bytes, inForm: form) else { continue }
            learn(from: old, sample.bytes)
            return .unproven
        }
        return records.tree.visit(while: forms.canDecode) == records.tree.end
            ? .different : .unproven
    }

    private mutating func learn(from old: any BinaryCodable, _ bytes: [UInt8]) {
        let (before, after) = (
            ReplayEvidence.Hashes(of: bytes), ReplayEvidence.Hashes(of: old.storedBytes)
        )
        if before != after { changesOrder = true }
        if before.content != after.content {
            changesBytes = true
            if before.unordered != after.unordered { changesContent = true }
        }
        trust(old)
    }

    private mutating func trust(_ value: any BinaryCodable) {
        known.add(value)
        for part in ValueKind.customParts(of: value) {
            if let tree = part.codableTree { probe.trust(tree) }
        }
    }

    // MARK: Hashes

    private var coversObjects: Bool { evidence.coversObjects && !records.mayHaveStaleHashes }

    /// Whether only other values can explain such a difference in these records.
    private mutating func isProof(_ difference: Difference, in visit: Values) -> Bool {
        guard !changesContent else { return false }
        guard forms.hasCustomValues else { return true }
        let traits = EncodingTraits(forms, coversObjects: coversObjects, visit)
        guard !traits.isUnreliable else { return false }
        let hasHashOrder: Bool = traits.hasHashOrder || changesBytes
        let isKnown: Bool = traits.survey.layouts.isSubset(of: known.layouts)
        var needsOrder: Bool = true
        switch difference {
        case .orderOfBytes: guard isKnown, !changesOrder else { return false }
        case .orderOfElements:
            guard !traits.survey.hasStructKeys, isKnown || !traits.isHandWritten else {
                return false
            }
        case .bytes:
            // A later version of a hand-written encoding hardly has the same size.
            guard isKnown || !traits.isHandWritten || evidence.totals != nil else { return false }
        case .content(let hasSameSize):
            guard isKnown || !traits.isHandWritten || hasSameSize else { return false }
            // The size of a hand-written encoding may depend on the order, and so does that of the
            // numbers of many names.
            needsOrder = traits.isHandWritten || traits.hasManyNames || traits.hasContainers
        }
        guard !needsOrder || !hasHashOrder else { return false }
        runProbe(visit, traits)
        guard !probe.isLenient, needsOrder else { return !probe.isLenient }
        probe.triesOrder = true
        runProbe(visit, traits)
        return !probe.dropsOrder
    }

    private mutating func runProbe(_ visit: Values, _ traits: EncodingTraits) {
        visit { record in
            for part in ValueKind.customParts(of: record.storedValue) {
                guard let tree = part.codableTree, let type = type(of: part) as? any Codable.Type
                else { continue }
                probe.probe(tree, as: type, hasSets: traits.survey.unorderedElements > 0)
            }
            return !probe.isLenient
        }
    }
}

/// What reflection tells about the encoding of some records.
private struct EncodingTraits {
    private(set) var survey = ValueSurvey()
    /// Kraft hasn't sorted some set or dictionary, or a value is written as JSON, whose keys have no order.
    private(set) var hasHashOrder: Bool = false
    private(set) var isHandWritten: Bool = false
    private(set) var hasContainers: Bool = false
    /// No hash of these records proves anything.
    private(set) var isUnreliable: Bool = false

    /// Names beyond the 24th take two bytes.
    var hasManyNames: Bool { survey.sums.count > 16 }

    init(_ forms: RecordForms, coversObjects: Bool, _ visit: ((StoredRecord) -> Bool) -> Void) {
        var (earlier, converted): (ValueSurvey, ValueSurvey) = (ValueSurvey(), ValueSurvey())
        let isStandard: [Bool] = (0...forms.newest).map { ValueKind.isStandard(forms.type(of: $0)) }
        visit { record in
            guard !isStandard[forms.form(of: record)] else { return true }
            let objectCount: Int = survey.objectCount
            add(record.storedValue)
            // An object that wasn't lent may have changed since its record was hashed.
            if survey.objectCount > objectCount, !coversObjects || !record.summary.hasObjects {
                isUnreliable = true
            }
            guard record.earlier != nil else { return true }
            earlier.add(record.storedValue)
            converted.add(record.type.load(record.value))
            return true
        }
        if survey.isPartial || !earlier.paths(lostIn: converted).isEmpty { isUnreliable = true }
    }

    private mutating func add(_ value: any BinaryCodable) {
        let (unordered, json): (UInt64, Int) = (survey.unorderedElements, survey.jsonCount)
        survey.add(value)
        let sorted: UInt64 = EncodingCounts.sortedElements
        let bytes: [UInt8] = value.storedBytes
        if EncodingCounts.sortedElements &- sorted != survey.unorderedElements - unordered
            || survey.jsonCount == json && bytes.hasJSON
        {
            hasHashOrder = true
        }
        if value.isContainer { hasContainers = true }
        isHandWritten =
            isHandWritten || ValueKind.customParts(of: value).contains { !$0.isWrittenByCodable }
    }
}

extension BinaryCodable {
    fileprivate var isContainer: Bool {
        ValueKind.isContainer(Self.self) || ValueKind.isStandard(Self.self)
    }

    fileprivate var isWrittenByCodable: Bool {
        Self.self is any Codable.Type && (ContentHash.isCodable(storedBytes) || codableTree != nil)
    }

    /// Nil if the type has an `encode(into:)` of its own.
    fileprivate var codableTree: ValueTree? {
        Self.self is any Codable.Type ? ValueTree(storedBytes) : nil
    }
}
