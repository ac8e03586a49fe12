/// A hash of what a state machine has made of its commands. A node notes it in its log, and compares
/// it after a restart, when it has applied the same commands again.
///
/// Unlike a digest, it doesn't depend on the order of fields.
package struct ReplayFingerprint: Hashable, Sendable {
    package static let evidenceLimitBytes: Int = 4_096
    /// A machine that writes more than this piece by piece gets `tooLarge`.
    fileprivate static let streamLimitBytes: Int = 4 << 20
    /// It is noted all the same, so that the next start says that its replay is unproven.
    package static let tooLarge = ReplayFingerprint(hash: 0, basis: [0])

    package var hash: UInt64
    /// Tells a later program whether it calculates hashes in the same way. Never longer than 200 bytes.
    package var basis: [UInt8]
    /// The encoded `ReplayEvidence`, if there is any. Notes then have it in place of `basis`.
    package var evidence: [UInt8]
    /// False if it may be that of another entry than the one that it is compared with. Then only the
    /// encoding tells whether it is comparable.
    package var isOfSameEntry: Bool = true

    package init(hash: UInt64, basis: [UInt8] = [], evidence: [UInt8] = []) {
        (self.hash, self.basis, self.evidence) = (hash, basis, evidence)
    }

    /// What replicas compare besides their digests.
    package var contentHash: UInt64? { basis == Self.tooLarge.basis ? nil : hash }

    /// Whether both are of the very same bytes, so that comparing them takes no time.
    package func isIdentical(to other: ReplayFingerprint) -> Bool {
        hash == other.hash && evidence.prefix(16) == other.evidence.prefix(16)
    }

    /// The result of `fingerprint(comparableTo: self)`.
    fileprivate func answer(_ verdict: StateVerdict) -> ReplayFingerprint? {
        verdict == .unproven ? nil : ReplayFingerprint(hash: verdict == .same ? hash : ~hash)
    }
}

/// How a type of state machine gives its `ReplayFingerprint`.
package enum Fingerprinting: Sendable {
    /// It has none. What Kraft's own machines do with an entry belongs to the format.
    case none
    /// In constant time.
    case cheap
    /// In a time that grows with the state.
    case expensive
}

/// A state machine that has a way of its own to give its fingerprint.
package protocol CustomFingerprinting: StateMachine {
    func customFingerprint(comparableTo earlier: ReplayFingerprint?) -> ReplayFingerprint?
}

extension StateMachine {
    /// The fingerprint of the present state. Call it where `apply` runs, or on a copy.
    ///
    /// - Parameter earlier: The fingerprint that the result will be compared with.
    /// - Returns: Nil if there is none, or if the states may or may not be equal. Otherwise it has the
    ///   hash of `earlier` exactly if they are.
    package func fingerprint(comparableTo earlier: ReplayFingerprint?) -> ReplayFingerprint? {
        // Casting the value would copy it to the heap.
        func ask<Custom: CustomFingerprinting>(_: Custom.Type) -> ReplayFingerprint? {
            withUnsafePointer(to: self) {
                UnsafeRawPointer($0).assumingMemoryBound(to: Custom.self).pointee.customFingerprint(
                    comparableTo: earlier)
            }
        }
        let traits: MachineTraits = Self.traits
        guard traits.fingerprinting != .none else { return nil }
        if let wrapper = traits.wrapper { return ask(wrapper) }
        if let relational = traits.relational { return ask(relational) }
        if let records = traits.records {
            return records.recast(self).fingerprintOfRecords(comparableTo: earlier)
        }
        return fingerprintOfSnapshot(comparableTo: earlier)
    }

    /// The outline of the present state, which may take a while. Nil without a fingerprint.
    ///
    /// - Parameter round: The same number on all replicas, and another at each comparison.
    package func outline(round: UInt64) -> StateOutline? {
        let traits: MachineTraits = Self.traits
        guard traits.fingerprinting != .none, !traits.isRelational else { return nil }
        if let wrapper = traits.wrapper { return wrapper.recast(self).customOutline(round: round) }
        if let records = traits.records { return records.recast(self).outlineOfRecords(round) }
        guard let (bytes, state) = encodedSnapshot() else { return nil }
        var outline: StateOutline =
            state.map(StateOutline.init(of:))
            ?? StateOutline(digest: digest(), content: ContentHash.of(bytes))
        outline.snapshotDigest = bytes.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
        return outline
    }

    /// Nil if it is too large. The state is nil if the snapshot is written piece by piece.
    private func encodedSnapshot() -> (bytes: [UInt8], state: (any BinaryCodable)?)? {
        var snapshot: Snapshot = snapshot()
        if let whole = snapshot as? any WholeSnapshot {
            return (whole.wholeState.storedBytes, .some(whole.wholeState))
        }
        var (piece, bytes): (ByteWriter, [UInt8]) = (ByteWriter(), [])
        while snapshot.writePiece(into: &piece) {
            bytes += piece.bytes
            piece.removeAll()
            guard bytes.count <= ReplayFingerprint.streamLimitBytes else { return nil }
        }
        return snapshot.failure == nil ? (bytes, nil) : nil
    }

