/// Decides what to do after a failed attempt within a session. A plain value.
package struct SessionRetries {
    let group: GroupName
    /// Whether the outcome of some attempt is unknown. Then the error of a later attempt doesn't
    /// tell what happened to the command.
    package private(set) var isUnknown = false
    private var backoff: Backoff = Backoff(from: .milliseconds(10), upTo: .milliseconds(500))

    package init(group: GroupName) { self.group = group }

    /// How long to wait before the next attempt. If there should be none, throws the error for the
    /// caller.
    ///
    /// - `rest`: the remaining time.
    package mutating func pause(
        after error: KraftError, rest: Duration
    ) throws(KraftError) -> Duration {
        if error.code == .outcomeUnknown { isUnknown = true }
        // The outcome of every attempt is known, so this error is conclusive.
        guard isUnknown else { throw error }
        switch error.code {
        // Only the group's log refuses a route. It has looked the command up in its session first, and epochs
        // only rise, so this holds for all attempts. Any other refusal may be one node's opinion.
        case .staleRoute: throw error
        case .outcomeUnknown, .unavailable, .overloaded, .full: break
        default: throw unknown(error)
        }
        guard let pause = backoff.next(within: rest) else { throw unknown(error) }
        return pause
    }

    /// The error for a caller whose last attempt has failed like this.
    func unknown(_ error: KraftError) -> KraftError {
        guard error.code != .outcomeUnknown else { return error }
        return KraftError(
            .outcomeUnknown, "the outcome is unknown; the last error was: \(error.message)",
            group: group,
            leader: error.leader)
    }
}
