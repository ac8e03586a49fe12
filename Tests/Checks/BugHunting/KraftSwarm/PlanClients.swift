import KraftControl
import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore

/// The clients of one keyspace in a `PlanRun`. They keep their router when the keyspace is deleted and
/// made again, as clients do that were away.
final class PlanClients {
    private let keyspace: GroupName
    private let cluster: SimulatedCluster
    private var router: Router
    private var random: SeededRandom
    private var lastID: UInt64
    /// With the epoch of the route, which tells the lives of a keyspace apart.
    private(set) var acknowledged: [(id: UInt64, epoch: Epoch)] = []
    var isStopped = false

    /// - `number`: tells its commands and random numbers from those of other keyspaces.
    init(_ keyspace: GroupName, number: UInt64, _ router: Router, _ cluster: SimulatedCluster) {
        (self.keyspace, self.router, self.cluster) = (keyspace, router, cluster)
        random = SeededRandom(seed: cluster.seed, stream: 4_010 + number)
        lastID = number << 32
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }

    /// Starts one more client.
    func act() {
        simulation.after(.milliseconds(random.number(in: 5...80))) { [self] in
            guard !isStopped else { return }
            if random.chance(250), let written = random.element(acknowledged) {
                read(written.id, writtenAt: written.epoch)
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
            .init(AuditLog.Command(id: id, padding: random.below(64))), timeout: .seconds(2),
            route: route.epoch
        ) { [self] outcome in
            if outcome.isDone { acknowledged.append((id, route.epoch)) }
            goOn(outcome.isRefused)
        }
    }

    private func read(_ id: UInt64, writtenAt epoch: Epoch) {
        let (route, node) = address(of: id)
        simulation.read(
            on: node, group: route.group.string, (),
            freshness: random.chance(500) ? .lease : .linearizable, timeout: .seconds(2),
            route: route.epoch
        ) { [self] outcome in
            let machine: ClusterMachine? = cluster.machine(of: route.group, on: node)
            if outcome.isDone, machine?.answer(id) == false, isKept(min(epoch, route.epoch)) {
                simulation.report(
                    (.acknowledgement, "a read of \(route.group) on node \(node) misses \(id)"))
            }
            goOn(outcome.isRefused)
        }
    }

    /// Whether what was written at an epoch must still be there.
    private func isKept(_ epoch: Epoch) -> Bool {
        cluster.placement.newest.keyspace(keyspace).map { epoch >= $0.firstEpoch }
            ?? (keyspace == GroupName.defaultKeyspace)
    }

    private func address(of id: UInt64) -> (Route, NodeID) {
        let route = router.route(AuditLog.key(of: id))
        simulation.allow(route.group)
        let holders = simulation.holders(of: route.group.string)
        return (route, random.element(holders) ?? random.pick(simulation.nodeIDs))
    }

    /// Whoever was refused asks some node for a newer table.
    private func goOn(_ isRefused: Bool) {
        if isRefused {
            let process: SimulatedProcess = random.pick(cluster.allProcesses)
            let local = simulation.claims(on: process.id).filter {
                PlanRun.keyspace(of: $0.group) == keyspace
            }
            for claims in [process.agent.table.claims(of: keyspace), local] {
                if let newer = try? router.learning(claims) { router = newer }
            }
        }
        act()
    }

    /// The directory lists what the groups say, and these are together one log that was never split.
    func judge(_ table: DirectoryTable) {
        guard table.keyspace(keyspace) != nil else { return }
        var parts: [(Claim, AuditLog)] = []
        for claim in table.claims(of: keyspace) {
            let name = claim.group.string
            guard let leader = simulation.leader(of: name),
                let status = simulation.status(of: name, on: leader),
                let machine = cluster.machine(of: claim.group, on: leader),
                status.owned ?? claim.part == claim.part, status.epoch == claim.epoch
            else {
                simulation.report((.ownership, "\(name) owns other keys than the directory says"))
                return
            }
            parts.append((claim, machine.log))
        }
        let kept = acknowledged.filter { isKept($0.epoch) }.map(\.id)
        for finding in AuditLog.findings(in: parts, acknowledged: kept) {
            simulation.report(finding)
        }
    }
}

extension SimulatedCluster {
    func machine(of group: GroupName, on node: NodeID) -> ClusterMachine? {
        simulation.machine(of: group.string, on: node)?.value(as: ClusterMachine.self)
    }
}
