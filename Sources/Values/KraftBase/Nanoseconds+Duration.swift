import RaftCore

extension Duration {
    package init(_ span: Nanoseconds) { self = .nanoseconds(span.rawValue) }
}

extension Nanoseconds {
    /// Zero if `span` isn't positive.
    package init(_ span: Duration) {
        let (seconds, attoseconds) = span.components
        guard seconds >= 0, attoseconds >= 0 else {
            self = .zero
            return
        }
        let sum =
            Instant.zero + .seconds(UInt64(seconds))
            + Nanoseconds(UInt64(attoseconds / 1_000_000_000))
        self = sum - .zero
    }
}
