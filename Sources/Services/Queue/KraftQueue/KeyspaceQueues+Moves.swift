import KraftKeyspaces
import KraftQueueMachine

/// Moving jobs to dead-letter queues, and back.
///
/// A queue sets the jobs aside as `leaving`. A node then removes them from that queue and adds them to
/// the other in one transaction. All state is in the queues, so any node can go on where another has
/// stopped, and nodes that compete only waste time.
extension KeyspaceQueues {
    /// How long a move may make no progress before other nodes take it up.
    package static let stallTime: Duration = .seconds(2)
    private static let stepTimeout: Duration = .seconds(5)
    /// After this many errors in a row, a node leaves a task to `resumeMoves`.
    private static let errorLimit: Int = 3

    /// Where leaving jobs go.
    private enum Destination: Equatable {
        case queue(String)
        /// They stay in their queue. A reason makes their task fail.
        case none(reason: String?)
    }

    // MARK: Dead letters

    /// Moves jobs that were delivered too often to their dead-letter queue.
    func moveDeadLetters(of queue: String, _ timeout: Duration) async {
        guard moving.withLock({ $0.insert(queue).inserted }) else { return }
        defer { _ = moving.withLock { $0.remove(queue) } }
        let deadline = Environment.now + timeout / 2
        while (try? await moveBatch(of: queue, until: deadline)) == true {}
    }

    /// The queues that have this dead-letter queue, sorted by name.
    func sources(
        of queue: String, _ consistency: ReadConsistency = .linearizable, _ timeout: Duration
    ) async throws(KraftError) -> [String] {
        try await keyspace.readEachGroup(.sources(of: queue), consistency, timeout: timeout)
            .flatMap(\.statuses).map(\.name).sorted()
    }

    // MARK: Tasks

    /// Starts a task that moves the waiting jobs of a queue, and returns its id.
    ///
    /// - Parameter destination: Nil sends each job to the queue that it came from.
    /// - Returns: Nil if the queue has an active task.
    package func startMove(
        from queue: String, to destination: String?, rate: UInt32? = nil, _ timeout: Duration
    ) async throws(KraftError) -> UInt64? {
        let deadline: ContinuousClock.Instant = Environment.now + timeout
        let status: QueueStatus = try await existing(queue, timeout)
        if let destination { try await check(destination, for: status, deadline.timeLeft) }
        let id: UInt64 = Environment.randomNumber()
        let order: MoveOrder = .start(id: id, destination: destination, rate: rate)
        guard try await give(order, to: queue, deadline.timeLeft) != nil else { return nil }
        Environment.spawn { [self] in await drive(queue) }
        return id
    }

    func check(_ destination: String, for status: QueueStatus, _ timeout: Duration)
        async throws(KraftError)
    {
        let target: QueueStatus = try await existing(destination, timeout)
        guard destination != status.name, target.settings.isFIFO == status.settings.isFIFO else {
            throw KraftError(
                .badRequest,
                "the destination must be another queue, and both or neither must be FIFO")
        }
    }

    /// Returns how many jobs the queue's task has moved; nil if the queue refuses the order.
    package func give(_ order: MoveOrder, to queue: String, _ timeout: Duration)
        async throws(KraftError) -> Int?
    {
        var options: QueueOptions = QueueOptions()
        options.order = order
        options.upgradesQueue = true
        let command: QueueCommand = QueueCommand(queue, .redrive(upTo: 0), options)
        switch try await keyspace.propose(command, timeout: timeout) {
        case .moved(let count): return count
        case .refused(.noQueue): throw KraftError(.noQueue, queue)
        default: return nil
        }
    }

    /// Does the work of a queue's task, until it ends or can't go on.
    private func drive(_ queue: String) async {
        guard driving.withLock({ $0.insert(queue).inserted }) else { return }
        defer { _ = driving.withLock { $0.remove(queue) } }
        var errorCount: Int = 0
        while errorCount < KeyspaceQueues.errorLimit {
            do {
                guard try await step(queue) else { return }
                errorCount = 0
            } catch {
                errorCount += 1
                try? await Environment.sleep(for: .milliseconds(100))
            }
        }
    }

