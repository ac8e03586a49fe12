/// What follows an attempt. This is the only retry policy of calls to groups.
extension Caller {
    func take(_ reply: UnsafeRawBufferPointer, at index: LogIndex, for call: GroupCall) {
        call.progress.isInFlight = false
        // The group has said what became of all attempts.
        call.progress.retryState?.doubt = nil
        leaveSession(call, nil)
        if let lane = call.progress.lane, reply.count == lane.table.lockedReply.count,
            reply.elementsEqual(lane.table.lockedReply)
        {
            // Each try of a write is an entry in the group's log, and a lock stays as long as its home has no majority.
            // So their pauses grow. A query must not miss the moment that is left for it.
            if call.attempt.hasEffect {
                call.attempt.contact?.noteLock(at: network.now)
            } else {
                call.progress.retryState?.backoff = Backoff()
            }
            if call.waitsForLocks, call.attempt.tag == nil {
                return pause(call, or: .lockedForTooLong(call.group))
            }
        }
        end(call)
        call.succeeded(reply, at: index)
    }

    func take(_ error: KraftError, for call: GroupCall) {
        call.progress.isInFlight = false
        let isLost = error.code == .outcomeUnknown && !call.attempt.hasEffect
        let error = isLost ? error.knownToHaveNoEffect : error
        if isLost, call.attempt.node.isNone { return pause(call, or: error) }
        guard error.code == .notFound || isLost, let contact = call.attempt.contact else {
            return retry(call, after: error)
        }
        if let obstacle = obstacle(to: call) { return giveUp(call, obstacle) }
        guard network.now < call.progress.deadline else {
            return giveUp(call, KraftError(.unavailable, error.message, group: contact.name))
        }
        if error.isOfReplica {
            retryState(of: call).refusal = error
            if case .read = call.attempt.work, call.attempt.node.isNone {
                return redirect(call, contact)
            }
        }
        askNext(call, contact, after: error)
    }

    /// Sends a command of a session again while its outcome is unknown.
    func retry(_ call: GroupCall, after error: KraftError) {
        guard call.attempt.tag != nil, let group = call.group,
            error.code == .outcomeUnknown || call.progress.isInDoubt
        else { return recover(call, from: error) }
        let retryState = retryState(of: call)
        var doubt = retryState.doubt ?? SessionRetries(group: group)
        do throws(KraftError) {
            let isOver = error.isForgotten || obstacle(to: call) != nil
            let pause = try doubt.pause(after: error, rest: isOver ? .zero : rest(of: call))
            retryState.doubt = doubt
            network.after(pause) { [self] in attempt(call) }
        } catch {
            retryState.doubt = nil
            recover(call, from: error)
        }
    }

    /// Starts afresh if that makes sense. No attempt has had an effect, unless the error says that this is unknown.
    func recover(_ call: GroupCall, from error: KraftError) {
        let wasPooled = call.progress.ticket != nil
        leaveSession(call, error.code)
        let failure = KraftError(
            .unavailable, error.message, group: error.group, leader: error.leader)
        switch error.code {
        case .staleRoute:
            guard let lane = call.progress.lane else { break }
            if lane.table.version == call.progress.version { refresh(lane) }
            guard call.progress.key != nil else { break }
            guard lane.table.version > call.progress.version, rest(of: call) > .zero else {
                return pause(call, or: failure)
            }
            return attempt(call)
        case .sessionExpired where wasPooled: return pause(call, or: failure)
        case .unavailable, .overloaded:
            // A replica that refuses at once would have let the call wait for a leader.
            if call.isPatient || call.progress.retryState?.refusal?.message == error.message {
                return pause(call, or: error)
            }
        case .full: if network.evicts { return pause(call, or: error) }
        default: break
        }
        giveUp(call, error)
    }

    /// Makes the next attempt after a pause. Fails if there is no time for one.
    func pause(_ call: GroupCall, or failure: KraftError) {
        if let obstacle = obstacle(to: call) { return giveUp(call, obstacle) }
        // An attempt with hardly any time would leave the outcome unknown.
        guard let pause = retryState(of: call).backoff.next(within: rest(of: call) / 2) else {
            return giveUp(call, failure)
        }
        network.after(pause) { [self] in attempt(call) }
    }

    func giveUp(_ call: GroupCall, _ error: KraftError) {
        var error = call.progress.retryState?.doubt?.unknown(error) ?? error
        if error.group == nil { error.group = call.group }
        leaveSession(call, error.code)
        end(call)
        call.failed(error)
    }

    private func end(_ call: GroupCall) {
        call.progress = CallProgress()
        // Its owner may want to change the bytes in place.
        call.attempt.payload = []
    }

    func rest(of call: GroupCall) -> Duration { Duration(call.progress.deadline - network.now) }
}
