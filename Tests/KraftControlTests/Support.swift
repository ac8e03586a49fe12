import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

struct Tallies: RecordStateMachine {
    var records = Records<Int>()

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Int {
        records[key, default: 0] += 1
        return records[key] ?? 0
    }
    func answer(_ key: String) -> Int { records[key] ?? 0 }
}

extension SimulatedCluster {
    /// Runs a test with default settings, and without faults.
    static func runPlainly(
        nodes: Int = 3, in datacenters: [String] = ["a"], isPlaced: Bool = true,
        cutOff: [NodeID] = [], seed: UInt64 = 1,
        _ test: @escaping Test
    ) throws {
        var plan = KraftTestKit.Plan(seed: seed)
        (plan.nodes, plan.options.datacenters) = (nodes, datacenters)
        let cluster = SimulatedCluster(plan, isPlaced: isPlaced)
        if !cutOff.isEmpty { cluster.partition(cutOff) }
        let result: Result<Void, any Error>? = cluster.run { try await test(cluster) }
        try #require(result, "\(cluster.simulation.violations)").get()
    }

    func eventually(_ event: String, _ holds: () async throws -> Bool) async throws {
        let end = now + .seconds(30)
        while try await !holds() {
            guard now < end else { throw SimulationFailure("waited in vain until \(event)") }
            await sleep(for: .milliseconds(200))
        }
    }

    func voters(of group: String) -> [NodeID] {
        simulation.leader(of: group).flatMap { simulation.status(of: group, on: $0)?.voters } ?? []
    }

    func changePolicy(_ change: (inout PlacementPolicy) -> Void) async throws {
        var policy = PlacementPolicy()
        change(&policy)
        try await setPolicy(policy)
    }
}

func errorCode<Value>(_ body: () async throws -> Value) async -> KraftError.Code? {
    do { _ = try await body() } catch { return (error as? KraftError)?.code }
    return nil
}
