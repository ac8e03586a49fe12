import KraftKeyspaces
import KraftQueueMachine

/// Leasing jobs.
///
/// A lease hides jobs from other workers, so it is a command in the Raft log. A call that waits for
/// jobs therefore joins a line of `Waiters`, whose watcher long-polls the queue with reads. A lease is
/// proposed only when a job was seen, or together with an enqueue.
extension KeyspaceQueues {
    /// The longest single long poll. A partitioned replica learns of no jobs, so the poll must
    /// restart regularly.
    private static let pollTimeLimit = Duration.seconds(2)
    private static let retryPause: Duration = .milliseconds(50)

    /// Leases jobs, waiting for them if necessary. It proposes a lease only when it expects a ready
    /// job, so polling an empty queue doesn't grow the log.
    ///
    /// - `attempt`: see `QueueOptions.attempt`.
    /// - `mustExist`: throws `notFound` instead of waiting for the queue to be created.
    package func lease(
        _ request: LeaseRequest, attempt: UInt64? = nil, from queue: String, wait: Duration,
        mustExist: Bool, _ timeout: Duration
    ) async throws(KraftError) -> [Delivery] {
        try await leaseOrDefaultWait(
            request, attempt: attempt, from: queue, wait: wait, mustExist: mustExist, timeout
        ).jobs
    }

    /// Like `lease`. If there are no jobs, it also returns how long the queue's settings let a call
    /// wait that names no time. That time is zero if there are jobs.
    package func leaseOrDefaultWait(
        _ request: LeaseRequest, attempt: UInt64?, from queue: String, wait: Duration,
        mustExist: Bool, _ timeout: Duration
    ) async throws(KraftError) -> (jobs: [Delivery], defaultWait: Duration) {
        try await RunningClosure.current?.admit(.write)
        let call = LeaseCall(
            request: request, attempt: attempt, mustExist: mustExist, timeout: timeout)
        let end = Environment.now + wait
        var defaultWait: Duration = .zero
        var expectsJobs: Bool = waiters.takeCredit(of: queue, count: request.count)
        if !expectsJobs, let attempt {
            let answer = try await keyspace.read(.attempt(queue, attempt), timeout: timeout)
            expectsJobs = answer == .outcomes([.done])
        }
        while !Task.isCancelled {
            var turn: Waiters.Turn = expectsJobs ? .lease : .poll
            if !expectsJobs, end > Environment.now {
                turn = await waiters.wait(.init(call, until: end), for: queue) {
                    Environment.spawn { [self] in await watch(queue) }
                }
            }
            var summary: QueueSummary?
            do throws(KraftError) {
                let (jobs, rest) = try await take(turn, for: call, from: queue)
                guard jobs.isEmpty else { return (jobs, .zero) }
                summary = rest
            } catch {
                let hasTime = error.code == .unavailable && end > Environment.now
                guard Task.isCancelled || hasTime || error.code == .notFound && !mustExist else {
                    throw error
                }
                if hasTime { try? await Environment.sleep(for: KeyspaceQueues.retryPause) }
            }
            if let summary { defaultWait = .milliseconds(summary.waitMilliseconds) }
            // A lease may return no jobs although ready jobs remain, if it has reached its limit of
            // jobs to set aside for the dead-letter queue.
            guard end > Environment.now || summary?.readyCount ?? 0 > 0 else { break }
            expectsJobs = false
        }
        return ([], defaultWait)
    }

    /// Returns the jobs that a call gets in its turn, and a summary of what remains in the queue.
    private func take(_ turn: Waiters.Turn, for call: LeaseCall, from queue: String)
        async throws(KraftError) -> ([Delivery], QueueSummary)
    {
        var leased: Waiters.Leased?
        if case .served(let result) = turn { leased = result }
        if case .poll = turn {
            let summary: QueueSummary = try await pollSummary(of: queue, wait: .zero, for: call)
            if summary.readyCount == 0 { leased = .success(([], summary)) }
        }
        if leased == nil, !Task.isCancelled {
            // A separate task isn't cancelled with the caller, which must learn which jobs it has
            // leased.
            leased = await Environment.spawn(staysInTrace: true) { [self] in
                await proposeLease(call, from: queue)
            }
            .value
        }
        guard let (jobs, rest) = try leased?.get() else { throw .cancelled() }
        waiters.setCredit(of: queue, to: rest.readyCount)
        if rest.leavingCount > 0 {
            let move = Environment.spawn { [self] in await moveDeadLetters(of: queue, call.timeout)
            }
            // With jobs in hand, don't wait for the move: their leases could expire meanwhile.
            if jobs.isEmpty { await move.value }
        }
        // A retry of an attempt may have these jobs already.
        guard Task.isCancelled, !jobs.isEmpty, call.attempt == nil else { return (jobs, rest) }
        // The caller was cancelled, so release its jobs. If that fails, they return when their
        // leases expire.
        let releases = jobs.map { Settlement(job: $0.id, lease: $0.job.lease, .release) }
        await Environment.spawn { [self] in
            _ = try? await settle(releases, in: queue, isAtomic: false, call.timeout)
        }.value
        return ([], rest)
    }

