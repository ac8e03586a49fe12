/// A `GroupCall` (a request to a Raft group, with its retries) that a Swift task awaits.
///
/// Calls are run by a `Caller` on an event loop, and end with a callback. This class is the bridge
/// from `async` code such as `Keyspace`: it passes the call to the loop, and resumes the task with
/// the result or on cancellation.
///
/// `@unchecked Sendable`: it belongs to the task until it is passed to the loop, and again once the
/// task is resumed.
package class AwaitedGroupCall: GroupCall, @unchecked Sendable {
    private let task: SuspendedTask = SuspendedTask()
    // Unchecked: see above.
    @exclusivity(unchecked) private var bytes = ReplyBytes()
    @exclusivity(unchecked) private var error: KraftError?
    /// The group that the reply is from. The call itself may go on after its task was cancelled.
    @exclusivity(unchecked) package private(set) final var source: GroupName?

    /// Runs `start` on the caller's loop, and returns the reply. Returns soon if the task is
    /// cancelled.
    package final func reply(
        by caller: Caller, start: @escaping @Sendable () -> Void
    ) async throws(KraftError) -> [UInt8] {
        try await run(by: caller) { [self] in if isAwaited { start() } }.withBytes { Array($0) }
    }

    /// Like `reply`, but saves two allocations. A cancellation can overtake the job, so the job
    /// must do nothing unless `isAwaited`.
    ///
    /// The call counts as a write, unless the `attempt` says otherwise before the job runs.
    @inline(__always)
    package final func run(
        by caller: Caller, _ job: @escaping @Sendable () -> Void
    ) async throws(KraftError) -> ReplyBytes {
        trace.parent = .current
        if let closure = RunningClosure.current { try await seekAdmission(by: closure) }
        let hasStarted: Bool = await task.wait {
            if !caller.network.execute(job) { failed(.loopHasEnded) }
        } onCancel: {
            // Only the loop knows whether an attempt is in flight.
            _ = caller.network.execute { [self] in if isAwaited { failed(caller.cancel(self)) } }
        }
        guard hasStarted else { throw .cancelled() }
        if let error { throw error }
        return bytes
    }

    @inline(never)
    private func seekAdmission(by closure: RunningClosure) async throws(KraftError) {
        switch attempt.work {
        case .write, .transact: try await closure.admit(.write)
        // The transaction's own reads are marked.
        case .read where attempt.closure == nil:
            try await closure.admit(
                .read(attempt.reportStep == nil ? attempt.consistency : .linearizable))
            // Such a read waits for locks, and the closure's own end only after the closure.
            if case .bounded = attempt.consistency, let id = closure.attempt {
                attempt.closure = ClosureQuery(under: id, wantsReport: false)
            }
        case .read, .other: break
        }
    }

    /// Whether the task still waits. Once this is false, the task may read the call at any time, so
    /// the loop must not write a result.
    package final var isAwaited: Bool { !task.hasEnded }

    package final override func succeeded(_ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        guard task.claim() else { return }
        bytes.keep(reply)
        source = group
        task.resume()
    }

    package final override func failed(_ error: KraftError) {
        guard task.claim() else { return }
        self.error = error
        task.resume()
    }
}

/// A query of a `Keyspace`. A replica on this node answers it without encoding anything.
package final class KeyspaceRead<Schema: KeyspaceSchema>: AwaitedGroupCall, @unchecked Sendable {
    package let query: Schema.Query
    /// Unchecked: the loop writes it while the task waits.
    @exclusivity(unchecked) package var answer: Schema.Answer?

    init(_ query: Schema.Query, _ consistency: ReadConsistency) {
        self.query = query
        super.init()
        (attempt.work, attempt.consistency, keepsRetrying) = (.read, consistency, true)
    }

    package override func encodedQuery() throws(KraftError) -> [UInt8] {
        guard let bytes = ByteWriter.bytes(of: query), Schema.Answer.self is any BinaryCodable.Type
        else {
            throw KraftError(
                .badRequest,
                "the group isn't here, and others can be asked only if the keyspace's Query and "
                    + "Answer are BinaryCodable")
        }
        return bytes
    }
}

/// The `async` entry points of a `Caller`, for tasks on any thread.
extension Caller {
    /// Sends a control request, such as opening a session, to any node that has the group.
    ///
    /// - Parameter isRepeated: Whether the caller retries after `unavailable`.
    package func ask(
        _ group: GroupName, in table: KeyspaceTable?, _ work: KeyspaceRequest.Work,
        timeout: Duration, isRepeated: Bool = false
    ) async throws(KraftError) -> [UInt8] {
        let call = AwaitedGroupCall()
        call.attempt.work = .other(work)
        return try await call.reply(by: self) { [self] in
            start(
                call, work, to: group, in: table, timeout: Nanoseconds(timeout),
                isRepeated: isRepeated)
        }
    }

    /// Asks one node; `none` means this node. The answer is `notFound` if the node hasn't seen the
    /// request.
    package func ask(_ node: NodeID, _ request: KeyspaceRequest) async -> NodeAnswer {
        await onLoop(or: NodeAnswer(.loopHasEnded)) { [network] then in
            network.ask(node, request, then: then)
        }
    }

    /// Runs `body` on the loop, and returns the value that `body` passes to its callback. Returns
    /// `ended` if the loop has ended.
    package func onLoop<Value: Sendable>(
        or ended: Value, _ body: @escaping @Sendable (@escaping (Value) -> Void) -> Void
    ) async -> Value {
        await withUnsafeContinuation { continuation in
            let isTaken = network.execute { body { continuation.resume(returning: $0) } }
            if !isTaken { continuation.resume(returning: ended) }
        }
    }
}
