/// Stands for any number of records whose expiries are refused, so that those don't hold up the others.
///
/// Records expire in the order of their deadlines, so one position in that order says which ones were tried.
/// The group skips all records up to it, and they count as `OverdueRecords`. It retries them in rounds, each of
/// which goes through the keys in small steps. The limits and pauses are part of the format.
struct SkippedExpiries: Equatable, Codable {
    /// Skipping begins with this many refused expiries, and ends after a round with less than half as many.
    static var threshold: Int { 128 }
    /// The most records that one step looks at, and the most that it lets expire.
    static var visitLimit: Int { 10_000 }
    static var retryLimit: Int { 256 }

    private static var stepPause: Duration { .milliseconds(100) }
    private static var roundPause: Duration { .seconds(2) }

    /// It never goes back. A migration ends the skipping, because it may change deadlines.
    var last: ExpiryPosition
    /// Why the latest of the expiries was undone.
    private(set) var refusal: String
    /// When the next step is due, and the key at which it begins.
    private(set) var retryTime: GroupTime
    private(set) var nextKey: [UInt8] = []
    /// How many expiries the round has refused so far.
    private var refusalCount: Int = 0

    init(upTo last: ExpiryPosition, because refusal: String, at time: GroupTime) {
        self.last = last
        self.refusal = refusal
        retryTime = time + Self.roundPause
    }

    mutating func noteRefusal(_ reason: String) {
        refusal = reason
        refusalCount = min(refusalCount + 1, Self.threshold)
    }

    /// The state after a step; nil if skipping ends.
    ///
    /// - Parameter key: Where the round goes on; nil at its end.
    func afterStep(before key: [UInt8]?, at time: GroupTime) -> SkippedExpiries? {
        guard let key else {
            guard refusalCount >= Self.threshold / 2 else { return nil }
            return SkippedExpiries(upTo: last, because: refusal, at: time)
        }
        var next: SkippedExpiries = self
        next.nextKey = key
        next.retryTime = time + Self.stepPause
        return next
    }
}

/// Where a record stands in the order of expiries.
struct ExpiryPosition: Comparable, Codable {
    let deadline: GroupTime
    let key: [UInt8]

    static func < (a: ExpiryPosition, b: ExpiryPosition) -> Bool {
        a.deadline == b.deadline ? precedes(a.key, b.key) : a.deadline < b.deadline
    }

    /// Whether a record stands here or earlier.
    func covers(_ other: UnsafeRawBufferPointer, dueAt time: GroupTime) -> Bool {
        time == deadline ? !key.withUnsafeBytes { precedes($0, other) } : time < deadline
    }
}
