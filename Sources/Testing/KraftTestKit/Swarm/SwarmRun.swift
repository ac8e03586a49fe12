import KraftEngine
import RaftCore

/// Runs one randomized simulation, from the first election to the last check. Its `Plan` holds the
/// settings, load and faults that a seed has drawn. `Workload` and `SessionClients` send the
/// requests, and `FaultInjector` injects the faults.
///
/// First comes a safety phase with faults and load, in which no invariant may break. Then comes a
/// calm phase, in which the cluster must recover: a leader for each group within ten election
/// timeouts, new writes and reads through every node, equal digests everywhere
/// (`Violation.Invariant.liveness`).
package final class SwarmRun {
    /// What one run did, and what it found.
    package struct Report: Sendable {
        /// The plan that was run.
        package var plan: Plan
        /// The invariants that were broken; empty if the run has passed.
        package var violations: [Violation]
        /// How often each fault and each rare branch occurred.
        package var coverage: Coverage
        /// A hash of the run's events. The same plan gives the same hash.
        package var traceHash: UInt64
        /// How much simulated time has passed.
        package var simulated: Nanoseconds
        /// How often each fault was injected, by `Fault.rawValue`.
        package var injected: [UInt64]
        /// How often a node was started without a part of its folder, and on an older copy of it.
        package var partsEmptied = 0, foldersRolledBack = 0
        package var workers = WorkerCounts()

        /// Whether the run broke no invariant.
        package var isClean: Bool { violations.isEmpty }
        /// The command that runs this again.
        package var reproduction: String {
            plan.cuts.isEmpty ? "make sim SEED=\(plan.seed)" : "make sim SEED=\"\(plan.text)\""
        }
    }

    private let plan: Plan
    private let simulation: Simulation<AuditLog>
    private let workload: Workload
    private let sessionClients: SessionClients
    private let injector: FaultInjector<AuditLog>

    /// `log` is called with each line worth logging.
    /// `isVerbose` logs each request and message too.
    package init(_ plan: Plan, isVerbose: Bool = false, log: ((String) -> Void)? = nil) {
        self.plan = plan
        let names = plan.groupNames
        simulation = Simulation(
            seed: plan.seed, nodes: plan.nodes, groups: names, options: plan.options,
            voters: { name in
                plan.voters(of: names.firstIndex(of: name.string) ?? 0)
            }, makeMachine: { _ in AuditLog() })
        simulation.isNewCommand = \.isNew
        simulation.log = log
        simulation.isLogVerbose = isVerbose && log != nil
        simulation.bootCrashPermille = plan.bootCrashPermille
        workload = Workload(simulation, plan)
        sessionClients = SessionClients(workload)
        injector = FaultInjector(simulation, plan)
        injector.crowd = { [workload] in workload.crowd($0, $1, writes: $2, reads: $3) }
    }

    /// Runs the plan of a seed.
    package static func run(seed: UInt64, log: ((String) -> Void)? = nil) -> Report {
        SwarmRun(.drawn(from: seed), log: log).run()
    }

    /// Runs both phases, and closes the simulation. Call it only once.
    package func run() -> Report {
        workload.start()
        sessionClients.start()
        injector.start()
        injector.startOnFolders()
        keepAlive()
        simulation.run(for: plan.duration)
        calmDown()
        let report = Report(
            plan: plan, violations: simulation.violations, coverage: simulation.coverage,
            traceHash: simulation.traceHash, simulated: simulation.now,
            injected: injector.injected, partsEmptied: injector.partsEmptied,
            foldersRolledBack: injector.foldersRolledBack, workers: simulation.workerCounts)
        simulation.close()
        return report
    }

    /// Restarts nodes that fenced themselves because their disks failed.
    private func keepAlive() {
        simulation.after(.milliseconds(2_000)) { [self] in
            for node in simulation.nodeIDs { simulation.restart(node) }
            keepAlive()
        }
    }

    // MARK: The calm phase

    /// The longest that a follower may wait before it campaigns, in nanoseconds.
    private var electionTimeout: UInt64 {
        let timing = plan.options.timing
        return timing.electionTimeout.rawValue + timing.electionSpread.rawValue
            + timing.leaseDuration.rawValue
    }

    /// Ends the faults, and checks step by step that the cluster recovers.
    private func calmDown() {
        guard simulation.violations.isEmpty else { return }
        endFaults()
        simulation.pastCoverage.count(.calmPhases)
        let names = plan.groupNames
        let leaders = simulation.run(
            atMost: Nanoseconds(10 * electionTimeout), lookingEvery: .milliseconds(5)
        ) {
            // A node that was paused hears only now of a write that has failed, and fences itself.
            for node in simulation.nodeIDs { simulation.restart(node) }
            return simulation.isOpen && names.allSatisfy { simulation.leader(of: $0) != nil }
        }
        require(leaders, "no leader within ten election timeouts")
        // Wait out the longest deadline of a request from the first phase. A membership change may
        // still begin until then, and even later: its request ends when the node that forwarded it
        // is removed or dies. So no check below relies on a list of members that it has read
        // earlier.
        let ended = simulation.run(
            atMost: Nanoseconds(max(plan.load.timeout.upperBound, 5_000_000_000) + 6_000_000_000)
        ) { simulation.pendingRequests == 0 }
        require(ended, "a request has not ended by its deadline")
        // Replacing a damaged replica takes two changes of members, and begins with a fetch. So the
        // limit for changes counts from when there is nothing left to replace.
        let healed = simulation.run(atMost: .seconds(300), lookingEvery: .milliseconds(20)) {
            names.allSatisfy { simulation.isHealed($0) }
        }
        let unhealed = names.filter { !simulation.isHealed($0) }
        require(healed, "damaged replicas aren't replaced: \(unhealed)")
        awaitBacklogs()
        awaitMembers()
        let configurations = simulation.coverage[.configurationsCommitted]
        // With a window of one entry, the clients' last requests may take a while.
        _ = simulation.run(atMost: .seconds(60), lookingEvery: .milliseconds(50)) {
            names.allSatisfy { simulation.isInStep($0) }
        }
        askAllNodes { [workload] in workload.write($0, on: $1, timeout: $2, then: $3) }
        judgeSessions()
        awaitSameState()
        askAllNodes { [simulation, workload] group, node, timeout, then in
            let track = simulation.track(of: group, on: node)
            workload.read(group, on: node, track: track, id: nil, timeout: timeout, then: then)
        }
        judgeExpiry()
        if simulation.coverage[.configurationsCommitted] != configurations {
            awaitMembers()
            awaitSameState()
        }
        guard simulation.violations.isEmpty else { return }
        workload.checkContents()
        simulation.checkBadFrames()
        simulation.matchLogs(depth: .max)
        simulation.inspectDisks()
    }

    /// Waits until each group that changes its members has committed what its leader holds now.
    ///
    /// A change is committed after all earlier entries, and with a window of one entry each of them
    /// takes a round trip. So the limit for changes counts from then on.
    private func awaitBacklogs() {
        func leader(of name: String) -> GroupStatus? {
            simulation.leader(of: name).flatMap { simulation.status(of: name, on: $0) }
        }
        let ends = plan.groupNames.map { (name: $0, index: leader(of: $0)?.lastIndex ?? .zero) }
        _ = simulation.run(atMost: .seconds(60), lookingEvery: .milliseconds(5)) {
            ends.allSatisfy { name, index in
                !simulation.isChanging(name) || leader(of: name)?.commitIndex ?? .zero >= index
            }
        }
    }

    /// Checks that changes of members end, and that removed replicas go.
    private func awaitMembers() {
        // A replica that has trapped doesn't learn of its removal until it is started. `endFaults`
        // may have missed it, because it waits only for the members to open.
        injector.startGroups()
        let names = plan.groupNames
        // Snapshots may be limited to so few bytes per second that whole states take long to
        // arrive.
        let isSlow = plan.options.snapshots.bytesPerSecond < 1 << 20
        let changed = simulation.run(
            atMost: Nanoseconds(
                20 * electionTimeout + 2 * plan.options.timing.catchUpTimeout.rawValue
                    + (isSlow ? 60_000_000_000 : 0)),
            lookingEvery: .milliseconds(5)
        ) {
            simulation.isOpen
                && names.allSatisfy {
                    !simulation.isChanging($0) && simulation.strays(of: $0).isEmpty
                }
        }
        let stuck = names.filter { simulation.isChanging($0) }
        let strays = names.flatMap { name in
            simulation.strays(of: name).map { "\(name) on node \($0)" }
        }
        require(
            changed,
            """
            a change of members doesn't end, or a removed replica doesn't go: changing \(stuck), \
            left \(strays), \(simulation.isOpen ? "all" : "not all") is open
            """)
    }

    private func awaitSameState() {
        let names = plan.groupNames
        let inStep = simulation.run(atMost: .seconds(120), lookingEvery: .milliseconds(5)) {
            names.allSatisfy { simulation.isInStep($0) }
        }
        require(inStep, "the replicas don't come to the same state")
    }

    /// Checks that sessions whose time has passed are over, and that the others still work.
    private func judgeSessions() {
        guard plan.load.sessionClients > 0 else { return }
        // A new leader renews all sessions, so repeat the wait if there was an election.
        for _ in 0..<5 {
            let elections = simulation.coverage[.leadersElected]
            askAllNodes { [sessionClients] in
                sessionClients.probe($0, on: $1, timeout: $2, then: $3)
            }
            simulation.run(for: sessionClients.longestShortTimeToLive)
            if simulation.coverage[.leadersElected] == elections { break }
        }
        let timeout = Nanoseconds(4 * electionTimeout)
        var waiting = 0
        for session in sessionClients.judged {
            let name = plan.groupNames[session.group]
            waiting += 1
            let judge = { [sessionClients] (_: Int, node, timeout, then) in
                sessionClients.judge(session, on: node, timeout: timeout, then: then)
            }
            let node = { [simulation] in simulation.holders(of: name).first }
            tryRequest(judge, session.group, through: node, timeout, left: 20) { waiting -= 1 }
        }
        let isDone = simulation.run(atMost: .seconds(300)) { waiting == 0 }
        require(isDone, "nobody says whether a session is open")
    }

    /// Checks that deadlines are met even though nobody writes any more.
    private func judgeExpiry() {
        guard plan.load.expiringPermille > 0 else { return }
        simulation.run(for: .milliseconds(plan.load.shortLifeMilliseconds * 5 / 4))
        let isDone = simulation.run(atMost: .seconds(30), lookingEvery: .milliseconds(20)) {
            workload.isAllExpired
        }
        require(isDone, "a state machine isn't told that its deadline has passed")
    }

    private func endFaults() {
        simulation.note("the calm begins")
        workload.stop()
        sessionClients.stop()
        injector.endFaults()
        for group in plan.groupNames { simulation.createGroup(group) }
        // A group can't be started before it is open.
        _ = simulation.run(
            atMost: Nanoseconds(electionTimeout), lookingEvery: .milliseconds(5)
        ) { simulation.isOpen }
        injector.startGroups()
    }

    /// Sends a new request to each group through each of its nodes, all at once. A change of
    /// leaders may cost a few attempts. A node that leaves the group meanwhile needn't answer, and
    /// a node that joins it is asked too.
    private func askAllNodes(
        _ request: @escaping (Int, NodeID, Nanoseconds, @escaping (Bool) -> Void) -> Void
    ) {
        let timeout = Nanoseconds(4 * electionTimeout)
        var asked = [Set<NodeID>](repeating: [], count: plan.groupNames.count)
        var waiting: [(group: String, node: NodeID)] = []
        // Each round but the last asks another node, so the rounds end.
        while simulation.violations.isEmpty {
            let before = asked
            for (group, name) in plan.groupNames.enumerated() {
                for node in simulation.holders(of: name) where asked[group].insert(node).inserted {
                    waiting.append((name, node))
                    let holder = { [simulation] in simulation.holders(of: name).first { $0 == node }
                    }
                    tryRequest(request, group, through: holder, timeout, left: 20) {
                        waiting.removeAll { $0 == (name, node) }
                    }
                }
            }
            guard asked != before else { return }
            _ = simulation.run(atMost: .seconds(300)) { waiting.isEmpty }
            if let (group, node) = waiting.first {
                require(false, "no answer from \(group) through node \(node)")
            }
        }
    }

    /// Retries a request until it succeeds, at most `left` times.
    ///
    /// - `holder`: the node for the next attempt, or nil if no answer is owed any more.
    private func tryRequest(
        _ request: @escaping (Int, NodeID, Nanoseconds, @escaping (Bool) -> Void) -> Void,
        _ group: Int, through holder: @escaping () -> NodeID?, _ timeout: Nanoseconds, left: Int,
        done: @escaping () -> Void
    ) {
        guard let node = holder() else { return done() }
        request(group, node, timeout) { [self] isDone in
            if isDone || holder() == nil {
                done()
            } else if left > 1 {
                simulation.after(.milliseconds(500)) { [self] in
                    tryRequest(request, group, through: holder, timeout, left: left - 1, done: done)
                }
            } else {
                require(false, "no answer from \(plan.groupNames[group]) through node \(node)")
            }
        }
    }

    private func require(_ condition: Bool, _ message: String) {
        guard !condition, simulation.violations.isEmpty else { return }
        simulation.report((.liveness, message))
    }
}
