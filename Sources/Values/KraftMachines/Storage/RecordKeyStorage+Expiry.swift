/// Lets the records of an `ExpiringStateMachine` expire, in the order of their deadlines. Each expiry is judged
/// like a command on its record.
extension RecordKeyStorage {
    /// Whether the machine has expiries, and the group has taken the migration that begins them.
    @inline(__always)
    func isExpiring(_ state: KeyedGroupState) -> Bool {
        expiry.map { $0.firstStep <= state.program.step } ?? false
    }

    private func deadlineRule(_ state: KeyedGroupState) -> DeadlineRule? {
        expiry.map { DeadlineRule(type: $0.type, stage: state.stage) }
    }

    /// Forgets what the group knows about deadlines, because some records have reached another step.
    func resetDeadlines(in machine: inout Machine, _ state: inout KeyedGroupState) {
        guard isExpiring(state) else { return }
        // The skipped position may now cover records that were never tried.
        state.admission.deferredExpiries?.skipped = nil
        if state.admission.deferredExpiries?.isEmpty == true {
            state.admission.deferredExpiries = nil
        }
        withOwnRecords(of: &machine) { $0.tree.clearDeadlineBounds() }
        updateNextExpiry(in: &machine, &state)
    }

    func dueKeys(at time: GroupTime, in machine: Machine, _ state: KeyedGroupState) -> DueKeys? {
        let deferred: DeferredExpiries? = state.admission.deferredExpiries
        guard isExpiring(state), deferred?.isStuck != true else { return nil }
        return DueKeys(
            records: RecordStorage(machine.records.storage.tree.copy()), time: time,
            deferred: deferred)
    }

    /// Runs a transaction's commands on a copy of their keys, whose `RecordWatch` then refuses those that read
    /// one of the `OverdueRecords`.
    func refusingOverdueReads(
        in copy: inout Machine, _ state: KeyedGroupState,
        _ run: (inout Machine) throws(TransactionReply) -> [[UInt8]]
    ) throws(TransactionReply) -> [[UInt8]] {
        guard let overdue = state.overdueForCommands else { return try run(&copy) }
        withOwnRecords(of: &copy) {
            $0.isWatched = true
            $0.tree.expiry = deadlineRule(state)
            $0.tree.clearDeadlineBounds()
        }
        var footprint: Footprint?
        return try FootprintRecorder.record(besides: nil, into: &footprint) {
            FootprintRecorder.current?.pointee.overdue = overdue
            return Result { () throws(TransactionReply) in try run(&copy) }
        }.get()
    }

    func first(of overdue: OverdueRecords, in range: KeyInterval, of machine: Machine)
        -> OverdueRecords.Found?
    {
        overdue.first(in: range, of: machine.records.storage.tree)
    }

    /// Sets `nextExpiry`, and returns the key of the record that expires next if that is due at `time`.
    @discardableResult
    func updateNextExpiry(
        at time: GroupTime? = nil, in machine: inout Machine, _ state: inout KeyedGroupState
    ) -> [UInt8]? {
        state.cache.nextExpiry = nil
        guard isExpiring(state) else { return nil }
        let deferred: DeferredExpiries? = state.admission.deferredExpiries
        var next: GroupTime = deferred?.retryTime ?? .never
        var dueKey: [UInt8]?
        let rule: DeadlineRule? = deadlineRule(state)
        withOwnRecords(of: &machine) { [isExempt = state.admission.exemptionFromExpiry] records in
            // A program's own `restore` may bring a later step without replacing the records' pages.
            if let earlier = records.tree.expiry?.stage.step, earlier != rule?.stage.step {
                records.tree.clearDeadlineBounds()
            }
            records.tree.expiry = rule
            records.tree.skipDeadlines(upTo: deferred?.skipped?.last)
            if deferred?.isFull != true, let found = records.tree.earliest(except: isExempt) {
                next = min(next, found.deadline)
                if let time, found.deadline <= time {
                    dueKey = Array(records.tree[found.location].key)
                }
            }
            records.tree.quietUntil = next
        }
        if next < .never { state.cache.nextExpiry = next }
        return dueKey
    }

    /// Runs one batch of the expiries that are due.
    ///
    /// - Parameter keys: Those of the entry's call. They get a second batch if the first leaves a backlog,
    ///   so that the call needn't wait for all of it. Nil without a call.
    func expireRecords(
        at context: ApplyContext, before keys: KeySet?, in machine: inout Machine,
        _ state: inout KeyedGroupState, _ log: RecordUndoLog
    ) {
        let time: GroupTime = context.time
        var deferred: DeferredExpiries = state.admission.deferredExpiries ?? DeferredExpiries()
        var isExhausted: Bool = keys != nil && deferred.isExhausted(at: time)
        deferred.beginBatch(at: time)
        state.admission.deferredExpiries = deferred
        retrySkipped(at: context, in: &machine, &state, log)
        let maySkip: Bool = log.audit?.ownership.auditLevel.skipsRefusedExpiries == true
        var count: Int = 0
        while !isExhausted, let key = updateNextExpiry(at: time, in: &machine, &state) {
            let undone: UndoneExpiry? = expireOrDefer(key, at: context, in: &machine, &state, log)
            if maySkip, let undone, let refusal = undone.refusal {
                state.admission.deferredExpiries?.skipIfMany(
                    upTo: ExpiryPosition(deadline: undone.deadline, key: key), because: refusal,
                    at: time)
            }
            count += 1
            isExhausted = count == DeferredExpiries.batchLimit
        }
        count = 0
        // These expiries are out of order, so they can't be skipped if they are refused.
        while isExhausted, let keys, count < DeferredExpiries.batchLimit,
            state.admission.deferredExpiries?.isFull == false,
            !maySkip || state.admission.deferredExpiries?.hasManyRefusals == false,
            let key = machine.records.storage.tree.firstKey(
                in: keys, dueAt: time, except: state.admission.exemptionFromExpiry)
        {
            _ = expireOrDefer(key, at: context, in: &machine, &state, log)
            count += 1
        }
        isExhausted = isExhausted && updateNextExpiry(at: time, in: &machine, &state) != nil
        state.admission.deferredExpiries?.endBatch(at: time, isExhausted: isExhausted)
        if state.admission.deferredExpiries?.isEmpty == true {
            state.admission.deferredExpiries = nil
        }
    }

