/// Which errors are worth another attempt. Each retry loop asks these properties, and gives a reason
/// where it deviates from them.
extension KraftError {
    /// Whether the call had no effect, and the same call may succeed later. Back off before you retry.
    ///
    /// It is true for `unavailable` and `overloaded`, unless the `reason` is `closed`, or the call has
    /// several commands and some may have taken effect.
    public var isSafeToRetry: Bool {
        isSafeToRetryIfIdempotent && code != .outcomeUnknown && !hasPartialEffect
    }

    /// Whether the same call may succeed later, although this attempt may have taken effect. Retry only
    /// a call that may be applied twice, or that keeps its sequence number in a session.
    ///
    /// It is true for `unavailable`, `overloaded` and `outcomeUnknown`, unless the `reason` is `closed`. In a
    /// session, give up if the `reason` is `forgottenSequence`: that retry is safe, but gets the same error.
    public var isSafeToRetryIfIdempotent: Bool {
        [.unavailable, .overloaded, .outcomeUnknown].contains(code) && reason != .closed
    }
}