    /// Returns false if there is nothing to do for now.
    private func step(_ queue: String) async throws(KraftError) -> Bool {
        let deadline: ContinuousClock.Instant = Environment.now + KeyspaceQueues.stepTimeout
        guard let task = try await existing(queue, deadline.timeLeft).moves?.first, task.isActive
        else { return false }
        if let first = task.batch.first {
            return try await moveBatch(of: queue, ofTaskFrom: first, until: deadline)
        }
        let pause: UInt64 = task.milliseconds(forCount: task.batchSize) / 4
        if pause > 0 { try? await Environment.sleep(for: .milliseconds(pause)) }
        return try await give(.step, to: queue, deadline.timeLeft) != nil
    }

    /// Takes up the moves that have made no progress since the last call: their node has died, or their
    /// destination was full. Call it every `stallTime`, with its last result.
    package func resumeMoves(after seen: [String: [UInt64]]) async -> [String: [UInt64]] {
        // Local reads leave idle groups asleep. Each group is asked alone, because some may be down.
        let answers: [[QueueAnswer]] = await keyspace.groups.mapAtOnce { [keyspace] in
            (try? await keyspace.readEachGroup(
                .moving, .local, in: $0.part, timeout: KeyspaceQueues.stallTime)) ?? []
        }
        var progress: [String: [UInt64]] = [:]
        for status in answers.joined().flatMap(\.statuses) {
            let (queue, task): (String, MoveTask?) = (status.name, status.moves?.first)
            progress[queue] = [
                UInt64(status.counts[.leaving]), task?.nextID ?? 0, UInt64(task?.movedCount ?? 0),
            ]
            guard progress[queue] == seen[queue] else { continue }
            Environment.spawn { [self] in
                await moveDeadLetters(of: queue, KeyspaceQueues.stepTimeout * 2)
                if task?.isActive == true { await drive(queue) }
            }
        }
        return progress
    }

    // MARK: Batches

