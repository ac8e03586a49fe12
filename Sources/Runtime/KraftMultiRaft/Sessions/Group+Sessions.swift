import KraftLoop

/// Client sessions, which make it safe to retry a command (Raft dissertation, section 6.3).
///
/// Each command in a session carries the session's id and a sequence number. The group remembers
/// the replies to recent numbers, and answers a repeated command without applying it again. This
/// state is replicated: it survives leader changes and restarts, and is the same through every
/// node.
extension Group {
    /// Opens a session. See `GroupSession` for how long it lives.
    ///
    /// - Parameter ttl: How long the session may be idle, by the group's clock. 1 s to 24 h, in
    ///   whole milliseconds.
    /// - Parameter timeout: How long to wait; nil for the node's `requestTimeout`.
    /// - Returns: The session, which the node keeps alive as long as the object lives.
    ///
    /// - Throws: `overloaded` if the group already has the maximum of 4,096 sessions.
    public func openSession(
        ttl: Duration = .seconds(60), timeout: Duration? = nil
    ) async throws(KraftError) -> GroupSession {
        let deadline = ContinuousClock.now + (timeout ?? requestTimeout)
        // All attempts use the same id, so that no second session is opened.
        let id = SessionID.random()
        while true {
            do throws(KraftError) {
                try await openSession(id, ttl: ttl, timeout: max(.zero, deadline - .now))
                return GroupSession(id: id, group: name, timeToLive: ttl, loop: queue.loop) {
                    change, timeout throws(KraftError) in
                    try await changeSessions(change, timeout: timeout)
                }
            } catch {
                guard error.code == .outcomeUnknown, deadline > .now, !Task.isCancelled else {
                    throw error
                }
            }
        }
    }

    /// Like `propose`, but the command takes effect only once. While its outcome is unknown, the
    /// command is retried until the deadline. At most 256 commands of a session are in flight;
    /// further commands wait.
    ///
    /// - Returns: The state machine's reply.
    /// - Throws: `sessionExpired` if the session has expired; `overloaded` if the command is still
    ///   waiting behind those in flight at the deadline; `conflict` if the session belongs to
    ///   another group.
    public func propose(
        _ command: S.Command, session: GroupSession, route: Epoch? = nil,
        timeout: Duration? = nil
    ) async throws(KraftError) -> S.Reply {
        try await proposeIndexed(command, session: session, route: route, timeout: timeout).reply
    }

    /// Like `propose`, and also returns the command's index in the log.
    public func proposeIndexed(
        _ command: S.Command, session: GroupSession, route: Epoch? = nil,
        timeout: Duration? = nil
    ) async throws(KraftError) -> (index: LogIndex, reply: S.Reply) {
        guard session.group == name else {
            throw KraftError(.conflict, "a session of group \(session.group)", group: name)
        }
        let timeout = timeout ?? requestTimeout
        let deadline = ContinuousClock.now + timeout
        let sequence = try await session.window.take(deadline: deadline)
        defer { session.window.answered(sequence) }
        // The window issues each number once, so the command needn't be hashed. This fingerprint
        // differs from that of any command that a caller numbers itself in the same session.
        let tag: SessionTag = SessionTag(session: session.id, sequence: sequence).covering { _ in }
        do throws(KraftError) {
            let call = try await finalCall(command, tag, route, timeout: deadline - .now)
            session.keepAlive.wasUsed()
            return (call.index, try call.reply())
        } catch {
            if error.code == .sessionExpired { session.window.close(error) }
            throw error
        }
    }

    // MARK: Sessions managed by the caller

    /// Like `propose(_:session:)`, for callers that manage the session id and sequence numbers
    /// themselves, for example across processes.
    ///
    /// `sequence` starts at 1 and rises with each command. A retry repeats the command with the
    /// same number. Number n may be used once number n - 256 has been answered.
    ///
    /// - Returns: The command's index in the log, and the state machine's reply.
    /// - Throws: Also `outcomeUnknown` if the number is too old for the group to remember, and
    ///   `conflict` if a transaction had locked the key. After that conflict the command had no
    ///   effect, and must be sent again with another number. `badRequest` if the session has used
    ///   the number for another command.
    public func proposeIndexed(
        _ command: S.Command, session: SessionID, sequence: UInt64, route: Epoch? = nil,
        timeout: Duration? = nil
    ) async throws(KraftError) -> (index: LogIndex, reply: S.Reply) {
        let tag = SessionTag(session: session, sequence: sequence)
        guard tag.isValid else { throw badSequence }
        return try await proposeIndexed(
            command, as: tag.covering { $0.add(command: command) }, route: route,
            timeout: timeout ?? requestTimeout)
    }

