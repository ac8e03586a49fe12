import KraftRouting
import RaftCore

@testable import KraftEngine
@testable import KraftTestKit

/// A few whole nodes on disks that can be copied: at any step of the first one's disk the power may
/// fail in a copy of the cluster, which then has to live on, while the original goes on as if nothing
/// had happened. So every moment of a long life costs no more than what comes behind it.
///
/// It plays the operators and clients of a `TestNet`, and keeps what they were told.
final class CrashableCluster {
    /// What the operators want of a group, and what clients were told of it.
    struct Wish {
        var name: GroupName
        var voters: [NodeID]
        var isWanted = true
    }

    /// What must hold, whatever breaks; by group.
    struct Ledger {
        var proposed: [GroupID: Set<UInt64>] = [:]
        var acknowledged: [GroupID: [UInt64]] = [:]
        /// The longest sequence of commands that any machine has applied: nothing of it may change.
        var applied: [GroupID: [UInt64]] = [:]
        /// How many sessions were opened.
        var sessions: [GroupID: Int] = [:]
        /// Nodes on which a group's creation was acknowledged, and those where its removal was.
        var opened: [GroupID: Set<NodeID>] = [:]
        var removed: [GroupID: Set<NodeID>] = [:]

        mutating func apply(_ group: GroupID, _ ids: [UInt64]) throws {
            let known = applied[group] ?? []
            guard ids.starts(with: known) || known.starts(with: ids) else {
                throw LifeFinding("group \(group): \(ids) was applied, and \(known) before")
            }
            if ids.count > known.count { applied[group] = ids }
        }
    }

    private enum Request {
        case open(GroupID, NodeID)
        case remove(GroupID, NodeID)
        case propose(GroupID, UInt64)
        case session(GroupID)
        case other
    }

    static let victim = 0

    private let size: Int
    private let configuration: EngineConfiguration
    private let net: TestNet
    private(set) var disks: [SimulatedDisk]
    private(set) var wishes: [Wish] = []
    private(set) var ledger = Ledger()
    private var boots: UInt64
    private var nextToken: RequestToken = 1
    private var nextID: UInt64 = 1
    private var requests: [RequestToken: Request] = [:]
    /// Something is to be found broken.
    var toleratesDamage = false
    /// Called before each step of the first node's disk.
    var onStep: ((LifeStep) throws -> Void)?

    var nodes: [TestNode] { net.nodes }
    private var now: Instant { net.now }

    // MARK: Beginnings

    init(
        seed: UInt64, nodes size: Int = 3,
        configuration: EngineConfiguration = CrashableCluster.configuration
    ) throws {
        (self.size, self.configuration) = (size, configuration)
        net = TestNet(seed: seed)
        boots = seed << 32
        disks = (0..<UInt64(size)).map {
            SimulatedDisk(random: SeededRandom(seed: seed, stream: $0))
        }
        watchNet()
        for place in 0..<size { try start(place) }
    }

    /// A copy of a cluster with all processes gone. The first node's disk is as a power cut leaves
    /// it, the others' as they are.
    init(after life: CrashableCluster, _ cut: SimulatedDisk.PowerCut, seed: UInt64) {
        (size, configuration) = (life.size, life.configuration)
        net = TestNet(seed: seed, now: life.now)
        boots = seed << 32 | 1 << 31
        (wishes, ledger) = (life.wishes, life.ledger)
        (nextToken, nextID) = (life.nextToken, life.nextID + 1_000_000)
        disks = zip(life.disks, UInt64(1)...).map {
            $0.copy(random: SeededRandom(seed: seed, stream: $1))
        }
        disks[CrashableCluster.victim].losePower(cut)
        watchNet()
    }

    private func watchNet() {
        net.resetsOnClose = true
        net.onCompletion = { [unowned self] in end($0) }
        net.onNotice = { [unowned self] in try take($0, $1) }
    }

    /// Starts the first node of a copy; false if the power failed again, after so many operations.
    func startVictim(operationsUntilCrash: Int? = nil, _ cut: SimulatedDisk.PowerCut) throws -> Bool
    {
        let disk = disks[CrashableCluster.victim]
        disk.begin(operationsUntilCrash: operationsUntilCrash)
        defer { disk.begin(operationsUntilCrash: nil) }
        do {
            try start(CrashableCluster.victim)
            return true
        } catch {
            guard disk.didCrash else { throw LifeFinding("it can't start: \(error)") }
            disk.losePower(cut)
            return false
        }
    }

    func startOthers() throws {
        for place in 1..<disks.count { try start(place) }
        for place in nodes.indices { try reconcile(place) }
    }

