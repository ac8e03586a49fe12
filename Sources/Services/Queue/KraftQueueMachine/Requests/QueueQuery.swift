import KraftMachines

/// A read of a `QueueShard`, the state machine of task queues. The first value of a case is the
/// queue's name, except in `list`.
public enum QueueQuery: Hashable, Codable, BinaryCodable, Sendable {
    /// A queue's summary. The query long-polls for up to `waitMilliseconds` until a job is ready.
    /// It also waits for a missing queue to be created, unless `mustExist` is set.
    case glance(String, waitMilliseconds: UInt32, mustExist: Bool)
    /// A queue's settings and statistics.
    case status(String)
    /// The status of a Raft group's queues from this name on. `hasNotes` includes each queue's
    /// `QueueSettings.notes`, the name-value pairs that hold its SQS tags.
    case list(from: String, limit: Int, hasNotes: Bool)
    /// Dead jobs, or jobs that are leaving for a dead-letter queue, from this id on: up to 1,000,
    /// and about 4 MiB.
    case failed(String, isLeaving: Bool, from: UInt64, limit: Int)
    /// A dry run of `settle`: the outcomes that the command would have. Settling is atomic only
    /// within one queue, so a batch for several queues checks all of them before it changes any.
    case outcomes(String, [Settlement])
    /// A dry run of `enqueue`: whether the queue would accept `count` jobs. A queue can't refuse
    /// the jobs of a committed transaction, so the server asks before it adds them to one.
    ///
    /// `sizeBytes` is the size of all jobs, and `largestBytes` that of the largest. `allHaveKeys`
    /// says whether each job has an idempotency key, which a FIFO queue requires.
    case room(String, count: UInt32, sizeBytes: UInt32, largestBytes: UInt32, allHaveKeys: Bool)
    /// Waits until the queue has applied the outcome of a transaction that adds jobs to it. The
    /// number is that of the transaction's `arrive` command. The query has the same key as that
    /// command, so it waits for the transaction's lock.
    case arrival(String, UInt64)

    /// The key by which the query is routed. Nil if it goes to all groups.
    var key: String? {
        switch self {
        case .glance(let name, _, _), .status(let name), .failed(let name, _, _, _),
            .outcomes(let name, _),
            .room(let name, _, _, _, _):
            name
        case .arrival(let name, let number): QueueCommand.arrivalKey(name, number)
        case .list: nil
        }
    }
}

/// Further queries. `QueueQuery` can't gain cases, because programs switch over it. So these are values
/// of its cases that mean nothing else.
extension QueueQuery {
    /// A list of jobs ends when it has this size.
    package static var answerLimitBytes: Int { Queue.replyLimitBytes }
    static let movingMark: Int = -1
    static let sourcesMark: Int = -2

    /// The status of the queues that have jobs to move.
    package static var moving: QueueQuery { .list(from: "", limit: movingMark, hasNotes: true) }

    /// The status of the queues that have this dead-letter queue.
    package static func sources(of queue: String) -> QueueQuery {
        .list(from: queue, limit: sourcesMark, hasNotes: false)
    }

    /// Like `failed`, but for jobs in any state.
    package static func jobs(_ queue: String, from start: UInt64, limit: Int) -> QueueQuery {
        .failed(queue, isLeaving: false, from: start, limit: -limit)
    }

    /// The outcome is `done` if this `QueueOptions.attempt` has jobs.
    package static func attempt(_ queue: String, _ attempt: UInt64) -> QueueQuery {
        .outcomes(queue, [Settlement(job: 0, lease: attempt, .release)])
    }
}

/// The answer to a `QueueQuery`.
public enum QueueAnswer: Hashable, Sendable {
    case glance(QueueSummary)
    case queues([QueueStatus])
    case jobs([Delivery])
    case outcomes([Settlement.Outcome])
    /// Why the query failed, or why `room` would refuse the jobs. Nil means success: for `room`,
    /// the jobs fit, and for `arrival`, the wait is over.
    case refusal(QueueRefusal?)
}

/// A queue's settings and statistics, without its jobs. Times are milliseconds since 1970.
public struct QueueStatus: Hashable, Codable, BinaryCodable, Sendable {
    public var name: String
    public var settings: QueueSettings
    /// The version of the settings, which a `configure` command must name.
    public var version: UInt64
    public var createdAt: UInt64
    public var modifiedAt: UInt64
    /// A job that isn't due yet counts as delayed, even if it also waits for its job group.
    public var counts: JobCounts
    public var sizeBytes: Int
    /// How long the job that has been due longest has waited.
    public var oldestMilliseconds: UInt64
    /// The id of the queue's next job.
    public var nextID: UInt64
    public var enqueuedCount: UInt64
    public var ackedCount: UInt64
    /// The part of `sizeBytes` that idempotency keys take.
    package var keyBytes: Int?
    /// Nil until the queue gets a command with options. Without notes, it is empty.
    package var moves: [MoveTask]?

    init(_ queue: Queue, at now: UInt64, hasNotes: Bool = true) {
        let head = queue.head
        (name, settings, version) = (head.name, head.settings, head.version)
        (createdAt, modifiedAt, nextID) = (head.createdAt, head.modifiedAt, head.nextID)
        (counts, sizeBytes) = (queue.table.counts(at: now), queue.sizeBytes)
        oldestMilliseconds = now - min(now, queue.table.earliestDue ?? now)
        (enqueuedCount, ackedCount) = (head.nextID - head.firstID, head.ackedCount)
        (keyBytes, moves) = (queue.keys.sizeBytes, queue.moves)
        if !hasNotes { (settings.notes, moves) = ([], moves.map { _ in [] }) }
    }
}

/// Most cases are encoded as the matching `QueueReply`. The kinds 100 and 101 are for the rest.
extension QueueAnswer: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .glance(let summary): QueueReply.leased([], summary).encode(into: &writer)
        case .outcomes(let outcomes): QueueReply.settled(outcomes).encode(into: &writer)
        case .refusal(let refusal): (refusal.map(QueueReply.refused) ?? .done).encode(into: &writer)
        case .queues(let queues):
            writer.write(UInt8(100))
            queues.encode(into: &writer)
        case .jobs(let jobs):
            writer.write(UInt8(101))
            writer.write(list: jobs)
        }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        var rest = reader
        switch try rest.read(UInt8.self) {
        case 100: self = .queues(try [QueueStatus](from: &rest))
        case 101: self = .jobs(try rest.readList())
        default:
            rest = reader
            switch try QueueReply(from: &rest) {
            case .leased(_, let summary): self = .glance(summary)
            case .settled(let outcomes): self = .outcomes(outcomes)
            case .refused(let refusal): self = .refusal(refusal)
            case .done: self = .refusal(nil)
            case .enqueued, .moved: throw ByteReader.Malformed()
            }
        }
        reader = rest
    }
}
