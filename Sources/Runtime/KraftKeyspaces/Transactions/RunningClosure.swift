import Synchronization

/// One run of a transaction's closure, as the calls inside it see it. It refuses those that would go
/// around the transaction. docs/decisions/0089-checking-reads.md has the design.
///
/// Swift doesn't tell whether the closure waits for a task that it has started. So a call of such a
/// task waits until the closure has returned, and is refused only if that doesn't happen in time.
package final class RunningClosure: Sendable {
    private struct Scope {
        let closure: RunningClosure
        /// The task that the closure is known to wait for. Nil if it waits for all tasks in the scope.
        let awaitedTask: Int?

        var isAwaited: Bool { awaitedTask.map { $0 == RunningClosure.runningTask } ?? true }
    }

    @TaskLocal private static var scope: Scope?
    /// How many closures run in this process. While none does, calls needn't look at their task.
    private static let count: Atomic<Int> = Atomic(0)

    /// The attempt under whose locks the closure runs, if any.
    let attempt: TransactionID?
    private let deadline: ContinuousClock.Instant
    private let hasReturned: Atomic<Bool> = Atomic(false)
    private let firstRefusal: Mutex<KraftError?> = Mutex(nil)

    init(under attempt: TransactionID?, deadline: ContinuousClock.Instant) {
        (self.attempt, self.deadline) = (attempt, deadline)
    }

    /// The closure that the running task is in, or was started by, unless it has returned.
    @inline(__always)
    package static var current: RunningClosure? {
        count.load(ordering: .relaxed) == 0 ? nil : ofTask
    }

    @inline(never)
    private static var ofTask: RunningClosure? {
        scope.flatMap { $0.closure.isOver ? nil : $0.closure }
    }

    private static var runningTask: Int { withUnsafeCurrentTask { $0?.hashValue ?? 0 } }

    private var isOver: Bool { hasReturned.load(ordering: .acquiring) }

    /// The first refusal of a call, even if the closure has caught it.
    var refusal: KraftError? { firstRefusal.withLock { $0 } }

    /// Runs the closure, and returns how it has ended.
    func run<Value>(
        isolation: isolated (any Actor)? = #isolation, _ body: () async throws -> Value
    ) async -> Result<Value, any Error> {
        Self.count.add(1, ordering: .relaxed)
        let scope = Scope(closure: self, awaitedTask: Self.runningTask)
        let result: Result<Value, any Error>
        do {
            result = .success(
                try await Self.$scope.withValue(scope, operation: body, isolation: isolation))
        } catch { result = .failure(error) }
        hasReturned.store(true, ordering: .releasing)
        Self.count.subtract(1, ordering: .relaxed)
        return result
    }

    /// Returns if the call may begin. A read that asks for a stale answer always may.
    package func admit(_ call: PlainCall) async throws(KraftError) {
        let reason: String
        switch call {
        case .read(.bounded), .read(.local): return
        case .read(.linearizable), .read(.lease):
            reason =
                "a plain read in a transaction's closure wouldn't be checked at the commit: "
                + "use transaction.read(_:in:), or read before the transaction"
        case .write:
            reason =
                "a plain write or another transaction in a transaction's closure would take effect "
                + "by itself, and in every run: use transaction.add(_:to:), enqueue(_:to:in:) or "
                + "require(_:), or make the call outside the closure"
        }
        if Self.scope?.isAwaited == false {
            await Backoff().poll(until: deadline) { isOver }
            if isOver { return }
            if Task.isCancelled { throw .cancelled() }
        }
        let refusal = KraftError(.badRequest, reason)
        firstRefusal.withLock { $0 = $0 ?? refusal }
        throw refusal
    }

    // MARK: Kraft's own tasks

    /// Runs `start`, whose tasks don't belong to the closure.
    static func outside<Value>(_ start: () -> Value) -> Value {
        current == nil ? start() : $scope.withValue(nil, operation: start)
    }

    /// Runs `body`, which waits for all tasks that it starts. So their calls are refused at once.
    static func awaitingTasks<Value>(_ body: () async -> Value) async -> Value {
        guard let closure = current, scope?.isAwaited == true else { return await body() }
        return await $scope.withValue(Scope(closure: closure, awaitedTask: nil), operation: body)
    }
}
