/// Runs a machine's deadlines: its `advance`, and the expiries of an `ExpiringStateMachine`.
///
/// In a judged batch, each run is judged like a command. But nobody repeats a deadline that is undone, so
/// `KeyAdmission` remembers it, and later calls on its keys wait behind it.
extension RecordKeyStorage {
    /// For an entry that only moves the group's time.
    func runDeadlines(at context: ApplyContext, in group: inout Group, _ log: RecordUndoLog) {
        group.state.admission.expireSharedLocks(at: context.time)
        guard group.state.isInJudgedBatch else { return group.advance(at: context) }
        // The entry may be only for expiries.
        if expiry == nil || group.nextAdvance ?? .never <= context.time {
            advanceJudged(at: context, in: &group, log)
        }
        if isExpiring(group.state) {
            expireRecords(at: context, before: nil, in: &group.machine, &group.state, log)
        }
    }

    /// Runs what is due before the batch's only entry, if that entry is a call. Inlined like `applyOne`.
    @inline(__always)
    func runDeadlines(before batch: CommittedBatch, in group: inout Group, _ log: RecordUndoLog) {
        let entry: CommittedBatch.Entry = batch.entries[0]
        if let due = group.nextAdvance, due <= entry.time,
            Machine.step(in: entry.bytes) != nil || Machine.key(ofEntry: entry.bytes) != nil
        {
            batch.progress?.pointee = entry.index.rawValue
            advanceJudged(at: entry.context, in: &group, log)
        }
        guard isExpiring(group.state),
            group.state.admission.deferredExpiries?.overdueTime != nil
                || group.machine.records.storage.mayBeDue(at: entry.time),
            let keys = Machine.keys(ofEntry: entry.bytes)
        else { return }
        batch.progress?.pointee = entry.index.rawValue
        expireRecords(at: entry.context, before: keys, in: &group.machine, &group.state, log)
    }

    // MARK: Advancing

    func advance(_ machine: inout Machine, at context: ApplyContext) {
        let log: RecordUndoLog? = machine.records.storage.undoLog
        machine.advance(at: context)
        // What it has written is stored in the group's form.
        log?.settle(&machine.records.storage, as: .unjudged)
    }

    private func advanceJudged(
        at context: ApplyContext, in group: inout Group, _ log: RecordUndoLog
    ) {
        let earlier: DeferredAdvance? = group.state.admission.deferredAdvance
        guard let audit = log.audit, earlier?.retryTime ?? .zero <= context.time else { return }
        group.state.admission.deferredAdvance = nil
        audit.begin(nil)
        audit.startRecording(besides: nil)
        group.machine.advance(at: context.at(group.state.stage).beginningAdvance())
        audit.stopRecording()
        if let probes = probes(of: group.machine, log) {
            audit.recorder.pointee.footprint?.noteProbes(probes)
        }
        // A write to a key with a shared lock ends the audit before it judges the footprint.
        let footprint: Footprint? =
            group.state.admission.sharedLocks.isEmpty ? nil : audit.recorder.pointee.footprint
        group.state.whileAuditing(by: audit) {
            group.machine.withRecords { log.settle(&$0, as: .deadline) }
        }
        if let blocked = audit.blockedWrites {
            audit.rejection = .waits((footprint ?? blocked).keySet(with: nil))
            group.state.admission.updateWriter(after: audit, at: context)
        }
        guard let verdict = audit.rejection.take(), group.nextAdvance ?? .never <= context.time
        else { return }
        group.state.admission.deferredAdvance = DeferredAdvance(
            verdict, after: earlier, at: context.time)
    }

    /// The keys that `nextDeadline` looks at; nil unless the last run has left a footprint. `advance` and a
    /// batch of the program's own look at them too, in every group, so they mustn't count as foreign keys.
    func probes(of machine: Machine, _ log: RecordUndoLog) -> Footprint? {
        guard log.audit?.recorder.pointee.footprint != nil else { return nil }
        var probes: Footprint?
        FootprintRecorder.record(besides: nil, into: &probes) { _ = machine.nextDeadline }
        return probes
    }
}
