/// Passes proposals and reads to the engine, from other threads or from the loop itself.
///
/// Requests from other threads arrive through the `SubmissionQueue`. Each gets a token from the
/// `CallTable`, and the engine names that token when the request completes. Code that runs on the
/// loop calls the driver directly and chooses its own tokens, with `localBit` set. A request's
/// `route` is the version of the group's key range that its caller expects.
extension NodeDriver {
    /// Marks the tokens of the loop's own clients.
    static let localBit: UInt64 = 1 << 63

    /// Passes the requests of one call to the engine.
    func submit(_ submission: Submission, _ bytes: UnsafeRawBufferPointer) {
        guard let slot = slot(of: submission) else {
            let call = submission.call.takeRetainedValue()
            return call.fail(KraftError(.notFound, "the group was removed", group: call.group))
        }
        if submission.kind == .localRead {
            let call = submission.call.takeRetainedValue()
            guard engine.holdsData(slot) else {
                return call.fail(
                    KraftError(.unavailable, "a witness holds no data", group: call.group))
            }
            if engine.awaitsBeginning, let delay = engine.foundingDelay {
                return call.fail(KraftError(.unavailable, delay, group: call.group))
            }
            guard !engine.isSuperseded(slot) else {
                return call.completed(
                    0, .refused(.divided, leader: .none), reply: .init(start: nil, count: 0))
            }
            if engine.isUnchecked(slot) { return answerAfterCheck(call, submission, slot) }
            // Queries about the whole state have no route.
            guard submission.route == nil || engine.serves(submission.route, slot) else {
                return call.completed(
                    0, .refused(.staleRoute, leader: .none), reply: .init(start: nil, count: 0))
            }
            return answer(call, slot)
        }
        guard let token = calls.add(retained: submission.call, count: submission.requestCount)
        else {
            let call = submission.call.takeRetainedValue()
            return call.fail(
                KraftError(.overloaded, "too many requests are under way", group: call.group))
        }
        noteInput()
        let command = UnsafeRawBufferPointer(
            rebasing: bytes[submission.start..<submission.start + submission.count])
        switch submission.kind {
        case .propose:
            engine.propose(
                slot, command, route: submission.route, token: token,
                deadline: submission.deadline, now: now)
        case .proposeMany:
            guard let call = submission.call.takeUnretainedValue() as? ProposeManyCall else {
                preconditionFailure("many proposals are a ProposeManyCall")
            }
            proposeMany(call.ends, submission, slot, command, token)
        case .read:
            engine.read(
                slot, submission.freshness, route: submission.route, token: token,
                deadline: submission.deadline, now: now)
        case .localRead: break
        case .proposeInSession: proposeInSession(submission, slot, command, token)
        case .changeSessions:
            guard let call = submission.call.takeUnretainedValue() as? SessionCall else {
                preconditionFailure("a change of sessions is a SessionCall")
            }
            engine.changeSessions(
                slot, call.change, token: token, deadline: submission.deadline, now: now)
        }
    }

    /// `bytes` holds the tag's session, sequence and fingerprint, 8 bytes each, and then the command.
    private func proposeInSession(
        _ submission: Submission, _ slot: GroupSlot, _ bytes: UnsafeRawBufferPointer,
        _ token: RequestToken
    ) {
        func load(_ offset: Int) -> UInt64 {
            UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        }
        var tag = SessionTag(session: SessionID(load(0)), sequence: load(8))
        tag.fingerprint = UInt32(load(16))
        engine.propose(
            slot, UnsafeRawBufferPointer(rebasing: bytes[24...]), session: tag,
            route: submission.route, token: token, deadline: submission.deadline, now: now)
    }

    /// The group's current index in the engine; nil if it isn't open here. A group that was removed
    /// from this node and came back may have another slot than its handle remembers.
    private func slot(of submission: Submission) -> GroupSlot? {
        func isHere(_ slot: GroupSlot) -> Bool {
            slot.rawValue < groups.count && groups[slot.rawValue]?.id == submission.group
        }
        if isHere(submission.slot) { return submission.slot }
        return engine.slot(of: submission.group).flatMap { isHere($0) ? $0 : nil }
    }

    private func proposeMany(
        _ ends: [Int], _ submission: Submission, _ slot: GroupSlot,
        _ commands: UnsafeRawBufferPointer,
        _ token: RequestToken
    ) {
        var start = 0
        for (position, end) in ends.enumerated() {
            engine.propose(
                slot, UnsafeRawBufferPointer(rebasing: commands[start..<end]),
                route: submission.route, token: token + UInt64(position),
                deadline: submission.deadline, now: now)
            start = end
        }
    }

    // MARK: Clients on the loop

    /// Proposes from the loop itself, without a lock, hop or allocation. For benchmarks. The client
    /// chooses the token, which must be above 0 and below 2^56. `sink` gets its completion.
    package func propose(
        _ slot: GroupSlot, _ command: UnsafeRawBufferPointer, token: RequestToken,
        deadline: Instant
    ) {
        noteInput()
        engine.propose(
            slot, command, token: token | NodeDriver.localBit, deadline: deadline, now: now)
    }

    /// Like `propose`, for a read. `sink` is told when it may run, or why it can't.
    package func read(
        _ slot: GroupSlot, _ freshness: ReadFreshness, route: Epoch? = nil, token: RequestToken,
        deadline: Instant
    ) {
        noteInput()
        engine.read(
            slot, freshness, route: route, token: token | NodeDriver.localBit, deadline: deadline,
            now: now)
    }

    /// Runs a query on the group's state machine as it is now. Nil if the machine can't be used now
    /// or isn't an `S`.
    package func answer<S: StateMachine & Sendable>(
        _ query: S.Query, of slot: GroupSlot, _ type: S.Type
    ) -> S.Answer? {
        guard let box = groups[slot.rawValue]?.box as? TypedMachineBox<S>, box.readiness == .ready,
            box.worker == nil, !engine.isUnchecked(slot)
        else { return nil }
        let time = engine.time(of: slot, now: now)
        return box.withMachine { $0.answer(query, at: time) }
    }

    package func slot(of name: GroupName) -> GroupSlot? { engine.slot(of: name) }
    package func status(of slot: GroupSlot) -> GroupStatus { engine.status(of: slot) }
}

/// Receives the completions of loop-confined requests. Called on the loop; it may make more
/// requests from inside the call.
package protocol CompletionSink: AnyObject {
    /// A proposal ended, or a read failed before it was ready.
    func completed(_ token: RequestToken, _ outcome: Completion.Outcome)
    /// A read may run now, and must run at once.
    func readReady(_ token: RequestToken, _ slot: GroupSlot)
}
