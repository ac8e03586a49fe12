import KraftKeyspaces

/// A job whose lease is extended until it is acked, nacked, or no longer referred to. Has the properties of a `Job`.
@dynamicMemberLookup
public final class LeasedJob: Sendable {
    public let job: Job
    private let queues: TaskQueues
    private let extending: Task<Void, Never>

    init(_ job: Job, _ queues: TaskQueues, visibility: Duration) {
        (self.job, self.queues) = (job, queues)
        extending = Task {
            // Two extensions may fail before the lease ends.
            while (try? await Task.sleep(for: visibility / 3)) != nil {
                do throws(KraftError) { try await queues.extend([job], by: visibility) } catch {
                    guard error.isPassing else { return }
                }
            }
        }
    }

    deinit { extending.cancel() }

    public subscript<Value>(dynamicMember path: KeyPath<Job, Value>) -> Value { job[keyPath: path] }

    public func decode<Payload: Decodable>(_: Payload.Type = Payload.self) throws -> Payload {
        try job.decode()
    }

    /// Throws `conflict` if the lease was lost, and another worker has got the job.
    public func ack() async throws(KraftError) {
        defer { extending.cancel() }
        try await queues.ack([job])
    }

    public func nack(reason: String = "") async throws(KraftError) {
        // An extension that came after it would take the job back.
        extending.cancel()
        await extending.value
        try await queues.nack([job], reason: reason)
    }
}

/// The jobs of a queue, one at a time. It waits for them, also while the cluster can't be reached, and ends when its task
/// is cancelled.
public struct JobSequence: AsyncSequence, AsyncIteratorProtocol, Sendable {
    fileprivate let queues: TaskQueues
    fileprivate let queue: String
    fileprivate let visibility: Duration

    public func makeAsyncIterator() -> JobSequence { self }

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
                guard error.isPassing || Task.isCancelled else { throw error }
                try? await Task.sleep(for: .milliseconds(200))
            }
        }
        return nil
    }
}

extension TaskQueues {
    /// For a worker's loop. Run several loops to work on several jobs at once.
    ///
    /// - `visibility`: how soon a job comes back if its worker dies.
    public func jobs(from queue: String, visibility: Duration = .seconds(30)) -> JobSequence {
        JobSequence(queues: self, queue: queue, visibility: visibility)
    }
}

extension KraftError {
    /// Whether the same call may succeed later.
    var isPassing: Bool { [.unavailable, .overloaded, .outcomeUnknown].contains(code) }
}
