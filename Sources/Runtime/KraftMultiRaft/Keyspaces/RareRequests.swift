import KraftLoop
import Synchronization

/// Serves the infrequent requests of other nodes and of clients: everything but commands and
/// queries.
///
/// Examples are address lookups, backup steps and calls of the cluster layer. They may await, so
/// they run in tasks instead of on the loop's fast path. This object also owns the `ClientPort`.
package final class RareRequests: Sendable {
    /// Answers a report, order or call of the cluster layer (`KraftCluster`). Throws `notFound` if
    /// another node should be asked.
    package typealias ServeCluster =
        @Sendable (GroupName?, [UInt8], Duration) async throws(KraftError) -> [UInt8]

    private struct State {
        var clients: ClientPort?
        var serveCluster: ServeCluster?
        /// The last search for the nodes that clients can reach, and how long its result counts.
        var search: (task: Task<[UInt8], Never>, end: ContinuousClock.Instant)?
        weak var kraft: KraftMultiRaft?
    }

    private let state = Mutex(State())

    func belong(to kraft: KraftMultiRaft) { state.withLock { $0.kraft = kraft } }

    func serveCluster(_ serve: @escaping ServeCluster) {
        state.withLock { $0.serveCluster = serve }
    }

    /// Executes a request that `Keyspaces` has passed on. `hasBegun` and `begin` concern keyspaces
    /// whose groups are created on demand. `track` makes a group record the keys that it owns.
    func serve(_ request: KeyspaceRequest) async -> KeyspaceAnswer {
        let (kraft, serveCluster) = state.withLock { ($0.kraft, $0.serveCluster) }
        let timeout = Duration.milliseconds(Int64(clamping: request.timeoutMilliseconds))
        guard let kraft else { return KeyspaceAnswer(.cannotServe) }
        do throws(KraftError) {
            if LockKeyspace.contains(request.group) {
                // A client asks for the division first.
                if case .division = request.work {
                    _ = try await kraft.locks.keyspace(timeout * 3 / 4)
                } else {
                    try await kraft.openLocks()
                }
            }
            let host = kraft.keyspaces.host(forGroup: request.group)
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
                return .done(division.encoded(first: host.table.first))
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

    // MARK: Clients

    /// Where clients reach the node; nil if they can't.
    var clientAddress: String? { state.withLock { $0.clients?.address } }

    /// The nodes that clients can reach, encoded. When a node dies, all clients ask at the same
    /// time. The result is therefore cached, and the other nodes are asked at most once a second.
    private func clientNodes(of kraft: KraftMultiRaft) async -> [UInt8] {
        let task = state.withLock { state -> Task<[UInt8], Never> in
            if let search = state.search, search.end > .now { return search.task }
            let task = Task { await kraft.clientNodes() }
            state.search = (task, ContinuousClock.now + .seconds(1))
            return task
        }
        return await task.value
    }

    /// Starts to listen for clients, if `clientListen` is set and the port isn't open yet. Called
    /// on the node's main event loop.
    func openClientPort(
        _ driver: NodeDriver, _ configuration: KraftConfiguration, _ keyspaces: Keyspaces
    ) throws(KraftError) {
        guard clientAddress == nil, driver.acceptsRequests,
            let address = configuration.clientListen.flatMap({ NetworkAddress($0) })
        else { return }
        do throws(LoopError) {
            let port = try ClientPort(driver, configuration, listen: address) {
                [weak keyspaces, unowned driver] request, identity, then in
                guard let keyspaces else { return then(NodeAnswer(.cannotServe)) }
                do throws(KraftError) {
                    try keyspaces.admit(request, from: identity, configuration.gate)
                } catch { return then(NodeAnswer(error)) }
                guard request.isPoll else {
                    return keyspaces.answer(request, on: driver, then: then)
                }
                // The token may be revoked while the poll waits.
                keyspaces.answer(request, on: driver) { answer in
                    then(identity?.isValid == false ? NodeAnswer(.invalidToken) : answer)
                }
            }
            state.withLock { $0.clients = port }
        } catch {
            throw KraftError(.configuration, "clientListen: \(error)")
        }
    }
}
