import KraftKeyspaces
import KraftQueueMachine

extension KeyspaceQueues {
    /// A replica that is cut off learns of no jobs. So a watch begins again this often.
    private static let watchTime = Duration.seconds(2)

    /// Leases jobs, and waits for them. It proposes only when it has seen one, so an empty queue's log doesn't grow.
    ///
    /// - `wait`: nil means the queue's default.
    /// - `mustExist`: throws `notFound` instead of waiting for the queue to be made.
    package func lease(
        _ request: LeaseRequest, from queue: String, wait: Duration?, mustExist: Bool,
        _ timeout: Duration
    ) async throws(KraftError) -> [Delivery] {
        let start = Environment.now
        var end = start + (wait ?? .zero)
        var (isWatching, maySkipLook) = (false, waiters.takeCredit(of: queue, count: request.count))
        defer { if isWatching { waiters.handOver(queue) } }
        while !Task.isCancelled {
            if !maySkipLook, !isWatching, end > Environment.now {
                let turn = await waiters.wait(for: queue, count: request.count, until: end)
                (isWatching, maySkipLook) = (turn == .watch, turn == .lease)
            }
            var glance: QueueSummary?
            do throws(KraftError) {
                if !maySkipLook {
                    glance = try await look(at: queue, until: end, mustExist: mustExist, timeout)
                }
                if isWatching, let glance {
                    waiters.wake(queue, jobCount: glance.readyCount - request.count)
                }
                if maySkipLook || glance?.readyCount ?? 0 > 0, !Task.isCancelled {
                    let (jobs, rest) = try await take(request, from: queue, timeout)
                    glance = rest
                    guard jobs.isEmpty else { return jobs }
                } else if glance?.leavingCount ?? 0 > 0 {
                    await moveDeadLetters(of: queue, timeout)
                }
            } catch {
                let hasTime = error.code == .unavailable && end > Environment.now
                guard Task.isCancelled || hasTime || error.code == .notFound && !mustExist else {
                    throw error
                }
                if hasTime { try? await Environment.sleep(for: .milliseconds(50)) }
            }
            if wait == nil, let glance { end = start + .milliseconds(glance.waitMilliseconds) }
            // A lease that has set many jobs aside may have left others.
            guard end > Environment.now || glance?.readyCount ?? 0 > 0 else { break }
            maySkipLook = false
        }
        return []
    }

    /// Nil if there is no such queue.
    private func look(
        at queue: String, until end: ContinuousClock.Instant, mustExist: Bool, _ timeout: Duration
    ) async throws(KraftError) -> QueueSummary? {
        let wait = min(end.timeLeft, KeyspaceQueues.watchTime)
        // Rounded up, or the last millisecond would be spent asking again and again.
        let milliseconds = UInt32((wait / .milliseconds(1)).rounded(.up))
        let query = QueueQuery.glance(queue, waitMilliseconds: milliseconds, mustExist: mustExist)
        if case .glance(let glance) = try await keyspace.read(query, timeout: wait + timeout) {
            return glance
        }
        guard !mustExist else { throw KraftError(.noQueue, queue) }
        return nil
    }

    private func take(
        _ request: LeaseRequest, from queue: String, _ timeout: Duration
    ) async throws(KraftError) -> ([Delivery], QueueSummary) {
        // Not cancelled with the caller, who must learn which jobs it has got.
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
            // Leases must not run out meanwhile.
            if jobs.isEmpty { await move.value }
        }
        guard Task.isCancelled, !jobs.isEmpty else { return (jobs, rest) }
        // If this fails, they come back when their leases end.
        let releases = jobs.map { Settlement(job: $0.id, lease: $0.job.lease, .release) }
        await Environment.spawn { [self] in
            _ = try? await settle(releases, in: queue, isAtomic: false, timeout)
        }.value
        return ([], rest)
    }

    /// Takes jobs that were received too often to their dead-letter queue, each in a transaction that removes it here
    /// and adds it there. What is left over is moved by a later lease.
    private func moveDeadLetters(of queue: String, _ timeout: Duration) async {
        guard moving.withLock({ $0.insert(queue).inserted }) else { return }
        defer { _ = moving.withLock { $0.remove(queue) } }
        let deadline = Environment.now + timeout / 2
        while (try? await moveSome(of: queue, until: deadline)) == true {}
    }

    private func moveSome(of queue: String, until deadline: ContinuousClock.Instant)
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
            // As in SQS, only a FIFO queue begins a message's time again.
            job.enqueuedAt = target.settings.isFIFO ? nil : old.enqueuedAt
            commands.append(QueueCommand(queue, .depart(job: delivery.id)))
            jobs.append(job)
        }
        // They stay, and count against their own queue.
        guard target.sizeBytes + size <= target.settings.sizeLimitBytes else { return false }
        let number = Environment.randomNumber()
        try await keyspace.transaction(
            commands + [QueueCommand(name, .arrive(number, jobs))], timeout: deadline.timeLeft)
        _ = try await keyspace.read(.arrival(name, number), timeout: deadline.timeLeft)
        return true
    }
}
