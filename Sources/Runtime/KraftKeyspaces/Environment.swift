/// The clock, random numbers and executor for the library's `async` code.
///
/// They are the system's, unless the task runs in the simulator. Code that the simulator runs takes
/// them from here, never from `ContinuousClock`, `Task.sleep`, `Task.init` or `random`, so that a
/// seed decides all that it does.
package enum Environment {
    /// Set in the simulator. Tasks inherit it.
    @TaskLocal package static var simulated: (any SimulatedEnvironment)?
    /// Set in the tasks that run on a reserved executor.
    @TaskLocal private static var reserved: ReservedExecutor?

    package static var now: ContinuousClock.Instant { simulated?.now ?? .now }

    /// Never 0.
    package static func randomNumber() -> UInt64 {
        simulated?.randomNumber() ?? .random(in: 1...(.max))
    }

    /// Throws `CancellationError` if the task is cancelled.
    package static func sleep(until end: ContinuousClock.Instant) async throws {
        if let simulated { return try await simulated.sleep(until: end) }
        if let reserved { return try await reserved.sleep(until: end) }
        try await Task.sleep(until: end)
    }

    package static func sleep(for span: Duration) async throws {
        try await sleep(until: now + span)
    }

    /// Starts a task that isn't cancelled with the present one, and is no part of a transaction's
    /// closure. So a call of the program must pass `PlainCall.admit` before it moves to such a task.
    ///
    /// - Parameter executor: For work that must go on while the program keeps all cores busy. The
    ///   tasks that this work spawns inherit the executor. The simulator ignores it.
    /// - Parameter staysInTrace: For work that the present task waits for.
    @discardableResult
    package static func spawn<Value: Sendable>(
        on executor: ReservedExecutor? = nil, staysInTrace: Bool = false,
        _ body: @escaping @Sendable () async -> Value
    ) -> Task<Value, Never> {
        func start() -> Task<Value, Never> {
            guard simulated == nil, let executor = executor ?? reserved else {
                return Task(executorPreference: simulated, operation: body)
            }
            return $reserved.withValue(executor) {
                Task(executorPreference: executor, operation: body)
            }
        }
        return RunningClosure.outside { staysInTrace ? start() : TraceContext.within(nil, start) }
    }
}

/// Runs tasks one step at a time, in simulated time.
package protocol SimulatedEnvironment: TaskExecutor {
    var now: ContinuousClock.Instant { get }
    func randomNumber() -> UInt64
    func sleep(until end: ContinuousClock.Instant) async throws
}
