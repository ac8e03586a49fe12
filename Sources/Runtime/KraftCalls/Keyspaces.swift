import Synchronization

/// The registry of a node's open keyspaces, shared by all its adapters (event loops with their own
/// Raft engines). It dispatches each incoming request to the adapter that hosts the keyspace. It
/// also keeps the leader hints from the directory, which is the cluster's metadata service.
package final class Keyspaces: Sendable {
    /// Executes control requests, which are rare enough to run in a task each.
    package typealias RareRequests = @Sendable (KeyspaceRequest) async -> KeyspaceAnswer

    /// The keyspace whose groups are Kraft's own.
    package static let ownName = "kraft"

    private struct State {
        var hosts: [String: HostedKeyspace] = [:]
        /// Those of `hosts` whose groups may have any name, sorted by name.
        var adopted: [HostedKeyspace] = []
        /// Those of `hosts` whose SQL schemas have migrations.
        var migrating: [String: HostedKeyspace] = [:]
        /// The keyspaces that are being opened, once for each call.
        var openings: [KeyspaceTable] = []
        /// The nodes that lead groups, as far as the directory has told.
        var leaders: [GroupName: NodeID] = [:]
        /// The running adapters, by index.
        var calls: [Int: NodeCalls] = [:]
    }

    private let state = Mutex(State())
    package let serve: RareRequests
    package let slowRequests: SlowRequests
    /// The share of the calls outside any trace that begin one.
    let sampledShare: Double

    package init(
        slowThreshold: Duration = .milliseconds(10), sampledShare: Double = 0,
        serve: @escaping RareRequests = { _ in KeyspaceAnswer(.cannotServe) }
    ) {
        (self.serve, self.sampledShare) = (serve, sampledShare)
        slowRequests = SlowRequests(threshold: slowThreshold)
    }

    // MARK: Keyspaces

    /// Registers a keyspace unless its name is taken. Returns the registered table, and whether
    /// this call added it. Throws `conflict` if the name is registered with other borders or
    /// another type.
    package func enter(_ host: HostedKeyspace) throws(KraftError) -> (
        table: KeyspaceTable, isNew: Bool
    ) {
        let name = host.table.name
        let migrates: Bool =
            host.traits.isRelational && host.migratingType?.migrationSteps.isEmpty == false
        let known: HostedKeyspace? = state.withLock { state in
            if let known = state.hosts[name] { return known }
            state.hosts[name] = host
            if migrates { state.migrating[name] = host }
            if !host.namesItsGroups {
                state.adopted = (state.adopted + [host]).sorted { $0.table.name < $1.table.name }
            }
            return nil
        }
        guard let known else { return (host.table, true) }
        guard known.table.beganLike(host.table) else { throw KeyspaceTable.otherBorders(name, nil) }
        guard known.boxType == host.boxType else {
            throw KraftError(.conflict, "the keyspace \(name) is open with another type")
        }
        return (known.table, false)
    }

    /// Unregisters a deleted keyspace. Its calls fail with `notFound` from now on, and its name can
    /// be entered again.
    package func remove(named name: String) {
        let removed: HostedKeyspace? = state.withLock { state in
            state.adopted.removeAll { $0.table.name == name }
            state.migrating[name] = nil
            return state.hosts.removeValue(forKey: name)
        }
        removed?.table.close()
    }

    /// Makes a keyspace's partition key known to `partitionKey(named:)` before the keyspace is registered.
    package func beginOpening(_ table: KeyspaceTable) {
        state.withLock { $0.openings.append(table) }
    }

    package func endOpening(_ table: KeyspaceTable) {
        state.withLock { state in
            if let index = state.openings.firstIndex(where: { $0 === table }) {
                state.openings.remove(at: index)
            }
        }
    }

    /// What this node's program declares for a keyspace that it has opened, or is opening.
    package func partitionKey(named name: String) -> PartitionKey? {
        state.withLock { $0.hosts[name]?.table ?? $0.openings.first { $0.name == name } }?
            .partitionKey
    }

    /// All keyspaces, sorted by name.
    package var hosts: [HostedKeyspace] {
        state.withLock { Array($0.hosts.values) }.sorted { $0.table.name < $1.table.name }
    }

    /// The keyspaces whose groups may have any name, sorted by name.
    package var adopted: [HostedKeyspace] { state.withLock { $0.adopted } }

    /// The keyspaces whose SQL schemas have migrations, in no order.
    var migratingSchemas: some Collection<HostedKeyspace> { state.withLock { $0.migrating.values } }

    package func host(named name: String) -> HostedKeyspace? { state.withLock { $0.hosts[name] } }

    package func table(named name: String) -> KeyspaceTable? { host(named: name)?.table }

    /// The keyspace that a group belongs to; nil if there is none.
    package func table(of group: GroupName) -> KeyspaceTable? {
        host(forGroup: group.string).flatMap { $0.table.contains(group) ? $0.table : nil }
    }

    /// The keyspace that a group may belong to. An adopted keyspace, whose groups the program names
    /// itself, may have groups that its routing doesn't list yet. So it is the fallback.
    package func host(forGroup name: String) -> HostedKeyspace? {
        guard let group = GroupName(name) else { return nil }
        let candidates: [HostedKeyspace] = candidates(for: name)
        return candidates.first { $0.table.contains(group) }
            ?? candidates.first { !$0.namesItsGroups }
    }

    /// The keyspace of a group that is open on this node; nil if there is none.
    func host(of group: GroupName, _ box: MachineBox) -> HostedKeyspace? {
        candidates(for: group.string).first { $0.holds(box) && $0.contains(group, box) }
    }

    private func candidates(for group: String) -> [HostedKeyspace] {
        // No keyspace's name has a dot.
        let name: String = String(Substring(group.utf8.prefix { $0 != UInt8(ascii: ".") }))
        return state.withLock { state in
            state.hosts[name].map { $0.namesItsGroups ? [$0] + state.adopted : state.adopted }
                ?? state.adopted
        }
    }

    /// The node that probably leads a group. A wrong hint only slows a request down.
    package func leader(of group: GroupName) -> NodeID? { state.withLock { $0.leaders[group] } }

    package func learn(leaders: some Sequence<(group: GroupName, leader: NodeID)>) {
        state.withLock { state in
            for hint in leaders { state.leaders[hint.group] = hint.leader }
        }
    }

    package func forgetLeaders(of groups: [GroupName]) {
        state.withLock { state in
            for group in groups { state.leaders[group] = nil }
        }
    }

    /// Drops the hints of the groups that don't exist, if there are more than `limit` hints.
    package func pruneLeaders(above limit: Int, exists: (GroupName) -> Bool) {
        let groups: [GroupName] = state.withLock {
            $0.leaders.count > limit ? Array($0.leaders.keys) : []
        }
        forgetLeaders(of: groups.filter { !exists($0) })
    }

    // MARK: Adapters

    func add(_ calls: NodeCalls, at index: Int) { state.withLock { $0.calls[index] = calls } }

    func calls(at index: Int) -> NodeCalls? { state.withLock { $0.calls[index] } }

    var adapterCalls: [NodeCalls] {
        state.withLock { $0.calls.sorted { $0.key < $1.key }.map(\.value) }
    }

    func remove(callsAt index: Int) { state.withLock { $0.calls[index] = nil } }

    /// Runs `body` on another adapter's loop, and `then` on the present one with its answer.
    func hop(
        from adapter: any CallHost, to index: Int,
        _ body: @escaping @Sendable (NodeCalls, @escaping (NodeAnswer) -> Void) -> Void,
        then: @escaping (NodeAnswer) -> Void
    ) {
        let reply = LoopReply(adapter, then)
        guard let other = calls(at: index), other.execute({ body(other, reply.send) }) else {
            return then(NodeAnswer(.cannotServe))
        }
    }

    // MARK: Requests

    /// Executes a request, and calls `then` on the adapter's loop unless that loop ends first.
    package func answer(
        _ request: KeyspaceRequest, on adapter: any CallHost, then: @escaping (NodeAnswer) -> Void
    ) {
        // A client's first request about a group. Its error would otherwise name no cause.
        if case .track = request.work, let delay = adapter.inspect({ $0.foundingDelay }) {
            return then(NodeAnswer(.replicaCannotServe(GroupName(request.group), because: delay)))
        }
        switch request.work {
        case .track, .division, .clientAddress, .nodes, .backup, .cluster, .begin, .hasBegun:
            let reply = LoopReply(adapter, then)
            let leader = GroupName(request.group).flatMap { adapter.leader(of: $0) }
            // The steps of a backup are long, and no lease depends on them.
            let executor: ReservedExecutor? =
                if case .backup = request.work { nil } else { .control }
            Environment.spawn(on: executor) { [serve] in
                reply.send(NodeAnswer(await serve(request), leader: leader))
            }
        case .migrations:
            let adapters: [Int] = state.withLock { $0.calls.keys.sorted() }
            reportMigrations(of: request.group, among: adapters[...], to: adapter, then: then)
        default:
            guard let host = host(forGroup: request.group) else {
                return then(NodeAnswer(Keyspaces.notOpen))
            }
            if host.adapterIndex == adapter.adapterIndex, let calls = calls(at: host.adapterIndex) {
                return calls.service.answer(request, host, then: then)
            }
            hop(
                from: adapter, to: host.adapterIndex,
                { $0.service.answer(request, host, then: $1) },
                then: then)
        }
    }

    /// Asks these adapters in turn, until one has the group or its keyspace.
    private func reportMigrations(
        of group: String, among adapters: ArraySlice<Int>, to asker: any CallHost,
        then: @escaping (NodeAnswer) -> Void
    ) {
        guard let index = adapters.first, let name = GroupName(group) else {
            return then(NodeAnswer(Keyspaces.notOpen))
        }
        hop(from: asker, to: index) { calls, reply in
            let bytes: [UInt8]? = calls.migrator.report(on: name).flatMap(ByteWriter.bytes(of:))
            reply(bytes.map { NodeAnswer(.done($0)) } ?? NodeAnswer(Keyspaces.notOpen))
        } then: { [self] answer in
            if case .done = answer.content { return then(answer) }
            reportMigrations(of: group, among: adapters.dropFirst(), to: asker, then: then)
        }
    }

    package static var notOpen: KraftError {
        KraftError(.notFound, "the keyspace isn't open on this node")
    }
}

/// Brings an answer back to the loop that waits for it.
///
/// `@unchecked Sendable`: `then` runs only on that loop.
private final class LoopReply: @unchecked Sendable {
    private let loop: any CallHost
    private let then: (NodeAnswer) -> Void

    init(_ loop: any CallHost, _ then: @escaping (NodeAnswer) -> Void) {
        (self.loop, self.then) = (loop, then)
    }

    func send(_ answer: NodeAnswer) { _ = loop.execute { [self] in then(answer) } }
}
