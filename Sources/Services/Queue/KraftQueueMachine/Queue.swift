import KraftMachines

/// One task queue, and the rules by which its jobs are enqueued, leased, retried and removed. It is
/// replicated state: `QueueShard` holds the queues of a Raft group, and calls these methods when it
/// applies commands. Times are milliseconds on that Raft group's clock.
///
/// A lease hides a job from other workers until the worker settles it, with an ack or a nack, or
/// the lease ends. In a FIFO queue a job belongs to a job group (`job.group`), and is held until
/// the earlier jobs of that group are done. `StoredJob.State` lists a job's states.
struct Queue: Sendable {
    /// All state of the queue except its jobs and idempotency keys.
    struct Head: Codable, BinaryCodable, Sendable {
        var name: String
        var settings: QueueSettings
        /// Rises with each change of the settings.
        var version: UInt64 = 1
        var createdAt: UInt64
        var modifiedAt: UInt64
        /// `nextID - firstID` is the number of jobs that were enqueued.
        var firstID: UInt64
        var nextID: UInt64
        /// The content of the rate limit's token bucket at `refilledAt`, in billionths of a job.
        var tokens: UInt64 = 0
        var refilledAt: UInt64 = 0
        var ackedCount: UInt64 = 0
        /// Set by the first command with options: see `QueueRules`.
        var extras: Extras?
        /// The jobs with these ids have yet to follow a change of the queue's delay.
        var staleDelays: Range<UInt64>?
    }

    struct Extras: Codable, BinaryCodable, Sendable {
        /// An idempotency key is stored with its time of use plus this span, whatever the settings say.
        /// So a change of the window applies to all keys, and needn't visit them.
        var keyMilliseconds: UInt64
        var moves: [MoveTask] = []
        /// Whether the queue follows the present `QueueRules`. True or nil, so that an old queue keeps
        /// its bytes.
        var hasPresentRules: Bool?

        var isSound: Bool {
            keyMilliseconds <= NewJob.timeLimitMilliseconds && moves.allSatisfy { $0.rate != 0 }
        }
    }

    /// The tokens that one job takes.
    private static let token: UInt64 = 1_000_000_000
    private static let idsPerMillisecond: UInt64 = 4_096
    private static let backoffMilliseconds: ClosedRange<UInt64> = 100...60_000
    /// The most jobs that one command sets aside for the dead-letter queue, or redrives.
    static let stepLimit = 1_000
    /// The limit on the total size of a lease's jobs. A reply must fit into a message between
    /// nodes.
    static let replyLimitBytes = 4 << 20

    private(set) var head: Head
    var table = JobTable()
    var keys = RecentKeys()
    private var settingsHash: UInt64

    init(_ head: Head) { (self.head, settingsHash) = (head, Queue.hash(of: head)) }

    /// Creates a queue. Its first job id is derived from the time, so that the ids of a deleted
    /// queue with this name aren't used again.
    init(_ name: String, _ settings: QueueSettings, at now: UInt64, wall: UInt64? = nil) {
        let first = now * Queue.idsPerMillisecond + 1
        self.init(
            Head(
                name: name, settings: settings, createdAt: wall ?? now, modifiedAt: wall ?? now,
                firstID: first,
                nextID: first))
        fillBucket(at: now)
    }

    private static func hash(of head: Head) -> UInt64 {
        var hash = StableHash()
        hash.combine(head.name)
        hash.combine(head.settings)
        if let extras = head.extras { hash.combine(extras) }
        return hash.value
    }

    /// Takes on the rules of a command for good, unless they are older than the queue's.
    mutating func adoptRules(of options: QueueOptions?, at now: UInt64) {
        let adopted = QueueRules(of: options)
        guard adopted > rules else { return }
        if head.extras == nil {
            head.extras = Extras(keyMilliseconds: head.settings.keyMilliseconds)
        }
        if adopted == .present {
            head.extras?.hasPresentRules = true
            for group in table.leasedGroups { unblock(group, at: now) }
        }
        settingsHash = Queue.hash(of: head)
    }

    mutating func setMoves(_ moves: [MoveTask]) {
        head.extras?.moves = moves
        settingsHash = Queue.hash(of: head)
    }

    mutating func purge() {
        if var moves, !moves.isEmpty {
            moves[0].batch = []
            setMoves(moves)
        }
        table = JobTable()
        if rules.purgesKeys { keys = RecentKeys() }
    }

    var sizeBytes: Int { 512 + table.sizeBytes + keys.sizeBytes }

