import KraftMachines

/// The state machine of task queues. It holds the queues of one Raft group.
///
/// Each queue is one key, its name, so the keyspace must place keys by their hashes. A queue lives
/// in a single group. Enqueueing, leasing or settling a batch of its jobs is therefore one log
/// entry.
///
/// A job goes through these states:
///
/// 1. It is enqueued, and becomes ready when it is due. In a FIFO queue it also waits for the
///    earlier jobs of its message group.
/// 2. A worker leases it, which hides it from other workers until the lease ends.
/// 3. An ack removes it. After a nack or an expired lease it is retried with exponential backoff,
///    and it is dead once it has used up its tries. Queues that follow SQS retry at once instead,
///    and move jobs to a dead-letter queue if they have one.
///
/// So each job is delivered at least once. A worker settles a job with the id of its lease, so it
/// can't settle a job that has since been delivered to another worker.
///
/// All timers are on the group's clock, and the machine reads no other. It reports its earliest
/// timer as `nextDeadline`, and `advance` ends leases and delays when that time has come. All
/// replicas thus make the same changes.
public struct QueueShard: KeyedStateMachine, Sendable {
    /// The most queues in one Raft group.
    static let queueLimit = 100_000
    private static let listLimit = 2_000

    private(set) var queues = Pages<String, Queue>()
    /// The next deadline of each queue that has one, with the queue's name.
    private var deadlines = Pages<Pair<UInt64, String>, Void>()
    /// The queues that have jobs to move.
    private var moving: Pages<String, Void> = Pages()
    /// The sums of all queues' digests and sizes. `insert`, `remove` and `change` keep them
    /// current.
    private var sum: (digest: UInt64, size: StateSize) = (0, StateSize(keyCount: 0, byteCount: 0))
    /// The size of all queues' idempotency keys.
    private var keyBytes = 0
    /// A transaction's pending changes to queues, by key. Nil unless this shard was split off for a
    /// transaction, and then it has no queues.
    var parcels: Pages<String, Parcel>?

    public init() {}

    // MARK: Queues

    mutating func insert(_ queue: Queue) {
        queues.insert(queue, for: queue.head.name)
        account(for: Summary(queue), queue.head.name, sign: 1)
    }

    mutating func remove(_ name: String) -> Queue? {
        guard let queue = queues.remove(name) else { return nil }
        account(for: Summary(queue), name, sign: -1)
        return queue
    }

    /// Changes a queue, and updates the totals and deadlines. Nil if there is no such queue.
    @discardableResult
    mutating func change<Result>(_ name: String, _ body: (inout Queue) -> Result) -> Result? {
        guard
            let (old, result, new) = queues.change(name, { (Summary($0), body(&$0), Summary($0)) })
        else { return nil }
        account(for: old, name, sign: -1)
        account(for: new, name, sign: 1)
        return result
    }

    /// What one queue contributes to the shard's totals and deadlines.
    private struct Summary {
        let digest: UInt64
        let sizeBytes: Int
        let keyBytes: Int
        let deadline: UInt64?
        let isMoving: Bool

        init(_ queue: Queue) {
            (digest, sizeBytes, deadline) = (queue.digest, queue.sizeBytes, queue.deadline)
            (keyBytes, isMoving) = (queue.keys.sizeBytes, queue.isMoving)
        }
    }

    private mutating func account(for summary: Summary, _ name: String, sign: Int) {
        sum.digest &+= summary.digest &* UInt64(truncatingIfNeeded: sign)
        sum.size.keyCount += sign
        keyBytes += sign * summary.keyBytes
        sum.size.byteCount += sign * summary.sizeBytes
        if summary.isMoving, sign > 0 { moving.insert((), for: name) }
        if summary.isMoving, sign < 0 { moving.remove(name) }
        guard let key = summary.deadline.map({ Pair($0, name) }) else { return }
        if sign > 0 { deadlines.insert((), for: key) } else { deadlines.remove(key) }
    }

    // MARK: Commands

    /// Only commands that add jobs or create a queue count, so workers can drain queues while the
    /// memory is full.
    public static func addsData(_ command: QueueCommand) -> Bool {
        switch command.action {
        case .enqueue: true
        case .arrive: command.options?.isMove != true
        case .configure(_, let version): version == 0
        case .lease, .settle, .purge, .delete, .redrive, .depart, .stay: false
        }
    }

    public mutating func apply(_ command: QueueCommand, at context: ApplyContext) -> QueueReply {
        let lead: UInt64 = context.clockLeadMilliseconds
        return execute(command.onGroupClock(lead: lead), at: context).onWallClock(lead: lead)
    }

    private mutating func execute(_ command: QueueCommand, at context: ApplyContext) -> QueueReply {
        let (name, now) = (command.queue, context.time.milliseconds)
        let wall: UInt64 = context.wallTime.milliseconds
        switch command.action {
        case .arrive, .depart, .stay: return applyToParcel(command, at: context)
        case .delete: return remove(name) == nil ? .refused(.noQueue) : .done
        default: break
        }
        if let reply = change(name, { $0.apply(command, at: now, wall: wall) }) { return reply }
        var queue: Queue
        let reply: QueueReply
        switch command.action {
        case .enqueue(_, creates: true):
            queue = Queue(name, QueueSettings(), at: now, wall: wall)
            reply = queue.apply(command, at: now, wall: wall)
        case .configure(let settings, version: 0):
            queue = Queue(name, settings, at: now, wall: wall)
            reply = .done
            queue.adoptRules(of: command.options, at: now)
        case .configure: return .refused(.changed)
        default: return .refused(.noQueue)
        }
        guard queues.count < QueueShard.queueLimit else { return .refused(.tooManyQueues) }
        insert(queue)
        return reply
    }

