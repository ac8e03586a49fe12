import KraftControl
import KraftTestKit

extension SeedReport {
    package static func ofLocks(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        LocksRun(seed: seed, log: log).run()
    }
}

/// For each lock, the tokens of the writes that have taken effect, in their order.
private struct FencedWrites: RecordStateMachine {
    struct Write: Codable, BinaryCodable { var lock: String, token: UInt64 }

    var records = Records<[UInt64]>()

    static func key(of write: Write) -> String { write.lock }

    mutating func apply(_ write: Write, at context: ApplyContext) -> Bool {
        records[write.lock, default: []].append(write.token)
        return true
    }

    func answer(_ lock: String) -> [UInt64] { records[lock] ?? [] }
}

/// Runs one seed of workers that compete for two locks under all faults, while the locks' groups split
/// and merge (I18). Some workers pause for longer than their lock lasts, and then write.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class LocksRun: @unchecked Sendable {
    private let names = ["billing", "mail"]
    private let cluster: SimulatedCluster
    private var random: SeededRandom
    /// Each lock's latest grant.
    private var latest: [String: HeldLock] = [:]
    /// How many writes some holders saw when they began.
    private var firstViews: [(lock: HeldLock, count: Int)] = []
    private var counts = Counts([
        "grants", "fenced writes", "refused writes", "lost locks", "changes of groups",
    ])

    init(seed: UInt64, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 5_500)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        (plan.nodes, plan.duration) = (random.pick(3, 3, 4), min(plan.duration, .seconds(5)))
        plan.options.beginsWithOldestFormat = false
        cluster = SimulatedCluster(plan, log: log)
    }

    private func report(_ fault: String) {
        cluster.simulation.report((.linearizability, Violation.fencing + fault))
    }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            _ = try await cluster.node(1).locks.holder(of: names[0], timeout: .seconds(30))
            let client: LoopKeyspace = cluster.clientKeyspace(
                LockTable.keyspace,
                try KeyspaceDefinition(LockTable.keyspace, .init(LockTable.division)) {
                    LockTable()
                })
            let outside = Locks(defaultOwner: "worker") { _ in Keyspace(client.table, client.caller)
            }
            let data = try await cluster.keyspace("data", .hash(groups: 2)) { FencedWrites() }
            @Sendable func work(on node: NodeID?, wait: Duration) async throws {
                try await self.work(
                    node.map { self.cluster.node($0).locks } ?? outside,
                    node.map(data.on) ?? data.onClient, wait: wait)
            }
            await cluster.withFaults {
                let end = cluster.now + Duration(cluster.plan.duration)
                await withTaskGroup(of: Void.self) { tasks in
                    for _ in 0..<6 {
                        tasks.addTask { [self] in
                            while cluster.now < end {
                                let node = random.chance(300) ? nil : cluster.anyNode
                                try? await work(
                                    on: node, wait: .milliseconds(random.pick(0, 300, 3_000)))
                                await cluster.sleep(for: .milliseconds(random.number(in: 1...50)))
                            }
                        }
                    }
                    while cluster.now < end { await changeGroups() }
                }
            }
            // The holders and waiters that have died hold nobody up.
            for node in cluster.nodes {
                do { try await work(on: node, wait: .seconds(60)) } catch let error as KraftError {
                    guard error.code == .lockLost else { throw error }
                }
            }
            for name in names {
                let tokens = try await data.onClient.read(name, timeout: .seconds(30))
                if tokens != tokens.sorted() {
                    report("the writes under \(name) have the tokens \(tokens)")
                }
                for (lock, count) in firstViews
                where lock.name == name
                    && tokens.dropFirst(count).contains(where: { $0 < lock.token })
                {
                    report("an earlier holder's write follows the first read with \(lock.token)")
                }
            }
        }
    }

    private func work(_ locks: Locks, _ data: Keyspace<FencedWrites>, wait: Duration) async throws {
        let (name, ttl) = (
            random.element(names) ?? "", Duration.milliseconds(random.pick(400, 2_000))
        )
        do {
            try await locks.withLock(name, ttl: ttl, wait: wait) { [self] lock in
                granted(lock)
                if random.chance(300), let seen = try? await data.read(name, timeout: ttl / 2) {
                    firstViews.append((lock, seen.count))
                }
                for _ in 0..<random.pick(0, 1, 3) { await write(data, under: lock) }
                if random.chance(100) { await cluster.sleep(for: ttl * 2) }
                guard random.chance(200) else { return }
                // A process that is paused here writes when it has lost the lock.
                Environment.spawn { [self] in
                    await cluster.sleep(for: .milliseconds(random.number(in: 0...300)))
                    await write(data, under: lock)
                }
            }
        } catch let error as KraftError {
            if error.code == .lockLost { counts.count("lost locks") }
            throw error
        }
    }

    private func granted(_ lock: HeldLock) {
        counts.count("grants")
        if let last = latest.updateValue(lock, forKey: lock.name) {
            if last.token >= lock.token {
                report("\(lock.name) gets \(lock.token) after \(last.token)")
            }
            if last.isHeld { report("two processes rely on \(lock.name) at once") }
        }
    }

    private func write(_ data: Keyspace<FencedWrites>, under lock: HeldLock) async {
        let isOutdated = latest[lock.name] !== lock
        var transaction = SpanningTransaction()
        let isCheckedFirst = random.chance(500)
        if isCheckedFirst { transaction.require(lock) }
        transaction.add(.init(lock: lock.name, token: lock.token), to: data)
        if !isCheckedFirst { transaction.require(lock) }
        do throws(KraftError) {
            try await transaction.commit(timeout: .seconds(1))
            counts.count("fenced writes")
            if isOutdated { report("a write with \(lock.token) takes effect after a later grant") }
        } catch {
            if error.code == .conflict { counts.count("refused writes") }
        }
    }

    private func changeGroups() async {
        await cluster.sleep(for: .milliseconds(random.number(in: 100...1_000)))
        let owners =
            cluster.directory?.table.groups.filter {
                $0.keyspace?.string == LockTable.keyspace && $0.part?.isEmpty == false
            }.map(\.name.string) ?? []
        guard let group = random.element(owners) else { return }
        do throws(KraftError) {
            if let other = random.element(owners.filter { $0 != group }) {
                try await cluster.merge(group, into: other)
            } else {
                try await cluster.split(group, at: random.element(names))
            }
            counts.count("changes of groups")
        } catch {
            cluster.simulation.note("a plan has failed: \(error)")
        }
    }
}
