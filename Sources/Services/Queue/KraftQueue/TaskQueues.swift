import KraftHTTPClient
import KraftKeyspaces
import KraftQueueMachine

/// How `TaskQueues` reaches a cluster: through `HTTPQueues` or `KeyspaceQueues`. `TaskQueues` has
/// checked the queue's name and the limits of the call.
protocol QueueBackend: Sendable {
    func enqueue(_ jobs: [JobRequest], to queue: String, _ timeout: Duration)
        async throws(KraftError) -> [String]
    func lease(
        from queue: String, count: Int, visibility: Duration?, wait: Duration, _ timeout: Duration
    ) async throws(KraftError) -> [Job]
    /// Acks, nacks or extends jobs. All receipts have the same kind of verdict.
    func settle(_ receipts: [JobReceipt], _ timeout: Duration) async throws(KraftError)
    func names(_ timeout: Duration) async throws(KraftError) -> [String]
    func stats(of queue: String, _ timeout: Duration) async throws(KraftError) -> QueueStats
    func dead(
        in queue: String, from start: String?, limit: Int, _ timeout: Duration
    ) async throws(KraftError) -> (jobs: [Job], next: String?)
    func redrive(_ queue: String, _ timeout: Duration) async throws(KraftError) -> Int
    func clear(_ queue: String, deletes: Bool, _ timeout: Duration) async throws(KraftError)
    func rateLimit(of queue: String, _ timeout: Duration) async throws(KraftError) -> RateLimit?
    func setRateLimit(of queue: String, to limit: RateLimit?, _ timeout: Duration)
        async throws(KraftError)
    func idempotencyWindow(of queue: String, _ timeout: Duration) async throws(KraftError)
        -> Duration
    func setIdempotencyWindow(of queue: String, to window: Duration, _ timeout: Duration)
        async throws(KraftError)
}

/// The task queues of a cluster. Each job is delivered at least once.
///
/// ```swift
/// let queues = try TaskQueues(nodes: ["127.0.0.1:8001", "127.0.0.1:8002"])
/// try await queues.enqueue(JobRequest(["to": "ada"]), to: "mail")
/// for try await job in queues.jobs(from: "mail") {
///     print(job.payload)
///     try await job.ack()
/// }
/// ```
///
/// Calls about a queue that doesn't exist throw `notFound`, except those that say otherwise.
///
/// A worker leases jobs, which hides them from other workers for a while. It acks a job when the
/// work is done. If it nacks the job or its lease runs out, the job is delivered again after a
/// backoff. A job that has used up its tries is dead, and stays until it is redriven or purged. A
/// worker may crash after the work and before the ack, so the work should be idempotent.
///
/// Each queue lives in one Raft group of the queues' keyspace. `TaskQueues` reaches it either over
/// HTTP or through a keyspace that the program has opened, and has the same calls both ways.
public struct TaskQueues: Sendable {
    /// The name of the keyspace that holds all queues.
    public static let keyspace = "kraft-queues"
    /// How the keyspace is divided when it is created.
    public static let division = KeyDivision.hash(groups: 8)

    static let visibilityLimit = Duration.seconds(12 * 3_600)
    static let waitLimit = Duration.seconds(300)

    /// How long each call may take, in addition to the time that a lease waits for jobs.
    public var timeout: Duration
    private let backend: any QueueBackend

    /// Creates a client for a program outside a cluster of `kraft-node`s. It connects on first use.
    ///
    /// - Parameter nodes: The nodes' HTTP addresses, as `host:port`. If a node fails, the next node
    ///   is tried.
    /// - Parameter tls: The certificates, if the nodes use TLS.
    /// - Parameter token: The access token, if the cluster requires tokens.
    /// - Parameter timeout: How long each call may take.
    /// - Throws: `configuration` if an address is invalid.
    public init(
        nodes: [String], tls: TLSCertificates? = nil, token: String? = nil,
        timeout: Duration = .seconds(5)
    ) throws(KraftError) {
        backend = HTTPQueues(nodes: try HTTPNodes(nodes, ClientCredentials(tls: tls, token: token)))
        self.timeout = timeout
    }

    /// Creates a client for a program that has opened the keyspace, on a node or with a
    /// `KraftClient`.
    public init(_ keyspace: Keyspace<QueueShard>, timeout: Duration = .seconds(5)) {
        self.init(KeyspaceQueues(keyspace), timeout: timeout)
    }

    package init(_ queues: KeyspaceQueues, timeout: Duration) {
        (backend, self.timeout) = (queues, timeout)
    }

    private func name(_ queue: String) throws(KraftError) -> String { try TaskQueues.name(queue) }

    package static func name(_ queue: String) throws(KraftError) -> String {
        guard QueueCommand.isName(queue) else {
            throw KraftError(.badRequest, "queue: a name is 1 to 80 of A-Z a-z 0-9 _ - .")
        }
        return queue
    }

    private func require(_ holds: Bool, _ message: @autoclosure () -> String) throws(KraftError) {
        guard holds else { throw KraftError(.badRequest, message()) }
    }

    // MARK: Enqueueing

