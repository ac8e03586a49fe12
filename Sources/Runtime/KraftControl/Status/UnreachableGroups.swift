import KraftDirectory
import Synchronization

/// Finds the listed groups whose replicas are all on nodes that are down. No replica is left to
/// report that such a group has no leader.
///
/// While a peer is down, the node takes the groups whose last known leader doesn't run, and asks the
/// living nodes whether they have them. That needs no quorum of the directory, which the same fault
/// may have taken. While all peers are heard, it costs nothing.
final class UnreachableGroups: Sendable {
    private struct State {
        var groups: [GroupName] = []
        var isSearching: Bool = false
        var nextSearch: ContinuousClock.Instant?
    }

    private let state = Mutex(State())

    /// The result of the last search, ascending. Empty once all peers are back.
    func groups(given peers: [PeerStatus]) -> [GroupName] {
        UnreachableGroups.down(among: peers).isEmpty ? [] : state.withLock { $0.groups }
    }

    /// Starts a search if one is due. Each round of the node's agent calls this.
    func review(_ peers: [PeerStatus], on kraft: any ClusterHost) {
        let down: [NodeID] = UnreachableGroups.down(among: peers)
        let isDue: Bool = state.withLock { state in
            if down.isEmpty { (state.groups, state.nextSearch) = ([], nil) }
            guard !down.isEmpty, !state.isSearching,
                state.nextSearch.map({ $0 <= Environment.now }) ?? true
            else { return false }
            state.isSearching = true
            return true
        }
        guard isDue else { return }
        Environment.spawn { [self] in
            let found: [GroupName]? = await UnreachableGroups.search(without: down, on: kraft)
            // A search walks all groups, so the pause grows with their number.
            let pause: Duration = max(
                .seconds(1), .microseconds(100 * kraft.agent.table.groupCount))
            state.withLock {
                $0 = State(groups: found ?? $0.groups, nextSearch: Environment.now + pause)
            }
        }
    }

    private static func down(among peers: [PeerStatus]) -> [NodeID] {
        peers.filter { !$0.isAlive && !$0.hasLeft && !$0.hasIntermediary }.map(\.node)
    }

    /// Nil if a living node doesn't answer.
    private static func search(without down: [NodeID], on kraft: any ClusterHost) async
        -> [GroupName]?
    {
        var missing: [GroupName] = kraft.agent.table.groups.filter { group in
            // A living founder may not have created its replica yet.
            !group.name.isInternal && group.founders.allSatisfy(down.contains)
                && kraft.keyspaces.leader(of: group.name).map(down.contains) != false
                && kraft.opened(group.name) == nil
        }.map(\.name)
        for peer in await kraft.livingPeers() {
            guard let areOpen: [Bool] = await kraft.ask(peer, about: missing, { .areOpen($0) })
            else { return nil }
            missing = zip(missing, areOpen).filter { !$1 }.map(\.0)
        }
        let table: DirectoryTable = kraft.agent.table
        return missing.filter { table.group($0) != nil && !table.isBeingDeleted($0) }
    }
}
