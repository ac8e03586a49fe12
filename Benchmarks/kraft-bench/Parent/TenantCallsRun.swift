import KraftHTTPClient
import KraftHarness

/// Measures the calls of `kraft-bench tenant-calls` on one cluster, and ends it.
struct TenantCallsRun {
    /// How long the nodes get to finish what the step before has caused.
    private static let settlingTime: Duration = .seconds(8)
    private static let (constant, linear): (String, String) = ("≤ 2", "≤ 12")

    var cluster: BenchCluster
    let tenants: Int
    let calls: Int
    let runs: Int
    let seconds: Double
    let folder: String
    /// The values are in `first`.
    var rows: [RatioReport.Row] = []

    mutating func measure() async throws -> [RatioReport.Row] {
        progress("creating \(tenants) tenants")
        _ = try await cluster.ask(order(.write, 0..<tenants, tasks: 32))
        try await Task.sleep(for: TenantCallsRun.settlingTime)
        try await measureIdle("an idle second of a node", target: "")
        try await measureRoutes()
        try await measureCalls()
        try await measureRollOut()
        for index in cluster.nodes.indices { await cluster.stop(index) }
        return rows
    }

    private mutating func measureRoutes() async throws {
        let ports: [UInt16] = FreePorts.find(cluster.nodes.count)
        _ = try await cluster.ask { .serve(http: "127.0.0.1:\(ports[$0])") }
        func get(_ path: String) async throws {
            let answer: HTTPClientAnswer = try await HTTPClient.shared.send(
                HTTPClientRequest(.get, "http://127.0.0.1:\(ports[0])\(path)"),
                timeout: .seconds(60))
            guard answer.status == 200 else { throw BenchFailure("\(path): \(answer.text)") }
        }
        try await get("/readyz")
        let routes: [(name: String, target: String, path: (String) -> String)] = [
            ("GET /readyz", TenantCallsRun.constant, { _ in "/readyz" }),
            ("GET a group", TenantCallsRun.constant, { "/v1/groups/\($0).1" }),
            // The answer has the names of all keyspaces.
            ("GET a sharding", TenantCallsRun.linear, { "/v1/cluster/sharding?keyspace=\($0)" }),
        ]
        for route in routes {
            try await add(route.name, target: route.target, count: calls) { numbers in
                for number in numbers { try await get(route.path(TenantCalls.name(number))) }
            }
        }
    }

    private mutating func measureCalls() async throws {
        let steps: [(name: String, call: TenantCalls.Call)] = [
            ("keyspace, again", .open), ("propose", .write), ("read", .read),
            ("setSettings", .setSettings), ("explain(group:)", .explainGroup),
            ("explain(key:in:)", .explainKey), ("schemaPlan", .schemaPlan), ("backup", .backup),
            ("isolate", .isolate),
        ]
        for step in steps { try await add(step.name, step.call) }
        try await add("keyspace, on all nodes", count: calls, after: tenants) { [self] in
            _ = try await cluster.ask(order(.open, $0))
        }
        try await add("restore", .restore(from: 0), after: tenants)
        try await add("deleteKeyspace", .delete, after: tenants)
        try await Task.sleep(for: TenantCallsRun.settlingTime)
        try await add("plans", target: TenantCallsRun.linear, count: 1) { [self] in
            _ = try await cluster.nodes[0].ask(order(.plans, $0))
        }
    }

    private mutating func measureRollOut() async throws {
        let last: Int = cluster.nodes.count - 1
        for index in 0..<last { try await upgrade(index) }
        try await Task.sleep(for: TenantCallsRun.settlingTime * 2)
        try await measureIdle("an idle second of a node in a roll-out", target: "≤ 3")
        let start: ContinuousClock.Instant = .now
        try await upgrade(last)
        _ = try await cluster.nodes[0].ask(order(.awaitMigration, 0..<tenants, isUpgraded: true))
        rows.append(
            .init(
                name: "time from the last restart until all have migrated", unit: .microseconds,
                first: [(.now - start) / .microseconds(1)]))
        _ = try await cluster.nodes[0].ask(order(.read, 0..<tenants, tasks: 32, isUpgraded: true))
    }

    private mutating func upgrade(_ index: Int) async throws {
        progress("restarting node \(index + 1)")
        await cluster.stop(index)
        try await cluster.restart(index)
        _ = try await cluster.nodes[index].ask(
            order(.open, 0..<tenants, tasks: 32, isUpgraded: true))
    }

    private func order(
        _ call: TenantCalls.Call, _ numbers: Range<Int>, tasks: Int = 1, isUpgraded: Bool = false
    ) -> Order {
        .tenantCalls(
            TenantCalls(
                call: call, numbers: numbers, folder: folder, tasks: tasks, isUpgraded: isUpgraded))
    }

    // MARK: Rows

    private mutating func add(_ name: String, _ call: TenantCalls.Call, after offset: Int = 0)
        async throws
    {
        try await add(name, count: calls, after: offset) { [self] in
            _ = try await cluster.nodes[0].ask(order(call, $0))
        }
    }

    /// Adds the CPU time of one call. `body` makes a call for each of `count` tenants.
    private mutating func add(
        _ name: String, target: String = constant, count: Int, after offset: Int = 0,
        _ body: (Range<Int>) async throws -> Void
    ) async throws {
        progress(name)
        var row = RatioReport.Row(name: name, unit: .microseconds, target: target)
        for run in 0..<runs {
            let (before, start) = (try await cpuMicroseconds(), offset + run * count)
            try await body(start..<start + count)
            row.first.append((try await cpuMicroseconds() - before) / Double(count))
        }
        rows.append(row)
    }

    private mutating func measureIdle(_ name: String, target: String) async throws {
        try await add(name, target: target, count: cluster.nodes.count) { [seconds] _ in
            try await Task.sleep(for: .seconds(seconds))
        }
        rows[rows.count - 1].first = rows[rows.count - 1].first.map { $0 / seconds }
    }

    private func cpuMicroseconds() async throws -> Double {
        try await cluster.ask(.usage).reduce(0) { sum, answer in
            guard case .usage(let usage) = answer else { throw BenchFailure("no usage") }
            return sum + Double(usage.cpuMicroseconds)
        }
    }
}
