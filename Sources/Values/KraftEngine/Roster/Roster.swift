import RaftCore

/// Which nodes are in the cluster, how to reach them, and how to recognise each.
///
/// The roster decides which nodes are dialled and let in, while each Raft group decides which
/// members vote. It spreads by gossip. Of two entries about a node, the one with the higher
/// *generation* wins, which rises whenever the node joins or leaves. This type only merges and
/// answers questions. `Engine+Roster` logs and sends the entries.
///
/// A node is recognised by its *store*, the random id of its data folder. A node that returns with
/// another folder has forgotten its votes, and is refused until it is admitted again.
///
/// A node has the same index here and in `Peers`. Indexes change only when a former node is forgotten.
struct Roster {
    struct Member {
        let node: NodeID
        /// The node's address, as far as the cluster knows.
        fileprivate(set) var address: String
        /// The generation of its entry; 0 if it is known only from this node's configuration.
        fileprivate(set) var generation: UInt64 = 0
        /// The node has left the cluster: it is neither dialled nor let in. Kept until it is behind
        /// the `Horizon`.
        fileprivate(set) var hasLeft = false
        /// The node was removed while it was unreachable, so it may not know. It is let in until
        /// it has been told once, and dialled for a while: see `Peer.noticeDeadline`.
        fileprivate var needsRemovalNotice = false
        /// The folder that the cluster has agreed on, if the node was admitted more than once.
        fileprivate(set) var folder = AdmittedFolder.unnamed
        /// The folder and the latest start that this node remembers of the member.
        fileprivate(set) var identity = PeerIdentity()
        /// `identity.durable` has risen since it was logged.
        fileprivate var hasUnloggedDurable = false
        /// The address that the node itself announced first; empty before the first handshake.
        fileprivate var announcedAddress = ""
        /// Where the node says that it is, if it has moved.
        fileprivate var newAddress = ""
        /// The address in this node's configuration, once an entry from the cluster has replaced
        /// it.
        fileprivate var configuredAddress = ""
        /// Which of these addresses is dialled next. Each failure moves on to another one.
        fileprivate var attempt = 0

        init(node: NodeID, address: String) {
            self.node = node
            self.address = address
        }

        var entry: RosterEntry {
            let address = generation == 0 && !announcedAddress.isEmpty ? announcedAddress : address
            return RosterEntry(
                node: node, address: address, generation: generation, hasLeft: hasLeft,
                folder: folder)
        }

        /// The entry, and where the node is now.
        var record: RosterEntry {
            var entry = entry
            entry.movedTo = newAddress
            return entry
        }

        fileprivate var addresses: [String] {
            [address] + [newAddress, configuredAddress].filter { !$0.isEmpty }
        }

        /// Where the node is dialled next.
        var reachableAddress: String {
            let addresses = addresses
            return addresses[attempt % addresses.count]
        }

        /// Where the node was last, whichever address is dialled next.
        var lastAddress: String { newAddress.isEmpty ? address : newAddress }

        /// The folder that the node had last, as far as this node knows.
        fileprivate var lastFolder: AdmittedFolder {
            folder.isNamed ? folder : AdmittedFolder(store: identity.store)
        }

        fileprivate func admits(_ store: UInt64) -> Bool {
            folder.isNamed
                ? folder.admits(store) : identity.store == 0 || identity.store == store
        }
    }

    /// What an entry has changed.
    enum Change {
        /// The entry is about this node.
        case own
        /// The node wasn't known before. It gets the next index.
        case added
        /// - `isBack`: the node had left the cluster before.
        case changed(index: Int, isBack: Bool, isMoved: Bool)
        /// Nothing but details about a known node.
        case details
    }

    private let node: NodeID
    private let address: String
    /// This node's own data folder.
    private var store: UInt64
    private var members: [Member]
    private var own: RosterEntry
    private(set) var succession = Succession()
    private(set) var horizon = Horizon()

