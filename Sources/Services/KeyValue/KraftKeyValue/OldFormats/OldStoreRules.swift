import KraftMachines
import RaftCore

// The rules for old entries of the key-value store. No node proposes such entries, but a log may
// have them, and each replica must apply them alike.

extension StoreRecord.Lock {
    /// The lock of format 4. The key stays a lock only when a conditional write replaces its value.
    static var conditional: StoreRecord.Lock { StoreRecord.Lock(bits: 2) }
}

extension RecordTable.Expiry {
    /// This expiry with the lock that a key has after a write, if it was a conditional lock before.
    ///
    /// - Parameter requested: The kind of lock that the write asks for.
    func replacingConditionalLock(by requested: StoreRecord.Lock, keepsLock: Bool)
        -> RecordTable.Expiry
    {
        // The write has left the expiry unchanged.
        guard lock != .conditional else { return self }
        guard requested == .none else { return locking(requested) }
        return locking(keepsLock ? .conditional : .none)
    }
}

extension KeyValueStore {
    /// The last step of a flush in format 6, which removes both the keys and the hold. Replies `none`
    /// and removes no keys if the hold is gone.
    mutating func commitOldFlush(
        _ edit: EditView, under hold: FlushHold, at context: ApplyContext,
        _ replies: inout ByteWriter
    ) {
        let isReady: Bool = mayFlush(under: hold)
        flushHolds.removeAll { $0.id == hold.id }
        guard isReady else { return EditReply.none.write(to: &replies) }
        apply(edit, at: context, &replies)
    }

    /// Before format 8, a named time is converted once, and is a duration from then on.
    func oldExpiry(named time: GroupTime) -> RecordTable.Expiry {
        RecordTable.Expiry(time + .milliseconds(clockLeadMilliseconds))
    }
}
