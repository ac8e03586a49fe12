import KraftRouting

/// The storage of a keyed machine whose state Kraft can't see into. It reaches a key's state only through
/// `split(off:)`, `absorb` and snapshots. So such a machine has no footprints and no feed.
final class PlainKeyStorage<Machine: KeyedStateMachine>: KeyStorage {
    // MARK: Commands and queries

    func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing ownership: KeyOwnership?,
        to group: inout TransactionalMachine<Machine>, replies: inout ReplyBuffer,
        noting log: ChangeLog
    ) {
        preconditionFailure("\(Machine.typeName) has no feed")
    }

    func visitRecords(
        in interval: KeyInterval, of machine: Machine, _ visit: FollowableState.RecordVisitor
    ) {
        preconditionFailure("\(Machine.typeName) has no feed")
    }

    /// The machine may be a class, whose state can't be copied cheaply.
    func trial(
        of commands: [[UInt8]], at context: ApplyContext, in machine: Machine,
        _ state: KeyedGroupState, mayRepeat: () -> Bool
    ) -> TrialFinding? { nil }

    func advance(_ machine: inout Machine, at context: ApplyContext) {
        machine.advance(at: context)
    }

    // MARK: Transactions

    func auditsTransactions(under partitionKey: PartitionKey) -> Bool { false }

    func attempt(
        _ share: Transaction, at context: ApplyContext, in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) -> Result<TransactionResult, TransactionReply> {
        let keys: [KeyBytes] = share.keys
        do throws(TransactionReply) {
            try Machine.traits.builtIn?.recast(machine).checkLimits(of: share, at: context.time) {
                state.admission.transactions.locks(in: KeySet([KeyInterval(prefix: $0)]))
                    .compactMap {
                        if case .record(let next, _, _) = $0.effect { next.count } else { nil }
                    }
            }
            var copy: Machine = machine.copyBySplitting(keys)
            let replies: [[UInt8]] = try copy.tryCommands(of: share, at: context.at(state.stage)) {
                _, _ in nil
            }
            let result = try TransactionResult(replies: replies, keys: keys, at: context) {
                copy.packBySplitting($0)
            }
            // No lock has what is left in the copy, so the commit would lose it.
            if state.level >= .positions, Machine.traits.builtIn == nil, copy.removeAnyKeys() {
                throw .otherRecord
            }
            return .success(result)
        } catch { return .failure(error) }
    }

    func commit(
        _ changes: [TransactionResult.Change], in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) {
        machine.commitBySplitting(changes)
    }

    func didApply(
        _ step: TransactionCommand, _ reply: TransactionReply, at context: ApplyContext,
        in machine: inout Machine, _ state: inout KeyedGroupState
    ) {}

    func canCommit(_ effects: [TransactionTable.Effect], in machine: inout Machine) -> Bool {
        machine.canRestore(effects)
    }

    // MARK: Migrations

    func migrationState(of machine: Machine, _ state: KeyedGroupState) -> MigrationState {
        state.program.migrationState
    }

    func rehearse(upTo step: Int, isInKeyspace: Bool, in machine: Machine, _ state: KeyedGroupState)
        -> MigrationOutcome
    {
        MigrationOutcome(step: step, hasAdmitted: state.program.unconverted != nil)
    }

    func migrate(
        to step: Int, at time: GroupTime, in machine: inout Machine, _ state: inout KeyedGroupState
    ) {
        take(step, &state)
    }

    /// A step only changes what `hasMigrated` answers. There are no records to convert.
    private func take(_ step: Int, _ state: inout KeyedGroupState) {
        state.migrationEntryCount += 1
        state.program.advance(to: step, of: Machine.self)
        state.program.recordKind = nil
        state.program.unconverted = nil
    }

    // MARK: Parts

    func absorb(
        _ part: Machine, _ partState: KeyedGroupState, into machine: inout Machine,
        _ state: inout KeyedGroupState
    ) {
        if partState.program.step > state.program.step { take(partState.program.step, &state) }
        machine.absorb(part)
    }

    func discard(_ interval: KeyInterval, _ part: KeyPart, limit: Int, in machine: inout Machine)
        -> Bool
    {
        _ = machine.split(off: part)
        return true
    }

    func postpone(
        by span: Duration, within owned: KeyPart?, in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) {
        _ = machine.catchUp(by: span)
        machine.postponeLocks(in: &state.admission.transactions, by: span) { _, copy in
            _ = copy.catchUp(by: span)
        }
    }
}