    var digest: UInt64 {
        mix(
            settingsHash, head.version, head.createdAt, head.modifiedAt, head.nextID, head.tokens,
            head.refilledAt, head.ackedCount, table.digest, keys.digest)
            &+ (head.staleDelays.map { mix($0.lowerBound, $0.upperBound) } ?? 0)
    }

    mutating func configure(_ settings: QueueSettings, at now: UInt64, wall: UInt64) {
        let hasOtherRate = settings.rateLimit != head.settings.rateLimit
        let hasOtherDelay: Bool = settings.delayMilliseconds != head.settings.delayMilliseconds
        (head.settings, head.version, head.modifiedAt) = (settings, head.version + 1, wall)
        settingsHash = Queue.hash(of: head)
        if hasOtherRate { fillBucket(at: now) }
        guard hasOtherDelay, rules.updatesDelays, settings.isFIFO, settings.followsSQS else {
            return
        }
        head.staleDelays = 0..<head.nextID
        // In a longer queue, `step` does the rest.
        for _ in 0..<Queue.stepLimit where head.staleDelays != nil { updateNextDelay(at: now) }
    }

    /// Advances the job ids to those of a queue created at this time, and the settings' version to
    /// a value that no client has read. A restore or a recovery calls this, because it sets the
    /// state back while clients still hold later ids.
    mutating func skipIDs(upTo time: UInt64) {
        head.version = max(head.version, time * Queue.idsPerMillisecond)
        let distance = max(head.nextID, time * Queue.idsPerMillisecond + 1) - head.nextID
        // Shift both ids, because their difference is the number of jobs that were enqueued.
        head.firstID += distance
        head.nextID += distance
    }

    // MARK: Enqueueing

    private mutating func fillBucket(at now: UInt64) {
        (head.tokens, head.refilledAt) = (
            (head.settings.rateLimit?.capacity ?? 0) * Queue.token, now
        )
    }

    private func tokens(at now: UInt64, _ limit: QueueSettings.RateLimit) -> UInt64 {
        let elapsed = now - min(now, head.refilledAt)
        let (added, isHuge) = limit.refillRate.multipliedReportingOverflow(by: elapsed)
        let room = limit.capacity * Queue.token - head.tokens
        return head.tokens + (isHuge ? room : min(room, added))
    }

    private var storedKeyMilliseconds: UInt64 {
        head.extras?.keyMilliseconds ?? head.settings.keyMilliseconds
    }

    /// The time with which the keys' stored ends are compared.
    func keyTime(at now: UInt64) -> UInt64 {
        let later: UInt64 = now + storedKeyMilliseconds
        return later - min(later, head.settings.keyMilliseconds)
    }

    /// The idempotency key by which duplicates of the job are recognized; nil if it has none.
    private func key(of job: NewJob) -> JobKey? {
        let key = job.key ?? (head.settings.hasContentKeys ? job.contentKey : nil)
        guard let key, head.settings.hasKeysByGroup else { return key }
        return JobKey(high: mix(key.high, job.group), low: key.low)
    }

    /// Why the queue can't accept `count` more jobs of this total size; nil if it can.
    func refusal(ofCount count: Int, sizeBytes size: Int, at now: UInt64) -> QueueRefusal? {
        guard count > 0 else { return nil }
        guard UInt64(sizeBytes + size) <= head.settings.sizeLimitBytes else { return .full }
        guard let limit = head.settings.rateLimit else { return nil }
        return tokens(at: now, limit) / Queue.token >= count ? nil : .overRate
    }

    /// Adds the jobs, or refuses all of them if the queue is full or over its rate. A duplicate
    /// gets the id of the earlier job. A job that is too large or lacks a required key is left out.
    ///
    /// - `isAtomic`: one such invalid job keeps all jobs out, and the reply has only its error.
    mutating func enqueue(_ jobs: [NewJob], isAtomic: Bool, at now: UInt64) -> QueueReply {
        if isAtomic, let flaw = jobs.compactMap({ flaw(of: $0) }).first { return .enqueued([flaw]) }
        let (count, size): (Int, Int) = demand(of: jobs, at: now)
        if let refusal = refusal(ofCount: count, sizeBytes: size, at: now) {
            return .refused(refusal)
        }
        return .enqueued(jobs.map { flaw(of: $0) ?? .id(add($0, at: now)) })
    }