    /// Moves up to 100 jobs to one queue, or lets them stay. Returns whether there was progress.
    ///
    /// - Parameter first: The first job of the task's batch. Nil moves dead letters instead.
    private func moveBatch(
        of queue: String, ofTaskFrom first: UInt64? = nil, until deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Bool {
        // Twice as many, because the task's jobs and the dead letters may be mixed.
        let query: QueueQuery = .failed(
            queue, isLeaving: true, from: first ?? 0, limit: 2 * MoveTask.batchLimit)
        // A task's jobs may be gone, because the last commit has reached their queue since it was read.
        // That is progress too.
        let isTask: Bool = first != nil
        guard case .jobs(let found) = try await keyspace.read(query, timeout: deadline.timeLeft),
            !found.isEmpty
        else { return isTask }
        // The status is read second, so it knows why these jobs are leaving.
        let status: QueueStatus = try await existing(queue, deadline.timeLeft)
        let batch: Set<UInt64> = Set(status.moves?.first?.batch ?? [])
        let task: MoveTask? = isTask ? status.moves?.first : nil
        let own: [Delivery] = found.filter { batch.contains($0.id) == (task != nil) }
        guard let (destination, leaving) = nextJobs(of: own, in: status, task) else {
            return isTask
        }
        var reason: String?
        switch destination {
        case .none(let why): reason = why
        case .queue(let name):
            let target: QueueStatus? = try await self.status(of: name, deadline.timeLeft)
            reason = task.flatMap { KeyspaceQueues.failure(of: $0, from: status, into: target) }
            if let target, reason == nil {
                return try await move(
                    leaving, from: queue, to: target, isBack: task != nil, until: deadline)
            }
        }
        var options: QueueOptions? = task == nil ? nil : QueueOptions()
        options?.order = reason.map { .fail(reason: $0) }
        let replies = await keyspace.propose(
            leaving.map { QueueCommand(queue, .stay(job: $0.id), options) },
            timeout: deadline.timeLeft)
        return replies.contains(.success(.done))
    }

    /// The first job's destination, and the jobs that go there without overtaking one of their job group.
    private func nextJobs(of jobs: [Delivery], in status: QueueStatus, _ task: MoveTask?)
        -> (Destination, [Delivery])?
    {
        guard let first = jobs.first else { return nil }
        let target: Destination = destination(of: first, in: status, task)
        var waitingGroups: Set<UInt64> = []
        var chosen: [Delivery] = []
        for delivery in jobs where !waitingGroups.contains(delivery.job.group) {
            if destination(of: delivery, in: status, task) == target {
                chosen.append(delivery)
            } else if delivery.job.group != 0 {
                waitingGroups.insert(delivery.job.group)
            }
        }
        return (target, Array(chosen.prefix(MoveTask.batchLimit)))
    }

    private func destination(of delivery: Delivery, in status: QueueStatus, _ task: MoveTask?)
        -> Destination
    {
        guard let task else {
            return status.settings.redrive.map { .queue($0.queue) } ?? .none(reason: nil)
        }
        guard task.status == .running, !task.heldGroups.contains(delivery.job.group) else {
            return .none(reason: nil)
        }
        let name: String? = task.destination ?? JobContent(delivery.job.content).deadLetter?.source
        return name.map(Destination.queue) ?? .none(reason: "CouldNotDetermineMessageSource")
    }

    /// Why a task can't move jobs into a queue, in the words of SQS where it has some.
    private static func failure(
        of task: MoveTask, from status: QueueStatus, into target: QueueStatus?
    )
        -> String?
    {
        guard let target else { return "AWS.SimpleQueueService.NonExistentQueue" }
        guard target.settings.isFIFO == status.settings.isFIFO else { return "QueueTypesDiffer" }
        // The task's token was checked only for the queues that name this one.
        let isAllowed: Bool =
            task.destination != nil || target.settings.redrive?.queue == status.name
        return isAllowed ? nil : "SourceHasAnotherRedrivePolicy"
    }

    /// Returns false if the target is full. The jobs then stay, and count against their own queue's limit.
    private func move(
        _ leaving: [Delivery], from queue: String, to target: QueueStatus, isBack: Bool,
        until deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Bool {
        var (commands, jobs, size) = ([QueueCommand](), [NewJob](), 0)
        for delivery in leaving {
            size += delivery.job.content.count + delivery.job.reason.count + 512
            guard size <= JobContent.sizeLimitBytes || jobs.isEmpty,
                target.sizeBytes + size <= target.settings.sizeLimitBytes
            else { break }
            commands.append(QueueCommand(queue, .depart(job: delivery.id)))
            jobs.append(
                isBack
                    ? NewJob(sendingBack: delivery.job)
                    : NewJob(deadLetter: delivery, of: queue, to: target))
        }
        guard !jobs.isEmpty else { return false }
        var options: QueueOptions = QueueOptions()
        options.isMove = true
        // All batches of one queue lock the same key, so none overtakes one whose commit is still on
        // its way.
        let number: UInt64 = JobKey(queue).group
        try await keyspace.transaction(
            commands + [QueueCommand(target.name, .arrive(number, jobs), options)],
            timeout: deadline.timeLeft)
        // Wait until the target has applied the commit.
        _ = try await keyspace.read(.arrival(target.name, number), timeout: deadline.timeLeft)
        return true
    }
}

extension NewJob {
    fileprivate init(deadLetter delivery: Delivery, of queue: String, to target: QueueStatus) {
        let (old, content): (StoredJob, JobContent) = (
            delivery.job, JobContent(delivery.job.content)
        )
        var letter = DeadLetter(
            id: content.deadLetter?.id ?? JobReceipt.id(of: delivery.id, in: queue), source: queue,
            reason: old.explanation)
        if !target.settings.isFIFO {
            letter.firstLeasedAt = content.deadLetter?.firstLeasedAt
            if letter.firstLeasedAt == nil, old.firstLeasedAt != 0 {
                letter.firstLeasedAt = old.firstLeasedAt
            }
        }
        self.init(content: content.marked(as: letter).bytes)
        (group, priority, deliveryLimit) = (old.group, old.priority, .max)
        (deliveries, delayMilliseconds) = (old.deliveries, 0)
        // As in SQS, the enqueue time is reset only in a FIFO queue.
        enqueuedAt = target.settings.isFIFO ? nil : old.enqueuedAt
    }

    /// The job begins anew. It has no idempotency key, so it is never taken for a duplicate.
    fileprivate init(sendingBack old: StoredJob) {
        let content: JobContent = JobContent(old.content)
        self.init(content: content.sentBack.bytes)
        (group, priority) = (old.group, old.priority)
        if content.isText { deliveryLimit = .max }
    }
}

extension StoredJob {
    /// Why a redrive policy has set the job aside.
    var explanation: String {
        let count: String = deliveries == 1 ? "delivered once" : "delivered \(deliveries) times"
        return reason.isEmpty ? count : "\(count); last: \(String(decoding: reason, as: UTF8.self))"
    }
}

extension QueueAnswer {
    var statuses: [QueueStatus] { if case .queues(let found) = self { found } else { [] } }
}
