import KraftRouting
import RaftCore

/// The storage of a `RelationalStateMachine`. Copying a key's rows may cost far more than a command, so a
/// transaction's commands are tried and rolled back, and run again at the commit.
///
/// A lock has the time of the attempt (8 bytes), and the key's commands as blobs. Its version is the
/// attempt's index. A command that has read other keys could do something else at its second run. So
/// one patch of the rows then replaces the key's commands. With a partition key, a command may
/// also write other keys. Each of those gets a lock with a patch too. If the commands have made ids or drawn
/// numbers, a `DrawSource` precedes each.
final class SQLKeyStorage<Machine: RelationalStateMachine>: KeyStorage {
    // MARK: Commands and queries

    /// A SQL machine has no deadlines, and the driver tells it its keys with `confine`.
    func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing ownership: KeyOwnership?,
        to group: inout TransactionalMachine<Machine>, replies: inout ReplyBuffer,
        noting log: ChangeLog
    ) {
        for offset in 0..<batch.count where !replies.isStopped {
            group.apply(batch.only(offset), replies: &replies)
            log.position = batch.index(at: offset).rawValue
            group.machine.noteChanges(in: log)
        }
    }

    func audit(of machine: Machine) -> KeyAudit? { machine.audit }

    func trial(
        of commands: [[UInt8]], at context: ApplyContext, in machine: Machine,
        _ state: KeyedGroupState, mayRepeat: () -> Bool
    ) -> TrialFinding? { machine.trial(of: commands, at: context, mayRepeat: mayRepeat) }

    func advance(_ machine: inout Machine, at context: ApplyContext) {
        machine.advance(at: context)
    }

    func willAnswerQuery(in machine: Machine, owning owned: KeyPart?) {
        machine.queriedKeys = owned
    }

    func visitRecords(
        in interval: KeyInterval, of machine: Machine, _ visit: FollowableState.RecordVisitor
    ) {
        machine.visitKeys(in: interval) { visit($0, .init(start: nil, count: 0), nil) }
    }

    // MARK: Transactions

    func auditsTransactions(under partitionKey: PartitionKey) -> Bool { true }

    func attempt(
        _ share: Transaction, at context: ApplyContext, in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) -> Result<TransactionResult, TransactionReply> {
        do throws(TransactionReply) {
            let drawCount: UInt64 = Draws.total
            let replies: [[UInt8]] =
                try execute(share, at: context, isKept: { false }, in: machine, &state).get()
            let hasDrawn: Bool = Draws.total != drawCount
            let further: [KeyBytes] = try furtherWrites(of: machine)
            let patches = try patches(for: share, and: further, at: context, in: machine, &state)
            let keys: [KeyBytes] =
                further.isEmpty ? share.keys : Transaction.distinct(share.keys + further)
            let changes: [TransactionResult.Change] = keys.map { key in
                let blobs: [[UInt8]] =
                    patches[key.bytes].map { [$0] }
                    ?? share.steps.indices.filter { share.steps[$0].key == key }.flatMap { index in
                        let source = DrawSource(origin: context.origin, run: UInt64(index))
                        return (hasDrawn ? [source.bytes] : []) + [share.steps[index].command]
                    }
                return TransactionResult.Change(key: key, effect: .init(blobs: blobs, at: context))
            }
            return .success(TransactionResult(changes: changes, replies: replies))
        } catch { return .failure(error) }
    }

    func performIfCertain(
        _ share: Transaction, at context: ApplyContext, in machine: Machine,
        _ state: inout KeyedGroupState
    ) -> [[UInt8]]? {
        // With a partition key, no reply may depend on the borders. So commands that need patches in
        // a `prepare` get them here too, and meet the same limits.
        let isPartitioned: Bool = state.partitionKey.isDeclared
        func isKept() -> Bool { !isPartitioned || machine.audit?.shareReads?.isEmpty != false }
        let replies = try? execute(share, at: context, isKept: isKept, in: machine, &state).get()
        return isKept() ? replies : nil
    }

    /// Throws `tooLarge` unless each key can get a lock.
    private func furtherWrites(of machine: Machine) throws(TransactionReply) -> [KeyBytes] {
        let written: [[UInt8]] = machine.furtherWrites
        let keys: [KeyBytes] = written.compactMap { KeyBytes($0) }
        guard keys.count == written.count, TransactionTable.canLock(keys) else { throw .tooLarge }
        return keys
    }

    /// Runs a share's commands under the audit, which collects what they read.
    private func execute(
        _ share: Transaction, at context: ApplyContext, isKept: () -> Bool, in machine: Machine,
        _ state: inout KeyedGroupState
    ) -> Result<[[UInt8]], TransactionReply> {
        machine.audit?.begin(nil)
        machine.audit?.shareReads = []
        return state.whileAuditing(by: machine.audit) {
            machine.execute(share.steps, at: context, isKept: isKept)
        }
    }

    /// Makes a patch for each key whose commands have just used other keys, and for each further key that
    /// they have written. Throws `locked` unless the share may take a shared lock on what it has only read.
    private func patches(
        for share: Transaction, and further: [KeyBytes], at context: ApplyContext,
        in machine: Machine,
        _ state: inout KeyedGroupState
    ) throws(TransactionReply) -> [[UInt8]: [UInt8]] {  // ordered: only for look-ups
        guard let reads = machine.audit?.shareReads, !reads.isEmpty else {
            return [:]  // ordered: empty
        }
        let keys: [KeyBytes] = share.keys
        let used = KeySet(reads.flatMap(\.keys.intervals))
        let locksAll: Bool =
            state.partitionKey.isDeclared
            && KeySet(keys: (keys + further).map(\.bytes)).covers(used)
        guard locksAll || state.admission.admitSharedLock(on: used, for: keys) else {
            throw .locked
        }
        let readers: [KeyBytes] = keys.filter { key in reads.contains { $0.reader == key.bytes } }
        let patched: [[UInt8]] = Transaction.distinct(readers + further).map(\.bytes)
        let made: [[UInt8]] = try state.whileAuditing(by: machine.audit) {
            machine.patches(of: patched, by: share.steps, at: context)
        }.get()
        if locksAll { machine.audit?.shareReads = [] }
        // A lock adds 12 bytes to its patch.
        guard made.reduce(0, { $0 + $1.count + 12 }) <= Transaction.valueLimitBytes else {
            throw .tooLarge
        }
        return Dictionary(uniqueKeysWithValues: zip(patched, made))  // ordered: only for look-ups
    }

    func commit(
        _ changes: [TransactionResult.Change], in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) {
        for change in changes {
            change.effect.visitBlobs { blob, context in
                guard TransactionMark.begins(blob) else { return machine.redo(blob, at: context) }
                machine.apply(patch: blob, to: change.key.bytes)
            }
        }
    }

    func didApply(
        _ step: TransactionCommand, _ reply: TransactionReply, at context: ApplyContext,
        in machine: inout Machine, _ state: inout KeyedGroupState
    ) {
        if let audit = machine.audit {
            state.admission.endStep(step, reply, judgedBy: audit, at: context, lockTime: state.time)
        }
        if case .finish(_, _, let keys) = step {
            machine.release(keys.map(\.bytes), sparing: state.lockedKeys)
        }
    }

    func canCommit(_ effects: [TransactionTable.Effect], in machine: inout Machine) -> Bool {
        var isKnown: Bool = true
        let isWhole: Bool = effects.allSatisfy { effect in
            effect.visitBlobs { blob, _ in
                if !TransactionMark.begins(blob), !Machine.canDecode(blob) { isKnown = false }
            }
        }
        return isWhole && isKnown
    }

    // MARK: Migrations

    /// The database counts its steps itself.
    func migrationState(of machine: Machine, _ state: KeyedGroupState) -> MigrationState {
        machine.migrationState
    }

    func rehearse(upTo step: Int, isInKeyspace: Bool, in machine: Machine, _ state: KeyedGroupState)
        -> MigrationOutcome
    {
        machine.rehearse(upTo: step, sparing: state.lockedKeys, isInKeyspace: isInKeyspace)
    }

    /// An audited step first lets the locks drain, because it has to copy all rows of each key that
    /// is still locked.
    func migrate(
        to step: Int, at time: GroupTime, in machine: inout Machine, _ state: inout KeyedGroupState
    ) {
        state.migrationEntryCount += 1
        if machine.audit != nil {
            let meetsLocks: Bool = state.admission.hasLocks && machine.migrationState.step < step
            if state.admission.drain.putsOffMigration(hasLocks: meetsLocks, at: time) { return }
        }
        machine.migrate(to: step, sparing: state.lockedKeys)
    }

    func migrate(unlocked keys: [KeyBytes], in machine: Machine, _ state: KeyedGroupState) -> Bool {
        machine.audit?.ownership.auditLevel.migratesRenewedKeys == true
            && machine.release(keys.map(\.bytes), sparing: state.lockedKeys)
    }

    // MARK: Parts

    func absorb(
        _ part: Machine, _ partState: KeyedGroupState, into machine: inout Machine,
        _ state: inout KeyedGroupState
    ) {
        machine.absorb(part, sparing: state.lockedKeys, and: partState.lockedKeys)
    }

    func discard(_ interval: KeyInterval, _ part: KeyPart, limit: Int, in machine: inout Machine)
        -> Bool
    {
        var keys: [[UInt8]] = []
        machine.visitKeys(in: interval) { key in
            keys.append(Array(key))
            return keys.count < limit
        }
        machine.discard(keys)
        return keys.count < limit
    }

    func postpone(
        by span: Duration, within owned: KeyPart?, in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) {
        _ = machine.catchUp(by: span)
        // The commit must run the commands at their own time again, so the effects stay.
        state.admission.transactions.postpone(by: span) { $0 }
    }
}

