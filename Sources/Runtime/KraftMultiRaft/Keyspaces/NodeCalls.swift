import KraftLoop

/// The world of one adapter's `Caller`: the replicas on its loop, and other nodes. Loop-confined.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class NodeCalls: CallNetwork, @unchecked Sendable {
    let requestTimeout: Duration
    let evicts: Bool
    let service: GroupService
    let port: KeyspacePort
    let driver: NodeDriver
    private let keyspaces: Keyspaces

    init(_ driver: NodeDriver, _ configuration: KraftConfiguration, _ keyspaces: Keyspaces) {
        (self.driver, self.keyspaces) = (driver, keyspaces)
        (requestTimeout, evicts) = (configuration.requestTimeout, configuration.evicts)
        // The port comes first, because the service ends the pauses that the port's last answers begin.
        port = KeyspacePort(driver, node: configuration.node, keyspaces)
        service = GroupService(driver, node: configuration.node, keyspaces)
    }

    func execute(_ job: @escaping @Sendable () -> Void) -> Bool { driver.loop.execute(job) }

    var now: Instant { driver.now }

    func after(_ pause: Duration, _ then: @escaping () -> Void) {
        service.delays.add(pause.wholeMilliseconds, then: then)
    }

    var obstacleToCalls: KraftError? {
        guard !driver.acceptsRequests else { return nil }
        return KraftError(
            .unavailable,
            driver.isFenced ? "the node has stopped serving" : "the node is shutting down")
    }

    /// Those that this node hears, first those that report having groups. Further adapters of this node come last.
    var nodes: [NodeID] {
        let peers = driver.peers.filter { $0.isAlive && !$0.hasLeft }
        return (peers.filter { $0.groups > 0 } + peers.filter { $0.groups == 0 }).map(\.node)
            + (driver.places == nil ? [] : [port.node])
    }

    func leader(of group: GroupContact) -> NodeID? {
        let leader = driver.leader(of: group.name) ?? keyspaces.leader(of: group.name)
        return leader.flatMap { driver.isAlive($0) ? $0 : nil }
    }

    func line(of group: GroupContact) -> NodeID? {
        guard !driver.speaksEarlierCalls, let leader = driver.leader(of: group.name),
            leader != port.node, driver.isAlive(leader)
        else { return nil }
        return leader
    }

    func ask(_ node: NodeID, _ request: KeyspaceRequest, then: @escaping (NodeAnswer) -> Void) {
        port.ask(node.isNone ? port.node : node, request, then: then)
    }

    func replica(of group: GroupContact) -> ReplicaRole { service.replica(of: group) }

    func serve(_ call: GroupCall) { service.serve(call) }

    func claims(in table: KeyspaceTable) -> [Claim] {
        keyspaces.host(named: table.name).map { service.claims(in: $0) } ?? []
    }

    func sessionStart(in group: GroupContact) -> SessionStart {
        if let birth = driver.engine.sessionBirth(now: driver.now) { return .brief(birth: birth) }
        return service.host(of: group)?.isAdopted == true && driver.speaksEarlierCalls
            ? .impossible : .opened
    }

    var isMemoryShort: Bool { driver.engine.isMemoryShort }

    func evictionPerMille(of group: GroupContact) -> Int {
        guard replica(of: group) == .leader else { return 0 }
        return driver.engine.evictionPerMille(of: GroupSlot(rawValue: group.slot))
    }

    var clusterTime: GroupTime? { driver.clusterTime }

    func time(of group: GroupContact) -> GroupTime {
        guard replica(of: group) != .absent else { return driver.clusterTime }
        return driver.time(of: GroupSlot(rawValue: group.slot))
    }
}
