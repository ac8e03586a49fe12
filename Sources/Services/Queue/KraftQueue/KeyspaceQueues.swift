import KraftKeyspaces
import KraftQueueMachine
import Synchronization

/// Executes queue operations as commands and queries on the keyspace of `QueueShard` groups. It is
/// the backend of `TaskQueues` in a program that has opened the keyspace, and a node serves both
/// its HTTP routes and SQS with it.
///
/// A method takes at most its timeout, plus any time that it is asked to wait for jobs.
package final class KeyspaceQueues: Sendable {
    package let keyspace: Keyspace<QueueShard>
    let waiters = Waiters()
    /// The queues whose dead letters this node is moving.
    let moving = Mutex(Set<String>())
    /// The queues whose `MoveTask` this node works on.
    let driving: Mutex<Set<String>> = Mutex([])
    private let observe: (@Sendable (QueueOperation, Duration) -> Void)?

    /// - Parameter observe: Is told how long each answered command has taken.
    package init(
        _ keyspace: Keyspace<QueueShard>,
        observe: (@Sendable (QueueOperation, Duration) -> Void)? = nil
    ) {
        self.keyspace = keyspace
        self.observe = observe
    }

    /// Proposes a command, and throws if the queue refuses it. The refusal `changed` is returned
    /// instead, so that the caller can read the queue again and retry.
    @discardableResult
    package func propose(
        _ action: QueueCommand.Action, to queue: String,
        with options: QueueOptions = QueueOptions(), _ timeout: Duration
    )
        async throws(KraftError) -> QueueReply
    {
        var command: QueueCommand = QueueCommand(queue, action, options)
        command.options?.upgradesQueue = true
        let start: ContinuousClock.Instant = Environment.now
        let reply = try await keyspace.propose(command, timeout: timeout)
        if let observe, let operation = QueueOperation(action) {
            let time: Duration = Environment.now - start
            observe(operation, time)
            if command.options?.lease != nil { observe(.lease, time) }
        }
        if case .refused(let refusal) = reply, refusal != .changed {
            throw KraftError(refusal, queue)
        }
        return reply
    }

    /// Nil if there is no such queue.
    package func status(of queue: String, _ timeout: Duration) async throws(KraftError)
        -> QueueStatus?
    {
        guard case .queues(let found) = try await keyspace.read(.status(queue), timeout: timeout)
        else { return nil }
        return found.first
    }

    package func existing(_ queue: String, _ timeout: Duration) async throws(KraftError)
        -> QueueStatus
    {
        guard let status = try await status(of: queue, timeout) else {
            throw KraftError(.noQueue, queue)
        }
        return status
    }

    /// Calls `body` with each queue from `start` on, in name order, until it returns false.
    package func visit(
        from start: String = "", _ consistency: ReadConsistency = .linearizable,
        _ timeout: Duration,
        _ body: (QueueStatus) -> Bool
    ) async throws(KraftError) {
        let (deadline, pageSize) = (Environment.now + timeout, 1_000)
        var start = start
        while true {
            let answers = try await keyspace.readEachGroup(
                .list(from: start, limit: pageSize, hasNotes: false), consistency,
                timeout: deadline.timeLeft)
            let pages = answers.map(\.statuses)
            // A group whose page is full may have more queues, so stop at the earliest end of a
            // full page.
            let last = pages.filter { $0.count == pageSize }.compactMap(\.last?.name).min()
            for status in pages.joined().sorted(by: { $0.name < $1.name })
            where status.name <= last ?? status.name {
                guard body(status) else { return }
            }
            guard let last else { return }
            // A space sorts before every character of a name, so no queue is skipped.
            start = last + " "
        }
    }

    /// Changes a queue's settings, and retries if another caller has changed them meanwhile.
    ///
    /// - `change`: gets nil if there is no such queue. Returns nil to change nothing.
    package func configure(
        _ queue: String, _ timeout: Duration, _ change: (QueueSettings?) throws -> QueueSettings?
    ) async throws {
        let deadline = Environment.now + timeout
        while true {
            let status = try await status(of: queue, deadline.timeLeft)
            guard let settings = try change(status?.settings) else { return }
            let action = QueueCommand.Action.configure(settings, version: status?.version ?? 0)
            guard try await propose(action, to: queue, deadline.timeLeft) != .done else { return }
        }
    }

    /// Proposes workers' verdicts, such as acks, on leased jobs of one queue. Returns the outcome
    /// of each.
    package func settle(
        _ settlements: [Settlement], in queue: String, isAtomic: Bool,
        with options: QueueOptions = QueueOptions(), _ timeout: Duration
    ) async throws(KraftError) -> [Settlement.Outcome] {
        guard
            case .settled(let outcomes) = try await propose(
                .settle(settlements, isAtomic: isAtomic), to: queue, with: options, timeout)
        else { throw .unexpectedReply }
        return outcomes
    }
}

extension KeyspaceQueues: QueueBackend {
    func enqueue(_ jobs: [JobRequest], to queue: String, _ timeout: Duration)
        async throws(KraftError) -> [String]
    {
        let new = try jobs.indices.map { jobIndex throws(KraftError) in
            try jobs[jobIndex].checked(at: jobs.count == 1 ? "" : "jobs[\(jobIndex)].")
        }
        guard new.reduce(0, { $0 + Int($1.sizeBytes) }) <= JobContent.sizeLimitBytes else {
            throw KraftError(.tooLarge, "jobs: over \(JobContent.sizeLimitBytes) bytes together")
        }
        let admissions = try await enqueue(new, to: queue, creates: true, timeout)
        return try admissions.map { admission throws(KraftError) in
            if case .id(let id) = admission { return JobReceipt.id(of: id, in: queue) }
            throw admission == .tooLarge
                ? KraftError(.tooLarge, "payload: over the MaximumMessageSize of \(queue)")
                : KraftError(.badRequest, "idempotency_key: missing; \(queue) is a FIFO queue")
        }
    }

