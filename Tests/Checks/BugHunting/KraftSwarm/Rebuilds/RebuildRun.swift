import KraftControl
import KraftDirectory
import KraftTestKit

extension SeedReport {
    package static func ofRebuilds(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        RebuildRun(seed: seed, log: log).run()
    }
}

/// Runs one seed of a directory that is lost, and rebuilt from a table of any age.
///
/// The directory is on the nodes 1 to 3. Node 3 goes away, and misses drawn changes of tenants and nodes. Then
/// the other two are lost, and the rest may restart, which leaves only the table of node 3, or none. The
/// directory is rebuilt under faults. In the end no acknowledged write is lost, no deleted one is back, and the
/// table lists exactly the groups that the nodes have.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class RebuildRun: @unchecked Sendable {
    private enum Change: String, CaseIterable {
        case creations, deletions, splits, merges, moves, migrations, joins, departures
    }

    /// The nodes that are never lost, and have a majority of each tenant's groups.
    private static let survivors: [NodeID] = [4, 5, 6]
    /// The node that joins and leaves.
    private static let visitor: NodeID = 7

    private let cluster: SimulatedCluster
    private var random: SeededRandom
    private let tenants: [CheckedTenant]
    /// The nodes whose program opens the tenants.
    private let hosts: [NodeID]
    private let lost: [NodeID]
    /// Whether the lost nodes are only cut off, and come back in the end.
    private let areCutOff: Bool
    /// The tenants that each process opens when it starts.
    private var eager: [CheckedTenant] = []
    private var hasVisited: Bool = false
    private var counts = Counts(
        Change.allCases.map { "missed \($0)" } + [
            "rebuildings without a table", "rebuildings beside a working directory",
            "writes under faults",
        ])

    init(seed: UInt64, log: ((String) -> Void)?) {
        var random = SeededRandom(seed: seed, stream: 5_900)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.nodes = 7
        plan.duration = min(plan.duration, .seconds(3))
        plan.options.founderCount = 6
        plan.options.datacenters = ["a"]
        plan.options.limits.pendingProposalsPerGroup = 64
        plan.options.beginsWithOldestFormat = false
        // A group of one node has no majority of clocks.
        plan.faults.removeAll { $0.fault == .wallClockJump }
        let cluster = SimulatedCluster(plan, isPlaced: true, log: log)
        let further: [NodeID] = random.pick([], [1], [3], [3])
        hosts = RebuildRun.survivors + further
        lost = further != [3] && random.chance(250) ? [1, 2, 3] : [1, 2]
        areCutOff = random.chance(200)
        tenants = ["acme", "zeta"].compactMap { GroupName($0) }.map {
            CheckedTenant($0, copies: further.isEmpty ? random.pick(1, 3) : 3, in: cluster)
        }
        self.cluster = cluster
        self.random = random
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }
    private var calls: KraftCluster { cluster.node(4).cluster }
    private var table: DirectoryTable { cluster.process(of: 4).agent.table }
    private var members: [SimulatedProcess] {
        cluster.allProcesses.filter { $0.isRunning && !lost.contains($0.id) }
    }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            var policy = PlacementPolicy()
            policy.isBalancing = false
            try await cluster.setPolicy(policy)
            cluster.withEachProcess { [unowned self] process in
                guard hosts.contains(process.id) else { return }
                for tenant in eager { Environment.spawn { await tenant.open(on: [process.id]) } }
            }
            for _ in 0..<random.number(in: 1...5) { _ = try await change() }
            await cluster.sleep(for: .milliseconds(random.pick(0, 1_000, 1_000)))
            cluster.crash(3)
            await cluster.sleep(for: .seconds(2))
            for _ in 0..<random.number(in: 1...6) {
                if let change = try await change() { counts.count("missed \(change)") }
            }
            await loseDirectory()
            try await rebuild()
            try await judge()
        }
    }

    // MARK: Changes

    /// Makes a drawn change. Returns nil if the cluster doesn't allow it.
    private func change() async throws -> Change? {
        let tenant: CheckedTenant = tenants[random.pick(0, 0, 0, 1)]
        let change: Change =
            tenant.exists
            ? random.pick(Change.allCases.dropFirst() + [.deletions, .deletions, .merges, .splits])
            : .creations
        simulation.note("the next change is one of the \(change), for \(tenant.name)")
        switch change {
        case .creations: try await create(tenant)
        case .deletions: try await tenant.delete(through: 4)
        case .joins, .departures: return try await changeMembers()
        case .splits, .merges, .moves, .migrations:
            await cluster.sleep(for: .milliseconds(300))
            guard (try? await begin(change, of: tenant)?.wait(timeout: .seconds(10))) != nil else {
                return nil
            }
            try? await tenant.write(through: 4, timeout: .seconds(2))
        }
        return change
    }

    private func create(_ tenant: CheckedTenant) async throws {
        let routing: KeyspaceRouting =
            random.chance(200)
            ? .hash(groups: 2) : .range(borders: ["h", "r"].filter { _ in random.chance(600) })
        try await tenant.create(
            routing, on: hosts.filter { !table.isRebuilt || !lost.contains($0) })
    }

    private func begin(_ change: Change, of tenant: CheckedTenant) async throws -> ClusterPlan? {
        var owners: [Claim] = table.claims(of: tenant.name).filter { !$0.part.isEmpty }
        random.shuffle(&owners)
        guard let group = owners.first?.group.string else { return nil }
        let key: String = random.pick(CheckedTenant.prefixes)
        if change == .splits { return try await calls.split(group, at: key) }
        if change == .migrations {
            let holders: [NodeID] = hosts.filter { node in
                cluster.process(of: node).groups.contains { $0.name.string == group }
            }
            let free: [NodeID] = hosts.filter { !holders.contains($0) && simulation.isRunning($0) }
            guard let source = holders.last, let target = free.first else { return nil }
            return try await calls.migrate(group, from: source, to: target)
        }
        guard let other = owners.dropFirst().first?.group.string else { return nil }
        guard change == .moves, let part = KeyPart(.key, from: Array(key.utf8)) else {
            return try await calls.merge(group, into: other)
        }
        return try await calls.move(part, from: group, to: other)
    }

    private func changeMembers() async throws -> Change? {
        let node: NodeID = RebuildRun.visitor
        guard hasVisited else {
            hasVisited = true
            simulation.admit(node)
            await cluster.wait(atMost: .seconds(30)) {
                table.node(node) == nil ? "node \(node) doesn't join" : nil
            }
            return .joins
        }
        guard simulation.isRunning(node) else { return nil }
        try await calls.leave(node, timeout: .seconds(60))
        await cluster.sleep(for: .seconds(1))
        simulation.destroy(node)
        return .departures
    }

    // MARK: The loss

    private func loseDirectory() async {
        await cluster.sleep(for: .milliseconds(random.pick(0, 500, 2_000)))
        eager = tenants.filter { _ in random.chance(600) }
        if areCutOff {
            cluster.partition(lost)
        } else {
            for node in lost { simulation.destroy(node) }
        }
        if random.chance(850) {
            for process in members { cluster.crash(process.id) }
        }
        for node in cluster.nodes { simulation.restart(node) }
        await cluster.sleep(for: .seconds(4))
    }

    private func rebuild() async throws {
        if areCutOff {
            counts.count("rebuildings beside a working directory")
            if (try? await calls.rebuildDirectory(lost: [1])) != nil {
                simulation.report((.ownership, "the directory is rebuilt while it works elsewhere"))
            }
        } else {
            // The faults would mend a partition.
            cluster.startFaults()
        }
        let end: Duration = cluster.now + Duration(cluster.plan.duration)
        await withTaskGroup(of: Void.self) { tasks in
            for tenant in tenants { tasks.addTask { [self] in await use(tenant, until: end) } }
            await cluster.sleep(for: .milliseconds(random.number(in: 0...1_000)))
            await Backoff(every: .milliseconds(300)).poll(until: Environment.now + .seconds(90)) {
                let node: any KraftClusterNode = cluster.node(random.pick(RebuildRun.survivors))
                let hadTable: Bool? = try? await node.cluster.rebuildDirectory(lost: lost)
                if hadTable == false { counts.count("rebuildings without a table") }
                return cluster.now > end + .seconds(2)
                    && members.allSatisfy(\.agent.table.isRebuilt)
            }
        }
        if areCutOff { cluster.heal() }
    }

    private func use(_ tenant: CheckedTenant, until end: Duration) async {
        while cluster.now < end, tenant.exists {
            await cluster.sleep(for: .milliseconds(random.number(in: 100...600)))
            let node: NodeID = random.pick(RebuildRun.survivors)
            if random.chance(100) { await tenant.open(on: [node]) }
            if (try? await tenant.write(through: node, timeout: .seconds(1))) != nil {
                counts.count("writes under faults")
            }
        }
    }

    // MARK: The end

    private func judge() async throws {
        eager = tenants
        let living: [NodeID] = hosts.filter { !lost.contains($0) }
        for tenant in tenants { await tenant.open(on: living) }
        await cluster.wait(atMost: .seconds(60)) { disagreement }
        for tenant in tenants {
            if !tenant.exists { try await create(tenant) }
            await tenant.open(on: living)
            for node in RebuildRun.survivors.prefix(2) {
                try await tenant.write(through: node, timeout: .seconds(30))
                try await tenant.check(through: node, timeout: .seconds(30))
            }
        }
        for node in lost {
            guard await cluster.node(4).peers().contains(where: { $0.node == node && $0.hasLeft })
            else {
                return simulation.report((.ownership, "node \(node) is lost, but not expelled"))
            }
            try await calls.leave(node, timeout: .seconds(30))
        }
    }

    /// How the table differs from what the tenants and their replicas are; nil if it doesn't.
    private var disagreement: String? {
        guard table.isRebuilt else { return "the directory isn't rebuilt" }
        if let tenant = tenants.first(where: { $0.exists != table.isReady(keyspace: $0.name) }) {
            return "the table is wrong about whether \(tenant.name) exists"
        }
        let groups: [GroupStatus] = members.flatMap(\.groups)
        for listed in table.groups where listed.keyspace != nil {
            let isServed: Bool = groups.contains {
                $0.id == listed.id && $0.role == .leader && $0.owned == listed.part
            }
            if !isServed { return "the table lists \(listed.name), which doesn't serve these keys" }
        }
        return groups.first { group in
            group.owned?.isEmpty == false && table.group(group.name) == nil
                && group.name.keyspaceInName.flatMap(table.keyspace) != nil
        }.map { "the table doesn't list \($0.name)" }
    }
}
