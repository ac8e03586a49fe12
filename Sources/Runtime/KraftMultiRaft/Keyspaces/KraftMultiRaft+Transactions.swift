extension KraftMultiRaft {
    /// Runs a closure that reads keys and adds commands, in any keyspaces of this node. The commands take
    /// effect together, and only if all that was read still holds. Otherwise the closure runs again.
    ///
    /// - Parameter timeout: The time for all runs together. Nil means `requestTimeout`.
    /// - Parameter isolation: The actor on which the closure runs.
    /// - Parameter body: It may run several times, so it should have no other effect. A plain write or
    ///   linearizable read in it fails the transaction with `badRequest`.
    /// - Returns: What the last run has returned.
    /// - Throws: What the closure throws, if its reads hold, or a `KraftError`. After any error but
    ///   `outcomeUnknown`, nothing took effect.
    @discardableResult
    public func transaction<Value>(
        timeout: Duration? = nil, isolation: isolated (any Actor)? = #isolation,
        _ body: (InteractiveTransaction) async throws -> Value
    ) async throws -> Value {
        try await InteractiveTransaction.run(timeout: timeout ?? configuration.requestTimeout, body)
    }
}