    /// Proposes any value that the state machine can decode and answers with a `Reply`. The tag
    /// (session id and sequence number) may name a brief session, which needs no opening and no
    /// keep-alive.
    package func proposeIndexed(
        _ command: some BinaryCodable, as tag: SessionTag, route: Epoch?, timeout: Duration
    ) async throws(KraftError) -> (index: LogIndex, reply: S.Reply) {
        let call: ProposeCall
        do throws(KraftError) {
            call = try await finalCall(command, tag, route, timeout: timeout)
        } catch {
            // Only the caller knows whether it has used this number before.
            throw error.code == .cancelled ? .cancelledRepetition : error
        }
        do throws(KraftError) { return (call.index, try call.reply()) } catch {
            // Here `unavailable` means that the key was locked. Other errors say that the outcome
            // is unknown.
            guard error.code == .unavailable else { throw error }
            throw KraftError(
                .conflict,
                "a transaction had locked the key, and the session remembers that: send the command "
                    + "again, with the next number", group: name)
        }
    }

    /// Opens a session with this id, which must be random, used for nothing else and never 0.
    /// Repeating the call is harmless. The caller has to keep the session alive.
    ///
    /// - Throws: `conflict` if the session is open with another `ttl`; `sessionExpired` if a
    ///   session with this id has ended; `badRequest` if `ttl` is not from 1 s to 24 h.
    public func openSession(
        _ id: SessionID, ttl: Duration, timeout: Duration? = nil
    ) async throws(KraftError) {
        guard (Duration.seconds(1)...(.seconds(86_400))).contains(ttl) else {
            throw KraftError(.badRequest, "ttl: must be from 1 s to 24 h", group: name)
        }
        _ = try await changeSessions(
            .open(id, ttlMilliseconds: UInt64(ttl.wholeMilliseconds)), timeout: timeout)
    }

    /// Marks each of these sessions (at most 1,024) as used.
    ///
    /// - Returns: The ids of the sessions that aren't open.
    public func touchSessions(
        _ ids: [SessionID], timeout: Duration? = nil
    ) async throws(KraftError) -> [SessionID] {
        let reply = try await changeSessions(.touch(ids), timeout: timeout)
        var missing: [SessionID] = []
        reply.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            while let id = try? reader.read(UInt64.self) { missing.append(SessionID(id)) }
        }
        return missing
    }

    /// Ends a session, even in a cancelled task. Does nothing if it isn't open.
    public func closeSession(
        _ id: SessionID, timeout: Duration? = nil
    ) async throws(KraftError) {
        try await evenIfCancelled { () async throws(KraftError) in
            _ = try await changeSessions(.close(id), timeout: timeout)
        }
    }

    // MARK: Implementation

    private var badSequence: KraftError {
        KraftError(.badRequest, "sequence: must be from 1 to 2^62 - 1", group: name)
    }

    /// Changes the group's sessions and returns the reply.
    private func changeSessions(
        _ change: SessionChange, timeout: Duration?
    ) async throws(KraftError) -> [UInt8] {
        guard change.isValid else {
            throw KraftError(.badRequest, "session: an invalid id, or too many ids", group: name)
        }
        let call = SessionCall(change, group: name)
        let submission = submission(.changeSessions, call, timeout: timeout)
        return try await call.value { queue.submit(submission) }.get()
    }

    /// Proposes a command in a session, and retries until the outcome is known or the deadline has
    /// passed. Returns the final attempt: any further attempt would end in the same way.
    func finalCall(
        _ command: some BinaryCodable, _ tag: SessionTag, _ route: Epoch?, timeout: Duration
    ) async throws(KraftError) -> ProposeCall {
        guard tag.isSound else { throw badSequence }
        try await RunningClosure.current?.admit(.write)
        var writer = ByteWriter(capacity: 80)
        writer.write(tag.session.rawValue)
        writer.write(tag.sequence)
        writer.write(UInt64(tag.fingerprint))
        command.encode(into: &writer)
        let bytes = writer
        let deadline = ContinuousClock.now + timeout
        var retries = SessionRetries(group: name)
        while true {
            let call = ProposeCall(group: name)
            let submission = submission(
                .proposeInSession, call, route: route, timeout: max(.zero, deadline - .now))
            await call.ended { queue.submit(submission, bytes) }
            if call.isFinal { return call }
            guard let error = call.error else {
                preconditionFailure("a proposal ended with nothing")
            }
            let pause = try retries.pause(
                after: error, rest: Task.isCancelled ? .zero : deadline - .now)
            try? await Task.sleep(for: pause)
        }
    }
}

extension KraftMultiRaft {
    /// The start time for a brief session that begins now; nil if brief sessions can't be used.
    package func sessionStartTime() async -> GroupTime? {
        guard let node = running else { return nil }
        let startTime = await node.shared.run { $0.engine.sessionStartTime(now: $0.now) }
        return startTime.flatMap { $0 }
    }
}
