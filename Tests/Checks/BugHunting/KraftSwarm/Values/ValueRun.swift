import KraftControl
import KraftTestKit

extension SeedReport {
    package static func ofValues(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        ValueRun(seed: seed, log: log).run()
    }
}

/// Deploys a `ValueProgram` (I19). Only a mistake is refused, and then the earlier program serves
/// all keys. A mistake that changes a result is refused or, if Kraft can't prove it, counted.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class ValueRun: @unchecked Sendable {
    private typealias Failure = ValueClients.Failure

    /// Kraft compares a group's last written record if it is smaller than this.
    private static let comparedSizeBytes: Int = 900
    private static let busyKeys: [String] = ["a", "c", "e", "h", "k", "n", "r", "w"]
    /// These keys are written early, and may be the only ones with rich content.
    private static let rareKeys: [String] = ["d", "l", "x"]

    private let cluster: SimulatedCluster
    private let program: ValueProgram
    private let clients: ValueClients
    private let way: VersionRun.Way
    private let firstBorders: [String]
    private let richPermille: Int
    private let isMistakeRare: Bool
    private var borders: [String]
    private var labels: any Labels.Type
    private var random: SeededRandom
    private var counts = Counts(["deployments", "refusals", "migrations", "splits", "backups"])
    private var stage: String = "before the deployment"

    init(seed: UInt64, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 5_810)
        program = ValueProgram(&random)
        var plan = KraftTestKit.Plan(seed: seed)
        // Only a snapshot shows that a conversion can't read a record.
        way =
            program.edit == .partialConversion
            ? .stopAll
            : random.pick(.afterCrash, .afterCrash, .afterCrash, .oneByOne, .oneByOne, .stopAll)
        plan.nodes = way == .oneByOne ? 3 : random.pick(1, 1, 3)
        plan.options.beginsWithOldestFormat = false
        plan.options.limits.commandSizeBytes = 256 << 10
        plan.options.log.batchSizeBytes = 512 << 10
        plan.options.log.cacheSizeBytes = 1 << 20
        plan.options.log.segmentSizeBytes = 2 << 20
        cluster = SimulatedCluster(plan, isPlaced: false, log: log)
        labels = program.hasHashOrder ? HashedLabels<SortedLabels>.self : SortedLabels.self
        clients = ValueClients(cluster, program, first: program.record(isEdited: false, labels))
        firstBorders = random.pick(["m"], ["m"], ["m", "t"])
        borders = firstBorders
        richPermille = random.pick(0, 0, 300, 1_000)
        isMistakeRare = random.chance(500)
    }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            let title = "\(program.summary); \(way.rawValue) of \(cluster.nodes.count)"
            cluster.simulation.note(title)
            do {
                try await fill()
                try await deployEdit()
            } catch {
                cluster.simulation.report(
                    (.acknowledgement, Violation.editedPrograms + "\(title); \(stage): \(error)"))
            }
        }
    }

    // MARK: Writes

    private func fill() async throws {
        try await cluster.open(clients.first.definition(clients.name, borders: firstBorders))
        // A restart gives each node its own hash order.
        if program.hasHashOrder { try await deploy(isEdited: false, .allAtOnce) }
        for index in 0..<random.pick(0, 0, 0, 20) { try await send(put("b\(index)")) }
        for key in ValueRun.rareKeys { try await send(put(key, isRich: true)) }
        try await writeSome()
        if random.chance(250) {
            try await cluster.node(1).cluster.split("\(clients.name).1", at: "g").wait(
                timeout: .seconds(20))
            borders.append("g")
            counts.count("splits")
        }
        if random.chance(400) { await cluster.takeSnapshots(on: cluster.nodes) }
        var early: ValueWrite = put(
            random.pick(ValueRun.rareKeys) + random.pick("", "2"), isRich: true)
        early.showsMistake = true
        try await send(early)
        if program.isStrict || program.edit == .partialConversion {
            try await send(ValueWrite(key: early.key, operation: .put(RecordContent(number: -1))))
        }
        try await writeSome(showingMistake: !isMistakeRare)
        // A leader outvotes only a node that has started well after it.
        if way == .oneByOne { await cluster.sleep(for: .seconds(2)) }
        // No check covers an entry that a follower first applies with the next version.
        if way == .stopAll, program.isMistaken { await cluster.sleep(for: .milliseconds(500)) }
    }

    private func put(_ key: String, isRich: Bool = false) -> ValueWrite {
        ValueWrite(key: key, operation: .put(.drawn(isRich: isRich, &random)))
    }

    private func drawWrite(of key: String, showingMistake: Bool) -> ValueWrite {
        var write: ValueWrite = put(key, isRich: random.chance(richPermille))
        write.showsMistake = showingMistake
        if random.chance(550) {
            let amount: Int = program.isStrict ? random.pick(-200, 1, 1, 300) : random.below(9)
            write.operation =
                random.chance(150)
                ? .delete
                : .update(
                    amount, .init(name: "u\(clients.history.count)", seat: nil), isFirst: false)
        }
        return write
    }

    private func send(_ write: ValueWrite) async throws {
        try await clients.send([write], on: cluster.anyNode)
    }

    private func writeSome(showingMistake: Bool = false, on node: NodeID? = nil) async throws {
        for _ in 0..<random.number(in: 2...12) {
            var keys: [String] = ValueRun.busyKeys
            random.shuffle(&keys)
            let writes: [ValueWrite] = keys.prefix(random.chance(150) ? 2 : 1).map {
                drawWrite(of: $0, showingMistake: showingMistake)
            }
            try await clients.send(writes, on: node ?? cluster.anyNode)
        }
    }

    // MARK: Deployments

    private func deploy(
        isEdited: Bool, _ deployment: SimulatedDeployment,
        meanwhile: (_ restarted: [NodeID]) async throws -> Void = { _ in }
    ) async throws {
        var restarted: [NodeID] = []
        try await cluster.deploy(deployment) { node in
            labels = labels.next
            let type: any DrawnRecord.Type = program.record(isEdited: isEdited, labels)
            clients.types[node] = type
            restarted.append(node)
            return [
                try type.definition(
                    clients.name, borders: firstBorders, mistake: isEdited ? program.mistake : nil)
            ]
        } meanwhile: {
            try await meanwhile(restarted)
        }
    }

    private func deployEdit() async throws {
        stage = "in the deployment"
        var mustRefuse = program.edit == .partialConversion
        let missed = Failure(description: "the mistake isn't refused")
        do {
            try await deploy(
                isEdited: true,
                way == .oneByOne ? .oneByOne : way == .stopAll ? .allAtOnce : .afterCrash
            ) { restarted in
                if mustRefuse { throw missed }
                guard way == .oneByOne else { return }
                guard restarted.count == 1 else { return try await writeSome() }
                mustRefuse = try await writeFreshEntries(upgraded: restarted[0])
            }
        } catch let refusal as SimulationFailure {
            guard mustRefuse || program.mistake != nil && way != .stopAll else {
                throw Failure(description: "a false alarm: \(refusal.reason)")
            }
            cluster.simulation.note("refused: \(refusal.reason)")
            counts.count("refusals")
            return try await goBack()
        }
        stage = "after the deployment"
        counts.count("deployments")
        if try await hasUnprovenMistake() { return counts.count("unproven mistakes") }
        if !clients.type(on: 1).migrations.isEmpty {
            try await cluster.node(1).cluster.schemaPlan(of: clients.name).wait(
                timeout: .seconds(60))
            counts.count("migrations")
        }
        try await checkService()
        if random.chance(program.isStrict ? 600 : 100) { try await restoreBackup() }
    }

    /// Returns whether the upgraded node gets another result as a follower.
    private func writeFreshEntries(upgraded: NodeID) async throws -> Bool {
        let node: NodeID = random.pick(cluster.nodes.filter { $0 != upgraded })
        let isFollower = !groups(on: upgraded).contains { $0.role == .leader }
        let (earlier, start) = (clients.model, clients.history.count)
        try await clients.send(
            [drawWrite(of: random.pick(ValueRun.rareKeys), showingMistake: isFollower)], on: node)
        try await writeSome(showingMistake: isFollower && !isMistakeRare, on: node)
        let writes = Array(clients.history[start...].joined())
        let mistaken = clients.applying(writes, to: earlier, with: program.mistake)
        let type: any DrawnRecord.Type = clients.type(on: upgraded)
        return writes.contains { type.kept(mistaken[$0.key]) != type.kept(clients.model[$0.key]) }
    }

    private func goBack() async throws {
        stage = "after the refusal"
        await cluster.sleep(for: .seconds(2))
        if way == .afterCrash,
            cluster.nodes.allSatisfy({ groups(on: $0).contains { $0.state == .halted } })
        {
            // If a sound group took such a write, the earlier program would halt at it.
            for key in ["a-probe", "z-probe"] {
                let write: ValueWrite = drawWrite(of: key, showingMistake: true)
                _ = try? await clients.type(on: 1).send(
                    [write], to: clients.keyspace(on: 1), timeout: .milliseconds(600))
            }
        }
        for node in cluster.nodes {
            for group in groups(on: node).map(\.name.string)
            where clients.type(on: node).hasMigrated(
                cluster.simulation.machine(of: group, on: node))
            {
                throw Failure(description: "\(group) has taken its step alone")
            }
        }
        stage = "back at the earlier program"
        try await deploy(isEdited: false, .allAtOnce)
        try await checkService()
    }

    private func checkService() async throws {
        try await clients.readAll()
        try await writeSome()
        try await clients.readAll()
        try await cluster.waitUntilServing(cluster.nodes)
    }

    private func restoreBackup() async throws {
        stage = "with a backup"
        let backup = MemoryBackup()
        _ = try await ClusterBackup(
            [(cluster.backupNodes(of: clients.name), backup)], timeout: .seconds(10)
        ).run()
        let type: any DrawnRecord.Type = clients.type(on: 1)
        clients.name = "copy"
        for node in cluster.nodes { clients.types[node] = type }
        try await cluster.open(type.definition(clients.name, borders: firstBorders))
        try await type.restore(backup, into: cluster.backupNodes(of: clients.name))
        // A restore may leave out what it can't decode.
        for key in clients.model.filter({ $0.value.number < 0 }).keys.sorted() {
            try await send(random.chance(500) ? put(key) : ValueWrite(key: key, operation: .delete))
        }
        try await clients.readAll()
        counts.count("backups")
    }

    // MARK: What Kraft must prove

    private func groups(on node: NodeID) -> [GroupStatus] {
        cluster.process(of: node).definedGroups
    }
    private func groupIndex(of key: String) -> Int { borders.count { $0 <= key } }

    /// How many replays this node has neither confirmed nor refuted since its start.
    private func unprovenReplayCount(on node: NodeID) -> UInt64 {
        cluster.simulation.inspect(node) { engine, _ in engine.rareBranches.replaysUnproven } ?? 0
    }

    /// Whether a replay has changed results in a way that Kraft need only count, and has counted.
    private func hasUnprovenMistake() async throws -> Bool {
        guard program.mistake != nil, way == .afterCrash else { return false }
        var isUnproven = false
        for node in cluster.nodes {
            let differences = try await clients.differences(on: node)
            guard !differences.isEmpty else { continue }
            let change = "node \(node) has changed \(differences.map(\.key))"
            for group in 0...borders.count
            where isProvable(differences.filter { groupIndex(of: $0.key) == group }, in: group) {
                throw Failure(description: "\(change), which must be refused")
            }
            guard cluster.nodes.contains(where: { unprovenReplayCount(on: $0) > 0 }) else {
                throw Failure(description: "\(change), which is neither refused nor counted")
            }
            isUnproven = true
        }
        return isUnproven
    }

    private func isProvable(_ differences: [(key: String, served: RecordContent?)], in group: Int)
        -> Bool
    {
        if program.hasStableBytes, program.mistake != .otherOrder { return !differences.isEmpty }
        let lostCount: Int = differences.count { $0.served == nil }
        if lostCount != differences.count(where: { clients.model[$0.key] == nil }) { return true }
        // A transaction may write its records after later commands have written theirs.
        let calls = clients.history.filter { $0.contains { groupIndex(of: $0.key) == group } }
        guard calls.suffix(2).allSatisfy({ $0.count == 1 }), let key = calls.last?.first?.key,
            let content = clients.model[key], differences.contains(where: { $0.key == key })
        else { return false }
        return program.hasStableBytes
            || clients.first.init(content: content).encoded.count < ValueRun.comparedSizeBytes
    }
}
