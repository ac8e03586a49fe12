// The per-loop state of a `Caller`, which routes and retries requests to Raft groups. The caller
// has a `Lane` for each keyspace, and the lane has a `GroupContact` for each group.

/// What a `Caller` knows about one group: which node serves it, its sessions, its clock and its
/// recent lock conflicts. Loop-confined.
package final class GroupContact {
    package let name: GroupName
    /// Nil for a group that is asked by its name alone.
    package let table: KeyspaceTable?
    // Caches for the `CallNetwork`: the local replica's slot, and its hosted keyspace.
    @exclusivity(unchecked) package var slot = 0
    @exclusivity(unchecked) package var host: AnyObject?
    package private(set) lazy var view = ReplicaView()

    /// Whether the group is known to refuse keys that aren't its own.
    @exclusivity(unchecked) var isTracking: Bool
    @exclusivity(unchecked) var sessions = SessionPool()
    /// Set while one call makes the group track its keys, or starts a session. Other calls that
    /// need either back off.
    var isPreparing = false
    /// Why the last preparation failed; nil if it succeeded.
    var blockingError: KraftError?
    private(set) var search = LeaderSearch()
    /// The replica that has answered a survey first, and when the next survey may begin. See
    /// `Caller+Nearest`.
    var nearest: NodeID?
    var nextSurvey: Instant = .zero
    /// A reading of the group's clock, and when it was taken. One group's clock may be days ahead
    /// of another's.
    private var clock: (time: GroupTime, seen: Instant)?
    @exclusivity(unchecked) private var lastLockMet: Instant?
    /// The recent lock conflicts of transactions whose outcome this group decides.
    @exclusivity(unchecked) var firstAttempts = FirstAttempts()
    /// The steps of transactions that haven't been sent yet.
    @exclusivity(unchecked) var waitingRun: StepRun?

    package init(_ name: GroupName, in table: KeyspaceTable?) {
        (self.name, self.table) = (name, table)
        isTracking = table?.isTracking(name) ?? true
    }

    func wasServed(by node: NodeID) { search.wasServed(by: node) }

    func wasNotServed(by node: NodeID) {
        if nearest == node { nearest = nil }
        search.wasNotServed(by: node)
    }

    /// Records that the group has refused a write because its key was locked.
    func noteLock(at now: Instant) { lastLockMet = now }

    /// Whether a write has met a lock within `span`. Further writes should then join the leader's
    /// lock queue, because a key that transactions queue for is never free between them.
    func isContended(at now: Instant, within span: @autoclosure () -> Nanoseconds) -> Bool {
        lastLockMet.map { now < $0 + span() } ?? false
    }

    /// Estimates the group's clock. Zero until a transaction's attempt has reported a reading.
    func time(at now: Instant) -> GroupTime {
        clock.map { $0.time + Duration(now - $0.seen) } ?? .zero
    }

    func learn(_ time: GroupTime, at now: Instant) {
        if time > self.time(at: now) { clock = (time, now) }
    }
}

/// A keyspace as one `Caller` sees it: a copy of its routing that needs no lock, and its groups.
/// Loop-confined.
final class Lane {
    let table: KeyspaceTable
    /// A look-up would copy a router that is a variable.
    private final class Routing {
        let router: Router

        init(_ router: Router) { self.router = router }
    }

    /// Exclusivity is unchecked here and in `contacts`: accesses can't overlap, and each request
    /// makes several.
    @exclusivity(unchecked) private var routing: Routing
    var router: Router { _read { yield routing.router } }
    /// In the order of the router's owners.
    @exclusivity(unchecked) private(set) var contacts: [GroupContact] = []
    private var named: [GroupName: GroupContact] = [:]
    /// By owner, the index of its share of the batch that is being divided. All are -1 between batches.
    var shareIndexes: [Int32] = []
    /// Nil until somebody asks for the claims of this routing.
    private var knownClaims: (all: [Claim], byName: [GroupName: Claim])?
    /// When a background refresh may next scan the local groups for the keys that they own.
    var nextCheck = Instant.zero
    /// The callbacks that wait for other nodes to report their groups' keys. Nil unless such a
    /// refresh is in flight.
    var refreshing: [() -> Void]?

    init(_ table: KeyspaceTable) {
        (self.table, routing) = (table, Routing(table.router))
        listContacts()
    }

    /// Copies the shared table's routing if it has changed.
    @inline(__always)
    func update() {
        guard table.version != router.version else { return }
        (routing, knownClaims) = (Routing(table.router), nil)
        listContacts()
    }

    /// The groups that own keys. The table may be newer than `router`.
    var claims: [Claim] { listClaims().all }

    /// Nil unless the group owns keys.
    func claim(of group: GroupName) -> Claim? { listClaims().byName[group] }

    private func listClaims() -> (all: [Claim], byName: [GroupName: Claim]) {
        if let knownClaims { return knownClaims }
        let all: [Claim] = table.claims
        let listed = (all, Dictionary(uniqueKeysWithValues: all.map { ($0.group, $0) }))
        knownClaims = listed
        return listed
    }

    private func listContacts() {
        contacts = router.owners.map { named[$0.group] ?? GroupContact($0.group, in: table) }
        named = Dictionary(contacts.map { ($0.name, $0) }) { first, _ in first }
    }

    func owner(of key: [UInt8]) -> (contact: GroupContact, epoch: Epoch) {
        guard let index = key.withUnsafeBytes({ router.ownerIndex($0) }) else {
            let route = router.route(key)
            return (contact(route.group), route.epoch)
        }
        return (contacts[index], router.owners[index].epoch)
    }

    /// Returns a group's contact. A group that the routing doesn't list gets a temporary contact.
    ///
    /// - Parameter index: The group's likely index among the router's owners. It saves a lookup.
    func contact(_ group: GroupName, at index: Int = 0) -> GroupContact {
        if contacts.indices.contains(index), contacts[index].name == group {
            return contacts[index]
        }
        return named[group] ?? GroupContact(group, in: table)
    }
}
