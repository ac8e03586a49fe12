import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

/// What the nodes of a `PlanRun` do about the directory, as `DirectoryKeeper` does it on real nodes: they tell
/// the directory's leader about their groups, take over its table, and delete groups that were removed.
///
/// The directory's leader also carries out what the steward says, one errand after the other. It is killed now
/// and then before, during and after each kind of errand.
final class Keepers {
    /// What a node has in memory.
    private struct Desk {
        var table = DirectoryTable()
        /// Only on the directory's leader.
        var office: Office?
    }

    private struct Office {
        var term: Term
        var steward: Steward
        /// The last errands aren't all done.
        var isBusy = false
    }

    static let directory = GroupName.directory.string
    /// The steward's time passes so many times as fast, because a run would take minutes otherwise.
    private static let haste: UInt64 = 5
    /// How long the directory or a group may take to answer.
    private static let patience = Nanoseconds.milliseconds(500)

    private let simulation: Simulation<ClusterMachine>
    /// As the cluster was founded.
    private let router: Router
    private let policy: PlacementPolicy
    private let datacenterCount: Int
    private var random: SeededRandom
    private var desks: [Desk]
    /// Nodes that haven't joined the cluster yet, or have left it.
    private(set) var outsiders: [NodeID]
    private(set) var counts = Counts(Keepers.deaths)
    /// Of 1,000 moments, at how many the directory's leader is killed.
    private let deathPermille: Int
    private var deathsLeft = 8
    private var lastNumber: UInt64 = 0
    /// When something was last to be done, and what.
    private(set) var lastErrand = (time: Nanoseconds.zero, what: "nothing")

    init(
        _ simulation: Simulation<ClusterMachine>, _ router: Router, _ policy: PlacementPolicy,
        outsiders: [NodeID], random: SeededRandom
    ) {
        var random = random
        datacenterCount = random.number(in: 1...3)
        deathPermille = random.pick(0, 30, 100, 300)
        self.random = random
        self.simulation = simulation
        self.router = router
        self.policy = policy
        self.outsiders = outsiders
        desks = simulation.nodeIDs.map { _ in Desk() }
    }

    func start() {
        for node in simulation.nodeIDs { work(on: node) }
    }

    /// From now on, nobody kills the directory's leader.
    func spareLeaders() { deathsLeft = 0 }

    func join(_ node: NodeID) { outsiders.removeAll { $0 == node } }

    private func place(of node: NodeID) -> Int { Int(node.rawValue) - 1 }
    private var now: Instant { Instant(nanoseconds: simulation.now.rawValue * Keepers.haste) }

    // MARK: Looking

    /// The directory as its leader has it; nil if it has none.
    var table: Directory? {
        simulation.leader(of: Keepers.directory).flatMap {
            simulation.machine(of: Keepers.directory, on: $0)?.directory
        }
    }

    /// What a node knows from the table about the keyspace.
    func claims(on node: NodeID) -> [Claim] {
        desks[place(of: node)].table.claims(of: DirectoryEntries.keyspace)
    }

    /// Whether all nodes of the cluster, except a dead one, have this version of the table.
    func isKnown(_ version: Epoch, except dead: NodeID?) -> Bool {
        simulation.nodeIDs.allSatisfy {
            outsiders.contains($0) || $0 == dead || desks[place(of: $0)].table.version == version
        }
    }

    /// What a plan waits for, as the directory's leader says it.
    func reason(for plan: KraftDirectory.Plan, in directory: Directory) -> String {
        let office = simulation.leader(of: Keepers.directory).flatMap {
            desks[place(of: $0)].office
        }
        guard let office else { return "the directory's leader to know the cluster" }
        return directory.nextAction(for: plan, office.steward.reports).waitsFor ?? "nothing"
    }

    // MARK: Each node

    private func work(on node: NodeID) {
        simulation.after(.milliseconds(random.number(in: 150...250))) { [self] in
            look(on: node)
            work(on: node)
        }
    }

    private func look(on node: NodeID) {
        let place = place(of: node)
        guard simulation.isRunning(node) else {
            // What it had in memory is gone.
            desks[place] = Desk()
            return
        }
        guard !simulation.isPaused(node), !outsiders.contains(node) else { return }
        let groups = simulation.groupNames.compactMap {
            simulation.status(of: $0.string, on: node)
        }
        let news = news(of: groups, on: node)
        let directory = groups.first { $0.name == .directory }
        if let directory, directory.role == .leader {
            lead(news, on: node, directory.term)
        } else {
            desks[place].office = nil
            tell(news, from: node)
        }
        for group in groups where desks[place].table.isRemoved(group.id) {
            simulation.removeGroup(group.name.string, on: node)
        }
    }

    private func news(of groups: [GroupStatus], on node: NodeID) -> NodeNews {
        NodeNews(
            NodeReport(node, groups: groups.map(\.name)),
            groups.filter { $0.role == .leader || $0.leader.isNone }.map { group in
                var report = GroupReport(group)
                report.givesTo = group.handsOver.map { handOver in
                    groups.first { $0.id == handOver.to }?.name ?? group.name
                }
                report.isDivisible = middle(of: group.name.string, on: node) != nil
                return report
            })
    }

