import RaftCore

/// This node's estimate of the current time. A leader puts this time into its entries (stamps
/// them), and state machines and sessions expire things by those stamps.
///
/// The clock runs with the node's monotonic clock and is steered by the wall clocks of all nodes.
/// Its target is the latest time that a majority of them have reached. The wall clocks of a
/// minority therefore don't matter, and nothing expires because one wall clock jumps. Raw values
/// are in nanoseconds since 1970. `Engine+Time` supplies the readings.
///
/// A node that has just started doesn't know the others' wall clocks. Its clock is *settled* when
/// it knows enough of them, or when another node whose clock is settled has told it the time. Until
/// then, it stamps nothing for a while: see `isWaiting`.
///
/// This is only an estimate. The clock that must never go back is a group's own: see `Group.time`.
struct ClusterClock {
    /// How much faster or slower the clock runs until it shows the right time.
    private static let slewPerMille: UInt64 = 5
    /// The longest span for which one correction applies.
    private static let slewLimit = Nanoseconds.seconds(10)
    /// A clock that is behind by more than this is set forward at once. For example, all machines
    /// may have been suspended.
    private static let stepLimit: UInt64 = 1_000_000_000
    /// A node without peers is set forward once its wall clock has been steady for this long.
    private static let steadySpan = Nanoseconds.seconds(10)
    /// Wall clocks that differ by more than this can't all be right.
    fileprivate static let tolerance = Duration.seconds(1)
    /// How long a node that has just started waits for other nodes' wall clocks before it believes
    /// those that it knows. Counted anew from each one that it gets to know.
    private static let timeLimit = Nanoseconds.seconds(2)
    /// Replaces `timeLimit` if the known wall clocks disagree.
    private static let timeoutInDoubt = Nanoseconds.seconds(10)
    /// 2025 to 2248. A machine without a battery starts in 1970. After 2248, nanoseconds overflow.
    private static let plausible = GroupTime(milliseconds: 1_735_689_600_000)...latest
    private static let latest = GroupTime(milliseconds: 1 << 43)

    /// The reading of a wall clock, and when this node received it.
    struct Reading {
        private let time: GroupTime
        private let since: Instant

        /// Nil if the time is implausible.
        init?(_ time: GroupTime, at now: Instant) {
            guard ClusterClock.plausible.contains(time) else { return nil }
            self.time = time
            since = now
        }

        func time(at now: Instant) -> GroupTime {
            time + .milliseconds((now - since).rawValue / 1_000_000)
        }
    }

    /// The latest reading of this node's wall clock.
    private(set) var wall: Reading?
    /// The clock showed `shown` at the monotonic time `since`.
    private var shown: UInt64 = 0
    private var since: Instant
    private var correctedAt: Instant?
    private var stage = Stage.unused
    /// How far this clock is ahead of wall clocks that have been set back; 0 for a small difference.
    private var leadMilliseconds: UInt64 = 0
    /// Whether the clock has stopped waiting once, so that entries may have its stamps.
    private var hasBeenUsed: Bool = false
    private var jump: ClockJump?
    /// A single wall clock that is ahead: its first reading since it last jumped, and when that counts.
    private var unconfirmed: (reading: Reading, until: Instant)?
    /// So much of the next steps is known to be time that has passed.
    var suspendedMilliseconds: UInt64 = 0

    private enum Stage: Hashable {
        /// No wall clock has been reported.
        case unused
        /// The known wall clocks don't tell the time yet.
        case waiting(until: Instant, known: Int)
        /// The wait has timed out, so the known wall clocks are trusted although they may be wrong.
        case guessing(known: Int)
        case settled
    }

    /// The clock shows the right time, as far as a majority of the nodes can tell. Until then, it
    /// may be set back.
    var isSettled: Bool { stage == .settled }

    /// The time may soon be known better. Nothing must be stamped until then: if a group began in
    /// the past, everything that is given a time to live in it would expire early.
    var isWaiting: Bool { waitsUntil != .never }

    /// The clock has waited in vain for more readings, and relies on wall clocks that may be wrong.
    var isGuessing: Bool {
        if case .guessing = stage { true } else { false }
    }

    /// This node has no peers, and its wall clock has jumped ahead of this clock.
    var isBehindOwnWallClock: Bool { unconfirmed != nil }

    /// When it stops waiting, at the latest; `.never` if it isn't waiting. Call `correct` then.
    var waitsUntil: Instant {
        if case .waiting(let until, _) = stage { until } else { .never }
    }

    init(now: Instant) { since = now }

    private func nanoseconds(at now: Instant) -> UInt64 { shown + (now - since).rawValue }

    private static func nanoseconds(_ time: GroupTime) -> UInt64 {
        min(time, latest).milliseconds * 1_000_000
    }