    /// What these jobs take of the queue's limits. Duplicates don't count, so that a retry succeeds
    /// even if the queue has filled up.
    func demand(of jobs: [NewJob], at now: UInt64) -> (count: Int, sizeBytes: Int) {
        var (count, size) = (0, 0)
        for job in jobs
        where key(of: job).flatMap({ keys.job(for: $0, at: keyTime(at: now)) }) == nil {
            (count, size) = (count + 1, size + job.content.count + StoredJob.overheadBytes)
        }
        return (count, size)
    }

    func flaw(of job: NewJob) -> QueueReply.Admission? {
        guard job.sizeBytes <= head.settings.jobSizeLimitBytes else { return .tooLarge }
        return head.settings.isFIFO && key(of: job) == nil ? .needsKey : nil
    }

    /// Adds a job whatever the limits, unless it is a duplicate. Returns its id.
    @discardableResult
    mutating func add(_ new: NewJob, at now: UInt64) -> UInt64 {
        let (id, key) = (head.nextID, key(of: new))
        if let key {
            if let first = keys.job(for: key, at: keyTime(at: now)) { return first }
            keys.add(key, (id, now + storedKeyMilliseconds))
        }
        if let limit = head.settings.rateLimit {
            let tokens = tokens(at: now, limit)
            (head.tokens, head.refilledAt) = (
                tokens - min(tokens, Queue.token), max(now, head.refilledAt)
            )
        }
        head.nextID += 1
        var job = StoredJob(new, at: now, defaultDelay: head.settings.delayMilliseconds)
        if !head.settings.isFIFO { job.group = 0 }
        line.wait(&job, until: job.due, at: now)
        table.insert(job, as: id)
        unblock(job.group, at: now)
        return id
    }

    // MARK: Waiting

    /// The rule by which waiting jobs are sorted.
    private struct Line {
        /// A job with fewer deliveries has the place of its arrival, as in SQS. Any other job has
        /// that of its due time, so one that keeps failing lets the others pass.
        let deliveryLimit: Int

        /// Makes a job wait for its due time. A job of a job group is held until `unblock` starts it.
        func wait(_ job: inout StoredJob, until due: UInt64, at now: UInt64) {
            job.due = due
            if job.group == 0 { start(&job, at: now) } else { job.state = .held }
        }

        /// Makes a job ready, or delayed if it isn't due yet. No other job may be blocking it.
        func start(_ job: inout StoredJob, at now: UInt64) {
            job.state = job.due > now ? .delayed : .ready
            if job.state == .ready, job.deliveries < deliveryLimit { job.due = job.enqueuedAt }
        }
    }

    private var line: Line {
        guard head.settings.followsSQS else { return Line(deliveryLimit: 0) }
        guard rules.letsJobsPass else { return Line(deliveryLimit: .max) }
        return Line(deliveryLimit: head.settings.isFIFO ? 1 : 3)
    }

    /// Gives the first job of `staleDelays` the queue's delay, unless it was delivered already.
    /// A job without a job group isn't a message of SQS, and may have a delay of its own.
    private mutating func updateNextDelay(at now: UInt64) {
        guard let ids = head.staleDelays.take(),
            let (id, job) = table.jobs.first(from: ids.lowerBound), id < ids.upperBound
        else { return }
        head.staleDelays = (id + 1)..<ids.upperBound
        guard job.group != 0, job.deliveries == 0, job.state != .leaving, job.state != .dead
        else { return }
        let due: UInt64 = job.enqueuedAt + head.settings.delayMilliseconds
        change(id, at: now) { [line] in line.wait(&$0, until: due, at: now) }
    }

    /// Starts the first held job of a job group, unless an earlier job of the group is ready,
    /// delayed or leased.
    private mutating func unblock(_ group: UInt64, at now: UInt64) {
        guard group != 0, let id = table.nextHeld(in: group) else { return }
        if let other = table.blocker(of: group) {
            guard id < other, rules.ignoresLaterJobs else { return }
            if table.jobs[other]?.state != .leased { table.change(other) { $0.state = .held } }
        }
        table.change(id) { [line] in line.start(&$0, at: now) }
    }

    /// Lets a leaving job wait again, in front of the later jobs of its group unless they are leased.
    mutating func requeueInOrder(_ id: UInt64, at now: UInt64) {
        if let next = table.jobs[id].flatMap({ table.blocker(of: $0.group) }),
            table.jobs[next]?.state != .leased
        {
            table.change(next) { $0.state = .held }
        }
        change(id, at: now) { [line] in line.wait(&$0, until: $0.due, at: now) }
    }