    /// Enqueues a job, and creates the queue if it doesn't exist.
    ///
    /// - Returns: The job's id.
    /// - Throws: `overloaded` if the queue is full or over its rate limit.
    @discardableResult
    public func enqueue(_ job: JobRequest, to queue: String) async throws(KraftError) -> String {
        try await enqueue([job], to: queue)[0]
    }

    /// Enqueues all jobs or none: up to 1,000, with 1 MiB together.
    @discardableResult
    public func enqueue(_ jobs: [JobRequest], to queue: String) async throws(KraftError) -> [String]
    {
        try require(
            (1...QueueCommand.batchLimit).contains(jobs.count),
            "jobs: must be 1 to \(QueueCommand.batchLimit)")
        let fields: TraceContext.Fields? = TraceContext.current?.fields
        let traced: [JobRequest]? = fields.map { fields in jobs.map { $0.carrying(fields) } }
        // A large batch goes without the trace, which could take it over its limit.
        let sizeBytes: Int =
            traced?.reduce(0) { $0 + $1.payload.utf8.count + ($1.headersJSON?.utf8.count ?? 0) }
            ?? 0
        return try await backend.enqueue(
            sizeBytes > JobContent.sizeLimitBytes / 2 ? jobs : traced ?? jobs, to: name(queue),
            timeout)
    }

    // MARK: Working

    /// Leases jobs that are due. A cancelled task leases none.
    ///
    /// - Parameter queue: The queue's name.
    /// - Parameter count: The most jobs to lease, up to 1,000.
    /// - Parameter visibility: How long the jobs are hidden from other workers, up to 12 hours.
    /// - Parameter wait: How long to wait for the first job, up to five minutes. The call also
    ///   waits for a queue that doesn't exist yet.
    /// - Returns: The leased jobs; empty if none became due in time.
    public func lease(
        from queue: String, count: Int = 1, visibility: Duration = .seconds(30),
        wait: Duration = .zero
    ) async throws(KraftError) -> [Job] {
        try await lease(from: queue, count: count, hiddenFor: visibility, wait: wait)
    }

    /// - Parameter visibility: Nil means the queue's own visibility timeout.
    package func lease(
        from queue: String, count: Int, hiddenFor visibility: Duration?, wait: Duration
    )
        async throws(KraftError) -> [Job]
    {
        try require(
            (1...QueueCommand.batchLimit).contains(count),
            "max_jobs: must be from 1 to \(QueueCommand.batchLimit)")
        try require(
            wait >= .zero && wait <= TaskQueues.waitLimit, "wait_ms: must be from 0 to five minutes"
        )
        try TaskQueues.check(visibility: visibility ?? .zero)
        return try await backend.lease(
            from: name(queue), count: count, visibility: visibility, wait: wait, timeout)
    }

    package static func check(visibility: Duration) throws(KraftError) {
        guard visibility >= .zero, visibility <= visibilityLimit else {
            throw KraftError(.badRequest, "visibility_ms: must be from 0 to 12 hours")
        }
    }

    /// Removes jobs that are done, even in a cancelled task. Acking a job twice does no harm.
    ///
    /// - Throws: `conflict` if one of the jobs has since been delivered again. Then none is acked.
    public func ack(_ jobs: [Job]) async throws(KraftError) {
        try await evenIfCancelled { () async throws(KraftError) in try await settle(jobs, .ack) }
    }

    /// Reports that the work on these jobs has failed. Each job is delivered again after a backoff,
    /// or is dead if it has used up its tries. It works in a cancelled task too.
    public func nack(_ jobs: [Job], reason: String = "") async throws(KraftError) {
        try await evenIfCancelled { () async throws(KraftError) in
            try await settle(jobs, TaskQueues.nack(reason))
        }
    }

    /// A long reason is truncated rather than refused, because the worker has failed already.
    package static func nack(_ reason: String) -> Settlement.Verdict {
        .nack(reason: Array(reason.utf8.prefix(Settlement.reasonLimitBytes)))
    }

    /// Makes the jobs' leases end `visibility` from now.
    public func extend(_ jobs: [Job], by visibility: Duration) async throws(KraftError) {
        try TaskQueues.check(visibility: visibility)
        try await settle(jobs, .extend(milliseconds: visibility.wholeMilliseconds))
    }

    private func settle(_ jobs: [Job], _ verdict: Settlement.Verdict) async throws(KraftError) {
        guard !jobs.isEmpty else { return }
        try await settle(jobs.map { JobReceipt(jobID: $0.id, leaseID: $0.leaseID, verdict) })
    }

    package func settle(_ receipts: [JobReceipt]) async throws(KraftError) {
        try require(
            (1...QueueCommand.batchLimit).contains(receipts.count),
            "jobs: must be 1 to \(QueueCommand.batchLimit)")
        try await backend.settle(receipts, timeout)
    }

    // MARK: Managing

    /// The names of all queues, sorted.
    public func names() async throws(KraftError) -> [String] { try await backend.names(timeout) }

    /// Counts a queue's jobs by state.
    public func stats(of queue: String) async throws(KraftError) -> QueueStats {
        try await backend.stats(of: name(queue), timeout)
    }

