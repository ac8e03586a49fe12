import KraftKeyspaces
import KraftQueueMachine

/// Leasing jobs, and moving jobs to dead-letter queues.
///
/// A lease hides jobs from other workers, so it is a command in the Raft log. A call that waits for
/// jobs therefore long-polls the queue with reads, and proposes only when it has seen a ready job.
/// `Waiters` lets one call on this node poll for all calls that wait for the same queue.
extension KeyspaceQueues {
    /// The longest single long poll. A partitioned replica learns of no jobs, so the poll must
    /// restart regularly.
    private static let pollTimeLimit = Duration.seconds(2)

    /// Leases jobs, waiting for them if necessary. It proposes a lease only when it expects a ready
    /// job, so polling an empty queue doesn't grow the log.
    ///
    /// - `wait`: nil means the queue's default.
    /// - `mustExist`: throws `notFound` instead of waiting for the queue to be created.
    package func lease(
        _ request: LeaseRequest, from queue: String, wait: Duration?, mustExist: Bool,
        _ timeout: Duration
    ) async throws(KraftError) -> [Delivery] {
        let start = Environment.now
        var end = start + (wait ?? .zero)
        // `isWatching`: this call polls for the others. `maySkipPoll`: a job is probably ready,
        // because a very recent lease has left some, or the polling call has woken this call.
        var (isWatching, maySkipPoll) = (false, waiters.takeCredit(of: queue, count: request.count))
        defer { if isWatching { waiters.handOver(queue) } }
        while !Task.isCancelled {
            if !maySkipPoll, !isWatching, end > Environment.now {
                let turn = await waiters.wait(for: queue, count: request.count, until: end)
                (isWatching, maySkipPoll) = (turn == .watch, turn == .lease)
            }
            var summary: QueueSummary?
            do throws(KraftError) {
                if !maySkipPoll {
                    summary = try await pollSummary(
                        of: queue, until: end, mustExist: mustExist, timeout)
                }
                if isWatching, let summary {
                    waiters.wake(queue, jobCount: summary.readyCount - request.count)
                }
                if maySkipPoll || summary?.readyCount ?? 0 > 0, !Task.isCancelled {
                    let (jobs, rest) = try await proposeLease(request, from: queue, timeout)
                    summary = rest
                    guard jobs.isEmpty else { return jobs }
                } else if summary?.leavingCount ?? 0 > 0 {
                    await moveDeadLetters(of: queue, timeout)
                }
            } catch {
                let hasTime = error.code == .unavailable && end > Environment.now
                guard Task.isCancelled || hasTime || error.code == .notFound && !mustExist else {
                    throw error
                }
                if hasTime { try? await Environment.sleep(for: .milliseconds(50)) }
            }
            if wait == nil, let summary { end = start + .milliseconds(summary.waitMilliseconds) }
            // A lease may return no jobs although ready jobs remain, if it has reached its limit of
            // jobs to set aside for the dead-letter queue.
            guard end > Environment.now || summary?.readyCount ?? 0 > 0 else { break }
            maySkipPoll = false
        }
        return []
    }

    /// Long-polls the queue's summary until a job is ready. Nil if there is no such queue.
    private func pollSummary(
        of queue: String, until end: ContinuousClock.Instant, mustExist: Bool, _ timeout: Duration
    ) async throws(KraftError) -> QueueSummary? {
        let wait = min(end.timeLeft, KeyspaceQueues.pollTimeLimit)
        // Rounded up, or the last millisecond would be spent asking again and again.
        let milliseconds = UInt32((wait / .milliseconds(1)).rounded(.up))
        let query = QueueQuery.glance(queue, waitMilliseconds: milliseconds, mustExist: mustExist)
        if case .glance(let summary) = try await keyspace.read(query, timeout: wait + timeout) {
            return summary
        }
        guard !mustExist else { throw KraftError(.noQueue, queue) }
        return nil
    }

