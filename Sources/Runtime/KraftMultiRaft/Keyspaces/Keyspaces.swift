import KraftLoop
import Synchronization

/// The keyspaces that were opened on a node.
final class Keyspaces: Sendable {
    /// Carries out another node's request.
    typealias Serve = @Sendable (KeyspaceRequest) async -> KeyspaceAnswer
    /// Carries out a client's request.
    typealias ServeClient = @Sendable (KeyspaceRequest) async -> NodeAnswer

    private struct Opened {
        var table: KeyspaceTable
        var serve: Serve
    }

    private struct Ports {
        var peers: KeyspacePort?
        var clients: ClientPort?
    }

    private struct Search {
        var task: Task<[UInt8], Never>
        /// How long its result counts.
        var end: ContinuousClock.Instant
    }

    private let all = Mutex([String: Opened]())
    private let ports = Mutex(Ports())
    /// The last search for the nodes that clients can reach.
    private let search = Mutex<Search?>(nil)

    /// Adds a keyspace. Returns the table that is there already, if there is one, and whether it is new.
    func enter(
        _ table: KeyspaceTable, serve: @escaping Serve
    ) throws(KraftError) -> (table: KeyspaceTable, isNew: Bool) {
        let known = all.withLock { all in
            let known = all[table.name]?.table
            if known == nil { all[table.name] = Opened(table: table, serve: serve) }
            return known
        }
        guard let known else { return (table, true) }
        guard known.beganLike(table) else { throw KeyspaceTable.otherBorders(table.name, nil) }
        return (known, false)
    }

    /// The keyspace that a group belongs to; nil if there is none.
    func table(of group: GroupName) -> KeyspaceTable? { keyspace(of: group)?.table }

    func table(named name: String) -> KeyspaceTable? { all.withLock { $0[name]?.table } }

    private func keyspace(of group: GroupName) -> Opened? {
        // No keyspace's name has a dot.
        let name = String(group.string.prefix { $0 != "." })
        guard let found = all.withLock({ $0[name] }), found.table.contains(group) else {
            return nil
        }
        return found
    }

    /// Carries out a request. The answer is `notFound` if the keyspace isn't open here.
    func serve(_ request: KeyspaceRequest) async -> KeyspaceAnswer {
        if case .clientAddress = request.work { return .done(Array((clientAddress ?? "").utf8)) }
        guard let group = GroupName(request.group), let found = keyspace(of: group) else {
            return KeyspaceAnswer(KraftError(.notFound, "the keyspace isn't open on this node"))
        }
        if case .division = request.work {
            return .done(ByteWriter.bytes(of: found.table.division) ?? [])
        }
        if let objection = await found.table.objection(to: request, for: group, found.serve) {
            return KeyspaceAnswer(objection)
        }
        return await found.serve(request)
    }

    // MARK: Ports

    /// Reaches other nodes; nil while no keyspace was opened.
    var port: KeyspacePort? { ports.withLock { $0.peers } }

    /// Where clients reach the node; nil if they can't.
    var clientAddress: String? { ports.withLock { $0.clients?.address } }

    /// What `find` says about the nodes that clients can reach. When a node has died, all clients ask at the same time.
    /// So it is called once a second at most.
    func clientNodes(_ find: @escaping @Sendable () async -> [UInt8]) async -> [UInt8] {
        let task = search.withLock { search -> Task<[UInt8], Never> in
            if let search, search.end > .now { return search.task }
            let task = Task { await find() }
            search = Search(task: task, end: ContinuousClock.now + .seconds(1))
            return task
        }
        return await task.value
    }

    /// Opens the ports that aren't open yet. Called on the shared adapter's loop.
    func openPorts(
        _ driver: NodeDriver, _ configuration: KraftConfiguration,
        serveClient: @escaping ServeClient
    ) throws(KraftError) {
        if port == nil {
            let port = KeyspacePort(driver) { [weak self] request in
                await self?.serve(request) ?? KeyspaceAnswer(.notRunning())
            }
            ports.withLock { $0.peers = port }
        }
        guard clientAddress == nil, driver.acceptsRequests,
            let address = configuration.clientListen.flatMap({ NetworkAddress($0) })
        else { return }
        do throws(LoopError) {
            let port = try ClientPort(driver, configuration, listen: address, serve: serveClient)
            ports.withLock { $0.clients = port }
        } catch {
            throw KraftError(.configuration, "clientListen: \(error)")
        }
    }
}
