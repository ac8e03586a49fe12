import KraftRouting

/// Tries a transaction's commands on a copy of their records. A lock has the key's next record, as a snapshot.
///
/// The records are copied directly, unless the program has its own way to split, absorb or save them. Then
/// that way must be taken, as `PlainKeyStorage` does.
extension RecordKeyStorage {
    func auditsTransactions(under partitionKey: PartitionKey) -> Bool { partitionKey.isDeclared }

    func attempt(
        _ share: Transaction, at context: ApplyContext, in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) -> Result<TransactionResult, TransactionReply> {
        let keys: [KeyBytes] = share.keys
        let isDirect: Bool = hasDefaultParts(&machine, &state.cache)
        if state.partitionKey.isDeclared {
            return Result { () throws(TransactionReply) in
                try attemptInPartitions(share, at: context, in: machine, isDirect: isDirect, &state)
            }
        }
        var copy: Machine =
            isDirect
            ? copyDirectly(keys, of: machine) : machine.copyBySplitting(keys, prepare: watch)
        let original: RecordStorage? = state.isInJudgedBatch ? machine.records.storage : nil
        let step: Int = state.program.step
        do throws(TransactionReply) {
            let staged: ApplyContext = context.at(state.stage)
            let replies: [[UInt8]] = try refusingOverdueReads(in: &copy, state) {
                copy throws(TransactionReply) in
                try copy.tryCommands(of: share, at: staged) {
                    settle($0, in: &$1, at: step, original: original)
                }
            }
            return .success(
                try TransactionResult(replies: replies, keys: keys, at: context) { key in
                    guard isDirect else { return copy.packBySplitting(key) }
                    return RecordsSnapshot.packed(
                        key.bytes, in: copy.records.storage, newestForm: forms.newest)
                })
        } catch { return .failure(error) }
    }

    func commit(
        _ changes: [TransactionResult.Change], in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) {
        guard hasDefaultParts(&machine, &state.cache) else {
            return machine.commitBySplitting(changes)
        }
        func perform(in records: inout RecordStorage) {
            RecordStorage.makeUnique(&records)
            records.perform(changes, forms)
        }
        perform(in: &machine.records.storage)
    }

    func didApply(
        _ step: TransactionCommand, _ reply: TransactionReply, at context: ApplyContext,
        in machine: inout Machine, _ state: inout KeyedGroupState
    ) {
        if let audit = state.cache.attemptAudit.take() {
            state.admission.endStep(step, reply, judgedBy: audit, at: context, lockTime: state.time)
        }
        // The records of the keys that were unlocked may be due.
        guard case .finish = step, isExpiring(state) else { return }
        withOwnRecords(of: &machine) { $0.tree.quietUntil = .zero }
    }

    func canCommit(_ effects: [TransactionTable.Effect], in machine: inout Machine) -> Bool {
        machine.canRestore(effects)
    }

    /// Applies a marked entry if `StepShortcut` takes it, and returns whether it has.
    @inline(__always)
    func applyByShortcut(
        _ batch: CommittedBatch, in machine: inout Machine, _ state: inout KeyedGroupState,
        _ replies: inout ReplyBuffer, _ log: ChangeLog
    ) -> Bool {
        guard forms.newest == 0, StepShortcut.suits(state) else { return false }
        let (entry, shortcut): (CommittedBatch.Entry, StepShortcut) = (
            batch.entries[0], log.shortcut
        )
        batch.progress?.pointee = entry.index.rawValue
        var context: ApplyContext = entry.context.at(state.stage)
        context.clockLeadMilliseconds = batch.clockLeadMilliseconds
        var records: RecordStorage = .empty
        machine.withRecords {
            RecordStorage.makeUnique(&$0)
            records = $0
        }
        return shortcut.apply(
            entry, to: &state, records, forms, isExpiring: isExpiring(state), replies: &replies
        ) { tryCommands(of: shortcut, at: context, on: machine) }
    }