    /// One page of a queue's dead jobs, the oldest first. To get the next page, pass `next` as
    /// `start`. `next` is nil on the last page. A dead-letter queue lists its dead letters.
    public func deadJobs(
        in queue: String, from start: String? = nil, limit: Int = 100
    ) async throws(KraftError) -> (jobs: [Job], next: String?) {
        try require(
            (1...QueueCommand.batchLimit).contains(limit),
            "limit: must be from 1 to \(QueueCommand.batchLimit)")
        return try await backend.dead(in: name(queue), from: start, limit: limit, timeout)
    }

    /// Requeues all dead jobs, and resets their tries. A dead-letter queue sends its dead letters
    /// back to their queues, and goes on with that if `timeout` is too short.
    ///
    /// - Returns: The number of jobs that are back so far.
    @discardableResult
    public func redrive(_ queue: String) async throws(KraftError) -> Int {
        try await backend.redrive(name(queue), timeout)
    }

    /// Deletes all jobs of a queue: waiting, leased and dead ones. Its idempotency keys are
    /// forgotten too.
    public func purge(_ queue: String) async throws(KraftError) {
        try await backend.clear(name(queue), deletes: false, timeout)
    }

    /// Deletes a queue with all its jobs.
    public func delete(_ queue: String) async throws(KraftError) {
        try await backend.clear(name(queue), deletes: true, timeout)
    }

    /// The limit on how fast jobs may be enqueued; nil if there is none.
    public func rateLimit(of queue: String) async throws(KraftError) -> RateLimit? {
        try await backend.rateLimit(of: name(queue), timeout)
    }

    /// Limits how fast jobs may be enqueued; nil removes the limit. Creates the queue if necessary.
    public func setRateLimit(of queue: String, to limit: RateLimit?) async throws(KraftError) {
        let most = Int(QueueSettings.RateLimit.limit)
        try require(
            (1...most).contains(limit?.capacity ?? 1), "capacity: must be from 1 to \(most)")
        try require(
            (0...Double(most)).contains(limit?.refillRate ?? 0),
            "refill_rate: must be from 0 to \(most)")
        try await backend.setRateLimit(of: name(queue), to: limit, timeout)
    }

    /// How long a queue remembers an idempotency key.
    public func idempotencyWindow(of queue: String) async throws(KraftError) -> Duration {
        try await backend.idempotencyWindow(of: name(queue), timeout)
    }

    /// Sets how long a queue remembers idempotency keys, also those that it has: from a second to 30
    /// days. Creates the queue if necessary.
    public func setIdempotencyWindow(of queue: String, to window: Duration) async throws(KraftError)
    {
        try require(
            (.seconds(1) ... .seconds(30 * 86_400)).contains(window),
            "idempotency_window_ms: must be from a second to 30 days")
        try await backend.setIdempotencyWindow(of: name(queue), to: window, timeout)
    }
}

extension SpanningTransaction {
    /// Enqueues a job as part of the transaction. The job exists if and only if the transaction
    /// commits, and workers see it a moment later.
    ///
    /// If the queue is full or over its rate limit, `commit` throws `overloaded`, and has no effect.
    /// Concurrent transactions can exceed a limit by their own jobs.
    ///
    /// - Throws: `badRequest` or `tooLarge` if the job or the queue's name is invalid.
    public mutating func enqueue(
        _ job: JobRequest, to queue: String, in keyspace: Keyspace<QueueShard>
    ) throws(KraftError) {
        let (checked, name): (NewJob, String) = (try job.arriving(), try TaskQueues.name(queue))
        add(QueueCommand(name, .arrive(Environment.randomNumber(), [checked])), to: keyspace)
        var arriving: ArrivingJobs = admission as? ArrivingJobs ?? ArrivingJobs()
        arriving.add([checked], to: name, in: keyspace)
        admission = arriving
    }
}

extension InteractiveTransaction {
    /// Enqueues a job as part of the transaction, and creates the queue if it doesn't exist. The job exists
    /// if and only if the transaction commits, and workers see it a moment later.
    ///
    /// If the queue is full or over its rate limit, the transaction has no effect, and throws `overloaded`.
    /// Several jobs of one transaction join their queue in any order.
    ///
    /// - Parameter keyspace: The queues' keyspace, from the same node or client as the other keyspaces.
    /// - Throws: `badRequest` or `tooLarge` if the job or the queue's name is invalid. `badRequest` if the
    ///   closure has returned.
    public func enqueue(_ job: JobRequest, to queue: String, in keyspace: Keyspace<QueueShard>)
        throws(KraftError)
    {
        var options = QueueOptions()
        options.obeysLimits = true
        let action = QueueCommand.Action.arrive(Environment.randomNumber(), [try job.arriving()])
        try add(QueueCommand(TaskQueues.name(queue), action, options), to: keyspace)
    }
}

extension JobRequest {
    fileprivate func arriving() throws(KraftError) -> NewJob {
        try carrying(TraceContext.current?.fields ?? [:]).checked(at: "")
    }
}
