/// The idempotency keys of a queue's recent jobs. `Queue` looks a job's key up here, so that a
/// retried enqueue gets the id of the first job instead of adding a second job. The keys are
/// replicated state, and times are milliseconds on the Raft group's clock.
struct RecentKeys: Sendable {
    /// The id of the job that used a key, and the time at which the key expires.
    typealias Use = (job: UInt64, end: UInt64)

    /// Expired keys are removed in batches at this interval, so that each key doesn't cost a log
    /// entry.
    private static let stepMilliseconds: UInt64 = 60_000
    static let entrySizeBytes = 64

    private(set) var uses = Pages<JobKey, Use>()
    /// The same keys, sorted by expiry.
    private var ends = Pages<Pair<UInt64, JobKey>, Void>()
    private(set) var digest: UInt64 = 0

    var sizeBytes: Int { uses.count * RecentKeys.entrySizeBytes }

    /// When to remove expired keys: the earliest expiry, rounded up to the next step.
    var deadline: UInt64? {
        ends.first.map {
            ($0.key.first / RecentKeys.stepMilliseconds + 1) * RecentKeys.stepMilliseconds
        }
    }

    func job(for key: JobKey, at now: UInt64) -> UInt64? {
        uses[key].flatMap { $0.end > now ? $0.job : nil }
    }

    mutating func add(_ key: JobKey, _ use: Use) {
        remove(key)
        uses.insert(use, for: key)
        ends.insert((), for: Pair(use.end, key))
        digest &+= mix(key.high, key.low, use.job, use.end)
    }

    /// Removes one expired key. Returns false if there is none.
    mutating func forgetOne(at now: UInt64) -> Bool {
        guard let first = ends.first?.key, first.first <= now else { return false }
        remove(first.second)
        return true
    }

    private mutating func remove(_ key: JobKey) {
        guard let use = uses.remove(key) else { return }
        ends.remove(Pair(use.end, key))
        digest &-= mix(key.high, key.low, use.job, use.end)
    }
}
