import KraftEngine
import KraftKeyValue
import KraftQueueMachine
import KraftSeeds
import RaftCore
import Testing

@testable import KraftCoordination
@testable import KraftTestKit

/// When something ends: after a duration, or at a time that its client has named by a right clock.
private struct Promise {
    let name: String
    let end: GroupTime
    let isNamed: Bool
    /// A named time may come once most wall clocks have shown it.
    var hasBeenShown: Bool = false
    /// A duration may stand still while all nodes are down.
    var delay: Duration = .zero
}

/// Sets all wall clocks to drawn errors, restarts nodes, and compares what lives with the promises.
private final class DrawnClocks<Machine: StateMachine> {
    /// The command that keeps a promise, given the milliseconds until its end.
    typealias Start = (Promise, UInt64) -> Machine.Command
    typealias Probe = (query: (String) -> Machine.Query, isAlive: (Machine.Answer) -> Bool)

    private let simulation: Simulation<Machine>
    private let seed: UInt64
    private var random: SeededRandom
    private var promises: [Promise] = []
    private var (error, previousError): (Duration, Duration) = (.zero, .zero)
    private var (aliveCount, goneCount): (Int, Int) = (0, 0)
    private let tolerance: Duration = .milliseconds(1_500)

    init(seed: UInt64, _ make: @escaping () -> Machine) {
        self.seed = seed
        random = SeededRandom(seed: seed)
        var options = SimulationOptions()
        options.snapshots.entryLimit = 10
        simulation = Simulation(
            seed: seed, nodes: seed % 2 == 0 ? 1 : 3, groups: ["g"], options: options
        ) { _ in make() }
    }

    deinit { simulation.close() }

    func run(namesTimes: Bool, start: Start, probe: Probe) throws {
        // The first error is there from the first start.
        for node in simulation.nodeIDs { simulation.kill(node) }
        setClocks(to: drawError())
        for node in simulation.nodeIDs { simulation.restart(node) }
        simulation.run(for: .seconds(2))
        for round in 0..<5 {
            for number in 0..<2 {
                let lifetime = Duration.seconds(5 + random.below(30))
                let promise = Promise(
                    name: "p\(round)-\(number)", end: simulation.wallClock + lifetime,
                    isNamed: namesTimes && number == 0)
                try write(start(promise, lifetime.wholeMilliseconds))
                promises.append(promise)
            }
            noteShownTimes()
            if random.below(3) == 0 { restartAll() }
            setClocks(to: round < 4 ? drawError() : .zero)
            // A single node follows its clock after ten seconds.
            for step in 1...4 {
                simulation.run(for: .milliseconds(3_500))
                try check(probe, isSteady: step == 4 || simulation.nodeIDs.count > 1)
            }
        }
        #expect(aliveCount > 0 && goneCount > 0, "seed \(seed)")
    }

    private func drawError() -> Duration {
        random.pick(.zero, .seconds(-7_200), .seconds(7_200), .seconds(-3 * 86_400))
    }

    private func setClocks(to next: Duration) {
        for node in simulation.nodeIDs { simulation.jumpWallClock(of: node, by: next - error) }
        (error, previousError) = (next, error)
    }

    private func restartAll() {
        for node in simulation.nodeIDs { simulation.kill(node) }
        for node in simulation.nodeIDs { simulation.restart(node) }
        simulation.run(for: .seconds(2))
        for index in promises.indices { promises[index].delay += .seconds(2) }
    }

    private func noteShownTimes() {
        let shown: GroupTime = simulation.wallClock + error + tolerance
        for index in promises.indices where promises[index].end <= shown {
            promises[index].hasBeenShown = true
        }
    }

    private func write(_ command: Machine.Command) throws {
        let request = simulation.propose(on: 1, group: "g", command, timeout: .seconds(8))
        _ = simulation.run(atMost: .seconds(10)) { self.simulation.isEnded(request) }
        try #require(simulation.outcome(of: request).isDone, "seed \(seed)")
    }

    /// The simulator's own reads pass no time, which a lock's status depends on.
    private func answer(_ query: Machine.Query) throws -> Machine.Answer {
        let node = simulation.nodes[0]
        let now: GroupTime? = node.box?.engine.time(
            of: node.replicas[0].slot, now: simulation.instant(node))
        return node.replicas[0].machine.answer(query, at: try #require(now))
    }

    private func check(_ probe: Probe, isSteady: Bool) throws {
        noteShownTimes()
        for promise in promises {
            let request = simulation.read(on: 1, group: "g", probe.query(promise.name))
            _ = simulation.run(atMost: .seconds(10)) { self.simulation.isEnded(request) }
            try #require(simulation.answer(of: request).isDone, "seed \(seed)")
            let isAlive: Bool = probe.isAlive(try answer(probe.query(promise.name)))
            let now: GroupTime = simulation.wallClock
            let shown: GroupTime = now + (isSteady ? error : min(error, previousError))
            let mustLive: Bool =
                now + tolerance < promise.end && !(promise.isNamed && promise.hasBeenShown)
            let mustBeGone: Bool =
                promise.isNamed
                ? shown > promise.end + tolerance : now > promise.end + promise.delay + tolerance
            #expect(isAlive ? !mustBeGone : !mustLive, "seed \(seed): \(promise) at \(now)")
            aliveCount += mustLive ? 1 : 0
            goneCount += mustBeGone ? 1 : 0
        }
    }
}

@Suite("Wall clocks that are set back and ahead")
struct DrawnClockTests {
    @Test(arguments: UInt64(1)...6)
    func `a key keeps its time to live or its named time`(seed: UInt64) throws {
        let key: (String) -> KeyBytes = { KeyBytes(Array($0.utf8))! }
        try DrawnClocks(seed: seed) { KeyValueStore() }.run(
            namesTimes: true,
            start: {
                .put(
                    key($0.name), value: [],
                    expiry: $0.isNamed ? .at($0.end) : .after(milliseconds: $1))
            }, probe: ({ .get(key($0)) }, { $0 != .missing }))
    }

    @Test(arguments: UInt64(7)...8)
    func `a job keeps its delay`(seed: UInt64) throws {
        try DrawnClocks(seed: seed) { QueueShard() }.run(
            namesTimes: false,
            start: { promise, lifetime in
                var job = NewJob(content: [1])
                job.delayMilliseconds = lifetime
                return QueueCommand(promise.name, .enqueue([job], creates: true))
            },
            probe: (
                { .status($0) },
                { if case .queues(let found) = $0 { found[0].counts[.ready] == 0 } else { false } }
            ))
    }

    @Test(arguments: UInt64(9)...10)
    func `a lock keeps its lease`(seed: UInt64) throws {
        let claimant = LockClaimant(owner: "me", nonce: 1)
        try DrawnClocks(seed: seed) { LockTable() }.run(
            namesTimes: false,
            start: { LockCommand($0.name, .acquire(claimant, ttl: $1, queueTTL: 0)) },
            probe: ({ LockQuery(name: $0) }, { $0?.remainingMilliseconds ?? 0 > 0 }))
    }
}