    /// Ends a node's process, and starts it again on what its disk then shows.
    func restart(_ place: Int, powerFails: Bool) throws {
        net.disconnect(place)
        if powerFails { disks[place].losePower() }
        try start(place)
        try reconcile(place)
    }

    static let configuration: EngineConfiguration = {
        var configuration = EngineConfiguration(node: 1, clusterID: "life", peers: [])
        configuration.log.segmentSizeBytes = 64 << 10
        configuration.log.budgetSizeBytes = 4 * (64 << 10)
        configuration.log.cacheSizeBytes = 64 << 10
        configuration.limits.commandSizeBytes = 8 << 10
        configuration.limits.appendSizeBytes = 8 << 10
        configuration.snapshots.entryLimit = 40
        configuration.snapshots.tailEntries = 4
        configuration.snapshots.graceEntries = 0
        configuration.snapshots.chunkSizeBytes = 256
        return configuration
    }()

    private func start(_ place: Int) throws {
        var configuration = configuration
        configuration.node = NodeID(UInt32(place + 1))
        configuration.peers = (1...size).filter { $0 != place + 1 }.map {
            .init(node: NodeID(UInt32($0)), address: "\($0)")
        }
        boots += 1
        let node = try TestNode(
            configuration, disk: disks[place], boot: boots, seed: boots &* 0x9E37_79B9, now: now)
        node.onApplied = { [unowned self] in try ledger.apply($0, $1) }
        if place == CrashableCluster.victim { node.onStep = { [unowned self] in try onStep?($0) } }
        net.add(node, at: place)
    }

    // MARK: Groups

    func create(_ names: [String], on voters: [NodeID]) throws {
        for name in names.compactMap({ GroupName($0) }) {
            if let place = wishes.firstIndex(where: { $0.name == name }) {
                wishes[place].isWanted = true
            } else {
                wishes.append(Wish(name: name, voters: voters))
            }
        }
        for place in nodes.indices { try reconcile(place) }
    }

    func remove(_ name: String) throws {
        for place in wishes.indices where wishes[place].name.string == name {
            wishes[place].isWanted = false
        }
        for place in nodes.indices { try reconcile(place) }
    }

    /// Opens and removes groups of a node as is wanted.
    private func reconcile(_ place: Int) throws {
        try net.turn(place) { try reconcile($0, place) }
    }

    private func reconcile(_ node: TestNode, _ place: Int) throws {
        for wish in wishes {
            if let slot = node.engine.slot(of: wish.name), node.machines[slot.rawValue] != nil {
                if !wish.isWanted { try remove(slot, place) }
            } else if wish.isWanted ? wish.voters.contains(node.id) : isHeld(wish, by: node) {
                try open(wish.name, voters: wish.voters, place)
                if !wish.isWanted, let slot = node.engine.slot(of: wish.name) {
                    try remove(slot, place)
                }
            }
        }
    }

    private func isHeld(_ wish: Wish, by node: TestNode) -> Bool {
        node.engine.slot(of: wish.name) != nil
    }

    private func open(_ name: GroupName, voters: [NodeID], _ place: Int) throws {
        let token = token()
        // One that is there is open at once, whether or not that is durable.
        let isThere = nodes[place].engine.slot(of: name) != nil
        do {
            let slot = try nodes[place].engine.openGroup(
                name, voters: voters, token: token, now: now)
            requests[token] =
                isThere ? .other : .open(nodes[place].engine.id(of: slot), nodes[place].id)
            nodes[place].addMachine(slot)
            try nodes[place].endTurn()
        } catch let error as KraftError where error.code == .conflict {
            // It was removed from this group, and waits to be taken in again.
        }
    }

    private func remove(_ slot: GroupSlot, _ place: Int) throws {
        let token = token()
        requests[token] = .remove(nodes[place].engine.id(of: slot), nodes[place].id)
        nodes[place].removeMachine(slot)
        nodes[place].engine.removeGroup(slot, token: token, now: now)
        try nodes[place].endTurn()
    }

    func slot(_ name: GroupName, _ place: Int) -> GroupSlot? {
        guard let slot = nodes[place].engine.slot(of: name),
            nodes[place].machines[slot.rawValue] != nil
        else { return nil }
        return slot
    }

    /// The node that leads a group in the highest term, and can serve it.
    func leader(of name: GroupName) -> Int? {
        var best: (term: Term, place: Int)?
        for place in nodes.indices {
            guard let slot = slot(name, place) else { continue }
            let raft = nodes[place].engine.groups[slot].raft
            guard raft.isLeader, raft.canRead else { continue }
            if best.map({ raft.term > $0.term }) ?? true { best = (raft.term, place) }
        }
        return best?.place
    }

