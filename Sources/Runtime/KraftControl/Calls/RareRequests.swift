import Synchronization

/// Serves the infrequent requests of other nodes and of clients: everything but commands and
/// queries.
///
/// Examples are address lookups, backup steps and calls of the cluster layer. They may await, so
/// they run in tasks instead of on the loop's fast path.
final class RareRequests: Sendable {
    private struct State {
        /// The last search for the nodes that clients can reach, and how long its result counts.
        var search: (task: Task<[UInt8], Never>, end: ContinuousClock.Instant)?
        weak var kraft: (any ClusterHost)?
    }

    private let state = Mutex(State())

    func belong(to kraft: any ClusterHost) { state.withLock { $0.kraft = kraft } }

    /// Executes a request that `Keyspaces` has passed on. `hasBegun` and `begin` concern keyspaces
    /// whose groups are created on demand. `track` makes a group record the keys that it owns.
    func serve(_ request: KeyspaceRequest) async -> KeyspaceAnswer {
        let kraft: (any ClusterHost)? = state.withLock { $0.kraft }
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
            switch request.work {
            case .division, .backup, .track:
                try await kraft.openIfInFamily(
                    String(request.group.prefix { $0 != "." }), Environment.now + timeout * 3 / 4)
            default: break
            }
            let host = kraft.keyspaces.host(forGroup: request.group)
            switch request.work {
            case .clientAddress: return .done(Array((kraft.clientAddress ?? "").utf8))
            case .nodes: return .done(await clientNodes(of: kraft))
            case .cluster(let bytes):
                let group: GroupName? = GroupName(request.group)
                return .done(try await kraft.cluster.answer(bytes, about: group, timeout))
            default: break
            }
            guard let host, let division = host.table.division else { throw Keyspaces.notOpen }
            switch request.work {
            case .hasBegun: return .done(host.dormancy?.isInUse == false ? [] : [1])
            case .begin:
                return .done(try await host.dormancy?.answer(on: kraft, host.table) ?? [])
            case .division:
                try await kraft.begin(host.table.name, until: Environment.now + timeout * 3 / 4)
                return .done(division.encodedForClient(first: host.table.first))
            case .backup(let step):
                return await kraft.answer(backup: step, of: host, timeout: timeout)
            case .track:
                let group = try GroupName(checking: request.group)
                _ = try await kraft.trackedStatus(of: group, deadline: Environment.now + timeout)
                return .done(await kraft.claims(in: host.table).bytes)
            default: throw .cannotServe
            }
        } catch {
            return KeyspaceAnswer(error)
        }
    }

    /// The nodes that clients can reach, encoded. When a node dies, all clients ask at the same
    /// time. The result is therefore cached, and the other nodes are asked at most once a second.
    private func clientNodes(of kraft: any ClusterHost) async -> [UInt8] {
        let task = state.withLock { state -> Task<[UInt8], Never> in
            if let search = state.search, search.end > Environment.now { return search.task }
            let task = Environment.spawn { await kraft.clientNodes() }
            state.search = (task, Environment.now + .seconds(1))
            return task
        }
        return await task.value
    }
}
