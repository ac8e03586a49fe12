import RaftCore

/// Delays a leader's proposals briefly, to log and send more of them together. Off by default.
///
/// Normally a group's proposals go into the log at the end of each turn (one round of the engine's
/// events), as one run of entries. Each run costs a record and a sync on every replica, and a frame
/// to each follower and back, however many entries it has. If many proposals arrive one by one, a
/// short wait (`Timing.gatherInterval`) saves much processor time. To the groups, it looks as if
/// the turn had taken longer.
struct ProposalBatching: ~Copyable {
    /// The delayed proposals go into the log no earlier than this.
    private var until = Instant.zero
    /// Groups whose proposals are delayed.
    private var delayed = GroupQueue()
    /// Whether this turn puts no proposals into the log.
    private(set) var isDelaying = false

    init() {}

    var hasDelayed: Bool { !delayed.isEmpty }
    /// When the delayed proposals are due.
    var deadline: Instant { delayed.isEmpty ? .never : until }

    /// Decides whether this turn's proposals are delayed.
    ///
    /// - `mayDelay`: false if they can't wait.
    mutating func beginTurn(mayDelay: Bool, interval: Nanoseconds, now: Instant) {
        // The wait must end even if a driver's clock goes back, which it never should.
        isDelaying = mayDelay && now < until && until - now <= interval
    }

    mutating func delay(_ slot: GroupSlot) { delayed.add(slot) }

    /// Removes and returns the next group whose proposals were delayed.
    mutating func nextDelayed() -> GroupSlot? { delayed.next() }

    /// Proposals may be delayed until `time`.
    mutating func delayNext(until time: Instant) { until = time }

    mutating func remove(_ slot: GroupSlot) { delayed.remove(slot) }
}

extension Engine {
    /// The longest run of entries. Waiting for more than this gains nothing.
    static let batchBytes = 1 << 20

    /// Decides at the start of `endTurn` whether this turn's proposals are delayed. Delaying continues
    /// only while enough proposals arrive (`gatherLeast`), so that a lone proposal doesn't wait.
    mutating func considerBatching(now: Instant) {
        let interval = configuration.timing.gatherInterval
        guard interval > .zero else { return }
        batching.beginTurn(
            mayDelay: stage.byteCount < Engine.batchBytes && !isTransferringLeaderships,
            interval: interval, now: now)
        guard !batching.isDelaying else { return }
        while let slot = batching.nextDelayed() { touch(slot) }
        let isWorthwhile = stage.proposals.count >= configuration.timing.gatherLeast
        batching.delayNext(until: isWorthwhile ? now + interval : .zero)
    }

    /// Whether the group's proposals are delayed. A follower forwards them to the leader at once.
    func isDelaying(_ slot: GroupSlot) -> Bool {
        batching.isDelaying && groups[slot].raft.isLeader && !groups[slot].raft.isTransferring
    }
}
