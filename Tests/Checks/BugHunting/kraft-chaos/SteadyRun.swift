import Foundation
import KraftHarness

/// Gives one of three real nodes a fault that lasts, and counts the requests to ready nodes that fail from ten
/// seconds on. Each fault gets a cluster of its own, with default timeouts.
struct SteadyRun {
    private enum Fault: String, CaseIterable {
        case cutLink = "a cut link"
        case fullDisk = "a full disk"
        case hangingDisk = "a hanging disk"
        case snapshotFetch = "a snapshot to fetch"
        case unreadLog = "an unread log"
        case slowLinks = "400 ms a round trip"
    }

    private struct Tally {
        var requestCount: Int = 0
        var failures: [String] = []
        var unreadyNodes: Set<Int> = []
    }

    private static let settlingTime: Duration = .seconds(10)
    private static let measuredTime: Duration = .seconds(6)
    private static let victim: Int = 3
    private static let keyCount: Int = 24

    /// `Tests/Checks/FaultInjection/preload.c`, compiled.
    let faultLibrary: String

    /// Returns whether no request has failed.
    func run() async throws -> Bool {
        var isClean: Bool = true
        for fault in Fault.allCases {
            let tally: Tally = try await measure(fault)
            let share: Double =
                100 * Double(tally.failures.count) / Double(max(1, tally.requestCount))
            let unready: String = tally.unreadyNodes.sorted().map { "; node \($0) wasn't ready" }
                .joined()
            say(
                "steady: \(fault.rawValue): \(tally.failures.count) of \(tally.requestCount) requests failed "
                    + "(\(String(format: "%.1f", share)) %)\(unready)")
            if let first = tally.failures.first { say("  such as \(first)") }
            isClean = isClean && tally.failures.isEmpty && tally.requestCount > 0
        }
        return isClean
    }

    private func measure(_ fault: Fault) async throws -> Tally {
        // Each snapshot then takes half a minute.
        let flags: [String] =
            fault == .snapshotFetch ? ["--snapshot-rate-bytes", "65536"] : []
        let cluster: ChaosCluster = try ChaosCluster(
            nodes: 3, groups: 4, leaseMilliseconds: 0, flags: flags)
        defer { cluster.destroy() }
        let control: String = cluster.scratchFolder.path + "/faults"
        cluster.set(
            [
                "LD_PRELOAD": faultLibrary, "FAULT_DIR": cluster.dataFolder(SteadyRun.victim).path,
                "FAULT_CONTROL": control,
            ], asEnvironmentOf: SteadyRun.victim)
        let pipe: Int32 =
            fault == .unreadLog ? try makePipe(at: cluster.nodes.logFile(SteadyRun.victim)) : -1
        defer { if pipe >= 0 { close(pipe) } }
        try await cluster.start()
        switch fault {
        case .cutLink: cluster.network.cut(1, SteadyRun.victim, isBothWays: true)
        case .fullDisk: try "no-space\n".write(toFile: control, atomically: true, encoding: .utf8)
        case .hangingDisk:
            try "delay-sync 60000\n".write(toFile: control, atomically: true, encoding: .utf8)
        case .snapshotFetch: try await leaveBehind(cluster)
        case .unreadLog: try block(pipe, cluster)
        case .slowLinks: cluster.network.setDelay(milliseconds: 200)
        }
        let start: ContinuousClock.Instant = .now + SteadyRun.settlingTime
        return await withTaskGroup(of: Tally.self) { tasks in
            for client in 0..<12 {
                tasks.addTask { await load(cluster, client: client, from: start) }
            }
            return await tasks.reduce(into: Tally()) { all, tally in
                all.requestCount += tally.requestCount
                all.failures += tally.failures
                all.unreadyNodes.formUnion(tally.unreadyNodes)
            }
        }
    }

    // MARK: Faults

    /// Cuts the victim off until the others have compacted their logs.
    private func leaveBehind(_ cluster: ChaosCluster) async throws {
        for other in 1...2 { cluster.network.cut(other, SteadyRun.victim, isBothWays: true) }
        // More than the tail that a log keeps of each group.
        let value: String = String(repeating: "v", count: 500_000)
        for number in 0..<120 {
            try await cluster.insist("a write") {
                try await cluster.ask(.put, "/v1/kv/large\(number % 16)", of: 1, body: value)
            }
        }
        for node in 1...2 {
            for group in 0..<cluster.groups {
                _ = try await cluster.ask(.post, "/v1/groups/kv-\(group)/snapshot", of: node)
            }
        }
        cluster.network.heal()
    }

    private func makePipe(at path: String) throws -> Int32 {
        let descriptor: Int32 =
            mkfifo(path, 0o600) == 0 ? open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC) : -1
        guard descriptor >= 0 else {
            throw HarnessError(description: "no pipe can be made at \(path)")
        }
        return descriptor
    }

    /// Fills the pipe, and makes the victim log that it has refused a connection.
    private func block(_ pipe: Int32, _ cluster: ChaosCluster) throws {
        unlink(cluster.nodes.logFile(SteadyRun.victim))
        var byte: UInt8 = UInt8(ascii: "\n")
        while write(pipe, &byte, 1) == 1 {}
        let socket: RawSocket = try RawSocket(port: cluster.nodes.ports[SteadyRun.victim - 1])
        socket.write(String(repeating: "not a hello\n", count: 20))
        _ = socket.readToEnd()
    }

    // MARK: Load

    /// Writes, reads and transactions on the client's own keys, through one node.
    private func load(_ cluster: ChaosCluster, client: Int, from start: ContinuousClock.Instant)
        async -> Tally
    {
        var (tally, step): (Tally, Int) = (Tally(), 0)
        let node: Int = client % 3 + 1
        while .now < start + SteadyRun.measuredTime {
            step += 1
            let keys: [String] = (0..<3).map {
                "c\(client)-\((3 * step + $0) % SteadyRun.keyCount)"
            }
            let isReady: Bool = (try? await cluster.ask(.get, "/readyz", of: node))?.status != 503
            let isCounted: Bool = .now >= start
            let writes: String = keys.map { #"{"put":{"key":"\#($0)","value":"1"}}"# }.joined(
                separator: ",")
            let answer: (status: Int, body: String)? =
                switch step % 3 {
                case 0: try? await cluster.ask(.put, "/v1/kv/\(keys[0])", of: node, body: "1")
                case 1: try? await cluster.ask(.get, "/v1/kv/\(keys[0])", of: node)
                default:
                    try? await cluster.ask(
                        .post, "/v1/txn", of: node, body: #"{"writes":[\#(writes)]}"#)
                }
            if isCounted, !isReady { tally.unreadyNodes.insert(node) }
            if isCounted, isReady {
                tally.requestCount += 1
                if answer?.status != 200, answer?.status != 404 {
                    tally.failures.append(
                        "node \(node): " + (answer.map { "\($0) \($1)" } ?? "no answer"))
                }
            }
            try? await Task.sleep(for: .milliseconds(10))
        }
        return tally
    }
}
