import KraftControl
import KraftTestKit

extension SeedReport {
    package static func ofOpenings(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        OpeningRun(seed: seed, log: log).run()
    }
}

private struct Balances: RecordStateMachine {
    var records = Records<Int>()

    static func key(of account: String) -> String { account }

    mutating func apply(_ account: String, at context: ApplyContext) -> Int {
        records[account, default: 0] += 1
        return records[account] ?? 0
    }

    func answer(_ account: String) -> Int { records[account] ?? 0 }
}

/// The founding arguments of a program's keyspace.
private struct Arguments {
    var borders: [String]
    /// Nil for a range router.
    var hashGroups: Int?
    var copies: Int

    var routing: KeyspaceRouting {
        hashGroups.map { .hash(groups: $0) } ?? .range(borders: borders)
    }

    init(isHashed: Bool, nodeCount: Int, _ random: inout SeededRandom) {
        borders = ["d", "h", "m", "t"].filter { _ in random.chance(400) }
        hashGroups = isHashed ? random.number(in: 1...4) : nil
        copies = random.pick(1, 3, 3, nodeCount)
    }

    /// These arguments with another routing, other copies, or both.
    func edited(nodeCount: Int, _ random: inout SeededRandom) -> Arguments {
        var other = Arguments(
            isHashed: (hashGroups != nil) != random.chance(100), nodeCount: nodeCount, &random)
        switch random.below(3) {
        case 0: other.copies = copies
        case 1: (other.borders, other.hashGroups) = (borders, hashGroups)
        default: break
        }
        return other
    }
}