    /// Proposes one lease. Returns the leased jobs, and a summary of what remains in the queue.
    private func proposeLease(
        _ request: LeaseRequest, from queue: String, _ timeout: Duration
    ) async throws(KraftError) -> ([Delivery], QueueSummary) {
        // A separate task isn't cancelled with the caller, which must learn which jobs it has
        // leased.
        let leasing = Environment.spawn { [self] () async -> Result<QueueReply, KraftError> in
            var request = request
            request.nonce = Environment.randomNumber()
            do throws(KraftError) {
                return .success(try await propose(.lease(request), to: queue, timeout))
            } catch {
                return .failure(error)
            }
        }
        guard case .leased(let jobs, let rest) = try await leasing.value.get() else {
            throw .unexpectedReply
        }
        waiters.setCredit(of: queue, to: rest.readyCount)
        if rest.leavingCount > 0 {
            let move = Environment.spawn { [self] in await moveDeadLetters(of: queue, timeout) }
            // With jobs in hand, don't wait for the move: their leases could expire meanwhile.
            if jobs.isEmpty { await move.value }
        }
        guard Task.isCancelled, !jobs.isEmpty else { return (jobs, rest) }
        // The caller was cancelled, so release its jobs. If that fails, they return when their
        // leases expire.
        let releases = jobs.map { Settlement(job: $0.id, lease: $0.job.lease, .release) }
        await Environment.spawn { [self] in
            _ = try? await settle(releases, in: queue, isAtomic: false, timeout)
        }.value
        return ([], rest)
    }

    /// Moves jobs that were delivered too often to their dead-letter queue. A transaction removes
    /// them from this queue and adds them there. A later lease moves any that remain.
    private func moveDeadLetters(of queue: String, _ timeout: Duration) async {
        guard moving.withLock({ $0.insert(queue).inserted }) else { return }
        defer { _ = moving.withLock { $0.remove(queue) } }
        let deadline = Environment.now + timeout / 2
        while (try? await moveDeadLetterBatch(of: queue, until: deadline)) == true {}
    }

    /// Moves up to 100 jobs in one transaction. If the dead-letter queue doesn't exist, the jobs
    /// stay in their own queue as dead jobs. Returns whether there was progress.
    private func moveDeadLetterBatch(of queue: String, until deadline: ContinuousClock.Instant)
        async throws(KraftError) -> Bool
    {
        let query = QueueQuery.failed(queue, isLeaving: true, from: 0, limit: 100)
        guard case .jobs(let leaving) = try await keyspace.read(query, timeout: deadline.timeLeft),
            !leaving.isEmpty
        else { return false }
        guard let name = try await existing(queue, deadline.timeLeft).settings.redrive?.queue,
            let target = try await status(of: name, deadline.timeLeft)
        else {
            let replies = await keyspace.propose(
                leaving.map { QueueCommand(queue, .stay(job: $0.id)) }, timeout: deadline.timeLeft)
            return replies.contains(.success(.done))
        }
        var (commands, jobs, size) = ([QueueCommand](), [NewJob](), 0)
        for delivery in leaving {
            let old = delivery.job
            size += old.content.count + 512
            guard size <= JobContent.sizeLimitBytes || jobs.isEmpty else { break }
            var job = NewJob(
                content: JobContent(old.content).moved(from: queue, id: delivery.id).bytes)
            (job.group, job.deliveries, job.delayMilliseconds) = (old.group, old.deliveries, 0)
            // As in SQS, the enqueue time is reset only in a FIFO queue.
            job.enqueuedAt = target.settings.isFIFO ? nil : old.enqueuedAt
            commands.append(QueueCommand(queue, .depart(job: delivery.id)))
            jobs.append(job)
        }
        // If the dead-letter queue is full, the jobs stay and count against their own queue's
        // limit.
        guard target.sizeBytes + size <= target.settings.sizeLimitBytes else { return false }
        let number = Environment.randomNumber()
        try await keyspace.transaction(
            commands + [QueueCommand(name, .arrive(number, jobs))], timeout: deadline.timeLeft)
        // Wait until the dead-letter queue has applied the commit.
        _ = try await keyspace.read(.arrival(name, number), timeout: deadline.timeLeft)
        return true
    }
}