    /// - `members`: the other nodes, as configured.
    init(node: NodeID, address: String, store: UInt64, members: [EngineConfiguration.Peer]) {
        self.node = node
        self.address = address
        self.store = store
        self.members = members.map { Member(node: $0.node, address: $0.address) }
        own = RosterEntry(node: node, address: address, generation: 0)
    }

    /// This node itself has left the cluster, or another data folder has taken its place.
    var hasLeft: Bool { own.hasLeft || namesLaterFolder && !own.folder.admits(store) }

    /// Whether the cluster has named a folder for this node. If this folder is an older copy, the
    /// original that it was copied from doesn't count.
    private var namesLaterFolder: Bool {
        let isOriginal = succession.newStore != 0 && own.folder.store == succession.formerStore
        return own.folder.isNamed && (own.folder.isAwaited || !isOriginal)
    }

    /// Another data folder had this node's id before.
    var isSuccessor: Bool {
        succession.formerStore != 0 || own.folder.isSuccessor && own.folder.store == store
    }

    /// Another data folder had this node's id before, and nobody has let this one in yet. A frozen
    /// node is shut out too.
    var isShutOut: Bool { succession.isFrozen || succession.formerStore != 0 && !namesLaterFolder }

    /// The cluster has admitted this very folder by its id, now or before the node left.
    var namesThisFolder: Bool { own.folder.store == store }

    var count: Int { members.count }
    subscript(index: Int) -> Member { members[index] }

    func position(of node: NodeID) -> Int? { members.firstIndex { $0.node == node } }

    /// Whether another node is in the cluster.
    func isMember(_ node: NodeID) -> Bool {
        position(of: node).map { !members[$0].hasLeft } ?? false
    }

    /// Whether a node is let in: either a member, or a former member that must still be told that
    /// it isn't one any more.
    func isLetIn(_ node: NodeID) -> Bool {
        position(of: node).map { !members[$0].hasLeft || needsRemovalNotice(at: $0) } ?? false
    }

    /// What is known about a node's data folder.
    func identity(of node: NodeID) -> PeerIdentity {
        position(of: node).map { members[$0].identity } ?? PeerIdentity()
    }

    func generation(of node: NodeID) -> UInt64 {
        if node == self.node { return own.generation }
        return position(of: node).map { members[$0].generation } ?? 0
    }

    // MARK: Entries

    /// Everything this node knows, including about itself.
    ///
    /// - `isConnected`: by index. Only the addresses of connected nodes are known to be current.
    func entries(isConnected: (Int) -> Bool) -> [RosterEntry] {
        [own] + members.indices.map { isConnected($0) ? members[$0].record : members[$0].entry }
    }

    /// What the log says about a node.
    func record(of node: NodeID) -> RosterEntry {
        position(of: node).map { members[$0].record } ?? own
    }

    /// Merges `entry` with what is known about its node, without storing the result. Nil if the
    /// entry changes nothing.
    func update(in entry: RosterEntry) -> RosterEntry? {
        var entry = entry
        entry.movedTo = ""
        let index = position(of: entry.node)
        guard index != nil || entry.node == node else {
            return count < RosterEntry.countLimit && !horizon.covers(entry.generation) ? entry : nil
        }
        // This node's own configuration applies until the cluster says something newer.
        guard entry.generation > 0 else { return nil }
        let known = index.map { members[$0].entry } ?? own
        var update = known.merged(with: entry)
        if let index, known.hasLeft, !update.hasLeft, !entry.folder.isNamed {
            // An old entry has admitted it, and names no folder.
            update.folder = members[index].lastFolder.awaitingNext
        } else if let index, !known.folder.isNamed, update.folder.isNamed {
            // Groups here may still count on the folder that only this node remembers.
            update.folder = update.folder.following(members[index].lastFolder)
        }
        return update == known ? nil : update
    }

