import KraftControl
import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

/// Runs one seed of a cluster that arranges itself: an operator begins plans at random, clients write, faults
/// happen, and the directory's leader is killed at each step of what it does (see `PlacementWatch`).
///
/// In the end all plans must have ended, and the steward must have nothing left to do. Each group must have its
/// replicas on nodes that are there for it, each key one owner, and all groups together what clients were told.
/// In some seeds a node dies for good, and all this must hold without it. In others a node's disk is emptied.
///
/// Three nodes found the cluster with one keyspace, and others join. The operator deletes a second keyspace,
/// `books`, and the nodes' programs open it again.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
package final class PlanRun: @unchecked Sendable {
    private let plan: KraftTestKit.Plan
    private let cluster: SimulatedCluster
    private let injector: FaultInjector<AnyMachine>
    private let policy: PlacementPolicy
    private let clients: [PlanClients]
    private var random: SeededRandom
    private var counts = Counts(
        [
            "writes", "joins", "nodes dead for good", "disks emptied", "names used again",
            "deletions of groups", "keyspaces made again", "writes to the second keyspace",
        ]
            + Goal.Kind.allCases.flatMap { kind in PlanRun.ends.map { "\(kind) \($0)" } })
    private var usedNames: Int
    private var reusedNames: Set<GroupName> = []
    /// The epochs that were seen of each group with a name.
    private var epochs: [GroupName: [GroupID: ClosedRange<Epoch>]] = [:]
    /// A node whose program lacks the second keyspace.
    private let unknownPeer: NodeID?
    /// Whether a node loses its data, by its death or its disk.
    private let hasLoss: Bool
    private var isStopped = false
    /// A node that is away until the faults end, so that its replicas are replaced.
    private var absentee: NodeID?
    /// The node that dies for good, and when. No group is made so small that it needs that node.
    private let death: (node: NodeID, time: Nanoseconds)?
    /// The nodes that haven't joined yet.
    private var spares: [NodeID]
    /// The nodes that were asked to leave. One that has left never comes back.
    private var leavers: [NodeID] = []
    private var isOver = false
    /// Before that the steward may have been quiet only because it couldn't work.
    private var calmBegan = Nanoseconds.zero

    private static let books = name("books")
    private static let booksRouting: KeyspaceRouting = .range(borders: ["\u{7f}"])
    private static let ends = ["begun", "done", "cancelled", "failed"]
    /// How many nodes the plans need that are left in the end. No group wants more replicas.
    private static let leastNodes = 3
    /// If the steward orders nothing for this long, it has nothing left to do. It repeats an order without
    /// effect after two seconds of the simulation.
    private static let quietTime = Nanoseconds.seconds(3)

    static func name(_ text: String) -> GroupName {
        guard let name = GroupName(text) else { preconditionFailure("illegal name: \(text)") }
        return name
    }

    static func keyspace(of group: GroupName) -> GroupName {
        group.string.hasPrefix("\(books).") ? books : GroupName.defaultKeyspace
    }

    public init(seed: UInt64, log: ((String) -> Void)? = nil) {
        var random = SeededRandom(seed: seed, stream: 4_000)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.nodes = random.number(in: PlanRun.leastNodes...7)
        plan.options.founderCount = PlanRun.leastNodes
        plan.duration = min(plan.duration, .seconds(6))
        plan.options.limits.commandSizeBytes = random.pick(2 << 10, 12 << 10)
        plan.faults.removeAll { !$0.fault.isOfKeyspaces }
        death = PlanRun.death(seed: seed, plan)
        hasLoss = death != nil || seed % 4 == 1
        // The groups' clocks are right only while most nodes are there and know the time.
        if hasLoss || plan.nodes > 4 { plan.faults.removeAll { $0.fault == .wallClockJump } }
        let first = (0..<random.number(in: 1...4)).map { PlanRun.name("part-\($0)") }
        // Faults concern these and the directory. The others don't exist in the beginning.
        plan.groups = first.count + 1
        let router = PlanRun.router(first)
        let store = KeyspaceDefinition(
            adopting: GroupName.defaultKeyspace.string, first: router, prefix: "part-"
        ) { ClusterMachine() }
        cluster = SimulatedCluster(plan, keyspaces: [store], isPlaced: true, log: log)
        injector = FaultInjector(cluster.simulation, plan)
        spares = Array(cluster.nodes.dropFirst(PlanRun.leastNodes))
        var policy = PlacementPolicy()
        policy.isDividing = random.chance(500)
        (policy.splitSizeBytes, policy.mergeAfter) = (4 << 10, .seconds(3))
        policy.replaceAfter = random.pick(.seconds(10), .seconds(300))
        let unknownPeer = !hasLoss && plan.nodes > 4 ? cluster.nodes.last : nil
        if hasLoss { policy.replaceAfter = min(policy.replaceAfter, .seconds(40)) }
        guard let booksRouter = try? PlanRun.booksRouting.router(of: PlanRun.books.string) else {
            preconditionFailure("the borders are legal")
        }
        clients = [
            PlanClients(GroupName.defaultKeyspace, number: 0, router, cluster),
            PlanClients(PlanRun.books, number: 1, booksRouter, cluster),
        ]
        (self.plan, self.policy, self.unknownPeer, self.random) = (
            plan, policy, unknownPeer, random
        )
        usedNames = first.count
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }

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
        cluster.run(counting: counts) { [self] in await play() }
    }

    private func play() async {
        cluster.withEachProcess { [unowned self] in runProgram(on: $0) }
        keepAlive()
        watch()
        simulation.options = cluster.plan.options
        (simulation.bootCrashPermille, cluster.placement.deathsLeft) = (plan.bootCrashPermille, 8)
        injector.start()
        operate()
        if random.chance(300) { sendAway(random.pick(simulation.nodeIDs)) }
        if let death {
            counts.count("nodes dead for good")
            simulation.after(death.time) { [self] in simulation.destroy(death.node) }
        }
        if hasLoss, death == nil { emptyDisk(of: random.pick(1, 2, 3)) }
        for keyspace in [0, 0, 0, 1] { clients[keyspace].act() }
        await cluster.sleep(for: Duration(plan.duration))
        await calmDown()
        await judge()
        for plan in cluster.directory.map({ Array($0.plans) }) ?? [] { count(plan) }
        counts.count("writes", clients[0].acknowledged.count)
        counts.count("writes to the second keyspace", clients[1].acknowledged.count)
        counts.count("names used again", epochs.values.count { $0.count > 1 })
        if cluster.placement.newest.keyspace(PlanRun.books)?.firstEpoch ?? .first > .first {
            counts.count("keyspaces made again")
        }
        counts += cluster.placement.counts
        isOver = true
        await cluster.sleep(for: .seconds(1))
    }

    /// Opens `books`, and again after each deletion.
    private func runProgram(on process: SimulatedProcess) {
        guard process.id != unknownPeer else { return }
        Environment.spawn { [self] in
            while process.isRunning, !isOver {
                if process.keyspaces.table(named: PlanRun.books.string) == nil {
                    _ = try? await process.keyspace(
                        locking: PlanRun.books.string, PlanRun.booksRouting, settings: settings()
                    ) { ClusterMachine() }
                }
                await cluster.sleep(for: .milliseconds(random.number(in: 50...1_000)))
            }
        }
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
            guard simulation.now < plan.duration, !isStopped else { return }
            absentee = node
            simulation.crash(node)
        }
    }

    private func emptyDisk(of node: NodeID) {
        simulation.after(.milliseconds(random.number(in: 100...700))) { [self] in
            guard !isStopped else { return }
            if simulation.emptyDisk(of: node) {
                counts.count("disks emptied")
            } else {
                emptyDisk(of: node)
            }
        }
    }

    private func watch() {
        for process in cluster.allProcesses where process.isRunning {
            watch(process.id, process.groups)
        }
        simulation.after(.milliseconds(200), watch)
    }

    /// What must hold at all times: a name and an epoch mean one group, and a node has only replicas
    /// that its program can open.
    private func watch(_ node: NodeID, _ groups: [GroupStatus]) {
        for group in groups {
            if node == unknownPeer, PlanRun.keyspace(of: group.name) == PlanRun.books {
                simulation.report((.interface, "node \(node) can't open \(group.name), but has it"))
            }
            guard group.owned != nil else { continue }
            let old = epochs[group.name]?[group.id] ?? group.epoch...group.epoch
            let seen = min(old.lowerBound, group.epoch)...max(old.upperBound, group.epoch)
            epochs[group.name, default: [:]][group.id] = seen
            if epochs[group.name]?.contains(where: {
                // The later group must have the later epochs, or routers wouldn't learn of it.
                $0.key != group.id
                    && ($0.value.overlaps(seen)
                        || $0.value.lowerBound > seen.upperBound
                            && cluster.placement.newest.isRemoved($0.key)
                            && cluster.placement.newest.group(group.name)?.id == group.id)
            }) == true {
                simulation.report((.ownership, "\(group.name) has the epochs of an earlier group"))
            }
        }
    }

    // MARK: The operator

    private func operate() {
        simulation.after(.milliseconds(random.number(in: 20...250))) { [self] in
            guard !isStopped else { return }
            if let directory = cluster.directory,
                directory.table.keyspace(GroupName.defaultKeyspace) != nil
            {
                operate(directory)
            }
            operate()
        }
    }

    private func operate(_ directory: Directory) {
        let table = directory.table
        // As an operator would do when the cluster is founded.
        if table.policy != policy { propose(.setPolicy(policy)) }
        let command: DirectoryCommand?
        switch random.below(16) {
        case 0, 6:
            if let node = random.element(spares) { join(node) }
            return
        case 1:
            let node = directory.table.nodes.first { $0.mode == .maintenance }
            command = node.map { .setMode($0.id, .active) }
        case 2:
            guard let plan = random.element(directory.plans.filter(\.isRunning)),
                let id = ClusterPlan.ID(plan.id.description)
            else { return }
            simulation.note("an operator cancels plan \(id)")
            return ask { try await $0.plan(id).cancel() }
        case 3:
            command = random.element(table.keyspaces.map(\.name)).map {
                .setKeyspace($0, settings())
            }
        case 4: command = .begin(.deleteKeyspace(PlanRun.books))
        case 5:
            let home = "dc\(random.below(3))"
            command = random.element(table.groups.map(\.name)).map { .setHome($0, home) }
        default: command = goal(for: directory).map { .begin($0) }
        }
        if let command { propose(command) }
    }

    /// With the larger size, groups that were split by themselves are merged again.
    private func settings() -> KeyspaceSettings {
        KeyspaceSettings(
            copies: hasLoss ? nil : random.pick(nil, 2, 3),
            splitSizeBytes: random.pick(2 << 10, 1 << 20), isDividing: random.pick(nil, true))
    }

    private func freeName(_ table: DirectoryTable) -> GroupName? {
        simulation.groupNames.first { name in
            name.string.hasPrefix("part-") && table.group(name) == nil && table.wasRemoved(name)
                && !reusedNames.contains(name)
        }
    }

    /// For a group that is split off another one: that of a removed group, if there is one.
    private func newName(besides other: GroupName, _ table: DirectoryTable) -> GroupName {
        let isBook = PlanRun.keyspace(of: other) == PlanRun.books
        let free = isBook ? nil : freeName(table)
        usedNames += 1
        let name =
            free ?? PlanRun.name(isBook ? "\(PlanRun.books).0.\(usedNames)" : "part-\(usedNames)")
        if free != nil { reusedNames.insert(name) }
        return name
    }

    private func propose(_ command: DirectoryCommand) {
        simulation.note("an operator wants: \(command)")
        guard case .begin(.leave(let node)) = command else {
            return ask { try await $0.propose(command, .milliseconds(500)) }
        }
        if !leavers.contains(node) { leavers.append(node) }
        ask { _ = try await $0.drain(node, timeout: .milliseconds(500)) }
    }

    /// Makes a call on any node. It may fail.
    private func ask(_ call: @escaping @Sendable (KraftCluster) async throws -> Void) {
        let node: any KraftClusterNode = cluster.node(cluster.anyNode)
        Environment.spawn { try? await call(node.cluster) }
    }

    private func join(_ node: NodeID) {
        simulation.note("node \(node) joins")
        counts.count("joins")
        spares.removeAll { $0 == node }
        simulation.admit(node)
    }

    /// Whether enough nodes would be left for the end, the spare ones among them.
    private func mayLeave(_ node: NodeID) -> Bool {
        let others = cluster.nodes.filter { ![node, unknownPeer, death?.node].contains($0) }
        return others.count { !leavers.contains($0) } >= PlanRun.leastNodes
    }

    /// The processes of the nodes that are in the cluster.
    private func members(_ table: DirectoryTable) -> [SimulatedProcess] {
        cluster.allProcesses.filter { table.node($0.id)?.mode != .left && $0.id != death?.node }
    }

    /// Something to want. It needn't be possible.
    private func goal(for directory: Directory) -> Goal? {
        let table = directory.table
        let active = table.nodes.filter { $0.mode == .active }.map(\.id)
        let owners = table.groups.filter { $0.part?.isEmpty == false }.map(\.name)
        guard let node = random.element(active), let owner = random.element(owners),
            let group = random.element(table.groups.map(\.name))
        else { return nil }
        let keyspace = PlanRun.keyspace(of: owner)
        let others = owners.filter { PlanRun.keyspace(of: $0) == keyspace }
        let borders = [random.next(), random.next()].sorted().map { AuditLog.key(of: $0) }
        let range = KeyPart(.key, from: borders[0], to: borders[1])
        let isNameFree = freeName(table) != nil && keyspace != PlanRun.books
        switch isNameFree && random.chance(500) ? random.pick(0, 10) : random.below(13) {
        case 0, 1:
            let key = AuditLog.key(of: random.next())
            let isThere = table.group(owner)?.part?.contains(position: key) ?? false
            return .split(owner, at: isThere ? key : nil, into: newName(besides: owner, table))
        case 2, 3: return .merge(owner, into: random.pick(others))
        case 10, 11:
            var nodes = active.filter { $0 != unknownPeer }
            random.shuffle(&nodes)
            let replicas = nodes.prefix(
                hasLoss || random.chance(500) ? 0 : random.number(in: 1...3))
            return try? directory.creation(
                of: newName(besides: owner, table), in: keyspace,
                part: random.chance(300) ? nil : range, replicas: Array(replicas))
        case 12:
            let goal = table.groups.lazy.compactMap { [cluster, simulation] group -> Goal? in
                let name = group.name.string
                let log =
                    simulation.groupNames.contains(group.name)
                    ? simulation.leader(of: name).flatMap {
                        cluster.machine(of: group.name, on: $0)
                    }?
                    .log : nil
                return log.flatMap {
                    try? directory.deletion(of: group.name, keyCount: $0.ids.count)
                }
            }.first { _ in true }
            if goal != nil { counts.count("deletions of groups") }
            return goal
        case 4: return range.map { .move($0, from: owner, to: random.pick(others)) }
        case 5:
            simulation.allow(group)
            let members = simulation.members(of: group.string)
            guard let old = random.element(members) else { return nil }
            let others = active.filter { !members.contains($0) }
            return .migrate(group, from: old, to: random.element(others) ?? node)
        case 6 where hasLoss: return .copies(group, PlanRun.leastNodes)
        case 6: return .copies(group, random.number(in: 1...PlanRun.leastNodes))
        case 7 where hasLoss:
            return active.count > PlanRun.leastNodes && leavers.isEmpty && mayLeave(node)
                ? .leave(node) : nil
        case 7: return mayLeave(node) ? .leave(node) : nil
        case 8: return .maintenance(node)
        default: return .rebalance
        }
    }

    // MARK: The end

    private func calmDown() async {
        guard simulation.violations.isEmpty else { return }
        simulation.note("the calm begins")
        absentee = nil
        injector.endFaults()
        // Under heavy faults few plans get far. Those that build on each other need some calm.
        if plan.seed % 3 == 0 {
            await cluster.sleep(for: .seconds(1))
            injector.startGroups()
            await cluster.sleep(for: .seconds(4))
        }
        isStopped = true
        for keyspace in clients { keyspace.isStopped = true }
        cluster.placement.deathsLeft = 0
        simulation.after(.seconds(2)) { [self] in
            let roomy = KeyspaceSettings(splitSizeBytes: 1 << 20, isDividing: true)
            if plan.seed % 2 == 0 { propose(.setKeyspace(GroupName.defaultKeyspace, roomy)) }
        }
        calmBegan = simulation.now
        await cluster.sleep(for: .seconds(1))
        injector.startGroups()
        provideNodes()
        await cluster.wait(atMost: .seconds(300)) { unrest }
    }

    /// Ends maintenance, and lets spare nodes join if too few are left.
    private func provideNodes() {
        simulation.after(.milliseconds(500)) { [self] in
            if let directory = cluster.directory {
                let nodes = directory.table.nodes
                for node in nodes where node.mode == .maintenance {
                    propose(.setMode(node.id, .active))
                }
                if holders(directory.table).count(where: { $0 != unknownPeer }) < PlanRun.leastNodes
                {
                    for node in spares { join(node) }
                }
                giveUpBooksIfLost(directory)
            }
            provideNodes()
        }
    }

    /// A keyspace that is founded while nodes are away may be too small to survive a node's death.
    private func giveUpBooksIfLost(_ directory: Directory) {
        let isLost = directory.table.groups.contains { group in
            guard group.keyspace == PlanRun.books, let death else { return false }
            simulation.allow(group.name)
            let members = simulation.members(of: group.name.string)
            let voters = members.isEmpty ? group.founders : members
            return voters.count < 3 && voters.contains(death.node)
        }
        guard isLost else { return }
        let creation = directory.plans.first { $0.isRunning && $0.goal.kind == .createKeyspace }
        propose(creation.map { .end($0.id, .cancelled) } ?? .begin(.deleteKeyspace(PlanRun.books)))
    }

    /// The nodes that are there for replicas in the end.
    private func holders(_ table: DirectoryTable) -> [NodeID] {
        table.nodes.filter { $0.mode == .active && $0.id != death?.node }.map(\.id)
    }

    /// What isn't yet as it should be; nil in the end.
    private var unrest: String? {
        guard let directory = cluster.directory else { return "the directory has no leader" }
        let table = directory.table
        guard table.group(.directory) != nil, table.keyspace(GroupName.defaultKeyspace) != nil
        else { return "the directory doesn't list all groups" }
        if let plan = directory.plans.first(where: \.isRunning) {
            let leader = simulation.leader(of: GroupName.directory.string).map(cluster.process)
            let reason = leader?.agent.office?.step(of: plan).waitsFor ?? "nothing"
            return "plan \(plan.id), \(plan.goal), still waits for \(reason)"
        }
        // A node that would leave too few living ones waits for the dead one, and then stays.
        let isNeeded = death != nil && holders(directory.table).count <= PlanRun.leastNodes
        let owed = directory.plans.filter { $0.goal.kind != .leave || !isNeeded }
        if let plan = owed.first(where: PlanRun.hasStoodStill) {
            return "plan \(plan.id), \(plan.goal), was given up: \(plan.outcome ?? .done)"
        }
        let (time, errand) = cluster.placement.lastAction
        let since = max(time.rawValue, calmBegan.rawValue)
        guard simulation.now.rawValue - since > PlanRun.quietTime.rawValue else {
            return "the steward doesn't come to rest: \(errand)"
        }
        for process in members(table) where process.agent.table != table {
            return "node \(process.id) has an old table"
        }
        for plan in directory.plans where plan.outcome == .done {
            guard case .leave(let node) = plan.goal, table.node(node)?.mode != .left else {
                continue
            }
            return "plan \(plan.id) is done, and node \(node) hasn't left"
        }
        for peer in members(table).flatMap({ simulation.peers(of: $0.id) })
        where !peer.hasLeft && table.node(peer.node)?.mode == .left {
            return "node \(peer.node) has left the directory, but not the roster"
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

    /// The directory must survive as many losses as any group with data.
    private static func wantedCopies(of group: GroupRecord, _ table: DirectoryTable) -> Int {
        guard group.name == .directory else { return group.copies }
        let losses: [Int] = table.groups.filter { !$0.name.isInternal }.map {
            ($0.copies + min(table.settings(of: $0.name).witnesses ?? 0, $0.copies - 1) - 1) / 2
        }
        return max(group.copies, 2 * (losses.max() ?? 0) + 1)
    }

    private func problem(with group: GroupRecord, _ table: DirectoryTable) -> String? {
        let name = group.name.string
        let active = holders(table).filter { $0 != unknownPeer || group.keyspace != PlanRun.books }
        simulation.allow(group.name)
        let members = simulation.kinds(of: name)
        let copies = min(PlanRun.wantedCopies(of: group, table), active.count)
        let witnesses = min(
            table.wantedWitnesses(of: group.name) ?? 0, active.count - copies)
        let isRight =
            members.count == copies + witnesses && members.count { $0.kind == .voter } == copies
            && members.allSatisfy { $0.kind != .learner && active.contains($0.node) }
        if !isRight {
            let nodes = members.map { "\($0.kind) \($0.node)" }
            return
                "\(name) has \(nodes) instead of \(copies) voters and \(witnesses) witnesses on \(active)"
        }
        // A node that has left talks to nobody.
        guard simulation.strays(of: name).allSatisfy({ table.node($0)?.mode == .left })
        else {
            return "a former member keeps its replica of \(name)"
        }
        return simulation.isInStep(name) ? nil : "the replicas of \(name) differ"
    }

    /// A replica of a group that the directory doesn't list.
    private func leftover(_ table: DirectoryTable) -> String? {
        for name in simulation.groupNames where table.group(name) == nil {
            for node in members(table).map(\.id) {
                guard let replica = simulation.status(of: name.string, on: node),
                    // One that was split off while its keyspace was deleted stays for ever.
                    table.isRemoved(replica.id) || PlanRun.keyspace(of: name) != PlanRun.books
                else { continue }
                return "node \(node) keeps its replica of \(name), which is gone"
            }
        }
        return nil
    }

    private func judge() async {
        guard simulation.violations.isEmpty, let table = cluster.directory?.table else { return }
        for keyspace in clients { keyspace.judge(table) }
        guard death == nil, let node = members(table).first,
            let explanation = try? await node.cluster.explain()
        else { return }
        let health: ClusterHealth = await node.cluster.health()
        if health.verdict == .critical {
            simulation.report((.liveness, "\(health.reasons); \(explanation)"))
        }
    }
}
