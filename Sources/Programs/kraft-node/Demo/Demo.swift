import Foundation
import KraftBodies
import KraftHarness
import Synchronization

/// Runs `kraft-node demo`, which shows that a cluster loses no acknowledged write when a node dies.
///
/// The demo starts real node processes on loopback and writes to them. It kills the node that leads
/// the most groups, measures the failover, and restarts the node. In a small cluster a "second act"
/// follows: a node joins, a group is split, and a node leaves. Finally the demo reads back every
/// acknowledged write, compares the replicas' digests, and prints a summary.
final class Demo: Sendable {
    let options: DemoOptions
    let screen: DemoScreen
    private let view: Mutex<DemoView>
    private let started = ContinuousClock.now

    /// If the cluster makes no progress for this long, the demo has failed.
    static let timeLimit: Duration = HangLimit.step

    init(options: DemoOptions, _ screen: DemoScreen) {
        self.options = options
        self.screen = screen
        view = Mutex(
            DemoView(
                nodes: (1...options.nodes).map { DemoView.Node(id: $0) },
                groupCount: options.groups))
    }

    /// Returns whether every acknowledged write was there and all replicas were equal.
    func run(_ remains: Remains) async throws -> Bool {
        let settings = ["--placement", options.hasSecondAct ? "automatic" : "manual"]
        return try await play(on: DemoCluster(options: options, settings: settings, remains))
    }

    // MARK: The run

    private func play(on cluster: DemoCluster) async throws -> Bool {
        screen.say("kraft demo", .bold)
        screen.say(
            "\(options.nodes) nodes, \(Words.many(options.groups, "group")), consistent hashing; "
                + "real processes on loopback, each with its own log", .dim)
        screen.say("")
        try await cluster.start(cluster.founders)
        try await waitUntilReady(cluster)
        screen.say("all nodes are up, every group has a leader", .good)
        sayPage(cluster)

        let workload = cluster.load(.init(batch: 256))
        // Each batch of a feed asks every group.
        let feed: DemoFeed? = options.groups <= 64 ? DemoFeed(cluster) : nil
        let meter = try await withThrowingTaskGroup(of: Void.self) { tasks in
            if let feed { tasks.addTask { await feed.run() } }
            tasks.addTask { await workload.write() }
            tasks.addTask { await self.watch(cluster, workload) }
            do {
                let meter = try await disturb(cluster)
                workload.stop()
                // The writers end by themselves; the watch runs until it is cancelled.
                try await tasks.next()
                tasks.cancelAll()
                return meter
            } catch {
                workload.stop()
                tasks.cancelAll()
                throw error
            }
        }
        if let feed { screen.say(try await feed.finish(), .good) }
        let isClean = try await verify(cluster, workload, meter)
        if isClean, options.keepsRunning { await keepRunning(cluster) }
        return isClean
    }

    private func waitUntilReady(_ cluster: DemoCluster) async throws {
        try await wait("every group to have a leader") {
            let views = await cluster.survey()
            self.updateLeaders(views)
            let led = views.values.joined().filter { $0.role == "leader" }.map(\.name)
            return views.count == self.options.nodes && Set(led).count == self.options.groups
        }
    }

    /// Kills a node, waits for its groups to recover, restarts it and waits until it has caught up.
    /// The steps are spread over the duration that was asked for. Then comes the second act.
    private func disturb(_ cluster: DemoCluster) async throws -> OutageMeter {
        let writing = ContinuousClock.now
        let total = Duration.seconds(options.seconds)
        setPhase("writing to all nodes")
        try await Task.sleep(until: writing + total * 0.3)

        let (victim, meter) = try await killBusiest(cluster)
        try await Task.sleep(until: writing + total * 0.6)
        try await restart(victim, in: cluster)
        setPhase("writing to all nodes again")
        try await Task.sleep(until: writing + total)
        if options.hasSecondAct { try await rearrange(cluster, without: victim) }
        return meter
    }

    private func killBusiest(_ cluster: DemoCluster) async throws -> (Int, OutageMeter) {
        let views = await cluster.survey()
        updateLeaders(views)
        let ledBy = views.mapValues { groups in
            groups.filter { $0.role == "leader" }.map(\.name)
        }
        guard let (id, led) = ledBy.max(by: { ($0.value.count, $1.key) < ($1.value.count, $0.key) })
        else { throw HarnessError(description: "no node answers") }

        let killedAt = ContinuousClock.now
        try cluster.nodes.kill9(id)
        update { view in
            view.outage = OutageMeter(groups: led, killedAt: killedAt)
            view.nodes[id - 1] = DemoView.Node(id: id, state: .killed)
        }
        screen.say("node \(id) killed with SIGKILL; it led \(Words.many(led.count, "group"))", .bad)
        setPhase("a node is down")
        try await wait("the groups of node \(id) to have a new leader", every: .zero) {
            // Poll often, but without too much load on a small machine.
            try? await Task.sleep(
                for: self.options.groups > 16 ? .milliseconds(50) : .milliseconds(15))
            let views = await cluster.survey()
            self.updateLeaders(views)
            return self.view.withLock { $0.outage?.isOver ?? true }
        }
        guard let meter = view.withLock({ $0.outage }) else {
            throw HarnessError(description: "nobody measured the outage")
        }
        sayOutages(meter)
        return (id, meter)
    }