/// Runs one seed of a program whose arguments are edited between its starts (I19). Each node serves what
/// was acknowledged, or refuses. In the end the first program finds all of it, and no group was founded
/// twice.
///
/// In some seeds a node opens the keyspace for the first time with edited arguments. In others the folders
/// are those of release 0.5.0, which have no descriptions. An operator splits and merges groups meanwhile.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class OpeningRun: @unchecked Sendable {
    private static let name: String = "accounts"
    private static let accounts: [String] = ["a", "e", "i", "k", "n", "r", "u", "z"]

    private let cluster: SimulatedCluster
    private let first: Arguments
    private let isPlaced: Bool
    private var random: SeededRandom
    /// Whether the nodes that start may get edited arguments.
    private var isEditing: Bool = false
    /// The nodes whose last start was refused. They get the first program again.
    private var refused: [NodeID] = []
    /// A node that doesn't open the keyspace in its first process.
    private var latecomer: NodeID?
    private var keyspaces: [NodeID: Keyspace<Balances>] = [:]
    /// The least and the most that each account may hold.
    private var bounds: [String: (least: Int, most: Int)] = [:]
    private var counts = Counts([
        "deposits", "reads", "edited programs that serve", "refused programs",
        "folders without descriptions", "first openings with edited arguments", "splits", "merges",
    ])

    init(seed: UInt64, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 5_700)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        (plan.nodes, plan.duration) = (random.pick(3, 3, 4), min(plan.duration, .seconds(3)))
        plan.options.beginsWithOldestFormat = false
        // A group of one node has no majority of clocks.
        plan.faults.removeAll { $0.fault == .wallClockJump }
        isPlaced = random.chance(250)
        first = Arguments(isHashed: random.chance(400), nodeCount: plan.nodes, &random)
        latecomer = random.chance(300) ? NodeID(UInt32(plan.nodes)) : nil
        cluster = SimulatedCluster(plan, isPlaced: isPlaced, log: log)
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }

    private func report(_ fault: String) {
        simulation.report((.acknowledgement, Violation.editedPrograms + fault))
    }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            if isPlaced || first.copies == cluster.nodes.count { latecomer = nil }
            cluster.withEachProcess { [unowned self] in runProgram(on: $0) }
            await awaitOpenings()
            // Groups that nobody has used haven't recorded their keys.
            for account in OpeningRun.accounts where random.chance(500) {
                await deposit(to: account, timeout: .seconds(20))
            }
            await rollOut()
            await cluster.withFaults {
                await work(until: cluster.now + Duration(cluster.plan.duration))
            }
            isEditing = false
            for node in cluster.nodes { restart(node) }
            await awaitOpenings()
            try await judge()
        }
    }

    // MARK: The program

    private func runProgram(on process: SimulatedProcess) {
        let node: NodeID = process.id
        keyspaces[node] = nil
        guard node != latecomer else { return }
        let isEdited: Bool = isEditing && !refused.contains(node) && random.chance(800)
        let arguments: Arguments =
            isEdited ? first.edited(nodeCount: cluster.nodes.count, &random) : first
        refused.removeAll { $0 == node }
        simulation.note("node \(node) opens the keyspace with \(arguments)")
        Environment.spawn { [self] in
            await cluster.sleep(for: .milliseconds(random.pick(0, 0, 30, 300)))
            do throws(KraftError) {
                let keyspace: Keyspace<Balances> = try await process.keyspace(
                    OpeningRun.name, arguments.routing, copies: arguments.copies
                ) { Balances() }
                guard process.isRunning else { return }
                keyspaces[node] = keyspace
                if isEdited { counts.count("edited programs that serve") }
            } catch {
                guard process.isRunning else { return }
                simulation.note("node \(node) can't open the keyspace: \(error)")
                if error.code == .conflict {
                    guard isEdited else { return report("the first program is refused: \(error)") }
                    counts.count("refused programs")
                }
                refused.append(node)
                restart(node)
            }
        }
    }

    private func restart(_ node: NodeID) {
        simulation.kill(node)
        simulation.restart(node)
    }

    private func awaitOpenings() async {
        await cluster.wait(atMost: .seconds(60)) {
            cluster.nodes.first { keyspaces[$0] == nil && $0 != latecomer }
                .map { "node \($0) doesn't open the keyspace" }
        }
    }

    /// Restarts one node after the other with edited arguments. A node that has neither a description
    /// nor a group must hear one that has, so there are no faults yet.
    private func rollOut() async {
        if random.chance(400) {
            counts.count("folders without descriptions")
            for process in cluster.allProcesses { process.removeDescriptions() }
        }
        isEditing = true
        var nodes: [NodeID] = cluster.nodes
        random.shuffle(&nodes)
        for node in nodes {
            if node == latecomer {
                counts.count("first openings with edited arguments")
                latecomer = nil
            }
            restart(node)
            await awaitOpenings()
            for _ in 0..<3 { await act() }
        }
    }

    // MARK: Clients

    private func work(until end: Duration) async {
        await withTaskGroup(of: Void.self) { tasks in
            for index in 0..<5 {
                tasks.addTask { [self] in
                    while cluster.now < end {
                        let pause: ClosedRange<Int> = index < 2 ? 200...1_500 : 5...60
                        await cluster.sleep(for: .milliseconds(random.number(in: pause)))
                        switch index {
                        case 0: restart(cluster.anyNode)
                        case 1: try? await changeGroups()
                        default: await act()
                        }
                    }
                }
            }
        }
    }

    private var anyKeyspace: Keyspace<Balances>? {
        random.element(cluster.nodes.compactMap { keyspaces[$0] })
    }

    private func act() async {
        let account: String = random.pick(OpeningRun.accounts)
        if random.chance(500) { return await deposit(to: account, timeout: .seconds(2)) }
        guard let keyspace = anyKeyspace else { return }
        try? await read(account, in: keyspace, timeout: .seconds(2))
    }

    private func deposit(to account: String, timeout: Duration) async {
        guard let keyspace = anyKeyspace else { return }
        let least: Int = bounds[account]?.least ?? 0
        bounds[account, default: (0, 0)].most += 1
        guard let balance = try? await keyspace.propose(account, timeout: timeout) else { return }
        counts.count("deposits")
        check(balance, of: account, atLeast: least + 1)
    }

    private func read(_ account: String, in keyspace: Keyspace<Balances>, timeout: Duration)
        async throws(KraftError)
    {
        let least: Int = bounds[account]?.least ?? 0
        check(try await keyspace.read(account, timeout: timeout), of: account, atLeast: least)
        counts.count("reads")
    }

    private func check(_ balance: Int, of account: String, atLeast least: Int) {
        let known: (least: Int, most: Int) = bounds[account] ?? (0, 0)
        if balance < least || balance > known.most {
            report("account \(account) has \(balance), not \(least) to \(known.most)")
        }
        bounds[account] = (max(known.least, balance), known.most)
    }

    private func changeGroups() async throws(KraftError) {
        let change: String? = try await cluster.splitOrMerge(
            at: OpeningRun.accounts, seed: random.next())
        if let change { counts.count(change) }
    }

    // MARK: The end

    private func judge() async throws {
        for keyspace in cluster.nodes.compactMap({ keyspaces[$0] }) {
            for account in OpeningRun.accounts {
                try await read(account, in: keyspace, timeout: .seconds(30))
            }
        }
        let table = try KeyspaceTable(OpeningRun.name, routing: first.routing)
        var ids: [GroupName: GroupID] = [:]
        // The groups that splits have made have a second dot.
        for group in cluster.allProcesses.flatMap(\.groups)
        where table.contains(group.name) && group.name.string.count(where: { $0 == "." }) == 1 {
            if !table.firstGroups.contains(group.name) {
                report("an edited program has founded \(group.name)")
            } else if ids.updateValue(group.id, forKey: group.name) ?? group.id != group.id {
                report("\(group.name) was founded twice")
            }
        }
    }
}
