import Synchronization

/// Opens the keyspace of locks on a node, once. A program makes no call for that, so a node opens it
/// when it first hears of it: from its own program, from another node or a client, from the directory,
/// or because it has one of its groups.
final class LockKeyspace: Sendable {
    typealias Opened = Result<OnDemandKeyspace<LockTable>, KraftError>

    private let opening: Mutex<Task<Opened, Never>?> = Mutex(nil)
    private let begun: Mutex<Keyspace<LockTable>?> = Mutex(nil)

    /// The keyspace, if its groups are known to exist.
    var current: Keyspace<LockTable>? {
        get { begun.withLock { $0?.onLoop.table.isClosed == false ? $0 : nil } }
        set { begun.withLock { $0 = newValue } }
    }

    /// Whether a group or keyspace has this name.
    static func contains(_ name: String) -> Bool {
        name.prefix { $0 != "." } == LockTable.keyspace
    }

    /// Begins to open the keyspace, unless that has happened. It creates no groups.
    @discardableResult
    func open(on kraft: any ClusterHost) -> Task<Opened, Never> {
        opening.withLock { opening in
            let task: Task<Opened, Never> =
                opening
                ?? Environment.spawn(on: .control) { [self] in await attemptToOpen(on: kraft) }
            opening = task
            return task
        }
    }

    private func attemptToOpen(on kraft: any ClusterHost) async -> Opened {
        do throws(KraftError) {
            return .success(
                try await kraft.keyspace(onDemand: LockTable.keyspace, LockTable.division) {
                    LockTable()
                })
        } catch {
            opening.withLock { $0 = nil }
            return .failure(error)
        }
    }

    /// Forgets the keyspace, because it was deleted or the node has shut down.
    func close() { opening.withLock { $0 = nil } }
}

extension KraftClusterNode {
    public var locks: Locks {
        Locks(defaultOwner: "node \(node)") { [self] timeout async throws(KraftError) in
            if let current = lockKeyspace.current { return current }
            let keyspace: Keyspace<LockTable> = try await beginLocks(timeout: timeout)
            lockKeyspace.current = keyspace
            return keyspace
        }
    }

    /// The keyspace of locks, if this node has used it.
    package var begunLocks: Keyspace<LockTable>? { lockKeyspace.current }

    /// Opens the keyspace of locks on this node, without creating it.
    package func openLocks() async throws(KraftError) {
        _ = try await lockKeyspace.open(on: host).value.get()
    }

    /// Opens the keyspace of locks on all nodes, and creates it if it doesn't exist.
    private func beginLocks(timeout: Duration?) async throws(KraftError) -> Keyspace<LockTable> {
        let deadline: ContinuousClock.Instant = cluster.deadline(timeout)
        let keyspace: OnDemandKeyspace<LockTable> = try await lockKeyspace.open(on: host).value
            .get()
        let first: GroupName = try GroupName(checking: "\(LockTable.keyspace).1")
        // The groups wait for nodes that have opened the keyspace, and a node may miss a request.
        return try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Keyspace<LockTable>> in
            guard host.adapters != nil else { throw .notRunning() }
            let span: Duration = min(deadline.timeLeft, extended(.seconds(1)))
            let request = KeyspaceRequest(first, .hasBegun, timeout: span)
            _ = await livingPeers().mapAtOnce { await self.ask($0, request) }
            do throws(KraftError) {
                return .done(try await keyspace.get(timeout: min(deadline.timeLeft, span * 2)))
            } catch {
                guard error.code == .unavailable else { throw error }
                return .retry(after: error)
            }
        }
    }

    /// Lets a node that has just started take part in locks that other nodes use.
    func watchForLocks() async {
        let hasGroup: Bool? = await host.adapters?.shared.run { [weak host] adapter in
            adapter.host.machines.add(
                MachineProvider { [weak host] name -> LockTable? in
                    guard LockKeyspace.contains(name.string), let host else { return nil }
                    host.lockKeyspace.open(on: host)
                    return LockTable()
                })
            return adapter.host.inspect { engine in
                engine.slots.contains { LockKeyspace.contains(engine.name(of: $0).string) }
            }
        }
        if hasGroup == true { lockKeyspace.open(on: host) }
    }
}
