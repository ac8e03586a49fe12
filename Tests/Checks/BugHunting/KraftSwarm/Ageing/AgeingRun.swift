import KraftControl
import KraftDirectory
import KraftTestKit

extension SeedReport {
    /// Ages a cluster: repeats drawn life cycles until its lowered `Retention` is passed several times.
    /// Its tables and the work of a cycle must then be what they were early on.
    package static func ofAgeing(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        AgeingRun(seed: seed, log: log).run()
    }
}

/// `@unchecked Sendable`: a simulation has one thread.
private final class AgeingRun: @unchecked Sendable {
    private static let memberCount: Int = 4
    /// After these cycles the tables have their lasting size.
    private static let youngCycles: Int = 4
    private static let cycleCount: Int = 16
    /// One member is down throughout these cycles.
    private static let absence: ClosedRange<Int> = 6...10
    private static let timeout: Duration = .seconds(120)

    private let cluster: SimulatedCluster
    private let isPlaced: Bool
    private var random: SeededRandom
    private var members: [NodeID]
    private var absentee: NodeID?
    /// The nodes that were removed while they were down.
    private var unaware: [NodeID] = []
    private var written: [String] = []
    private var tenantCount: Int = 0
    private var counts = Counts([
        "tenants", "merges", "replacements", "restarts", "absences", "refused folders",
    ])

