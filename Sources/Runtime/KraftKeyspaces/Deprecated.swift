extension GroupCall {
    @available(*, deprecated, renamed: "keepsRetrying")
    public var isPatient: Bool {
        get { keepsRetrying }
        set { keepsRetrying = newValue }
    }
}

extension LoopKeyspace {
    @available(*, deprecated, renamed: "perform(_:in:timeout:then:)")
    public func carryOut(
        _ transaction: Transaction, in session: SessionTag? = nil, timeout: Nanoseconds,
        then: @escaping (Transaction.Outcome) -> Void
    ) {
        perform(transaction, in: session, timeout: timeout, then: then)
    }

    @available(*, deprecated, renamed: "perform(_:in:timeout:)")
    public func carryOut(_ transaction: Transaction, in session: SessionTag?, timeout: Duration)
        async -> Transaction.Outcome
    {
        await perform(transaction, in: session, timeout: timeout)
    }

    @available(*, deprecated, renamed: "drainTransactions(timeLimit:)")
    public func drainTransactions(patience: Duration) async {
        await drainTransactions(timeLimit: patience)
    }
}
