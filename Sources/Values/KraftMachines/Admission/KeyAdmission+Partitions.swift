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

    /// Whether a step that has met a lock gets its turn without a reservation. The next attempt of such a
    /// `prepare` waits in its partition's `LockLine`, and a reservation would turn away all that are ahead of it.
    func getsTurnInLine(_ step: TransactionCommand) -> Bool {
        guard partitionKey.isDeclared, case .prepare(let head, _) = step else { return false }
        return !head.id.waitsInLine
    }
}

extension TransactionTable {
    /// Whether one share may lock all these keys. A cleaner must be able to name them in one `finish`.
    static func canLock(_ keys: [KeyBytes]) -> Bool {
        keys.count <= countLimit
            && keys.reduce(0) { $0 + $1.bytes.count } <= Transaction.sizeLimitBytes
    }
}