    mutating func change(_ id: UInt64, at now: UInt64, _ body: (inout StoredJob) -> Void) {
        unblock(table.change(id, body).group, at: now)
    }

    private mutating func remove(_ id: UInt64, at now: UInt64) {
        if let job = table.remove(id) { unblock(job.group, at: now) }
    }

    // MARK: Leases

    /// Leases ready jobs. A job that was delivered too often is set aside as `leaving` instead, and
    /// a transaction later moves it to the dead-letter queue.
    mutating func lease(_ request: LeaseRequest, attempt: UInt64?, at now: UInt64, wall: UInt64)
        -> [Delivery]
    {
        let end = now + (request.visibilityMilliseconds ?? head.settings.visibilityMilliseconds)
        let attempt: UInt64? = head.settings.isFIFO ? attempt : nil
        if let ids = attempt.map(table.leased), !ids.isEmpty {
            return ids.map { Delivery(id: $0, job: table.change($0) { $0.due = end }) }
        }
        let limit = head.settings.redrive?.deliveryLimit ?? .max
        var (leased, size, setAside) = ([Delivery](), 0, 0)
        while leased.count < request.count, setAside < Queue.stepLimit {
            // A worker gets the jobs of a group together.
            let due: UInt64? = leased.last.flatMap { successor(of: $0, at: now) }
            guard let id = due ?? table.nextReady, let job = table.jobs[id] else { break }
            guard job.deliveries < limit else {
                change(id, at: now) { $0.state = .leaving }
                setAside += 1
                continue
            }
            size += job.sizeBytes
            guard size <= Queue.replyLimitBytes || leased.isEmpty else { break }
            // A lease's id is odd, because 0 means no lease.
            let delivered = table.change(id) { job in
                (job.state, job.due, job.lease) = (.leased, end, mix(request.nonce, id) | 1)
                if let attempt { job.lease = JobTable.lease(of: attempt, after: job.deliveries) }
                job.deliveries += 1
                if job.firstLeasedAt == 0 { job.firstLeasedAt = wall }
            }
            leased.append(Delivery(id: id, job: delivered))
        }
        return leased
    }

    /// The next job of a delivery's job group, if it is due and overtakes no job in flight.
    private func successor(of last: Delivery, at now: UInt64) -> UInt64? {
        let group: UInt64 = last.job.group
        guard group != 0, let id = table.nextHeld(in: group) else { return nil }
        if rules.ignoresLaterJobs, let other = table.blocker(of: group, from: last.id + 1),
            other < id
        {
            return nil
        }
        return table.jobs.read(id, { $0.due <= now }) == true ? id : nil
    }

    var summary: QueueSummary {
        QueueSummary(
            readyCount: table.counts[.ready], leavingCount: table.counts[.leaving],
            waitMilliseconds: head.settings.waitMilliseconds)
    }

    /// The outcome that an ack, nack, extension or release would have. Changes nothing.
    func outcome(of settlement: Settlement, _ options: QueueOptions?) -> Settlement.Outcome {
        guard let job = table.jobs.read(settlement.job, { (lease: $0.lease, state: $0.state) })
        else {
            // `skipIDs` raises `firstID` above the ids of earlier jobs.
            let first = min(head.firstID, head.createdAt &* Queue.idsPerMillisecond &+ 1)
            guard (first..<head.nextID).contains(settlement.job) else { return .unknown }
            return settlement.verdict == .ack ? .done : .gone
        }
        guard job.lease == settlement.lease, job.lease != 0 else { return .otherLease }
        switch (settlement.verdict, job.state) {
        case (_, .leased), (.nack, _), (.release, _): return .done
        // A leaving job may be in the dead-letter queue already, so it is too late for an ack.
        case (.ack, .leaving): return .gone
        case (.ack, _):
            return options?.expectsFIFO == true && head.settings.isFIFO ? .notLeased : .done
        case (.extend, .ready), (.extend, .delayed):
            let isStrict: Bool = head.settings.isFIFO || !rules.allowsLateExtensions
            return head.settings.followsSQS && isStrict ? .notLeased : .done
        case (.extend, _): return .notLeased
        }
    }