    func time(at now: Instant) -> GroupTime {
        min(GroupTime(milliseconds: nanoseconds(at: now) / 1_000_000), ClusterClock.latest)
    }

    /// What the wall clocks show, but no later than `time`. Nil while that is unknown.
    @inline(__always)
    func wallTime(at now: Instant) -> GroupTime? {
        guard isSettled || isGuessing && wall != nil else { return nil }
        return time(at: now).earlier(byMilliseconds: leadMilliseconds)
    }

    @inline(__always)
    func recentJump(at now: Instant) -> ClockJump? {
        guard let jump, now < jump.at + ClockJump.lifetime else { return nil }
        return jump
    }

    /// Whether `time` is ahead of this clock by more than `milliseconds`.
    @inline(__always)
    func isBehind(_ time: GroupTime, by milliseconds: UInt64, now: Instant) -> Bool {
        time.milliseconds > nanoseconds(at: now) / 1_000_000 + milliseconds
    }

    /// When this clock will show `time`, or slightly earlier, because it may be corrected in the
    /// meantime.
    func instant(of time: GroupTime, now: Instant) -> Instant {
        guard time != .never else { return .never }
        let target = ClusterClock.nanoseconds(time)
        let current = nanoseconds(at: now)
        guard target > current else { return now }
        let span = target - current
        // Spans under 10 seconds get no margin, because each extra check of a group has a cost.
        let early = span < 10_000_000_000 ? 0 : span / 1_000 * ClusterClock.slewPerMille
        return now + Nanoseconds(span - early)
    }

    /// The node's wall clock shows `time`. Call `correct` next.
    mutating func report(wall time: GroupTime, now: Instant) {
        wall = Reading(time, at: now)
        if stage == .unused { stage = .waiting(until: now + ClusterClock.timeLimit, known: 0) }
    }

    /// Another node, whose clock is settled, says that it is `time`. Returns whether this clock was
    /// set.
    mutating func settle(at time: GroupTime, now: Instant) -> Bool {
        guard !isSettled, ClusterClock.plausible.contains(time) else { return false }
        stage = .settled
        leadMilliseconds = 0
        step(to: ClusterClock.nanoseconds(time), at: now)
        hasBeenUsed = true
        return true
    }

    /// Corrects the clock. Returns whether it or the wall time was set forward, so that deadlines
    /// come sooner.
    ///
    /// - `others`: the known readings of other nodes' wall clocks.
    /// - `nodes`: the number of nodes, including this one.
    /// - `stepsAlone`: whether a node without peers follows a jump of its wall clock.
    mutating func correct(
        by others: [GroupTime], nodes: Int, stepsAlone: Bool = true, now: Instant
    ) -> Bool {
        let clocks = WallClocks(others, wall?.time(at: now), nodes: nodes)
        let stageBefore = stage
        if !isSettled { stage = nextStage(clocks, now: now) }
        defer { hasBeenUsed = hasBeenUsed || isSettled || isGuessing }
        guard let time = clocks.time else { return false }
        let isConfirmed: Bool =
            nodes == 1 ? isSteady(time, now: now) && stepsAlone : clocks.count > 1
        let isForward: Bool = follow(
            time, of: clocks, isNewStage: stage != stageBefore, isConfirmed: isConfirmed, now: now)
        let leadBefore: UInt64 = leadMilliseconds
        measureLead(over: time, now: now)
        return isForward || leadBefore > leadMilliseconds + ClockLead.leastMilliseconds
    }

    /// Whether a single wall clock, which shows `time`, has been ahead for `steadySpan` without a jump.
    private mutating func isSteady(_ time: GroupTime, now: Instant) -> Bool {
        guard ClusterClock.nanoseconds(time) > nanoseconds(at: now) + ClusterClock.stepLimit else {
            unconfirmed = nil
            return false
        }
        if let (reading, until) = unconfirmed, case let expected = reading.time(at: now),
            max(time, expected) - min(time, expected) <= ClusterClock.tolerance
        {
            return now >= until
        }
        unconfirmed = Reading(time, at: now).map { ($0, now + ClusterClock.steadySpan) }
        return false
    }

    /// Steps or slews towards `time`. Returns whether the clock was set forward.
    private mutating func follow(
        _ time: GroupTime, of clocks: WallClocks, isNewStage: Bool, isConfirmed: Bool, now: Instant
    ) -> Bool {
        let target = ClusterClock.nanoseconds(time)
        let current = nanoseconds(at: now)
        let span = correctedAt.map { min(now - $0, ClusterClock.slewLimit) } ?? .zero
        correctedAt = now
        if isWaiting || isNewStage {
            step(to: target, at: now)
            return target > current
        }
        // It is better to rely on the monotonic clock than on a wall clock that may be wrong.
        guard clocks.areSufficient || isGuessing else { return false }
        if clocks.areSufficient, isConfirmed, target > current + ClusterClock.stepLimit {
            step(to: target, at: now)
            return true
        }
        let most = span.rawValue / 1_000 * ClusterClock.slewPerMille
        if target > current {
            set(current + min(most, target - current), at: now)
        } else {
            set(current - min(most, current - target), at: now)
        }
        return false
    }

