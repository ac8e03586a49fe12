import KraftCalls
import KraftDirectory
import KraftTestKit

/// Takes backups while a `DrawnProgram` runs, and restores each of them afterwards.
///
/// A backup enters the program's history as a read of all records and deadlines. Restored, it must
/// equal a `PlainDictionary` that begins with that state and runs those deadlines.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class ScriptBackups<Machine: ScriptedMachine>: @unchecked Sendable {
    private struct Backup {
        var contents: BackupContents<TransactionalMachine<Machine>>
        var state: PlainDictionary.State
        /// The ticks at which it began and ended.
        var span: ClosedRange<UInt64>
    }

    private static var everything: Script { Script(id: 0, key: nil, scans: true) }

    private let keyspace: String
    private let clients: ScriptClients<Machine>
    private let cluster: SimulatedCluster
    private let clock: ScriptClock
    private let make: @Sendable () -> Machine
    private var random: SeededRandom
    private var backups: [Backup] = []
    private(set) var counts = Counts([
        "closures over two keyspaces", "backups", "restores", "deadlines after restores",
    ])

    init(
        of keyspace: String, _ clients: ScriptClients<Machine>, _ cluster: SimulatedCluster,
        _ clock: ScriptClock, make: @escaping @Sendable () -> Machine
    ) {
        self.keyspace = keyspace
        self.clients = clients
        self.cluster = cluster
        self.clock = clock
        self.make = make
        random = SeededRandom(seed: cluster.seed, stream: 8_703)
    }

    /// The ticks of the backup that was being taken at this tick, if any.
    func span(around tick: UInt64) -> ClosedRange<UInt64>? {
        backups.lazy.map(\.span).first { $0.contains(tick) }
    }

    // MARK: Backups

    /// Takes one or two backups at drawn moments. They must succeed unless there are faults.
    func takeSome() async {
        let isSteady: Bool = clients.steadyParts != nil
        for _ in 0..<(isSteady ? 1 : 2) {
            await cluster.sleep(for: .milliseconds(random.number(in: 0...(isSteady ? 100 : 400))))
            do { try await take(timeout: .seconds(isSteady ? 30 : 3)) } catch {
                cluster.simulation.note("a backup has failed: \(error)")
                if isSteady || !error.allowsBackupRetry {
                    clients.report("a backup fails: \(error)")
                }
            }
        }
    }

    private func take(timeout: Duration) async throws(KraftError) {
        let files = MemoryBackup()
        let start: UInt64 = clock.tick()
        _ = try await ClusterBackup([(cluster.backupNodes(of: keyspace), files)], timeout: timeout)
            .run()
        let end: UInt64 = clock.tick()
        let contents = try files.contents { [make] in TransactionalMachine(make()) }
        guard contents.isOneCut,
            let whole = try contents.loads(for: [KeyPart(allOf: .key)]).first?.machine?.machine
        else { return clients.report("a backup doesn't have each key once") }
        let state = PlainDictionary.State(
            numbers: try Machine.observations(in: whole.answer(Self.everything)).scanned,
            deadlines: Set(whole.pendingDeadlines))
        cluster.simulation.note("backup from \(start) to \(end): \(state.numbers.sorted(by: <))")
        clients.history.record(.backup(state), from: start, .answered(.replies([]), at: end))
        backups.append(Backup(contents: contents, state: state, span: start...end))
        counts.count("backups")
    }

    // MARK: Restores

    /// Restores each backup into a keyspace of its own, which has one of these routings.
    func restoreAll(into routings: [KeyspaceRouting]) async throws {
        guard cluster.simulation.violations.isEmpty else { return }
        var copies: [SimulatedKeyspace<Machine>] = []
        for index in backups.indices {
            backups[index].contents.sliceSizeBytes = random.pick(1, 64, 512)
            copies.append(
                try await cluster.keyspace(
                    "copy\(index)", random.pick(routings),
                    settings: KeyspaceSettings(isDividing: false), make))
        }
        var rest: [Int] = Array(backups.indices)
        if random.chance(300) { rest = await cluster.withFaults { await restore(rest) } }
        guard await restore(rest).isEmpty else {
            return clients.report("a restore fails in a healthy cluster")
        }
        for (backup, copy) in zip(backups, copies) {
            try await compare(copy.onClient, with: backup)
        }
    }

    /// Returns the indexes of the backups whose restores have failed.
    private func restore(_ indexes: [Int]) async -> [Int] {
        await indexes.mapAtOnce { [self] index -> Int? in
            let nodes: SimulatedBackupNodes = cluster.backupNodes(of: "copy\(index)")
            do throws(KraftError) {
                try await ClusterRestore(
                    backups[index].contents, into: nodes, timeout: .seconds(10)
                )
                .run()
                return nil
            } catch {
                cluster.simulation.note("a restore has failed: \(error)")
                // A failed restore may have opened all groups, whose deadlines have run since.
                return error.code == .conflict ? nil : index
            }
        }.compactMap { $0 }
    }

    private func compare(_ copy: Keyspace<Machine>, with backup: Backup) async throws {
        var entries: [History<PlainDictionary>.Entry] = []
        func record(_ operation: PlainDictionary.Operation, _ seen: [Observations], at tick: UInt64)
        {
            entries.append(
                .init(
                    process: entries.count, object: "", operation: operation, invoked: tick,
                    outcome: .answered(.replies(seen), at: tick + 1)))
        }
        if !backup.state.deadlines.isEmpty {
            for case .receipt(let script, _, let seen) in try await settledValues(of: copy)
            where backup.state.deadlines.contains(script.id) {
                record(.deadline(script), [seen], at: 1)
                counts.count("deadlines after restores")
            }
        }
        var numbers: [String: Int] = [:]
        for answer in try await copy.readAll(Self.everything, timeout: .seconds(60)) {
            numbers.merge(try Machine.observations(in: answer).scanned) { first, _ in first }
        }
        record(.end(numbers), [], at: 3)
        if let fault = PlainDictionary(initialState: backup.state).fault(in: History(entries)) {
            clients.report("\(copy.name) differs from its backup: \(fault)")
        }
        counts.count("restores")
    }

    /// All values, once no deadline is left or a minute has passed.
    private func settledValues(of copy: Keyspace<Machine>) async throws -> [ScriptedValue] {
        let end: Duration = cluster.now + .seconds(60)
        while true {
            let values: [ScriptedValue] = try await copy.scan(
                of: ScriptedValue.self, limit: 1_000, timeout: .seconds(60)
            ).records.map(\.value)
            if cluster.now >= end || values.allSatisfy({ $0.due == nil }) { return values }
            await cluster.sleep(for: .milliseconds(250))
        }
    }
}
