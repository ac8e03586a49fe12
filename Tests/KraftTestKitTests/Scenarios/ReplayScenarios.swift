import KraftEngine
import KraftTestKit
import RaftCore
import Testing

/// Adds up its commands. A program with a `limit` skips those that are larger.
private struct Sum: RecordStateMachine {
    var records = Records<UInt64>()
    var limit: UInt64 = .max

    static func key(of amount: UInt64) -> String { "sum" }
    mutating func apply(_ amount: UInt64, at context: ApplyContext) -> UInt64 {
        if amount <= limit { records["sum", default: 0] += amount }
        return records["sum", default: 0]
    }
    func answer(_ key: String) -> UInt64? { records[key] }
}

/// Writes its sets in another order if `isReversed`, as another process would.
private struct Tagged: RecordStateMachine {
    struct Tags: Codable, BinaryCodable {
        var all = Set(0..<20), isReversed = false
        init(isReversed: Bool) { self.isReversed = isReversed }
        init(from decoder: any Decoder) throws { all = Set(try [Int](from: decoder)) }
        func encode(to encoder: any Encoder) throws {
            try all.sorted { isReversed ? $0 > $1 : $0 < $1 }.encode(to: encoder)
        }
    }
    var records = Records<Tags>()
    let isReversed: Bool

    static func key(of count: Int) -> String { "0" }
    mutating func apply(_ count: Int, at context: ApplyContext) -> Bool {
        for key in 0..<count { records["\(key)"] = Tags(isReversed: isReversed) }
        return true
    }
    func answer(_ key: String) -> Int? { records[key]?.all.count }
}

/// A cluster whose group has acknowledged the sum 13.
private final class Deployment {
    private final class Program { var limit: UInt64 = .max }

    let simulation: Simulation<Sum>
    private let program: Program

    init(nodes: Int = 3, _ configure: (inout SimulationOptions) -> Void = { _ in }) {
        var options = SimulationOptions()
        configure(&options)
        let program = Program()
        self.program = program
        simulation = Simulation(seed: 1, nodes: nodes, groups: ["g", "h"], options: options) { _ in
            Sum(limit: program.limit)
        }
        simulation.hasChangedProgram = true
        simulation.run(for: .seconds(4))
        add(3)
        add(10)
    }

    deinit {
        #expect(simulation.violations.isEmpty)
        simulation.close()
    }

    var all: [NodeID] { simulation.nodeIDs }
    var sums: [UInt64?] { all.map { simulation.machine(of: "g", on: $0)?.answer("sum") } }
    var halted: [NodeID] { all.filter { status($0)?.halt?.isReplayDifferent == true } }

    func status(_ node: NodeID) -> GroupStatus? { simulation.status(of: "g", on: node) }

    func add(_ amount: UInt64, to group: String = "g") {
        #expect(simulation.run(atMost: .seconds(10)) { simulation.leader(of: group) != nil })
        let request = simulation.propose(
            on: simulation.leader(of: group) ?? 1, group: group, amount)
        _ = simulation.run(atMost: .seconds(10)) { simulation.isEnded(request) }
        #expect(simulation.outcome(of: request).isDone)
    }

    func crashAfterASecond(_ nodes: [NodeID]) {
        simulation.run(for: .seconds(1))
        for node in nodes { simulation.crash(node) }
    }

    func stop() {
        for node in all { simulation.stopAsPlanned(node) }
        simulation.run(for: .seconds(6))
    }

    /// Starts the nodes that are down.
    func start(limit: UInt64, for span: Nanoseconds = .seconds(6)) {
        program.limit = limit
        for node in all { simulation.restart(node) }
        simulation.run(for: span)
    }
}

@Suite("A changed program and the log of the earlier one")
struct ReplayScenarios {
    private static let places: [SimulationOptions.Machines.Place] = [.declared, .offLoop, .onDisk]

    @Test(arguments: [1, 3], places)
    func `after a crash it is refused, however often, and the earlier one finds all`(
        nodes: Int, place: SimulationOptions.Machines.Place
    ) {
        let cluster = Deployment(nodes: nodes) { $0.machines.place = place }
        cluster.crashAfterASecond(cluster.all)
        for _ in 0..<2 {
            cluster.start(limit: 5)
            #expect(cluster.halted == cluster.all, "history was rewritten")
            #expect(cluster.simulation.leader(of: "g") == nil)
            cluster.stop()
        }
        cluster.start(limit: .max)
        #expect(cluster.halted.isEmpty && cluster.sums.allSatisfy { $0 == 13 })
        cluster.stop()
        cluster.start(limit: 5)
        #expect(cluster.halted.isEmpty && cluster.sums.allSatisfy { $0 == 13 })
    }

