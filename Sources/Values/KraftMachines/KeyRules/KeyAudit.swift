import KraftRouting

/// Collects what each command of a batch touches, and has `KeyAdmission` and `KeyRule` judge it. It serves
/// records and SQL alike. For old entries, see `KeyAudit+WritesOnly`.
///
/// `@unchecked Sendable`: only the thread that applies the batch uses it.
package final class KeyAudit: @unchecked Sendable {
    /// Why a command must be undone.
    package enum Violation: Error {
        /// The caller retries.
        case locked
        case refused(String)
    }

    // Exclusivity is unchecked, because accesses can't overlap and each write makes several.
    @exclusivity(unchecked) var ownership: KeyOwnership {
        didSet { recorder.pointee.follow(ownership) }
    }
    @exclusivity(unchecked) var rule = KeyRule()
    /// Nil if no call must wait. It is set only while commands run, so that it isn't copied when it changes.
    @exclusivity(unchecked) var admission: KeyAdmission?
    /// What the old entries that were kept have written together.
    @exclusivity(unchecked) var links: KeyLinks?
    /// The verdict on the last run, unless that was allowed.
    @exclusivity(unchecked) var rejection: KeyRule.Verdict?
    /// What the commands of a transaction have used besides their keys. Nil outside of one.
    @exclusivity(unchecked) var shareReads: [(reader: [UInt8], keys: KeySet)]?
    /// The keys that were written, also with the value that they had. Nil outside of a rehearsal.
    @exclusivity(unchecked) var rehearsedWrites: [[UInt8]]?
    /// The keys with shared locks that the last run has written.
    @exclusivity(unchecked) var blockedWrites: Footprint?
    /// The records that were due before the run, and haven't expired yet. Set for one command.
    @exclusivity(unchecked) var dueKeys: DueKeys?
    /// It has a fixed address, because it is the thread's current recorder between two calls.
    let recorder: UnsafeMutablePointer<FootprintRecorder> = .allocate(capacity: 1)

    @exclusivity(unchecked) var ownKey: [UInt8]?
    /// The keys that the command has changed; nil while it has only one key.
    @exclusivity(unchecked) private var span: KeySpan?
    @exclusivity(unchecked) private var hasPut: Bool = false
    @exclusivity(unchecked) var violation: Violation?

    package init(_ ownership: KeyOwnership) {
        self.ownership = ownership
        recorder.initialize(to: FootprintRecorder(lendsObjects: true))
        recorder.pointee.follow(ownership)
    }

    deinit { recorder.deinitialize(count: 1).deallocate() }

    /// Begins a command. The key is nil for a deadline, and for an old entry if it isn't known.
    package func begin(_ key: [UInt8]?) {
        (ownKey, span, hasPut, violation) = (key, nil, false, nil)
        rejection = nil
    }

    /// Notes what this thread touches, until `stopRecording`. The key must stay valid for that long.
    package func startRecording(besides ownKey: UnsafeRawBufferPointer?) {
        if !judgesOnlyWrites { recorder.start(besides: ownKey) }
    }

    package func stopRecording() { recorder.stop() }

    /// Like `note` and `noteWrite`, for a row.
    package func noteRow(of key: UnsafeRawBufferPointer, isDeletion: Bool) {
        note(key, isDeletion: isDeletion)
        noteWrite(to: key)
    }

    /// Notes a write, even of the same value, for `SharedLocks` and rehearsals.
    func noteWrite(to key: UnsafeRawBufferPointer) {
        rehearsedWrites?.append(Array(key))
        guard admission?.sharedLocks.isEmpty == false,
            admission?.mustWait(.write(key: Array(key)), behind: nil) == true
        else { return }
        // Such a write is refused. Waiting would lock a key to which no cleaner's `finish` comes.
        if ownership.part.canLookUpKeys, !ownership.part.contains(key) { return }
        violation = .locked
        if blockedWrites == nil { blockedWrites = Footprint() }
        blockedWrites?.note(key)
    }

    /// Notes a key whose record or rows have changed.
    package func note(_ key: UnsafeRawBufferPointer, isDeletion: Bool) {
        hasPut = hasPut || !isDeletion
        // The command's route and the wrapper have checked its own key.
        guard ownKey?.elementsEqual(key) != true else { return }
        guard !judgesOnlyWrites else { return judgeWrite(to: key, isDeletion: isDeletion) }
        recorder.pointee.note(key, isDeletion ? .deleted : .stored)
        if !isDeletion, ownership.auditLevel < .positions, !ownership.partitionKey.isDeclared {
            link(key)
        }
    }

    func link(_ key: UnsafeRawBufferPointer) {
        if span == nil { span = ownKey.map { KeySpan($0, in: ownership.part) } }
        span?.add(Array(key))
    }

    /// Ends a run, which is kept unless this throws.
    package func end() throws(Violation) {
        if let violation { throw violation }
        if !judgesOnlyWrites { try judgeFootprint() }
        if hasPut, let written = span?.links { links = written.union(links) }
    }

    /// Ends a run in SQL that has thrown. Its error may come from what it has read, so it counts only
    /// if this doesn't throw. It links nothing.
    package func endFailedRun(checksBorders: Bool) throws(Violation) {
        blockedWrites = nil
        hasPut = false
        let binding: KeyBinding? = rule.binding
        defer { rule.binding = binding }
        if !judgesOnlyWrites { try judgeFootprint(checksBorders: checksBorders) }
    }

    private func judgeFootprint(checksBorders: Bool = true) throws(Violation) {
        guard var footprint = recorder.pointee.footprint.take() else { return }
        shareReads?.append((ownKey ?? [], footprint.keySet(with: nil)))
        if hasPut { ownKey?.withUnsafeBytes { footprint.note($0, .stored) } }
        rule.owned = checksBorders ? ownership.part : nil
        rule.partitionKey = ownership.partitionKey
        rule.level = ownership.auditLevel
        rule.isInTransaction = shareReads != nil
        let caller: KeyRule.Caller = ownKey.map { .command(key: $0) } ?? .deadline
        let verdict: KeyRule.Verdict =
            admission?.verdict(on: footprint, by: caller, under: rule, behind: dueKeys)
            ?? rule.verdict(on: footprint, by: caller)
        if case .allowed(let added) = verdict {
            if let added { rule.binding = added.union(rule.binding) }
            return
        }
        rejection = verdict
        if case .refused(let reason) = verdict { throw .refused(reason) }
        throw .locked
    }

    package static func quoted(_ key: some Collection<UInt8>) -> String {
        String(decoding: key.prefix(100), as: UTF8.self).debugDescription
    }
}

extension ReplyBuffer {
    /// Replies to a command that was undone.
    package mutating func append(_ violation: KeyAudit.Violation) {
        switch violation {
        case .locked: appendLocked()
        case .refused(let reason): refuse(CommandRefusal(reason))
        }
    }
}