    /// Stores an entry, which comes from `update(in:)` or from the log.
    ///
    /// - `isConnected`: whether the entry's node is connected, so that it learns of the entry at
    ///   once.
    mutating func take(_ entry: RosterEntry, isConnected: Bool) -> Change {
        if entry.node == node {
            own = entry
            return .own
        }
        guard let index = position(of: entry.node) else {
            var member = Member(node: entry.node, address: entry.address)
            member.generation = entry.generation
            member.hasLeft = entry.hasLeft
            member.folder = entry.folder
            member.needsRemovalNotice = entry.hasLeft
            member.newAddress = entry.movedTo
            if entry.generation == 0 { member.announcedAddress = entry.address }
            members.append(member)
            return .added
        }
        if entry.generation == 0 {
            // From this node's own log. The configuration may say something newer.
            members[index].announcedAddress = entry.address
            members[index].newAddress = entry.movedTo
            return .details
        }
        var known = members[index].entry
        known.folder = entry.folder
        members[index].folder = entry.folder
        guard entry != known else { return .details }
        let isBack = members[index].hasLeft && !entry.hasLeft
        let isMoved = members[index].address != entry.address
        if members[index].generation == 0 {
            members[index].configuredAddress = members[index].address
        }
        members[index].generation = entry.generation
        // A node that was given up for lost may still be reachable at its configured address.
        if !entry.address.isEmpty || !entry.hasLeft { members[index].address = entry.address }
        members[index].newAddress = entry.movedTo
        members[index].attempt = 0
        members[index].hasLeft = entry.hasLeft
        members[index].needsRemovalNotice = entry.hasLeft && !isConnected
        return .changed(index: index, isBack: isBack, isMoved: isMoved)
    }

    // MARK: Leaving

    /// The entry that removes a node from the cluster. Throws `notFound` for a node that isn't a
    /// member.
    func removal(of node: NodeID) throws(KraftError) -> RosterEntry {
        var entry = own
        if node != self.node {
            guard let index = position(of: node), !members[index].hasLeft else {
                throw KraftError(.notFound, "node \(node) is not a member")
            }
            entry = members[index].entry
        }
        try checkGeneration(of: node)
        entry.generation = nextGeneration(of: node)
        entry.hasLeft = true
        return entry
    }

    private func nextGeneration(of node: NodeID) -> UInt64 {
        let departures: UInt64 = members.filter(\.hasLeft).map(\.generation).max() ?? 0
        return min(
            max(generation(of: node), departures, horizon.generation) + 1,
            RosterEntry.generationLimit)
    }

    private func checkGeneration(of node: NodeID) throws(KraftError) {
        guard generation(of: node) < RosterEntry.generationLimit else {
            throw KraftError(.conflict, "node \(node) has joined and left too often")
        }
    }

    /// Whether a node has left the cluster and must still be told.
    func needsRemovalNotice(at index: Int) -> Bool {
        members[index].needsRemovalNotice && !members[index].address.isEmpty && !hasLeft
    }

    /// The node was connected long enough to learn that it has left.
    mutating func removalNoticed(at index: Int) { members[index].needsRemovalNotice = false }

    // MARK: Forgetting

    /// Whether a node that isn't listed may have been a member.
    func mayHaveForgotten(_ node: NodeID) -> Bool {
        node <= horizon.node && node != self.node && position(of: node) == nil
    }

    mutating func learn(_ other: Horizon) { horizon.merge(other) }

    mutating func noteForgottenGroups() { horizon.hasForgottenGroups = true }

    /// Drops a node that has left and is behind the horizon.
    mutating func forget(at index: Int) {
        precondition(members[index].hasLeft, "node \(members[index].node) is still a member")
        horizon.node = max(horizon.node, members.remove(at: index).node)
    }

    // MARK: Joining