    /// Tells the directory's leader, which answers with the changes of the table.
    private func tell(_ news: NodeNews, from node: NodeID) {
        guard let leader = simulation.leader(of: Keepers.directory),
            simulation.peers(of: node).contains(where: { $0.node == leader && $0.isAlive })
        else { return }
        let (here, there) = (place(of: node), place(of: leader))
        simulation.after(.microseconds(random.number(in: 100...20_000))) { [self] in
            guard simulation.isRunning(leader), !simulation.isPaused(leader),
                desks[there].office != nil
            else { return }
            desks[there].office?.steward.take(news.node, news.groups, at: now)
            let changes = desks[there].table.changes(since: desks[here].table.version)
            // If the changes don't fit, the whole table comes next time.
            if !desks[here].table.take(changes) { desks[here].table = DirectoryTable() }
        }
    }

    // MARK: The directory's leader

    private func lead(_ news: NodeNews, on node: NodeID, _ term: Term) {
        let place = place(of: node)
        if desks[place].office?.term != term {
            desks[place].office = Office(term: term, steward: Steward(now: now))
        }
        guard desks[place].office?.isBusy == false else { return }
        desks[place].office?.isBusy = true
        desks[place].office?.steward.take(news.node, news.groups, at: now)
        for peer in simulation.peers(of: node)
        where peer.isAlive && !outsiders.contains(peer.node) {
            desks[place].office?.steward.hear(peer.node, at: now)
        }
        simulation.read(
            on: node, group: Keepers.directory, .directory, timeout: Keepers.patience
        ) { [self] outcome in
            guard isInOffice(node, term) else { return }
            if case .done(_, .directory(let directory)) = outcome {
                arrange(directory, on: node, term)
            } else {
                desks[place].office?.isBusy = false
            }
        }
    }

    private func isInOffice(_ node: NodeID, _ term: Term) -> Bool {
        simulation.isRunning(node) && desks[place(of: node)].office?.term == term
    }

    private func arrange(_ directory: Directory, on node: NodeID, _ term: Term) {
        let place = place(of: node)
        desks[place].table = directory.table
        var errands = Steward.Errands()
        errands.commands = entries(missingIn: directory, on: node)
        // What the steward decides depends on these.
        if errands.commands.isEmpty,
            let next = desks[place].office?.steward.next(directory, at: now)
        {
            errands = next
        }
        for reason in errands.reasons { simulation.note(reason) }
        if let what = errands.orders.first.map({ "\($0)" })
            ?? errands.commands.first.map({ "\($0)" })
        {
            lastErrand = (simulation.now, what)
        }
        record(errands.commands[...], then: errands.orders, directory, on: node, term)
    }

    private func entries(missingIn directory: Directory, on node: NodeID) -> [DirectoryCommand] {
        let reports = desks[place(of: node)].office?.steward.reports ?? Reports()
        let nodes = simulation.nodeIDs.map { id in
            DirectoryEntries.Node(
                id: id, address: "node-\(id)", http: "",
                datacenter: "dc\(Int(id.rawValue) % datacenterCount)",
                hasLeft: outsiders.contains(id), hasReported: reports.node(id) != nil)
        }
        var entries = DirectoryEntries.missing(in: directory, nodes, reports, router)
        // As an operator would do when the cluster is founded.
        if directory.table.policy != policy { entries.append(.setPolicy(policy)) }
        return entries
    }

    /// Records the commands one after the other, then gives the orders.
    private func record(
        _ commands: ArraySlice<DirectoryCommand>, then orders: [Action.Order],
        _ directory: Directory, on node: NodeID, _ term: Term
    ) {
        guard let command = commands.first else {
            for order in orders { guard give(order, on: node) else { return } }
            desks[place(of: node)].office?.isBusy = false
            return
        }
        guard !dies(node, .before, command.step) else { return }
        if case .end(let id, .done) = command, case .leave(let leaver)? = directory.plan(id)?.goal,
            !outsiders.contains(leaver)
        {
            // It has no replicas any more. Nobody talks to it from now on.
            outsiders.append(leaver)
            guard !dies(node, .after, Keepers.expulsion) else { return }
        }
        propose(command, on: node) { [self] _ in
            guard isInOffice(node, term), !dies(node, .after, command.step) else { return }
            record(commands.dropFirst(), then: orders, directory, on: node, term)
        }
        _ = dies(node, .during, command.step)
    }

    /// Proposes a command to the directory. `then` gets no reply if the command may have had no effect.
    func propose(
        _ command: DirectoryCommand, on node: NodeID, then: @escaping (DirectoryReply?) -> Void
    ) {
        lastNumber += 1
        simulation.propose(
            on: node, group: Keepers.directory, .arrange(command, number: lastNumber),
            timeout: Keepers.patience
        ) { outcome in
            if case .done(_, .arranged(let reply)) = outcome { then(reply) } else { then(nil) }
        }
    }

    // MARK: Orders