    /// See `StepShortcut.Run`.
    private func tryCommands(
        of shortcut: StepShortcut, at context: ApplyContext, on machine: Machine
    )
        -> Bool
    {
        var copy: Machine = machine
        copy.records = Records(shortcut.scratch.storage.take() ?? .empty)
        defer { shortcut.scratch.storage = copy.records.storage }
        for (index, (key, bytes)) in shortcut.commands.enumerated() {
            let context: ApplyContext = context.beginning(run: UInt64(index))
            let hasRun: Bool = Machine.withCommand(in: bytes) { command in
                let named: Machine.CommandKey = Machine.key(of: command)
                guard named.withKeyBytes({ isSame($0, key) }),
                    let reply = copy.applyInTransaction(command, at: context),
                    !Machine.isRefusal(reply)
                else { return false }
                reply.encode(into: &shortcut.reply)
                return true
            }
            guard hasRun,
                shortcut.endCommand(
                    on: key, in: copy.records.storage, checkedForms: hasCustomValues ? forms : nil)
            else { return false }
        }
        return true
    }

    private func copyDirectly(_ keys: [KeyBytes], of machine: Machine) -> Machine {
        let records: RecordStorage = machine.records.storage.copy(of: keys, forms)
        var copy: Machine = machine
        copy.records = Records(records)
        return copy
    }

    /// Ends a command on the copy. Returns why it is refused, if it has thrown or its record can't be stored.
    ///
    /// - Parameter original: The group's records; nil unless the batch is judged by footprints.
    private func settle(
        _ key: [UInt8], in copy: inout Machine, at step: Int, original: RecordStorage?
    ) -> CommandRefusal? {
        if let refusal = copy.records.watch?.refusal {
            return original == nil ? refusal.withoutValue : refusal
        }
        defer { extendLifetime(original) }
        if let form = target(at: step)?.form {
            let old: StoredRecord? = original?.tree[key]
            if original != nil, copy.records.storage.tree[key]?.summary.hasObjects == true {
                // A change in place hasn't reached the earlier form.
                let changed: Machine.RecordValue? = copy.records[key]
                copy.records[key] = changed
            }
            let isStored: Bool = key.withUnsafeBytes {
                forms.convert($0, in: &copy.records.table, to: form, replacing: old)
            }
            guard isStored else { return CommandRefusal(forms.refusal(inForm: form)) }
        }
        // The commit decodes the record, and must not fail.
        guard hasCustomValues, original != nil, let record = copy.records.storage.tree[key] else {
            return nil
        }
        return forms.canDecode(record)
            ? nil : CommandRefusal(UnreadableRecords.refusal(toWrite: key))
    }

    /// Whether the machine has the default `split(off:)` for keys, `absorb`, `snapshot` and `restore`.
    private func hasDefaultParts(_ machine: inout Machine, _ cache: inout StorageCache) -> Bool {
        if cache.hasDefaultParts == nil {
            cache.hasDefaultParts =
                Machine.Snapshot.self == RecordsSnapshot.self
                && machine.reachesDefaults { $0.records.watch = $1 }
        }
        return cache.hasDefaultParts == true
    }
}

extension KeyedStateMachine {
    /// Swift can't tell whether a type has its own implementation of a method. So this calls the methods
    /// on an empty part, and the default implementations report to the watch that `attach` gives it.
    fileprivate mutating func reachesDefaults(attach: (inout Self, RecordWatch) -> Void) -> Bool {
        let watch = RecordWatch(allowing: [])
        func hasReached(_ method: RecordWatch.Method) -> Bool {
            watch.lastDefault.map { $0.machine == Self.self && $0.method == method } ?? false
        }
        var part: Self = split(off: [])
        attach(&part, watch)
        let empty: Self = part.split(off: [])
        guard hasReached(.split) else { return false }
        part.absorb(empty)
        guard hasReached(.absorb) else { return false }
        let snapshot: [UInt8] = part.packed()
        return hasReached(.snapshot) && part.unpack(snapshot) && hasReached(.restore)
    }
}
