import KraftHTTPClient
import KraftHarness

/// Measures the calls of `kraft-bench tenant-calls`. The two clusters take turns, so that other load on the
/// machine affects both alike.
struct TenantCallsRun {
    /// A cluster with its tenants.
    struct Site {
        var cluster: BenchCluster
        let tenants: Int
        let folder: String
        /// Of the first node.
        var url: String = ""

        func order(_ call: TenantCalls.Call, _ numbers: Range<Int>, tasks: Int = 1) -> Order {
            .tenantCalls(TenantCalls(call: call, numbers: numbers, folder: folder, tasks: tasks))
        }

        /// The tenants in parts, so that a node answers each order within its time limit.
        var batches: [Range<Int>] {
            stride(from: 0, to: tenants, by: 500).map { $0..<min(tenants, $0 + 500) }
        }

        /// Has a node make a call of the second release on all tenants.
        func callUpgraded(
            _ call: TenantCalls.Call, on index: Int, tasks: Int = TenantCallsRun.bulkTasks
        ) async throws {
            for numbers in batches {
                let calls = TenantCalls(
                    call: call, numbers: numbers, folder: folder, tasks: tasks, isUpgraded: true)
                _ = try await cluster.nodes[index].ask(.tenantCalls(calls))
            }
        }

        func get(_ path: String) async throws {
            let answer: HTTPClientAnswer = try await HTTPClient.shared.send(
                HTTPClientRequest(.get, url + path), timeout: .seconds(60))
            guard answer.status == 200 else { throw BenchFailure("\(path): \(answer.text)") }
        }

        mutating func createTenants() async throws {
            for numbers in batches {
                progress("creating tenant \(numbers.lowerBound + 1) of \(tenants)")
                _ = try await cluster.ask(order(.open, numbers, tasks: TenantCallsRun.bulkTasks))
                _ = try await cluster.nodes[0].ask(
                    order(.write, numbers, tasks: TenantCallsRun.bulkTasks))
            }
            let ports: [UInt16] = FreePorts.find(cluster.nodes.count)
            _ = try await cluster.ask { .serve(http: "127.0.0.1:\(ports[$0])") }
            url = "http://127.0.0.1:\(ports[0])"
        }

        mutating func upgrade(_ index: Int) async throws {
            progress("restarting node \(index + 1) with \(tenants) tenants")
            await cluster.stop(index)
            try await cluster.restart(index)
            try await callUpgraded(.open, on: index)
        }

        func cpuMicroseconds() async throws -> Double {
            try await cluster.ask(.usage).reduce(0) { sum, answer in
                guard case .usage(let usage) = answer else { throw BenchFailure("no usage") }
                return sum + Double(usage.cpuMicroseconds)
            }
        }
    }

    /// How long the nodes get to finish what the step before has caused.
    private static let settlingTime: Duration = .seconds(10)
    private static let bulkTasks: Int = 64
    private static let (constant, linear): (String, String) = ("≤ 2", "≤ 12")

    /// The one with few tenants, and the one with many.
    var sites: [Site]
    let calls: Int
    let runs: Int
    let seconds: Double
    var rows: [RatioReport.Row] = []

    mutating func measure() async throws {
        for index in sites.indices { try await sites[index].createTenants() }
        try await Task.sleep(for: TenantCallsRun.settlingTime)
        try await measureIdle("an idle second of a node", target: "")
        try await measureRoutes()
        try await measureCalls()
        try await measureRollOut()
    }

    private mutating func measureRoutes() async throws {
        for site in sites { try await site.get("/readyz") }
        let routes: [(name: String, target: String, path: (String) -> String)] = [
            ("GET /readyz", TenantCallsRun.constant, { _ in "/readyz" }),
            ("GET a group", TenantCallsRun.constant, { "/v1/groups/\($0).1" }),
            // The answer has the names of all keyspaces.
            ("GET a sharding", TenantCallsRun.linear, { "/v1/cluster/sharding?keyspace=\($0)" }),
        ]
        for route in routes {
            try await add(route.name, target: route.target, count: calls) { site, numbers in
                for number in numbers { try await site.get(route.path(TenantCalls.name(number))) }
            }
        }
    }

    private mutating func measureCalls() async throws {
        let steps: [(name: String, call: TenantCalls.Call)] = [
            ("keyspace, if it is open", .open), ("keyspace and propose", .write),
            ("keyspace and read", .read), ("setSettings", .setSettings),
            ("explain(group:)", .explainGroup), ("explain(key:in:)", .explainKey),
            ("the status of a schemaPlan", .schemaPlan), ("keyspace and backup", .backup),
            ("isolate", .isolate),
        ]
        for step in steps { try await add(step.name, step.call) }
        try await add("keyspace, created by all nodes", count: calls, isFurther: true) {
            _ = try await $0.cluster.ask($0.order(.open, $1))
        }
        try await add("keyspace and restore", .restore(from: 0), isFurther: true)
        try await add("deleteKeyspace", .delete, isFurther: true)
        try await Task.sleep(for: TenantCallsRun.settlingTime)
        try await add("plans", target: TenantCallsRun.linear, count: 1) {
            _ = try await $0.cluster.nodes[0].ask($0.order(.plans, $1))
        }
    }

    private mutating func measureRollOut() async throws {
        for index in sites.indices {
            for node in 0..<2 { try await sites[index].upgrade(node) }
        }
        try await Task.sleep(for: TenantCallsRun.settlingTime * 2)
        try await measureIdle("an idle second of a node in a roll-out", target: "≤ 3")
        var times: [Double] = []
        for index in sites.indices {
            let start: ContinuousClock.Instant = .now
            try await sites[index].upgrade(2)
            // Many tasks that poll their plans would slow the migrations down.
            try await sites[index].callUpgraded(.awaitMigration, on: 0, tasks: 1)
            times.append((.now - start) / .microseconds(1))
            try await sites[index].callUpgraded(.read, on: 0)
        }
        rows.append(RatioReport.Row(name: "the time to finish that roll-out", unit: .microseconds))
        rows[rows.count - 1].add(times[0], times[1])
    }

    // MARK: Rows

    private mutating func add(_ name: String, _ call: TenantCalls.Call, isFurther: Bool = false)
        async throws
    {
        try await add(name, count: calls, isFurther: isFurther) {
            _ = try await $0.cluster.nodes[0].ask($0.order(call, $1))
        }
    }

    /// Adds the CPU time of one call. `body` makes a call for each of `count` tenants.
    ///
    /// - Parameter isFurther: Takes tenants that come after the site's own.
    /// - Parameter divisor: What the CPU time of a call is divided by.
    private mutating func add(
        _ name: String, target: String = constant, count: Int, isFurther: Bool = false,
        divisor: Double = 1, _ body: (Site, Range<Int>) async throws -> Void
    ) async throws {
        progress(name)
        var row = RatioReport.Row(name: name, unit: .microseconds, target: target)
        for run in 0..<runs {
            var values: [Double] = []
            for site in sites {
                let start: Int = (isFurther ? site.tenants : 0) + run * count
                let before: Double = try await site.cpuMicroseconds()
                try await body(site, start..<start + count)
                values.append((try await site.cpuMicroseconds() - before) / Double(count) / divisor)
            }
            row.add(values[0], values[1])
        }
        rows.append(row)
    }

    private mutating func measureIdle(_ name: String, target: String) async throws {
        let nodeSeconds: Double = seconds * Double(sites[0].cluster.nodes.count)
        try await add(name, target: target, count: 1, divisor: nodeSeconds) { [seconds] _, _ in
            try await Task.sleep(for: .seconds(seconds))
        }
    }
}
