import Synchronization

/// A keyspace's routing table: which group owns which keys, as far as this node or client knows.
/// Thread-safe.
///
/// The table starts with the keyspace's initial groups, and learns of splits and merges from
/// claims. A `Claim` states a group's keys at an epoch. A stale table costs a retry, never safety,
/// because groups refuse keys that they don't own. Groups that were merged away leave the table
/// again: see `EmptiedGroups`.
package final class KeyspaceTable: Sendable {
    package let name: String
    /// How the keys were divided at first. Nil for an adopted keyspace, whose groups the program
    /// has opened and named itself. Such groups refuse stale routes from the start.
    package let division: KeyspaceRouting?
    /// The initial routing.
    package let first: Router
    /// The first groups, by name.
    package let firstGroups: [GroupName]
    /// What its groups reply if a transaction has locked a key.
    package let lockedReply: [UInt8]
    /// Identifies the node or client that the table belongs to. Only its identity is used.
    let owner: (any AnyObject & Sendable)?
    let localAnswers = LocalAnswers()
    /// What the first groups own at their first epoch.
    private let firstParts: [GroupName: KeyPart]
    private let state: Mutex<State>
    // Each request reads these without the lock. `latest` mirrors the router's version.
    private let latest: Atomic<UInt64>
    private let closed = Atomic(false)
    private let evicting = Atomic(false)
    private let hasSetAside: Atomic<Bool> = Atomic(false)

    private struct State {
        var router: Router
        /// The groups whose logs are known to record which keys they own.
        var tracking: Set<GroupName> = []
        var emptied: EmptiedGroups = EmptiedGroups()
        var setAside: [GroupName] = []
        var shared: (any Sendable)?
        /// Why the keyspace was closed, unless it was deleted.
        var closingError: KraftError?
        /// Nil unless the groups are being founded. Then it has one job for each caller that waits.
        var foundingWaiters: [@Sendable () -> Void]?
        var foundingDelay: String?
    }

    /// Throws `badRequest` for an illegal name or impossible borders.
    package convenience init(
        _ name: String, _ division: KeyDivision, owner: (any AnyObject & Sendable)? = nil
    ) throws(KraftError) {
        try self.init(name, routing: KeyspaceRouting(division), owner: owner)
    }

    /// - Parameter function: The key function of the keyspace's schema, if it has one.
    /// - Parameter lockedReply: Nil for a machine that `TransactionalMachine` wraps.
    package convenience init(
        _ name: String, routing division: KeyspaceRouting, function: KeyFunction? = nil,
        lockedReply: [UInt8]? = nil, owner: (any AnyObject & Sendable)? = nil
    ) throws(KraftError) {
        guard !name.contains(".") else {
            throw KraftError(.badRequest, "a keyspace's name has no dot")
        }
        var mark = ByteWriter()
        TransactionMark.write(to: &mark)
        self.init(
            name, first: try division.router(of: name, function: function), division: division,
            lockedReply: lockedReply ?? mark.bytes, owner: owner)
    }

    package init(
        _ name: String, first: Router, division: KeyspaceRouting? = nil, lockedReply: [UInt8],
        owner: (any AnyObject & Sendable)?
    ) {
        (self.name, self.first, self.division) = (name, first, division)
        (self.lockedReply, self.owner) = (lockedReply, owner)
        firstGroups = first.owners.map(\.group)
        firstParts = Dictionary(uniqueKeysWithValues: first.parts.map { ($0.group, $0.part) })
        state = Mutex(State(router: first))
        latest = Atomic(first.version.rawValue)
    }

    /// Whether the group belongs to the keyspace. With a `division` the name decides: `accounts.2`
    /// belongs to `accounts`, and so does `accounts.2.5`, which was split off it. Without a
    /// `division`, the routing must list the group.
    package func contains(_ group: GroupName) -> Bool {
        isNamed(group) && !(hasSetAside.load(ordering: .acquiring) && setAside.contains(group))
    }

    /// Groups with the keyspace's name that serve none of its keys: see `duplicates(among:)`.
    package var setAside: [GroupName] {
        get { state.withLock { $0.setAside } }
        set {
            state.withLock { $0.setAside = newValue }
            hasSetAside.store(!newValue.isEmpty, ordering: .releasing)
        }
    }

    /// Like `contains`, and true for the groups that are set aside.
    package func isNamed(_ group: GroupName) -> Bool {
        guard division != nil else { return state.withLock { $0.router.epoch(of: group) != nil } }
        guard group.string.hasPrefix("\(name).") else { return false }
        return group.string.utf8.dropFirst(name.utf8.count).allSatisfy {
            $0 == UInt8(ascii: ".") || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
        }
    }

    /// What a group owns before its keys first change; nil for one that was split off another.
    package func firstPart(of group: GroupName) -> KeyPart? { firstParts[group] }

    /// Whether both tables have the same initial groups with the same keys.
    package func beganLike(_ other: KeyspaceTable) -> Bool {
        firstParts == other.firstParts && partitionKey == other.partitionKey
    }

    /// What the keyspace was created with.
    package var partitionKey: PartitionKey { division?.partitionKey ?? .undeclared }
    package var isDeclaredInPlace: Bool { division?.partitionKeyInPlace.isDeclared == true }
    /// What the keyspace's machine declares.
    package var declaration: PartitionKey {
        isDeclaredInPlace ? division?.partitionKeyInPlace ?? .undeclared : partitionKey
    }

    /// The table for a keyspace that was created without this one's partition key. Nil if keys would have to move.
    package var declaringInPlace: KeyspaceTable? {
        guard let division, partitionKey.canBeDeclared(inPlaceOn: first.placement ?? .hash) else {
            return nil
        }
        return try? beginning(with: division.declaringInPlace)
    }

    /// A table for the same keyspace and schema, with another first router.
    package func beginning(with routing: KeyspaceRouting) throws(KraftError) -> KeyspaceTable {
        var routing: KeyspaceRouting = routing
        // A stored routing doesn't have what was declared in place.
        if isDeclaredInPlace, !routing.partitionKey.isDeclared,
            !routing.partitionKeyInPlace.isDeclared
        {
            routing.partitionKey = declaration
            routing = routing.declaringInPlace
        }
        return try KeyspaceTable(
            name, routing: routing, function: first.keyFunction, lockedReply: lockedReply,
            owner: owner)
    }

    /// The keyspace's calls fail from now on.
    ///
    /// - Parameter error: Nil if the keyspace was deleted.
    package func close(with error: KraftError? = nil) {
        if let error { state.withLock { $0.closingError = error } }
        closed.store(true, ordering: .relaxed)
        endFounding()
    }

    /// Until `endFounding`, a call that finds no group waits for that.
    package func beginFounding() {
        state.withLock { $0.foundingWaiters = $0.foundingWaiters ?? [] }
    }

    /// Why the groups aren't founded, if they wait for other nodes. A call that finds no group says so.
    package var foundingDelay: String? {
        get { state.withLock { $0.foundingDelay } }
        set { state.withLock { $0.foundingDelay = newValue } }
    }

    package func endFounding() {
        foundingDelay = nil
        for job in state.withLock({ $0.foundingWaiters.take() }) ?? [] { job() }
    }

    /// Has `endFounding` run a job. False if the groups aren't being founded.
    func afterFounding(_ job: @escaping @Sendable () -> Void) -> Bool {
        state.withLock { $0.foundingWaiters?.append(job) } != nil
    }
    package var isClosed: Bool { closed.load(ordering: .relaxed) }
    var deletion: KraftError {
        state.withLock { $0.closingError }
            ?? KraftError(.notFound, "the keyspace \(name) was deleted")
    }

    /// Whether this node evicts the keyspace's keys, so that a write that finds the memory full will
    /// soon find room.
    var evicts: Bool { evicting.load(ordering: .relaxed) }
    package func startEvicting() { evicting.store(true, ordering: .relaxed) }

    /// The value that all handles of the keyspace share. The first call makes it.
    package func shared<Value: Sendable>(_ make: @Sendable () -> Value) -> Value {
        state.withLock { state in
            let value: Value = state.shared as? Value ?? make()
            state.shared = value
            return value
        }
    }

    func isLocked(_ reply: UnsafeRawBufferPointer) -> Bool {
        reply.count == lockedReply.count && reply.elementsEqual(lockedReply)
    }

    // MARK: Looking up

    /// The group that owns the key, and the version of the table that says so. Epoch 0 means that
    /// the key is on its way to a group that isn't known yet.
    package func route(_ key: [UInt8]) -> (route: Route, version: Epoch) {
        state.withLock { ($0.router.route(key), $0.router.version) }
    }

    package var router: Router { state.withLock { $0.router } }

    /// Increases whenever the routing changes.
    package var version: Epoch { Epoch(latest.load(ordering: .acquiring)) }

    /// The groups that own keys, sorted by their first key.
    package var claims: [Claim] {
        let router = state.withLock { $0.router }
        return router.parts.compactMap { group, part -> Claim? in
            guard !part.isEmpty, let epoch = router.epoch(of: group) else { return nil }
            return Claim(group: group, epoch: epoch, part: part)
        }.sorted { $0.part.borders[0].lexicographicallyPrecedes($1.part.borders[0]) }
    }

    /// The groups that own some of these keys; nil means all keys. `blockingError` is set if some
    /// of the keys have no known owner now.
    func owners(
        of part: KeyPart?
    ) throws(KraftError) -> (owners: [Router.Owner], blockingError: KraftError?) {
        guard let placement = first.placement else {
            preconditionFailure("the groups of a division own intervals")
        }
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
        return (owners, missing.isEmpty ? nil : KeyspaceTable.keysInTransit(owners.first?.group))
    }

    static func keysInTransit(_ group: GroupName?) -> KraftError {
        KraftError(.staleRoute, "keys are on their way to another group", group: group)
    }

    /// The epoch at which a group's keys are known here; 0 if they aren't.
    package func epoch(of group: GroupName) -> Epoch { router.epoch(of: group) ?? Epoch(0) }

    /// Whether a group that isn't listed may have had this epoch before it was merged away and dropped.
    func mayHaveDropped(groupAt epoch: Epoch) -> Bool {
        state.withLock { epoch <= $0.emptied.highestDroppedEpoch }
    }

    /// Why a transaction's command must not be proposed to a group; nil if it may be. The check is
    /// needed because a client can send a command with any keys.
    ///
    /// The error is never `staleRoute`. That code promises that no attempt has taken effect, which
    /// only the group's log can tell.
    package func rejection(to command: TransactionCommand, for route: Route) -> KraftError? {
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
        return isAllowed ? nil : .foreignKeys(route.group)
    }

    /// Whether the group is known to track its keys, and so refuses keys that it doesn't own.
    package func isTracking(_ group: GroupName) -> Bool {
        division == nil || state.withLock { $0.tracking.contains(group) }
    }

    // MARK: Learning

    /// Updates the routing from groups' claims. Returns whether it has changed. Throws `conflict`
    /// if the keyspace was created with other borders than this node was given.
    ///
    /// Without a `division`, the table can't recognize its groups by name. Then all claims must be
    /// from this keyspace.
    @discardableResult
    package func learn(_ claims: [Claim]) throws(KraftError) -> Bool {
        let claims = division == nil ? claims : claims.filter { contains($0.group) }
        if division != nil {
            for claim in claims { try check(claim) }
        }
        return state.withLock { state in
            if division != nil { state.tracking.formUnion(claims.map(\.group)) }
            guard let next = try? state.router.learning(claims) else { return false }
            let old: Router = state.router
            let dropped: Set<GroupName> = state.emptied.update(from: old, to: next, by: claims) {
                firstParts[$0] != nil
            }
            state.router = dropped.isEmpty ? next : (try? next.dropping(dropped)) ?? next
            state.tracking.subtract(dropped)
            latest.store(state.router.version.rawValue, ordering: .releasing)
            return true
        }
    }

    /// Whether each key has an owner, and each first group that has made no claim owns all its
    /// first keys or none. Wrong borders break that even beside groups that have been split.
    package var agreesWithFirstRouter: Bool {
        let (claims, tracking): ([Claim], Set<GroupName>) = (claims, state.withLock { $0.tracking })
        return (try? owners(of: nil).blockingError == nil) == true
            && claims.allSatisfy { tracking.contains($0.group) || $0.part == firstParts[$0.group] }
    }

    /// Whether a group claims to be a first group, but isn't one of this table's.
    package func isExtra(_ claim: Claim) -> Bool {
        claim.epoch == .first && contains(claim.group) && firstParts[claim.group] == nil
    }

    /// Whether `learn` would accept these claims.
    package func fits(_ claims: [Claim]) -> Bool {
        claims.allSatisfy { !contains($0.group) || (try? check($0)) != nil }
    }

    /// Throws `conflict` if a group's claim shows that the keyspace has another first router.
    private func check(_ claim: Claim) throws(KraftError) {
        try check(claim.part.placement, of: claim.group)
        guard claim.epoch == .first, claim.part != firstPart(of: claim.group) else { return }
        throw KeyspaceTable.otherBorders(name, claim.group)
    }

    /// Throws `conflict` unless this table maps keys to positions as `placement` does.
    package func check(_ placement: KeyPart.Placement, of group: GroupName?) throws(KraftError) {
        guard placement != first.placement else { return }
        if placement != .key { try check(placement.partitionKey ?? .undeclared) }
        throw placement.isFunction
            ? KeyspaceTable.otherFunction(name, group) : KeyspaceTable.otherBorders(name, group)
    }

    /// Throws `conflict` unless this table has the partition key that the keyspace was created with.
    package func check(_ created: PartitionKey) throws(KraftError) {
        guard created != partitionKey else { return }
        let guide: String = "see docs/guides/choosing-keys.md#declaring-a-partition-key-later"
        guard created.isDeclared else {
            let remedy: String =
                declaringInPlace != nil
                ? "Open it again, which declares the key in place"
                : "Its router would then place keys elsewhere, so declare wholeKeyspace, "
                    + "or restore a backup into another keyspace"
            throw KraftError(
                .conflict,
                "the keyspace \(name) was created without a partition key, and this program declares "
                    + "\(partitionKey). \(remedy): \(guide)"
            ).with(reason: .createdUndeclared)
        }
        throw KraftError(
            .conflict,
            "the keyspace \(name) was created with the partition key \(created), and this program declares "
                + "\(declaration). Start the earlier program, or restore a backup into another keyspace: \(guide)"
        )
    }

    static func otherFunction(_ name: String, _ group: GroupName?) -> KraftError {
        KraftError(
            .conflict,
            "the keyspace \(name) was created with a key function that this program doesn't use "
                + "for it: its name, its samples or its results differ", group: group)
    }

    /// - Parameter first: The table that the keyspace began with, if that is known.
    package static func otherBorders(
        _ name: String, _ group: GroupName?, first: KeyspaceTable? = nil
    ) -> KraftError {
        let count: String = first.map { ", in \($0.firstGroups.count) groups" } ?? ""
        return KraftError(
            .conflict,
            "the keyspace \(name) began with other borders than those given here\(count): give those, "
                + "and change them with cluster.split and cluster.merge",
            group: group)
    }
}
