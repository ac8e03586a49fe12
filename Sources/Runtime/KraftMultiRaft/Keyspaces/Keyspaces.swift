import KraftLoop
import Synchronization

/// The keyspaces that were opened on a node, and who answers requests about them.
package final class Keyspaces: Sendable {
    /// Answers a report, order or call of the cluster layer. Throws `notFound` if another node should be asked.
    package typealias ServeCluster =
        @Sendable (GroupName?, [UInt8], Duration) async throws(KraftError) -> [UInt8]

    /// The keyspace whose groups are Kraft's own.
    package static let ownName = "kraft"

    private struct State {
        var hosts: [String: HostedKeyspace] = [:]
        /// The nodes that lead groups, as far as the directory has told.
        var leaders: [GroupName: NodeID] = [:]
        /// By the place of their adapter, while it runs.
        var calls: [Int: NodeCalls] = [:]
        var clients: ClientPort?
        var serveCluster: ServeCluster?
        /// The last search for the nodes that clients can reach, and how long its result counts.
        var search: (task: Task<[UInt8], Never>, end: ContinuousClock.Instant)?
        weak var kraft: KraftMultiRaft?
    }

    private let state = Mutex(State())

    func belong(to kraft: KraftMultiRaft) { state.withLock { $0.kraft = kraft } }

    // MARK: Keyspaces

    /// Adds a keyspace. Returns the one that is there already, if there is one, and whether it is new.
    func enter(_ host: HostedKeyspace) throws(KraftError) -> (table: KeyspaceTable, isNew: Bool) {
        let name = host.table.name
        let known = state.withLock { state in
            defer { if state.hosts[name] == nil { state.hosts[name] = host } }
            return state.hosts[name]
        }
        guard let known else { return (host.table, true) }
        guard known.table.beganLike(host.table) else { throw KeyspaceTable.otherBorders(name, nil) }
        guard known.boxType == host.boxType else {
            throw KraftError(.conflict, "the keyspace \(name) is open with another type")
        }
        return (known.table, false)
    }

    /// The keyspace was deleted. Its calls fail with `notFound` from now on, and its name can be entered again.
    package func remove(named name: String) {
        state.withLock { $0.hosts.removeValue(forKey: name) }?.table.close()
    }

    var hosts: [HostedKeyspace] { state.withLock { Array($0.hosts.values) } }

    /// By name, without Kraft's own and those that haven't begun.
    package var tables: [KeyspaceTable] {
        hosts.filter { $0.dormancy?.isInUse != false }.map(\.table).filter {
            $0.name != Keyspaces.ownName
        }.sorted { $0.name < $1.name }
    }

    func host(named name: String) -> HostedKeyspace? { state.withLock { $0.hosts[name] } }

    package func table(named name: String) -> KeyspaceTable? { host(named: name)?.table }

    /// The keyspace that a group belongs to; nil if there is none.
    package func table(of group: GroupName) -> KeyspaceTable? {
        host(forGroup: group.string).flatMap { $0.table.contains(group) ? $0.table : nil }
    }

    /// The keyspace that a group may belong to. An adopted one may have groups that its routing doesn't list yet.
    func host(forGroup name: String) -> HostedKeyspace? {
        guard let group = GroupName(name) else { return nil }
        // No keyspace's name has a dot.
        if let host = host(named: String(name.prefix { $0 != "." })), host.table.contains(group) {
            return host
        }
        let adopted = hosts.filter(\.isAdopted)
        return adopted.first { $0.table.contains(group) } ?? adopted.first
    }

    /// The node that probably leads a group. Nothing depends on it but how soon a request gets there.
    package func leader(of group: GroupName) -> NodeID? { state.withLock { $0.leaders[group] } }

    package func learn(leaders: some Sequence<(group: GroupName, leader: NodeID)>) {
        state.withLock { state in for hint in leaders { state.leaders[hint.group] = hint.leader } }
    }

    package func forgetLeaders(where isGone: (GroupName) -> Bool) {
        state.withLock { $0.leaders = $0.leaders.filter { !isGone($0.key) } }
    }

    // MARK: Adapters

    func add(_ calls: NodeCalls, at place: Int) { state.withLock { $0.calls[place] = calls } }

    func calls(at place: Int) -> NodeCalls? { state.withLock { $0.calls[place] } }

    func remove(callsAt place: Int) { state.withLock { $0.calls[place] = nil } }

    /// Runs `body` on another adapter's loop, and `then` on the present one with its answer.
    func hop(
        from driver: NodeDriver, to place: Int,
        _ body: @escaping @Sendable (NodeCalls, @escaping (NodeAnswer) -> Void) -> Void,
        then: @escaping (NodeAnswer) -> Void
    ) {
        let reply = LoopReply(driver.loop, then)
        guard let other = calls(at: place), other.execute({ body(other, reply.send) }) else {
            return then(NodeAnswer(.cannotServe))
        }
    }

    // MARK: Requests

    package func serveCluster(_ serve: @escaping ServeCluster) {
        state.withLock { $0.serveCluster = serve }
    }

    /// Carries out a request, and calls `then` on the driver's loop unless that ends first.
    func answer(
        _ request: KeyspaceRequest, on driver: NodeDriver, then: @escaping (NodeAnswer) -> Void
    ) {
        switch request.work {
        case .track, .division, .clientAddress, .nodes, .backup, .cluster, .begin, .hasBegun:
            let reply = LoopReply(driver.loop, then)
            let leader = GroupName(request.group).flatMap { driver.leader(of: $0) }
            Task { reply.send(NodeAnswer(await serve(request), leader: leader)) }
        default:
            guard let host = host(forGroup: request.group) else {
                return then(NodeAnswer(Keyspaces.notOpen))
            }
            if host.place == driver.place, let calls = calls(at: host.place) {
                return calls.service.answer(request, host, then: then)
            }
            hop(
                from: driver, to: host.place, { $0.service.answer(request, host, then: $1) },
                then: then)
        }
    }

    /// Carries out the requests that are rare enough to afford a task.
    func serve(_ request: KeyspaceRequest) async -> KeyspaceAnswer {
        let (kraft, serveCluster) = state.withLock { ($0.kraft, $0.serveCluster) }
        let timeout = Duration.milliseconds(Int64(clamping: request.timeoutMilliseconds))
        let host = host(forGroup: request.group)
        guard let kraft else { return KeyspaceAnswer(.cannotServe) }
        do throws(KraftError) {
            switch request.work {
            case .clientAddress: return .done(Array((clientAddress ?? "").utf8))
            case .nodes: return .done(await clientNodes(of: kraft))
            case .cluster(let bytes):
                guard let serveCluster else { throw .cannotServe }
                return .done(try await serveCluster(GroupName(request.group), bytes, timeout))
            default: break
            }
            guard let host, let division = host.table.division else { throw Keyspaces.notOpen }
            switch request.work {
            case .hasBegun: return .done(host.dormancy?.isInUse == false ? [] : [1])
            case .begin:
                return .done(try await host.dormancy?.answer(on: kraft, host.table) ?? [])
            case .division:
                try await kraft.begin(host.table.name, until: .now + timeout * 3 / 4)
                return .done(ByteWriter.bytes(of: division) ?? [])
            case .backup(let step):
                return await host.backups.answer(step, on: kraft, timeout: timeout)
            case .track:
                let group = try GroupName(checking: request.group)
                _ = try await kraft.trackedStatus(of: group, deadline: .now + timeout)
                return .done(await kraft.claims().filter { host.table.contains($0.group) }.bytes)
            default: throw .cannotServe
            }
        } catch {
            return KeyspaceAnswer(error)
        }
    }

    static var notOpen: KraftError {
        KraftError(.notFound, "the keyspace isn't open on this node")
    }

    // MARK: Clients

    /// Where clients reach the node; nil if they can't.
    var clientAddress: String? { state.withLock { $0.clients?.address } }

    /// The nodes that clients can reach, encoded. When a node has died, all clients ask at the same time. So the other
    /// nodes are asked once a second at most.
    private func clientNodes(of kraft: KraftMultiRaft) async -> [UInt8] {
        let task = state.withLock { state -> Task<[UInt8], Never> in
            if let search = state.search, search.end > .now { return search.task }
            let task = Task { await kraft.clientNodes() }
            state.search = (task, ContinuousClock.now + .seconds(1))
            return task
        }
        return await task.value
    }

    /// Listens for clients, if the node is to and doesn't yet. Called on the shared adapter's loop.
    func openClientPort(
        _ driver: NodeDriver, _ configuration: KraftConfiguration
    ) throws(KraftError) {
        guard clientAddress == nil, driver.acceptsRequests,
            let address = configuration.clientListen.flatMap({ NetworkAddress($0) })
        else { return }
        do throws(LoopError) {
            let port = try ClientPort(driver, configuration, listen: address) {
                [weak self, unowned driver] request, identity, then in
                guard let self else { return then(NodeAnswer(.cannotServe)) }
                do throws(KraftError) {
                    try admit(request, from: identity, configuration.gate)
                } catch { return then(NodeAnswer(error)) }
                answer(request, on: driver, then: then)
            }
            state.withLock { $0.clients = port }
        } catch {
            throw KraftError(.configuration, "clientListen: \(error)")
        }
    }
}

/// Brings an answer back to the loop that waits for it.
///
/// `@unchecked Sendable`: `then` runs only on that loop.
private final class LoopReply: @unchecked Sendable {
    private let loop: EventLoop
    private let then: (NodeAnswer) -> Void

    init(_ loop: EventLoop, _ then: @escaping (NodeAnswer) -> Void) {
        (self.loop, self.then) = (loop, then)
    }

    func send(_ answer: NodeAnswer) { loop.execute { [self] in then(answer) } }
}