    init(seed: UInt64, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 5_900)
        var plan = KraftTestKit.Plan(seed: seed)
        plan.nodes = AgeingRun.memberCount + AgeingRun.cycleCount
        plan.options.founderCount = AgeingRun.memberCount
        plan.options.retention.givers = random.pick(1, 2, 3)
        plan.options.retention.formerNodes = random.pick(1, 2)
        plan.options.retention.tombstones = random.pick(2, 4)
        // A parent keeps the tombstones of its children until its next snapshot.
        plan.options.snapshots.entryLimit = 16
        isPlaced = seed % 3 != 0
        plan.options.founding = random.chance(500) ? Founding(members: [1, 2, 3, 4]) : .unknown
        cluster = SimulatedCluster(plan, isPlaced: isPlaced, log: log)
        members = Array(cluster.nodes.prefix(AgeingRun.memberCount))
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }
    private var present: [NodeID] { members.filter { $0 != absentee } }
    private var anyone: SimulatedProcess { cluster.process(of: random.pick(present)) }

    func run() -> SeedReport {
        cluster.run(counting: counts, timeLimit: .seconds(3_600)) { [self] in
            try await openEvents(on: members)
            for number in 0..<AgeingRun.youngCycles { try await live(through: number) }
            let young: (sizes: TableSizes, work: UInt64) = try await measure()
            for number in AgeingRun.youngCycles..<AgeingRun.cycleCount {
                try await live(through: number)
            }
            let old: (sizes: TableSizes, work: UInt64) = try await measure()
            try await checkMembers()
            for growth in old.sizes.growth(since: young.sizes) { fail("it has grown: \(growth)") }
            if old.work > 2 * young.work {
                fail("a cycle sends \(old.work) bytes, and sent \(young.work) at first")
            }
            try await checkEvents()
        }
    }

    private func fail(_ problem: String) { simulation.report((.liveness, "age: " + problem)) }

    // MARK: Life cycles

    private func live(through cycle: Int) async throws {
        simulation.note("cycle \(cycle) on the nodes \(members)")
        if cycle == AgeingRun.absence.lowerBound {
            absentee = random.pick(members)
            simulation.crash(absentee ?? .none)
            counts.count("absences")
        }
        try await work(tenants: random.number(in: 1...3))
        try await replaceNode(by: cluster.nodes[AgeingRun.memberCount + cycle])
        if let node = absentee, cycle == AgeingRun.absence.upperBound {
            absentee = nil
            try await start(node)
        } else if absentee == nil, random.chance(400) {
            let node: NodeID = random.pick(members)
            simulation.crash(node)
            try await start(node)
            counts.count("restarts")
        }
    }

    private func work(tenants: Int) async throws {
        for _ in 0..<tenants { try await liveAsTenant() }
        if isPlaced { try await splitAndMerge() }
    }

    private func liveAsTenant() async throws {
        tenantCount += 1
        // Names come back, some before and some after their tombstones have gone.
        if isPlaced, random.chance(300) { tenantCount = random.number(in: 1...tenantCount) }
        let (name, voters): (String, [NodeID]) = ("tenant-\(tenantCount)", Array(present.prefix(3)))
        let hosts: [NodeID] = isPlaced ? present : voters
        let opened = await hosts.mapAtOnce { [cluster] id -> Keyspace<Marks>? in
            try? await cluster.node(id).keyspace(name, .range(borders: ["m"]), voters: voters) {
                Marks()
            }
        }
        guard case let tenant?? = random.element(opened) else {
            return fail("\(name) isn't opened")
        }
        if try await tenant.read("a", timeout: AgeingRun.timeout) { fail("\(name) isn't empty") }
        _ = try await tenant.propose("a", timeout: AgeingRun.timeout)
        let session = try await tenant.openSession(timeout: AgeingRun.timeout)
        _ = try await session.transaction(["b", "z"], number: 1, timeout: AgeingRun.timeout)
        if isPlaced {
            try await anyone.deleteKeyspace(name, timeout: AgeingRun.timeout).wait(
                timeout: AgeingRun.timeout)
        } else {
            for id in hosts { try await cluster.node(id).discardKeyspace(name) }
        }
        counts.count("tenants")
    }

    /// Splits the newest keys off, and merges their group back into the first one.
    private func splitAndMerge() async throws {
        let border: String = "t\(10_000 + written.count)"
        guard let first = eventGroups.first else { return fail("the events have no group") }
        try await pursue(groupCount: 2) { try await $0.split(first, at: border) }
        _ = try await events(on: anyone.id).propose(border + "/", timeout: AgeingRun.timeout)
        written.append(border + "/")
        guard let child = eventGroups.first(where: { $0 != first }) else { return }
        try await pursue(groupCount: 1) { try await $0.merge(child, into: first) }
        counts.count("merges")
    }

    /// Begins a plan until the events have so many groups. It may fail while a replica moves.
    private func pursue(groupCount: Int, _ begin: (KraftCluster) async throws -> ClusterPlan)
        async throws
    {
        let end: Duration = cluster.now + AgeingRun.timeout
        while eventGroups.count != groupCount {
            do { try await begin(anyone.cluster).wait(timeout: AgeingRun.timeout) } catch {
                guard cluster.now < end else { throw error }
            }
            await cluster.sleep(for: .milliseconds(200))
        }
    }

    /// Repeats the call while its outcome is unknown.
    private func remove(_ node: NodeID) async throws {
        let end: Duration = cluster.now + AgeingRun.timeout
        while true {
            do throws(KraftError) {
                try await anyone.cluster.leave(node, timeout: AgeingRun.timeout)
                return
            } catch {
                guard error.code == .outcomeUnknown, cluster.now < end else { throw error }
            }
        }
    }

    private func replaceNode(by newcomer: NodeID) async throws {
        simulation.options.seeds = members
        simulation.admit(newcomer)
        members.append(newcomer)
        try await start(newcomer)
        let leaver: NodeID = random.pick(present.filter { $0 != newcomer })
        members.removeAll { $0 == leaver }
        let isUnaware: Bool = absentee == nil && random.chance(300)
        if isUnaware {
            simulation.crash(leaver)
            unaware.append(leaver)
        }
        try await remove(leaver)
        await cluster.sleep(for: .milliseconds(500))
        if !isUnaware { simulation.destroy(leaver) }
        counts.count("replacements")
    }

    private func start(_ node: NodeID) async throws {
        // All the nodes that it knows may have left.
        simulation.options.seeds = members
        simulation.restart(node)
        await cluster.wait(atMost: AgeingRun.timeout) {
            Set(connectedPeers(of: node)).isSuperset(of: present.filter { $0 != node })
                ? nil : "node \(node) doesn't find the members"
        }
        try await openEvents(on: [node])
    }

    private func connectedPeers(of node: NodeID) -> [NodeID] {
        simulation.peers(of: node).filter(\.isConnected).map(\.node)
    }

    // MARK: The keyspace that lasts

    private var eventGroups: [String] {
        cluster.placement.newest.claims(of: PlanRun.name("events")).map(\.group.string)
    }

    private func events(on node: NodeID) async throws -> Keyspace<Marks> {
        try await cluster.node(node).keyspace("events", .range(borders: [])) { Marks() }
    }

    private func openEvents(on nodes: [NodeID]) async throws {
        guard isPlaced else { return }
        let isOpen: [Bool] = await nodes.mapAtOnce { (try? await self.events(on: $0)) != nil }
        if isOpen.contains(false) { fail("the events aren't opened on \(nodes)") }
    }

    // MARK: Judging

    /// The bytes that a plain cycle sends, and the tables once the cluster has come to rest.
    private func measure() async throws -> (sizes: TableSizes, work: UInt64) {
        await cluster.sleep(for: .seconds(15))
        let before: UInt64 = await bytesSent()
        try await work(tenants: 2)
        let work: UInt64 = await bytesSent() - before
        await cluster.sleep(for: .seconds(15))
        return (TableSizes(of: members.map(cluster.process(of:))), work)
    }

    private func bytesSent() async -> UInt64 {
        var total: UInt64 = 0
        for id in members { total += await cluster.node(id).status().metrics.bytesSent }
        return total
    }

    /// All members agree on who is a member, also after the old folders have tried to come back.
    private func checkMembers() async throws {
        for node in unaware { simulation.restart(node) }
        await cluster.sleep(for: .seconds(20))
        for id in members {
            let listed: [NodeID] = simulation.peers(of: id).filter { !$0.hasLeft }.map(\.node)
            guard (listed + [id]).sorted() != members.sorted() else { continue }
            fail("node \(id) takes \(listed) for the other members of \(members)")
        }
        counts.count("refused folders", unaware.count)
    }

    private func checkEvents() async throws {
        for key in written
        where try await !events(on: anyone.id).read(key, timeout: AgeingRun.timeout) {
            simulation.report((.acknowledgement, "\(key) is lost"))
        }
    }
}
