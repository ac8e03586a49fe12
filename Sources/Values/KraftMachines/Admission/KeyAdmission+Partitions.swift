import KraftRouting

/// With a partition key, a transaction locks every key that its commands write. Its coordinator knows only
/// the keys of the commands. But a partition is never divided, so the other locks are in the same group as those.
extension KeyAdmission {
    /// These keys, and all others in their partitions that the attempt has locked.
    func withPartitionLocks(_ keys: [KeyBytes], of id: TransactionID) -> [KeyBytes] {
        guard partitionKey.isDeclared, hasLocks else { return keys }
        return transactions.locks(in: partitions(of: keys)).filter { $0.head.id == id }.map(\.key)
    }

    /// The step with all keys that it must release.
    func widening(_ step: TransactionCommand) -> TransactionCommand {
        guard partitionKey.isDeclared, case .finish(let id, let isCommitted, let keys) = step else {
            return step
        }
        return .finish(id, isCommitted: isCommitted, withPartitionLocks(keys, of: id))
    }

    func partitions(of keys: [KeyBytes]) -> KeySet {
        KeySet(keys.map { partitionKey.partition(of: $0.bytes).interval })
    }

    // The leader's queue for locks knows only the keys of commands. So a call whose own key is locked by a
    // command on another key needs a reservation to get its turn.

    /// Call this after a step has got the reply `locked`.
    mutating func reserveLockedKeys(of step: TransactionCommand, at time: GroupTime) {
        guard partitionKey.isDeclared, let share = step.share,
            !reservations.has(share.reservationID)
        else { return }
        reserve(KeySet(keys: share.keys.map(\.bytes)), for: share.reservationID, at: time)
    }

    /// The entry that reserves a command's own key; nil unless that is locked.
    func reservation(ofKey key: @autoclosure () -> [UInt8]?, for command: [UInt8]) -> KeyRuleEntry?
    {
        guard partitionKey.isDeclared, let key = key(), isLocked(key) else { return nil }
        return .reserve(
            KeySet(keys: [key]), id: command.withUnsafeBytes(Reservations.id(ofCommand:)))
    }
}

extension TransactionResult {
    /// Whether one `finish` can name all keys that these changes would lock. A cleaner sends such a `finish`.
    var fitsOneFinish: Bool {
        changes.count <= TransactionTable.countLimit
            && changes.reduce(0) { $0 + $1.key.bytes.count } <= Transaction.sizeLimitBytes
    }
}
