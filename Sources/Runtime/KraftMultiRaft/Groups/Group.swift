import KraftLoop

/// A handle to one group on this node, typed by its state machine. Cheap to copy.
///
/// Requests can be made on any node that has the group: they are forwarded to its leader. Any error
/// other than `outcomeUnknown` guarantees that nothing took effect. If a task is cancelled while a
/// proposal is in flight, it gets `outcomeUnknown` at once; the command may still take effect.
///
/// <!-- snippet: let visits: Group<Tally> -->
/// ```swift
/// let sum = try await visits.propose(1)       // on the disks of a majority, and applied
/// let results = await visits.propose([2, 3])  // one result for each
/// let now = try await visits.read(.sum)       // sees all of them
/// ```
public struct Group<S: StateMachine & Sendable>: Sendable {
    /// The limit of commands in one call of `propose(_:)`. Larger calls fail with `overloaded`.
    public static var batchLimit: Int { 65_536 }

    /// The name under which the group was opened.
    public let name: GroupName
    /// The identifier by which the log and other nodes refer to the group.
    public let id: GroupID
    let slot: GroupSlot
    let queue: SubmissionQueue
    let requestTimeout: Duration
    let access: BoxAccess<S>

    /// Replicates a command, and returns when it is committed and applied.
    ///
    /// - Parameter command: The command for the state machine.
    /// - Parameter route: The epoch (version of the group's key range) at which the caller chose
    ///   this group. Needed only for a group that tracks its keys.
    /// - Parameter timeout: Above zero; nil means the configuration's `requestTimeout`.
    /// - Returns: The state machine's reply.
    /// - Throws: `staleRoute` if the group has another epoch than `route`; `outcomeUnknown` if the
    ///   command may or may not take effect. After any other error, the command had no effect.
    public func propose(
        _ command: S.Command, route: Epoch? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> S.Reply {
        let call = ProposeCall(group: name)
        let bytes = ByteWriter(of: command)
        let submission = submission(.propose, call, route: route, timeout: timeout)
        await call.ended(as: .write) { queue.submit(submission, bytes) }
        return try call.reply()
    }

    /// Like `propose`, and also returns the command's index in the log.
    public func proposeIndexed(
        _ command: S.Command, route: Epoch? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> (index: LogIndex, reply: S.Reply) {
        try await proposeIndexed(encoding: command, route: route, timeout: timeout)
    }

    /// Proposes any value that the state machine can decode and answers with a `Reply`.
    package func proposeIndexed(
        encoding command: some BinaryCodable, route: Epoch?, timeout: Duration?
    ) async throws(KraftError) -> (index: LogIndex, reply: S.Reply) {
        let call = ProposeCall(group: name)
        let bytes = ByteWriter(of: command)
        let submission = submission(.propose, call, route: route, timeout: timeout)
        await call.ended(as: .write) { queue.submit(submission, bytes) }
        return (call.index, try call.reply())
    }

    /// Proposes many commands with one hop to the loop and one continuation. Returns one result for
    /// each, in order. They are proposed in order, but each succeeds or fails on its own.
    public func propose(
        _ commands: [S.Command], route: Epoch? = nil, timeout: Duration? = nil
    ) async -> [Result<S.Reply, KraftError>] {
        guard !commands.isEmpty else { return [] }
        guard commands.count <= Group.batchLimit else {
            let error = KraftError(
                .overloaded, "more than \(Group.batchLimit) commands in one call", group: name)
            return Array(repeating: .failure(error), count: commands.count)
        }
        var writer = ByteWriter(capacity: 32 * commands.count)
        var ends: [Int] = []
        ends.reserveCapacity(commands.count)
        for command in commands {
            command.encode(into: &writer)
            ends.append(writer.count)
        }
        let call = ProposeManyCall(group: name, ends: ends)
        let bytes = writer
        var submission = submission(.proposeMany, call, route: route, timeout: timeout)
        submission.requestCount = ends.count
        let readied = submission
        await call.ended(as: .write) { queue.submit(readied, bytes) }
        return call.replies()
    }

    /// Answers a query from this node's state machine.
    ///
    /// - Parameter query: The query for the state machine.
    /// - Parameter consistency: How current the state must be. By default, the read sees every
    ///   write that was acknowledged before the read began.
    /// - Parameter route: As for `propose`. It is checked when the query is answered.
    /// - Parameter timeout: Above zero; nil means the configuration's `requestTimeout`.
    /// - Returns: The state machine's answer.
    public func read(
        _ query: S.Query, _ consistency: ReadConsistency = .linearizable, route: Epoch? = nil,
        timeout: Duration? = nil
    ) async throws(KraftError) -> S.Answer {
        let call = ReadCall(
            group: name, access, query: query, isLocal: consistency == .local, wantsIndex: false)
        let submission = submission(of: call, consistency, route, timeout)
        await call.ended(as: .read(consistency)) { queue.submit(submission) }
        return try call.get()
    }

    /// Like `read`, and also returns the index up to which this node had applied the log.
    public func readIndexed(
        _ query: S.Query, _ consistency: ReadConsistency = .linearizable, route: Epoch? = nil,
        timeout: Duration? = nil
    ) async throws(KraftError) -> (index: LogIndex, answer: S.Answer) {
        let call = ReadCall(
            group: name, access, query: query, isLocal: consistency == .local, wantsIndex: true)
        let submission = submission(of: call, consistency, route, timeout)
        await call.ended(as: .read(consistency)) { queue.submit(submission) }
        return (call.index, try call.get())
    }

    private func submission(
        of call: AwaitedCall, _ consistency: ReadConsistency, _ route: Epoch?, _ timeout: Duration?
    ) -> Submission {
        let kind: Submission.Kind = consistency == .local ? .localRead : .read
        var submission = submission(kind, call, route: route, timeout: timeout)
        submission.freshness = consistency.freshness
        call.deadline = submission.deadline
        return submission
    }

    func submission(
        _ kind: Submission.Kind, _ call: Call, route: Epoch? = nil, timeout: Duration?
    ) -> Submission {
        Submission(
            kind, call, slot: slot, group: id, route: route,
            deadline: .after(timeout ?? requestTimeout))
    }
}

extension Instant {
    /// Now, on the clock of the event loops.
    package static var loopClock: Instant { Instant(nanoseconds: EventLoop.clock) }

    /// A deadline from now, on the loop's clock. If the timeout isn't positive, the deadline is
    /// now.
    static func after(_ timeout: Duration) -> Instant {
        Instant(nanoseconds: EventLoop.clock) + Nanoseconds(timeout)
    }
}

extension ByteWriter {
    /// A writer that holds the encoded `command`. Most commands need no second allocation.
    fileprivate init(of command: some BinaryCodable) {
        self.init(capacity: 224)
        command.encode(into: &self)
    }
}
