import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

extension SeedReport {
    /// Placement in a drawn cluster, through drawn episodes.
    package static func ofClusters(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        ClusterRun(ClusterShape(seed: seed), seed: seed, log: log).report { try $0.runEpisodes() }
    }

    /// A day of 30 nodes in three datacenters, under load that shifts every few seconds.
    package static func ofDay(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        let shape = ClusterShape(
            datacenters: (0..<30).map { ["a", "b", "c"][$0 / 10] }, groupCount: 300, copies: 3)
        return ClusterRun(shape, seed: seed, log: log).report { run in
            run.shiftLoad()
            run.pass(3_600)
            try run.expectStillness(for: 23 * 3_600)
        }
    }
}

/// Founds and grows a `ModelledCluster`, and checks I21 whenever it has come to rest.
final class ClusterRun {
    let shape: ClusterShape
    let cluster: ModelledCluster
    var random: SeededRandom
    var policy = PlacementPolicy()
    var counts = Counts()
    /// Each burst lasts so many seconds, and keeps so many groups busy. Nil while the load stays.
    var bursts: (seconds: Int, groupCount: Int)?

    init(_ shape: ClusterShape, seed: UInt64, log: ((String) -> Void)?) {
        (self.shape, cluster) = (shape, ModelledCluster(seed: seed, log: log))
        random = SeededRandom(seed: seed, stream: 8_902)
        policy.replaceAfter = .seconds(random.pick(20, 40))
        policy.migrationsAtOnce = max(2, shape.groupCount / shape.datacenters.count / 2)
    }

    func report(_ body: (ClusterRun) throws -> Void) -> SeedReport {
        var violations: [Violation] = []
        cluster.note(shape.description)
        do {
            try found()
            try body(self)
        } catch {
            violations = [
                Violation(
                    invariant: .liveness, message: Violation.placement + "\(error)",
                    time: UInt64(cluster.seconds) * 1_000_000_000)
            ]
        }
        var trace = TraceHash()
        for (second, order) in cluster.orders {
            trace.mix(TraceHash.of(Array("\(second) \(order)".utf8)))
        }
        counts.count("reports that are lost or late", cluster.faultCount)
        counts.count("clusters of 30 nodes or more", shape.datacenters.count >= 30 ? 1 : 0)
        return SeedReport(
            violations: violations, traceHash: trace.value, counts: counts,
            simulated: .seconds(UInt64(cluster.seconds)))
    }

    func require(_ holds: Bool, _ failure: @autoclosure () -> String) throws {
        guard holds else { throw SimulationFailure(failure()) }
    }

    /// The first key of one of a keyspace's first groups.
    static func border(_ number: Int) -> String { number == 0 ? "" : String(10_000 + number) }

    // MARK: Time

    func pass(_ seconds: Int) {
        for _ in 0..<seconds {
            if let bursts, cluster.seconds.isMultiple(of: bursts.seconds) {
                let groups: [ModelledGroup] = cluster.dataGroups
                for group in groups { group.load = (0, 0) }
                for _ in 0..<bursts.groupCount {
                    random.pick(groups).load = random.pick((900, 0), (0, 900))
                }
            }
            cluster.tick()
        }
    }

    /// Returns whether the condition holds in time.
    func pass(atMost seconds: Int, until holds: () -> Bool) -> Bool {
        for _ in 0..<seconds where !holds() { pass(1) }
        return holds()
    }

    // MARK: Founding

    private func found() throws {
        let total: Int = shape.datacenters.count
        let firstCount: Int =
            random.chance(500) ? total : random.number(in: max(shape.copies, total / 2)...total)
        for datacenter in shape.datacenters[..<firstCount] {
            cluster.addNode(in: datacenter, capacity: nil)
        }
        cluster.propose(.setPolicy(policy))
        pass(4)
        let smallCount: Int = min(shape.groupCount - 3, random.pick(0, 4, 16))
        try create("main", groupCount: shape.groupCount - smallCount)
        for number in 0..<smallCount { try create("small\(number)", groupCount: 1) }
        try require(
            pass(atMost: 10) { cluster.directory.table.groupCount > shape.groupCount },
            "the keyspaces aren't founded")
        try checkSpread(
            cluster.directory.table.groups.filter { !$0.founders.isEmpty }.map {
                ($0.name, $0.founders)
            }, "begins")
        for datacenter in shape.datacenters[firstCount...] {
            let isSmall: Bool =
                random.chance(300) && cluster.nodes.contains { $0.datacenter == datacenter }
            cluster.addNode(in: datacenter, capacity: isSmall ? 3 + shape.groupCount / total : nil)
        }
        try settle()
    }

    private func create(_ name: String, groupCount: Int) throws {
        let ranges: [KeyRange] = try (0..<groupCount).map {
            KeyRange(
                ClusterRun.border($0), to: $0 + 1 < groupCount ? ClusterRun.border($0 + 1) : nil,
                group: try GroupName(checking: "\(name).\($0 + 1)"))
        }
        let keyspace = try NewKeyspace(
            GroupName(checking: name), first: .range(ranges),
            settings: KeyspaceSettings(copies: shape.copies))
        cluster.propose(.begin(.createKeyspace(keyspace)))
    }

    // MARK: Rest

    /// The living nodes with room for any number of replicas.
    var roomyNodes: [ModelledCluster.Node] {
        cluster.nodes.filter { $0.isUp && $0.capacity == nil }
    }

    /// Waits until nothing has been ordered for a while, and checks where the replicas are.
    func settle() throws {
        let start: Int = cluster.seconds
        let isQuiet: Bool = pass(atMost: 900) {
            cluster.seconds - max(start, cluster.orders.last?.second ?? 0) > 12
                && !cluster.directory.plans.contains(where: \.isRunning)
        }
        try require(isQuiet, "the orders don't end: \(cluster.orders.suffix(2))")
        try require(
            cluster.misreported == nil, "the reports are wrong about \(cluster.misreported ?? "")")
        for group in cluster.groups {
            try require(
                group.voters.count == shape.copies,
                "\(group.name) has the voters \(group.voters), and needs \(shape.copies)")
        }
        try checkSpread(cluster.groups.map { ($0.name, $0.voters) }, "stays")
    }

    private func checkSpread(_ groups: [(name: GroupName, voters: [NodeID])], _ verb: String) throws
    {
        var held: [NodeID: Int] = [:]
        let roomy: [ModelledCluster.Node] = roomyNodes
        for (name, voters) in groups {
            let crowded: String? = shape.needlessMajority(of: voters, usable: roomy.map(\.id))
            try require(
                crowded == nil, "\(name) \(verb) with a majority in one datacenter: \(voters)")
            for voter in voters { held[voter, default: 0] += 1 }
        }
        // A move must leave the source heavier than the target, by more than the tolerance.
        let slack: Int =
            2 + groups.count * shape.copies * policy.tolerancePercent / 100 / roomy.count
        for datacenter in Set(shape.datacenters).sorted() {
            let numbers: [Int] = roomy.filter { $0.datacenter == datacenter }.map {
                held[$0.id] ?? 0
            }
            try require(
                (numbers.max() ?? 0) - (numbers.min() ?? 0) <= slack,
                "datacenter \(datacenter) \(verb) uneven: \(numbers)")
        }
    }
}
