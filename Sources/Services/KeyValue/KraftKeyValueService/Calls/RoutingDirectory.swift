import KraftMultiRaft
import Synchronization

/// The store's routing table. A node that joins has none until it has learned the cluster's.
final class RoutingDirectory: Sendable {
    private let kraft: KraftMultiRaft
    private let table = AtomicLazyReference<KeyspaceTable>()

    init(_ kraft: KraftMultiRaft) { self.kraft = kraft }

    var current: Router? { table.load()?.router }

    func settle(_ table: KeyspaceTable) { _ = self.table.storeIfNil(table) }

    func route(_ key: [UInt8]) throws(KraftError) -> Route {
        guard let route = table.load()?.route(key).route else {
            // Nothing was done, and other nodes may know the routing.
            throw KraftError(.notFound, "this node has not learned the cluster's routing yet")
        }
        return route
    }

    /// The node that probably leads a group. Nothing depends on it but how soon a request gets there.
    func leader(of group: GroupName) -> NodeID? { kraft.keyspaces.leader(of: group) }

    /// Updates the table with what groups say about their keys. Returns false if nothing is new.
    @discardableResult
    func learn(_ claims: [Claim]) -> Bool { kraft.learn(claims) }
}

/// Retries a request with the newest route until the group accepts it or the deadline passes.
///
/// Safe to repeat, because `stale_route` guarantees that nothing took effect.
func withFreshRoute<Answer>(
    deadline: ContinuousClock.Instant,
    route: () throws(KraftError) -> Route,
    refresh: () async -> Void,
    attempt: (Route, Duration) async throws(KraftError) -> Answer
) async throws(KraftError) -> Answer {
    while true {
        let found = try route()
        let remaining = deadline - .now
        guard remaining > .zero else {
            throw KraftError(
                .unavailable, "no route to the key's group was found in time", group: found.group)
        }
        do throws(KraftError) {
            return try await attempt(found, remaining)
        } catch {
            guard error.code == .staleRoute else { throw error }
        }
        await refresh()
    }
}
