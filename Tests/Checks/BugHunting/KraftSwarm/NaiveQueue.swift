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

    private var settings: QueueSettings
    private var version: UInt64
    private var jobs: [Job]
    private var keys: [JobKey: UInt64]
    private var nextID: UInt64

    /// Nil if the machine has no such queue.
    init?(_ name: String, in shard: QueueShard, at now: UInt64) {
        guard let (status, jobs, keys) = shard.contents(of: name, at: now) else { return nil }
        (settings, nextID, self.keys) = (
            status.settings, status.nextID, Dictionary(uniqueKeysWithValues: keys)
        )
        version = status.version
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
        for (place, job) in jobs.enumerated() where keepsPlace(job) && job.phase != .leased {
            queue.jobs[place].end = max(job.end, now)
        }
        return queue
    }

    /// Whether a job is delivered in the order of its arrival, and not of its last failure.
    private func keepsPlace(_ job: Job) -> Bool {
        settings.followsSQS && job.tries < (settings.isFIFO ? 1 : 3)
    }

    /// Returns what the reply must say: ids of jobs, or 1 for each settlement that is done.
    ///
    /// - `leases`: the ids that the machine has drawn.
    /// - `batch`: the jobs that the machine's move task has set aside.
    mutating func apply(_ command: QueueCommand, leases: [UInt64], batch: [UInt64], at now: UInt64)
        -> [UInt64]
    {
        let options = command.options
        switch command.action {
        case .configure(let new, let expected) where expected == version:
            configure(new)
            return []
        case .enqueue(let new, _):
            let ids = new.map { add($0, at: now) }
            return ids + (options?.lease.map { lease($0, options?.attempt, leases, at: now) } ?? [])
        case .lease(let request): return lease(request, options?.attempt, leases, at: now)
        case .settle(let settlements, _):
            return settlements.map {
                settle($0, isStrict: options?.expectsFIFO == true, at: now) ? 1 : 0
            }
        case .redrive where options?.order != nil:
            for place in jobs.indices
            where batch.contains(jobs[place].id) && isReady(place, at: now) {
                jobs[place].phase = .leaving
            }
            return []
        case .stay(let id) where options != nil:
            if let place = jobs.firstIndex(where: { $0.id == id && $0.phase == .leaving }) {
                jobs[place].phase = .waiting
            }
            return []
        case .redrive:
            for place in jobs.indices where jobs[place].phase == .dead {
                (jobs[place].phase, jobs[place].end) = (.waiting, now)
                (jobs[place].tries, jobs[place].lease) = (0, 0)
            }
            return []
        default: return []
        }
    }

    private mutating func configure(_ new: QueueSettings) {
        if new.followsSQS, new.delayMilliseconds != settings.delayMilliseconds {
            for (index, job) in jobs.enumerated()
            where job.group != 0 && job.phase == .waiting && job.tries == 0 {
                jobs[index].end = job.enqueuedAt + new.delayMilliseconds
            }
        }
        settings = new
        version += 1
    }

    private mutating func lease(
        _ request: LeaseRequest, _ attempt: UInt64?, _ leases: [UInt64], at now: UInt64
    ) -> [UInt64] {
        let end = now + (request.visibilityMilliseconds ?? settings.visibilityMilliseconds)
        let again = jobs.indices.filter {
            settings.isFIFO && jobs[$0].phase == .leased
                && jobs[$0].lease >> 8 == attempt.map { $0 >> 8 }
        }
        for place in again { jobs[place].end = end }
        guard again.isEmpty else { return again.map { jobs[$0].id } }
        var taken: [Job] = []
        while taken.count < request.count, let place = next(after: taken.last, at: now) {
            guard jobs[place].tries < settings.redrive?.deliveryLimit ?? .max else {
                jobs[place].phase = .leaving
                continue
            }
            let drawn = leases.dropFirst(taken.count).first { $0 != jobs[place].lease }
            (jobs[place].phase, jobs[place].lease, jobs[place].end) = (.leased, drawn ?? 0, end)
            jobs[place].tries += 1
            taken.append(jobs[place])
        }
        return taken.map(\.id)
    }

    private mutating func add(_ new: NewJob, at now: UInt64) -> UInt64 {
        if let key = new.key, let first = keys[key] { return first }
        if let key = new.key { keys[key] = nextID }
        jobs.append(
            Job(
                id: nextID, content: new.content, priority: new.priority,
                group: settings.isFIFO ? new.group : 0, enqueuedAt: now, limit: new.deliveryLimit,
                tries: 0, end: now + (new.delayMilliseconds ?? settings.delayMilliseconds)))
        nextID += 1
        return nextID - 1
    }

    private func first(of group: UInt64) -> Int? {
        jobs.firstIndex { $0.group == group && $0.phase == .waiting }
    }

    private func isReady(_ place: Int, at now: UInt64) -> Bool {
        let job = jobs[place]
        guard job.phase == .waiting, job.end <= now else { return false }
        return job.group == 0
            || first(of: job.group) == place
                && !leased(in: job.group).contains { $0 < job.id }
    }

    private func leased(in group: UInt64) -> [UInt64] {
        jobs.filter { $0.group == group && $0.phase == .leased }.map(\.id)
    }

    /// The place of the job that a lease takes next.
    private func next(after last: Job?, at now: UInt64) -> Int? {
        if let last, last.group != 0, let place = first(of: last.group), jobs[place].end <= now,
            !leased(in: last.group).contains(where: { last.id < $0 && $0 < jobs[place].id })
        {
            return place
        }
        func rank(_ job: Job) -> (Int, UInt64, UInt64) {
            (-Int(job.priority), keepsPlace(job) ? job.enqueuedAt : job.end, job.id)
        }
        return jobs.indices.filter { isReady($0, at: now) }.min { rank(jobs[$0]) < rank(jobs[$1]) }
    }

    private mutating func settle(_ word: Settlement, isStrict: Bool, at now: UInt64) -> Bool {
        guard let place = jobs.firstIndex(where: { $0.id == word.job }) else {
            return word.verdict == .ack
        }
        guard jobs[place].lease == word.lease else { return false }
        switch (word.verdict, jobs[place].phase) {
        case (.ack, .leaving): return false
        case (.ack, .waiting) where isStrict && settings.isFIFO: return false
        case (.ack, _): jobs.remove(at: place)
        case (.nack, .leased): fail(place, at: now)
        case (.release, .leased):
            (jobs[place].phase, jobs[place].end, jobs[place].lease) = (
                .waiting, jobs[place].enqueuedAt, 0
            )
            jobs[place].tries -= 1
        case (.extend(let span), let phase):
            let mayBeLate = !settings.followsSQS || !settings.isFIFO
            guard phase == .leased || phase == .waiting && mayBeLate else { return false }
            (jobs[place].phase, jobs[place].end) = (.leased, now + span)
        default: break
        }
        return true
    }

    private mutating func fail(_ place: Int, at now: UInt64) {
        let hasPolicy = settings.redrive != nil
        guard settings.followsSQS || hasPolicy || jobs[place].tries < jobs[place].limit else {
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
