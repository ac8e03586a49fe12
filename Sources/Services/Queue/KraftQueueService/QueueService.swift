import KraftMultiRaft
@_exported import KraftQueue
import KraftQueueMachine
import KraftServer
import KraftTokens
import Synchronization

/// Task queues as a service of a server.
///
/// The service offers the same queues in three ways:
///
/// - Kraft's own HTTP routes under `/v1/queues`, which `TaskQueues` uses from other programs.
/// - The protocol of Amazon SQS, for existing clients.
/// - The write `enqueue` in the key-value store's transactions. The service takes part in them as a
///   `TransactionParticipant`, so the job exists exactly if the transaction commits.
///
/// All queues are in one keyspace of `QueueShard` groups. The keyspace is created on demand, so the
/// service has no groups until its first request. The jobs and their leases are in those groups, so
/// any node can serve any request.
///
/// A lease that waits for jobs is a long poll. The node watches the queue with a read, and proposes
/// a lease only when it has seen a job. Idle workers therefore don't make the log grow.
public final class QueueService: KraftService {
    /// The most queues in the metrics, so that thousands of queues don't overload a scraper.
    private static let metricsLimit = 1_000

    public let keyspaces = [TaskQueues.keyspace]
    private let tokens: AccessTokens?
    private let opened = AtomicLazyReference<OnDemandKeyspace<QueueShard>>()
    /// Set by the first request. All requests share it, so that waiting leases share their polls.
    private let sharedQueues = AtomicLazyReference<KeyspaceQueues>()
    private let times = OperationTimes()

    /// Creates the service.
    ///
    /// - Parameter tokens: The node's access tokens, if it requires any. Clients of SQS sign their
    ///   requests with the tokens' secrets.
    public init(tokens: AccessTokens? = nil) { self.tokens = tokens }

    public func start(on server: KraftServer) async throws -> [HTTPRoute] {
        _ = opened.storeIfNil(
            try await server.kraft.keyspace(onDemand: TaskQueues.keyspace, TaskQueues.division) {
                QueueShard()
            })
        return QueueRoutes(service: self, server: server).routes + [
            SQSRoute(service: self, server: server, tokens: tokens).route
        ]
    }

    /// Takes up the moves of dead letters that other nodes have left.
    public func run() async throws {
        var progress: [String: [UInt64]] = [:]
        while (try? await Task.sleep(for: KeyspaceQueues.stallTime)) != nil {
            guard let keyspace = opened.load()?.current else { continue }
            progress = await queues(in: keyspace).resumeMoves(after: progress)
        }
    }

    /// The queues' keyspace, for `TaskQueues` and transactions in the server's own process.
    ///
    /// - Throws: `unavailable` before `start`.
    public func keyspace(timeout: Duration = .seconds(5)) async throws(KraftError) -> Keyspace<
        QueueShard
    > {
        try await queues(timeout).keyspace
    }

    func queues(_ timeout: Duration) async throws(KraftError) -> KeyspaceQueues {
        if let queues = sharedQueues.load() { return queues }
        guard let opened = opened.load() else {
            throw KraftError(.unavailable, "the queue is starting")
        }
        return queues(in: try await opened.get(timeout: timeout))
    }

    private func queues(in keyspace: Keyspace<QueueShard>) -> KeyspaceQueues {
        sharedQueues.load()
            ?? sharedQueues.storeIfNil(KeyspaceQueues(keyspace) { [times] in times.record($0, $1) })
    }

    public func metrics() async -> [ServiceMetric] {
        guard let keyspace = opened.load()?.current else { return [] }
        var all: [QueueStatus] = []
        // Read the local replicas without asking the leaders, so that idle groups stay idle.
        try? await KeyspaceQueues(keyspace).visit(.local, .seconds(1)) {
            all.append($0)
            return all.count < QueueService.metricsLimit
        }
        func metric(_ name: String, _ help: String, _ value: (QueueStatus) -> Double)
            -> ServiceMetric
        {
            ServiceMetric(
                "kraft_queue_\(name)", help: help, label: "queue",
                values: all.map { ($0.name, value($0)) })
        }
        return [
            metric("ready_jobs", "Jobs that wait, delayed ones too.") {
                Double(QueueStats($0).ready)
            },
            metric("delayed_jobs", "Jobs that aren't due yet.") { Double(QueueStats($0).delayed) },
            metric("inflight_jobs", "Jobs that are leased.") { Double(QueueStats($0).leased) },
            metric("dead_jobs", "Jobs that have used up their tries.") {
                Double(QueueStats($0).dead)
            },
            metric("oldest_seconds", "How long the job that has been due longest has waited.") {
                Double($0.oldestMilliseconds) / 1_000
            },
            metric("size_bytes", "What counts towards the queue's limit.") { Double($0.sizeBytes) },
            metric("idempotency_bytes", "The part of the size that idempotency keys take.") {
                Double($0.keyBytes ?? 0)
            },
            metric("enqueued_total", "Jobs that were added.") { Double($0.enqueuedCount) },
            metric("acked_total", "Jobs that are done.") { Double($0.ackedCount) },
            times.metric,
        ]
    }
}

/// Lets a transaction of the key-value store enqueue jobs, with writes of the form
/// `{"enqueue": {"queue", "payload", …}}`.
extension QueueService: TransactionParticipant {
    public var writeName: String { "enqueue" }
    public var verbatimFields: [String] { JobRequest.verbatim }

    private func fields(of write: JSON, at path: String) throws(KraftError) -> (
        queue: String, JSONFields
    ) {
        let fields = try JSONFields(write, known: ["queue"] + JobRequest.fields, at: "\(path).")
        let queue = try fields.required("queue")
        do { return (try TaskQueues.name(queue), fields) } catch {
            throw KraftError(.badRequest, "\(path).\(error.message)")
        }
    }

    public func access(for write: JSON, at path: String) throws -> AccessRequest {
        AccessRequest(.write, .one(try fields(of: write, at: path).queue), in: TaskQueues.keyspace)
    }

    /// Adds the jobs to the transaction, with one command for each queue.
    ///
    /// - Returns: A closure that waits until the committed jobs have reached their queues.
    /// - Throws: An error if a job is invalid, or a queue has no room for its jobs.
    public func add(
        _ writes: [(path: String, write: JSON)], to transaction: inout SpanningTransaction,
        timeout: Duration
    ) async throws -> @Sendable () async -> Void {
        var arrivals: [String: [NewJob]] = [:]
        for (path, write) in writes {
            let (queue, fields) = try fields(of: write, at: path)
            arrivals[queue, default: []].append(try JobRequest(fields).checked(at: "\(path)."))
        }
        let (deadline, keyspace) = (
            ContinuousClock.now + timeout, try await keyspace(timeout: timeout)
        )
        let number = UInt64.random(in: .min ... .max)
        var arriving = ArrivingJobs()
        for (queue, jobs) in arrivals.sorted(by: { $0.key < $1.key }) {
            guard jobs.count <= QueueCommand.batchLimit else {
                throw HTTPFault.tooLarge(
                    "writes: over \(QueueCommand.batchLimit) jobs for one queue")
            }
            arriving.add(jobs, to: queue, in: keyspace)
            transaction.add(QueueCommand(queue, .arrive(number, jobs)), to: keyspace)
        }
        try await arriving.check(until: deadline)
        return { [names = Array(arrivals.keys)] in
            for name in names {
                _ = try? await keyspace.read(.arrival(name, number), timeout: deadline - .now)
            }
        }
    }
}
