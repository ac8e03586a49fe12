/// The retry policy for one command that has a session tag: a session id and a sequence number, by
/// which the group recognizes a duplicate. A plain value.
///
/// After an attempt with an unknown outcome, the command is sent again with the same tag until the
/// group replies or time runs out. From then on, most errors are reported as `outcomeUnknown`,
/// because they say nothing about the earlier attempt.
package struct SessionRetries {
    let group: GroupName
    /// Whether the outcome of some attempt is unknown. Then the error of a later attempt doesn't
    /// tell what happened to the command.
    package private(set) var isUnknown = false
    private var backoff: Backoff = Backoff(from: .milliseconds(10), upTo: .milliseconds(500))

    package init(group: GroupName) { self.group = group }

    /// Returns how long to wait before the next attempt.
    ///
    /// - Parameter error: Why the last attempt failed.
    /// - Parameter rest: The time until the deadline.
    /// - Throws: The error to report to the caller, if there should be no further attempt.
    package mutating func pause(
        after error: KraftError, rest: Duration
    ) throws(KraftError) -> Duration {
        if error.code == .outcomeUnknown { isUnknown = true }
        // The outcome of every attempt is known, so this error is conclusive.
        // So is a refusal, because the session has remembered it or has no earlier attempt.
        guard isUnknown, error.reason != .refused else { throw error }
        switch error.code {
        // `staleRoute` comes only from applying the log entry, after the group has looked for the
        // command in its session. Epochs only rise, so no attempt has taken effect or ever will.
        // Any other error may reflect just one node's view.
        case .staleRoute: throw error
        case _ where error.isSafeToRetryIfIdempotent: break
        // Only a reply can settle the earlier attempt, so it is worth waiting for free memory.
        case .full: break
        default: throw unknown(error)
        }
        guard let pause = backoff.next(within: rest) else { throw unknown(error) }
        return pause
    }

    /// Wraps the last attempt's error in `outcomeUnknown`, because an earlier attempt may have
    /// taken effect.
    func unknown(_ error: KraftError) -> KraftError {
        guard error.code != .outcomeUnknown else { return error }
        return KraftError(
            .outcomeUnknown, "the outcome is unknown; the last error was: \(error.message)",
            group: group,
            leader: error.leader)
    }
}
