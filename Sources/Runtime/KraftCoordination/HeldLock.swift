import Synchronization

/// A lock that was granted, and the time until which its holder can rely on it.
package struct LockGrant: Sendable {
    package var token: UInt64
    /// On the holder's own monotonic clock.
    package var end: ContinuousClock.Instant
    /// False if the lock has only the short lease of a waiter so far.
    package var isConfirmed: Bool = true

    /// - Parameter sent: When the request was sent that began the lease. The cluster counts from a
    ///   later moment.
    package init(token: UInt64, sent: ContinuousClock.Instant, ttl: Duration) {
        // The last quarter covers clocks that differ in speed, and the time that work takes to stop.
        (self.token, end) = (token, sent + ttl * 3 / 4)
    }
}

/// How the holder of a lock reaches the cluster.
package protocol LockRenewing: Sendable {
    /// Returns false if the token doesn't have the lock.
    func renew(_ name: String, token: UInt64, timeout: Duration?) async throws -> Bool
    func release(_ name: String, token: UInt64, timeout: Duration?) async throws
}

/// A lock that this process holds. `withLock` passes it to its body.
public final class HeldLock: Sendable {
    /// Work that ends sooner than this needn't confirm its grant.
    private static let confirmationDelay: Duration = .milliseconds(20)

    /// The lock's name.
    public let name: String
    /// The fencing token. It is above the tokens of all earlier grants of this lock.
    public let token: UInt64
    /// Nil if the lock was taken over HTTP.
    let keyspace: Keyspace<LockTable>?
    private let ttl: Duration
    private let isConfirmed: Bool
    /// Nil once the lock is lost or released.
    private let end: Mutex<ContinuousClock.Instant?>

    package init(
        _ name: String, _ grant: LockGrant, ttl: Duration, in keyspace: Keyspace<LockTable>? = nil
    ) {
        (self.name, token, self.ttl, self.keyspace) = (name, grant.token, ttl, keyspace)
        end = Mutex(grant.end)
        isConfirmed = grant.isConfirmed
    }

    /// Whether this process can still rely on the lock, by its own clock. A process can be paused right
    /// after this check, so only `InteractiveTransaction.require(_:)` protects a write.
    public var isHeld: Bool { remaining > .zero }

    private var remaining: Duration { end.withLock { $0?.timeLeft ?? .zero } }

    /// Runs `body` and renews the lock meanwhile. Then releases the lock.
    ///
    /// - Throws: `lockLost` once `body` has ended, if it was cancelled because the lock may be lost.
    package func run<Value: Sendable>(
        _ cluster: any LockRenewing, _ body: @escaping @Sendable (HeldLock) async throws -> Value
    ) async throws -> Value {
        // A child task has the caller's executor, and can be cancelled without the caller.
        async let value: Value = runAndRelease(cluster, body)
        return try await value
    }

    /// Cancels the present task if the lock may be lost.
    private func runAndRelease<Value: Sendable>(
        _ cluster: any LockRenewing, _ body: @Sendable (HeldLock) async throws -> Value
    ) async throws -> Value {
        let outcome: Result<Value, any Error> = await withUnsafeCurrentTask { task in
            // Any thread may cancel a task while it lives, and this task waits for the keeper.
            nonisolated(unsafe) let task: UnsafeCurrentTask? = task
            // Cancelled work may take long to stop, and needs the lock until then.
            let keeper: Task<Bool, Never> = Environment.spawn(on: .deadlines) { [self] in
                await keep(cluster) { task?.cancel() }
            }
            var result: Result<Value, any Error>?
            // The grant may have taken longer than it lasts.
            if isHeld {
                do { result = .success(try await body(self)) } catch { result = .failure(error) }
            }
            keeper.cancel()
            if await keeper.value, let result { return result }
            let reason: String = "the lock '\(name)' may be lost, so its work was cancelled"
            return .failure(KraftError(.lockLost, reason))
        }
        // After a loss the cluster is probably out of reach, and the caller should hear of it soon.
        var timeout: Duration?
        if case .failure(let error as KraftError) = outcome, error.code == .lockLost {
            timeout = .seconds(1)
        }
        // If this fails, the lock expires. The task is separate, so that a cancelled one releases too.
        await Environment.spawn { [self, timeout] in
            try? await cluster.release(name, token: token, timeout: timeout)
        }.value
        return try outcome.get()
    }

    /// Keeps the lock until the task is cancelled, and returns true. If the lock may be lost before
    /// that, calls `cancelWork` and returns false.
    private func keep(_ cluster: any LockRenewing, cancelWork: @escaping @Sendable () -> Void) async
        -> Bool
    {
        let timer: Task<Void, Never> = Environment.spawn { [self] in
            while isHeld, !Task.isCancelled { try? await Environment.sleep(for: remaining) }
        }
        // Nobody waits for this task, because even its cancellation hangs if the event loop does.
        let renewals: Task<Void, Never> = Environment.spawn(on: .renewals) { [self] in
            await renew(cluster)
            timer.cancel()
        }
        await withTaskCancellationHandler {
            await timer.value
        } onCancel: {
            timer.cancel()
        }
        let isKept: Bool = Task.isCancelled
        end.withLock { $0 = nil }
        renewals.cancel()
        if isKept { return true }
        // This runs the program's cancellation handlers. A slow one must not delay other locks.
        await Environment.spawn(on: ReservedExecutor("kraft.cancellation")) { cancelWork() }.value
        return false
    }

    /// Returns when the cluster says that the lock is lost, or the task is cancelled.
    private func renew(_ cluster: any LockRenewing) async {
        var pause: Duration = isConfirmed ? remaining / 3 : HeldLock.confirmationDelay
        while (try? await Environment.sleep(for: pause)) != nil {
            let sent: ContinuousClock.Instant = Environment.now
            // One node that hangs must not use up the time.
            let isRenewed: Bool? = try? await cluster.renew(
                name, token: token, timeout: remaining / 2)
            if isRenewed == false { return }
            if isRenewed == true {
                let later: ContinuousClock.Instant = LockGrant(token: token, sent: sent, ttl: ttl)
                    .end
                end.withLock { end in
                    if let old = end, old > Environment.now { end = max(old, later) }
                }
            }
            pause = isRenewed == true ? remaining / 3 : .milliseconds(20)
        }
    }
}
