import Synchronization

/// An attempt that has locked the keys of a closure's last run, while the closure runs again.
///
/// The closure may call functions that know nothing of the transaction. Their calls must not wait for these
/// locks, because nothing ends them before the closure returns. So reads pass them, and a write to one of the keys
/// ends the attempt. So does any call that takes long, because it may wait for them indirectly.
final class LockedAttempt: Sendable {
    /// A call that the closure waits for.
    final class Wait: Sendable {
        fileprivate let isOver = Atomic(false)

        func end() { isOver.store(true, ordering: .relaxed) }
    }

    private struct State {
        /// False once the attempt was abandoned, or taken back to commit.
        var isHeld: Bool = true
        var wasPassed: Bool = false
    }

    @TaskLocal private static var ofTask: LockedAttempt?
    /// How many closures of this process run under locks. Usually none does, and calls needn't look at their task.
    private static let count = Atomic(0)
    /// Cleaners would end the attempt after twice this time, or much later if it is slow.
    private static let patience = Nanoseconds(LockLine.leastLockAge.rawValue / 2)

    let run: TransactionRun
    let id: TransactionID
    /// The commands and reads whose keys are locked.
    let parts: SpanningTransaction
    /// The time for which the closure reads.
    let time: GroupTime
    /// See `GroupCall.readForClosure`.
    let mayReadLocally: Bool
    private let state = Mutex(State())

    init(
        _ run: TransactionRun, _ id: TransactionID, _ parts: SpanningTransaction,
        at time: GroupTime
    ) {
        self.run = run
        self.id = id
        self.parts = parts
        self.time = time
        mayReadLocally = !run.coordinator.isRenewed
    }

    private var caller: Caller { parts.keyspaces[0].caller }

    /// Makes the caller responsible for the attempt's end. False if it has ended.
    func take() -> Bool { state.withLock { exchange(&$0.isHeld, with: false) } }

    func abandon() { if take() { _ = caller.network.execute { [run] in run.abandon() } } }

    /// Whether a read outside the transaction may have seen a locked key.
    var wasPassed: Bool { state.withLock { $0.wasPassed } }

    // MARK: The closure's task

    /// The attempt under whose locks the running task's closure runs.
    @inline(__always)
    static var current: LockedAttempt? { count.load(ordering: .relaxed) == 0 ? nil : ofTask }

    func whileCurrent<Value>(
        isolation: isolated (any Actor)? = #isolation, _ body: () async throws -> Value
    ) async rethrows -> Value {
        Self.count.add(1, ordering: .relaxed)
        defer { Self.count.subtract(1, ordering: .relaxed) }
        return try await Self.$ofTask.withValue(self, operation: body, isolation: isolation)
    }

    /// For the transaction's own reads, which wait for no lock however long they take.
    static func withoutCurrent<Value: Sendable>(_ body: @Sendable () async -> Value) async -> Value
    {
        await $ofTask.withValue(nil, operation: body)
    }

    // MARK: Calls outside the transaction

    /// Lets a query or a scan pass the attempt's locks.
    func admit(_ call: GroupCall) {
        guard case .read = call.attempt.work else { return }
        let isHeld: Bool = state.withLock {
            $0.wasPassed = $0.wasPassed || $0.isHeld
            return $0.isHeld
        }
        guard isHeld else { return }
        call.attempt.closure = ClosureQuery(
            under: id, wantsReport: call.attempt.closure?.wantsReport == true)
    }

    /// Ends the attempt if it has locked this key, or another of its partition.
    func yield(toWriteOf key: [UInt8], in table: KeyspaceTable) {
        let partition: KeyPartition = table.partitionKey.partition(of: key)
        let isLocked: Bool = parts.commands.contains {
            parts.keyspaces[$0.keyspace].table.name == table.name && partition.contains($0.key)
        }
        if isLocked { abandon() }
    }

    func yield(to other: SpanningTransaction) {
        for command in other.commands where command.seen == nil && command.fence == nil {
            yield(toWriteOf: command.key, in: other.keyspaces[command.keyspace].table)
        }
    }

    /// Ends the attempt unless the wait ends soon.
    func beginWait() -> Wait {
        let wait = Wait()
        _ = caller.network.execute { [self] in
            caller.network.after(Duration(caller.extended(Self.patience))) { [self] in
                if !wait.isOver.load(ordering: .relaxed) { abandon() }
            }
        }
        return wait
    }
}
