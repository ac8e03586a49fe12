import KraftRouting
import RaftCore

/// Decides whether a call may use its keys now, must wait, or is refused.
///
/// Six things in a group's state can hold a call back: the locks of transactions, their shared locks,
/// reservations, deadlines that wait, a migration's drain, and the seal. This value has them all, so that
/// the rule is the same for every kind of storage. docs/architecture.md has a table of them.
///
/// A call that must wait has no effect. It gets the reply `locked`, and its caller tries again. The
/// extensions in this folder make sure that it then gets its turn.
///
/// All of this is replicated, unless its comment says otherwise. So each verdict is part of the format.
package struct KeyAdmission: Sendable {
    /// What a call is about to do, or has just done.
    enum Use {
        /// A command on this key is about to run.
        case command(key: [UInt8])
        /// A command, a query or a deadline has run, and has touched these keys.
        case run(KeySet)
        /// Such a run has written this key.
        case write(key: [UInt8])
        /// A transaction's commands are about to be committed at once. They also wait for locks and
        /// the seal, which `TransactionalState` checks in the order that its replies need.
        case commit(Transaction)
        /// The same for commands that are about to lock their keys.
        case prepare(Transaction)
        /// These keys are about to be deleted.
        case discard(KeyInterval)
    }

    /// What the group's log declares. The engine keeps it, and tells it with each batch.
    var partitionKey: PartitionKey = .undeclared
    /// The locks, with the decisions. `TransactionalState` changes them.
    package var transactions = TransactionTable()
    /// Set by `TransactionCommand.seal`, before the keyspace is deleted.
    package var isSealed: Bool = false
    var sharedLocks = SharedLocks()
    var reservations = Reservations()
    var deferredAdvance: DeferredAdvance?
    var deferredExpiries: DeferredExpiries?
    var drain = MigrationDrain()

    /// The footprints of the latest commands that have met locks, by the ids of their reservations. Each id
    /// occurs once. This isn't replicated: it only tells the leader which reservation to propose.
    var blockedCommands: [(id: UInt64, keys: KeySet)] = []
    /// The shared locks that an attempt has just given up to take them again. Set only during a `prepare`.
    var renewedKeys: KeySet?

    // MARK: The question

    /// Whether this use must wait.
    ///
    /// - Parameter due: The records that are overdue and haven't expired. Only the storage knows them.
    func mustWait(_ use: Use, behind due: DueKeys?) -> Bool {
        switch use {
        case .command(let key):
            return isSealed || isLocked(key) || isOverdue(KeySet(keys: [key]), due)
        case .run(let keys):
            return transactions.latestLock(in: keys) != nil || isOverdue(keys, due)
        case .write(let key):
            return sharedLocks.contains(key)
        case .commit(let share):
            return isOverdue(KeySet(keys: share.steps.map(\.key.bytes)), due)
        case .prepare(let share):
            return isReserved(against: share) || mustWait(.commit(share), behind: due)
        case .discard(let interval):
            let keys = KeySet([interval])
            return sharedLocks.overlaps(keys) || transactions.latestLock(in: keys) != nil
        }
    }

    /// Judges one run of a program's code by all that it has touched.
    func verdict(
        on footprint: consuming Footprint, by caller: KeyRule.Caller, under rule: KeyRule,
        behind due: DueKeys?
    ) -> KeyRule.Verdict {
        var footprint: Footprint = footprint
        // Waiting comes first, because a stale value may have led the run to a key that the rule refuses.
        if hasLocks || keysOfWaitingAdvance != nil || due != nil {
            footprint.compact()
            let keys: KeySet = footprint.keySet(with: caller.key)
            if mustWait(.run(keys), behind: due) { return .waits(keys) }
        }
        return rule.verdict(on: footprint, by: caller)
    }

    func isLocked(_ key: [UInt8]) -> Bool { key.withUnsafeBytes { transactions.isLocked($0) } }

    /// Whether a deadline on some of these keys has yet to run. Later calls must come after it.
    func isOverdue(_ keys: @autoclosure () -> KeySet, _ due: DueKeys?) -> Bool {
        guard keysOfWaitingAdvance != nil || due != nil else { return false }
        let keys: KeySet = keys()
        return keysOfWaitingAdvance?.overlaps(keys) == true || due?.overlaps(keys) == true
    }

    /// Whether another call has reserved a key that the share may lock. A share with a reservation passes them all.
    private func isReserved(against share: Transaction) -> Bool {
        guard !reservations.isEmpty else { return false }
        let meets: Bool =
            partitionKey.isDeclared
            ? reservations.overlaps(partitions(of: share.keys))
            : share.steps.contains { reservations.contains($0.key.bytes) }
        return meets && !reservations.has(share.reservationID)
    }

    // MARK: Summaries

    var hasLocks: Bool { !transactions.locks.isEmpty }

    /// The footprint of an `advance` that waits for a lock.
    var keysOfWaitingAdvance: KeySet? { deferredAdvance?.keys }

    /// Whether a deadline or a call waits for its turn.
    var hasWaiters: Bool {
        deferredAdvance != nil || !reservations.isEmpty || deferredExpiries?.overdueTime != nil
    }

    /// Whether some keys are in use or are waited for.
    var isContended: Bool { hasLocks || hasWaiters || !sharedLocks.isEmpty }

    /// Whether nothing but the locks of transactions can hold a call back.
    var hasAtMostLocks: Bool { !hasWaiters && sharedLocks.isEmpty && !isSealed }

    /// If this is false, a batch of commands needs no checks.
    var mayHoldBackCommands: Bool { isContended || isSealed }

    /// The invariants, which hold between any two entries.
    var isValid: Bool {
        reservations.isValid && sharedLocks.isValid && deferredAdvance?.isValid != false
            && deferredExpiries?.isValid != false
            && blockedCommands.count <= Reservations.countLimit && renewedKeys == nil
    }

    // MARK: Time

    /// Ends the reservations and shared locks that have been given up. Call it before each entry.
    mutating func expire(at time: GroupTime) {
        if !reservations.isEmpty { reservations.expire(at: time) }
        expireSharedLocks(at: time)
    }

    mutating func expireSharedLocks(at time: GroupTime) {
        if !sharedLocks.isEmpty { sharedLocks.expire(beside: transactions, at: time) }
    }

    // MARK: Parts

    /// Takes out what belongs to these keys. Both sides keep the seal and the drain.
    mutating func split(off part: KeyPart) -> KeyAdmission {
        let lockCount: Int = transactions.locks.count
        var other: KeyAdmission = self
        other.transactions =
            transactions.isEmpty ? TransactionTable() : transactions.split(off: part)
        other.sharedLocks = sharedLocks.split(off: part)
        other.dropWaiters()
        if !part.isEmpty { dropWaiters() }
        precondition(
            transactions.locks.count + other.transactions.locks.count == lockCount,
            "a split loses no lock")
        precondition(isValid && other.isValid, "a split keeps the invariants")
        return other
    }

    /// Adds the keys of another group. The seal moves with them, because a group without keys wasn't sealed.
    mutating func absorb(_ part: KeyAdmission) {
        isSealed = isSealed || part.isSealed
        if !part.transactions.isEmpty { transactions.absorb(part.transactions) }
        sharedLocks.absorb(part.sharedLocks)
        drain = MigrationDrain()
        dropWaiters()
        precondition(isValid, "a merge keeps the invariants")
    }

    /// When a group's keys change, its waiting calls begin again, and its deadlines are due at once.
    private mutating func dropWaiters() {
        deferredAdvance = nil
        deferredExpiries = nil
        reservations = Reservations()
    }
}
