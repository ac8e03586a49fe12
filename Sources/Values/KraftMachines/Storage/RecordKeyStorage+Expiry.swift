/// Lets the records of an `ExpiringStateMachine` expire, in the order of their deadlines. Each expiry is judged
/// like a command on its record.
extension RecordKeyStorage {
    /// Whether the machine has expiries, and the group has taken the migration that begins them.
    @inline(__always)
    func isExpiring(_ state: KeyedGroupState) -> Bool {
        expiry.map { $0.firstStep <= state.program.step } ?? false
    }

    func dueKeys(at time: GroupTime, in machine: Machine, _ state: KeyedGroupState) -> DueKeys? {
        let deferred: DeferredExpiries? = state.admission.deferredExpiries
        guard isExpiring(state), deferred?.isStuck != true else { return nil }
        return DueKeys(
            records: RecordStorage(machine.records.storage.tree.copy()), time: time,
            deferred: deferred)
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
        withOwnRecords(of: &machine) { [isExempt = state.admission.exemptionFromExpiry] records in
            records.tree.expiry = expiry?.type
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
        var count: Int = 0
        while !isExhausted, let key = updateNextExpiry(at: time, in: &machine, &state) {
            expire(key, at: context, in: &machine, &state, log)
            count += 1
            isExhausted = count == DeferredExpiries.batchLimit
        }
        count = 0
        while isExhausted, let keys, count < DeferredExpiries.batchLimit,
            state.admission.deferredExpiries?.isFull == false,
            let key = machine.records.storage.tree.firstKey(
                in: keys, dueAt: time, except: state.admission.exemptionFromExpiry)
        {
            expire(key, at: context, in: &machine, &state, log)
            count += 1
        }
        isExhausted = isExhausted && updateNextExpiry(at: time, in: &machine, &state) != nil
        state.admission.deferredExpiries?.endBatch(at: time, isExhausted: isExhausted)
        if state.admission.deferredExpiries?.isEmpty == true {
            state.admission.deferredExpiries = nil
        }
    }

    /// Calls the program's `expire` for one record. If that is undone, the record waits for a retry.
    private func expire(
        _ key: [UInt8], at context: ApplyContext, in machine: inout Machine,
        _ state: inout KeyedGroupState, _ log: RecordUndoLog
    ) {
        guard let audit = log.audit else { preconditionFailure("expiries are judged") }
        let due: GroupTime = deadline(of: key, in: machine)
        var refusal: String?
        audit.begin(key)
        key.withUnsafeBytes { ownKey in
            audit.startRecording(besides: ownKey)
            defer { audit.stopRecording() }
            do {
                try withUnsafeMutablePointer(to: &machine) {
                    try expiry?.type.expire(key, in: $0, at: context.at(state.stage))
                }
            } catch { refusal = "it throws \(error)" }
        }
        machine.withRecords { log.storeLoans(&$0) }
        if refusal == nil, deadline(of: key, in: machine) <= due {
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
        case nil: if refusal == nil { return }
        }
        let reason: String? = refusal.map {
            "expire of \(KeyAudit.quoted(key)) is undone: \($0.prefix(200))"
        }
        state.admission.deferredExpiries?.add(key, dueAt: due, refusal: reason, at: context.time)
    }

    private func deadline(of key: [UInt8], in machine: Machine) -> GroupTime {
        let records: RecordStorage = machine.records.storage
        defer { extendLifetime(records) }
        return records.tree[key].flatMap { expiry?.type.deadline(of: $0.value) } ?? .never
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