    private func sayOutages(_ meter: OutageMeter) {
        let spans = meter.sorted.map { group, span in
            "\(group) \(span.map { Words.span($0) } ?? "still none")"
        }
        for start in stride(from: 0, to: spans.count, by: 5) {
            let part = spans[start..<min(start + 5, spans.count)].joined(separator: ", ")
            screen.say("  \(start == 0 ? "without a leader: " : "                  ")\(part)")
        }
        update { $0.outage = nil }
    }

    private func restart(_ victim: Int, in cluster: DemoCluster) async throws {
        setPhase("the node comes back")
        let from = ContinuousClock.now
        update { $0.nodes[victim - 1].state = .starting }
        try await cluster.start([victim])
        let goal = commits(await cluster.survey())
        update { $0.nodes[victim - 1].state = .catchingUp(percent: 0) }
        try await wait("node \(victim) to catch up", every: .milliseconds(50)) {
            let views = await cluster.survey()
            self.updateLeaders(views)
            let percent = Demo.percent(of: goal, appliedBy: views[victim] ?? [])
            self.update { $0.nodes[victim - 1].state = .catchingUp(percent: percent) }
            return percent == 100
        }
        update { $0.nodes[victim - 1].state = .up }
        screen.say(
            "node \(victim) started again and caught up in \(Words.span(.now - from))", .good)
    }

    /// The highest commit index that any node reports for each group.
    private func commits(_ views: [Int: [GroupInfo]]) -> [String: UInt64] {
        views.values.joined().reduce(into: [:]) { commits, group in
            commits[group.name] = max(commits[group.name] ?? 0, group.commitIndex)
        }
    }

    /// How much of the goal has been applied, over all groups. 100 only if nothing is missing.
    static func percent(of goal: [String: UInt64], appliedBy groups: [GroupInfo]) -> Int {
        var wanted: UInt64 = 0
        var reached: UInt64 = 0
        for (name, index) in goal {
            wanted += index
            reached += min(index, groups.first { $0.name == name }?.appliedIndex ?? 0)
        }
        guard reached < wanted else { return 100 }
        return min(99, Int(Double(reached) / Double(wanted) * 100))
    }

    // MARK: Watching

    /// Keeps the view up to date until it is cancelled.
    private func watch(_ cluster: DemoCluster, _ workload: WriteLoad) async {
        var secondBegan = ContinuousClock.now
        var countThen = 0
        while !Task.isCancelled {
            try? await Task.sleep(for: .milliseconds(200))
            updateLeaders(await cluster.survey())
            let tally = workload.tally.counts
            let span = ContinuousClock.now - secondBegan
            let isSecond = span >= .seconds(1)
            update { view in
                (view.acknowledged, view.refused) = (tally.acknowledged, tally.refused)
                view.open = tally.unknown
                if isSecond {
                    view.add(
                        rate: Int(Double(tally.acknowledged - countThen) / (span / .seconds(1))))
                }
            }
            if isSecond {
                (secondBegan, countThen) = (.now, tally.acknowledged)
                screen.tell(view.withLock { $0 })
            }
        }
    }

    /// Updates the view and the outage meter with the groups that each node says it leads.
    func updateLeaders(_ views: [Int: [GroupInfo]]) {
        let now = ContinuousClock.now
        update { view in
            for (id, groups) in views where view.nodes[id - 1].isRunning {
                let led = groups.filter { $0.role == "leader" }.map(\.name)
                view.nodes[id - 1].leads = led
                if view.nodes[id - 1].state == .starting { view.nodes[id - 1].state = .up }
                view.outage?.observe(led: led, at: now)
            }
        }
    }

    func update(_ change: (inout DemoView) -> Void) {
        let now = view.withLock { view in
            change(&view)
            view.elapsed = .now - started
            return view
        }
        screen.show(now)
    }

    func setPhase(_ phase: String) { update { $0.phase = phase } }

    func wait(
        _ what: String, every pause: Duration = .milliseconds(100),
        until isDone: () async -> Bool
    ) async throws {
        try await waitFor(what, within: Demo.timeLimit, every: pause, until: isDone)
    }

    // MARK: Verification

    private func verify(
        _ cluster: DemoCluster, _ workload: WriteLoad, _ meter: OutageMeter
    ) async throws -> Bool {
        setPhase("reading back every acknowledged write")
        let readback = await cluster.readBack(workload) { done, all in
            self.setPhase("reading back: \(Words.count(done)) of \(Words.count(all)) keys")
        }
        setPhase("comparing the replicas")
        let digests = await compareDigests(cluster)
        // The queue and the vector search create further groups, so they come after the comparison.
        if digests.isSettled, options.groups <= 64 { try await useServices(cluster) }
        screen.clear()
        return DemoSummary(
            written: workload.tally.counts, readback: readback, digests: digests, meter: meter,
            nodeCount: options.nodes
        ).say(on: screen)
    }

    private func compareDigests(_ cluster: DemoCluster) async -> DemoDigests {
        let deadline = ContinuousClock.now + Demo.timeLimit
        while true {
            let digests = DemoDigests(
                await cluster.survey(), nodeCount: options.nodes,
                groupCount: options.groups + (options.hasSecondAct ? 1 : 0))
            if digests.isSettled || ContinuousClock.now > deadline { return digests }
            try? await Task.sleep(for: .milliseconds(100))
        }
    }
}
