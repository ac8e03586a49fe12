import RaftCore

// Conversions between Swift's `Duration`, which the public API uses, and `Nanoseconds`, the
// unsigned 64-bit span that the protocol code uses.

extension Duration {
    /// Converts a time of Kraft's settings or status.
    public init(_ span: Nanoseconds) { self = .nanoseconds(span.rawValue) }
}

extension Nanoseconds {
    /// Converts a `Duration`, for a setting. Rounds down to whole nanoseconds. A negative span
    /// becomes zero, and a huge span saturates.
    @_disfavoredOverload  // `Nanoseconds(.zero)` must still mean the integer.
    public init(_ span: Duration) {
        let (seconds, attoseconds) = span.components
        guard seconds >= 0, attoseconds >= 0 else {
            self = .zero
            return
        }
        // Add through `Instant`, because its addition saturates instead of trapping.
        let sum =
            Instant.zero + .seconds(UInt64(seconds))
            + Nanoseconds(UInt64(attoseconds / 1_000_000_000))
        self = sum - .zero
    }
}
