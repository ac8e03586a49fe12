import KraftEngine
import KraftRouting
import RaftCore

/// A whole cluster of production engines on a simulated network, disk and clock, from one seed.
///
/// This is a discrete-event simulator: one thread runs the scheduled events in order of time. The
/// same seed, options and calls give the same run in every process: `traceHash` shows it. The
/// invariants of Raft and of the log are checked after each turn of a node (a batch of events,
/// followed by `Engine.endTurn`). The checkers are called oracles. The first violation is added to
/// `violations` and stops the simulation.
///
/// ```swift
/// let simulation = Simulation(seed: 42, nodes: 3, groups: ["users"]) { _ in Tally() }
/// simulation.run(for: .seconds(2))
/// simulation.propose(on: 1, group: "users", 1) { outcome in print(outcome) }
/// simulation.crash(2)
/// simulation.run(for: .seconds(2))
/// precondition(simulation.violations.isEmpty)
/// ```
///
/// This file holds the state and the event loop. `World/Simulation+Nodes.swift` drives the engines,
/// and the other extensions in `World/` add the network, disks, requests and faults. Inside the
/// simulator, nodes and groups are identified by their positions in `nodes` and `groupNames`.
public final class Simulation<Machine: StateMachine> {
    /// The seed that determines the simulation's random choices.
    public let seed: UInt64
    /// The settings of the simulated network, disks, clocks and engines.
    @exclusivity(unchecked) public var options: SimulationOptions
    /// The names of the simulation's groups.
    @exclusivity(unchecked) public internal(set) var groupNames: [GroupName]
    /// The invariants that were broken so far. The first violation stops the simulation.
    @exclusivity(unchecked) public internal(set) var violations: [Violation] = []
    @exclusivity(unchecked) private var isApplying = false
    /// How often each fault and each rare branch has occurred so far.
    public var coverage: Coverage {
        var total = pastCoverage
        for node in nodes {
            total += node.disk.coverage
            if let rare = node.box?.engine.rareBranches { total.count(rare) }
        }
        return total
    }
    /// Called for each event that is worth a log line; for debugging a seed.
    @exclusivity(unchecked) public var log: ((String) -> Void)?
    /// Whether each request and message is logged as well.
    @exclusivity(unchecked) public var isLogVerbose = false

    /// Picks the commands that only the current version of the program can apply, for tests of
    /// upgrades (see `ProgramVersion`). By default there are none.
    public var isNewCommand: (Machine.Command) -> Bool = { _ in false }

