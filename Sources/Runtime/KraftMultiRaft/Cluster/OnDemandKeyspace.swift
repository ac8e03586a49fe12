import KraftDirectory
import Synchronization

/// A keyspace that has no groups until somebody uses it. Made by `KraftMultiRaft.keyspace(onDemand:_:_:)`.
public final class OnDemandKeyspace<Schema: KeyspaceSchema>: Sendable {
    private let kraft: KraftMultiRaft
    private let keyspace: Keyspace<Schema>
    private let dormancy: Dormancy

    init(_ kraft: KraftMultiRaft, _ keyspace: Keyspace<Schema>, _ dormancy: Dormancy) {
        (self.kraft, self.keyspace, self.dormancy) = (kraft, keyspace, dormancy)
    }

    /// The keyspace if this node knows that it has begun. Nil doesn't mean that it hasn't.
    public var current: Keyspace<Schema>? { dormancy.isOver ? keyspace : nil }

    /// The keyspace. The first call in a cluster begins its groups, which takes about a second and needs format 4.
    ///
    /// Throws `unavailable` if they haven't begun in time.
    public func get(timeout: Duration? = nil) async throws(KraftError) -> Keyspace<Schema> {
        if !dormancy.isOver {
            try await kraft.begin(keyspace.name, until: kraft.cluster.deadline(timeout))
        }
        return keyspace
    }
}

/// What a node needs to begin a keyspace later.
final class Dormancy: Sendable {
    let wanted: NewKeyspace
    /// Opens the first groups, if this node is one of those that have them with manual placement.
    let found: @Sendable (KraftMultiRaft) async throws(KraftError) -> Void
    private let state = Atomic(false)

    init(
        _ wanted: NewKeyspace,
        found: @escaping @Sendable (KraftMultiRaft) async throws(KraftError) -> Void
    ) {
        (self.wanted, self.found) = (wanted, found)
    }

    var isOver: Bool { state.load(ordering: .acquiring) }

    func end() { state.store(true, ordering: .releasing) }
}

extension KraftMultiRaft {
    /// Begins a keyspace that waits for its first use. Does nothing for any other.
    package func begin(_ name: String, until deadline: ContinuousClock.Instant)
        async throws(KraftError)
    {
        guard let host = keyspaces.host(named: name), let dormancy = host.dormancy, !dormancy.isOver
        else { return }
        let wanted = dormancy.wanted
        var pause = GrowingPause()
        while !dormancy.isOver {
            // A node of format 3 would take the groups for those of its key-value store.
            let objection = await onDriver {
                $0.objection(to: "the keyspace \(name)", of: FormatVersion(4))
            }
            var reason = (objection ?? .notRunning())?.message
            if reason == nil, await cluster.hasDirectory() {
                guard !agent.table.isReady(keyspace: wanted.name) else {
                    try host.table.learn(agent.table.claims(of: wanted.name))
                    break
                }
                agent.state.withLock { $0.placed[wanted.name]?.entry = .keyspace(wanted) }
                agent.hurry()
                reason = "the groups of \(name) haven't begun yet"
            } else if reason == nil {
                reason = await askFounders(host.table, until: deadline)
            }
            guard let reason else { break }
            try await pause.wait(after: KraftError(.unavailable, reason), deadline: deadline)
        }
        dormancy.end()
    }

    /// Returns why that isn't enough; nil if it is. Nodes that are down get their replicas from the leaders.
    private func askFounders(_ table: KeyspaceTable, until deadline: ContinuousClock.Instant) async
        -> String?
    {
        let request = KeyspaceRequest(
            table.firstGroups[0], .begin, timeout: min(deadline.timeLeft, .seconds(1)))
        let nodes = await [node] + livingPeers()
        let answers = await nodes.mapAtOnce { await self.ask($0, request) }
        for case (let node, .failed(_, let message, _)) in zip(nodes, answers) {
            return "node \(node): \(message)"
        }
        let known = await peers().count { !$0.hasLeft } + 1
        return 2 * nodes.count > known ? nil : "too few nodes can be reached to begin \(table.name)"
    }
}
