import KraftEngine
import KraftQueueMachine

/// The rules of a queue once more, as plainly as possible: one list of jobs, which is searched for each question.
struct NaiveQueue: Equatable {
    struct Job: Equatable {
        enum Phase { case waiting, leased, dead, leaving }

        let id: UInt64
        let content: [UInt8]
        let priority: UInt8
        let group: UInt64
        let enqueuedAt: UInt64
        let limit: UInt16
        var tries: UInt32
        var lease: UInt64 = 0
        var phase = Phase.waiting
        /// Of its delay or its lease.
        var end: UInt64
    }

    let settings: QueueSettings
    private var jobs: [Job]
    private var keys: [JobKey: UInt64]
    private var nextID: UInt64

    /// Nil if the machine has no such queue.
    init?(_ name: String, in shard: QueueShard, at now: UInt64) {
        guard let (status, jobs, keys) = shard.contents(of: name, at: now) else { return nil }
        (settings, nextID, self.keys) = (
            status.settings, status.nextID, Dictionary(uniqueKeysWithValues: keys)
        )
        let phases: [StoredJob.State: Job.Phase] = [
            .leased: .leased, .dead: .dead, .leaving: .leaving,
        ]
        self.jobs = jobs.map { delivery in
            let job = delivery.job
            return Job(
                id: delivery.id, content: job.content, priority: job.priority, group: job.group,
                enqueuedAt: job.enqueuedAt, limit: job.deliveryLimit, tries: job.deliveries,
                lease: job.lease, phase: phases[job.state] ?? .waiting, end: job.due)
        }
    }

    /// Without what makes no difference from now on.
    func essence(at now: UInt64) -> NaiveQueue {
        var queue = self
        for (place, job) in jobs.enumerated() where settings.followsSQS && job.phase != .leased {
            queue.jobs[place].end = max(job.end, now)
        }
        return queue
    }

    /// Returns what the reply must say: ids of jobs, or 1 for each settlement that is done.
    ///
    /// - `leases`: the ids that the machine has drawn.
    mutating func apply(_ action: QueueCommand.Action, leases: [UInt64], at now: UInt64) -> [UInt64]
    {
        switch action {
        case .enqueue(let new, _): return new.map { add($0, at: now) }
        case .lease(let request):
            var taken: [Job] = []
            while taken.count < request.count, let place = next(after: taken.last, at: now) {
                guard jobs[place].tries < settings.redrive?.deliveryLimit ?? .max else {
                    jobs[place].phase = .leaving
                    continue
                }
                let drawn = leases.dropFirst(taken.count).first { $0 != jobs[place].lease }
                (jobs[place].phase, jobs[place].lease) = (.leased, drawn ?? 0)
                jobs[place].end =
                    now + (request.visibilityMilliseconds ?? settings.visibilityMilliseconds)
                jobs[place].tries += 1
                taken.append(jobs[place])
            }
            return taken.map(\.id)
        case .settle(let settlements, _): return settlements.map { settle($0, at: now) ? 1 : 0 }
        case .redrive:
            for place in jobs.indices where jobs[place].phase == .dead {
                (jobs[place].phase, jobs[place].end) = (.waiting, now)
                (jobs[place].tries, jobs[place].lease) = (0, 0)
            }
            return []
        default: return []
        }
    }

    private mutating func add(_ new: NewJob, at now: UInt64) -> UInt64 {
        if let key = new.key, let first = keys[key] { return first }
        if let key = new.key { keys[key] = nextID }
        jobs.append(
            Job(
                id: nextID, content: new.content, priority: new.priority,
                group: settings.isFIFO ? new.group : 0, enqueuedAt: now, limit: new.deliveryLimit,
                tries: 0, end: now + (new.delayMilliseconds ?? 0)))
        nextID += 1
        return nextID - 1
    }

    /// The place of the job that a lease takes next.
    private func next(after last: Job?, at now: UInt64) -> Int? {
        func first(of group: UInt64) -> Int? {
            jobs.firstIndex { $0.group == group && $0.phase == .waiting }
        }
        if let last, last.group != 0, let place = first(of: last.group), jobs[place].end <= now {
            return place
        }
        func rank(_ job: Job) -> (Int, UInt64, UInt64) {
            (-Int(job.priority), settings.followsSQS ? job.enqueuedAt : job.end, job.id)
        }
        return jobs.indices.filter { place in
            let job = jobs[place]
            guard job.phase == .waiting, job.end <= now else { return false }
            return job.group == 0
                || first(of: job.group) == place
                    && !jobs.contains { $0.group == job.group && $0.phase == .leased }
        }.min { rank(jobs[$0]) < rank(jobs[$1]) }
    }

    private mutating func settle(_ word: Settlement, at now: UInt64) -> Bool {
        guard let place = jobs.firstIndex(where: { $0.id == word.job }) else {
            return word.verdict == .ack
        }
        guard jobs[place].lease == word.lease else { return false }
        switch (word.verdict, jobs[place].phase) {
        case (.ack, .leaving): return false
        case (.ack, _): jobs.remove(at: place)
        case (.nack, .leased): fail(place, at: now)
        case (.release, .leased):
            (jobs[place].phase, jobs[place].end, jobs[place].lease) = (
                .waiting, jobs[place].enqueuedAt, 0
            )
            jobs[place].tries -= 1
        case (.extend(let span), let phase):
            guard phase == .leased || phase == .waiting && !settings.followsSQS else {
                return false
            }
            (jobs[place].phase, jobs[place].end) = (.leased, now + span)
        default: break
        }
        return true
    }

    private mutating func fail(_ place: Int, at now: UInt64) {
        guard settings.followsSQS || jobs[place].tries < jobs[place].limit else {
            jobs[place].phase = .dead
            return
        }
        let backoff = (1..<jobs[place].tries).reduce(UInt64(100)) { span, _ in min(60_000, 2 * span)
        }
        (jobs[place].phase, jobs[place].end) = (.waiting, now + (settings.followsSQS ? 0 : backoff))
    }

    mutating func advance(to now: UInt64) {
        for (place, job) in jobs.enumerated() where job.phase == .leased && job.end <= now {
            fail(place, at: job.end)
        }
    }
}