    @Test(arguments: [1, 3], places)
    func `a planned stop right after a write leaves nothing to replay`(
        nodes: Int, place: SimulationOptions.Machines.Place
    ) {
        let cluster = Deployment(nodes: nodes) { $0.machines.place = place }
        cluster.stop()
        cluster.start(limit: 5)
        #expect(cluster.halted.isEmpty && cluster.sums.allSatisfy { $0 == 13 })
        #expect(place == .onDisk || cluster.simulation.status(of: "h", on: 1)?.snapshot == nil)
    }

    @Test func `a change that gives the same results is not refused`() {
        let cluster = Deployment()
        cluster.crashAfterASecond(cluster.all)
        cluster.start(limit: 10)
        cluster.add(1)
        #expect(cluster.halted.isEmpty && cluster.sums.contains(14))
    }

    @Test func `a replay that can't be checked goes on and is counted, and replicas don't differ`()
    {
        var isReversed = false
        let simulation = Simulation(seed: 1, nodes: 3, groups: ["g"]) { _ in
            Tagged(isReversed: isReversed)
        }
        defer { simulation.close() }
        simulation.hasChangedProgram = true
        simulation.run(for: .seconds(4))
        simulation.propose(on: 1, group: "g", 5)
        simulation.run(for: .seconds(1))
        simulation.crash(3)
        isReversed = true
        simulation.restart(3)
        simulation.run(for: .seconds(6))
        #expect(simulation.metrics(on: 3)?.checksUnproven ?? 0 > 0)
        for node in simulation.nodeIDs {
            #expect(simulation.status(of: "g", on: node)?.state == .running)
            #expect(simulation.metrics(on: node)?.divergences == 0)
        }
    }

    @Test func `after a halt, the earlier program halts no other group`() {
        let cluster = Deployment()
        cluster.crashAfterASecond([3])
        // No note of node 3 covers this entry.
        cluster.add(10, to: "h")
        cluster.start(limit: 5, for: .milliseconds(950))
        #expect(cluster.simulation.machine(of: "h", on: 3)?.answer("sum") == nil)
        cluster.simulation.crash(3)
        cluster.start(limit: .max)
        #expect(cluster.simulation.status(of: "h", on: 3)?.halt == nil && cluster.halted.isEmpty)
        #expect(cluster.simulation.machine(of: "h", on: 3)?.answer("sum") == 10)
    }

    @Test func `a note outlives its segment`() {
        let cluster = Deployment(nodes: 1) {
            $0.log.segmentSizeBytes = 128 << 10
            $0.log.budgetSizeBytes = 512 << 10
            $0.limits.commandSizeBytes = 16 << 10
        }
        cluster.simulation.run(for: .seconds(1))
        for _ in 0..<300 { cluster.add(1, to: "h") }
        let kept = UInt64(cluster.simulation.logStatus(on: 1)?.segmentCount ?? 0)
        #expect(cluster.simulation.coverage[.segmentsPrepared] > kept + 3)
        cluster.crashAfterASecond([1])
        cluster.start(limit: 5)
        #expect(cluster.halted == [1], "history was rewritten")
    }

    @Test func `a halted replica takes no snapshot from another`() {
        let cluster = Deployment {
            ($0.snapshots.entryLimit, $0.snapshots.tailEntries) = (10, 1)
        }
        cluster.crashAfterASecond([3])
        for _ in 0..<20 { cluster.add(1) }
        cluster.start(limit: 5)
        #expect(cluster.halted == [3] && cluster.status(3)?.snapshot == nil)
        cluster.crashAfterASecond([3])
        cluster.start(limit: .max)
        #expect(cluster.sums == [33, 33, 33] && cluster.status(3)?.snapshot != nil)
    }

    @Test(arguments: [NodeID(1), 2, 3])
    func `what no note covers is compared, although the group is idle`(node: NodeID) {
        let cluster = Deployment()
        cluster.simulation.crash(node)
        cluster.start(limit: 5)
        // It halts only if another node leads.
        #expect(cluster.halted == (cluster.simulation.leader(of: "g") == node ? [] : [node]))
        #expect(cluster.all.compactMap { cluster.status($0)?.divergence?.nodes } == [[node]])
    }

    @Test(arguments: [SimulationOptions.Machines.Place.declared, .offLoop])
    func `a roll-out stops where a fresh command has another result, and going back mends that`(
        place: SimulationOptions.Machines.Place
    ) {
        let cluster = Deployment { $0.machines.place = place }
        func deploy(limit: UInt64) {
            cluster.simulation.stopAsPlanned(3)
            cluster.simulation.run(for: .seconds(6))
            cluster.start(limit: limit)
        }
        deploy(limit: 5)
        for (amount, halted) in [(UInt64(1), [NodeID]()), (10, [3])] {
            cluster.add(amount)
            cluster.simulation.run(for: .seconds(3))
            #expect(cluster.halted == halted)
        }
        deploy(limit: .max)
        #expect(cluster.halted.isEmpty && cluster.sums == [24, 24, 24])
    }
}
