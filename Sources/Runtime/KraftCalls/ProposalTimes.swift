/// Divides the time for which the engine has a proposal into phases. `GroupService` owns it. Loop-confined.
///
/// A proposal's index is known only when it ends. So while a group has proposals, the end of each turn
/// notes how far its log is durable and committed, and a proposal looks its index up afterwards.
struct ProposalTimes {
    /// When indexes were reached, in rising order. Only those that aren't applied yet are kept.
    private struct Marks {
        private var all: [(index: LogIndex, time: Instant)] = []

        mutating func note(_ index: LogIndex, at time: Instant, applied: LogIndex) {
            if let first = all.first, first.index <= applied {
                all.removeAll { $0.index <= applied }
            }
            if index > max(applied, all.last?.index ?? .zero) { all.append((index, time)) }
        }

        mutating func removeAll() { all.removeAll(keepingCapacity: true) }

        func time(of index: LogIndex) -> Instant? { all.first { $0.index >= index }?.time }
    }

    private struct Timeline {
        var openCount: Int = 0
        var isWatched: Bool = false
        /// Nil until the first turn has ended.
        var leader: NodeID?
        var leaderSince: Instant = .zero
        var durable: Marks = Marks()
        var committed: Marks = Marks()
    }

    /// With more groups than this, the visits are 16 µs apart for each group, which bounds their cost.
    private static let eagerLimit: Int = 64

    private let host: any CallHost
    private let node: NodeID
    /// By slot.
    private var timelines: [Timeline] = []
    private var watched: [Int] = []
    private var nextVisit: Instant = .zero
    /// When this turn began to apply entries, and when it had done so. Nil until a proposal has ended.
    private var applying: (start: Instant, end: Instant)?

    init(_ host: any CallHost, node: NodeID) { (self.host, self.node) = (host, node) }

    mutating func proposed(_ call: GroupCall, to slot: GroupSlot) {
        guard call.trace.isOpen else { return }
        let slot: Int = slot.rawValue
        while timelines.count <= slot { timelines.append(Timeline()) }
        call.trace.slot = slot
        timelines[slot].openCount += 1
        guard !timelines[slot].isWatched else { return }
        (timelines[slot].isWatched, timelines[slot].leader) = (true, nil)
        // The slot may have another group by now.
        timelines[slot].durable.removeAll()
        timelines[slot].committed.removeAll()
        watched.append(slot)
    }

    /// Whether a call that this adapter has proposed to the group has yet to end.
    func hasProposals(in slot: GroupSlot) -> Bool {
        slot.rawValue < timelines.count && timelines[slot.rawValue].openCount > 0
    }

    mutating func ended(_ call: GroupCall, _ outcome: Completion.Outcome) {
        guard let slot = call.trace.slot.take() else {
            // A read has failed. Unless this node leads, it has found no leader that answers.
            let isLeader: Bool = call.group.flatMap { host.leader(of: $0) } == node
            return call.trace.end(isLeader ? .quorum : .routing)
        }
        timelines[slot].openCount -= 1
        if applying == nil {
            let start: Instant = host.now
            host.refreshClock()
            applying = (start, host.now)
        }
        guard let (start, end) = applying, call.trace.needsPhases(at: end),
            let progress = host.inspect({ $0.progress(of: GroupSlot(rawValue: slot)) })
        else { return }
        let isSteady: Bool =
            !progress.leader.isNone && timelines[slot].leader ?? progress.leader == progress.leader
        call.trace.phases.end(.routing, at: isSteady ? timelines[slot].leaderSince : end)
        guard progress.leader == node else {
            call.trace.remote = progress.leader
            return call.trace.phases.end(.remote, at: end)
        }
        // A proposal that has failed was held up by the oldest entry that isn't applied.
        var index: LogIndex = progress.applied.next
        if case .done(let done, _, _) = outcome { index = done }
        let committed: Instant = timelines[slot].committed.time(of: index) ?? start
        call.trace.phases.end(
            .sync, at: min(committed, timelines[slot].durable.time(of: index) ?? start))
        call.trace.phases.end(.quorum, at: committed)
        call.trace.phases.end(.apply, at: end)
    }

    mutating func turnEnds() {
        applying = nil
        guard !watched.isEmpty, case let now = host.now, now >= nextVisit else { return }
        var position: Int = 0
        while position < watched.count {
            let slot: Int = watched[position]
            guard timelines[slot].openCount > 0 else {
                timelines[slot].isWatched = false
                watched.swapAt(position, watched.count - 1)
                watched.removeLast()
                continue
            }
            position += 1
            guard let progress = host.inspect({ $0.progress(of: GroupSlot(rawValue: slot)) }) else {
                continue
            }
            if timelines[slot].leader != progress.leader {
                if timelines[slot].leader != nil { timelines[slot].leaderSince = now }
                timelines[slot].leader = progress.leader
            }
            guard progress.leader == node else { continue }
            timelines[slot].durable.note(progress.durable, at: now, applied: progress.applied)
            timelines[slot].committed.note(progress.committed, at: now, applied: progress.applied)
        }
        if watched.count > ProposalTimes.eagerLimit {
            nextVisit = now + .microseconds(16 * UInt64(watched.count))
        }
    }
}
