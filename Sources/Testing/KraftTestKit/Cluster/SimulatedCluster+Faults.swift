import KraftCalls

extension SimulatedCluster {
    /// How long the nodes may take to become ready after the faults.
    private static let recoveryLimit = Duration.seconds(120)

    /// Runs `body` while the seed's faults happen: crashes, cut links, slow disks and the rest. They go on for a few
    /// simulated seconds at most. Then repairs everything, and waits until all nodes are ready.
    public func withFaults<Value>(_ body: () async throws -> Value) async rethrows -> Value {
        startFaults()
        let value = try await body()
        await endFaults()
        return value
    }

    /// Cuts a node's power. Its calls end, with `outcomeUnknown` if they may have taken effect.
    public func crash(_ node: NodeID) { simulation.crash(node) }

    /// Starts a node that isn't running. It recovers from its disk and opens the keyspaces.
    public func restart(_ node: NodeID) { simulation.restart(node) }

    /// Cuts all links between these nodes and the others.
    public func partition(_ some: [NodeID]) { simulation.partition(some) }

    /// Heals all links.
    public func heal() { simulation.heal() }

    /// Whether `/readyz` would say that a node is ready.
    public func isReady(_ node: NodeID) -> Bool { process(of: node).reasonNotReady() == nil }

    package func startFaults() {
        precondition(injector == nil, "faults are being injected already")
        var plan = plan
        plan.groups = simulation.groupNames.count
        plan.faults.removeAll { $0.time >= plan.duration.rawValue }
        let injector = FaultInjector(simulation, plan)
        self.injector = injector
        (simulation.options, simulation.bootCrashPermille) = (plan.options, plan.bootCrashPermille)
        client.lossPermille = plan.faults.isEmpty ? 0 : 50
        conductors?.killLeaders(atMost: plan.faults.isEmpty ? 0 : 8)
        injector.start()
        keepAlive(during: injector)
        simulation.after(plan.duration) { [self] in
            if self.injector === injector { stopFaults() }
        }
    }

    /// Restarts nodes that were killed, or that have fenced themselves because their disks failed.
    private func keepAlive(during injector: FaultInjector<AnyMachine>) {
        simulation.after(.milliseconds(700)) { [self] in
            guard self.injector === injector else { return }
            for node in nodes { simulation.restart(node) }
            keepAlive(during: injector)
        }
    }

    private func stopFaults() {
        guard let injector = injector.take() else { return }
        simulation.note("the faults end")
        client.lossPermille = 0
        conductors?.killLeaders(atMost: 0)
        injector.endFaults()
        // Groups can be started only when they are open.
        simulation.after(.seconds(1), injector.startGroups)
    }

    /// Reports a violation unless all nodes become ready.
    package func endFaults() async {
        stopFaults()
        await sleep(for: .milliseconds(1_001))
        await wait(atMost: SimulatedCluster.recoveryLimit) {
            // A write that had failed before the end may still fence its node.
            for node in nodes { simulation.restart(node) }
            return nodes.lazy.compactMap { [self] node in
                process(of: node).reasonNotReady().map { "node \(node) isn't ready: \($0)" }
            }.first
        }
    }

    /// Waits until `problem` returns nil. Reports a violation of liveness if that takes too long.
    package func wait(atMost limit: Duration, for problem: () -> String?) async {
        let end = now + limit
        while let problem = problem() {
            if now >= end || Task.isCancelled { return simulation.report((.liveness, problem)) }
            await sleep(for: .milliseconds(50))
        }
    }
}