    /// Called when a node has restarted. If it is set, the nodes' hosts open the groups.
    var didBoot: ((NodeID) -> Void)?
    let makeMachine: (GroupName) -> Machine
    // These fields are accessed at every event. Checking them for exclusive access would take a
    // quarter of the run time.
    @exclusivity(unchecked) var time: UInt64 = 0
    /// How far `skipWallTime` has put the true time ahead of `time`.
    var skippedMilliseconds: UInt64 = 0
    /// How many events have run without time advancing. Detects a livelock.
    @exclusivity(unchecked) private var eventsNow = 0
    /// The counters of `coverage`, except those that the running engines and the disks hold.
    @exclusivity(unchecked) var pastCoverage = Coverage()
    @exclusivity(unchecked) var queue = EventQueue<Scheduled>()
    @exclusivity(unchecked) var trace = TraceHash()
    package let transcript: Transcript? = .current
    @exclusivity(unchecked) var nodes: [SimulatedNode<Machine>] = []
    /// Unlike `nodes.count`, this needs no type metadata where the class isn't specialized.
    let nodeCount: Int
    @exclusivity(unchecked) var connections: [SimulatedConnection] = []
    /// One for each ordered pair of nodes, at `from * nodeCount + to`.
    @exclusivity(unchecked) var links: [SimulatedLink]
    @exclusivity(unchecked) var requests: [Request<Machine>] = []
    /// Requests of all kinds that haven't ended.
    @exclusivity(unchecked) public internal(set) var pendingRequests = 0
    @exclusivity(unchecked) var oracles: Oracles
    @exclusivity(unchecked) var turnsUntilLogMatch: Int
    /// Incremented to cancel scheduled faults: a fault does nothing if this has changed meanwhile.
    var faultEra = 0
    /// The state that the operators want each group to be in.
    @exclusivity(unchecked) var wishes: [GroupWish]
    /// The newest configuration that any node knows to be committed, by track (the oracles' number
    /// for one incarnation of a group).
    @exclusivity(unchecked) var memberships: [Raft.Configuration?] = []
    /// How many streams were corrupted or forged, and how many bad frames were found by processes
    /// that have ended. `checkBadFrames` compares the two.
    var badStreams: UInt64 = 0
    var badFramesFound: UInt64 = 0
    /// Old bytes that answer the next dial from one node (by position) to another.
    var oldAnswers: [(from: Int, to: Int, bytes: [UInt8])] = []
    /// A cache of valid hello frames by cluster id, for peers that aren't nodes of the cluster.
    var unknownPeerHellos: [String: [UInt8]] = [:]
    @exclusivity(unchecked) var networkRandom: SeededRandom
    @exclusivity(unchecked) var diskRandom: SeededRandom
    @exclusivity(unchecked) var turnRandom: SeededRandom
    var bootRandom: SeededRandom
    var workerRandom: SeededRandom
    package internal(set) var workerCounts = WorkerCounts()
    /// Of 1,000 starts, how many lose power again during recovery.
    public var bootCrashPermille = 0
    /// The only node whose disk was ever damaged.
    var decayingNode: Int?
    /// The node that runs on an older copy of its data folder, until its peers have readmitted it.
    var rolledBack: Int?

    /// Starts all nodes at time zero; each opens the groups that it votes in.
    ///
    /// There are at most 128 nodes, numbered from 1.
    /// The names of the at most 10,000 groups must be legal and distinct.
    /// `voters` are those of each group at its creation; by default
    /// `options.firstVoters`, or three of them in turn if they are more than 16.
    public init(
        seed: UInt64, nodes count: Int = 3, groups: [String] = ["group"],
        options: SimulationOptions = SimulationOptions(),
        voters: ((GroupName) -> [NodeID])? = nil,
        makeMachine: @escaping (GroupName) -> Machine
    ) {
        precondition(SimulationOptions.nodeCounts.contains(count), "1 to 128 nodes")
        precondition(groups.count <= SimulationOptions.groupLimit, "at most 10,000 groups")
        self.seed = seed
        nodeCount = count
        self.options = options
        self.makeMachine = makeMachine
        let names = groups.map { name in
            guard let name = GroupName(name) else { preconditionFailure("illegal name: \(name)") }
            return name
        }
        groupNames = names
        let everybody = (1...count).map { NodeID(UInt32($0)) }
        let first = Array(everybody.prefix(options.firstVoters ?? count))
        wishes = names.enumerated().map { number, name in
            let usual: [NodeID] =
                first.count <= Membership.memberLimit
                ? first : (0..<3).map { first[(number + $0) % first.count] }.sorted()
            return GroupWish(voters: voters?(name) ?? usual)
        }
        networkRandom = SeededRandom(seed: seed, stream: 1)
        diskRandom = SeededRandom(seed: seed, stream: 2)
        turnRandom = SeededRandom(seed: seed, stream: 3)
        bootRandom = SeededRandom(seed: seed, stream: 4)
        workerRandom = SeededRandom(seed: seed, stream: 5)
        links = Array(repeating: SimulatedLink(), count: count * count)
        oracles = Oracles(nodes: count)
        turnsUntilLogMatch = options.checks.turnsPerLogMatch
        for position in 0..<count {
            let random = SeededRandom(seed: seed, stream: 100 + UInt64(position))
            let disk = SimulatedDisk(random: random)
            disk.sizeBytes = options.disk.sizeBytes
            nodes.append(SimulatedNode(position: position, disk: disk))
        }
        for node in nodes {
            node.isSpare = node.position >= options.founderCount ?? count
            if !node.isSpare { boot(node) }
        }
    }

