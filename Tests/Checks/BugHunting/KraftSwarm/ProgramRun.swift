import KraftControl
import KraftTestKit

extension SeedReport {
    package static func ofPrograms(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        ProgramRun<ByHash>(seed: seed, log: log).run()
    }

    /// Like `ofPrograms`, with all routers, with read replicas and witnesses, and with a node that is lost for good.
    package static func ofRouters(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        seed.isMultiple(of: 2)
            ? ProgramRun<ByHash>(seed: seed, drawsLayouts: true, log: log).run()
            : ProgramRun<ByOrder>(seed: seed, drawsLayouts: true, log: log).run()
    }
}

/// Accounts that are lists of bookings: see `Bank`.
private struct Ledgers<Function: KeyPositioning & Sendable>: RecordStateMachine, KeyPositioning {
    static var keyFunction: KeyFunction { Function.keyFunction }

    struct Entry: Codable, BinaryCodable {
        var account: String
        /// Nil only reads the account.
        var booking: UInt64?
    }

    struct Query: Codable, BinaryCodable {
        var account: String
        /// It waits this long for the account to have more than `count` bookings.
        var waitMilliseconds = 0
        var count = 0
    }

    var records = Records<[UInt64]>()

    static func key(of entry: Entry) -> String { entry.account }
    static func key(of query: Query) -> String? { query.account }

    /// Replies with the number of bookings after a booking, and otherwise with all of them.
    mutating func apply(_ entry: Entry, at context: ApplyContext) -> [UInt64] {
        guard let booking = entry.booking else { return records[entry.account] ?? [] }
        records[entry.account, default: []].append(booking)
        return [UInt64(records[entry.account]?.count ?? 0)]
    }

    func answer(_ query: Query) -> [UInt64] { records[query.account] ?? [] }

    func longPollTimeout(for query: Query) -> Duration? {
        query.waitMilliseconds > 0 && answer(query).count <= query.count
            ? .milliseconds(query.waitMilliseconds) : nil
    }
}

