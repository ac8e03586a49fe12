/// How a `Caller` handles the result of one attempt: it ends the call, or retries it. This is the
/// only retry policy for calls to groups.
///
/// An error passes through up to three stages. `handleError` tries another node. `retry` resends a
/// command that is *in doubt* (an earlier attempt may have taken effect) with the same session tag,
/// so that the group executes it once. `recover` starts over or fails the call.
extension Caller {
    /// Handles a group's reply. It ends the call, unless it reports a lock that the call waits for.
    func handleReply(_ reply: UnsafeRawBufferPointer, at index: LogIndex, for call: GroupCall) {
        call.progress.isInFlight = false
        // The reply settles the outcome of all earlier attempts too.
        call.progress.retryState?.doubt = nil
        leaveSession(call, nil)
        if call.progress.lane?.table.isLocked(reply) == true {
            // Each attempt of a write costs a log entry, and a lock stays for as long as the group
            // that decides its transaction has no quorum. So writes keep backing off. A query
            // resets its backoff, so that it doesn't miss the short gap that the lock queue leaves
            // for it.
            if call.attempt.hasEffect {
                call.attempt.contact?.noteLock(at: network.now)
            } else {
                call.progress.retryState?.backoff = Backoff()
            }
            if call.waitsForLocks, call.attempt.tag == nil {
                call.trace.pause = .lock
                return pause(call, or: .lockedForTooLong(call.group))
            }
        }
        end(call, nil)
        call.succeeded(reply, at: index)
    }

    /// Handles a failed attempt. Asks another node if this node lacks the group, or if a request
    /// without side effects was lost. Leaves all other errors to `retry`.
    func handleError(_ error: KraftError, for call: GroupCall) {
        call.progress.isInFlight = false
        let isLost = error.code == .outcomeUnknown && !call.attempt.hasEffect
        let error = isLost ? error.knownToHaveNoEffect : error
        if isLost, call.attempt.node.isNone { return pause(call, or: error) }
        guard error.code == .notFound || isLost, let contact = call.attempt.contact else {
            return retry(call, after: error)
        }
        if let blockingError = blockingError(to: call) { return giveUp(call, blockingError) }
        guard network.now < call.progress.deadline else {
            return giveUp(call, KraftError(.unavailable, error.message, group: contact.name))
        }
        if error.code == .notFound, error.reason == .replicaCannotServe {
            retryState(of: call).refusal = error
            if case .read = call.attempt.work, call.attempt.node.isNone {
                return redirect(call, contact)
            }
        }
        askNext(call, contact, after: error)
    }

    /// Resends a command with the same session tag while its outcome is unknown. Leaves all other
    /// calls to `recover`.
    func retry(_ call: GroupCall, after error: KraftError) {
        guard call.attempt.tag != nil, let group = call.group,
            error.code == .outcomeUnknown || call.progress.isInDoubt
        else { return recover(call, from: error) }
        let retryState = retryState(of: call)
        var doubt = retryState.doubt ?? SessionRetries(group: group)
        do throws(KraftError) {
            let isOver = error.reason == .forgottenSequence || blockingError(to: call) != nil
            let pause = try doubt.pause(after: error, rest: isOver ? .zero : rest(of: call))
            retryState.doubt = doubt
            network.after(pause) { [self] in attempt(call) }
        } catch {
            retryState.doubt = nil
            recover(call, from: error)
        }
    }

    /// Returns the call's session number (its ticket) to the pool, and then starts over if the
    /// error is transient, or fails the call. No attempt has had an effect, unless the error is
    /// `outcomeUnknown`.
    func recover(_ call: GroupCall, from error: KraftError) {
        let wasPooled = call.progress.ticket != nil
        leaveSession(call, error.code)
        let failure = error.with(code: .unavailable)
        switch error.code {
        case .staleRoute:
            guard let lane = call.progress.lane else { break }
            if lane.table.version == call.progress.version { refresh(lane) }
            // Only a call that follows a key can be routed again.
            guard call.progress.key != nil else { break }
            guard lane.table.version > call.progress.version, rest(of: call) > .zero else {
                return pause(call, or: failure)
            }
            return attempt(call)
        case .sessionExpired where wasPooled: return pause(call, or: failure)
        // `pause` ends a call on a closed node with the network's error, which says why it has stopped.
        case _ where error.isSafeToRetry || error.reason == .closed:
            // A replica's early refusal is retried for every call. Had the replica not refused, the
            // call would have waited there for a leader.
            if call.keepsRetrying || error.reason == .replicaCannotServe {
                return pause(call, or: error)
            }
        case .full: if awaitsRoom(call) { return pause(call, or: error) }
        default: break
        }
        giveUp(call, error)
    }

    /// Whether a command that has found the memory full waits for eviction. If only other keyspaces
    /// are evicted, it waits briefly, because these may have no keys left.
    private func awaitsRoom(_ call: GroupCall) -> Bool {
        if network.evicts || call.progress.lane?.table.evicts == true { return true }
        guard network.evictsSomeKeys else { return false }
        let since: Instant = retryState(of: call).fullSince ?? network.now
        retryState(of: call).fullSince = since
        return network.now < since + extended(.milliseconds(500))
    }

    /// Makes the next attempt after a pause. Fails if there is no time for one.
    func pause(_ call: GroupCall, or failure: KraftError) {
        if let blockingError = blockingError(to: call) { return giveUp(call, blockingError) }
        // An attempt with hardly any time would leave the outcome unknown.
        guard let pause = retryState(of: call).backoff.next(within: rest(of: call) / 2) else {
            return giveUp(call, failure)
        }
        if !awaitFounding(call, atMost: rest(of: call) / 2) {
            network.after(pause) { [self] in attempt(call) }
        }
    }

    /// Fails the call. The error becomes `outcomeUnknown` if an earlier attempt may have taken
    /// effect.
    func giveUp(_ call: GroupCall, _ error: KraftError) {
        var error = call.progress.retryState?.doubt?.unknown(error) ?? error
        if error.code == .unavailable,
            let delay = network.foundingDelay ?? call.attempt.contact?.table?.foundingDelay
        {
            error = KraftError(.unavailable, delay).with(reason: error.reason)
        }
        if error.group == nil { error.group = call.group }
        leaveSession(call, error.code)
        end(call, error.code)
        call.failed(error)
    }

    private func end(_ call: GroupCall, _ failure: KraftError.Code?) {
        call.finishTrace(failure)
        call.progress = CallProgress()
        // Drop this reference, so that the owner can reuse its buffer without a copy.
        call.attempt.payload = []
    }

    func rest(of call: GroupCall) -> Duration { Duration(call.progress.deadline - network.now) }
}
