/// A node as its `Caller` sees it. The caller routes and retries requests, and this class is its
/// `CallNetwork`. Each adapter (event loop) of a node has one.
///
/// It reaches the local replicas through the `GroupService`, and other nodes through the
/// `KeyspacePort`. Loop-confined.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class NodeCalls: CallNetwork, @unchecked Sendable {
    let requestTimeout: Duration
    let evicts: Bool
    let service: GroupService
    let port: KeyspacePort
    let migrator: Migrator
    let host: any CallHost
    private let keyspaces: Keyspaces

    init(
        _ host: any CallHost, node: NodeID, _ keyspaces: Keyspaces, requestTimeout: Duration,
        evicts: Bool
    ) {
        (self.host, self.keyspaces) = (host, keyspaces)
        (self.requestTimeout, self.evicts) = (requestTimeout, evicts)
        // The port registers first, so it stops first. Its last answers start retry pauses, which
        // the service then ends.
        port = KeyspacePort(host, node: node, keyspaces)
        service = GroupService(host, node: node, keyspaces)
        migrator = Migrator(host, port, keyspaces)
        service.migrator = migrator
    }

    func execute(_ job: @escaping @Sendable () -> Void) -> Bool { host.execute(job) }

    var now: Instant { host.now }
    var clock: Instant { host.clock }

    func after(_ pause: Duration, _ then: @escaping () -> Void) {
        host.after(milliseconds: pause.wholeMilliseconds, then)
    }

    func beforeNextRound(_ job: @escaping () -> Void) { host.beforeNextRound(job) }

    func randomNumber() -> UInt64 { host.randomNumber() }

    var errorBlockingCalls: KraftError? {
        guard !host.acceptsRequests else { return nil }
        return KraftError(
            .unavailable,
            host.isFenced ? "the node has stopped serving" : "the node is shutting down")
    }

    var foundingDelay: String? { host.acceptsRequests ? host.inspect { $0.foundingDelay } : nil }

    /// The nodes to ask, in order: live peers that report having groups, other live peers, and
    /// peers that are reachable only through a relay. This node comes last if it has other
    /// adapters.
    var nodes: [NodeID] {
        let all = host.peers
        let peers = all.filter { $0.isAlive && !$0.hasLeft }
        return (peers.filter { $0.groups > 0 } + peers.filter { $0.groups == 0 }).map(\.node)
            + all.filter { !$0.isAlive && host.intermediary(to: $0.node) != nil }.map(\.node)
            + (host.hasAdapters ? [port.node] : [])
    }

    func leader(of group: GroupContact) -> NodeID? {
        let leader = host.leader(of: group.name) ?? keyspaces.leader(of: group.name)
        return leader.flatMap { host.isAlive($0) ? $0 : nil }
    }

    func line(of group: GroupContact) -> NodeID? {
        guard let leader = host.leader(of: group.name),
            leader != port.node, host.isAlive(leader)
        else { return nil }
        return leader
    }

    func ask(_ node: NodeID, _ request: KeyspaceRequest, then: @escaping (NodeAnswer) -> Void) {
        port.ask(node.isNone ? port.node : node, request, then: then)
    }

    func replica(of group: GroupContact) -> ReplicaRole { service.replica(of: group) }

    var roundTime: Nanoseconds? { host.roundTime }
    var isClient: Bool { false }

    func shouldRedirect(_ call: GroupCall) -> Bool {
        service.fault(for: call) != nil && host.hasLivingPeer
    }

    func serve(_ call: GroupCall) { service.serve(call) }

    func prefix(ofStepsTo group: GroupContact) -> [UInt8]? { service.prefix(ofStepsTo: group) }
    func admits(_ run: CallRun) -> Bool { service.admits(run) && !shouldRedirect(run) }
    func propose(_ run: CallRun) { service.propose(run: run) }

    func claims(in table: KeyspaceTable) -> [Claim] {
        keyspaces.host(named: table.name).map { service.claims(in: $0) } ?? []
    }

    func sessionStart(in group: GroupContact) -> SessionStart {
        host.sessionStartTime.map { .brief(startTime: $0) } ?? .opened
    }

    var evictsSomeKeys: Bool { host.inspect { $0.evicts } }
    var isMemoryShort: Bool { host.inspect { $0.isMemoryShort } }

    func evictionPerMille(of group: GroupContact) -> Int {
        guard replica(of: group) == .leader else { return 0 }
        let slot = GroupSlot(rawValue: group.slot)
        return host.inspect { $0.evictionPerMille(of: slot) }
    }

    var clusterTime: GroupTime? {
        let now = now
        return host.inspect { $0.clusterTime(now: now) }
    }

    func time(of group: GroupContact) -> GroupTime {
        guard replica(of: group) != .absent else { return clusterTime ?? .zero }
        return host.time(of: GroupSlot(rawValue: group.slot))
    }
}

extension NodeCalls: KeyspaceLog {
    func warn(_ warning: String, about keyspace: String) {
        (host as? any KeyspaceLog)?.warn(warning, about: keyspace)
    }

    func inform(_ message: String, about keyspace: String) {
        (host as? any KeyspaceLog)?.inform(message, about: keyspace)
    }
}
