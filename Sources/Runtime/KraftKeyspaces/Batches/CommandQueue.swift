import Synchronization

/// Collects the single commands that tasks propose while the loop is busy, so that they start as one
/// `CallBatch`. No command waits for others: the first one wakes the loop.
final class CommandQueue: Sendable {
    private let pending = Mutex<QueuedCommands?>(nil)

    /// Passes a command of the running task to the loop.
    func add(
        _ command: [UInt8], on key: [UInt8], timeout: Nanoseconds, for waiter: CommandWaiter,
        in keyspace: LoopKeyspace
    ) {
        let parent: TraceContext? = .current
        // Nil if the command can't share a batch with those that are queued.
        let isFirst: Bool? = pending.withLock { pending in
            guard parent == nil, pending?.timeout ?? timeout == timeout,
                pending?.requests.isFull != true
            else { return nil }
            let isFirst: Bool = pending == nil
            if isFirst { pending = QueuedCommands(timeout: timeout) }
            pending?.append(command, on: key, for: waiter)
            return isFirst
        }
        if isFirst == nil {
            var own = QueuedCommands(timeout: timeout, parent: parent)
            own.append(command, on: key, for: waiter)
            if !keyspace.execute({ [own] in own.start(in: keyspace) }) { own.fail() }
        } else if isFirst == true, !keyspace.execute({ [self] in take()?.start(in: keyspace) }) {
            take()?.fail()
        }
    }

    private func take() -> QueuedCommands? { pending.withLock { $0.take() } }
}

private struct QueuedCommands: Sendable {
    /// The buffers for this many commands are small enough for the allocator's fast path.
    private static let capacity: Int = 12

    let timeout: Nanoseconds
    var parent: TraceContext?
    var requests = EncodedRequests(capacity: QueuedCommands.capacity)
    var waiters: [CommandWaiter] = []

    mutating func append(_ command: [UInt8], on key: [UInt8], for waiter: CommandWaiter) {
        requests.append(on: key) { writer in command.withUnsafeBytes { writer.write(raw: $0) } }
        if waiters.isEmpty { waiters.reserveCapacity(Self.capacity) }
        waiters.append(waiter)
    }

    func start(in keyspace: LoopKeyspace) {
        keyspace.caller.start(waiters.indices, of: SharedBatch(self, in: keyspace))
    }

    func fail() { for waiter in waiters { waiter.fail(.loopHasEnded) } }
}

/// A task that waits for one command.
///
/// `@unchecked Sendable`: it belongs to the loop while its task waits.
final class CommandWaiter: @unchecked Sendable {
    /// Indirect, so that the waiter stays small.
    private indirect enum Failure { case error(KraftError) }

    private let task = SuspendedTask()
    // Unchecked: see above.
    @exclusivity(unchecked) private var reply = ReplyBytes()
    @exclusivity(unchecked) private var failure: Failure?
    /// The run or call that has the command.
    @exclusivity(unchecked) fileprivate var call: GroupCall?

    fileprivate var isAwaited: Bool { !task.hasEnded }

    /// Runs `start`, and returns when the command has ended, or soon if the task is cancelled.
    @inline(__always)
    func wait(in keyspace: LoopKeyspace, start: () -> Void) async {
        if let closure = RunningClosure.current, await isRefused(by: closure) { return }
        let hasStarted: Bool = await task.wait(start: start) {
            // Only the loop knows whether an attempt is in flight.
            keyspace.execute { [self] in
                if isAwaited { fail(call.map(keyspace.caller.cancel) ?? .cancelled()) }
            }
        }
        if !hasStarted { failure = .error(.cancelled()) }
    }

    @inline(never)
    private func isRefused(by closure: RunningClosure) async -> Bool {
        do throws(KraftError) { try await closure.admit(.write) } catch { failure = .error(error) }
        return failure != nil
    }

    /// The outcome, after `wait`.
    func get() throws(KraftError) -> ReplyBytes {
        if case .error(let error) = failure { throw error }
        return reply
    }

    fileprivate func succeed(_ bytes: UnsafeRawBufferPointer) {
        guard task.claim() else { return }
        reply.keep(bytes)
        call = nil
        task.resume()
    }

    fileprivate func fail(_ error: KraftError) {
        guard task.claim() else { return }
        (failure, call) = (.error(error), nil)
        task.resume()
    }
}

/// A `CallBatch` with a task for each command.
private final class SharedBatch: CallBatch, @unchecked Sendable {
    private let waiters: [CommandWaiter]

    init(_ commands: QueuedCommands, in keyspace: LoopKeyspace) {
        waiters = commands.waiters
        super.init(
            commands.requests, nil, in: keyspace, timeout: commands.timeout, parent: commands.parent
        )
    }

    override func isAwaited(_ index: Int) -> Bool { waiters[index].isAwaited }

    override func began(_ index: Int, in call: GroupCall) {
        if isAwaited(index) { waiters[index].call = call }
    }

    override func succeeded(_ index: Int, _ reply: UnsafeRawBufferPointer) {
        waiters[index].succeed(reply)
    }

    override func failed(_ index: Int, _ error: KraftError) { waiters[index].fail(error) }
}
