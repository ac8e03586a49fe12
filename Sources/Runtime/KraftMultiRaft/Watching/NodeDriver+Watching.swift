import KraftDirectory
import KraftLoop
import Logging

/// The observations that a `NodeDriver` keeps for log lines, metrics and health explanations. They
/// never influence the protocol.
///
/// The extension below updates them about once a second, and logs changes of leader and losses of
/// quorum in summary, so that thousands of groups don't flood the log.
struct Watching {
    var problems = ProblemWatch()
    var story = LeaderStory()
    var history = History()
    var syncs = Durations()
    var meters: [RequestMeter] = []
    /// How often this node has become a leader.
    var elections: UInt64 = 0
    /// Those of `elections` that weren't a group's first.
    var leaderChanges: UInt64 = 0
    /// The groups without a quorum, as last logged; and whether that may have changed.
    var quorum = (lostCount: 0, isStale: false)
    /// How many failed requests the recent events have counted, and when they may count more.
    var failures = (total: UInt64(0), next: Instant.zero)
    /// The peers that were heard since the start.
    var heard: Set<NodeID> = []
    /// When the stuck jobs began that have been logged and still run.
    var stuckJobs: [GroupName: Instant] = [:]
}

extension NodeDriver {
    /// Returns the request counters of a service, and creates them at the first call.
    package func requestMeter(_ service: String) -> RequestMeter {
        if let known = watching.meters.first(where: { $0.service == service }) { return known }
        let meter = RequestMeter(service)
        watching.meters.append(meter)
        return meter
    }

    package func countForward(to node: NodeID?, hasFailed: Bool) {
        engine.countForward(to: node, hasFailed: hasFailed)
    }

    package var nodeMetrics: NodeMetrics { engine.nodeMetrics }

    /// Updates the list of problems and the history. Call this about once a second, and before
    /// reading either.
    ///
    /// - Parameter isRoutine: True for the periodic call, which scans for problems only when due.
    /// - Parameter slots: Limits the scan to these groups.
    func watch(isRoutine: Bool = false, only slots: [GroupSlot]? = nil) {
        if !isRoutine || watching.quorum.isStale || watching.problems.isDue(at: now) {
            watching.problems.look(at: engine, only: slots, now: now)
        }
        let (meters, syncs, elections) = (watching.meters, watching.syncs, watching.elections)
        watching.history.look(unixMilliseconds: EventLoop.wallClockMilliseconds) {
            var totals = History.Totals(elections: elections, syncs: syncs)
            for meter in meters where meter.service != RequestMeter.ownService {
                totals.requests &+= meter.counts.total
                totals.errors &+= meter.counts.failures
                totals.durations = totals.durations.combined(with: meter.counts.durations, &+)
            }
            return totals
        }
    }

    // MARK: The log

    /// Logs each job that takes too long, once.
    func logStuckWorkers() {
        let stuck: [StuckWorker] = stuckWorkers
        for worker in stuck where watching.stuckJobs[worker.group] != worker.since {
            logger.warning(
                "a state machine is busy with one job, and its group's requests wait",
                metadata: [
                    "group": "\(worker.group)", "job": "\(worker.job.rawValue)",
                    "seconds": "\(worker.ageSeconds)",
                ])
        }
        watching.stuckJobs = Dictionary(uniqueKeysWithValues: stuck.map { ($0.group, $0.since) })
    }

    /// Logs the changes of leader since the last call, and any change in the number of groups
    /// without a quorum.
    func logLeadersAndQuorum() {
        if let summary = watching.story.summary { remember(.leaders, summary, isProblem: false) }
        rememberFailures()
        for line in watching.story.take() {
            logger.info("\(line.message)", metadata: line.metadata)
        }
        guard watching.quorum.isStale, shutdown == .none else { return }
        let lost = engine.slots.filter {
            engine.leader(of: $0).node.isNone && engine.wantOfVoters(in: $0) != nil
        }
        // Keep checking while any group lacks a quorum. A group may notice the loss of its leader
        // later than the node does, and its members may change.
        defer { watching.quorum = (lost.count, !lost.isEmpty) }
        guard lost.count != watching.quorum.lostCount else { return }
        guard let example = lost.first else {
            remember(.leaders, "all its groups have a quorum again", isProblem: false)
            return logger.notice("all groups have a quorum again")
        }
        remember(
            .leaders,
            "groups without a quorum: \(lost.count); \(engine.wantOfVoters(in: example) ?? "")")
        logger.error(
            "groups have lost their quorum",
            metadata: [
                "count": "\(lost.count)", "example": "\(engine.name(of: example))",
                "cause": "\(engine.wantOfVoters(in: example) ?? "")",
            ])
    }

    /// Records a change of leader with its likely cause. Call this before the group's `leader` is
    /// updated.
    func noteLeader(_ leader: NodeID, _ term: Term, of slot: GroupSlot) {
        guard let group = groups[slot.rawValue], leader != group.leader else { return }
        var lost = group.lostLeader
        if !group.leader.isNone { lost = (group.leader, causeOfLoss(of: group.leader, in: slot)) }
        groups[slot.rawValue]?.lostLeader = leader.isNone ? lost : (.none, .start)
        guard !leader.isNone else {
            watching.quorum.isStale = true
            return
        }
        if leader == meter.node {
            watching.elections += 1
            if term > Term(1) { watching.leaderChanges += 1 }
        }
        let cause =
            switch lost.cause {
            case .start: "the group has started here"
            case .node: "node \(lost.node) was lost"
            case .quorum: "node \(lost.node) had lost its majority"
            case .disk: "the disk of node \(lost.node) wasn't sound"
            case .choice: "node \(lost.node) gave it up"
            }
        watching.story.add(group.name, term: term, leader: leader, former: lost.node, cause: cause)
        if leader == meter.node { watching.story.countWin(because: cause) }
    }

    private func causeOfLoss(of leader: NodeID, in slot: GroupSlot) -> DrivenGroup.Loss {
        guard leader == meter.node else {
            return peersSeen[leader].map { $0.isAlive && $0.isConnected } == true ? .choice : .node
        }
        if engine.diskCondition != .sound { return .disk }
        return engine.wantOfVoters(in: slot) == nil ? .choice : .quorum
    }
}