    mutating func settle(_ settlement: Settlement, _ options: QueueOptions?, at now: UInt64)
        -> Settlement.Outcome
    {
        let (id, outcome) = (settlement.job, outcome(of: settlement, options))
        guard outcome == .done, let isLeased = table.jobs.read(id, { $0.state == .leased }) else {
            return outcome
        }
        switch settlement.verdict {
        case .ack:
            remove(id, at: now)
            head.ackedCount += 1
        case .nack(let reason): if isLeased { fail(id, because: reason, at: now) }
        case .extend(0): if isLeased { fail(id, because: [], at: now) }
        case .extend(let span): table.change(id) { ($0.state, $0.due) = (.leased, now + span) }
        case .release where isLeased:
            change(id, at: now) { [line] job in
                job.deliveries -= 1
                job.lease = 0
                line.wait(&job, until: job.enqueuedAt, at: now)
            }
        case .release: break
        }
        return outcome
    }

    /// Handles a delivery that has ended without an ack. The job is retried with exponential
    /// backoff, or is dead after its last try. A queue that follows SQS retries at once, without
    /// that limit. A redrive policy replaces the limit too.
    private mutating func fail(_ id: UInt64, because reason: [UInt8], at now: UInt64) {
        let followsSQS = head.settings.followsSQS
        let hasPolicy: Bool = rules.prefersRedrivePolicy && head.settings.redrive != nil
        change(id, at: now) { [line] job in
            if !followsSQS || hasPolicy { job.reason = reason }
            guard !followsSQS else { return line.wait(&job, until: now, at: now) }
            guard job.deliveries < job.deliveryLimit || hasPolicy else {
                job.state = .dead
                return
            }
            let range = Queue.backoffMilliseconds
            let backoff = min(range.upperBound, range.lowerBound << min(job.deliveries - 1, 20))
            line.wait(&job, until: now + backoff, at: now)
        }
    }

    // MARK: Dead jobs

    /// Requeues up to `stepLimit` dead jobs whose ids are at most `last`, and resets their tries.
    /// Returns their ids.
    mutating func redrive(upTo last: UInt64, at now: UInt64) -> [UInt64] {
        let ids: [UInt64] = table.ids(in: .dead, limit: Queue.stepLimit).filter { $0 <= last }
        for id in ids {
            change(id, at: now) { [line] job in
                (job.deliveries, job.lease, job.reason) = (0, 0, [])
                line.wait(&job, until: now, at: now)
            }
        }
        return ids
    }

    // MARK: Time

    /// When `step` should run next; nil if the queue has no timers.
    var deadline: UInt64? {
        let keysEnd: UInt64? = keys.deadline.map { $0 + head.settings.keyMilliseconds }
            .map { $0 - min($0, storedKeyMilliseconds) }
        let delayChange: UInt64? = head.staleDelays == nil ? nil : head.modifiedAt
        let ends = [table.nextTimer?.end, retentionEnd?.end, keysEnd, delayChange]
        return ends.reduce(nil) { first, end in end.map { min($0, first ?? .max) } ?? first }
    }

    private var retentionEnd: (end: UInt64, id: UInt64)? {
        guard let span = head.settings.retentionMilliseconds, let first = table.jobs.first else {
            return nil
        }
        let oldest: Pair<UInt64, UInt64> = Pair(first.value.enqueuedAt, first.key)
        let end: Pair<UInt64, UInt64> =
            rules.expiresLatecomers ? min(oldest, table.oldestLatecomer ?? oldest) : oldest
        return (end.first + span, end.second)
    }

    /// Handles one timer that is due: a job's retention, a lease, a delay or an idempotency key
    /// ends, or a job follows a changed delay. Returns false if no timer is due.
    mutating func step(at now: UInt64) -> Bool {
        if let (end, id) = retentionEnd, end <= now {
            remove(id, at: now)
        } else if let (end, id) = table.nextTimer, end <= now {
            if table.jobs.read(id, { $0.state }) == .leased {
                fail(id, because: Array("its lease ran out".utf8), at: end)
            } else {
                table.change(id) { [line] in line.start(&$0, at: now) }
            }
        } else if head.staleDelays != nil {
            updateNextDelay(at: now)
        } else {
            return keys.forgetOne(at: keyTime(at: now))
        }
        return true
    }

    /// A copy whose timers are `span` later, for a move to a Raft group whose clock is ahead.
    func postponed(by span: UInt64) -> Queue {
        var later = Queue(head)
        later.head.refilledAt += span
        if var moves = head.extras?.moves, !moves.isEmpty {
            moves[0].resumesAt += span
            later.setMoves(moves)
        }
        for (id, var job) in table.jobs.entries() {
            job.due += span
            job.enqueuedAt += span
            later.table.insert(job, as: id)
        }
        for (key, use) in keys.uses.entries() { later.keys.add(key, (use.job, use.end + span)) }
        return later
    }
}
