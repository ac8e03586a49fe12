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
    /// The latest request rate. `least` and `greatest` are the extremes of that rate.
    private var now: UInt64 = 0
    private var least: Extreme
    private var greatest: Extreme
    private var greatestSize: Extreme
    /// The sustained request rate before the group's keys last changed; nil if unknown.
    private var before: UInt64?
    /// How many consecutive key changes, not counting the latest, have failed to reduce the load.
    private var futileChanges = 0

    /// The window of the sustained rate, which is the minimum of the samples.
    private static let lasting = Nanoseconds.seconds(60)
    /// After this many splits that didn't reduce the load, a few keys must be getting nearly all
    /// requests. Each split halves the range that holds the busy keys, so busy keys that span a
    /// 64th of the group's data are still divided.
    static let vainLimit = 6

    init(at now: Instant) {
        least = Extreme(start: now)
        greatest = Extreme(start: now)
        greatestSize = Extreme(start: now)
    }

    /// Records a sample. A higher epoch restarts the history.
    ///
    /// - `quietTime`: how long a group must have little load and data before it is merged.
    mutating func take(
        _ requestsPerSecond: UInt64, sizeBytes: UInt64 = 0, epoch: Epoch = .first, at now: Instant,
        quietTime: Nanoseconds = PlacementPolicy().mergeAfter
    ) {
        if epoch > self.epoch {
            let before = least.value(min) ?? self.before
            let futileChanges =
                isAsBusy.map { $0 ? self.futileChanges + 1 : 0 } ?? self.futileChanges
            self = LoadHistory(at: now)
            (self.epoch, self.before, self.futileChanges) = (epoch, before, futileChanges)
        }
        self.now = requestsPerSecond
        least.record(requestsPerSecond, at: now, window: LoadHistory.lasting, min)
        greatest.record(requestsPerSecond, at: now, window: quietTime, max)
        greatestSize.record(sizeBytes, at: now, window: quietTime, max)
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
        ClusterView.Load(
            now: now, lasting: least.value(min) ?? 0,
            peak: greatest.value(max) ?? ClusterView.Load.limit)
    }

    /// The most data that the group had lately.
    var peakSizeBytes: UInt64 { greatestSize.value(max) ?? .max }

    /// Whether a few keys get nearly all requests: repeated splits have left the group's load
    /// unchanged. Another split wouldn't help either, until the load has doubled.
    var isHotSpot: Bool { isAsBusy ?? false && futileChanges + 1 >= LoadHistory.vainLimit }

    /// Whether the last change of its keys has left the group as busy as it was (between 90 % and
    /// 200 % of its earlier rate); nil until that is known.
    private var isAsBusy: Bool? {
        guard let before, let lasting = least.value(min) else { return nil }
        return lasting > before - before / 10 && lasting / 2 < before
    }

    /// The minimum or maximum of the samples in the current window and the previous window.
    private struct Extreme: Hashable, Sendable {
        var start: Instant
        var current: UInt64?
        /// The result of the previous window.
        var previous: UInt64?

        mutating func record(
            _ number: UInt64, at now: Instant, window: Nanoseconds,
            _ choose: (UInt64, UInt64) -> UInt64
        ) {
            if now - start >= window { (start, previous, current) = (now, current, nil) }
            current = current.map { choose($0, number) } ?? number
        }

        /// Nil during the first window.
        func value(_ choose: (UInt64, UInt64) -> UInt64) -> UInt64? {
            previous.map { previous in current.map { choose($0, previous) } ?? previous }
        }
    }
}
