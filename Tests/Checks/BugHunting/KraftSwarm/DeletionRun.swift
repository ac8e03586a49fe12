import KraftControl
import KraftDirectory
import KraftTestKit

extension SeedReport {
    package static func ofDeletions(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        DeletionRun(seed: seed, log: log).run()
    }
}

/// Runs one seed in which a tenant's keyspace is deleted and opened again several times, while nodes
/// fail and groups split and merge. Each key is written once.
///
/// - A write through a handle that was opened after a deletion has returned survives until the next one.
/// - Such a handle has none of the earlier keys.
/// - Once the name is used again, the earlier keyspace acknowledges no write.
/// - Unless deletions are forced, a transaction with another keyspace stays whole there.
/// - A deletion that has failed leaves the keyspace serving, or ends by itself.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class DeletionRun: @unchecked Sendable {
    private static let name: String = "tenant"
    private static let prefixes: [String] = ["a", "e", "k", "n", "u"]

    private struct Handle {
        let keyspace: Keyspace<Marks>
        /// How many deletions had returned when its opening began.
        let round: Int
        /// Whether its node had yet to hear of the last one. Such a node serves what it has.
        let isUninformed: Bool
    }

    private let cluster: SimulatedCluster
    private var random: SeededRandom
    private let isForced: Bool
    private let copies: Int
    private let borders: [String]
    private var ledger: SimulatedKeyspace<Marks>?
    private var handles: [NodeID: Handle] = [:]
    private var round: Int = 0
    /// The version of the table by which the last deletion had begun.
    private var deletedAt = Epoch(0)
    private var isDeleting: Bool = false
    private var isOver: Bool = false
    /// The acknowledged keys that must exist, and those that must be gone.
    private var kept: [String] = []
    private var gone: [String] = []
    /// The two keys that each transaction writes to the ledger, and whether it was acknowledged.
    private var transactions: [(keys: [String], isAcknowledged: Bool)] = []
    private var keyCount: Int = 0
    private var counts = Counts([
        "deletions", "discards", "forced deletions", "failed deletions",
        "writes", "transactions", "checked keys", "splits",
    ])

    init(seed: UInt64, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 5_800)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        (plan.nodes, plan.options.beginsWithOldestFormat) = (random.pick(3, 4, 5), false)
        // A group of one node has no majority of clocks.
        plan.faults.removeAll { $0.fault == .wallClockJump }
        (isForced, copies) = (random.chance(500), random.pick(1, 3))
        borders = Array(["h", "p"].prefix(random.below(3)))
        cluster = SimulatedCluster(plan, isPlaced: true, log: log)
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }
    private var group: GroupName { PlanRun.name(DeletionRun.name) }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            ledger = try await cluster.keyspace("ledger", .range(borders: ["m"])) { Marks() }
            cluster.withEachProcess { [unowned self] in runProgram(on: $0) }
            await awaitService()
            await cluster.withFaults {
                await withTaskGroup(of: Void.self) { tasks in
                    for index in 0..<4 { tasks.addTask { [self] in await work(as: index) } }
                    await operate()
                    isOver = true
                }
                cluster.heal()
            }
            try await judge()
        }
    }

    // MARK: The program

    /// Keeps the keyspace open on a node, so that it holds replicas.
    private func runProgram(on process: SimulatedProcess) {
        handles[process.id] = nil
        Environment.spawn { [self] in
            while process.isRunning {
                await cluster.sleep(for: .milliseconds(random.pick(10, 100, 400)))
                if handles[process.id]?.keyspace.onLoop.table.isClosed != false {
                    await open(on: process)
                }
            }
        }
    }

    @discardableResult
    private func open(on process: SimulatedProcess) async -> Handle? {
        let (round, deletedAt): (Int, Epoch) = (round, deletedAt)
        do throws(KraftError) {
            let keyspace: Keyspace<Marks> = try await process.keyspace(
                DeletionRun.name, .range(borders: borders), copies: copies
            ) { Marks() }
            guard process.isRunning else { return nil }
            handles[process.id] = Handle(
                keyspace: keyspace, round: round,
                isUninformed: process.agent.table.version < deletedAt)
            return handles[process.id]
        } catch {
            guard process.isRunning else { return nil }
            simulation.note("node \(process.id) can't open the keyspace: \(error)")
            counts.count("refused openings")
            return nil
        }
    }

    private func openAnywhere() async -> Handle? {
        await open(on: cluster.process(of: cluster.anyNode))
    }

    // MARK: The operator

    /// Each deletion but the last is repeated until it returns.
    private func operate() async {
        for remaining in (0..<3).reversed() {
            await cluster.sleep(for: .milliseconds(random.number(in: 100...1_500)))
            await checkKeys()
            isDeleting = true
            let doomed: [String] = kept
            kept = []
            if random.chance(600) { disturb() }
            while await !delete() {
                guard remaining > 0 else { return }
                await cluster.sleep(for: .milliseconds(200))
            }
            gone += doomed
            (round, isDeleting) = (round + 1, false)
            if let handle = await openAnywhere() { await write(handle) }
        }
    }

    /// Cuts some nodes off for a while, or kills one a moment later.
    private func disturb() {
        guard random.chance(600) else {
            let node: NodeID = cluster.anyNode
            return simulation.after(.milliseconds(random.number(in: 0...300))) { [self] in
                simulation.crash(node)
            }
        }
        cluster.partition(Array(Set([cluster.anyNode, cluster.anyNode])).sorted())
        simulation.after(.milliseconds(random.pick(500, 3_000, 10_000))) { [self] in cluster.heal()
        }
    }

    private func delete() async -> Bool {
        let process: SimulatedProcess = cluster.process(of: cluster.anyNode)
        // A discard on a node that hasn't opened the keyspace again would count as a late one.
        let discards: Bool =
            isForced && random.chance(500) && handles[process.id]?.round == round
            && handles[process.id]?.isUninformed == false
            && handles[process.id]?.keyspace.onLoop.table.isClosed == false
        simulation.note("node \(process.id) \(discards ? "discards" : "deletes") the keyspace")
        do throws(KraftError) {
            let plan: ClusterPlan?
            if discards {
                try await process.discardKeyspace(DeletionRun.name)
                plan = nil
            } else {
                plan = try await process.deleteKeyspace(
                    DeletionRun.name, force: isForced, timeout: .seconds(random.pick(1, 5)))
            }
            guard process.isRunning else { return false }
            deletedAt = Epoch(
                plan.flatMap { UInt64($0.id.description) }
                    ?? cluster.placement.newest.version.rawValue)
            counts.count(discards ? "discards" : isForced ? "forced deletions" : "deletions")
            simulation.note("the deletion has returned")
            return true
        } catch {
            simulation.note("the deletion has failed: \(error)")
            counts.count("failed deletions")
            return false
        }
    }

    // MARK: Clients

    private func work(as index: Int) async {
        while !isOver {
            await cluster.sleep(
                for: .milliseconds(random.number(in: index == 0 ? 300...1_500 : 20...200)))
            if index == 0 {
                let change: String? = try? await cluster.splitOrMerge(
                    at: DeletionRun.prefixes, seed: random.next())
                if let change { counts.count(change) }
            } else if let handle = index == 1 ? await openAnywhere() : handles[cluster.anyNode] {
                await write(handle)
            }
        }
    }

    @discardableResult
    private func write(_ handle: Handle) async -> Bool {
        keyCount += 1
        let key: String = random.pick(DeletionRun.prefixes) + "/\(keyCount)"
        let firstEpoch: Epoch = cluster.placement.newest.keyspace(group)?.firstEpoch ?? .first
        let node: NodeID? = cluster.nodes.first {
            handles[$0]?.keyspace.onLoop.table === handle.keyspace.onLoop.table
        }
        if !isForced, random.chance(400), let node, let ledger {
            guard await transact(key, in: handle.keyspace, ledger.on(node)) else { return false }
        } else if (try? await handle.keyspace.propose(key, timeout: .seconds(1))) == nil {
            return false
        }
        counts.count("writes")
        let route: Route = handle.keyspace.onLoop.table.route(Array(key.utf8)).route
        simulation.note("\(route.group) has acknowledged \(key)")
        if route.epoch >= .first, route.epoch < firstEpoch {
            simulation.report(
                (.acknowledgement, "\(route.group) has taken \(key) after its name was used again"))
        }
        if handle.round == round, !isDeleting, !(isForced && handle.isUninformed) {
            kept.append(key)
        }
        return true
    }

    private func transact(_ key: String, in tenant: Keyspace<Marks>, _ ledger: Keyspace<Marks>)
        async -> Bool
    {
        let (index, keys): (Int, [String]) = (transactions.count, ["a/" + key, "z/" + key])
        transactions.append((keys, false))
        // The first keyspace has the decision.
        var transaction = SpanningTransaction()
        let isTenantFirst: Bool = random.chance(700)
        if isTenantFirst { transaction.add(key, to: tenant) }
        for key in keys { transaction.add(key, to: ledger) }
        if !isTenantFirst { transaction.add(key, to: tenant) }
        guard (try? await transaction.commit(timeout: .seconds(1))) != nil else { return false }
        transactions[index].isAcknowledged = true
        counts.count("transactions")
        return true
    }

    // MARK: Checks

    /// Reads the first and the last keys that must exist, and some that must be gone.
    private func checkKeys() async {
        let expected: [(key: String, exists: Bool)] =
            (kept.prefix(8) + kept.dropFirst(8).suffix(4)).map { ($0, true) }
            + gone.suffix(3).map { ($0, false) }
        for (key, exists) in expected {
            var found: Bool?
            while found == nil {
                await cluster.sleep(for: .milliseconds(5))
                guard let handle = await openAnywhere(), !handle.isUninformed else { continue }
                found = try? await handle.keyspace.read(key, timeout: .seconds(1))
            }
            counts.count("checked keys")
            guard found != exists else { continue }
            let fault: String =
                exists ? "was acknowledged, and is gone" : "has outlived its keyspace"
            simulation.report((.acknowledgement, "\(key) \(fault)"))
        }
    }

    /// Waits until no deletion is left, and each node has written through a handle.
    private func awaitService() async {
        let end: Duration = cluster.now + .seconds(120)
        for node in cluster.nodes {
            while true {
                if let handle = await open(on: cluster.process(of: node)), await write(handle) {
                    break
                }
                guard cluster.now < end else {
                    return simulation.report(
                        (.liveness, "the keyspace takes no write on node \(node)"))
                }
                await cluster.sleep(for: .milliseconds(100))
            }
        }
    }

    private func judge() async throws {
        await awaitService()
        await checkKeys()
        guard let ledger else { return }
        for (keys, isAcknowledged) in transactions {
            var found: [Bool] = []
            for key in keys {
                found.append(try await ledger.onAnyNode.read(key, timeout: .seconds(60)))
            }
            if found[0] != found[1] || isAcknowledged && !found[0] {
                simulation.report((.transactions, "the ledger has \(found) of \(keys)"))
            }
        }
    }
}
