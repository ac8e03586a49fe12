import KraftRouting

/// Applies entries to a `RecordStateMachine`: judges each run of its code, and notes the changes for feeds.
extension TransactionalMachine: FollowableState where Machine: RecordStateMachine {
    package static var isFollowable: Bool { !(Machine.self is any UnfollowedStateMachine.Type) }

    package mutating func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing ownership: KeyOwnership?,
        replies: inout ReplyBuffer, noting log: ChangeLog
    ) {
        if ownership != nil, program.recordKind == nil {
            program.recordKind = support.kind(at: program.step)
        }
        let (tracker, undoLog): (RecordTracker, RecordUndoLog) = (log.unusedTracker(), log.undoLog)
        undoLog.audit(ownership)
        setForms(of: undoLog)
        judgesAdvance = undoLog.judgesFootprints
        withRecords {
            tracker.begin(&$0)
            undoLog.begin(&$0)
        }
        if let advance, program.hasHolds {
            program.holds.expire(beside: transactions, at: advance.time)
        }
        if let advance {
            if judgesAdvance {
                // Only expiries may be due.
                if expiry == nil || nextAdvance ?? .never <= advance.time {
                    self.advance(at: advance, undoLog)
                }
                if isExpiring { expireRecords(at: advance, before: nil, undoLog) }
            } else {
                self.advance(at: advance)
            }
            withRecords { tracker.endEntry(at: advance.index, &$0) }
        }
        let lastMarked: Int = batch.entries.lastIndex { TransactionMark.begins($0.bytes) } ?? -1
        var offset: Int = 0
        while offset < batch.count, !replies.isStopped {
            if hasDefaultBatch, offset > lastMarked, !isContended, !isSealed {
                let count: Int = replies.count
                undoLog.tracker = tracker
                undoLog.expires = judgesAdvance && isExpiring
                withLocks(in: undoLog.audit) { $0.applyToMachine(batch.from(offset), &replies) }
                // The default batch ends early where a deadline must be judged.
                offset += replies.count - count
                guard offset < batch.count, !replies.isStopped else { break }
                undoLog.tracker = nil
            }
            applyOne(batch.only(offset), &replies, undoLog)
            withRecords { tracker.endEntry(at: batch.index(at: offset), &$0) }
            offset += 1
        }
        undoLog.end()
        judgesAdvance = false
        if expiry != nil { updateNextExpiry() }
        let sampled: UnsafeRawBufferPointer? = support.hasCustomValues ? log.lastKey : nil
        let isUnjudged: Bool = !undoLog.judgesFootprints && (batch.count > 0 || advance != nil)
        log.endBatch(in: &recordStorage, sampled: sampled, isUnjudged: isUnjudged)

        log.workingSet?.pointee.add(Unmanaged.passUnretained(support).toOpaque(), byteCount: 48)
    }

    private func setForms(of log: RecordUndoLog) {
        if log.target != nil || support.converts { log.target = support.target(at: program.step) }
        guard log.checkedForms != nil || program.checksWrites != nil else { return }
        log.checkedForms = program.checksWrites == nil ? nil : Machine.recordForms
    }

    private mutating func applyOne(
        _ batch: CommittedBatch, _ replies: inout ReplyBuffer, _ log: RecordUndoLog
    ) {
        let entry: CommittedBatch.Entry = batch.entries[0]
        if judgesAdvance, let due = nextAdvance, due <= entry.time,
            Self.transaction(entry.bytes) != nil || Self.key(in: entry.bytes) != nil
        {
            batch.progress?.pointee = entry.index.rawValue
            advance(at: entry.context, log)
        }
        if judgesAdvance, mayExpireRecords(at: entry.time), let keys = Self.keys(in: entry.bytes) {
            batch.progress?.pointee = entry.index.rawValue
            expireRecords(at: entry.context, before: keys, log)
        }
        guard !TransactionMark.begins(entry.bytes) else {
            apply(batch, replies: &replies)
            setForms(of: log)
            return withRecords { log.settle(&$0, as: .unjudged) }
        }
        // The default batch begins its command again, so it doesn't matter whether that is known yet.
        // Only a writer's turn needs the key of a command that doesn't run.
        log.audit?.begin(
            judgesAdvance && (!hasDefaultBatch || program.hasHolds)
                ? Self.key(in: entry.bytes) : nil)
        // A batch of the program's own would call `advance` as a part of the command.
        let isStillDue: Bool =
            judgesAdvance && !hasDefaultBatch && machine.nextDeadline ?? .never <= entry.time
        if program.hasWaiters { program.reservations.expire(at: entry.time) }
        if program.hasHolds { program.holds.expire(beside: transactions, at: entry.time) }
        if expiry != nil { log.audit?.dueRecords = overdueRecords }
        defer { if expiry != nil { log.audit?.dueRecords = nil } }
        log.audit?.startRecording(besides: nil)
        if isStillDue { applyByDefault(batch, &replies) } else { apply(batch, replies: &replies) }
        log.audit?.stopRecording()
        guard !replies.isStopped || !judgesAdvance else { return withRecords { log.undo(&$0) } }
        if isStillDue {
            log.hasDefaultBatch = false
        } else if log.hasDefaultBatch {
            hasDefaultBatch = true
        } else if let probes = probes(for: log) {
            log.audit?.recorder.pointee.footprint?.noteProbes(probes)
            log.audit?.recorder.pointee.footprint?.excuseRanges(of: probes)
        }
        withLocks(in: log.audit) { $0.withRecords { log.settle(&$0, &replies) } }
        updateReservation(of: entry, log.audit, replies)
        if program.hasHolds { queueWriter(of: log.audit, at: entry.context) }
    }

    /// The keys that an entry names; nil if it can't be decoded, or is no call.
    private static func keys(in entry: UnsafeRawBufferPointer) -> KeySet? {
        if case .reserve(let keys, _) = CallNote(entry: entry) { return keys }
        let keys: [[UInt8]]? =
            key(in: entry).map { [$0] } ?? transaction(entry).map { $0.ownKeys.map(\.bytes) }
        return keys.map { KeySet($0.map(KeyInterval.init(key:))) }
    }

    private static func key(in command: UnsafeRawBufferPointer) -> [UInt8]? {
        guard !TransactionMark.begins(command) else { return nil }
        var reader = ByteReader(command)
        return (try? Machine.Command(from: &reader)).map { Machine.key(of: $0) as [UInt8] }
    }

    /// Advances the machine under the `KeyRule`. A run that is undone is deferred.
    private mutating func advance(at context: ApplyContext, _ log: RecordUndoLog) {
        let earlier: DeferredAdvance? = program.deferredAdvance
        guard let audit = log.audit, earlier?.retryTime ?? .zero <= context.time else { return }
        program.deferredAdvance = nil
        audit.begin(nil)
        audit.startRecording(besides: nil)
        advanceMachine(at: context)
        audit.stopRecording()
        if let probes = probes(for: log) { audit.recorder.pointee.footprint?.noteProbes(probes) }
        let footprint: Footprint? = program.hasHolds ? audit.recorder.pointee.footprint : nil
        withLocks(in: audit) { $0.withRecords { log.settle(&$0, as: .deadline) } }
        if let held = audit.heldWrites {
            audit.rejection = .waits((footprint ?? held).keySet(with: nil))
            queueWriter(of: audit, at: context)
        }
        guard let verdict = audit.rejection.take(), nextAdvance ?? .never <= context.time else {
            return
        }
        program.deferredAdvance = DeferredAdvance(verdict, after: earlier, at: context.time)
    }

    /// What `nextDeadline` looks at, if the last run has left a footprint. `advance`, and a batch of
    /// the program's own, look there too.
    private func probes(for log: RecordUndoLog) -> Footprint? {
        guard judgesAdvance, log.audit?.recorder.pointee.footprint != nil else { return nil }
        var probes: Footprint?
        FootprintRecorder.record(besides: nil, into: &probes) { _ = machine.nextDeadline }
        return probes
    }

    package func visitRecords(in interval: KeyInterval, _ visit: RecordVisitor) -> Bool {
        let tree: RecordTree = machine.records.table.copy()
        var value = ByteWriter()
        tree.visit(from: tree.location(of: interval.start)) { record in
            guard interval.contains(record.key) else { return false }
            value.removeAll()
            record.encodeValue(into: &value)
            return value.bytes.withUnsafeBytes { visit(record.key, $0, nil) }
        }
        return true
    }
}

extension ChangeLog {
    /// Not generic, because it would look up the machine's type for each batch.
    @inline(never)
    fileprivate func endBatch(
        in records: inout RecordStorage, sampled: UnsafeRawBufferPointer?, isUnjudged: Bool
    ) {
        RecordStorage.makeUnique(&records)
        records.tracker = nil
        if isUnjudged { records.mayHaveStaleHashes = true }
        if let sampled { records.noteRecent(sampled) }
        if let workingSet { records.describeMemory(in: &workingSet.pointee) }
    }
}
