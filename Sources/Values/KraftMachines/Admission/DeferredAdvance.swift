/// Remembers an `advance` that was undone, because it met a lock or used the keys of another group. No
/// caller repeats an `advance`, so the group must know when to try again.
struct DeferredAdvance: Equatable, Codable {
    /// Its footprint, while it waits for a lock. Calls on these keys wait behind it.
    private(set) var keys: KeySet?
    /// Why it is refused. Then no call waits for it.
    private(set) var refusal: String?
    private var retryMilliseconds: UInt64
    private var pauseMilliseconds: UInt64 = 0

    /// Nil if the verdict allows the run. The pauses are part of the format.
    init?(_ verdict: KeyRule.Verdict, after earlier: DeferredAdvance?, at time: GroupTime) {
        switch verdict {
        case .allowed: return nil
        case .waits(let keys):
            // It stays due, so that its footprint has all that has expired before a call. The engine
            // throttles the entries for a deadline that doesn't change.
            self.keys = keys.coarsened
            retryMilliseconds = earlier?.retryMilliseconds ?? time.milliseconds
        case .refused(let reason):
            refusal = reason
            pauseMilliseconds = 2 * max(50, min(earlier?.pauseMilliseconds ?? 0, 2_000))
            retryMilliseconds = time.milliseconds + pauseMilliseconds
        }
    }

    /// It either waits or is refused.
    var isValid: Bool { (keys == nil) != (refusal == nil) }

    var retryTime: GroupTime { GroupTime(milliseconds: retryMilliseconds) }
}
