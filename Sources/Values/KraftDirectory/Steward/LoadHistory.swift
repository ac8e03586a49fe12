import KraftRouting
import RaftCore

/// How many requests a group gets, and how much data it has, over the last minutes.
///
/// It begins anew when the group's keys change: what the group got before says nothing about it then. So a
/// group is neither split nor merged twice in a row.
struct LoadHistory: Hashable, Sendable {
    private var epoch = Epoch.first
    private var now: UInt64 = 0
    private var least: Extreme
    private var greatest: Extreme
    private var greatestSize: Extreme
    /// What the group got before its keys changed; nil if that isn't known.
    private var before: UInt64?
    /// How many changes of its keys in a row, without the last one, have left it as busy as it was.
    private var vainChanges = 0

    private static let lasting = Nanoseconds.seconds(60)
    /// After so many splits in vain, a few keys must get nearly all requests. Each one halves the range in
    /// which the busy keys can be, so those of a 64th of the group's data are still divided.
    static let vainLimit = 6

    init(at now: Instant) {
        least = Extreme(start: now)
        greatest = Extreme(start: now)
        greatestSize = Extreme(start: now)
    }

    /// - `quietTime`: how long a group must have little load and data to be merged.
    mutating func take(
        _ requestsPerSecond: UInt64, sizeBytes: UInt64 = 0, epoch: Epoch = .first, at now: Instant,
        quietTime: Nanoseconds = PlacementPolicy().mergeAfter
    ) {
        if epoch > self.epoch {
            let before = least.value(min) ?? self.before
            let vainChanges = isAsBusy.map { $0 ? self.vainChanges + 1 : 0 } ?? self.vainChanges
            self = LoadHistory(at: now)
            (self.epoch, self.before, self.vainChanges) = (epoch, before, vainChanges)
        }
        self.now = requestsPerSecond
        least.take(requestsPerSecond, at: now, window: LoadHistory.lasting, min)
        greatest.take(requestsPerSecond, at: now, window: quietTime, max)
        greatestSize.take(sizeBytes, at: now, window: quietTime, max)
    }

    /// The group was split off another one.
    mutating func comes(from parent: LoadHistory) {
        guard before == nil else { return }
        (before, vainChanges) = (parent.before, parent.vainChanges)
    }

    /// Until enough is known, a group counts neither as busy nor as quiet.
    var load: ClusterView.Load {
        ClusterView.Load(
            now: now, lasting: least.value(min) ?? 0,
            peak: greatest.value(max) ?? ClusterView.Load.limit)
    }

    /// The most data that the group had lately.
    var peakSizeBytes: UInt64 { greatestSize.value(max) ?? .max }

    /// Whether a few keys get nearly all requests: the group was split again and again, and has the same
    /// load as before. Another split wouldn't help either, until the load has doubled.
    var isHotSpot: Bool { isAsBusy ?? false && vainChanges + 1 >= LoadHistory.vainLimit }

    /// Whether the last change of its keys has left the group as busy as it was; nil until that is known.
    private var isAsBusy: Bool? {
        guard let before, let lasting = least.value(min) else { return nil }
        return lasting > before - before / 10 && lasting / 2 < before
    }

    /// The least or greatest number of the last one to two windows.
    private struct Extreme: Hashable, Sendable {
        var start: Instant
        var current: UInt64?
        /// Of the whole window before this one.
        var previous: UInt64?

        mutating func take(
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
