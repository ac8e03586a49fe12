import RaftCore

/// Says which lock a query waits for. A query changes nothing, so it carries that lock's index to its next
/// attempt, as `lastLock`.
extension KeyAdmission {
    enum QueryWait {
        /// A transaction locked one of the query's keys at this index, and may already be committed.
        case locked(LogIndex)
        /// The lock was taken while the query waited. The query should reserve these keys.
        case overtaken(LogIndex, KeySet)
    }

    /// Nil unless it is plain without the query's footprint that the query must wait.
    ///
    /// - Parameter key: Nil for a query about several keys.
    /// - Parameter hasFootprint: Whether running the query will tell which keys it has used.
    /// - Parameter attempt: Its locks don't count. `passingLocks` copies all others, so it is called only if needed.
    func waitBeforeQuery(
        on key: [UInt8]?, after lastLock: LogIndex, hasFootprint: Bool,
        under attempt: TransactionID? = nil, behind due: DueKeys?
    ) -> QueryWait? {
        if let lock = key?.withUnsafeBytes(transactions.lock(on:)), lock.index <= lastLock,
            lock.head.id != attempt
        {
            return .locked(lock.index)
        }
        if lastLock < LogIndex(.max),
            transactions.locks.contains(where: { $0.index == lastLock && $0.head.id != attempt })
        {
            return .locked(lastLock)
        }
        guard let key else {
            guard !hasFootprint, case let passed = passingLocks(of: attempt), passed.hasLocks else {
                return nil
            }
            return passed.wait(for: KeySet([.all]), after: lastLock, behind: due)
        }
        if keysOfWaitingAdvance?.contains(key) == true {
            return passingLocks(of: attempt).waitBehindAdvance(after: lastLock)
        }
        guard let due, case let keys = KeySet(keys: [key]), due.overlaps(keys) else { return nil }
        return passingLocks(of: attempt).wait(for: keys, after: lastLock, behind: due)
    }

    /// What a query waits for that may not use these keys.
    func wait(for keys: KeySet, after lastLock: LogIndex, behind due: DueKeys?) -> QueryWait {
        if let lock = transactions.latestLock(in: keys) {
            return lock > lastLock ? .overtaken(lock, keys.coarsened) : .locked(lock)
        }
        // The entry that reserves overdue records lets them expire before the others.
        if due?.overlaps(keys) == true { return .overtaken(lastLock, keys.coarsened) }
        return waitBehindAdvance(after: lastLock)
    }

    private func waitBehindAdvance(after lastLock: LogIndex) -> QueryWait {
        .locked(keysOfWaitingAdvance.flatMap(transactions.latestLock) ?? lastLock)
    }
}
