import KraftKeyspaces

/// A job that a worker has got from a `JobSequence`. Its lease, which hides it from other workers,
/// is extended automatically until the job is acked, nacked or no longer referenced. It has all the
/// properties of a `Job`.
@dynamicMemberLookup
public final class LeasedJob: Sendable {
    /// The job that was leased.
    public let job: Job
    private let queues: TaskQueues
    private let extending: Task<Void, Never>

    init(_ job: Job, _ queues: TaskQueues, visibility: Duration) {
        (self.job, self.queues) = (job, queues)
        extending = Environment.spawn(on: .renewals, staysInTrace: true) {
            // Extend three times in each lease period, so that one failed extension doesn't lose
            // the lease.
            while (try? await Environment.sleep(for: visibility / 3)) != nil {
                do throws(KraftError) { try await queues.extend([job], by: visibility) } catch {
                    guard error.isSafeToRetryIfIdempotent else { return }
                }
            }
        }
    }

    deinit { extending.cancel() }

    /// Reads a property of `job`, so that `leased.id` stands for `leased.job.id`.
    public subscript<Value>(dynamicMember path: KeyPath<Job, Value>) -> Value { job[keyPath: path] }

    /// Decodes the job's JSON payload.
    public func decode<Payload: Decodable>(_: Payload.Type = Payload.self) throws -> Payload {
        try job.decode()
    }

    /// Acknowledges the job as done.
    ///
    /// - Throws: `conflict` if the lease was lost and another worker has leased the job.
    public func ack() async throws(KraftError) {
        defer { extending.cancel() }
        try await queues.ack([job])
    }

    /// Reports that the work has failed. The job is delivered again after a backoff, or is dead if
    /// it has used up its tries.
    public func nack(reason: String = "") async throws(KraftError) {
        // Stop extending first. An extension after the nack would take the job back.
        extending.cancel()
        await extending.value
        try await queues.nack([job], reason: reason)
    }
}

/// The jobs of a queue, leased one at a time. The sequence waits for jobs, even while the cluster
/// is unreachable, and ends when its task is cancelled.
public struct JobSequence: AsyncSequence, AsyncIteratorProtocol, Sendable {
    fileprivate let queues: TaskQueues
    fileprivate let queue: String
    fileprivate let visibility: Duration

    public func makeAsyncIterator() -> JobSequence { self }

    /// Waits for a job and leases it. Returns nil if the task is cancelled.
    ///
    /// - Throws: Any error that a retry can't cure, such as `badRequest`.
    public func next() async throws(KraftError) -> LeasedJob? {
        guard visibility >= .milliseconds(100) else {
            throw KraftError(.badRequest, "visibility: must be 100 ms at least")
        }
        while !Task.isCancelled {
            do throws(KraftError) {
                let jobs = try await queues.lease(
                    from: queue, visibility: visibility, wait: .seconds(20))
                if let job = jobs.first { return LeasedJob(job, queues, visibility: visibility) }
            } catch {
                // A job whose lease gets lost is delivered again. The node may shut down before the
                // worker's task is cancelled, which is no failure.
                let mayRetry = error.isSafeToRetryIfIdempotent || error.reason == .closed
                guard mayRetry || Task.isCancelled else { throw error }
                try? await Task.sleep(for: .milliseconds(200))
            }
        }
        return nil
    }
}

extension TaskQueues {
    /// Returns a queue's jobs as a sequence, for a worker's loop. Run several loops to work on
    /// several jobs at once.
    ///
    /// - Parameter queue: The queue's name.
    /// - Parameter visibility: How soon a job is delivered again if its worker dies. At least 100
    ///   ms.
    /// - Returns: A sequence that leases the next job each time the loop asks for one.
    public func jobs(from queue: String, visibility: Duration = .seconds(30)) -> JobSequence {
        JobSequence(queues: self, queue: queue, visibility: visibility)
    }
}