/// Runs one seed of a user's program: a `Bank` in two keyspaces, with automatic placement.
///
/// Its tasks call on nodes and from outside the cluster: commands, queries that wait, transactions across keyspaces and in
/// sessions. An operator splits and merges groups, and in half of the seeds placement does so too. Each call must end, and
/// one order of all must explain every answer. Afterwards every node must serve.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class ProgramRun<Function: KeyPositioning & Sendable>: @unchecked Sendable {
    private typealias Books = Ledgers<Function>

    private static var accounts: [String] {
        Bank.accounts.map { String(decoding: $0.bytes, as: UTF8.self) }
    }
    private static var timeout: Duration { .seconds(2) }

    /// The routers and settings of the keyspaces; empty for a range and a hash router with the policy's settings.
    private var layouts: [KeyspaceLayout] = []
    private var lost: [NodeID] = []
    /// What reads that may be stale have seen of an account.
    private var staleReads: [(account: Int, bookings: [UInt64])] = []

    private let cluster: SimulatedCluster
    private var keyspaces: [SimulatedKeyspace<Books>] = []
    private var random: SeededRandom
    private var bank = Bank()
    private var isStopped = false
    private var busyClients = 0
    private var counts = Counts([
        "commands", "reads", "transactions", "transactions across keyspaces",
        "transactions in sessions",
        "without effect", "unknown", "splits", "merges",
    ])

    init(seed: UInt64, drawsLayouts: Bool = false, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 5_300)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        (plan.nodes, plan.duration) = (random.pick(3, 3, 4, 5), min(plan.duration, .seconds(5)))
        if drawsLayouts {
            plan.nodes = random.pick(3, 4, 4, 5, 6)
            for name in ["left", "right"] {
                layouts.append(
                    KeyspaceLayout(name, Function.keyFunction, nodeCount: plan.nodes, &random))
            }
        }
        plan.options.beginsWithOldestFormat = false
        // A group of three loses its clock if two of its nodes don't know the time.
        if plan.nodes > 4 { plan.faults.removeAll { $0.fault == .wallClockJump } }
        cluster = SimulatedCluster(plan, log: log)
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            try await openKeyspaces()
            var policy = PlacementPolicy()
            if !layouts.isEmpty { policy.replaceAfter = .seconds(20) }
            (policy.isDividing, policy.splitSizeBytes) = (random.chance(500), 1 << 10)
            try await cluster.setPolicy(policy)
            await cluster.withFaults {
                for _ in 0..<5 { repeatedly(every: 2...40) { [self] in await act() } }
                repeatedly(every: 100...1_000) { [self] in await changeGroups() }
                await cluster.sleep(for: Duration(cluster.plan.duration))
                isStopped = true
            }
            await awaitClients()
            if !layouts.isEmpty { await loseNode() }
            await cluster.waitForSweepers {
                guard let directory = cluster.directory,
                    !directory.plans.contains(where: \.isRunning)
                else { return nil }
                return cluster.machines(of: directory.table.groups.map(\.name), without: lost)
            }
            try await judge()
        }
    }

    private func openKeyspaces() async throws(KraftError) {
        for layout in layouts {
            keyspaces.append(
                try await cluster.keyspace(layout.name, layout.routing, settings: layout.settings) {
                    Books()
                })
            counts.count("keyspaces by \(layout.router)")
        }
        guard layouts.isEmpty else { return }
        keyspaces = [
            try await cluster.keyspace("left", .range(borders: ["c"])) { Books() },
            try await cluster.keyspace("right", .hash(groups: 2)) { Books() },
        ]
    }

    private func awaitClients() async {
        await cluster.wait(atMost: .seconds(150)) {
            busyClients > 0 ? "\(busyClients) calls don't end" : nil
        }
    }

    /// Destroys any one node under load. Every group must go on, and get the members that the other nodes allow.
    private func loseNode() async {
        await awaitMembers()
        isStopped = false
        for _ in 0..<5 { repeatedly(every: 2...20) { [self] in await act() } }
        await cluster.sleep(for: .microseconds(random.number(in: 100_000...300_000)))
        lost = [cluster.anyNode]
        simulation.destroy(lost[0])
        counts.count("lost nodes")
        await cluster.sleep(for: .milliseconds(300))
        isStopped = true
        await awaitClients()
        await awaitMembers()
    }

    private func awaitMembers() async {
        await cluster.wait(atMost: .seconds(200)) {
            layouts.lazy.compactMap { [self] in $0.unmetWish(in: cluster, without: lost) }.first
        }
    }

    private func repeatedly(
        every pause: ClosedRange<UInt64>, _ step: @escaping @Sendable () async -> Void
    ) {
        busyClients += 1
        Environment.spawn { [self] in
            while !isStopped {
                await step()
                await cluster.sleep(for: .milliseconds(random.number(in: pause)))
            }
            busyClients -= 1
        }
    }

    // MARK: Clients

    /// The keyspace of an account on a node; from outside the cluster if that is nil.
    private func keyspace(of account: Int, on node: NodeID?) -> Keyspace<Books> {
        let keyspace = keyspaces[account * 2 / Bank.accounts.count]
        return node.map(keyspace.on) ?? keyspace.onClient
    }

    private func act() async {
        let (number, node) = (bank.nextNumber, random.chance(300) ? nil : cluster.anyNode)
        var accounts = Array(Bank.accounts.indices)
        random.shuffle(&accounts)
        if !layouts.isEmpty, random.chance(100) { return await readStale(accounts[0], on: node) }
        let deal =
            switch random.below(10) {
            case 0: Bank.audit
            case 1, 2: Bank.Deal(steps: [.init(account: accounts[0])])
            default:
                Bank.transfer(
                    number, between: Array(accounts.prefix(random.pick(1, 1, 2, 2, 3))), &random)
            }
        bank.begin(deal, at: simulation.now)
        do throws(KraftError) {
            let replies = try await call(deal, on: node)
            guard deal.changesNothing else {
                return bank.booked(number, replies.map { Int($0.first ?? 0) }, at: simulation.now)
            }
            simulation.report(bank.read(number, replies, at: simulation.now))
        } catch {
            counts.count(error.code == .outcomeUnknown ? "unknown" : "without effect")
            simulation.report(bank.end(number, .failed(error), at: simulation.now))
        }
    }

    private func readStale(_ account: Int, on node: NodeID?) async {
        let consistency: ReadConsistency = random.pick(.local, .bounded(.seconds(1)))
        let query = Books.Query(account: ProgramRun.accounts[account])
        let bookings: [UInt64]? = try? await keyspace(of: account, on: node).read(
            query, consistency, timeout: ProgramRun.timeout)
        guard let bookings else { return }
        staleReads.append((account, bookings))
        counts.count("stale reads")
    }

    private func call(_ deal: Bank.Deal, on node: NodeID?) async throws(KraftError) -> [[UInt64]] {
        let entries = deal.steps.map {
            Books.Entry(account: ProgramRun.accounts[$0.account], booking: $0.booking)
        }
        let owners = deal.steps.map { keyspace(of: $0.account, on: node) }
        let (kind, replies): (String, [[UInt64]])
        if entries.count == 1, deal.changesNothing {
            let query = Books.Query(
                account: entries[0].account, waitMilliseconds: random.pick(0, 0, 50), count: .max)
            let consistency: ReadConsistency = random.pick(.linearizable, .lease)
            (kind, replies) = (
                "reads", [try await owners[0].read(query, consistency, timeout: ProgramRun.timeout)]
            )
        } else if entries.count == 1 {
            (kind, replies) = (
                "commands", [try await owners[0].propose(entries[0], timeout: ProgramRun.timeout)]
            )
        } else if owners.contains(where: { $0.name != owners[0].name }) {
            var transaction = SpanningTransaction()
            let steps = zip(entries, owners).map { transaction.add($0, to: $1) }
            let all = try await transaction.commit(timeout: ProgramRun.timeout)
            (kind, replies) = ("transactions across keyspaces", try steps.map(all.reply))
        } else if random.chance(500) {
            (kind, replies) = ("transactions in sessions", try await inSession(entries, owners[0]))
        } else {
            (kind, replies) = (
                "transactions",
                try await owners[0].transaction(entries, timeout: ProgramRun.timeout)
            )
        }
        counts.count(kind)
        return replies
    }

    /// Makes the transaction again while its outcome is unknown. Its first attempt has little time.
    private func inSession(_ entries: [Books.Entry], _ keyspace: Keyspace<Books>)
        async throws(KraftError) -> [[UInt64]]
    {
        let session = try await keyspace.openSession(timeout: ProgramRun.timeout)
        do throws(KraftError) {
            return try await session.transaction(
                entries, number: 1, timeout: .milliseconds(random.number(in: 1...100)))
        } catch {
            guard error.code == .outcomeUnknown else { throw error }
            guard
                let replies = try? await session.transaction(
                    entries, number: 1, timeout: ProgramRun.timeout)
            else { throw error }
            return replies
        }
    }

    // MARK: The operator

    private func changeGroups() async {
        let owners =
            cluster.directory?.table.groups.filter { $0.part?.isEmpty == false } ?? []
        guard let group = random.element(owners) else { return }
        let keys = ProgramRun.accounts.filter {
            group.part?.with(Function.keyFunction).contains(Array($0.utf8)) == true
        }
        let key = random.element(keys)
        let others = owners.filter { $0.keyspace == group.keyspace && $0.name != group.name }
        let kinds: [MemberKind] = simulation.kinds(of: group.name.string).map(\.kind)
        let node: KraftCluster = cluster.node(cluster.anyNode).cluster
        do throws(KraftError) {
            if !layouts.isEmpty, group.part?.placement == .key, random.chance(200), let key,
                let keyspace = group.keyspace
            {
                try await node.isolate(prefix: key, in: keyspace.string, timeout: .seconds(10))
                counts.count("isolated prefixes")
            } else if random.chance(400), let other = random.element(others) {
                try await cluster.merge(group.name.string, into: other.name.string)
                counts.count("merges")
            } else if random.chance(500) {
                try await node.split(group.name.string, at: key).wait(timeout: .seconds(10))
                counts.count("splits")
            } else {
                try await cluster.split(group.name.string, at: random.chance(200) ? nil : key)
                counts.count("splits")
            }
            if kinds.contains(.witness) { counts.count("changes of keys beside a witness") }
            if kinds.contains(.learner), !layouts.isEmpty {
                counts.count("changes of keys beside a read replica")
            }
        } catch {
            simulation.note("a plan has failed: \(error)")
        }
    }

    // MARK: The end

    private func judge() async throws {
        // Each node serves a write, and wakes the query that waits for it.
        for node in cluster.nodes where !lost.contains(node) {
            let (number, account) = (bank.nextNumber, random.below(Bank.accounts.count))
            let (name, keyspace) = (ProgramRun.accounts[account], keyspace(of: account, on: node))
            let count = try await keyspace.read(.init(account: name), timeout: .seconds(20)).count
            let query = Books.Query(account: name, waitMilliseconds: 30_000, count: count)
            async let woken = keyspace.read(query, timeout: .seconds(60))
            await cluster.sleep(for: .milliseconds(100))
            let deal = Bank.transfer(number, between: [account], &random)
            bank.begin(deal, at: simulation.now)
            _ = try await keyspace.propose(
                .init(account: name, booking: deal.steps[0].booking), timeout: .seconds(20))
            let written = cluster.now
            if try await woken.count <= count || cluster.now - written > .seconds(10) {
                simulation.report((.liveness, "a write doesn't wake a query on node \(node)"))
            }
        }
        var accounts: [[UInt64]] = []
        for (account, name) in ProgramRun.accounts.enumerated() {
            accounts.append(
                try await keyspace(of: account, on: nil).read(
                    .init(account: name), timeout: .seconds(20)))
        }
        for read in staleReads where !accounts[read.account].starts(with: read.bookings) {
            simulation.report(
                (
                    .ownership,
                    "a stale read has seen bookings that account \(read.account) never had"
                ))
        }
        for finding in bank.findings(accounts) { simulation.report(finding) }
    }
}