    /// Simulated time since the start.
    public var now: Nanoseconds { Nanoseconds(time) }
    /// The ids of all nodes, whether or not they are running.
    public var nodeIDs: [NodeID] { nodes.map { $0.id } }
    /// A hash over everything that has happened so far.
    public var traceHash: UInt64 { trace.value }

    // MARK: Running

    /// Lets simulated time pass. Stops early at the first violation.
    public func run(for span: Nanoseconds) { run(until: Nanoseconds(time + span.rawValue)) }

    /// Runs until this much time has passed since the start.
    public func run(until end: Nanoseconds) {
        while violations.isEmpty, let next = queue.nextTime, next <= end.rawValue {
            runNext()
        }
        if violations.isEmpty { time = max(time, end.rawValue) }
    }

    /// Runs until the condition holds, at most for this long. Returns whether it holds.
    public func run(atMost span: Nanoseconds, until condition: () -> Bool) -> Bool {
        let end = time + span.rawValue
        while !condition() {
            guard violations.isEmpty else { return false }
            guard let next = queue.nextTime, next <= end else {
                time = max(time, end)
                return condition()
            }
            runNext()
        }
        return true
    }

    /// Like `run(atMost:until:)`, for a condition that is expensive to check: checks it only once
    /// per `pause` of simulated time.
    public func run(
        atMost span: Nanoseconds, lookingEvery pause: Nanoseconds, until condition: () -> Bool
    ) -> Bool {
        let end = time + span.rawValue
        while !condition() {
            guard violations.isEmpty, time < end else { return false }
            run(until: Nanoseconds(min(end, time + pause.rawValue)))
        }
        return violations.isEmpty
    }

    /// Calls `body` after this much simulated time.
    public func after(_ span: Nanoseconds, _ body: @escaping () -> Void) {
        schedule(.run(body), after: span.rawValue)
    }

    /// Drops all scheduled events and pending requests. Scheduled events hold this object, so
    /// without this call a finished simulation would never be freed.
    public func close() {
        queue = EventQueue()
        requests.removeAll()
        log = nil
        didBoot = nil
    }

    func schedule(_ event: consuming Scheduled, after delay: UInt64) {
        queue.add(event, at: time + delay)
    }

    private func runNext() {
        guard let (next, event) = queue.removeFirst() else { return }
        eventsNow = next > time ? 0 : eventsNow + 1
        guard eventsNow < 1_000_000 else {
            report((.interface, "time stands still: a node asks to be woken again and again"))
            return
        }
        time = max(time, next)
        switch event {
        case .node(let event, let node, let bootEpoch):
            deliver(event, to: nodes[node], bootEpoch: bootEpoch)
        case .tick(let node, let bootEpoch, let number):
            tick(nodes[node], bootEpoch: bootEpoch, number: number)
        case .resume(let node, let bootEpoch): resume(nodes[node], bootEpoch: bootEpoch)
        case .readable(let connection, let stream, let isPoll):
            readable(connection, stream: stream, isPoll: isPoll)
        case .dial(let connection): dial(connection)
        case .closeNotice(let connection, let side): closeNotice(connection, side: side)
        case .disk(let step, let node, let bootEpoch):
            perform(step, nodes[node], bootEpoch: bootEpoch)
        case .run(let body): body()
        }
    }

    // MARK: Reporting

    /// Records a broken invariant, which stops the simulation. Does nothing for nil.
    package func report(_ finding: Finding?) {
        guard let finding else { return }
        violations.append(
            Violation(invariant: finding.invariant, message: finding.message, time: time))
        note("VIOLATION \(finding.invariant.rawValue): \(finding.message)")
        // The engine can't be read while it applies commands, so `endTurn` logs the state then.
        if violations.count == 1, !isApplying { describe() }
    }

