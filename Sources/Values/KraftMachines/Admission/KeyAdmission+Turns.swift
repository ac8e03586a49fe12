/// Gives a call that had to wait its turn at a later attempt. Otherwise one transaction after another
/// could lock its keys, and it would wait for ever.
///
/// A call that has met locks gets one of the `Reservations`. A write that has met shared locks is queued
/// in `SharedLocks`. Either ends when the call has run, or when it has been given up.
extension KeyAdmission {
    // MARK: Behind locks

    /// Keeps further transactions from locking these keys, if one of the keys is locked.
    mutating func reserve(_ keys: KeySet, for id: UInt64, at time: GroupTime) {
        guard let oldest = transactions.locks(in: keys).lazy.map(\.time).min() else { return }
        reservations.reserve(keys, for: id, lockedSince: oldest, at: time)
    }

    mutating func endReservation(_ id: @autoclosure () -> UInt64) {
        if !reservations.isEmpty { reservations.release(id()) }
    }

    /// Reserves the keys of the audit's last run if that must wait, and ends its reservation otherwise.
    mutating func updateReservation(
        _ id: @autoclosure () -> UInt64, after audit: KeyAudit, at time: GroupTime
    ) {
        guard case .waits(let keys) = audit.rejection.take() else { return endReservation(id()) }
        reserve(keys, for: id(), at: time)
    }

    /// Call this after each command that an audit has judged.
    ///
    /// A command that must wait is only remembered, and the leader proposes its reservation as an entry.
    /// So replicas stay equal even if the command looks keys up in another order on each of them.
    mutating func endCommand(_ entry: CommittedBatch.Entry, judgedBy audit: KeyAudit) {
        defer { updateWriter(after: audit, at: entry.context) }
        guard !audit.judgesOnlyWrites else { return }
        let rejection: KeyRule.Verdict? = audit.rejection.take()
        guard rejection != nil || hasWaiters else { return }
        let id: UInt64 = Reservations.id(ofCommand: entry.bytes)
        reservations.release(id, unlessLockedIn: transactions)
        blockedCommands.removeAll { $0.id == id }
        guard case .waits(let keys) = rejection else { return }
        blockedCommands =
            blockedCommands.suffix(Reservations.countLimit - 1) + [(id, keys.coarsened)]
    }

    /// The entry that reserves a command's keys; nil unless the command has met a lock on other keys.
    func reservation(for command: [UInt8]) -> KeyRuleEntry? {
        guard !blockedCommands.isEmpty else { return nil }
        let id: UInt64 = command.withUnsafeBytes(Reservations.id(ofCommand:))
        return blockedCommands.first { $0.id == id }.map { .reserve($0.keys, id: id) }
    }

    // MARK: Behind shared locks

    /// Queues the audit's last run if it has written keys with shared locks, and ends its turn otherwise.
    mutating func updateWriter(after audit: KeyAudit, at context: ApplyContext) {
        guard !sharedLocks.isEmpty,
            let writer = audit.ownKey ?? audit.blockedWrites?.keys.first?.key
        else { return }
        guard let keys = audit.blockedWrites.take()?.keySet(with: nil) else {
            return sharedLocks.endTurn(of: writer)
        }
        queue(writer: writer, for: keys, at: context)
    }

    /// Keeps further transactions from taking shared locks on these keys.
    ///
    /// If the write waits for an orphan, the orphan's attempt gets a lock without an effect on the writer's
    /// key. A `TransactionCleaner` finds that lock, asks for the decision, and sends the missing `finish`.
    mutating func queue(writer: [UInt8], for keys: KeySet, at context: ApplyContext) {
        sharedLocks.queue(writer: writer, for: keys, at: context.time)
        guard let key = KeyBytes(writer), !isLocked(writer),
            let orphan = sharedLocks.adoptOrphan(
                on: keys, anchor: writer, beside: transactions)
        else { return }
        transactions.add(
            TransactionTable.Lock(
                key: key, head: orphan.head, index: context.index,
                time: min(orphan.start, context.time), effect: .none))
    }
}