    func lease(
        from queue: String, count: Int, visibility: Duration?, wait: Duration, _ timeout: Duration
    ) async throws(KraftError) -> [Job] {
        let request = LeaseRequest(
            count: count, visibilityMilliseconds: visibility?.wholeMilliseconds, nonce: 0)
        return try await lease(request, from: queue, wait: wait, mustExist: false, timeout).map {
            Job($0, in: queue)
        }
    }

    func settle(_ receipts: [JobReceipt], _ timeout: Duration) async throws(KraftError) {
        // Group the receipts by queue. Each keeps its index in the request, for error messages.
        typealias Part = [(jobIndex: Int, settlement: Settlement)]
        var parts: [(queue: String, part: Part)] = []
        var indexes: [String: Int] = [:]
        func failure(_ outcome: Settlement.Outcome, at jobIndex: Int) -> KraftError {
            KraftError(outcome, path: receipts.count == 1 ? "" : "jobs[\(jobIndex)].")
        }
        for (jobIndex, receipt) in receipts.enumerated() {
            guard let (queue, id) = JobReceipt.parts(of: receipt.jobID) else {
                throw failure(.unknown, at: jobIndex)
            }
            let lease = UInt64(receipt.leaseID, radix: 16) ?? 0
            let index = indexes[queue] ?? parts.count
            indexes[queue] = index
            if index == parts.count { parts.append((queue, [])) }
            parts[index].part.append(
                (jobIndex, Settlement(job: id, lease: lease, receipt.verdict)))
        }
        let deadline = Environment.now + timeout
        func check(_ outcomes: [Settlement.Outcome], of part: Part) throws(KraftError) {
            guard let first = outcomes.firstIndex(where: { $0 != .done }) else { return }
            throw failure(outcomes[first], at: part[first].jobIndex)
        }
        // Settling is atomic only within one queue, so check all queues before changing any.
        for (queue, part) in parts where parts.count > 1 {
            let answer = try await keyspace.read(
                .outcomes(queue, part.map(\.settlement)), timeout: deadline.timeLeft)
            guard case .outcomes(let outcomes) = answer else { throw KraftError(.noQueue, queue) }
            try check(outcomes, of: part)
        }
        for (doneCount, (queue, part)) in parts.enumerated() {
            do throws(KraftError) {
                try check(
                    try await settle(
                        part.map(\.settlement), in: queue, isAtomic: true, deadline.timeLeft),
                    of: part)
            } catch {
                throw doneCount == 0
                    ? error
                    : KraftError(.outcomeUnknown, "only some jobs are done: \(error.message)")
            }
        }
    }

    func names(_ timeout: Duration) async throws(KraftError) -> [String] {
        var names: [String] = []
        try await visit(.linearizable, timeout) {
            names.append($0.name)
            return true
        }
        return names
    }

    func stats(of queue: String, _ timeout: Duration) async throws(KraftError) -> QueueStats {
        QueueStats(try await existing(queue, timeout))
    }

    func clear(_ queue: String, deletes: Bool, _ timeout: Duration) async throws(KraftError) {
        try await propose(deletes ? .delete : .purge, to: queue, timeout)
    }

    func rateLimit(of queue: String, _ timeout: Duration) async throws(KraftError) -> RateLimit? {
        try await existing(queue, timeout).settings.rateLimit.map {
            RateLimit(capacity: Int($0.capacity), refillRate: Double($0.refillRate) / 1e6)
        }
    }

    func setRateLimit(of queue: String, to limit: RateLimit?, _ timeout: Duration)
        async throws(KraftError)
    {
        try await changeSettings(of: queue, timeout) { settings in
            settings.rateLimit = limit.map {
                .init(
                    capacity: UInt64($0.capacity),
                    refillRate: UInt64(($0.refillRate * 1e6).rounded(.up)))
            }
        }
    }

    func idempotencyWindow(of queue: String, _ timeout: Duration) async throws(KraftError)
        -> Duration
    {
        .milliseconds(try await existing(queue, timeout).settings.keyMilliseconds)
    }

    func setIdempotencyWindow(of queue: String, to window: Duration, _ timeout: Duration)
        async throws(KraftError)
    {
        try await changeSettings(of: queue, timeout) {
            $0.keyMilliseconds = window.wholeMilliseconds
        }
    }

    /// Creates the queue if necessary.
    private func changeSettings(
        of queue: String, _ timeout: Duration, _ change: (inout QueueSettings) -> Void
    ) async throws(KraftError) {
        do {
            try await configure(queue, timeout) { old in
                var settings = old ?? QueueSettings()
                change(&settings)
                return settings
            }
        } catch {
            throw error as? KraftError ?? .unexpectedReply
        }
    }
}

extension KraftError {
    package static let unexpectedReply = KraftError(
        .outcomeUnknown, "the queue's reply can't be understood")

    fileprivate init(_ outcome: Settlement.Outcome, path: String) {
        switch outcome {
        case .done, .unknown: self.init(.notFound, "\(path)job_id: there is no such job")
        case .gone: self.init(.notFound, "\(path)job_id: the job has been acked or deleted")
        case .otherLease:
            self.init(.conflict, "\(path)lease_id: isn't that of the job's last delivery")
        case .notLeased: self.init(.conflict, "\(path)lease_id: the lease has ended")
        }
    }
}
