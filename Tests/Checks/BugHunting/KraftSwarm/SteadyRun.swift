import KraftCalls
import KraftTestKit

extension SeedReport {
    package static func ofSteadyFaults(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        SteadyRun(seed: seed, log: log).run()
    }
}

/// A fault that lasts, while a majority of each group works.
package enum SteadyFault: String, CaseIterable, Sendable {
    case fullDisk = "a full disk"
    case hangingDisk = "a hanging disk"
    case snapshotFetch = "a snapshot to fetch"
    case cutLink = "a cut link"
    case slowLinks = "slow links"
    case slowDisks = "slow disks"
    case deadNode = "a dead node"
    /// Each node has a link cut, so no leader is better than another, and calls must go around.
    case cutRing = "a ring of cut links"

    /// The fault of a seed.
    package init(seed: UInt64) { self = Self.allCases[Int(seed % UInt64(Self.allCases.count))] }
}

/// Registers with some padding, so that logs and snapshots grow.
private struct Registers: RecordStateMachine {
    struct Write: Codable, BinaryCodable {
        var key: String
        var number: Int
        var paddingBytes: Int = 0
    }

    var records: Records<[UInt8]> = Records()

    static func key(of write: Write) -> String { write.key }
    static func key(of query: String) -> String? { query }

    mutating func apply(_ write: Write, at context: ApplyContext) -> Bool {
        records[write.key] =
            Array("\(write.number)".utf8) + Array(repeating: 0, count: write.paddingBytes)
        return true
    }

    func answer(_ key: String) -> Int {
        Int(String(decoding: (records[key] ?? []).prefix { $0 != 0 }, as: UTF8.self)) ?? 0
    }
}

