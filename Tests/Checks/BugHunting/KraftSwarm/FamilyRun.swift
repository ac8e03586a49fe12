import KraftControl
import KraftDirectory
import KraftTestKit

extension SeedReport {
    package static func ofFamilies(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        FamilyRun(seed: seed, log: log).run()
    }
}

/// Runs one seed in which the tenants of a `KeyspaceFamily` sign up through any node, write, and are listed,
/// backed up and deleted. That happens first without faults, and then while nodes fail and another one joins.
///
/// - A tenant has its acknowledged keys on each node and in each backup, and none of an earlier tenant of its name.
/// - A list has the tenants that exist, and no deleted one comes back.
/// - Without faults, no node is critical.
/// - In the end, each node has opened the tenants that exist, and no others.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class FamilyRun: @unchecked Sendable {
    private typealias Family = KeyspaceFamily<Marks>

    /// Only one task changes a tenant, and it repeats each call until that has an answer.
    private struct Tenant {
        let id: String
        /// Nil while the tenant doesn't exist.
        var keys: [String]?
        var formerKeys: [String] = []
        var name: String { FamilyRun.prefix + id }
    }

    private static let prefix: String = "tenant-"
    private static let timeLimit: Duration = .seconds(120)

    private let cluster: SimulatedCluster
    private var random: SeededRandom
    private let routing: KeyspaceRouting
    private var families: [NodeID: Family] = [:]
    private var tenants: [Tenant] = (0..<4).map { Tenant(id: "\($0)") }
    private var keyCount: Int = 0
    private var counts = Counts(["sign-ups", "writes", "lists", "backups", "deletions"])

    init(seed: UInt64, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 6_100)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.nodes = random.pick(4, 4, 6)
        plan.options.founderCount = plan.nodes - 1
        plan.options.beginsWithOldestFormat = false
        routing = random.pick(.range(borders: []), .range(borders: ["k5"]), .hash(groups: 2))
        cluster = SimulatedCluster(plan, isPlaced: true, log: log)
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }

    func run() -> SeedReport {
        cluster.run(counting: counts, timeLimit: .seconds(3_600)) { [self] in
            cluster.withEachProcess { [unowned self] in runProgram(on: $0) }
            try await signUp(0)
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask { [self] in await watchHealth() }
                defer { tasks.cancelAll() }
                try await work(steps: 3)
            }
            try await cluster.withFaults {
                simulation.after(.milliseconds(random.number(in: 0...3_000))) { [self] in join() }
                try await work(steps: 8)
                join()
            }
            try await judge()
        }
    }

    private func runProgram(on process: SimulatedProcess) {
        families[process.id] = nil
        Environment.spawn { [self] in
            await cluster.sleep(for: .milliseconds(random.pick(0, 0, 50, 800)))
            do throws(KraftError) {
                let family: Family = try await process.keyspaceFamily(
                    prefix: FamilyRun.prefix, routing
                ) { Marks() }
                if process.isRunning { families[process.id] = family }
            } catch {
                if process.isRunning { fail("node \(process.id) can't register: \(error)") }
            }
        }
    }

    private func join() {
        simulation.options.seeds = cluster.nodes.dropLast()
        simulation.admit(cluster.nodes[cluster.nodes.count - 1])
    }

    private func fail(_ problem: String) { simulation.report((.acknowledgement, problem)) }

    /// Repeats a call on drawn nodes, for as long as its error promises nothing.
    private func insist<Value>(_ call: (Family) async throws -> Value) async throws -> Value {
        let end: Duration = cluster.now + FamilyRun.timeLimit
        while true {
            if let family = families[random.pick(cluster.nodes)] {
                do { return try await call(family) } catch let error as KraftError {
                    let isFinal: Bool = [.badRequest, .conflict].contains(error.code)
                    guard cluster.now < end, !isFinal else { throw error }
                }
            }
            await cluster.sleep(for: .milliseconds(50))
        }
    }

    // MARK: The tenants

    private func work(steps: Int) async throws {
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for index in tenants.indices {
                tasks.addTask { [self] in
                    for _ in 0..<steps { try await step(index) }
                }
            }
            try await tasks.waitForAll()
        }
    }

    private func step(_ index: Int) async throws {
        await cluster.sleep(for: .milliseconds(random.pick(0, 0, 100, 700)))
        guard tenants[index].keys != nil else { return try await signUp(index) }
        switch random.below(5) {
        case 0: try await delete(index)
        case 1: try await backUp(tenants[index])
        default: try await write(index)
        }
        try await checkList(for: [tenants[index]])
    }

    private func signUp(_ index: Int) async throws {
        let tenant: Tenant = tenants[index]
        simulation.note("\(tenant.name) signs up")
        try await insist { try await self.check($0.create(tenant.id), tenant) }
        tenants[index].keys = []
        counts.count("sign-ups")
        try await write(index)
    }

    private func write(_ index: Int) async throws {
        keyCount += 1
        let (key, tenant): (String, Tenant) = ("k\(random.below(10))-\(keyCount)", tenants[index])
        _ = try await insist { try await self.open(tenant, in: $0).propose(key) }
        tenants[index].keys?.append(key)
        counts.count("writes")
    }

    /// A node that hasn't heard of an earlier deletion may give a handle whose calls fail.
    private func open(_ tenant: Tenant, in family: Family) async throws -> Keyspace<Marks> {
        do throws(KraftError) { return try await family.open(tenant.id) } catch {
            if error.code == .notFound { fail("\(tenant.name) exists, but \(error)") }
            throw error
        }
    }

    private func check(_ keyspace: Keyspace<Marks>, _ tenant: Tenant) async throws {
        for key in tenant.keys ?? [] where try await !keyspace.read(key) {
            fail("\(tenant.name) has lost \(key)")
        }
        for key in tenant.formerKeys where try await keyspace.read(key) {
            fail("\(tenant.name) still has \(key)")
        }
    }

    private func delete(_ index: Int) async throws {
        let tenant: Tenant = tenants[index]
        simulation.note("\(tenant.name) leaves")
        try await insist { family in
            do throws(KraftError) { try await family.delete(tenant.id).wait() } catch {
                // An earlier attempt may have succeeded.
                guard error.code == .notFound else { throw error }
            }
        }
        tenants[index].formerKeys += tenants[index].keys.take() ?? []
        counts.count("deletions")
    }

    private func backUp(_ tenant: Tenant) async throws {
        _ = try cluster.clientKeyspace(
            tenant.name, KeyspaceDefinition(tenant.name, routing) { Marks() })
        let files = MemoryBackup()
        let backup = ClusterBackup(
            [(cluster.backupNodes(of: tenant.name), files)], timeout: .seconds(1))
        guard (try? await backup.run()) != nil else { return }
        let whole: Marks? = try files.contents { TransactionalMachine(Marks()) }
            .loads(for: [KeyPart(allOf: .key)]).first?.machine?.machine
        if whole?.records.count ?? 0 != tenant.keys?.count
            || tenant.keys?.allSatisfy({ whole?.answer($0) == true }) != true
        {
            fail("the backup of \(tenant.name) differs from \(tenant.keys ?? [])")
        }
        counts.count("backups")
    }

    private func checkList(for some: [Tenant]) async throws {
        var (ids, next): ([String], String?) = ([], nil)
        repeat {
            let page: KeyspacePage = try await insist { try await $0.list(from: next, limit: 3) }
            ids += page.names
            next = page.next
        } while next != nil
        for tenant in some
        where ids.count(where: { $0 == tenant.id }) != (tenant.keys == nil ? 0 : 1) {
            fail("the list \(ids) is wrong about \(tenant.name)")
        }
        counts.count("lists")
    }

    // MARK: Judging

    private func watchHealth() async {
        while !Task.isCancelled {
            for process in cluster.allProcesses {
                let health: ClusterHealth = await process.cluster.health()
                if health.verdict == .critical {
                    fail("critical without a fault: \(health.reasons)")
                }
            }
            await cluster.sleep(for: .milliseconds(100))
        }
    }

    private func judge() async throws {
        let living: [Tenant] = tenants.filter { $0.keys != nil }
        await cluster.wait(atMost: FamilyRun.timeLimit) {
            cluster.allProcesses.lazy.compactMap { process in
                let open: [String] = process.keyspaces.tables.map(\.name)
                return open == living.map(\.name) ? nil : "node \(process.id) has opened \(open)"
            }.first
        }
        try await checkList(for: tenants)
        for tenant in living { try await insist { try await check(open(tenant, in: $0), tenant) } }
    }
}
