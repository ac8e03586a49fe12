import KraftMachines

/// A task that sends the jobs of a dead-letter queue back, or to another queue. It is part of the
/// queue's state, so any node can go on with it.
///
/// The task sets one batch at a time aside as `leaving`. A node then moves these jobs with
/// transactions, or lets them stay.
package struct MoveTask: Hashable, Codable, BinaryCodable, Sendable {
    package enum Status: String, Codable, Sendable {
        case running, cancelling, completed, cancelled, failed
    }

    /// How many tasks a queue remembers.
    package static let historyLimit: Int = 10
    package static let batchLimit: Int = 100
    /// The failure of a task that has passed over jobs, because they or earlier jobs of their job
    /// groups were hidden. The task doesn't wait for them, since a lease can be extended for ever.
    static let hiddenJobsFailure: String = "MessagesInFlightOrDelayed"

    package let id: UInt64
    /// Nil sends each job to the queue that it came from.
    package let destination: String?
    /// The most jobs a second.
    package let rate: UInt32?
    package let startedAt: UInt64
    /// How many jobs were waiting at the start.
    package let totalCount: Int
    package var status: Status = .running
    package var movedCount: Int = 0
    /// Why the first job that has stayed couldn't be moved.
    package var failure: String?
    /// The jobs that are set aside, ascending.
    package var batch: [UInt64] = []
    /// The job groups in which a job of this batch has stayed. Their other jobs must stay too.
    package var heldGroups: [UInt64] = []
    /// The task has yet to look at the jobs in `nextID..<endID`.
    package var nextID: UInt64 = 0
    let endID: UInt64
    /// When the rate allows the next batch.
    var resumesAt: UInt64 = 0

    package var isActive: Bool { status == .running || status == .cancelling }

    /// A fifth of a second's jobs, so that the rate is even.
    package var batchSize: Int {
        rate.map { min(max(1, Int($0) / 5), MoveTask.batchLimit) } ?? MoveTask.batchLimit
    }

    /// The time that a batch of this size takes at the task's rate.
    package func milliseconds(forCount count: Int) -> UInt64 {
        rate.map { UInt64(count) * 1_000 / UInt64($0) } ?? 0
    }
}

extension Queue {
    /// The tasks, the latest first. Jobs that have left the batch are counted as moved.
    var moves: [MoveTask]? {
        guard var moves = head.extras?.moves else { return nil }
        if let batch = moves.first?.batch {
            moves[0].batch = batch.filter { table.jobs[$0] != nil }
            moves[0].movedCount += batch.count - moves[0].batch.count
        }
        return moves
    }

    /// Whether a node has jobs to move.
    var isMoving: Bool {
        table.counts[.leaving] > 0 || head.extras?.moves.first?.isActive == true
    }

    mutating func obey(_ order: MoveOrder, at now: UInt64, wall: UInt64) -> QueueReply {
        var all: [MoveTask] = moves ?? []
        switch order {
        case .start(let id, let destination, let rate) where all.first?.isActive != true:
            let counts: JobCounts = rules.reportsHiddenJobs ? table.counts(at: now) : table.counts
            let task: MoveTask = MoveTask(
                id: id, destination: destination, rate: rate, startedAt: wall,
                totalCount: counts[.ready] + counts[.held], endID: head.nextID)
            all = [task] + all.prefix(MoveTask.historyLimit - 1)
        case .cancel(let id) where all.first?.id == id && all.first?.status == .running:
            all[0].status = .cancelling
        case .step where all.first?.isActive == true: break
        default: return .refused(.changed)
        }
        advance(&all[0], at: now)
        setMoves(all)
        return .moved(all[0].movedCount)
    }

    private mutating func advance(_ task: inout MoveTask, at now: UInt64) {
        guard task.batch.isEmpty else { return }
        task.heldGroups = []
        guard task.status == .running else {
            task.status = .cancelled
            return
        }
        for _ in 0..<Queue.stepLimit where task.batch.count < task.batchSize {
            guard let (id, job) = table.jobs.first(from: task.nextID), id < task.endID else {
                if task.batch.isEmpty { finish(&task) }
                break
            }
            guard task.resumesAt <= now else { return }
            task.nextID = id + 1
            if rules.reportsHiddenJobs, job.state == .held, job.due <= now {
                task.failure = task.failure ?? MoveTask.hiddenJobsFailure
            }
            // The next job of a job group becomes ready when this one is set aside. So no job
            // overtakes one of its group that is leased, or that stays.
            guard job.state == .ready else { continue }
            change(id, at: now) { $0.state = .leaving }
            task.batch.append(id)
        }
        task.resumesAt = now + task.milliseconds(forCount: task.batch.count)
    }

    /// Ends a task that has looked at all its jobs. Jobs that were deleted meanwhile are no failure.
    private func finish(_ task: inout MoveTask) {
        if rules.reportsHiddenJobs, task.movedCount < task.totalCount,
            let oldest = table.jobs.first,
            oldest.key < task.endID
        {
            task.failure = task.failure ?? MoveTask.hiddenJobsFailure
        }
        task.status = task.failure == nil ? .completed : .failed
    }

    /// Puts a job of the task's batch back into line. Returns false if it is no such job.
    mutating func keep(_ id: UInt64, because reason: String?, at now: UInt64) -> Bool {
        guard var all = moves, let index = all.first?.batch.firstIndex(of: id) else { return false }
        all[0].batch.remove(at: index)
        if let group = table.jobs[id]?.group, group != 0, !all[0].heldGroups.contains(group) {
            all[0].heldGroups.append(group)
        }
        all[0].failure = all[0].failure ?? reason
        setMoves(all)
        requeueInOrder(id, at: now)
        return true
    }
}