    /// The entry that admits a node to the cluster.
    ///
    /// - `store`: the node's data folder, if the node itself is asking.
    func admission(of node: NodeID, address: String, store: UInt64 = 0) -> RosterEntry {
        var entry = RosterEntry(node: node, address: address, generation: nextGeneration(of: node))
        var next: AdmittedFolder
        if let index = position(of: node) {
            next = members[index].lastFolder.awaitingNext
            // Other groups may have the ids of its old replicas by now.
            if members[index].hasLeft, horizon.hasForgottenGroups { next = next.asSuccessor }
        } else {
            // `knownFolders` covers only the first generation.
            guard entry.generation > 1 else { return entry }
            next = AdmittedFolder(isAwaited: true, isSuccessor: mayHaveForgotten(node))
        }
        entry.folder = store == 0 ? next : next.met(store)
        return entry
    }

    /// The entry by which another folder takes the place of a member's old one; nil if that folder
    /// is let in already. Throws `notFound` for a node that isn't a member.
    func readmission(
        of node: NodeID, address: String, store: UInt64
    ) throws(KraftError) -> RosterEntry? {
        guard let index = position(of: node), !members[index].hasLeft else {
            throw KraftError(.notFound, "node \(node) is not a member")
        }
        guard !members[index].admits(store) else { return nil }
        try checkGeneration(of: node)
        let address = address.isEmpty ? members[index].address : address
        return admission(of: node, address: address, store: store)
    }

    /// The entry that names the folder with which a readmitted node has connected; nil if the
    /// roster needs no such entry.
    func arrival(of store: UInt64, at index: Int) -> RosterEntry? {
        let member = members[index]
        // Old entries don't name the folder. A node that has met it names it for the others.
        let isUnnamed =
            member.generation > 1 && !member.folder.isNamed && member.identity.store == store
        guard member.folder.isAwaited || isUnnamed, !member.hasLeft, store != 0 else {
            return nil
        }
        var entry = members[index].entry
        entry.folder = entry.folder.met(store)
        return entry
    }

    /// Why a node can't be admitted; nil if it can.
    ///
    /// - `store`: the node's data folder, if the node itself is asking.
    func rejection(toJoining node: NodeID, address: String, store: UInt64?) -> String? {
        if node == self.node {
            return address == self.address && store == nil && !hasLeft
                ? nil : "node \(node) is this node"
        }
        guard let index = position(of: node) else {
            // One message must carry all entries, and `count` leaves out this node's.
            return count + 1 < RosterEntry.countLimit
                ? nil
                : "the cluster lists \(RosterEntry.countLimit) node ids, which is the limit: join with the id of a node that has left"
        }
        let member = members[index]
        guard member.generation < RosterEntry.generationLimit else {
            return "node \(node) has joined and left too often"
        }
        guard !member.hasLeft else {
            // Otherwise a restart with the usual settings would undo the removal.
            return store != 0 && store == member.lastFolder.store
                ? Roster.hasLeftWithFolder(node) : nil
        }
        if let store, !member.admits(store) {
            return HandshakeRefusal.takenID.text(about: node)
        }
        // If the node itself asks, it may have moved. If somebody else names another address, they
        // mean another node.
        let isSame = store != nil || address == member.address
        return isSame || address == member.announcedAddress
            ? nil : "node \(node) is a member at \(member.address)"
    }

    static func hasLeftWithFolder(_ node: NodeID) -> String {
        "node \(node) has left the cluster with this folder; to let it back in, move the folder aside"
    }

    // MARK: Who is who

    /// Records the address that a node has announced. Returns whether the change must be logged.
    ///
    /// - `isReached`: whether this node has just reached that node at the address that it dialled.
    mutating func announced(_ address: String, at index: Int, isReached: Bool) -> Bool {
        guard !address.isEmpty else { return false }
        let isConfigured = members[index].generation == 0
        // A configuration may have another address for the same endpoint. So what counts is what
        // the node said when it was met first.
        let before = isConfigured ? members[index].announcedAddress : members[index].address
        if before.isEmpty || !isConfigured { members[index].announcedAddress = address }
        guard !before.isEmpty else { return true }
        if address != before {
            members[index].newAddress = address
            if !isReached { members[index].attempt = 1 }
            return true
        }
        guard !isReached || members[index].attempt == 0 else { return false }
        let hadMoved = !members[index].newAddress.isEmpty
        members[index].newAddress = ""
        members[index].attempt = 0
        return hadMoved
    }