    // MARK: Requests

    private func token() -> RequestToken {
        defer { nextToken += 1 }
        return nextToken
    }

    /// Proposes a new command on a node; nil if the group isn't open there.
    @discardableResult
    func propose(_ name: GroupName, on place: Int, padding: Int) throws -> RequestToken? {
        guard let slot = slot(name, place) else { return nil }
        let (token, id) = (token(), nextID)
        nextID += 1
        let group = nodes[place].engine.id(of: slot)
        requests[token] = .propose(group, id)
        ledger.proposed[group, default: []].insert(id)
        try net.turn(place) {
            try $0.propose(
                .init(id: id, padding: padding), to: slot, token: token, timeout: .seconds(4))
        }
        return token
    }

    /// Opens another session of a group.
    func openSession(_ name: GroupName, on place: Int) throws {
        guard let slot = slot(name, place) else { return }
        let token = token()
        requests[token] = .session(nodes[place].engine.id(of: slot))
        let session = SessionID(rawValue: 1_000 + token)
        nodes[place].engine.changeSessions(
            slot, .open(session, ttlMilliseconds: 80_000_000), token: token,
            deadline: now + .seconds(4), now: now)
        try net.turn(place) { try $0.endTurn() }
    }

    func change(_ name: GroupName, _ change: MembershipChange, on place: Int) throws {
        guard let slot = slot(name, place) else { return }
        let token = token()
        requests[token] = .other
        nodes[place].engine.changeMembers(
            slot, change, token: token, deadline: now + .seconds(10), now: now)
        try net.turn(place) { try $0.endTurn() }
    }

    /// The cluster takes a node in, or is told that it left.
    func admit(_ node: NodeID, hasLeft: Bool, on place: Int) throws {
        let token = token()
        requests[token] = .other
        if hasLeft {
            try nodes[place].engine.leave(node, token: token, now: now)
        } else {
            try nodes[place].engine.join(node, address: "\(node)", token: token, now: now)
        }
        try net.turn(place) { try $0.endTurn() }
    }

    func forceElection(_ name: GroupName, on place: Int) throws {
        guard let slot = slot(name, place) else { return }
        _ = nodes[place].engine.forceElection(slot, now: now)
        try net.turn(place) { try $0.endTurn() }
    }

    func isDone(_ token: RequestToken) -> Bool { net.completed.contains(token) }

    // MARK: Time

    func run(milliseconds: UInt64) throws { try net.run(until: now + .milliseconds(milliseconds)) }

    func run(atMost milliseconds: UInt64, until condition: () throws -> Bool) throws -> Bool {
        let end = now + .milliseconds(milliseconds)
        while now < end {
            if try condition() { return true }
            try net.run(until: min(end, now + .milliseconds(20)))
        }
        return try condition()
    }

    func settle() throws { try net.settle() }
    func advance(_ count: Int) throws { try net.advance(count) }

    /// Cuts a node off from the others, or lets it back.
    func isolate(_ place: Int, _ isIsolated: Bool) {
        net.isolate(isIsolated ? [nodes[place].id] : [])
    }

    // MARK: What the nodes tell

    private func end(_ completion: Completion) {
        guard case .done = completion.outcome, let request = requests[completion.token] else {
            return
        }
        switch request {
        case .open(let group, let node): ledger.opened[group, default: []].insert(node)
        case .remove(let group, let node): ledger.removed[group, default: []].insert(node)
        case .propose(let group, let id): ledger.acknowledged[group, default: []].append(id)
        case .session(let group): ledger.sessions[group, default: 0] += 1
        case .other: break
        }
    }

    private func take(_ notice: Notice, _ place: Int) throws {
        switch notice {
        case .groupCreated(let slot, let name):
            guard nodes[place].machines[slot.rawValue] == nil,
                nodes[place].engine.slot(of: name) == slot
            else { return }
            // A leader took this node in.
            try net.turn(place) { _ in try open(name, voters: [], place) }
        case .groupRemoved(let slot, _, let id, let isFormerMember):
            guard isFormerMember else { return }
            ledger.opened[id]?.remove(nodes[place].id)
            nodes[place].removeMachine(slot)
        case .damaged, .replicaDamaged:
            if !toleratesDamage { throw LifeFinding("node \(place + 1): \(notice)") }
        case .contradicted, .fenced:
            throw LifeFinding("node \(place + 1): \(notice)")
        default: break
        }
    }
}
