import KraftRouting

/// What the locks mean for the queries of a closure, which may run under the locks of its own attempt.
extension KeyAdmission {
    /// This state as the attempt's own reads see it.
    func passingLocks(of attempt: TransactionID?) -> KeyAdmission {
        var passed: KeyAdmission = self
        if attempt != nil { passed.transactions = transactions.passingLocks(of: attempt) }
        return passed
    }

    /// Who may change this key.
    func protection(ofKey key: [UInt8], under attempt: TransactionID?, behind due: DueKeys?)
        -> ReadReport.Protection
    {
        guard hasAtMostLocks, due == nil else {
            return protection(of: KeySet(keys: [key]), under: attempt, behind: due)
        }
        guard let lock = key.withUnsafeBytes(transactions.lock(on:)) else { return .free }
        return lock.head.id == attempt ? .locked : lock.effect == .none ? .free : .contested
    }

    /// Who may change these keys.
    func protection(of keys: KeySet, under attempt: TransactionID?, behind due: DueKeys?)
        -> ReadReport.Protection
    {
        var own: [KeyInterval] = []
        var isContested: Bool = isOverdue(keys, due)
        for lock in transactions.locks(in: keys) {
            if lock.head.id == attempt {
                own.append(KeyInterval(key: lock.key.bytes))
            } else if lock.effect != .none {
                isContested = true
            }
        }
        if let attempt,
            KeySet(own) == keys
                || KeySet(own + sharedLocks.keys(of: attempt).intervals).covers(keys)
        {
            return .locked
        }
        return isContested ? .contested : .free
    }
}

extension TransactionTable {
    /// A copy without the attempt's locks.
    package func passingLocks(of attempt: TransactionID?) -> TransactionTable {
        guard let attempt else { return self }
        var passed: TransactionTable = self
        _ = passed.unlock(locks.filter { $0.head.id == attempt }.map(\.key), of: attempt)
        return passed
    }
}

extension Transaction {
    /// The entries by which a leader reserves the keys of this share, and ends that reservation.
    package var reservation: (begin: KeyRuleEntry, end: KeyRuleEntry) {
        let used: [KeyInterval] =
            exclusivePart.keys.map { KeyInterval(key: $0.bytes) } + ShareReads(self).keys.intervals
        return (.reserve(KeySet(used).coarsened, id: reservationID), .release(id: reservationID))
    }
}
