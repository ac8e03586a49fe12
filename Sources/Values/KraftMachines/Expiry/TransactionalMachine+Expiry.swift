/// Knows which records of an `ExpiringStateMachine` are due.
extension TransactionalMachine {
    var isExpiring: Bool { expiry.map { $0.firstStep <= program.step } ?? false }

    var overdueRecords: DueRecords? { program.expiries?.overdueTime.flatMap(dueRecords) }

    func dueRecords(at time: GroupTime) -> DueRecords? {
        guard isExpiring, program.expiries?.isStuck != true,
            let storage = support.storage(of: machine)
        else { return nil }
        return DueRecords(
            records: RecordStorage(storage.tree.copy()), time: time, deferred: program.expiries)
    }

    /// Call it after keys were unlocked, because their records may be due.
    mutating func reconsiderExpiry() {
        if isExpiring { withStorage { storage, _ in storage.tree.quietUntil = .zero } }
    }

    /// Sets `nextExpiry`, and returns the key of the record that expires next if that is due at `time`.
    @discardableResult
    mutating func updateNextExpiry(at time: GroupTime? = nil) -> [UInt8]? {
        nextExpiry = nil
        guard isExpiring else { return nil }
        let isFull: Bool = program.expiries?.isFull == true
        var next: GroupTime = program.expiries?.retryTime ?? .never
        var dueKey: [UInt8]?
        withStorage { [expiry, isExempt = exemption] storage, _ in
            storage.tree.expiry = expiry?.type
            if !isFull, let found = storage.tree.earliest(except: isExempt) {
                next = min(next, found.deadline)
                if let time, found.deadline <= time {
                    dueKey = Array(storage.tree[found.location].key)
                }
            }
            storage.tree.quietUntil = next
        }
        if next < .never { nextExpiry = next }
        return dueKey
    }

    /// A locked record expires once it is free, and an undone expiry at its retry.
    private var exemption: RecordTree.Exemption {
        { [transactions, deferred = program.expiries] key, deadline in
            transactions.lock(on: key) != nil || deferred?.contains(key, dueAt: deadline) == true
        }
    }
}

/// Runs expiries in the order of their deadlines, each under the `KeyRule` for a command.
extension TransactionalMachine where Machine: RecordStateMachine {
    /// If this is false, `expireRecords` would change nothing.
    func mayExpireRecords(at time: GroupTime) -> Bool {
        isExpiring
            && (program.expiries?.overdueTime != nil || machine.records.storage.mayBeDue(at: time))
    }

    /// - Parameter keys: Those of the entry's call, which don't wait behind a backlog. Nil without a call.
    mutating func expireRecords(
        at context: ApplyContext, before keys: KeySet?, _ log: RecordUndoLog
    ) {
        let time: GroupTime = context.time
        if program.expiries == nil { program.expiries = DeferredExpiries() }
        var isExhausted: Bool = keys != nil && program.expiries?.isExhausted(at: time) == true
        program.expiries?.beginBatch(at: time)
        var count: Int = 0
        while !isExhausted, let key = updateNextExpiry(at: time) {
            expire(key, at: context, log)
            count += 1
            isExhausted = count == DeferredExpiries.batchLimit
        }
        count = 0
        while isExhausted, let keys, count < DeferredExpiries.batchLimit,
            program.expiries?.isFull == false,
            let key = machine.records.storage.tree.firstKey(
                in: keys, dueAt: time, except: exemption)
        {
            expire(key, at: context, log)
            count += 1
        }
        isExhausted = isExhausted && updateNextExpiry(at: time) != nil
        program.expiries?.endBatch(at: time, isExhausted: isExhausted)
        if program.expiries?.isEmpty == true { program.expiries = nil }
    }

    private func deadline(of key: [UInt8]) -> GroupTime {
        let storage: RecordStorage = machine.records.storage
        defer { extendLifetime(storage) }
        return storage.tree[key].flatMap { expiry?.type.deadline(of: $0.value) } ?? .never
    }

    private mutating func expire(_ key: [UInt8], at context: ApplyContext, _ log: RecordUndoLog) {
        guard let audit = log.audit else { preconditionFailure("expiries are judged") }
        let due: GroupTime = deadline(of: key)
        var refusal: String?
        audit.begin(key)
        key.withUnsafeBytes { ownKey in
            audit.startRecording(besides: ownKey)
            do { try expireInMachine(key, at: context) } catch { refusal = "it throws \(error)" }
            audit.stopRecording()
        }
        withRecords { log.storeLoans(&$0) }
        if refusal == nil, deadline(of: key) <= due {
            refusal = "it must delete the record, or give it a later deadline or none"
        }
        if refusal != nil { withRecords { log.undo(&$0) } }
        var violation: KeyAudit.Violation?
        withLocks(in: audit) { $0.withRecords { violation = log.settle(&$0, as: .command) } }
        if program.hasHolds { queueWriter(of: audit, at: context) }
        let id: UInt64 = key.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
        if case .waits(let keys) = audit.rejection.take() {
            apply(.reserve(keys, id: id), at: context.time)
        } else if program.hasWaiters {
            apply(.release(id: id), at: context.time)
        }
        switch violation {
        case .locked: refusal = nil
        case .refused(let reason): refusal = reason
        case nil: if refusal == nil { return }
        }
        program.expiries?.add(
            key, dueAt: due,
            refusal: refusal.map {
                "expire of \(KeyAudit.quoted(key)) is undone: \($0.prefix(200))"
            }, at: context.time)
    }
}
