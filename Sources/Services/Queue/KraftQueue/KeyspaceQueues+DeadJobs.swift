import KraftKeyspaces
import KraftQueueMachine

/// What a redrive has done when it is answered.
package struct Redriven: Sendable {
    package var movedCount: Int = 0
    /// Whether dead letters are still being moved.
    package var isRunning: Bool = false
    /// Why some dead letters have stayed.
    package var failure: String?
}

/// Listing and redriving dead jobs. The dead letters in a dead-letter queue count as its dead jobs.
extension KeyspaceQueues {
    func dead(
        in queue: String, from start: String?, limit: Int, _ timeout: Duration
    ) async throws(KraftError) -> (jobs: [Job], next: String?) {
        guard let first = JobReceipt.parts(of: start ?? "\(queue):0"), first.queue == queue else {
            throw KraftError(.badRequest, "start: must be the id of a job of this queue")
        }
        let deadline: ContinuousClock.Instant = Environment.now + timeout
        let hasLetters: Bool = try await letterSources(of: queue, .local, timeout) != nil
        func read(from id: UInt64, limit: Int) async throws(KraftError) -> [Delivery] {
            let queries: [QueueQuery] =
                hasLetters
                ? [.jobs(queue, from: id, limit: limit)]
                : [false, true].map { .failed(queue, isLeaving: $0, from: id, limit: limit) }
            var lists: [[Delivery]] = []
            for query in queries {
                guard
                    case .jobs(let jobs) = try await keyspace.read(
                        query, timeout: deadline.timeLeft)
                else { throw KraftError(.noQueue, queue) }
                lists.append(jobs)
            }
            // A list that has reached a limit may lack jobs behind its last one.
            let end: UInt64 = lists.filter { $0.isCutByBytes }.compactMap(\.last?.id).min() ?? .max
            return Array(
                lists.joined().filter { $0.id <= end }.sorted { $0.id < $1.id }.prefix(limit))
        }
        let page: [Delivery] = try await read(from: first.number, limit: limit)
        guard let last = page.last else { return ([], nil) }
        let next: Delivery? = try await read(from: last.id + 1, limit: 1).first
        return (
            page.compactMap { Job(dead: $0, in: queue) },
            next.map { JobReceipt.id(of: $0.id, in: queue) }
        )
    }

    /// The queues that name this one in their redrive policies. Nil if there are none, and its first
    /// job isn't a dead letter either.
    ///
    /// - Parameter isExpected: The caller fails for an ordinary queue. So a group that doesn't answer is
    ///   an error, which a client retries.
    package func letterSources(
        of queue: String, _ consistency: ReadConsistency, isExpected: Bool = false,
        _ timeout: Duration
    )
        async throws(KraftError) -> [String]?
    {
        var beginsWithLetter: Bool = false
        if case .jobs(let jobs) = try await keyspace.read(
            .jobs(queue, from: 0, limit: 1), timeout: timeout / 2)
        {
            beginsWithLetter = jobs.contains { JobContent($0.job.content).deadLetter != nil }
        }
        do throws(KraftError) {
            let names: [String] = try await sources(of: queue, consistency, timeout / 4)
            return names.isEmpty && !beginsWithLetter ? nil : names
        } catch {
            // An ordinary queue must not depend on other groups, or on a token for all queues.
            guard beginsWithLetter || isExpected else { return nil }
            guard consistency == .local else { throw error }
            return []
        }
    }

    func redrive(_ queue: String, _ timeout: Duration) async throws(KraftError) -> Int {
        try await redrive(queue, to: nil, timeout) { _ in }.movedCount
    }

    /// Requeues the dead jobs. If this is a dead-letter queue, its waiting
    /// jobs are then moved. That goes on when the time is up.
    ///
    /// - Parameter authorize: Throws if the caller must not add jobs to a queue.
    package func redrive(
        _ queue: String, to destination: String?, _ timeout: Duration,
        authorize: (String) throws(KraftError) -> Void
    ) async throws(KraftError) -> Redriven {
        let deadline: ContinuousClock.Instant = Environment.now + timeout
        let status: QueueStatus = try await existing(queue, timeout)
        let sources: [String]? = try await letterSources(
            of: queue, .linearizable, isExpected: destination != nil, deadline.timeLeft)
        for name in destination.map({ [$0] }) ?? sources ?? [] { try authorize(name) }
        if let destination {
            guard sources != nil else {
                throw KraftError(.badRequest, "to: \(queue) isn't a dead-letter queue")
            }
            try await check(destination, for: status, deadline.timeLeft)
        }
        var result: Redriven = Redriven()
        do throws(KraftError) {
            // Bound the loop, or jobs that die again meanwhile could keep it going for ever.
            while result.movedCount < status.counts[.dead],
                case .moved(let count) = try await propose(
                    .redrive(upTo: status.nextID), to: queue, deadline.timeLeft), count > 0
            {
                result.movedCount += count
            }
            guard sources != nil else { return result }
            guard let id = try await startMove(from: queue, to: destination, deadline.timeLeft)
            else {
                throw KraftError(.conflict, "the jobs of \(queue) are being moved already")
            }
            let moved: Redriven = await follow(id, of: queue, until: deadline - timeout / 5)
            // The requeued jobs are among the moved ones, or have stayed in their own queue.
            result.movedCount = max(result.movedCount, moved.movedCount)
            (result.isRunning, result.failure) = (moved.isRunning, moved.failure)
            return result
        } catch {
            throw result.movedCount == 0
                ? error
                : KraftError(
                    .outcomeUnknown, "\(result.movedCount) jobs are back, then: \(error.message)")
        }
    }

    private func follow(_ id: UInt64, of queue: String, until end: ContinuousClock.Instant) async
        -> Redriven
    {
        var result: Redriven = Redriven(isRunning: true)
        while result.isRunning, end > Environment.now,
            (try? await Environment.sleep(for: .milliseconds(20))) != nil,
            let task = try? await existing(queue, end.timeLeft).moves?.first(where: { $0.id == id })
        {
            result = Redriven(
                movedCount: task.movedCount, isRunning: task.isActive, failure: task.failure)
        }
        return result
    }
}

extension [Delivery] {
    fileprivate var isCutByBytes: Bool {
        reduce(0) { $0 + $1.job.content.count + $1.job.reason.count + StoredJob.overheadBytes }
            >= QueueQuery.answerLimitBytes
    }
}
