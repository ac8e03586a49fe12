import KraftRouting

/// With a partition key, a transaction locks every key that its commands write. Its coordinator knows only
/// the keys of the commands. But a partition is never divided, so the other locks are in the same group as those.
extension KeyAdmission {
    /// These keys, and all others in their partitions that the attempt has locked.
    func withPartitionLocks(_ keys: [KeyBytes], of id: TransactionID) -> [KeyBytes] {
        guard partitionKey.isDeclared, hasLocks else { return keys }
        return transactions.locks(in: partitions(of: keys)).filter { $0.head.id == id }.map(\.key)
    }

    /// A `finish` with all keys that it must release; nil for any other step.
    func widened(finish step: TransactionCommand) -> TransactionCommand? {
        guard case .finish(let id, let isCommitted, let keys) = step else { return nil }
        return .finish(id, isCommitted: isCommitted, withPartitionLocks(keys, of: id))
    }

    func partitions(of keys: [KeyBytes]) -> KeySet {
        KeySet(keys.map { partitionKey.partition(of: $0.bytes).interval })
    }

    // The leader's queue for locks knows only the keys of commands. So a call whose own key is locked by a
    // command on another key needs a reservation to get its turn.

    /// Reserves a step's own keys if it has met a lock on them.
    mutating func reserveKeys(
        of step: TransactionCommand, after reply: TransactionReply, at context: ApplyContext
    ) {
        guard case .locked = reply, let share = step.share, !reservations.has(share.reservationID)
        else { return }
        reserve(KeySet(keys: share.keys.map(\.bytes)), for: share.reservationID, at: context.time)
    }

    /// The entry that reserves a command's own key; nil unless that is locked.
    func reservation(ofKey key: @autoclosure () -> [UInt8]?, for command: [UInt8]) -> KeyRuleEntry?
    {
        guard partitionKey.isDeclared, let key = key(), isLocked(key) else { return nil }
        return .reserve(
            KeySet(keys: [key]), id: command.withUnsafeBytes(Reservations.id(ofCommand:)))
    }
}

extension TransactionTable {
    /// Whether one share may lock all these keys. A cleaner must be able to name them in one `finish`.
    static func canLock(_ keys: [KeyBytes]) -> Bool {
        keys.count <= countLimit
            && keys.reduce(0) { $0 + $1.bytes.count } <= Transaction.sizeLimitBytes
    }
}