    /// Takes the next step of the round through the `SkippedExpiries`, if that is due.
    private func retrySkipped(
        at context: ApplyContext, in machine: inout Machine, _ state: inout KeyedGroupState,
        _ log: RecordUndoLog
    ) {
        guard var skipped = state.admission.deferredExpiries?.skipped,
            skipped.retryTime <= context.time, let rule = deadlineRule(state)
        else { return }
        let (keys, nextKey) = machine.records.storage.tree.nextStep(of: skipped, by: rule)
        // An earlier expiry of this step may have changed the record.
        for key in keys
        where deadline(of: key, in: machine, state) <= context.time
            && !state.admission.isLocked(key)
        {
            let undone: UndoneExpiry? = expire(key, at: context, in: &machine, &state, log)
            if let refusal = undone?.refusal { skipped.noteRefusal(refusal) }
        }
        state.admission.deferredExpiries?.skipped = skipped.afterStep(
            before: nextKey, at: context.time)
        updateNextExpiry(in: &machine, &state)
    }

    /// The refusal is nil if the expiry has met a lock.
    private typealias UndoneExpiry = (deadline: GroupTime, refusal: String?)

    /// Like `expire`. If that is undone, the record waits for a retry.
    private func expireOrDefer(
        _ key: [UInt8], at context: ApplyContext, in machine: inout Machine,
        _ state: inout KeyedGroupState, _ log: RecordUndoLog
    ) -> UndoneExpiry? {
        guard let undone = expire(key, at: context, in: &machine, &state, log) else { return nil }
        state.admission.deferredExpiries?.add(
            key, dueAt: undone.deadline, refusal: undone.refusal, at: context.time)
        return undone
    }

    /// Calls the program's `expire` for one record. Returns nil unless that is undone.
    private func expire(
        _ key: [UInt8], at context: ApplyContext, in machine: inout Machine,
        _ state: inout KeyedGroupState, _ log: RecordUndoLog
    ) -> UndoneExpiry? {
        guard let audit = log.audit else { preconditionFailure("expiries are judged") }
        let due: GroupTime = deadline(of: key, in: machine, state)
        var refusal: String?
        audit.begin(key)
        key.withUnsafeBytes { ownKey in
            audit.startRecording(besides: ownKey)
            defer { audit.stopRecording() }
            // One entry may let many records expire, and one record several times.
            let own: ApplyContext = context.at(state.stage)
                .beginning(run: StableHash.xxh3(ownKey, seed: due.milliseconds))
            do {
                try withUnsafeMutablePointer(to: &machine) {
                    try expiry?.type.expire(key, in: $0, at: own)
                }
            } catch { refusal = "it throws \(error)" }
        }
        machine.withRecords { log.storeLoans(&$0) }
        if refusal == nil, deadline(of: key, in: machine, state) <= due {
            refusal = "it must delete the record, or give it a later deadline or none"
        }
        if refusal != nil { machine.withRecords { log.undo(&$0) } }
        let violation: KeyAudit.Violation? = state.whileAuditing(by: audit) {
            log.settle(&machine.records.storage, as: .command)
        }
        state.admission.updateWriter(after: audit, at: context)
        state.admission.updateReservation(
            Reservations.id(ofKey: key), after: audit, at: context.time)
        switch violation {
        case .locked: refusal = nil
        case .refused(let reason): refusal = reason
        case nil: if refusal == nil { return nil }
        }
        let reason: String? = refusal.map {
            "expire of \(KeyAudit.quoted(key)) is undone: \($0.prefix(200))"
        }
        return (due, reason)
    }

    private func deadline(of key: [UInt8], in machine: Machine, _ state: KeyedGroupState)
        -> GroupTime
    {
        let records: RecordStorage = machine.records.storage
        defer { extendLifetime(records) }
        return records.tree[key].flatMap { deadlineRule(state)?.deadline(of: $0.value) } ?? .never
    }
}

extension KeyAdmission {
    /// A locked record expires once it is free, and an undone expiry at its retry.
    fileprivate var exemptionFromExpiry: RecordTree.Exemption {
        { [transactions, deferredExpiries] key, deadline in
            transactions.lock(on: key) != nil
                || deferredExpiries?.contains(key, dueAt: deadline) == true
        }
    }
}