    /// Returns false if the node dies before it can go on.
    private func give(_ order: Action.Order, on node: NodeID) -> Bool {
        guard !dies(node, .before, order.step) else { return false }
        guard let request = carryOut(order) else { return true }
        watch(request) { [self] in _ = dies(node, .after, order.step) }
        return !dies(node, .during, order.step)
    }

    private func watch(_ request: RequestID, then: @escaping () -> Void) {
        simulation.after(.milliseconds(5)) { [self] in
            if simulation.isEnded(request) { then() } else { watch(request, then: then) }
        }
    }

    /// Asks the group's leader, or a node that has both groups. Nil if nobody can be asked. The steward gives
    /// orders without an effect again.
    private func carryOut(_ order: Action.Order) -> RequestID? {
        let name = order.group.string
        let leader = simulation.leader(of: name)
        switch order {
        case .change(_, let change):
            return leader.map {
                simulation.changeMembers(of: name, change, on: $0, timeout: Keepers.patience)
            }
        case .transfer(_, _, let heir):
            return leader.map {
                simulation.transfer(name, to: heir, on: $0, timeout: Keepers.patience)
            }
        case .split(_, let position, let child):
            guard let leader, let child else { return nil }
            return split(name, at: position, into: child.string, on: leader)
        case .merge(_, let receiver): return move(nil, from: name, to: receiver.string)
        case .move(let part, _, let receiver):
            return move(part, from: name, to: receiver.string)
        // The steward turns it into a command.
        case .remove, .own, .carve: return nil
        }
    }

    /// - `position`: nil for the median.
    private func split(
        _ name: String, at position: [UInt8]?, into child: String, on leader: NodeID
    ) -> RequestID? {
        guard let (owned, epoch) = simulation.owned(by: name, on: leader),
            let start = position ?? middle(of: name, on: leader),
            let rest = KeyPart(.key, from: start),
            case let part = owned.intersection(rest), !part.isEmpty, part != owned
        else { return nil }
        return simulation.split(
            name, off: part, into: child, at: epoch, on: leader, timeout: Keepers.patience)
    }

    /// Nil if the group has too few keys to be split there.
    private func middle(of name: String, on node: NodeID) -> [UInt8]? {
        let ids = simulation.machine(of: name, on: node)?.log.ids ?? []
        return ids.count > 1 ? AuditLog.key(of: ids.sorted()[ids.count / 2]) : nil
    }

    /// - `part`: nil for all keys.
    private func move(
        _ part: KeyPart?, from giver: String, to receiver: String
    ) -> RequestID? {
        var nodes = simulation.nodeIDs
        random.shuffle(&nodes)
        for node in nodes {
            guard let (owned, epoch) = simulation.owned(by: giver, on: node),
                let (_, receiverEpoch) = simulation.owned(by: receiver, on: node),
                case let part = part?.intersection(owned) ?? owned, !part.isEmpty
            else { continue }
            return simulation.give(
                part, of: giver, at: epoch, to: receiver, at: receiverEpoch, on: node,
                timeout: Keepers.patience)
        }
        return nil
    }

    // MARK: Deaths

    private enum Moment: CaseIterable { case before, during, after }

    private static let expulsion = "an expulsion"
    private static let steps = [
        "an entry", "a publication", "a removal", "the end of a plan", "a change of members",
        "a transfer", "a split", "a merge", "a move",
    ]
    private static let deaths =
        Keepers.steps.flatMap { step in Moment.allCases.map { Keepers.name(of: $0, step) } }
        + [Keepers.name(of: .after, Keepers.expulsion)]

    private static func name(of moment: Moment, _ step: String) -> String {
        "directory's leader killed \(moment) \(step)"
    }

    /// Returns whether the directory's leader is killed at this moment. It does nothing more then.
    private func dies(_ node: NodeID, _ moment: Moment, _ step: String) -> Bool {
        guard deathsLeft > 0, random.chance(deathPermille),
            simulation.leader(of: Keepers.directory) == node
        else { return false }
        deathsLeft -= 1
        counts.count(Keepers.name(of: moment, step))
        simulation.note("node \(node) is to die \(moment) \(step)")
        let losesPower = random.chance(500)
        // The node's turn must end first.
        simulation.after(.zero) { [self] in
            if losesPower { simulation.crash(node) } else { simulation.kill(node) }
        }
        simulation.after(.milliseconds(random.number(in: 10...1_000))) { [self] in
            simulation.restart(node)
        }
        return true
    }
}

extension DirectoryCommand {
    /// What the command is about, as in `Keepers.steps`.
    fileprivate var step: String {
        switch self {
        case .publish, .publishKeepingPins: "a publication"
        case .removeGroup: "a removal"
        case .end: "the end of a plan"
        default: "an entry"
        }
    }
}

extension Action.Order {
    fileprivate var step: String {
        switch self {
        case .change: "a change of members"
        case .transfer: "a transfer"
        case .split, .own, .carve: "a split"
        case .merge: "a merge"
        case .move: "a move"
        case .remove: "a removal"
        }
    }
}
