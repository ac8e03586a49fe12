import ServiceLifecycle

/// A service that keeps this process in a list of locks, so that others can find it.
///
/// It holds a lock, but protects no work with it. So unlike `withLock`, it doesn't give the lock up
/// while the cluster is out of reach. If the lock has expired, it takes the lock again.
public struct Registration: Service {
    private let name: String
    private let locks: Locks
    private let owner: String
    private let ttl: Duration

    /// Creates the service. The process is listed while `run` runs.
    ///
    /// - Parameter name: The name of the lock. If another process has it, this one waits its turn.
    /// - Parameter provider: The node or client.
    /// - Parameter owner: What others see in the list, such as the process's address.
    /// - Parameter ttl: How long the process stays listed after it has died.
    public init(
        _ name: String, on provider: some LockProvider, owner: String, ttl: Duration = .seconds(10)
    ) {
        (self.name, locks, self.owner, self.ttl) = (name, provider.locks, owner, ttl)
    }

    /// Stays listed until graceful shutdown or cancellation, and then leaves the list.
    public func run() async throws {
        let work: @Sendable () async throws -> Void = { [self] in
            // The program may keep all its own threads busy.
            let keeper: Task<(any Error)?, Never> = Environment.spawn(on: .renewals) {
                await keep()
            }
            let error: (any Error)? = await withTaskCancellationHandler {
                await keeper.value
            } onCancel: {
                keeper.cancel()
            }
            if let error { throw error }
        }
        // The wait for a graceful shutdown uses tasks outside the simulator.
        guard Environment.simulated == nil else { return try await work() }
        try await cancelWhenGracefulShutdown(work)
    }

    /// Holds the lock until the task is cancelled, or returns an error that no retry can overcome.
    private func keep() async -> (any Error)? {
        let claimant = LockClaimant(owner: owner, nonce: Environment.randomNumber())
        let request = Locks.Request(name, claimant, ttl: ttl, wait: nil)
        var held: UInt64?
        do {
            while true {
                let token: UInt64 = try await locks.acquire(request, renews: false).token
                held = token
                while try await renew(token) { try await Environment.sleep(for: ttl / 3) }
            }
        } catch {
            guard Task.isCancelled else { return error }
        }
        guard let held else { return nil }
        // If this fails, the lock expires. The task is separate, because this one is cancelled.
        await Environment.spawn { _ = try? await locks.release(name, token: held, timeout: nil) }
            .value
        return nil
    }

    /// Tries until the cluster answers. Returns false if the lock is lost.
    private func renew(_ token: UInt64) async throws(KraftError) -> Bool {
        try await Backoff(upTo: min(ttl / 16, .seconds(1))).retry(until: nil) {
            () async throws(KraftError) -> Backoff.Outcome<Bool> in
            do throws(KraftError) {
                // One node that hangs must not use up the time.
                let reply: LockReply = try await locks.keepAlive(
                    name, token: token, timeout: min(ttl / 5, .seconds(5)))
                return .done(!LockTable.isRefusal(reply))
            } catch {
                guard !Task.isCancelled, await locks.mayRetry(after: error) else { throw error }
                return .retry(after: error)
            }
        }
    }
}

extension Locks {
    /// Renews a lock with `keepAlive`.
    func keepAlive(_ name: String, token: UInt64, timeout: Duration?) async throws(KraftError)
        -> LockReply
    {
        let command = LockCommand(name, .keepAlive(token: token))
        if let fault = command.fault { throw KraftError(.badRequest, fault) }
        let keyspace: Keyspace<LockTable> = try await keyspace(timeout)
        return try await keyspace.propose(command, timeout: timeout)
    }
}
