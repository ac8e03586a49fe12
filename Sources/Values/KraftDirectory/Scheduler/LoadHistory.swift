import KraftRouting
import RaftCore

/// A group's request rate and size over the last minutes. The scheduler keeps one history for each
/// group, so that placement splits a group only for a sustained load, and merges it only after a
/// long quiet time.
///
/// The history restarts when the group's keys change, because the earlier figures describe other
/// keys. A group must then be observed for a full window before it is split for its load or merged.
struct LoadHistory: Hashable, Sendable {
    private var epoch = Epoch.first
    /// The latest request rate. `rates` and `greatest` describe its past.
    private var now: UInt64 = 0
    private var rates: RateWindow
    /// Fading sums of `ReplicaLoad.sampled` and `ReplicaLoad.hottest`.
    private var sampled: UInt64 = 0
    private var hottest: UInt64 = 0
    private var greatest: Maximum
    private var greatestSize: Maximum
    /// The sustained request rate before the group's keys last changed; nil if unknown.
    private var before: UInt64?
    /// How many consecutive key changes, not counting the latest, have failed to reduce the load.
    private var futileChanges = 0

    /// After this many splits that didn't reduce the load, a few keys must be getting nearly all
    /// requests. Each split halves the range that holds the busy keys, so busy keys that span a
    /// 64th of the group's data are still divided.
    static let vainLimit = 6

    init(at now: Instant, average: LoadAverage = LoadAverage()) {
        rates = RateWindow(at: now, average: average)
        greatest = Maximum(start: now)
        greatestSize = Maximum(start: now)
    }

    /// Records a sample. A higher epoch restarts the history.
    ///
    /// - `quietTime`: how long a group must have little load and data before it is merged.
    mutating func take(
        _ requestsPerSecond: UInt64, sizeBytes: UInt64 = 0, epoch: Epoch = .first, at now: Instant,
        quietTime: Nanoseconds = PlacementPolicy().mergeAfter
    ) {
        if epoch > self.epoch {
            let before = rates.sustained ?? self.before
            let futileChanges =
                isAsBusy.map { $0 ? self.futileChanges + 1 : 0 } ?? self.futileChanges
            self = LoadHistory(at: now, average: rates.average)
            (self.epoch, self.before, self.futileChanges) = (epoch, before, futileChanges)
        }
        self.now = requestsPerSecond
        rates.record(Double(requestsPerSecond), at: now)
        greatest.record(requestsPerSecond, at: now, window: quietTime)
        greatestSize.record(sizeBytes, at: now, window: quietTime)
    }

    /// Records that the last sample has held until this time. Nodes don't repeat what hasn't changed.
    mutating func extend(until time: Instant, sizeBytes: UInt64, quietTime: Nanoseconds) {
        guard time > rates.lastSample else { return }
        take(now, sizeBytes: sizeBytes, epoch: epoch, at: time, quietTime: quietTime)
    }

    /// Inherits the count of useless splits, and the load before the split, from the group's
    /// parent.
    mutating func inherit(from parent: LoadHistory) {
        guard before == nil else { return }
        (before, futileChanges) = (parent.before, parent.futileChanges)
    }

    /// The current, sustained and peak rates. Until a full window is known, a group counts neither
    /// as busy nor as quiet.
    var load: ClusterView.Load {
        var load = ClusterView.Load(
            now: now, lasting: min(now, rates.sustained ?? 0),
            peak: greatest.value ?? ClusterView.Load.limit)
        load.average = rates.average
        return load
    }

    /// Records which keys the group's replicas serve.
    mutating func takeKeys(of replicas: [ReplicaLoad]) {
        sampled = replicas.reduce(sampled * 7 / 8) { $0 + $1.sampled }
        hottest = replicas.reduce(hottest * 7 / 8) { $0 + $1.hottest }
    }

    /// Whether one key gets most of the requests. No split could halve the load.
    var hasHotKey: Bool { 2 * hottest > sampled }

    /// The most data that the group had lately.
    var peakSizeBytes: UInt64 { greatestSize.value ?? .max }

    /// Whether a few keys get nearly all requests: repeated splits have left the group's load
    /// unchanged. Another split wouldn't help either, until the load has doubled.
    var isHotSpot: Bool { isAsBusy ?? false && futileChanges + 1 >= LoadHistory.vainLimit }

    /// Whether the last change of its keys has left the group as busy as it was (between 90 % and
    /// 200 % of its earlier rate); nil until that is known.
    private var isAsBusy: Bool? {
        guard let before, let lasting = rates.sustained else { return nil }
        return lasting > before - before / 10 && lasting / 2 < before
    }

    /// The maximum of the samples in the current window and the previous window.
    private struct Maximum: Hashable, Sendable {
        var start: Instant
        var current: UInt64?
        /// The result of the previous window.
        var previous: UInt64?

        mutating func record(
            _ number: UInt64, at now: Instant, window: Nanoseconds
        ) {
            if now - start >= window { (start, previous, current) = (now, current, nil) }
            current = max(current ?? 0, number)
        }

        /// Nil during the first window.
        var value: UInt64? { previous.map { max($0, current ?? 0) } }
    }
}
