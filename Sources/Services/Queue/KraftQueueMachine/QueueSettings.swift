import KraftMachines

/// How a queue behaves. The settings are replicated, so a change of a default can't make replicas differ.
public struct QueueSettings: Hashable, Codable, BinaryCodable, Sendable {
    /// A token bucket for enqueues.
    public struct RateLimit: Hashable, Codable, Sendable {
        /// The largest capacity, and the most jobs a second.
        public static let limit: UInt64 = 1_000_000_000

        public var capacity: UInt64
        /// Millionths of a job a second.
        public var refillRate: UInt64

        public init(capacity: UInt64, refillRate: UInt64) {
            (self.capacity, self.refillRate) = (capacity, refillRate)
        }
    }

    /// Where jobs go that were received too often.
    public struct Redrive: Hashable, Codable, Sendable {
        public var queue: String
        public var deliveryLimit: UInt32

        public init(queue: String, deliveryLimit: UInt32) {
            (self.queue, self.deliveryLimit) = (queue, deliveryLimit)
        }
    }

    /// A setting that only matters to a dialect, such as a tag.
    public struct Note: Hashable, Codable, Sendable {
        public var name: String
        public var value: String

        public init(name: String, value: String) { (self.name, self.value) = (name, value) }
    }

    /// Further jobs are refused. A queue is in one group, so it can't be split.
    public var sizeLimitBytes: UInt64 = 1 << 30
    public var rateLimit: RateLimit?
    /// How long an idempotency key counts.
    public var keyMilliseconds: UInt64 = 3_600_000
    // For jobs and leases that don't say:
    public var delayMilliseconds: UInt64 = 0
    public var visibilityMilliseconds: UInt64 = 30_000
    public var waitMilliseconds: UInt64 = 0

    /// Jobs come back without a backoff, in the order in which they came, and are never dead without `redrive`.
    public var followsSQS = false
    public var redrive: Redrive?
    /// Older jobs are deleted.
    public var retentionMilliseconds: UInt64?
    /// For `NewJob.sizeBytes`.
    public var jobSizeLimitBytes: UInt32 = 1 << 20
    /// Whether groups count, and each job needs a key.
    public var isFIFO = false
    /// Whether `NewJob.contentKey` stands in for a missing key.
    public var hasContentKeys = false
    /// Whether a key counts only within its job's group.
    public var hasKeysByGroup = false
    /// Only shown.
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