    /// A program may change its digest, and equal states may have different snapshots. So a state
    /// counts as different only if both differ.
    private func fingerprintOfSnapshot(comparableTo earlier: ReplayFingerprint?)
        -> ReplayFingerprint?
    {
        guard let (bytes, state) = encodedSnapshot() else {
            return earlier == nil ? .tooLarge : nil
        }
        let hash: UInt64 = ContentHash.of(bytes)
        guard let earlier else {
            var evidence = ReplayEvidence(summary: digest(), totals: (0, UInt64(bytes.count)))
            evidence.add(bytes, key: [], form: 0)
            return evidence.fingerprint(hash: hash)
        }
        guard let old = ReplayEvidence(in: earlier), let sample = old.samples.first else {
            return hash == earlier.hash ? earlier : nil
        }
        if old.summary == digest() || hash == earlier.hash && (old.totals == nil || state == nil) {
            return earlier
        }
        if let state {
            return earlier.answer(state.check(old).verdict(hasSameHash: hash == earlier.hash))
        }
        // Without a type, only the same version and size suggest the same encoding.
        let hashes: ReplayEvidence.Hashes? =
            sample.isWhole ? .init(of: sample.bytes) : sample.hashes
        let isProof: Bool =
            bytes.first == sample.bytes.first && bytes.count == sample.sizeBytes
            && hashes?.unordered != ReplayEvidence.Hashes(of: bytes).unordered
        return earlier.answer(isProof ? .different : .unproven)
    }
}

private protocol WholeSnapshot {
    var wholeState: any BinaryCodable { get }
}

extension EncodedSnapshot: WholeSnapshot {
    fileprivate var wholeState: any BinaryCodable { state }
}

extension BinaryCodable {
    fileprivate func check(_ evidence: ReplayEvidence) -> ReplayCheck {
        var records = Records<Self>()
        records[""] = .some(self)
        return ReplayCheck(evidence, against: records.storage, RecordForms(of: Self.self))
    }
}

extension RecordStateMachine {
    fileprivate func outlineOfRecords(_ round: UInt64) -> StateOutline {
        StateOutline(of: records.storage.tree, Self.recordForms, round: round)
    }

    fileprivate func fingerprintOfRecords(comparableTo earlier: ReplayFingerprint?)
        -> ReplayFingerprint?
    {
        let sum: RecordSum = records.storage.tree.sum
        guard let earlier else {
            return ReplayEvidence(of: records.storage, Self.recordForms)
                .fingerprint(hash: UInt64(sum.contentHash))
        }
        let hasSameHash: Bool = earlier.hash == sum.contentHash
        guard let old = ReplayEvidence(in: earlier) else { return hasSameHash ? earlier : nil }
        if hasSameHash, old.totals?.digest ?? sum.digest == sum.digest { return earlier }
        // Only `TransactionalMachine` sets the upper half of the hash, and has found other locks.
        if earlier.isOfSameEntry, old.summary != sum.count || earlier.hash > UInt32.max {
            return earlier.answer(.different)
        }
        let check = ReplayCheck(old, against: records.storage, Self.recordForms)
        return earlier.answer(check.verdict(hasSameHash: hasSameHash))
    }
}

/// Adds a group's transactions to what replicas compare.
extension TransactionTable {
    /// A hash of which keys are locked, and which attempts are committed. The records in locks and the
    /// replies in decisions are left out, because their encoding may change.
    private var comparedHash: UInt64 {
        var own = StableHash()
        for lock in locks { lock.key.bytes.withUnsafeBytes { own.combine(bytes: $0) } }
        for decision in decisions {
            guard case .committed = decision.outcome else { continue }
            decision.head.primary.bytes.withUnsafeBytes { own.combine(bytes: $0) }
        }
        return own.value
    }

    func added(to outline: StateOutline) -> StateOutline {
        var outline: StateOutline = outline
        outline.keys ^= comparedHash
        // The digest has the encoded records and replies of transactions.
        if !isEmpty { outline.snapshotDigest = 0 }
        return outline
    }

    func fingerprint(with machine: some StateMachine, comparableTo earlier: ReplayFingerprint?)
        -> ReplayFingerprint?
    {
        let own: UInt64 = comparedHash
        func toggled(_ other: ReplayFingerprint) -> ReplayFingerprint {
            var toggled: ReplayFingerprint = other
            toggled.hash ^= own
            return toggled
        }
        return machine.fingerprint(comparableTo: earlier.map(toggled)).map(toggled)
    }
}
