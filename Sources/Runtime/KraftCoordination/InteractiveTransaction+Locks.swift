extension InteractiveTransaction {
    /// Lets the transaction take effect only while this grant has the lock. Otherwise it throws
    /// `conflict`. The next holder sees all of the transaction, or it never takes effect. Transactions
    /// that require the same lock don't wait for each other.
    ///
    /// - Parameter lock: A lock from the same node or client as the transaction's keyspaces.
    /// - Throws: `badRequest` if the closure has returned.
    public func require(_ lock: HeldLock) throws(KraftError) {
        try withCommands { $0.require(lock) }
    }
}