    public static func isRefusal(_ reply: QueueReply) -> Bool {
        if case .refused = reply { true } else { false }
    }

    public var nextDeadline: GroupTime? {
        deadlines.first.map { GroupTime(milliseconds: $0.key.first) }
    }

    public mutating func advance(at context: ApplyContext) {
        let now = context.time.milliseconds
        // Bound the work of one log entry. Timers that are left over keep `nextDeadline` due.
        var budget = Queue.stepLimit
        while budget > 0, let next = deadlines.first?.key, next.first <= now {
            change(next.second) { queue in
                repeat { budget -= 1 } while queue.step(at: now) && budget > 0
            }
        }
    }

    // MARK: Queries

    public func answer(_ query: QueueQuery) -> QueueAnswer { answer(query, at: .zero) }

    public func answer(_ query: QueueQuery, at now: GroupTime) -> QueueAnswer {
        var answer: QueueAnswer?
        switch query {
        case .glance(let name, _, _): answer = queues[name].map { .glance($0.summary) }
        case .status(let name):
            answer = queues[name].map { .queues([QueueStatus($0, at: now.milliseconds)]) }
        case .list(let start, let limit, let hasNotes):
            return .queues(
                listed(from: start, limit: limit).map {
                    QueueStatus($0, at: now.milliseconds, hasNotes: hasNotes)
                })
        case .failed(let name, let isLeaving, let start, let limit):
            answer = queues[name].map { queue in
                let count: Int = Int(min(limit.magnitude, UInt(Queue.stepLimit)))
                let ids: [UInt64] =
                    limit < 0
                    ? queue.table.jobs.entries(from: start).prefix(count).map(\.key)
                    : queue.table.ids(in: isLeaving ? .leaving : .dead, from: start, limit: count)
                var size = 0
                let jobs = ids.lazy.compactMap { id in
                    queue.table.jobs[id].map { Delivery(id: id, job: $0) }
                }
                return .jobs(
                    Array(jobs).prefix { delivery in
                        defer { size += delivery.job.sizeBytes }
                        return size < Queue.replyLimitBytes
                    })
            }
        case .outcomes(let name, let settlements):
            answer = queues[name].map { queue in
                .outcomes(
                    settlements.map {
                        let isAttempt: Bool = $0.job == 0 && $0.verdict == .release
                        return isAttempt && !queue.table.leased(by: $0.lease).isEmpty
                            ? .done : queue.outcome(of: $0, nil)
                    })
            }
        case .room(let name, let count, let size, let largest, let allHaveKeys):
            if let settings = queues[name]?.head.settings,
                largest > settings.jobSizeLimitBytes || settings.isFIFO && !allHaveKeys
            {
                return .refusal(.unfit)
            }
            let (count, size) = (Int(count), Int(size))
            let refusal = queues[name].map {
                $0.refusal(ofCount: count, sizeBytes: size, at: now.milliseconds)
            }
            return .refusal(
                refusal ?? (queues.count < QueueShard.queueLimit ? nil : .tooManyQueues))
        // The query has done its job by waiting for the transaction's lock on its key.
        case .arrival: return .refusal(nil)
        }
        return answer ?? .refusal(.noQueue)
    }

    private func listed(from start: String, limit: Int) -> [Queue] {
        switch limit {
        case QueueQuery.movingMark:
            moving.entries(from: start).prefix(QueueShard.listLimit).compactMap { queues[$0.key] }
        case QueueQuery.sourcesMark:
            queues.entries().lazy.filter { $0.value.head.settings.redrive?.queue == start }
                .prefix(QueueShard.listLimit).map(\.value)
        default:
            queues.entries(from: start).prefix(max(0, min(limit, QueueShard.listLimit))).map(
                \.value)
        }
    }

    public func longPollTimeout(for query: QueueQuery) -> Duration? {
        guard case .glance(let name, let wait, let mustExist) = query, wait > 0,
            queues[name].map({ $0.table.counts[.ready] == 0 }) ?? !mustExist
        else { return nil }
        return .milliseconds(wait)
    }

    /// A queue's whole state, for tests that compare it with a model: its jobs, and its unexpired
    /// idempotency keys with their jobs' ids.
    package func contents(
        of name: String, at now: UInt64
    ) -> (status: QueueStatus, jobs: [Delivery], keys: [(JobKey, UInt64)])? {
        guard let queue = queues[name] else { return nil }
        let keys = queue.keys.uses.entries().filter { $0.value.end > queue.keyTime(at: now) }.map {
            ($0.key, $0.value.job)
        }
        let jobs = queue.table.jobs.entries().map { Delivery(id: $0.key, job: $0.value) }
        return (QueueStatus(queue, at: now), jobs, keys)
    }

    // MARK: Keys and sums

    public static func key(of command: QueueCommand) -> [UInt8] { Array(command.key.utf8) }
    public static func key(of query: QueueQuery) -> [UInt8]? { query.key.map { Array($0.utf8) } }

    public static var isDigestCheap: Bool { true }
    public func digest() -> UInt64 { sum.digest }
    public var stateSize: StateSize? {
        var size = sum.size
        // Count the idempotency keys twice: they are in two maps, whose pages may be half empty.
        size.knownMemoryBytes = size.memoryBytes + keyBytes
        return size
    }
}

extension QueueShard {
    /// Applies the commands one by one, and counts each job of a batch as a write.
    public mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        apply(batch, replies: &replies) { command in
            switch command.action {
            case .enqueue(let jobs, _): max(1, jobs.count)
            case .settle(let settlements, _): max(1, settlements.count)
            default: 1
            }
        }
    }
}
