import KraftControl
import KraftDirectory
import KraftTestKit

extension SeedReport {
    /// A drawn cluster of whole nodes loses a datacenter just after a keyspace was created.
    package static func ofZones(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        let shape = ClusterShape(seed: seed)
        var plan = KraftTestKit.Plan(seed: seed)
        (plan.nodes, plan.options.datacenters) = (shape.datacenters.count, shape.datacenters)
        plan.options.fit(nodeCount: plan.nodes)
        let cluster = SimulatedCluster(plan, log: log)
        log?(shape.description)
        return cluster.run(counting: Counts()) { try await cluster.loseZone(of: shape) }
    }
}

/// A set of keys. Each command adds one.
struct Marks: RecordStateMachine {
    var records = Records<Bool>()

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Bool {
        records[key] = true
        return true
    }
    func answer(_ key: String) -> Bool { records[key] == true }
}

extension SimulatedCluster {
    fileprivate func loseZone(of shape: ClusterShape) async throws {
        var policy = PlacementPolicy()
        (policy.replaceAfter, policy.migrationsAtOnce) = (.seconds(10), 64)
        try await setPolicy(policy)
        let marks: SimulatedKeyspace<Marks> = try await keyspace(
            "marks", .hash(groups: shape.groupCount),
            settings: KeyspaceSettings(copies: shape.copies)
        ) { Marks() }
        for group in ledGroups
        where !group.name.isInternal
            && shape.needlessMajority(of: group.voters, usable: nodes) != nil
        {
            throw SimulationFailure(Violation.placement + "\(group.name) begins on \(group.voters)")
        }
        let keys: [String] = (0..<40).map { "key-\($0)" }
        for key in keys { _ = try await marks.onAnyNode.propose(key) }
        await wait(atMost: .seconds(30)) {
            ledGroups.first { $0.change != nil }.map { "\($0.name) keeps changing" }
        }
        let zone: [NodeID] = zip(nodes, shape.datacenters).filter { $1 == shape.datacenters.last }
            .map(\.0)
        let isSurvivable: Bool =
            nodes.count - zone.count >= shape.copies
            && ledGroups.allSatisfy { 2 * $0.voters.count(where: zone.contains) < $0.voters.count }
        let lost: [NodeID] = isSurvivable ? zone : [zone[0]]
        for node in lost { crash(node) }
        for key in keys where try await !marks.onAnyNode.read(key) {
            throw SimulationFailure("\(key) is lost")
        }
        await wait(atMost: .seconds(120)) {
            let repaired: Int = ledGroups.count {
                $0.voters.count == shape.copies && !$0.voters.contains(where: lost.contains)
            }
            return repaired > shape.groupCount
                ? nil : Violation.placement + "only \(repaired) groups are repaired"
        }
    }

    private var ledGroups: [GroupStatus] {
        allProcesses.filter(\.isRunning).flatMap { $0.groups.filter { $0.role == .leader } }
    }
}
