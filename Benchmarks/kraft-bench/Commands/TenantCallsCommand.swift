import ArgumentParser
import KraftHarness

/// `kraft-bench tenant-calls`: whether a call costs more beside more tenants.
struct TenantCallsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tenant-calls",
        abstract: "Measures the CPU time of calls beside many tenants, and beside few.",
        discussion: """
            Each tenant has a keyspace of one group, whose state machine has a migration. A call's figure is \
            the CPU time of all three nodes. For the roll-out, two nodes restart with a second migration.
            """)

    @Option(help: "Tenants of the small cluster.") var few: Int = 1_000
    @Option(help: "Tenants of the large cluster.") var many: Int = 10_000
    @Option(help: "Calls in a run, each on another tenant.") var calls: Int = 10
    @Option(help: "How often it is measured; medians are printed, with the extremes.")
    var runs: Int = 5
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try require("--calls", calls, 1...1_000)
        try require("--runs", runs, 1...100)
        try require("--few", few, calls * runs...100_000)
        try require("--many", many, few...100_000)
    }

    func run() async throws { try await CommandRun.make(common, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> RatioReport {
        var sites: [TenantCallsRun.Site] = []
        for (path, count) in [("\(folder)/few", few), ("\(folder)/many", many)] {
            let cluster = try await BenchCluster.start(in: path, datacenter: "one", remains)
            sites.append(TenantCallsRun.Site(cluster: cluster, tenants: count, folder: path))
        }
        var run = TenantCallsRun(
            sites: sites, calls: calls, runs: runs, seconds: common.seconds ?? 2)
        try await run.measure()
        return RatioReport(
            title: "tenant-calls", cases: [few, many].map { "\($0) tenants" }, rows: run.rows,
            machine: Machine(folder: folder))
    }
}
