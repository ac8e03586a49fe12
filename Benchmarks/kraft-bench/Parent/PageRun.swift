/// Measures loads on the `PageStore`s of a cluster one after another, and checks the result.
struct PageRun {
    private static let warmupSeconds: Double = 0.3

    private let cluster: BenchCluster
    private let stores: [PageStore]
    /// The writes that the replicas' checksums must show.
    private var tallies: [ClientTally] = []
    private var problems: [String] = []
    private var percentUsedByOthers: Double = 0

    /// Opens the stores on all nodes. Node 1 leads all their groups.
    init(_ cluster: BenchCluster, _ stores: [PageStore]) async throws {
        (self.cluster, self.stores) = (cluster, stores)
        progress("opening the keyspaces")
        for store in stores { _ = try await cluster.ask(.openPages(store)) }
        if stores.contains(.replicated) { _ = try await cluster.nodes[0].ask(.arrangeFarNode) }
        _ = try await cluster.nodes[0].ask(.lead(groups: stores.flatMap(\.groups)))
    }

    /// Runs a load on node 1, and returns its calls per second.
    mutating func rate(of load: PageLoad, seconds: Double) async throws -> Double {
        try await measure([0: load], seconds: seconds).nodes.rate { $0.latencies.count }
    }

    /// Runs loads at the same time, each on the node at its index.
    mutating func measure(_ loads: [Int: PageLoad], seconds: Double) async throws -> Meter {
        for (index, load) in loads { _ = try await cluster.nodes[index].ask(.beginPages(load)) }
        try await Task.sleep(for: .seconds(PageRun.warmupSeconds))
        let meter: Meter = try await Meter.measure(cluster, seconds: seconds)
        percentUsedByOthers = max(percentUsedByOthers, meter.percentUsedByOthers)
        for (index, load) in loads {
            guard case .drained(let drained) = try await cluster.nodes[index].ask(.drain) else {
                throw BenchFailure("no tallies")
            }
            if load.call == .put, load.store != .cache { tallies += drained }
            let failed: UInt64 = drained.reduce(0) { $0 + $1.refusedCount + $1.unknownCount }
            if failed > 0 {
                problems.append("\(load.store.rawValue): \(failed) calls of \(load.call) failed")
            }
        }
        return meter
    }

    /// Adds the check of the result to the report.
    func finish(_ report: inout RatioReport) async throws {
        progress("checking the result")
        report.percentUsedByOthers = percentUsedByOthers
        report.check = try await ResultCheck.make(
            cluster, names: stores.map(\.rawValue), tallies: tallies)
        report.check.problems += problems
    }
}
