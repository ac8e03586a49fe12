import ArgumentParser
import KraftHarness

/// Measures the embedded cache's puts beside `Keyspace.propose`, and its gets beside those of Redis.
struct CacheCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "cache",
        abstract: "Measures the embedded cache beside a keyspace, and beside a client of Redis.",
        discussion: "Each run measures seven loads for --seconds each. Needs redis-server.")

    private static let leaseMilliseconds: Int = 500

    @OptionGroup var options: PageOptions
    @OptionGroup var common: CommonOptions

    func run() async throws { try await CommandRun.make(common, measure) }

    private func measure(_ folder: String, _ remains: Remains) async throws -> RatioReport {
        let (tasks, seconds): (Int, Double) = (options.tasks, common.seconds ?? 1.25)
        let gets: [PageLoad] = [tasks, 1].flatMap { tasks in
            [.leaseGet, .localGet].map { PageLoad(store: .cache, call: $0, tasks: tasks) }
        }
        var report: RatioReport = RatioReport(
            title: "cache", cases: ["reference", "cache"],
            rows: [.init(name: "puts/s, by Keyspace.propose", unit: .count, target: "≥ 0.9")],
            machine: Machine(folder: folder))
        for load in gets {
            let level: String = load.call == .leaseGet ? "lease" : "local"
            let clients: String = load.tasks == 1 ? "one task" : "\(load.tasks) tasks"
            report.rows.append(
                .init(name: "\(level) gets/s, \(clients), by Redis", unit: .count, target: "≥ 10"))
        }
        let port: UInt16 = try await CacheCommand.startRedis(in: folder, remains)
        let cluster: BenchCluster = try await BenchCluster.start(
            in: folder, leaseMilliseconds: CacheCommand.leaseMilliseconds, remains)
        var pages: PageRun = try await PageRun(cluster, [.hash, .cache])

        // Nil stands for the client of Redis.
        let loads: [PageLoad?] =
            [PageLoad(store: .hash, tasks: tasks), PageLoad(store: .cache, tasks: tasks), nil]
            + gets
        for run in 1...options.runs {
            progress("run \(run) of \(options.runs)")
            var rates: [Double] = loads.map { _ in 0 }
            for index in run % 2 == 0 ? Array(loads.indices.reversed()) : Array(loads.indices) {
                if let load: PageLoad = loads[index] {
                    rates[index] = try await pages.rate(of: load, seconds: seconds)
                } else {
                    rates[index] = try await onThread {
                        Result { try CacheCommand.redisGetRate(port, seconds: seconds) }
                    }.get()
                }
            }
            report.rows[0].add(rates[0], rates[1])
            for index in gets.indices { report.rows[1 + index].add(rates[2], rates[3 + index]) }
        }
        try await pages.finish(&report)
        return report
    }

    // MARK: Redis

    private static let value: String = String(repeating: "Z", count: PageLoad.valueSizeBytes)

    /// Starts a server that ends with the run, writes each key, and returns the server's port.
    private static func startRedis(in folder: String, _ remains: Remains) async throws -> UInt16 {
        let port: UInt16 = FreePorts.find(1)[0]
        let words: [String] = [
            "redis-server", "--bind", "127.0.0.1", "--port", "\(port)", "--save", "", "--dir",
            folder,
        ]
        let server: NodeProcess = try remains.start { try NodeProcess(words, of: "/usr/bin/env") }
        try await waitFor("redis-server") {
            guard server.exitStatus == nil else {
                throw BenchFailure("redis-server didn't start; scripts/setup-peers installs it")
            }
            return await onThread {
                guard let connection = try? RedisConnection(port: port) else { return false }
                return PageLoad.keys.allSatisfy {
                    connection.ask([["SET", $0, value]]) == [.text("OK")]
                }
            }
        }
        return port
    }

    /// The gets per second of one client with one request in flight. It blocks its thread.
    private static func redisGetRate(_ port: UInt16, seconds: Double) throws -> Double {
        let connection: RedisConnection = try RedisConnection(port: port)
        let start: UInt64 = monotonicClock()
        var (count, elapsedSeconds): (UInt64, Double) = (0, 0)
        while elapsedSeconds < seconds {
            guard connection.ask([["GET", PageLoad.key(count)]]) == [.text(value)] else {
                throw BenchFailure("redis-server didn't return the value that was set")
            }
            count += 1
            elapsedSeconds = Double(monotonicClock() - start) / 1e9
        }
        return Double(count) / elapsedSeconds
    }
}
