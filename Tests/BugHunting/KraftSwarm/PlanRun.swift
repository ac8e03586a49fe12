import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

/// Runs one seed of a cluster that arranges itself: an operator begins plans at random, clients write, faults
/// happen, and the directory's leader is killed at each step of what it does (see `Keepers`).
///
/// In the end all plans must have ended, and the steward must have nothing left to do. Each group must have its
/// replicas on nodes that are there for it, each key one owner, and all groups together what clients were told.
/// In some seeds a node dies for good, and all this must hold without it.
package final class PlanRun {
    private let plan: KraftTestKit.Plan
    private let simulation: Simulation<ClusterMachine>
    private let injector: FaultInjector<ClusterMachine>
    private let keepers: Keepers
    /// As the cluster was founded, and as clients know it.
    private let firstRouter: Router
    private var router: Router
    private var random: SeededRandom
    private var counts = Counts(
        ["writes", "joins", "nodes dead for good"]
            + Goal.Kind.allCases.flatMap { kind in PlanRun.ends.map { "\(kind) \($0)" } })
    private var usedNames: Int
    private var isStopped = false
    /// A node that is away until the faults end, so that its replicas are replaced.
    private var absentee: NodeID?
    /// The node that dies for good, and when. No group is made so small that it needs that node.
    private let death: (node: NodeID, time: Nanoseconds)?
    private var hasSentNodeAway = false
    /// Before that the steward may have been quiet only because it couldn't work.
    private var calmBegan = Nanoseconds.zero
    private var lastID: UInt64 = 0
    private var acknowledged: [UInt64] = []

    /// Of the keyspace's groups, and of those to come.
    private static let names = (0..<24).compactMap { GroupName("part-\($0)") }
    private static let ends = ["begun", "done", "cancelled", "failed"]
    private static let clientCount = 3
    /// How many nodes the plans need that are left in the end. No group wants more replicas.
    private static let leastNodes = 3
    /// If the steward orders nothing for this long, it has nothing left to do. It repeats an order without
    /// effect after two seconds of the simulation.
    private static let quietTime = Nanoseconds.seconds(3)

    public init(seed: UInt64, log: ((String) -> Void)? = nil) {
        var random = SeededRandom(seed: seed, stream: 4_000)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.nodes = random.number(in: PlanRun.leastNodes...6)
        plan.duration = min(plan.duration, .seconds(6))
        plan.options.limits.commandSizeBytes = random.pick(2 << 10, 12 << 10)
        plan.faults.removeAll { !$0.fault.isOfKeyspaces }
        let first = Array(PlanRun.names.prefix(random.number(in: 1...4)))
        // Faults concern these and the directory. The others don't exist in the beginning.
        plan.groups = first.count + 1
        let router = PlanRun.router(first)
        simulation = Simulation(
            seed: seed, nodes: plan.nodes,
            groups: [Keepers.directory] + PlanRun.names.map(\.string), options: plan.options,
            voters: { $0 == .directory || first.contains($0) ? [1, 2, 3] : [] },
            makeMachine: { ClusterMachine(isDirectory: $0 == .directory) })
        simulation.log = log
        simulation.bootCrashPermille = plan.bootCrashPermille
        injector = FaultInjector(simulation, plan)
        var policy = PlacementPolicy()
        policy.isDividing = false
        policy.replaceAfter = random.pick(.seconds(10), .seconds(300))
        death = PlanRun.death(seed: seed, plan)
        if death != nil { policy.replaceAfter = min(policy.replaceAfter, .seconds(40)) }
        keepers = Keepers(
            simulation, router, policy, outsiders: simulation.nodeIDs.filter { $0 > 3 },
            random: SeededRandom(seed: seed, stream: 4_001))
        (self.plan, firstRouter, self.router, self.random) = (plan, router, router, random)
        usedNames = first.count
    }

    /// Every fourth seed has one, if a node is left to take over. It has random numbers of its own,
    /// so that the other seeds stay as they are.
    private static func death(
        seed: UInt64, _ plan: KraftTestKit.Plan
    ) -> (node: NodeID, time: Nanoseconds)? {
        var random = SeededRandom(seed: seed, stream: 4_002)
        guard plan.nodes > leastNodes, seed % 4 == 3 else { return nil }
        let node = NodeID(UInt32(random.number(in: 1...leastNodes + 1)))
        return (node, Nanoseconds(random.number(in: 0...plan.duration.rawValue)))
    }

    /// Each group gets the same share of the keys.
    private static func router(_ groups: [GroupName]) -> Router {
        let share = UInt64.max / UInt64(groups.count)
        let borders = groups.indices.map { $0 == 0 ? [] : AuditLog.key(of: share * UInt64($0)) }
        let ranges = groups.enumerated().map { place, group in
            KeyRange(
                start: borders[place], end: borders.dropFirst(place + 1).first, group: group)
        }
        guard let router = try? Router.range(ranges) else {
            preconditionFailure("each key has one owner")
        }
        return router
    }

    public func run() -> SeedReport {
        keepAlive()
        account()
        keepers.start()
        injector.start()
        operate()
        if random.chance(300) { sendAway(random.pick(simulation.nodeIDs)) }
        if let death {
            counts.count("nodes dead for good")
            simulation.after(death.time) { [self] in simulation.destroy(death.node) }
        }
        for _ in 0..<PlanRun.clientCount { act() }
        simulation.run(for: plan.duration)
        calmDown()
        judge()
        for plan in keepers.table.map({ Array($0.plans) }) ?? [] { count(plan) }
        counts.count("writes", acknowledged.count)
        counts += keepers.counts
        let report = SeedReport(simulation, counts)
        simulation.close()
        return report
    }

    private func count(_ plan: KraftDirectory.Plan) {
        counts.count("\(plan.goal.kind) begun")
        switch plan.outcome {
        case .done?: counts.count("\(plan.goal.kind) done")
        case .cancelled?: counts.count("\(plan.goal.kind) cancelled")
        case .failed?: counts.count("\(plan.goal.kind) failed")
        case nil: break
        }
    }

    /// Restarts nodes that were killed, or fenced themselves because their disks failed.
    private func keepAlive() {
        simulation.after(.seconds(1)) { [self] in
            for node in simulation.nodeIDs where node != absentee { simulation.restart(node) }
            keepAlive()
        }
    }

    private func sendAway(_ node: NodeID) {
        simulation.after(.milliseconds(random.number(in: 500...2_000))) { [self] in
            guard !isStopped else { return }
            absentee = node
            simulation.crash(node)
        }
    }

    /// The first groups begin to keep track of their keys. Before that, none can move.
    private func account() {
        simulation.after(.milliseconds(200)) { [self] in
            for (group, part) in firstRouter.parts {
                guard let leader = simulation.leader(of: group.string),
                    simulation.owned(by: group.string, on: leader) == nil
                else { continue }
                simulation.own(part, by: group.string, on: leader)
            }
            account()
        }
    }

    // MARK: The operator

    private func operate() {
        simulation.after(.milliseconds(random.number(in: 50...500))) { [self] in
            guard !isStopped else { return }
            if let directory = keepers.table,
                directory.table.keyspace(DirectoryEntries.keyspace) != nil
            {
                operate(directory)
            }
            operate()
        }
    }

    private func operate(_ directory: Directory) {
        let command: DirectoryCommand?
        switch random.below(12) {
        case 0:
            if let node = random.element(keepers.outsiders) { join(node, directory) }
            return
        case 1:
            let node = directory.table.nodes.first { $0.mode == .maintenance }
            command = node.map { .setMode($0.id, .active) }
        case 2:
            let plan = random.element(directory.plans.filter(\.isRunning))
            command = plan.map { .end($0.id, .cancelled) }
        default: command = goal(for: directory).map { .begin($0) }
        }
        if let command { propose(command) }
    }

    private func propose(_ command: DirectoryCommand) {
        guard let leader = simulation.leader(of: Keepers.directory) else { return }
        simulation.note("an operator wants: \(command)")
        keepers.propose(command, on: leader) { _ in }
    }

    /// A node that has left may come back, once the directory knows that it has left.
    private func join(_ node: NodeID, _ directory: Directory) {
        let isLeaving = directory.plans.contains { $0.isRunning && $0.goal == .leave(node) }
        guard !isLeaving, directory.table.node(node).map({ $0.mode == .left }) ?? true else {
            return
        }
        simulation.note("node \(node) joins")
        counts.count("joins")
        keepers.join(node)
    }

    /// Something to want. It needn't be possible.
    private func goal(for directory: Directory) -> Goal? {
        let table = directory.table
        let active = table.nodes.filter { $0.mode == .active }.map(\.id)
        let owners = table.groups.filter { $0.part?.isEmpty == false }.map(\.name)
        guard let node = random.element(active), let owner = random.element(owners),
            let group = random.element(table.groups.map(\.name))
        else { return nil }
        switch random.below(10) {
        case 0, 1, 2:
            guard usedNames < PlanRun.names.count else { return nil }
            usedNames += 1
            let key = AuditLog.key(of: random.next())
            let isThere = table.group(owner)?.part?.contains(position: key) ?? false
            return .split(owner, at: isThere ? key : nil, into: PlanRun.names[usedNames - 1])
        case 3: return .merge(owner, into: random.pick(owners))
        case 4:
            let borders = [random.next(), random.next()].sorted().map { AuditLog.key(of: $0) }
            return KeyPart(.key, from: borders[0], to: borders[1]).map {
                .move($0, from: owner, to: random.pick(owners))
            }
        case 5:
            let members = simulation.members(of: group.string)
            guard let old = random.element(members) else { return nil }
            let others = active.filter { !members.contains($0) }
            return .migrate(group, from: old, to: random.element(others) ?? node)
        case 6 where death != nil: return .copies(group, PlanRun.leastNodes)
        case 6: return .copies(group, random.number(in: 1...PlanRun.leastNodes))
        case 7 where death != nil:
            guard active.count > PlanRun.leastNodes, !hasSentNodeAway else { return nil }
            hasSentNodeAway = true
            return .leave(node)
        case 7: return active.count > PlanRun.leastNodes || random.chance(300) ? .leave(node) : nil
        case 8: return .maintenance(node)
        default: return .rebalance
        }
    }

    // MARK: Clients

    private func act() {
        simulation.after(.milliseconds(random.number(in: 5...80))) { [self] in
            guard !isStopped else { return }
            if random.chance(250), let id = random.element(acknowledged) {
                read(id)
            } else {
                write()
            }
        }
    }

    private func write() {
        // An odd factor gives each number its own id, and spreads them over all keys.
        lastID += 1
        let id = lastID &* 0x9E37_79B9_7F4A_7C15
        let (route, node) = address(of: id)
        simulation.propose(
            on: node, group: route.group.string,
            .write(AuditLog.Command(id: id, padding: random.below(64))), timeout: .seconds(2),
            route: route.epoch
        ) { [self] outcome in
            if outcome.isDone { acknowledged.append(id) }
            goOn(outcome.isRefused)
        }
    }

    private func read(_ id: UInt64) {
        let (route, node) = address(of: id)
        simulation.read(
            on: node, group: route.group.string, .contains(id),
            freshness: random.chance(500) ? .lease : .linearizable, timeout: .seconds(2),
            route: route.epoch
        ) { [self] outcome in
            if case .done(_, .contains(false)) = outcome {
                simulation.report(
                    (.acknowledgement, "a read of \(route.group) on node \(node) misses \(id)"))
            }
            goOn(outcome.isRefused)
        }
    }

    private func address(of id: UInt64) -> (Route, NodeID) {
        let route = router.route(AuditLog.key(of: id))
        let holders = simulation.holders(of: route.group.string)
        return (route, random.element(holders) ?? random.pick(simulation.nodeIDs))
    }

    /// Whoever was refused asks some node for a newer table.
    private func goOn(_ isRefused: Bool) {
        if isRefused {
            let node = random.pick(simulation.nodeIDs)
            for claims in [keepers.claims(on: node), simulation.claims(on: node)] {
                if let newer = try? router.learning(claims) { router = newer }
            }
        }
        act()
    }

    // MARK: The end

    private func calmDown() {
        guard simulation.violations.isEmpty else { return }
        simulation.note("the calm begins")
        isStopped = true
        absentee = nil
        keepers.spareLeaders()
        injector.endFaults()
        calmBegan = simulation.now
        simulation.run(for: .seconds(1))
        injector.startGroups()
        provideNodes()
        let isAtRest = simulation.run(atMost: .seconds(300), lookingEvery: .milliseconds(100)) {
            self.unrest == nil
        }
        guard !isAtRest, simulation.violations.isEmpty, let problem = unrest else { return }
        simulation.report((.liveness, problem))
    }

    /// Ends maintenance, and lets nodes come back if too few are left.
    private func provideNodes() {
        simulation.after(.milliseconds(500)) { [self] in
            if let directory = keepers.table {
                let nodes = directory.table.nodes
                for node in nodes where node.mode == .maintenance {
                    propose(.setMode(node.id, .active))
                }
                if holders(directory.table).count < PlanRun.leastNodes {
                    for node in keepers.outsiders { join(node, directory) }
                }
            }
            provideNodes()
        }
    }

    /// The nodes that are there for replicas in the end.
    private func holders(_ table: DirectoryTable) -> [NodeID] {
        table.nodes.filter { $0.mode == .active && $0.id != death?.node }.map(\.id)
    }

    /// What isn't yet as it should be; nil in the end.
    private var unrest: String? {
        guard let directory = keepers.table else { return "the directory has no leader" }
        let table = directory.table
        guard table.group(.directory) != nil, table.keyspace(DirectoryEntries.keyspace) != nil
        else { return "the directory doesn't list all groups" }
        if let plan = directory.plans.first(where: \.isRunning) {
            let reason = keepers.reason(for: plan, in: directory)
            return "plan \(plan.id), \(plan.goal), still waits for \(reason)"
        }
        // A node that would leave too few living ones waits for the dead one, and then stays.
        let isNeeded = death != nil && holders(directory.table).count <= PlanRun.leastNodes
        let owed = directory.plans.filter { $0.goal.kind != .leave || !isNeeded }
        if let plan = owed.first(where: PlanRun.hasStoodStill) {
            return "plan \(plan.id), \(plan.goal), was given up: \(plan.outcome ?? .done)"
        }
        let (time, errand) = keepers.lastErrand
        let since = max(time.rawValue, calmBegan.rawValue)
        guard simulation.now.rawValue - since > PlanRun.quietTime.rawValue else {
            return "the steward doesn't come to rest: \(errand)"
        }
        guard keepers.isKnown(table.version, except: death?.node) else {
            return "some node has an old table"
        }
        for group in table.groups {
            if let problem = problem(with: group, table) { return problem }
        }
        return leftover(table)
    }

    /// Nothing in the calm is a reason for replicas or leaders to stay until their plan's time is
    /// over.
    private static func hasStoodStill(_ plan: KraftDirectory.Plan) -> Bool {
        guard case .failed(let reason)? = plan.outcome else { return false }
        return ![.split, .merge, .move].contains(plan.goal.kind)
            && reason.hasPrefix("it wasn't done in time")
    }

    private func problem(with group: GroupRecord, _ table: DirectoryTable) -> String? {
        let name = group.name.string
        let active = holders(table)
        let members = simulation.kinds(of: name)
        let isRight =
            members.count == min(group.copies, active.count)
            && members.allSatisfy { $0.kind == .voter && active.contains($0.node) }
        if !isRight {
            let nodes = members.map { "\($0.kind) \($0.node)" }
            return "\(name) has \(nodes) instead of \(group.copies) voters on \(active)"
        }
        guard simulation.strays(of: name).isEmpty else {
            return "a former member keeps its replica of \(name)"
        }
        return simulation.isInStep(name) ? nil : "the replicas of \(name) differ"
    }

    /// A replica of a group that the directory doesn't list.
    private func leftover(_ table: DirectoryTable) -> String? {
        for name in PlanRun.names where table.group(name) == nil {
            for node in simulation.nodeIDs where !keepers.outsiders.contains(node) {
                // One that was away when the others were deleted may wait for them for ever.
                guard let replica = simulation.status(of: name.string, on: node),
                    replica.handsOver == nil, replica.splitOff == nil
                else { continue }
                return "node \(node) keeps its replica of \(name), which is gone"
            }
        }
        return nil
    }

    /// The directory lists what the groups say, and these are together one log that was never split.
    private func judge() {
        guard simulation.violations.isEmpty, let table = keepers.table?.table else { return }
        var parts: [(Claim, AuditLog)] = []
        for claim in table.claims(of: DirectoryEntries.keyspace) {
            let name = claim.group.string
            guard let leader = simulation.leader(of: name),
                let (part, epoch) = simulation.owned(by: name, on: leader),
                let machine = simulation.machine(of: name, on: leader),
                part == claim.part, epoch == claim.epoch
            else {
                simulation.report((.ownership, "\(name) owns other keys than the directory says"))
                return
            }
            parts.append((claim, machine.log))
        }
        for finding in AuditLog.findings(in: parts, acknowledged: acknowledged) {
            simulation.report(finding)
        }
        simulation.inspectDisks()
    }
}