    /// Polls a queue for the calls in its line, until there are none.
    private func watch(_ queue: String) async {
        while let last = waiters.watched(queue) {
            do throws(KraftError) {
                let wait: Duration = min(last.end.timeLeft, KeyspaceQueues.pollTimeLimit)
                let summary: QueueSummary = try await pollSummary(
                    of: queue, wait: wait, for: last.call)
                let taken: [Waiters.Waiter] = waiters.take(of: queue, jobCount: summary.readyCount)
                for waiter in taken.dropFirst() { waiter.wake(.lease) }
                // The next poll must not see the jobs that these calls take.
                if let first = taken.first {
                    first.wake(.served(await proposeLease(first.call, from: queue)))
                }
            } catch  where error.code == .notFound {
                for waiter in waiters.take(of: queue, where: \.mustExist) { waiter.wake(.poll) }
            } catch {
                try? await Environment.sleep(for: KeyspaceQueues.retryPause)
                guard error.code != .unavailable else { continue }
                for waiter in waiters.take(of: queue, where: { _ in true }) { waiter.wake(.poll) }
            }
        }
    }

    /// Long-polls the queue's summary until a job is ready.
    private func pollSummary(of queue: String, wait: Duration, for call: LeaseCall)
        async throws(KraftError) -> QueueSummary
    {
        // Rounded up, or the last millisecond would be spent asking again and again.
        let milliseconds = UInt32((wait / .milliseconds(1)).rounded(.up))
        let query = QueueQuery.glance(
            queue, waitMilliseconds: milliseconds, mustExist: call.mustExist)
        guard
            case .glance(let summary) = try await keyspace.read(query, timeout: wait + call.timeout)
        else { throw KraftError(.noQueue, queue) }
        return summary
    }

    private func proposeLease(_ call: LeaseCall, from queue: String) async -> Waiters.Leased {
        var (request, options): (LeaseRequest, QueueOptions) = (call.request, QueueOptions())
        (request.nonce, options.attempt) = (Environment.randomNumber(), call.attempt)
        do throws(KraftError) {
            guard
                case .leased(let jobs, let rest) = try await propose(
                    .lease(request), to: queue, with: options, call.timeout)
            else { throw .unexpectedReply }
            return .success((jobs, rest))
        } catch {
            return .failure(error)
        }
    }

    /// Adds jobs. If a call on this node waits for the queue, the same log entry leases them for it.
    package func enqueue(
        _ jobs: [NewJob], to queue: String, creates: Bool,
        with options: QueueOptions = QueueOptions(),
        _ timeout: Duration
    ) async throws(KraftError) -> [QueueReply.Admission] {
        try await PlainCall.write.admit()
        let action: QueueCommand.Action = .enqueue(jobs, creates: creates)
        let reply: QueueReply
        if jobs.contains(where: { $0.delayMilliseconds ?? 0 == 0 }),
            let waiter = waiters.takeFirst(of: queue, timeout: timeout)
        {
            // The worker must learn of its jobs, even if the producer is cancelled.
            reply = try await Environment.spawn(staysInTrace: true) { [self] in
                await propose(action, to: queue, options, timeout, serving: waiter)
            }.value.get()
        } else {
            reply = try await propose(action, to: queue, with: options, timeout)
        }
        if case .leased(_, let rest) = reply, let admissions = rest.admissions { return admissions }
        guard case .enqueued(let admissions) = reply else { throw .unexpectedReply }
        return admissions
    }

    private func propose(
        _ action: QueueCommand.Action, to queue: String, _ options: QueueOptions,
        _ timeout: Duration, serving waiter: Waiters.Waiter
    ) async -> Result<QueueReply, KraftError> {
        var (options, turn): (QueueOptions, Waiters.Turn) = (options, .poll)
        (options.lease, options.attempt) = (waiter.call.request, waiter.call.attempt)
        options.lease?.nonce = Environment.randomNumber()
        defer { waiter.wake(turn) }
        do throws(KraftError) {
            let reply: QueueReply = try await propose(action, to: queue, with: options, timeout)
            if case .leased(let jobs, let rest) = reply { turn = .served(.success((jobs, rest))) }
            return .success(reply)
        } catch {
            // The worker may have jobs, which a retry of its attempt finds.
            if error.code == .outcomeUnknown { turn = .served(.failure(error)) }
            return .failure(error)
        }
    }
}