extension TransactionTable.Effect {
    fileprivate init(blobs: [[UInt8]], at context: ApplyContext) {
        var writer = ByteWriter()
        writer.write(context.time.milliseconds)
        for blob in blobs { writer.writeBlob(blob) }
        self = .record(value: writer.bytes, version: context.index, expiry: nil)
    }

    /// Visits the commands or the patch that a lock has. Returns false if it has anything else.
    @discardableResult
    fileprivate func visitBlobs(_ visit: (UnsafeRawBufferPointer, ApplyContext) -> Void) -> Bool {
        guard case .record(let value, let index, _) = self else { return false }
        return value.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let time = try? reader.read(UInt64.self) else { return false }
            var context = ApplyContext(index: index, time: GroupTime(milliseconds: time))
            while reader.remaining > 0 {
                guard let blob = try? reader.readBlob() else { return false }
                if let source = DrawSource(blob) {
                    context.origin = source.origin
                    context = context.beginning(run: source.run)
                } else {
                    visit(blob, context)
                }
            }
            return true
        }
    }
}

/// What a command needs to get the same ids again at its commit, which may be in another group.
///
/// It is encoded like the start of a patch with an impossible number of rows, and then has its two numbers.
private struct DrawSource {
    let origin: UInt64
    let run: UInt64

    var bytes: [UInt8] {
        var writer = ByteWriter()
        TransactionMark.write(to: &writer)
        writer.write(UInt32.max)
        writer.write(origin)
        writer.write(run)
        return writer.bytes
    }
}

extension DrawSource {
    init?(_ bytes: UnsafeRawBufferPointer) {
        var reader = ByteReader(bytes)
        guard reader.skipTransactionMark(), (try? reader.read(UInt32.self)) == .max,
            let origin = try? reader.read(UInt64.self), let run = try? reader.read(UInt64.self)
        else { return nil }
        self.init(origin: origin, run: run)
    }
}