/// Runs one seed of invariant I16, with default timeouts. A `SteadyFault` begins under load and never ends. From ten
/// seconds on, no command, query or transaction may fail, on any node or from outside, and all nodes must be ready.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class SteadyRun: @unchecked Sendable {
    private static let settlingTime: Duration = .seconds(10)
    private static let checkedTime: Duration = .seconds(8)
    private static let forever: Nanoseconds = .seconds(3_600)
    /// One key in each group.
    private static let prefixes: [String] = ["a", "h", "p"]

    private let cluster: SimulatedCluster
    private let fault: SteadyFault
    private var random: SeededRandom
    private var roundTrip: Duration = .zero
    private var checkedFrom: Duration = .seconds(3_600)
    private var isStopped: Bool = false
    private var busyClients: Int = 0
    private var counts: Counts = Counts(
        SteadyFault.allCases.map { "requests served with \($0.rawValue)" })

    init(seed: UInt64, log: ((String) -> Void)?) {
        (random, fault) = (SeededRandom(seed: seed, stream: 5_400), SteadyFault(seed: seed))
        var plan: KraftTestKit.Plan = KraftTestKit.Plan(seed: seed)
        plan.nodes = fault == .cutRing ? 5 : random.pick(3, 3, 3, 4, 5)
        plan.options.timing.leaseDuration = .milliseconds(random.pick(0, 500))
        plan.options.network.portions = .whole
        plan.options.machines.place = random.pick(.declared, .declared, .offLoop)
        if fault == .snapshotFetch {
            (plan.options.snapshots.entryLimit, plan.options.snapshots.tailEntries) = (20, 0)
            plan.options.snapshots.graceEntries = 0
            (plan.options.snapshots.bytesPerSecond, plan.options.snapshots.chunkSizeBytes) = (
                1_000, 256
            )
        }
        cluster = SimulatedCluster(plan, log: log)
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            let keyspace: SimulatedKeyspace<Registers> = try await cluster.keyspace(
                "registers", .range(borders: Array(SteadyRun.prefixes.dropFirst()))
            ) { Registers() }
            for prefix in SteadyRun.prefixes where fault == .snapshotFetch {
                _ = try await keyspace.onClient.propose(
                    .init(key: prefix, number: 0, paddingBytes: 40_000))
            }
            for node in cluster.nodes { startClient(keyspace.on(node), node: node) }
            startClient(keyspace.onClient, node: nil)
            await cluster.sleep(for: .milliseconds(random.number(in: 500...3_000)))
            for node in cluster.nodes { _ = cluster.isReady(node) }
            await begin()
            checkedFrom = cluster.now + SteadyRun.settlingTime
            await cluster.sleep(for: SteadyRun.settlingTime)
            while cluster.now < checkedFrom + SteadyRun.checkedTime {
                checkReadiness()
                await cluster.sleep(for: .milliseconds(500))
            }
            isStopped = true
            await cluster.wait(atMost: .seconds(60)) { busyClients > 0 ? "calls don't end" : nil }
        }
    }

    private func violate(_ message: String) {
        simulation.report(
            (.liveness, Violation.steadyService + "with \(fault.rawValue), \(message)"))
    }

    // MARK: The fault

    private func begin() async {
        var nodes: [NodeID] = cluster.nodes
        random.shuffle(&nodes)
        switch fault {
        case .fullDisk: simulation.fillDisk(nodes[0], for: SteadyRun.forever, refusesWrites: true)
        case .hangingDisk: simulation.hangDisk(nodes[0], for: SteadyRun.forever)
        case .snapshotFetch:
            cluster.partition([nodes[0]])
            await cluster.sleep(for: .seconds(8))
            cluster.heal()
        case .cutLink: simulation.partition(nodes[0], nodes[1])
        case .slowLinks:
            roundTrip = .milliseconds(random.pick(200, 400, 400, 500))
            for from in nodes {
                for to in nodes {
                    simulation.delay(from: from, to: to, by: Nanoseconds(roundTrip / 2))
                }
            }
        case .slowDisks:
            for node in nodes.prefix(random.pick(1, nodes.count)) {
                simulation.slowDisk(node, for: SteadyRun.forever)
            }
        case .deadNode: cluster.crash(nodes[0])
        case .cutRing:
            for (one, next) in zip(nodes, nodes.dropFirst() + [nodes[0]]) {
                simulation.partition(one, next)
            }
        }
    }

    private func checkReadiness() {
        for node in cluster.nodes where simulation.isRunning(node) {
            if let reason = cluster.process(of: node).reasonNotReady() {
                violate("node \(node) isn't ready: \(reason)")
            }
        }
    }

    // MARK: Clients

    /// Each client has its own keys, so none waits for another one's locks.
    private func startClient(_ keyspace: Keyspace<Registers>, node: NodeID?) {
        let name: String = node.map { "node \($0)" } ?? "a client"
        let keys: [String] = SteadyRun.prefixes.map { $0 + name }
        busyClients += 1
        Environment.spawn { [self] in
            var (number, acknowledged): (Int, [String: Int]) = (0, [:])
            while !isStopped, node.map(simulation.isRunning) ?? true {
                number += 1
                let isChecked: Bool = cluster.now >= checkedFrom
                do throws(KraftError) {
                    try await request(number, keyspace, keys, &acknowledged, isChecked: isChecked)
                    if isChecked { counts.count("requests served with \(fault.rawValue)") }
                } catch {
                    if isChecked { violate("a request of \(name) fails: \(error)") }
                }
                await cluster.sleep(for: .milliseconds(random.number(in: 20...300)))
            }
            busyClients -= 1
        }
    }

    private func request(
        _ number: Int, _ keyspace: Keyspace<Registers>, _ keys: [String],
        _ acknowledged: inout [String: Int],
        isChecked: Bool
    ) async throws(KraftError) {
        let key: String = random.pick(keys)
        // Slow disks take up to 700 ms for a write, and a transaction may wait for six.
        let timeout: Duration = fault == .slowDisks ? .seconds(10) : .seconds(5)
        switch random.below(3) {
        case 0:
            _ = try await keyspace.propose(.init(key: key, number: number), timeout: timeout)
            acknowledged[key] = number
        case 1:
            let found: Int = try await keyspace.read(
                key, random.pick(.linearizable, .lease), timeout: timeout)
            if found < acknowledged[key] ?? 0 {
                simulation.report((.linearizability, "\(key) is \(found) after a later write"))
            }
        default:
            // Until then, the last transaction has unlocked its keys.
            await cluster.sleep(for: roundTrip * 3)
            let start: Duration = cluster.now
            _ = try await keyspace.transaction(
                keys.map { .init(key: $0, number: number) }, timeout: timeout)
            for key in keys { acknowledged[key] = number }
            let isLate: Bool = roundTrip > .zero && cluster.now - start > roundTrip * 5
            if isChecked, isLate, cluster.nodes.count == 3 {
                violate("a transaction takes \(cluster.now - start) at \(roundTrip) a round trip")
            }
        }
    }
}
