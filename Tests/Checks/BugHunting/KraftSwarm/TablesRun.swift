import KraftCalls
import KraftSQLite
import KraftTestKit

extension SeedReport {
    package static func ofTables(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        TablesRun(seed: seed, log: log).run()
    }
}

/// What the accounts in SQLite have paid in fees.
private struct Fees: RecordStateMachine {
    var records = Records<Int>()

    static func key(of amount: Int) -> String { "fees" }

    mutating func apply(_ amount: Int, at context: ApplyContext) -> Bool {
        records["fees", default: 0] += amount
        return true
    }

    func answer(_ key: String) -> Int { records[key] ?? 0 }
}

/// Runs one seed of transfers between accounts in SQLite, on machines on disk and under all faults.
/// Meanwhile groups split and merge, and the nodes learn the schema's migrations one by one. One
/// migration fails while an account is marked, which may happen after its rehearsal, so groups part.
/// The nodes learn its replacement when the faults are over.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class TablesRun: @unchecked Sendable {
    private typealias Machine = SQLiteMachine<SQLBank>

    private let names = "abcdefgh".map(String.init)
    private let cluster: SimulatedCluster
    private var random: SeededRandom
    private var banks: [SimulatedKeyspace<Machine>] = []
    private var fees: [SimulatedKeyspace<Fees>] = []
    /// How many migrations each node's program knows.
    private var known: [NodeID: Int] = [:]
    private var marked = ""
    private var lastID = 0
    /// For each account, the entries that it must have, and the transfers that it must not have.
    private var booked: [String: [Int: Int]] = [:]
    private var refused: Set<Int> = []
    private var followed: Set<String> = []
    private var counts = Counts([
        "transfers", "refusals", "transfers between steps", "changes of groups",
    ])

    init(seed: UInt64, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 5_600)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        (plan.nodes, plan.duration) = (random.pick(3, 3, 4), min(plan.duration, .seconds(4)))
        plan.options.beginsWithOldestFormat = false
        plan.options.machines.place = .onDisk
        cluster = SimulatedCluster(plan, log: log)
    }

    private func report(_ fault: String) { cluster.simulation.report((.linearizability, fault)) }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            cluster.withEachProcess { [unowned self] in
                $0.migrator.knownStepLimit = known[$0.id] ?? 0
            }
            let routing: KeyspaceRouting = random.pick(
                .hash(groups: 2), .range(borders: ["c", "f"]))
            banks = [try await cluster.keyspace("bank", routing) { SQLiteMachine(SQLBank()) }]
            fees = [try await cluster.keyspace("fees", .hash(groups: 1)) { Fees() }]
            marked = random.element(names) ?? ""
            let reader = Environment.spawn { [self] in await follow() }
            defer { reader.cancel() }
            await cluster.withFaults {
                await work(until: cluster.now + Duration(cluster.plan.duration))
            }
            for step in [SQLBank.migrations.count - 1, SQLBank.migrations.count] {
                for node in cluster.nodes { upgrade(node, to: step) }
                await work(until: cluster.now + .seconds(1))
            }
            try await judge()
        }
    }

    private func work(until end: Duration) async {
        await withTaskGroup(of: Void.self) { tasks in
            for index in 0..<6 {
                tasks.addTask { [self] in
                    while cluster.now < end {
                        switch index {
                        case 0: await changeGroups()
                        case 1:
                            let node = random.element(cluster.nodes) ?? 1
                            let next = known[node, default: 0] + 1
                            if next < SQLBank.migrations.count { upgrade(node, to: next) }
                            _ = try? await banks[0].onClient.propose(
                                .mark(marked, random.chance(400)), timeout: .milliseconds(200))
                            await cluster.sleep(for: .milliseconds(random.number(in: 20...200)))
                        default: await transfer()
                        }
                        await cluster.sleep(for: .milliseconds(random.number(in: 2...40)))
                    }
                }
            }
        }
    }

    private func upgrade(_ node: NodeID, to step: Int) {
        known[node] = step
        cluster.process(of: node).migrator.knownStepLimit = step
    }

    private func transfer() async {
        lastID += 1
        var two = names
        random.shuffle(&two)
        let (id, amount, fee) = (lastID, random.number(in: 1...30), random.pick(0, 0, 1))
        let node = random.chance(300) ? nil : cluster.anyNode
        let bank = node.map(banks[0].on) ?? banks[0].onClient
        var transaction = SpanningTransaction()
        let legs = [(two[0], -amount), (two[1], amount - fee)]
        let steps = legs.map { transaction.add(.book($0, id: id, amount: $1), to: bank) }
        if fee > 0 { transaction.add(fee, to: node.map(fees[0].on) ?? fees[0].onClient) }
        do throws(KraftError) {
            let replies = try await transaction.commit(timeout: .seconds(2))
            let found = try steps.map { step throws(KraftError) in try replies.reply(to: step) }
            for ((name, amount), step) in zip(legs, found) {
                booked[name, default: [:]][id * 8 + step] = amount
            }
            counts.count("transfers")
            if found[0] != found[1] { counts.count("transfers between steps") }
            // A node that is down and has no replica needn't know a step.
            if cluster.nodes.count(where: { known[$0, default: 0] >= found.max() ?? 0 }) < 2 {
                report("a group has taken a step of \(found), although the nodes know \(known)")
            }
        } catch {
            if error.code != .outcomeUnknown { refused.insert(id) }
            guard error.code == .conflict else { return }
            counts.count("refusals")
            if !error.message.contains("CHECK constraint failed") {
                report("a refusal says: \(error)")
            }
        }
    }

    private func changeGroups() async {
        let owners =
            cluster.directory?.table.groups.filter {
                $0.keyspace?.string == "bank" && $0.part?.isEmpty == false
            }.map(\.name.string) ?? []
        guard let group = random.element(owners) else { return }
        do throws(KraftError) {
            if random.chance(500), let other = random.element(owners.filter { $0 != group }) {
                try await cluster.merge(group, into: other)
            } else {
                try await cluster.split(group, at: random.element(names))
            }
            counts.count("changes of groups")
        } catch {
            cluster.simulation.note("a plan has failed: \(error)")
        }
    }

    private func follow() async {
        var cursor: ChangeCursor?
        while !Task.isCancelled {
            do throws(KraftError) {
                for try await batch in banks[0].onClient.changedKeys(
                    after: cursor, timeout: .seconds(3))
                {
                    for event in batch.events {
                        switch event {
                        case .reset: followed = []
                        case .put(let key, _, _): followed.insert("\(key)")
                        case .delete(let key, _): followed.remove("\(key)")
                        case .synced: break
                        }
                    }
                    cursor = batch.cursor
                }
            } catch {
                await cluster.sleep(for: .milliseconds(50))
            }
        }
    }

    private func judge() async throws {
        func machines() -> [AnyMachine]? {
            guard let directory = cluster.directory,
                !directory.plans.contains(where: \.isRunning)
            else { return nil }
            return cluster.machines(of: directory.table.groups.map(\.name))
        }
        await cluster.waitForSweepers(machines)
        await cluster.wait(atMost: .seconds(60)) {
            let states = machines()?.compactMap { $0.value(as: TransactionalMachine<Machine>.self) }
                .map(\.machine.migrationState)
            return states?.allSatisfy { $0.hasReached(SQLBank.migrations.count) } == true
                ? nil : "the migrations don't end: \(states ?? [])"
        }
        var total = try await fees[0].onClient.read("fees", timeout: .seconds(30))
        var used: Set<String> = []
        for name in names {
            let account = try await banks[0].onClient.read(name, timeout: .seconds(30)).get()
            total += account.balance
            if !account.entries.isEmpty { used.insert(name) }
            guard account.entries.values.reduce(0, +) == account.balance,
                booked[name, default: [:]].allSatisfy({ account.entries[$0] == $1 }),
                !account.entries.keys.contains(where: { refused.contains($0 / 8) })
            else { return report("\(name) has \(account), but was told \(booked[name] ?? [:])") }
        }
        if total != 0 { report("the accounts and the fees add up to \(total)") }
        await cluster.wait(atMost: .seconds(60)) {
            used.isSubset(of: followed) ? nil : Violation.feeds + "a reader lacks keys of \(used)"
        }
    }
}
