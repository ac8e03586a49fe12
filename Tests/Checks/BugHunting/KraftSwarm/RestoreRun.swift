import KraftCalls
import KraftKeyValue
import KraftTestKit

/// Restores a bank's backup into a new cluster with other borders, while a swarm's faults happen.
///
/// The restore is killed at any step and run again. Clients read and write from the moment at which
/// all groups are closed. Whatever they are told must follow from the whole backup.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class RestoreRun: @unchecked Sendable {
    private static let keyspace = "restored"
    private static let killed = KraftError(.storage, "the restore was killed")

    private let cluster: SimulatedCluster
    private let contents: BackupContents<KeyValueStore>
    /// All of the backup.
    private let whole: KeyValueStore
    private var random: SeededRandom
    private var killsLeft = 3
    private var isKilled = false
    private var isDone = false
    private var counts = Counts()

    init(
        _ contents: BackupContents<KeyValueStore>, whole: KeyValueStore, seed: UInt64,
        log: ((String) -> Void)?
    ) {
        var plan = KraftTestKit.Plan.drawn(from: ~seed)
        (plan.nodes, plan.duration) = (3, .seconds(3))
        plan.options.beginsWithOldestFormat = false
        plan.options.limits.commandSizeBytes = 1_024
        let keyspace = try? KeyspaceDefinition(
            adopting: RestoreRun.keyspace, .range(borders: ["c", "f"])
        ) {
            KeyValueStore()
        }
        cluster = SimulatedCluster(plan, keyspaces: keyspace.map { [$0] } ?? [], log: log)
        var contents = contents
        contents.sliceSizeBytes = 512
        (self.contents, self.whole) = (contents, whole)
        random = SeededRandom(seed: seed, stream: 5_200)
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            cluster.startFaults()
            await restore(upTo: .closing)
            let client = Environment.spawn { [self] in
                while !isDone { await request(random.pick(Bank.accounts)) }
            }
            await restore(upTo: .opening)
            isDone = true
            await client.value
            await cluster.endFaults()
            for account in Bank.accounts { while await !request(account) {} }
            await cluster.waitForSweepers { cluster.machines(of: simulation.groupNames) }
            judge()
        }
    }

    // MARK: The restore

    /// Runs the restore again until it succeeds, as an operator does.
    private func restore(upTo phase: RestorePhase) async {
        while true {
            isKilled = false
            do throws(KraftError) {
                return try await ClusterRestore(contents, into: self, timeout: .seconds(2)).run(
                    upTo: phase)
            } catch {
                // Clients have written since a killed restore opened the last group.
                if error.code == .conflict, phase == .opening { return }
                simulation.note("a restore has failed: \(error)")
            }
        }
    }

    // MARK: Clients

    /// Returns whether it was served.
    @discardableResult
    private func request(_ account: KeyBytes) async -> Bool {
        await cluster.sleep(for: .milliseconds(random.number(in: 1...10)))
        let keyspace = cluster.process(of: cluster.anyNode).keyspace(RestoreRun.keyspace)
        let expected = whole.bookings(of: account)
        let isRight: Bool
        if random.chance(500) {
            guard let found = try? await keyspace.get(account) else { return false }
            isRight = found.value.withUnsafeBytes { Bank.bookings(in: $0) }.starts(with: expected)
        } else {
            var booking = Transaction()
            booking.add(.append(account, value: [UInt8](repeating: 0, count: 8)))
            let outcome = await keyspace.perform(booking, in: nil, timeout: .milliseconds(300))
            guard case .committed(let replies) = outcome,
                case .appended(let version, let length)? = KeyValueStore.Reply(bytes: replies[0])
            else { return false }
            let old = account.bytes.withUnsafeBytes { whole.version(of: $0) }
            isRight = version > old && Int(length) > 8 * expected.count
        }
        counts.count("served after restores")
        if !isRight { simulation.report((.transactions, "a group serves a part of a backup")) }
        return true
    }

    /// All groups must have their accounts as in the backup, and perhaps what clients have added.
    private func judge() {
        let router = cluster.clientKeyspace(RestoreRun.keyspace).router
        let groups = simulation.groupNames
        for (group, machine) in zip(groups, cluster.machines(of: groups) ?? []) {
            for account in Bank.accounts {
                let isOwn = router.route(account.bytes).group == group
                let bookings = machine.value(as: KeyValueStore.self)?.bookings(of: account)
                if bookings?.filter({ $0 != 0 }) != (isOwn ? whole.bookings(of: account) : []) {
                    return simulation.report((.transactions, "\(group) differs from the backup"))
                }
            }
        }
    }
}

/// The restore's way to the nodes, on which it may be killed.
extension RestoreRun: BackupNodes {
    func all() async -> [NodeID] { cluster.nodes }

    func send(
        _ request: [UInt8], to node: NodeID, timeout: Duration
    ) async throws(KraftError) -> KeyspaceAnswer {
        guard !isKilled else { throw RestoreRun.killed }
        let nodes = cluster.backupNodes(of: RestoreRun.keyspace)
        if case .load? = try? BackupRequest(encoded: request) { counts.count("pieces restored") }
        isKilled = killsLeft > 0 && random.chance(30)
        // A request may arrive twice. That of a killed restore is still on its way when the next run begins.
        if isKilled || random.chance(50) {
            Environment.spawn { _ = try? await nodes.send(request, to: node, timeout: timeout) }
        }
        guard isKilled else { return try await nodes.send(request, to: node, timeout: timeout) }
        killsLeft -= 1
        counts.count("restores killed")
        throw RestoreRun.killed
    }
}
