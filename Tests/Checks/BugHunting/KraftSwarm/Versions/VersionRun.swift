import KraftControl
import KraftTestKit

extension SeedReport {
    package static func ofVersions(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        var random = SeededRandom(seed: seed, stream: 5_800)
        let (edit, way) = (random.pick(ProgramEdit.all), random.pick(VersionRun.Way.allCases))
        let isCalm = way == .oneByOne && !edit.canShareRecords
        return VersionRun(edit, way, seed: seed, isCalm: isCalm, log: log).run()
    }
}

/// Deploys an edited state machine in one way (I19). The nodes serve what was acknowledged, or refuse.
/// After a refusal, the program that ran before finds all of it.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
package final class VersionRun: @unchecked Sendable {
    /// A column of the table in docs/reference/program-edits.md.
    package enum Way: String, CaseIterable, Sendable {
        case stopAll = "stop all"
        case oneByOne = "one by one"
        case afterCrash = "after a crash"
        case goBack = "go back"
        case restore = "restore a backup"
    }

    /// Why the last deployment was refused; nil if it works.
    package private(set) var refusal: String?
    private let cluster: SimulatedCluster
    private let clients: LedgerClients
    private let edit: ProgramEdit
    private let way: Way
    private let isCalm: Bool
    private var random: SeededRandom
    private var isWorking: Bool = false

    /// - Parameter isCalm: Whether the run has default settings, and no faults, splits and merges.
    package init(
        _ edit: ProgramEdit, _ way: Way, seed: UInt64, isCalm: Bool, log: ((String) -> Void)? = nil
    ) {
        (self.edit, self.way, self.isCalm) = (edit, way, isCalm)
        random = SeededRandom(seed: seed, stream: 5_802)
        var plan: KraftTestKit.Plan = isCalm ? .init(seed: seed) : .drawn(from: seed)
        (plan.nodes, plan.duration) = (3, min(plan.duration, .seconds(2)))
        plan.options.beginsWithOldestFormat = false
        cluster = SimulatedCluster(plan, isPlaced: random.chance(isCalm ? 0 : 250), log: log)
        clients = LedgerClients(cluster, edit)
        // Kraft can only report it if a leader first applies an entry under an undeclared rule. So with
        // faults, a seed meets such a rule only in entries that all replicas have noted.
        if edit.hasSilentRule { clients.amounts = isCalm ? [FirstLedger.largeAmount] : [1] }
        for name in ["deployments", "refusals", "migrations", "splits", "merges"] {
            clients.counts.count(name, 0)
        }
    }

    package func run() -> SeedReport {
        cluster.run(counting: clients.counts) { [self] in
            cluster.simulation.note("\(edit.name); \(way.rawValue)")
            try await cluster.open(edit.old.definition(clients.name))
            try await clients.writeAll()
            await cluster.takeSnapshots(
                on: cluster.nodes.filter { _ in isCalm || random.chance(700) })
            if random.chance(500) { try await underLoad {} }
            try await clients.writeAll()
            try await clients.readAll()
            switch way {
            case .stopAll: try await deploy(edit.new, over: edit.old, .allAtOnce)
            case .oneByOne: try await deploy(edit.new, over: edit.old, .oneByOne)
            case .afterCrash: try await deploy(edit.new, over: edit.old, .afterCrash)
            case .restore: try await restoreBackup()
            case .goBack:
                try await deploy(edit.new, over: edit.old, .allAtOnce)
                // After a refusal, the nodes have gone back already.
                if refusal.take() == nil { try await deploy(edit.old, over: edit.new, .allAtOnce) }
            }
        }
    }

    // MARK: Deployments

    private func deploy(
        _ next: any LedgerSource.Type, over last: any LedgerSource.Type,
        _ deployment: SimulatedDeployment
    ) async throws {
        clients.isSettled = false
        // A mistake is found by the notes, which don't cover the last moment before a crash.
        if edit.kind == .mistaken { await cluster.sleep(for: .seconds(1)) }
        do {
            try await underLoad {
                try await cluster.deploy([next.definition(clients.name)], deployment) {
                    for _ in 0..<6 { await clients.act() }
                }
            }
            // A replica that a fault had stopped replays its log only now.
            try await cluster.waitUntilServing(cluster.nodes)
        } catch let failure as SimulationFailure {
            refuse(next, because: failure.reason)
            let remedy: any LedgerSource.Type = isCalm ? last : edit.bridge ?? last
            try await cluster.deploy([remedy.definition(clients.name)], .allAtOnce)
            return try await judge(remedy)
        }
        try await judge(next)
    }

    private func restoreBackup() async throws {
        let (backup, copy) = (MemoryBackup(), "copy")
        _ = try await ClusterBackup(
            [(cluster.backupNodes(of: clients.name), backup)], timeout: .seconds(10)
        ).run()
        try await cluster.open(edit.new.definition(copy))
        do throws(KraftError) {
            try await edit.new.restore(backup, into: cluster.backupNodes(of: copy))
            clients.name = copy
        } catch {
            guard error.code == .storage else { throw error }
            refuse(edit.new, because: error.message)
            clients.name = "rescue"
            try await cluster.open(edit.old.definition(clients.name))
            try await edit.old.restore(backup, into: cluster.backupNodes(of: clients.name))
        }
        try await judge(refusal == nil ? edit.new : edit.old)
    }

    private func refuse(_ version: any LedgerSource.Type, because reason: String) {
        cluster.simulation.note("refused: \(reason)")
        refusal = reason
        clients.counts.count("refusals")
        if edit.kind != .mistaken, version == edit.new {
            clients.report("a false alarm: \(reason)")
        }
    }

    /// Checks that a version, which all nodes run, migrates, finds all data and takes writes.
    private func judge(_ version: any LedgerSource.Type) async throws {
        clients.counts.count("deployments")
        clients.isSettled = true
        try await clients.readAll()
        if !version.migrations.isEmpty {
            try await cluster.node(1).cluster.schemaPlan(of: clients.name).wait(
                timeout: .seconds(60))
            clients.counts.count("migrations")
        }
        try await clients.writeAll()
        try await clients.readAll()
        try await cluster.waitUntilServing(cluster.nodes)
    }

    // MARK: Load

    /// Runs `body` among faults, requests, splits and merges, unless the run is calm.
    private func underLoad(_ body: () async throws -> Void) async throws {
        guard !isCalm else { return try await body() }
        let end: Duration = cluster.now + Duration(cluster.plan.duration)
        try await cluster.withFaults {
            isWorking = true
            let workers = (0..<3).map { index in
                Environment.spawn { [self] in await work(isOperator: index == 0) }
            }
            var failure: (any Error)?
            do {
                await cluster.sleep(for: .milliseconds(random.number(in: 0...1_000)))
                try await body()
                await cluster.sleep(for: end - cluster.now)
            } catch { failure = error }
            isWorking = false
            for worker in workers { await worker.value }
            if let failure { throw failure }
        }
    }

    private func work(isOperator: Bool) async {
        while isWorking {
            await cluster.sleep(
                for: .milliseconds(random.number(in: isOperator ? 200...1_000 : 20...200)))
            guard isOperator else {
                await clients.act()
                continue
            }
            if let change = try? await cluster.splitOrMerge(
                at: LedgerClients.accounts, seed: random.next())
            {
                clients.counts.count(change)
            }
        }
    }
}
