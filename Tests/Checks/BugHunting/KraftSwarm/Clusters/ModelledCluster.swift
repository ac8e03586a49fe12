import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

/// Real node agents and a real directory around `ModelledGroup`s. A second costs one round on each
/// node, so fifty nodes can run for hours.
final class ModelledCluster {
    final class Node {
        let id: NodeID
        let datacenter: String
        /// How many replicas fit on its disk; nil for any number.
        let capacity: Int?
        fileprivate(set) var isUp: Bool = true
        fileprivate(set) var groups: [ModelledGroup] = []
        fileprivate(set) var agent: NodeAgent
        fileprivate var counts: [GroupName: ServedCounts] = [:]
        /// The revision of each group in the agent's last observation of it.
        fileprivate var observed: [GroupName: Int] = [:]
        /// A report that is still on its way, although the agent has given up on it.
        fileprivate var lateReport: [UInt8]?
        fileprivate var bootCount: UInt64 = 1
        fileprivate var now: Instant = .zero

        fileprivate init(_ id: NodeID, datacenter: String, capacity: Int?, patrol: Patrol) {
            agent = NodeAgent(patrol: patrol)
            (self.id, self.datacenter, self.capacity) = (id, datacenter, capacity)
        }
    }

    private let groupSizeBytes: Int
    /// How many groups a patrol visits in a second.
    private let patrolCount: Int
    private var patrol: Patrol { Patrol(count: patrolCount) }
    /// Of 1,000 reports, how many are lost, come late or twice, or get no answer.
    private let faultPermille: Int

    private(set) var nodes: [Node] = []
    /// Sorted by name at each tick.
    private(set) var groups: [ModelledGroup] = []
    private var groupsByName: [GroupName: ModelledGroup] = [:]
    private(set) var directory = Directory()
    private(set) var seconds: Int = 0
    private(set) var faultCount: Int = 0
    /// The orders that have taken effect.
    private(set) var orders: [(second: Int, order: Action.Order)] = []
    let directoryGroup = ModelledGroup(.directory, number: 0, voters: [1, 2, 3])
    private var keyspaces: [GroupName] = []
    private var haveNodesChanged: Bool = true
    private var random: SeededRandom
    private let log: ((String) -> Void)?

    init(seed: UInt64, log: ((String) -> Void)?) {
        (random, self.log) = (SeededRandom(seed: seed, stream: 8_901), log)
        groupSizeBytes = random.pick(8 << 20, 8 << 20, 16 << 10)
        patrolCount = random.pick(256, 8)
        faultPermille = random.pick(0, 30)
        groupsByName[.directory] = directoryGroup
    }

    subscript(id: NodeID) -> Node { nodes[Int(id.rawValue) - 1] }
    var dataGroups: [ModelledGroup] { groups.filter { $0 !== directoryGroup } }
    var directoryLeader: Node? { directoryGroup.leader.isNone ? nil : self[directoryGroup.leader] }

    /// How long it can take until all replicas of a group have noticed that it serves reads.
    func patrolSeconds(of group: ModelledGroup) -> Int {
        (group.voters.map { self[$0].groups.count }.max() ?? 0) / patrolCount
    }

    func note(_ text: String) { log?("\(seconds) s: \(text)") }

    func addNode(in datacenter: String, capacity: Int?) {
        nodes.append(
            Node(
                NodeID(UInt32(nodes.count + 1)), datacenter: datacenter, capacity: capacity,
                patrol: patrol))
    }

    func kill(_ node: Node) {
        note("node \(node.id) dies")
        (node.isUp, haveNodesChanged) = (false, true)
    }

    func restart(_ node: Node) {
        note("node \(node.id) starts")
        (node.agent, node.counts, node.now) = (NodeAgent(patrol: patrol), [:], .zero)
        node.observed = [:]
        (node.isUp, node.bootCount, haveNodesChanged) = (true, node.bootCount + 1, true)
    }

    func propose(_ command: DirectoryCommand) {
        if case .begin(.createKeyspace(let keyspace)) = command { keyspaces.append(keyspace.name) }
        if case .refused(let refusal) = directory.apply(command) { note("refused: \(refusal)") }
    }

    func tick() {
        seconds += 1
        if groups.count != groupsByName.count {
            groups = groupsByName.values.sorted { $0.name < $1.name }
        }
        for node in nodes {
            node.groups.removeAll(keepingCapacity: true)
            node.now = node.now + .seconds(1)
        }
        for group in groups {
            group.tick(isUp: { self[$0].isUp }, haveNodesChanged: haveNodesChanged, &random)
            for member in group.members { self[member].groups.append(group) }
        }
        haveNodesChanged = false
        let peers: [PeerStatus] = nodes.map { node in
            var peer = PeerStatus(
                node: node.id, address: "node", isConnected: node.isUp, isAlive: node.isUp,
                queuedBytes: 0,
                hasLeft: false, groupsLed: 0, groups: 0, info: "")
            peer.bootCount = node.bootCount
            return peer
        }
        for node in nodes where node.isUp {
            for group in node.groups where group.load != (0, 0) {
                count(group, in: &node.counts[group.name, default: ServedCounts()])
            }
            // A real node repeats a round at once if the leader has refused its session, or its program awaits a keyspace.
            for _ in 0..<4 {
                let faults: Int = faultCount
                runRound(on: node, peers)
                guard
                    node.agent.hasMoreToReport
                        || faultCount > faults && directory.table.keyspaceCount < keyspaces.count
                else { break }
            }
        }
    }

    private func runRound(on node: Node, _ peers: [PeerStatus]) {
        let seen: NodeAgent.Observation = observe(node, peers)
        var effects: ArraySlice<NodeAgent.Effect> = node.agent.look(seen, at: node.now)[...]
        while let effect = effects.popFirst() { effects += perform(effect, on: node) }
    }

