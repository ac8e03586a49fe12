import KraftEngine
import KraftTestKit
import RaftCore

/// The machine of the simulator's guide, with the imports of that guide.
private struct Adder: StateMachine {
    var sum: Int64 = 0

    mutating func apply(_ command: Int64, at index: LogIndex) -> Int64 {
        sum &+= command
        return sum
    }

    mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        for (index, bytes) in batch {
            replies.append(apply(bytes.loadUnaligned(as: Int64.self), at: index))
        }
    }

    func answer(_ query: Void) -> Int64 { sum }
    func digest() -> UInt64 { UInt64(bitPattern: sum) }
    func snapshot() -> EncodedSnapshot<Int64> { EncodedSnapshot(sum) }
    mutating func restore(from pieces: inout SnapshotPieces) throws { sum = try pieces.decode() }
}

private struct Sum: SequentialModel {
    var initialState = 0
    /// Only a model that the checker has prepared accepts anything.
    var isPrepared = false

    func step(_ sum: Int, _ added: Int, _ answer: Int?) -> Int? {
        isPrepared && (answer == nil || answer == sum + added) ? sum + added : nil
    }

    func prepared(unheard: [Int], answers: [Int]) -> (model: Sum, unheard: [Int]) {
        (Sum(isPrepared: true), unheard)
    }
}

func useSimulator() throws {
    try expect(try survive(seed: 1), is: try survive(seed: 1))
    try refuseWhatCannotBeDecoded()
    try checkHistories()

    var plan = Plan(seed: 3)
    plan.duration = .seconds(1)
    try expect(SwarmRun(plan).run().isClean)
    try expect(Plan(text: "7 clients=1")?.seed, is: 7)
}

private func survive(seed: UInt64) throws -> UInt64 {
    let simulation = Simulation(seed: seed, nodes: 3, groups: ["sums"]) { _ in Adder() }
    simulation.run(for: .seconds(2))
    var told: Int64 = 0
    for round in 0..<30 {
        simulation.propose(on: simulation.nodeIDs[round % 3], group: "sums", 1) { outcome in
            if outcome.isDone { told += 1 }
        }
        if round == 5 { simulation.crash(simulation.leader(of: "sums") ?? 1) }
        if round == 12 { for node in simulation.nodeIDs { simulation.restart(node) } }
        if round == 15 { simulation.partition([2]) }
        if round == 22 { simulation.heal() }
        if round == 24 { simulation.slowDisk(3, for: .seconds(1)) }
        simulation.run(for: .milliseconds(200))
    }
    try expect(simulation.run(atMost: .seconds(30)) { simulation.isInStep("sums") })
    let read = simulation.read(on: 2, group: "sums", ())
    simulation.run(for: .seconds(5))
    try expect(told > 0 && simulation.answer(of: read).value ?? 0 >= told)
    try expect(simulation.machine(of: "sums", on: 1)?.sum, is: simulation.answer(of: read).value)
    try expect(simulation.violations.isEmpty)
    return simulation.traceHash
}

private func refuseWhatCannotBeDecoded() throws {
    var options = SimulationOptions()
    options.checks.commandsAreUnique = true
    let simulation = Simulation(seed: 2, options: options) { _ in Sentence() }
    simulation.run(for: .seconds(5))
    let refused = simulation.propose(on: 1, group: "group", .tooLong)
    let done = simulation.propose(on: 1, group: "group", "word")
    simulation.run(for: .seconds(5))
    try expect(simulation.outcome(of: refused).isRefused)
    try expect(simulation.outcome(of: done).value, is: "word")
    try expect(simulation.violations.isEmpty)
}

private func checkHistories() throws {
    var history = History<KeyValueModel>()
    let put = history.invoke(process: 1, on: "k", .put([1]), at: 1)
    history.end(put, .answered(.written(version: 8), at: 2))
    let checker = LinearizabilityChecker(KeyValueModel())
    try expect(checker.check(history).verdict, is: .linearizable)
    let get = history.invoke(process: 2, on: "k", .get, at: 3)
    history.end(get, .answered(.missing, at: 4))
    var lines = ""
    history.forEachJSONLine { lines += $0 + "\n" }
    try expect(checker.check(try History(jsonLines: Array(lines.utf8))).verdict, is: .violated)

    var sums = History<Sum>()
    sums.end(sums.invoke(process: 1, 5, at: 1), .answered(5, at: 2))
    try expect(LinearizabilityChecker(Sum()).check(sums).verdict, is: .linearizable)
}
