import KraftRouting

/// Tries the share of a transaction for a machine that declares a partition key. Each command may use its
/// whole partition, so the commands run on a copy of all records, and are judged like any other command.
///
/// Each record that differs afterwards gets a lock with its next value. What the commands have only read
/// gets a shared lock, in `didApply`.
extension RecordKeyStorage {
    func attemptInPartitions(
        _ share: Transaction, at context: ApplyContext, in machine: Machine, isDirect: Bool,
        _ state: inout KeyedGroupState
    ) throws(TransactionReply) -> TransactionResult {
        let original: RecordStorage = machine.records.storage
        var copy: Machine = machine.detached()

        let log = RecordUndoLog()
        log.audit(
            KeyOwnership(
                part: state.dividingKeys ?? KeyPart(allOf: .key), isEnforced: true,
                auditLevel: state.level, partitionKey: state.partitionKey))
        guard let audit = log.audit else { preconditionFailure("the log has an ownership") }
        log.target = target(at: state.program.step)
        // The commit decodes the records, and must not fail.
        log.checkedForms = hasCustomValues ? forms : nil
        audit.shareReads = []
        audit.dueKeys = state.admission.deferredExpiries?.overdueTime.flatMap {
            dueKeys(at: $0, in: machine, state)
        }
        audit.recorder.pointee.overdue = state.overdueForCommands
        state.cache.attemptAudit = audit
        let staged: ApplyContext = context.at(state.stage)
        let replies: [[UInt8]] = try state.whileAuditing(by: audit) {
            defer { log.end() }
            return Result { () throws(TransactionReply) in
                try copy.tryCommands(of: share, at: staged, judgedBy: log)
            }
        }.get()

        let written: [KeyBytes] = try copy.records.storage.keys(thatDifferFrom: original)
        guard TransactionTable.canLock(written) else { throw .tooLarge }
        let reads = KeySet((audit.shareReads ?? []).flatMap(\.keys.intervals))
        if KeySet(keys: (written + share.keys).map(\.bytes)).covers(reads) {
            audit.shareReads = []
        } else if !state.admission.admitSharedLock(on: reads, for: share.keys) {
            throw .locked
        }
        return try TransactionResult(replies: replies, keys: written, at: context) { key in
            guard isDirect else { return copy.packBySplitting(key) }
            return RecordsSnapshot.packed(
                key.bytes, in: copy.records.storage, newestForm: forms.newest)
        }
    }
}

extension RecordStateMachine {
    /// Runs a share's commands on this machine, which is a copy, and returns their replies.
    fileprivate mutating func tryCommands(
        of share: Transaction, at context: ApplyContext, judgedBy log: RecordUndoLog
    ) throws(TransactionReply) -> [[UInt8]] {
        var replies: [[UInt8]] = []
        var sizeBytes: Int = 0
        for (index, step) in share.steps.enumerated() {
            guard let command = ByteReader.value(Command.self, of: step.command, as: .command)
            else {
                preconditionFailure("a step is checked when its transaction is decoded")
            }
            func refusal(_ reason: CommandRefusal) -> TransactionReply {
                .refused(.step(index, reply: TransactionMark.reply(for: reason)))
            }
            let result: Result<Reply, any Error>
            let own: ApplyContext = context.beginning(run: UInt64(index))
            do { result = try run(command, at: own, judgedBy: log) } catch {
                guard case .refused(let reason) = error else { throw .locked }
                throw refusal(CommandRefusal(reason))
            }
            let reply: Reply = try result.mapError { refusal(CommandRefusal(thrown: $0)) }.get()
            var writer = ByteWriter()
            reply.encode(into: &writer)
            guard !Self.isRefusal(reply) else { throw .refused(.step(index, reply: writer.bytes)) }
            sizeBytes += writer.count
            guard sizeBytes <= Transaction.sizeLimitBytes else { throw .tooLarge }
            replies.append(writer.bytes)
        }
        return replies
    }
}

extension RecordStorage {
    /// Ascending. Throws `tooLarge` if a key is too long for a lock.
    fileprivate func keys(thatDifferFrom original: RecordStorage) throws(TransactionReply)
        -> [KeyBytes]
    {
        var keys: [[UInt8]] = []
        tree.visitDifferences(from: original.tree, comparesForms: true) { key, _, _ in
            keys.append(Array(key))
        }
        // An unreadable record that was deleted is in neither tree.
        let deleted: [[UInt8]] = original.unreadable.all.map(\.key).filter {
            unreadable[$0] == nil && tree[$0] == nil
        }
        if !deleted.isEmpty { keys = (keys + deleted).sorted { precedes($0, $1) } }
        let lockable: [KeyBytes] = keys.compactMap { KeyBytes($0) }
        guard lockable.count == keys.count else { throw .tooLarge }
        return lockable
    }
}
