import ArgumentParser
import KraftHarness

/// `kraft-bench tenants`: many keyspaces, or many groups, under automatic placement.
struct TenantsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tenants",
        abstract:
            "Creates many keyspaces, kills all nodes, opens them again, and adds a fourth node.",
        discussion:
            "Each node writes to each keyspace once. Any failed call or missing write fails the run."
    )

    /// The fourth node has its share with this part of an even one. Placement tolerates a few percent.
    private static let share: Double = 0.93
    private static let timeLimit: Duration = .seconds(1_800)

    @Option(help: "Keyspaces.") var tenants: Int = 10_000
    @Option(help: "Groups of each keyspace.") var groups: Int = 1
    @Option(help: "Keyspaces that a node opens at once.") var tasks: Int = 16
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try require("--tenants", tenants, 1...100_000)
        try require("--groups", groups, 1...10_000)
        try require("--tasks", tasks, 1...10_000)
    }

    func run() async throws { try await CommandRun.make(common, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> TenantsReport {
        var cluster = try await BenchCluster.start(in: folder, datacenter: "one", remains)
        var report = TenantsReport(machine: Machine(folder: folder))
        func cpuSeconds() async throws -> Double {
            try await cluster.marks(isStart: false).reduce(0) {
                $0 + Double($1.usage.cpuMicroseconds) / 1e6
            }
        }
        func phase(_ name: String, _ body: () async throws -> Void) async throws {
            progress(name)
            let (cpu, start) = (try await cpuSeconds(), ContinuousClock.now)
            try await body()
            report.phases.append(
                .init(
                    name: name, seconds: (.now - start) / .seconds(1),
                    cpuSeconds: try await cpuSeconds() - cpu,
                    residentBytes: try await cluster.residentBytes()))
        }
        func order(_ numbers: Range<Int>, balance: Int? = nil) -> Order {
            .tenants(
                TenantLoad(numbers: numbers, groupCount: groups, tasks: tasks, balance: balance))
        }
        let edge: Int = min(500, tenants / 2)
        for numbers in [0..<edge, edge..<tenants - edge, tenants - edge..<tenants]
        where !numbers.isEmpty {
            try await phase("create \(numbers.lowerBound + 1) to \(numbers.upperBound)") {
                _ = try await cluster.ask(order(numbers))
            }
        }
        try await Task.sleep(for: .seconds(common.seconds ?? 5))
        try await phase("idle") { try await Task.sleep(for: .seconds(common.seconds ?? 5)) }
        let check: Order = order(0..<tenants, balance: cluster.nodes.count)
        for index in cluster.nodes.indices { cluster.kill(index) }
        for index in cluster.nodes.indices {
            await cluster.stop(index)
            try await cluster.restart(index)
        }
        try await phase("open and read after a kill of all") { _ = try await cluster.ask(check) }
        try await cluster.grow(in: folder)
        let wanted: Int = max(0, Int(Double(3 * tenants * groups / 4) * TenantsCommand.share) - 1)
        try await phase("a fourth node gets \(wanted) replicas") {
            _ = try await cluster.nodes[3].ask(check)
            let deadline: ContinuousClock.Instant = .now + TenantsCommand.timeLimit
            while case .leading(let count) = try await cluster.nodes[3].ask(.replicaCount),
                count < wanted
            {
                guard .now < deadline else {
                    throw BenchFailure("the fourth node has only \(count) replicas")
                }
                try await Task.sleep(for: .milliseconds(100))
            }
        }
        try await phase("read through all four") { _ = try await cluster.ask(check) }
        return report
    }
}
