import KraftKeyspaces
import KraftQueueMachine

/// The jobs of a transaction that is a list of commands.
///
/// A queue can't refuse the jobs of a committed transaction, so its limits are read first. That works in
/// every format, but concurrent transactions don't see each other's jobs.
package struct ArrivingJobs: TransactionAdmission {
    private var batches: [(keyspace: Keyspace<QueueShard>, queue: String, jobs: [NewJob])] = []

    package init() {}

    package mutating func add(_ jobs: [NewJob], to queue: String, in keyspace: Keyspace<QueueShard>)
    {
        let index: Int? = batches.firstIndex {
            $0.queue == queue && $0.keyspace.name == keyspace.name
        }
        guard let index else { return batches.append((keyspace, queue, jobs)) }
        batches[index].jobs += jobs
    }

    /// - Throws: The error of a plain enqueue, if a queue doesn't take its jobs.
    package func check(until deadline: ContinuousClock.Instant) async throws(KraftError) {
        for (keyspace, queue, jobs) in batches {
            let size: Int = jobs.reduce(0) { $0 + $1.content.count + StoredJob.overheadBytes }
            let room = QueueQuery.room(
                queue, count: UInt32(clamping: jobs.count), sizeBytes: UInt32(clamping: size),
                largestBytes: jobs.map(\.sizeBytes).max() ?? 0,
                allHaveKeys: jobs.allSatisfy { $0.key != nil })
            if case .refusal(let refusal?) = try await keyspace.read(
                room, timeout: deadline.timeLeft)
            {
                throw KraftError(refusal, queue)
            }
        }
    }
}