    /// Ends an engine's turn. `apply` may report findings.
    func endTurn(
        of box: EngineBox, now: Instant, apply: (ApplyWork, inout ReplyBuffer) -> GroupTime?
    ) {
        let count = violations.count
        isApplying = true
        box.engine.endTurn(now: now, apply: apply)
        isApplying = false
        if count == 0, !violations.isEmpty { describe() }
    }

    /// Logs how each node sees each group.
    private func describe() {
        guard let log else { return }
        for node in nodes {
            guard let box = node.box else { continue }
            let due = node.clock.time(of: box.engine.nextWakeUp).map { "\($0 / 1_000) µs" }
            log("  node \(node.id) wants to be woken at \(due ?? "no time")")
            log(
                """
                    segments \(node.disk.segments.map(\.number)), preparing \
                \(node.preparations.map(\.number)), writing \(node.pendingWrite != nil)
                """)
        }
        for group in groupNames.indices { describe(group, log) }
    }

    private func describe(_ group: Int, _ log: (String) -> Void) {
        let name = groupNames[group]
        for node in nodes {
            guard let sample = sample(group, node) else {
                log("  \(name) on node \(node.id): not open")
                continue
            }
            let slot = node.replica(of: group)?.slot
            let incarnation = slot.flatMap { node.box?.engine.status(of: $0).incarnation } ?? 0
            log(
                """
                  \(name) on node \(node.id), life \(incarnation): \
                \(sample.role) in term \(sample.term), \
                leader \(sample.leader), commit \(sample.commit), applied \(sample.applied), \
                last \(sample.last)\(node.isPaused ? ", paused" : "")
                """)
            guard sample.role == .leader, let box = node.box, let slot else { continue }
            let replicas = box.engine.status(of: slot).replicas
                .map { "\($0.node): \($0.state) to \($0.matchIndex)" }
            log("    \(replicas.joined(separator: ", "))")
        }
    }

    /// Logs something that matters to a reader of the run.
    package func note(_ line: @autoclosure () -> String) {
        guard let log else { return }
        let micros = time / 1_000
        let fraction = String(micros % 1_000_000)
        let zeros = String(repeating: "0", count: 6 - fraction.count)
        log("\(micros / 1_000_000).\(zeros)\(fraction) s  \(line())")
    }

    /// Logs a detail that matters only when following every step.
    func detail(_ line: @autoclosure () -> String) {
        if isLogVerbose { note(line()) }
    }

    func position(of node: NodeID) -> Int {
        precondition((1...UInt32(nodes.count)).contains(node.rawValue), "no node \(node)")
        return Int(node.rawValue) - 1
    }

    func position(of group: String) -> Int {
        guard let position = groupNames.firstIndex(where: { $0.string == group }) else {
            preconditionFailure("no group \(group)")
        }
        return position
    }
}

/// An event in the simulation's queue. An event for a node names the node's boot epoch (the number
/// of its start), and is dropped if the node has restarted since.
///
/// The type doesn't depend on the state machine, so that the queue is specialized even if the state
/// machine comes from another module.
enum Scheduled {
    case node(NodeEvent, node: Int, bootEpoch: Int)
    case tick(node: Int, bootEpoch: Int, number: UInt64)
    case resume(node: Int, bootEpoch: Int)
    case readable(connection: Int, stream: Int, isPoll: Bool)
    case dial(connection: Int)
    case closeNotice(connection: Int, side: Int)
    case disk(DiskStep, node: Int, bootEpoch: Int)
    case run(() -> Void)
}

/// The state that the operators want a group to be in. A node that was down when it changed catches
/// up later.
struct GroupWish {
    /// The voters at the group's creation.
    var voters: [NodeID]
    /// Incremented each time the group is created again.
    var incarnation: UInt64 = 1
    var isWanted = true
    /// Whether a split may give its name to another group after it was removed.
    var isReusable = false
    /// Whether a change of its members was requested.
    var isChanged = false
    /// The oracles' number for this incarnation, once a node has created it.
    var track: Int?
}