    /// The node's own wall clock must agree, because a beat that was delayed makes its sender's
    /// clock seem behind.
    private mutating func measureLead(over target: GroupTime, now: Instant) {
        let latest: GroupTime = max(target, wall?.time(at: now) ?? .never)
        leadMilliseconds = ClockLead.milliseconds(of: time(at: now), over: latest)
    }

    private func nextStage(_ clocks: WallClocks, now: Instant) -> Stage {
        if clocks.areSufficient { return .settled }
        switch stage {
        case .unused where clocks.count == 0: return .unused
        case .waiting(let until, let known) where clocks.count <= known:
            return now < until ? stage : .guessing(known: known)
        case .guessing(let known) where clocks.count <= known || !clocks.differ: return stage
        default:
            let timeLimit = clocks.differ ? ClusterClock.timeoutInDoubt : ClusterClock.timeLimit
            return .waiting(until: now + timeLimit, known: clocks.count)
        }
    }

    /// Sets the clock, and remembers a jump.
    private mutating func step(to target: UInt64, at now: Instant) {
        let (start, end) = (nanoseconds(at: now) / 1_000_000, target / 1_000_000)
        set(target, at: now)
        if start >= end + ClockJump.leastMilliseconds { jump = nil }
        guard end > start else { return }
        let passed: UInt64 = min(end - start, suspendedMilliseconds)
        suspendedMilliseconds -= passed
        let skipped: UInt64 = end - start - passed
        guard hasBeenUsed, skipped >= ClockJump.leastMilliseconds else { return }
        var next = ClockJump(end: GroupTime(milliseconds: end), milliseconds: skipped, at: now)
        if let last = recentJump(at: now) {
            next.earlier = (last.end, last.milliseconds + last.earlier.milliseconds)
        }
        jump = next
    }

    private mutating func set(_ nanoseconds: UInt64, at now: Instant) {
        shown = nanoseconds
        since = now
    }
}

/// What the nodes' wall clocks show at one moment, as far as this node knows.
private struct WallClocks {
    /// The latest first.
    private let times: [GroupTime]
    private let nodes: Int

    init(_ others: [GroupTime], _ own: GroupTime?, nodes: Int) {
        times = (others + (own.map { [$0] } ?? [])).sorted(by: >)
        self.nodes = nodes
    }

    var count: Int { times.count }
    private var majority: Int { nodes / 2 + 1 }

    /// The latest time that a majority of the nodes have reached. If fewer clocks are known, the
    /// earliest of them, because then nothing expires early now.
    var time: GroupTime? { times.isEmpty ? nil : times[min(majority, count) - 1] }

    /// Whether `time` would stay the same, whatever the unknown clocks show.
    var areSufficient: Bool {
        guard count >= majority else { return false }
        let unknown = max(0, nodes - count)
        return times[majority - 1 - unknown] - times[majority - 1] <= ClusterClock.tolerance
    }

    /// Whether one of the known clocks must be wrong.
    var differ: Bool {
        guard let first = times.first, let last = times.last else { return false }
        return first - last > ClusterClock.tolerance
    }
}

/// The clock of a group whose time is ahead of this node's `ClusterClock`, because its leaders'
/// clocks were ahead or its state comes from another cluster.
///
/// Such a group's clock continues slightly slower until the others have caught up. If it stood
/// still, nothing would expire in the group.
struct ClockLead: Hashable {
    var time: GroupTime
    var since: Instant

    /// Smaller differences are ignored, because the clocks of two nodes are never exactly equal.
    static let leastMilliseconds: UInt64 = 1_000
    private static let pacePerMille: UInt64 = 990

    /// How far `time` is ahead of `other`. Even correct clocks differ a little, which counts as zero.
    @inline(__always)
    static func milliseconds(of time: GroupTime, over other: GroupTime) -> UInt64 {
        let lead: UInt64 = time.earlier(byMilliseconds: other.milliseconds).milliseconds
        return lead > leastMilliseconds ? lead : 0
    }

    func time(at now: Instant) -> GroupTime {
        time
            + .nanoseconds(Int64(clamping: (now - since).rawValue / 1_000 * ClockLead.pacePerMille))
    }

    /// When the group's clock will show `time`.
    func instant(of time: GroupTime) -> Instant {
        guard time != .never else { return .never }
        guard time > self.time else { return since }
        let span = min(time.milliseconds - self.time.milliseconds, 1 << 43)
        return since + Nanoseconds(span * 1_000_000 / ClockLead.pacePerMille * 1_000)
    }
}