    /// A peer reports that it is connected to the node at `address`, so that address is dialled
    /// next. Returns false if the address was already known.
    mutating func noteSeen(_ index: Int, at address: String) -> Bool {
        guard ![members[index].address, members[index].newAddress].contains(address) else {
            return false
        }
        members[index].newAddress = address
        members[index].attempt = 1
        return true
    }

    /// The node wasn't reached where it was dialled.
    mutating func notReached(at index: Int) {
        members[index].attempt = (members[index].attempt + 1) % members[index].addresses.count
    }

    /// Why the sender of `hello` isn't the node that is known here. Nil if it may be.
    func rejection(to hello: Hello) -> String? {
        guard let index = position(of: hello.node) else { return nil }
        let member = members[index]
        guard member.admits(hello.store) else {
            return member.hasLeft
                ? HandshakeRefusal.notMember.text(about: hello.node)
                : HandshakeRefusal.otherFolder.text(about: hello.node)
        }
        return member.identity.rejection(hello)
    }

    /// Others remember that this node had another data folder.
    mutating func hadFolder(_ succession: Succession) {
        self.succession = succession
        if succession.newStore != 0 { store = succession.newStore }
    }

    /// Whether a data folder isn't the one that a node has.
    func isUnknownFolder(_ store: UInt64, at index: Int) -> Bool {
        store != 0 && !members[index].admits(store)
    }

    /// Whether a connected node has been removed, or another folder has replaced its own. Such a
    /// node is told so, and then disconnected.
    func isExpelled(at index: Int) -> Bool {
        members[index].hasLeft || !members[index].admits(members[index].identity.store)
    }

    /// The folders of other nodes, to be sent to peers that have never met those nodes.
    var knownFolders: [KnownFolder] {
        // For nodes that were admitted again, only the roster counts. This node may remember a
        // folder from before that.
        members.filter {
            $0.generation <= 1 && !$0.hasLeft && !$0.folder.isNamed && $0.identity.store != 0
        }.map { KnownFolder(node: $0.node, store: $0.identity.store) }
    }

    /// Records how to recognise a node. Returns whether that is new.
    mutating func recognise(_ identity: PeerIdentity, at index: Int) -> Bool {
        var known = members[index].identity
        known.durable = identity.durable
        defer {
            if known != identity || identity.durable > 0 { members[index].identity = identity }
        }
        return known != identity
    }

    /// A connected node says how far its log is durable.
    mutating func heard(durable: UInt64, at index: Int) {
        guard durable > members[index].identity.durable else { return }
        members[index].identity.durable = durable
        members[index].hasUnloggedDurable = true
    }

    /// The node's identity, if its `durable` has risen since the last call. The caller logs it.
    mutating func takeUnloggedDurable(at index: Int) -> NodeLists.Neighbour? {
        guard members[index].hasUnloggedDurable else { return nil }
        members[index].hasUnloggedDurable = false
        return .init(node: members[index].node, identity: members[index].identity)
    }

    // MARK: The log

    /// Adds what the log must say about the nodes of the cluster.
    ///
    /// - `configured`: nodes that needn't be listed unless the cluster said something newer about
    ///   them.
    func add(to lists: inout NodeLists, configured: [EngineConfiguration.Peer]) {
        lists.horizon = horizon
        if own.generation > 0 { lists.roster.append(own) }
        if succession != Succession() {
            lists.neighbours.append(.init(node: node, identity: succession.record))
        }
        for member in members {
            let isConfigured = configured.contains { $0.node == member.node }
            if member.generation > 0 || !isConfigured || !member.announcedAddress.isEmpty {
                lists.roster.append(member.record)
            }
            guard member.identity.store != 0 else { continue }
            lists.neighbours.append(.init(node: member.node, identity: member.identity))
        }
    }
}
