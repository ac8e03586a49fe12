import KraftRouting
import RaftCore

/// Applies the steps of transactions. `TransactionalState` has the rules of the commit protocol. This file
/// admits a step to them, and connects them to the storage.
extension TransactionalMachine: TransactionalState {
    package var transactions: TransactionTable {
        get { state.admission.transactions }
        // Otherwise each access allocates a frame.
        @inline(__always) _modify { yield &state.admission.transactions }
    }
    package var time: GroupTime {
        get { state.time }
        set { state.time = newValue }
    }
    package var isSealed: Bool {
        get { state.admission.isSealed }
        set { state.admission.isSealed = newValue }
    }

    package func isOverdue(_ keys: @autoclosure () -> KeySet) -> Bool {
        state.admission.isOverdue(keys(), overdueKeys)
    }

    package mutating func releaseAllReads() { state.admission.sharedLocks = SharedLocks() }

    package var readingAttempts: [ReadingAttempt] { state.admission.sharedLocks.readers }

    package mutating func attempt(_ share: Transaction, at context: ApplyContext)
        -> Result<TransactionResult, TransactionReply>
    {
        storage.attempt(share, at: context, in: &machine, &state)
    }

    package mutating func performIfCertain(_ share: Transaction, at context: ApplyContext)
        -> [[UInt8]]?
    {
        storage.performIfCertain(share, at: context, in: machine, &state)
    }

    package mutating func perform(_ changes: [TransactionResult.Change]) {
        // Usually all have an effect, and the array needn't be copied.
        let writes: [TransactionResult.Change] =
            changes.allSatisfy { $0.effect != .none }
            ? changes : changes.filter { $0.effect != .none }
        if !writes.isEmpty { storage.commit(writes, in: &machine, &state) }
    }

    mutating func applyStep(_ step: TransactionCommand, at context: ApplyContext)
        -> TransactionReply
    {
        if case .prepare(let head, let share) = step {
            if state.admission.drain.isActive(at: context.time) { return .locked }
            if share.hasReads { return prepareWithReads(head, share, at: context) }
        }
        if state.partitionKey.isDeclared, let finish = state.admission.widened(finish: step) {
            return applyInTurn(finish, at: context)
        }
        if !isSealed, state.admission.mustYield(step, behind: overdueKeys) { return .locked }
        return applyInTurn(step, at: context)
    }

    /// Applies a step that needn't give way to anybody who waits.
    private mutating func applyInTurn(_ step: TransactionCommand, at context: ApplyContext)
        -> TransactionReply
    {
        if !state.admission.sharedLocks.isEmpty, !isSealed,
            !storage.auditsTransactions(under: state.partitionKey),
            !state.admission.admitWrites(of: step, at: context)
        {
            return .locked
        }
        let limit: GroupTime = state.latestDeadline(at: context.time)
        let reply: TransactionReply = applyOrSeal(step.remembered(until: limit), at: context)
        if case .finish(let id, _, _) = step { state.admission.releaseSharedLocks(of: id) }
        storage.didApply(step, reply, at: context, in: &machine, &state)
        return reply
    }

    /// Prepares the share of a closure, which has `ReadStep`s after its commands.
    ///
    /// All keys and reads are locked even if a command is refused, because the refusal may come from a stale
    /// read. The coordinator finds that out with its `ReadCheck`. The last reply is the commands' refusal, or empty.
    private mutating func prepareWithReads(
        _ head: TransactionHead, _ share: Transaction, at context: ApplyContext
    ) -> TransactionReply {
        let earlier: [TransactionTable.Lock] = state.admission.beginRenewal(
            of: share.keys, for: head.id)
        let renewed: [KeyBytes] = earlier.map(\.key)
        defer { state.admission.endRenewal() }
        // A cleaner has ended the attempt, so what the closure has read under its locks may have changed.
        if share.steps.last?.lock == .renewal, renewed.isEmpty,
            state.admission.renewedKeys?.isEmpty != false
        {
            return .locked
        }
        // The attempt's locks have kept these keys from a migration, so the closure couldn't use them with other
        // keys. They migrate now, which changes what it has read.
        if !renewed.isEmpty, storage.migrate(unlocked: renewed, in: machine, state) {
            return .locked
        }
        let reads = ShareReads(share)
        var commands: Transaction = share
        commands.steps.removeAll(where: \.isRead)

        // An attempt that had the keys has had its wait.
        let mustYield: Bool =
            renewed.isEmpty
            && state.admission.mustYield(.prepare(head, share.exclusivePart), behind: overdueKeys)
        let reply: TransactionReply =
            !mustYield && admit(reads, of: share, renewing: renewed, at: context.time)
            ? applyInTurn(.prepare(head, commands), at: context) : .locked
        // The keys that the attempt has given up may be due.
        defer { if !renewed.isEmpty { storage.refresh(&machine, &state) } }
        guard let outcome = reply.outcomeOfCommands(count: commands.steps.count) else {
            return reply
        }
        state.admission.lockReads(reads.keys, of: share, for: head, index: context.index, at: time)
        if share.hasReadCheck { transactions.keepIndexes(of: earlier) }
        return .done(outcome.replies + reads.replies(endingIn: outcome.refusal))
    }

    private mutating func admit(
        _ reads: ShareReads, of share: Transaction, renewing renewed: [KeyBytes], at time: GroupTime
    ) -> Bool {
        let latest: GroupTime = max(time, state.admission.deferredExpiries?.overdueTime ?? .zero)
        let due: DueKeys? = storage.dueKeys(at: latest, in: machine, state)
        return !state.admission.isOverdue(KeySet(keys: renewed.map(\.bytes)), due)
            && state.admission.admitReads(reads.keys, of: share, behind: due, at: time)
    }
}