    private func observe(_ node: Node, _ peers: [PeerStatus]) -> NodeAgent.Observation {
        var seen = NodeAgent.Observation(
            node: node.id, address: "node", datacenter: node.datacenter,
            hasRoom: true,
            peers: peers.filter { $0.node != node.id },
            groups: [])
        seen.scope = node.agent.nextScope(at: node.now)
        let asked: Set<GroupName> = Set(seen.scope?.groups ?? [])
        seen.serves = keyspaces
        seen.spareDiskBytes = node.capacity.map {
            Int64(($0 - node.groups.count) * groupSizeBytes)
        }
        for group in node.groups {

            // As in a real node, reads don't count as a change.
            let hasChanged: Bool =
                node.observed.updateValue(group.revision, forKey: group.name) != group.revision
            guard hasChanged || group.load.writes > 0 || asked.contains(group.name) else {
                continue
            }
            seen.groups.append(group.status(on: node.id) { self[$0].isUp })
            seen.counts[group.name] = node.counts[group.name] ?? ServedCounts()
            if group.leader == node.id, group !== directoryGroup {
                seen.sizes[group.name] = .init(keyCount: 10_000, byteCount: groupSizeBytes)
            }
        }
        if node.observed.count > node.groups.count {
            seen.removed = Set(node.observed.keys).subtracting(node.groups.map(\.name)).sorted()
            for name in seen.removed { node.observed[name] = nil }
        }
        return seen
    }

    private func count(_ group: ModelledGroup, in counts: inout ServedCounts) {
        let reads: UInt64 = group.load.reads / UInt64(group.voters.count)
        counts.writes += group.load.writes
        counts.reads += reads
        guard group.hasHotKey else { return }
        counts.sampled += group.load.writes + reads
        counts.hottest = counts.sampled
    }

    /// Returns the answer that reaches the node.
    private func send(_ report: [UInt8], from node: Node) -> [UInt8]? {
        func deliver(_ bytes: [UInt8]) -> [UInt8]? {
            directoryLeader.flatMap { try? $0.agent.answer(report: bytes, at: $0.now) }
        }
        guard random.chance(faultPermille) else {
            defer { _ = node.lateReport.take().map(deliver) }
            return deliver(report)
        }
        faultCount += 1
        if random.chance(500) { _ = deliver(report) }
        if random.chance(500) { node.lateReport = report }
        return nil
    }

    /// A group or node of which the directory's leader has another picture than the truth; nil if there is none.
    var misreported: String? {
        guard let reports = directoryLeader?.agent.office?.scheduler.reports else { return nil }
        let group: ModelledGroup? = groups.first {
            let report: GroupReport? = reports.group($0.name)
            return report?.leader != $0.leader || report?.members.map(\.node) != $0.members
                || report?.owned != $0.owned
        }
        return group?.name.string
            ?? nodes.first { $0.isUp && reports.node($0.id)?.groups != $0.groups.map(\.name) }.map {
                "node \($0.id)"
            }
    }

    private func perform(_ effect: NodeAgent.Effect, on node: Node) -> [NodeAgent.Effect] {
        switch effect {
        case .report(let bytes):
            let answer: [UInt8]? = send(bytes, from: node)
            return node.agent.take(answer: answer)
        case .readDirectory: return node.agent.take(directory, at: node.now)
        case .propose(let command): propose(command)
        case .found(let name, _, let voters): add(name, voters: voters)
        case .order(let given): orders += given.map(narrowed).filter(execute).map { (seconds, $0) }
        case .log(let reason): note(reason)
        default: break
        }
        return []
    }

    /// The orders of a round run at the same time, so a group gives only keys that it had before them.
    private func narrowed(_ order: Action.Order) -> Action.Order {
        guard case .move(let part, let giver, let receiver) = order,
            let owned = groupsByName[giver]?.owned
        else { return order }
        return .move(part.intersection(owned), from: giver, to: receiver)
    }

    /// Nil if the group exists.
    @discardableResult
    private func add(_ name: GroupName, voters: [NodeID]) -> ModelledGroup? {
        guard groupsByName[name] == nil else { return nil }
        groupsByName[name] = ModelledGroup(name, number: groupsByName.count, voters: voters)
        return groupsByName[name]
    }

    /// Returns false if the order has no effect.
    private func execute(_ order: Action.Order) -> Bool {
        guard let group = groupsByName[order.group], !group.leader.isNone else { return false }
        switch order {
        case .change(_, let change): return group.begin(change, seconds: random.number(in: 1...2))
        case .transfer(_, _, let heir):
            guard self[heir].isUp, group.voters.contains(heir), group.leader != heir else {
                return false
            }
            group.lead(by: heir)
        case .own(_, let part, let epoch):
            (group.owned, group.epoch) = (part, max(epoch, group.epoch))
        case .split(_, _, let child):
            guard let child, let start = group.owned?.borders.first,
                let upper = KeyPart(.key, from: start + [1])
            else { return false }
            group.load = (0, 0)
            return execute(.carve(upper, from: group.name, into: child))
        case .carve(let part, _, let child):
            group.splitSeconds = 3
            return add(child, voters: group.voters) != nil
                && execute(.move(part, from: group.name, to: child))
        case .move(let part, _, let name):
            guard let receiver = groupsByName[name], let owned = group.owned else { return false }
            receiver.owned = owned.intersection(part).union(receiver.owned ?? KeyPart(noneOf: .key))
            (group.owned, group.epoch) = (owned.subtracting(part), group.epoch.next)
            receiver.epoch = max(group.epoch, receiver.epoch.next)
        case .merge, .remove: return false
        }
        return true
    }
}
