import ArgumentParser
import Foundation
import KraftHarness
import KraftTestKit

@main
struct KraftChaos: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kraft-chaos",
        abstract: "Kills, stops and isolates real nodes, and checks the clients' history.")

    @Option(
        help: """
            The maximum number of client operations; with --bank, of acknowledged transactions; with \
            --splits or --placement, of acknowledged writes. With --upgrade-from, the requests \
            between two steps. (default: 100000; with --splits 10000000; with --placement none; \
            with --upgrade-from 2000)
            """)
    var operations: Int?
    @Option(help: "The maximum duration of faults and load, in seconds.") var seconds = 600
    @Option(help: "Determines the faults and operations, but not how the system schedules them.")
    var seed: UInt64 = .random(in: 1...999_999)
    @Option(
        name: .customLong("nodes"),
        help: "Nodes, 3 to 7; with --placement, 4 or 5. (default: 3; with --placement 5)")
    var nodeCount: Int?
    @Option(name: .customLong("disk-io"), help: "The nodes' way to the disk: auto or threads.")
    var diskIO: String?
    @Option(help: "Groups.") var groups = 4
    @Option(help: "Clients. Each sends one request at a time.") var clients = 16
    @Option(help: "Keys.") var keys = 48
    @Option(help: "Duration of leases in ms. Above 0, a third of the reads are lease reads.")
    var leaseMs = 0
    @Flag(help: "Damage the folders of nodes while they are down, instead.") var disks = false
    @Flag(help: "Split, merge and move groups under load, while their leaders are killed, instead.")
    var splits = false
    @Flag(
        help: """
            Instead, let the cluster arrange itself while three nodes and more join and leave, and \
            groups are split, merged and moved, all at random, and nodes are killed.
            """)
    var placement = false
    @Flag(
        help: """
            Instead, move money between accounts in any groups, in transactions, while nodes are \
            killed, stopped and isolated, and groups are split, merged and moved.
            """)
    var bank = false
    @Option(
        help: ArgumentHelp(
            "Instead, begin with this kraft-node, and upgrade the cluster node by node.",
            valueName: "path"))
    var upgradeFrom: String?
    @Option(
        help: ArgumentHelp(
            "Instead, let faults last, and count the requests that fail. Takes the compiled preload.c.",
            valueName: "library"))
    var steady: String?
    @Option(help: "With --splits: how many splits, and how many merges.") var changes = 100
    @Option(help: "With --splits or --placement: writes per second that the clients aim at.")
    var rate = 5_500
    @Option(help: "The file for the history.") var history = ""

    /// Any two groups must have a node in common, so that they can be merged.
    private static let placementNodes = 4...5
    private static let placementFounders = 3

    private var nodes: Int { nodeCount ?? (placement ? 5 : 3) }

    func validate() throws {
        guard (placement ? KraftChaos.placementNodes : 3...7).contains(nodes),
            (1...64).contains(groups), (1...256).contains(clients), (1...100_000).contains(keys),
            (1...1_000_000_000).contains(operations ?? 1),
            (1...86_400).contains(seconds), (0...10_000).contains(leaseMs),
            (1...10_000).contains(changes), (1...1_000_000).contains(rate)
        else { throw ValidationError("a number is out of bounds") }
        if [splits, disks, placement, bank, upgradeFrom != nil, steady != nil].count(where: { $0 })
            > 1
        {
            throw ValidationError(
                "only one of --splits, --disks, --placement, --bank, --steady and --upgrade-from")
        }
        if let upgradeFrom, !FileManager.default.isExecutableFile(atPath: upgradeFrom) {
            throw ValidationError("--upgrade-from: '\(upgradeFrom)' is not an executable file")
        }
    }

    func run() async throws {
        do {
            try await test()
        } catch let code as ExitCode {
            throw code
        } catch {
            // On the standard output, after all that led to it.
            say("chaos: \(error)")
            throw ExitCode(1)
        }
    }

    private func test() async throws {
        if let steady {
            guard try await SteadyRun(faultLibrary: URL(fileURLWithPath: steady).path).run() else {
                throw ExitCode(1)
            }
            return
        }
        let started = ContinuousClock.now
        let load = splits || placement ? "\(rate) writes/s wanted" : "\(clients) clients"
        say(
            "chaos: seed \(seed), \(nodes) nodes, \(groups) groups, "
                + (upgradeFrom.map { "beginning with \($0)" } ?? load))
        let cluster = try ChaosCluster(
            nodes: nodes, founders: placement ? KraftChaos.placementFounders : nil, groups: groups,
            leaseMilliseconds: leaseMs, flags: flags + (diskIO.map { ["--disk-io", $0] } ?? []))
        defer { cluster.destroy() }
        if let upgradeFrom {
            return try await UpgradeRun(
                cluster: cluster,
                old: URL(fileURLWithPath: upgradeFrom).resolvingSymlinksInPath().path, seed: seed,
                operations: operations ?? 2_000, seconds: seconds, historyPath: history
            ).run()
        }
        try await cluster.start()

        if splits || placement {
            return try await SplitsRun(
                cluster: cluster, seed: seed, changes: splits ? changes : nil, rate: rate,
                operations: operations ?? (splits ? 10_000_000 : .max), seconds: seconds,
                historyPath: history
            ).run()
        }
        let limit = operations ?? 100_000
        if bank {
            return try await BankRun(
                cluster: cluster, seed: seed, clients: clients, operations: limit, seconds: seconds
            ).run()
        }
        let book = HistoryBook(limit: limit)
        let nemesis: any Nemesis =
            disks
            ? DiskNemesis(cluster: cluster, seed: seed)
            : NodeNemesis(cluster: cluster, seed: seed)
        let end = ContinuousClock.now + .seconds(seconds)
        await withTaskGroup(of: Void.self) { tasks in
            for number in 0..<clients {
                let client = ChaosClient(
                    number: number, seed: seed, cluster: cluster, book: book, keys: keys,
                    usesLeases: leaseMs > 0)
                tasks.addTask { await client.run { ContinuousClock.now < end && !book.isFull } }
            }
            tasks.addTask { await nemesis.run(until: end, whileTrue: { !book.isFull }) }
            tasks.addTask {
                await showProgress(while: { ContinuousClock.now < end && !book.isFull }) {
                    "\(book.count) operations (\(book.summary)), \(nemesis.total) faults"
                }
            }
            await tasks.waitForAll()
        }
        if let failure = nemesis.failure {
            say("chaos: \(failure)")
            throw ExitCode(1)
        }
        try await cluster.heal()
        await readBack(cluster, book)
        try report(book, nemesis, took: ContinuousClock.now - started)
    }

    /// Of the nodes.
    private var flags: [String] {
        if upgradeFrom != nil { return UpgradeRun.nodeFlags }
        if placement { return ["--router", "range", "--placement", "automatic"] }
        return ["--placement", "manual"] + (splits || bank ? ["--router", "range"] : [])
    }

    /// After the faults, reads every key once through every node.
    private func readBack(_ cluster: ChaosCluster, _ book: HistoryBook) async {
        book.raiseLimit(by: keys * nodes)
        for node in 1...nodes {
            let client = ChaosClient(
                number: clients + node, seed: seed, cluster: cluster, book: book, keys: keys,
                usesLeases: false)
            for key in 0..<keys { await client.read(key: key, through: node) }
        }
    }

    private func report(
        _ book: HistoryBook, _ nemesis: any Nemesis, took: Duration
    ) throws {
        let history = book.history
        let path =
            self.history.isEmpty
            ? NSTemporaryDirectory() + "kraft-chaos-\(seed).jsonl" : self.history
        try history.write(to: path)
        say("faults: \(nemesis.summary)")
        say("answers: \(book.summary)")
        let checked = LinearizabilityChecker(KeyValueModel()).check(history)
        say("\(checked)")
        say("history: \(path)")
        say(
            "summary: \(disks ? "chaos-disk  " : "chaos       ") \(checked.operations) operations, "
                + "\(nemesis.total) faults, \(took.components.seconds) s: "
                + "\(checked.verdict.rawValue)")
        guard checked.verdict == .linearizable else { throw ExitCode(1) }
        guard checked.answered > 0 else {
            say("nothing was answered")
            throw ExitCode(1)
        }
    }
}

extension History<KeyValueModel> {
    func write(to path: String) throws {
        var text = ""
        forEachJSONLine { text += $0 + "\n" }
        try text.write(toFile: path, atomically: true, encoding: .utf8)
    }
}

/// Prints a line now and then, to show that a long run is alive.
func showProgress(while isWanted: () -> Bool, _ line: () -> String) async {
    var next = ContinuousClock.now + .seconds(10)
    while isWanted() {
        try? await Task.sleep(for: .milliseconds(100))
        guard ContinuousClock.now >= next else { continue }
        next = ContinuousClock.now + .seconds(10)
        say("  \(line())")
    }
}
