/// Applies a batch so that each command can be judged and undone, and its changes reach the feeds.
///
/// While only locks can hold a command back, `RecordStateMachine`'s default batch does all that itself, in code
/// that is specialized for the machine. Any other entry goes through `applyOne`, which is slower.
extension RecordKeyStorage {
    typealias Group = TransactionalMachine<Machine>

    func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing ownership: KeyOwnership?,
        to group: inout Group, replies: inout ReplyBuffer, noting log: ChangeLog
    ) {
        if ownership != nil, group.state.program.recordKind == nil {
            group.state.program.recordKind = valueKind(at: group.state.program.step)
        }
        let tracker: RecordTracker = log.unusedTracker()
        let undoLog: RecordUndoLog = log.undoLog
        undoLog.audit(ownership)
        setForms(of: undoLog, group.state.program)
        let isJudged: Bool = undoLog.isJudged
        group.state.isInJudgedBatch = isJudged
        group.machine.withRecords {
            tracker.begin(&$0)
            undoLog.begin(&$0)
        }
        if let advance {
            runDeadlines(at: advance, in: &group, undoLog)
            group.machine.withRecords { tracker.endEntry(at: advance.index, &$0) }
        }
        applyEntries(of: batch, to: &group, &replies, tracker, log)
        undoLog.end()
        group.state.isInJudgedBatch = false
        if expiry != nil { updateNextExpiry(in: &group.machine, &group.state) }
        log.endBatch(
            in: &group.machine.records.storage, sampled: hasCustomValues ? log.lastKey : nil,
            isUnjudged: !isJudged && (batch.count > 0 || advance != nil))
        log.workingSet?.pointee.add(Unmanaged.passUnretained(self).toOpaque(), byteCount: 64)
    }

    @inline(__always)
    private func applyEntries(
        of batch: CommittedBatch, to group: inout Group, _ replies: inout ReplyBuffer,
        _ tracker: RecordTracker, _ changes: ChangeLog
    ) {
        let log: RecordUndoLog = changes.undoLog
        var offset: Int = 0
        var nextMarked: Int = -1
        while offset < batch.count, !replies.isStopped {
            if nextMarked < offset {
                nextMarked =
                    batch.entries[offset...].firstIndex { TransactionMark.begins($0.bytes) }
                    ?? batch.count
            }
            if offset < nextMarked, group.state.suitsDefaultBatch {
                let count: Int = replies.count
                let run: CommittedBatch = batch.part(offset..<nextMarked).at(group.state.stage)
                let hasLocks: Bool = group.state.admission.hasLocks
                log.beginRun(
                    tracker, expires: group.state.isInJudgedBatch && isExpiring(group.state),
                    hasLocks: hasLocks)
                group.state.whileAuditing(by: log.audit) {
                    group.machine.apply(run, replies: &replies)
                }
                log.endRun()
                // The default batch ends early where a deadline must be judged, or a command meets a lock.
                offset += replies.count - count
                if hasLocks, replies.count > count, let audit = log.audit {
                    group.state.admission.endCommand(batch.entries[offset - 1], judgedBy: audit)
                }
                guard offset < batch.count, !replies.isStopped else { break }
            }
            applyOne(batch.only(offset), to: &group, &replies, log, changes)
            group.machine.withRecords { tracker.endEntry(at: batch.index(at: offset), &$0) }
            offset += 1
        }
    }

    /// Inlined, because a function of its own would look up the type `Group` for each entry.
    @inline(__always)
    private func applyOne(
        _ batch: CommittedBatch, to group: inout Group, _ replies: inout ReplyBuffer,
        _ log: RecordUndoLog, _ changes: ChangeLog
    ) {
        if group.state.isInJudgedBatch { runDeadlines(before: batch, in: &group, log) }
        guard TransactionMark.begins(batch.entries[0].bytes) else {
            return applyCommand(batch, to: &group, &replies, log)
        }
        if !applyByShortcut(batch, in: &group.machine, &group.state, &replies, changes) {
            group.apply(batch, replies: &replies)
            // The entry may have been a migration.
            setForms(of: log, group.state.program)
        }
        group.machine.withRecords { log.settle(&$0, as: .unjudged) }
    }

    /// Runs one command of the program, and undoes it if the audit says so.
    private func applyCommand(
        _ batch: CommittedBatch, to group: inout Group, _ replies: inout ReplyBuffer,
        _ log: RecordUndoLog
    ) {
        let entry: CommittedBatch.Entry = batch.entries[0]
        let isJudged: Bool = group.state.isInJudgedBatch
        let mayHaveOwnBatch: Bool = !group.state.cache.hasDefaultBatch
        // The default batch tells the audit the key, if the command runs. A queued writer needs it anyway.
        let needsKey: Bool = mayHaveOwnBatch || !group.state.admission.sharedLocks.isEmpty
        log.audit?.begin(isJudged && needsKey ? Machine.key(ofEntry: entry.bytes) : nil)
        // A deadline that is still due was undone. A batch of the program's own would run it again, as a
        // part of the command.
        let avoidsOwnBatch: Bool =
            isJudged && mayHaveOwnBatch
            && (group.state.cache.avoidsOwnBatch
                || group.machine.nextDeadline ?? .never <= entry.time)
        group.state.admission.expire(at: entry.time)
        if expiry != nil {
            log.audit?.dueKeys = group.overdueKeys
            log.audit?.recorder.pointee.overdue = group.state.overdueForCommands
        }
        defer {
            if expiry != nil {
                log.audit?.dueKeys = nil
                log.audit?.recorder.pointee.overdue = nil
            }
        }

        log.audit?.startRecording(besides: nil)
        if !avoidsOwnBatch {
            group.apply(batch, replies: &replies)
        } else if group.mustWait(command: entry.bytes) {
            replies.appendLocked()
        } else {
            group.machine.applyEach(in: batch.at(group.state.stage), replies: &replies)
        }
        log.audit?.stopRecording()
        if replies.isStopped, isJudged { return group.machine.withRecords { log.undo(&$0) } }

        if avoidsOwnBatch {
            log.hasDefaultBatch = false
        } else if log.hasDefaultBatch {
            group.state.cache.hasDefaultBatch = true
        } else if isJudged, mayHaveOwnBatch, group.state.hasScopes,
            !group.mustWait(command: entry.bytes)
        {
            // Only the default batch keeps a command in its scope, so this run doesn't count.
            group.state.cache.avoidsOwnBatch = true
            group.machine.withRecords { log.undo(&$0) }
            replies.removeLast()
            return applyCommand(batch, to: &group, &replies, log)
        } else if isJudged, let probes = probes(of: group.machine, log) {
            log.audit?.recorder.pointee.footprint?.noteProbes(probes)
            log.audit?.recorder.pointee.footprint?.excuseRanges(of: probes)
        }
        group.state.whileAuditing(by: log.audit) {
            group.machine.withRecords { log.settle(&$0, &replies) }
        }
        if let audit = log.audit { group.state.admission.endCommand(entry, judgedBy: audit) }
    }

    /// Tells the log in which form to store the records that are written, and whether to check them.
    private func setForms(of log: RecordUndoLog, _ program: ProgramState) {
        if log.target != nil || forms.newest > 0 { log.target = target(at: program.step) }
        guard log.checkedForms != nil || program.checksWrites != nil else { return }
        log.checkedForms = program.checksWrites == nil ? nil : forms
    }
}

extension KeyedGroupState {
    /// Whether the default batch can apply a run of commands. It needs their footprints to find all locks.
    @inline(__always)
    fileprivate var suitsDefaultBatch: Bool {
        cache.hasDefaultBatch && admission.hasAtMostLocks && !admission.hasFailedExpiries
            && (isInJudgedBatch || !admission.hasLocks)
    }
}

extension RecordStateMachine {
    @inline(__always)
    mutating func withRecords(_ body: (inout RecordStorage) -> Void) { body(&records.storage) }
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
