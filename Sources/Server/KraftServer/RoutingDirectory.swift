import KraftDirectory
import KraftMultiRaft
import Synchronization

/// The routing table for a node's requests. It begins with the cluster's first one, and is replaced
/// when groups report that it is stale: those on this node know how they were split. A node that joins
/// has none until it has learned the cluster's.
final class RoutingDirectory: Sendable {
    private let router: Mutex<Router?>
    /// The nodes that lead groups, as far as the cluster's directory has told.
    private let leaders = Mutex<[GroupName: NodeID]>([:])

    init(_ router: Router?) { self.router = Mutex(router) }

    var current: Router? { router.withLock { $0 } }

    /// Sets the cluster's routing, if there is none yet.
    func settle(_ router: Router) { self.router.withLock { if $0 == nil { $0 = router } } }

    func route(_ key: [UInt8]) throws(KraftError) -> Route {
        guard let route = router.withLock({ $0?.route(key) }) else {
            // Nothing was done, and other nodes may know the routing.
            throw KraftError(.notFound, "this node has not learned the cluster's routing yet")
        }
        return route
    }

    /// Whether keys are mapped to a group of this name, so that it must exist somewhere.
    func owns(_ group: GroupName) -> Bool {
        router.withLock { $0?.owners.contains { $0.group == group } ?? false }
    }

    /// The node that probably leads a group. Nothing depends on it but how soon a request gets there.
    func leader(of group: GroupName) -> NodeID? { leaders.withLock { $0[group] } }

    func learn(_ news: LeaderHints) {
        leaders.withLock { leaders in
            for hint in news.hints { leaders[hint.group] = hint.leader }
        }
    }

    /// Takes over what the cluster's directory lists, and forgets who led groups that are gone.
    func learn(_ table: DirectoryTable) {
        learn(table.claims(of: DirectoryEntries.keyspace))
        leaders.withLock { leaders in
            leaders = leaders.filter { table.group($0.key) != nil }
        }
    }

    /// Updates the table with what groups say about their keys. Returns false if nothing is new.
    @discardableResult
    func learn(_ claims: [Claim]) -> Bool {
        router.withLock { (current: inout Router?) in
            guard let next = try? current?.learning(claims) else { return false }
            current = next
            return true
        }
    }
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
