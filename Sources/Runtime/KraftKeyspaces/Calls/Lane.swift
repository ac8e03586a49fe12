/// What a `Caller` knows about one group. Loop-confined.
package final class GroupContact {
    package let name: GroupName
    /// Nil for a group that is asked by its name alone.
    package let table: KeyspaceTable?
    // For the network, which finds its replica faster with them.
    @exclusivity(unchecked) package var slot = 0
    @exclusivity(unchecked) package var host: AnyObject?

    /// Whether the group is known to refuse keys that aren't its own.
    @exclusivity(unchecked) var isTracking: Bool
    @exclusivity(unchecked) var sessions = SessionPool()
    /// Some call makes the group keep track of its keys, or begins a session. The others wait.
    var isPreparing = false
    /// Why that has failed the last time.
    var obstacle: KraftError?
    /// The node that was asked last. `isServing` is false if it has the group, but couldn't serve it.
    private(set) var holder: (node: NodeID, isServing: Bool)?
    /// What the group's clock has shown, and when. Some may be days ahead of others.
    private var clock: (time: GroupTime, seen: Instant)?
    private var lastLockMet: Instant?
    /// Of the transactions whose home it is.
    @exclusivity(unchecked) var losses = FirstAttempts()

    package init(_ name: GroupName, in table: KeyspaceTable?) {
        (self.name, self.table) = (name, table)
        isTracking = table?.isTracking(name) ?? true
    }

    func wasServed(by node: NodeID) { holder = (node, true) }

    func wasNotServed(by node: NodeID) {
        // Another call may have found a better one meanwhile.
        if let holder, holder.isServing, holder.node != node { return }
        holder = (node, false)
    }

    /// A lock has refused a write.
    func noteLock(at now: Instant) { lastLockMet = now }

    /// Whether writes may well meet locks. Keys for which transactions wait in line are never free in between.
    func isContended(at now: Instant, within span: @autoclosure () -> Nanoseconds) -> Bool {
        lastLockMet.map { now < $0 + span() } ?? false
    }

    /// Zero as long as that isn't known: the first attempt at a transaction finds out.
    func time(at now: Instant) -> GroupTime {
        clock.map { $0.time + Duration(now - $0.seen) } ?? .zero
    }

    func learn(_ time: GroupTime, at now: Instant) {
        if time > self.time(at: now) { clock = (time, now) }
    }
}

/// A keyspace as one `Caller` sees it: a copy of its routing that needs no lock, and its groups. Loop-confined.
final class Lane {
    let table: KeyspaceTable
    /// Unchecked, like the others: accesses can't overlap, and each request makes several.
    @exclusivity(unchecked) private(set) var router: Router
    /// In the order of the router's owners.
    @exclusivity(unchecked) private var contacts: [GroupContact] = []
    private var named: [GroupName: GroupContact] = [:]
    /// When the groups on this node may be asked for their keys again.
    var nextLook = Instant.zero
    /// Those who wait for other nodes to say which keys their groups own. Nil while none is asked.
    var refreshing: [() -> Void]?

    init(_ table: KeyspaceTable) {
        (self.table, router) = (table, table.router)
        listContacts()
    }

    /// Takes over what the table has learned.
    @inline(__always)
    func update() {
        guard table.version != router.version else { return }
        router = table.router
        listContacts()
    }

    private func listContacts() {
        contacts = router.owners.map { named[$0.group] ?? GroupContact($0.group, in: table) }
        named = Dictionary(contacts.map { ($0.name, $0) }) { first, _ in first }
    }

    func owner(of key: [UInt8]) -> (contact: GroupContact, epoch: Epoch) {
        guard let place = key.withUnsafeBytes({ router.ownerIndex($0) }) else {
            let route = router.route(key)
            return (contact(route.group), route.epoch)
        }
        return (contacts[place], router.owners[place].epoch)
    }

    /// - `place`: where the group probably is among the router's owners.
    func contact(_ group: GroupName, at place: Int = 0) -> GroupContact {
        if contacts.indices.contains(place), contacts[place].name == group {
            return contacts[place]
        }
        return named[group] ?? GroupContact(group, in: table)
    }
}
