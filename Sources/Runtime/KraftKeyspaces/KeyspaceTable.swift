import Synchronization

/// Which group of a keyspace owns which keys, as far as this node or client knows. An old table costs a retry,
/// never safety, because groups refuse what isn't theirs.
package final class KeyspaceTable: Sendable {
    package let name: String
    /// How the keyspace began.
    package let division: KeyDivision
    private let placement: KeyPart.Placement
    /// What the first groups own at their first epoch.
    private let firstParts: [GroupName: KeyPart]
    private let state: Mutex<State>

    private struct State {
        var router: Router
        /// The groups that are known to keep track of their keys.
        var tracking: Set<GroupName> = []
        var holders: [GroupName: Holder] = [:]
        var isRefreshing = false
    }

    /// The node that was last asked about a group that isn't here.
    struct Holder {
        var node: NodeID
        /// False if it has the group, but can't serve it.
        var isServing: Bool
    }

    /// Throws `badRequest` for an illegal name or impossible borders.
    package init(_ name: String, _ division: KeyDivision) throws(KraftError) {
        guard !name.contains(".") else {
            throw KraftError(.badRequest, "a keyspace's name has no dot")
        }
        let first = try division.router(of: name)
        guard let placement = first.placement else {
            preconditionFailure("the groups of a keyspace own intervals")
        }
        (self.name, self.division, self.placement) = (name, division, placement)
        firstParts = Dictionary(uniqueKeysWithValues: first.parts.map { ($0.group, $0.part) })
        state = Mutex(State(router: first))
    }

    /// Whether the group is one of the keyspace: `accounts.2` is, and so is `accounts.2.5`, which was split
    /// off it.
    package func contains(_ group: GroupName) -> Bool {
        guard group.string.hasPrefix("\(name).") else { return false }
        return group.string.utf8.dropFirst(name.utf8.count).allSatisfy {
            $0 == UInt8(ascii: ".") || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
        }
    }

    /// What a group owns before its keys first change; nil for one that was split off another.
    package func firstPart(of group: GroupName) -> KeyPart? { firstParts[group] }

    package func beganLike(_ other: KeyspaceTable) -> Bool { firstParts == other.firstParts }

    /// The first groups, by name.
    package var firstGroups: [GroupName] { firstParts.keys.sorted() }

    // MARK: Looking up

    /// The group that owns the key, and the version of the table that says so. Epoch 0 means that the key is
    /// on its way to a group that isn't known yet.
    package func route(_ key: [UInt8]) -> (route: Route, version: Epoch) {
        state.withLock { ($0.router.route(key), $0.router.version) }
    }

    var router: Router { state.withLock { $0.router } }

    /// Rises with everything that is learned.
    var version: Epoch { state.withLock { $0.router.version } }

    /// The groups that own keys, in the order of their first ones.
    var claims: [Claim] {
        let router = state.withLock { $0.router }
        return router.parts.compactMap { group, part -> Claim? in
            guard !part.isEmpty, let epoch = router.epoch(of: group) else { return nil }
            return Claim(group: group, epoch: epoch, part: part)
        }.sorted { $0.part.borders[0].lexicographicallyPrecedes($1.part.borders[0]) }
    }

    /// The groups to ask about these keys; nil means all keys. `obstacle` is set if nobody serves some of them
    /// now.
    func owners(
        of part: KeyPart?
    ) throws(KraftError) -> (owners: [Router.Owner], obstacle: KraftError?) {
        let part = part ?? KeyPart(allOf: placement)
        guard part.placement == placement else {
            throw KraftError(.badRequest, "part: is of another kind than the keyspace's")
        }
        var missing = part
        var owners: [Router.Owner] = []
        for claim in claims where !claim.part.isDisjoint(with: part) {
            owners.append(.init(group: claim.group, epoch: claim.epoch))
            missing = missing.subtracting(claim.part)
        }
        return (owners, missing.isEmpty ? nil : KeyspaceTable.onTheirWay(owners.first?.group))
    }

    static func onTheirWay(_ group: GroupName?) -> KraftError {
        KraftError(.staleRoute, "keys are on their way to another group", group: group)
    }

    /// The epoch at which a group's keys are known here; 0 if they aren't.
    package func epoch(of group: GroupName) -> Epoch { router.epoch(of: group) ?? Epoch(0) }

    /// Why a transaction's command can't be passed on to a group; nil if it can. Programs outside the cluster may
    /// send any.
    ///
    /// Never `staleRoute`: that says that no attempt has taken effect, which only the group's log knows.
    package func objection(to command: TransactionCommand, for route: Route) -> KraftError? {
        let router = self.router
        let known = router.epoch(of: route.group) ?? Epoch(0)
        guard known >= route.epoch else {
            return KraftError(
                .notFound, "this node doesn't know yet which keys the group has",
                group: route.group)
        }
        // The group itself refuses earlier epochs.
        let isAllowed =
            known > route.epoch
            || command.ownKeys.allSatisfy { router.route($0.bytes) == route }
        return isAllowed
            ? nil : KraftError(.unavailable, KeyspaceTable.foreignKeys, group: route.group)
    }

    static let foreignKeys = "the keys aren't those of the group"

    /// Whether the group refuses keys that aren't its own. One that doesn't keep track of its keys yet can't.
    func isTracking(_ group: GroupName) -> Bool {
        state.withLock { $0.tracking.contains(group) }
    }

    // MARK: Learning

    /// Takes over what groups say about their keys. Returns false if nothing is new. Throws `conflict` if the
    /// keyspace began with other borders than this node was given.
    @discardableResult
    package func learn(_ claims: [Claim]) throws(KraftError) -> Bool {
        let claims = claims.filter { contains($0.group) }
        let stranger = claims.first { $0.epoch == .first && $0.part != firstPart(of: $0.group) }
        if let stranger { throw KeyspaceTable.otherBorders(name, stranger.group) }
        return state.withLock { state in
            state.tracking.formUnion(claims.map(\.group))
            guard let next = try? state.router.learning(claims) else { return false }
            state.router = next
            return true
        }
    }

    /// Whether the caller should ask the groups for their keys. False while another one does. Each true must
    /// be followed by `endRefresh`.
    func beginRefresh() -> Bool {
        state.withLock { state in
            defer { state.isRefreshing = true }
            return !state.isRefreshing
        }
    }

    func endRefresh() { state.withLock { $0.isRefreshing = false } }

    package static func otherBorders(_ name: String, _ group: GroupName?) -> KraftError {
        KraftError(
            .conflict, "the keyspace \(name) began with other borders than those given here",
            group: group)
    }

    func holder(of group: GroupName) -> Holder? { state.withLock { $0.holders[group] } }

    func setHolder(of group: GroupName, _ node: NodeID) {
        state.withLock { $0.holders[group] = Holder(node: node, isServing: true) }
    }

    func holderFailed(_ group: GroupName, _ node: NodeID) {
        state.withLock { state in
            // Another request may have found a better one meanwhile.
            if let known = state.holders[group], known.isServing, known.node != node { return }
            state.holders[group] = Holder(node: node, isServing: false)
        }
    }
}
