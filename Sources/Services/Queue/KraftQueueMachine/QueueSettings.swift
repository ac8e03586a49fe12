import KraftMachines

/// How a task queue behaves: its limits, its defaults, and the features of SQS that it uses. Each
/// queue stores all its settings in its replicated state, so a version with other defaults can't
/// make replicas differ.
public struct QueueSettings: Hashable, Codable, BinaryCodable, Sendable {
    /// A token bucket for enqueues.
    public struct RateLimit: Hashable, Codable, Sendable {
        /// The largest capacity, and the most jobs a second.
        public static let limit: UInt64 = 1_000_000_000

        public var capacity: UInt64
        /// The refill rate, in millionths of a job per second.
        public var refillRate: UInt64

        public init(capacity: UInt64, refillRate: UInt64) {
            (self.capacity, self.refillRate) = (capacity, refillRate)
        }
    }

    /// The dead-letter queue for jobs that were delivered too often.
    public struct Redrive: Hashable, Codable, Sendable {
        public var queue: String
        public var deliveryLimit: UInt32

        public init(queue: String, deliveryLimit: UInt32) {
            (self.queue, self.deliveryLimit) = (queue, deliveryLimit)
        }
    }

    /// A setting that the queue only stores for an API such as SQS, for example a tag.
    public struct Note: Hashable, Codable, Sendable {
        public var name: String
        public var value: String

        public init(name: String, value: String) { (self.name, self.value) = (name, value) }
    }

    /// The size at which further jobs are refused. A queue lives in one Raft group, and can't be
    /// split.
    public var sizeLimitBytes: UInt64 = 1 << 30
    public var rateLimit: RateLimit?
    /// How long an idempotency key is remembered.
    public var keyMilliseconds: UInt64 = 3_600_000
    // Defaults for jobs and leases that don't set their own:
    public var delayMilliseconds: UInt64 = 0
    public var visibilityMilliseconds: UInt64 = 30_000
    public var waitMilliseconds: UInt64 = 0

    /// Whether the queue behaves as in SQS: jobs return without a backoff, in order of arrival, and
    /// never become dead unless `redrive` is set.
    public var followsSQS = false
    public var redrive: Redrive?
    /// The age at which jobs are deleted. Nil for no limit.
    public var retentionMilliseconds: UInt64?
    /// The limit on `NewJob.sizeBytes`.
    public var jobSizeLimitBytes: UInt32 = 1 << 20
    /// Whether the jobs of each job group (`NewJob.group`) are delivered in order. Each job then
    /// needs an idempotency key.
    public var isFIFO = false
    /// Whether `NewJob.contentKey` stands in for a missing key.
    public var hasContentKeys = false
    /// Whether an idempotency key applies only within its job's group.
    public var hasKeysByGroup = false
    /// An SQS attribute that is stored and reported, but has no effect.
    public var hasThroughputByGroup = false
    public var notes: [Note] = []

    public init() {}

    /// Whether no number is so large that times or tokens could overflow.
    var isSound: Bool {
        let times = [
            keyMilliseconds, delayMilliseconds, visibilityMilliseconds, retentionMilliseconds ?? 0,
        ]
        return times.allSatisfy { $0 <= NewJob.timeLimitMilliseconds }
            && rateLimit?.capacity ?? 0 <= RateLimit.limit
    }
}
