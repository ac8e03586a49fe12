import RaftCore

/// The other nodes of the cluster, and this node's connections to them. It decides whom this node
/// dials, and when. It knows nothing of groups or of the log.
///
/// A node has the same index in `roster` and in `peers`.
struct Links: ~Copyable {
    var peers: Peers
    var roster: Roster
    var handshakes = PendingHandshakes()
    var joining: Joining

    private let node: NodeID
    private let configured: [NodeID]
    private let hasAddress: Bool
    private let start: Instant
    private let timing: EngineConfiguration.Timing

    /// How long a node waits to be dialled before it calls another one that it has met before.
    static let callPause = Nanoseconds.seconds(5)
    /// For how long a node is dialled that was unreachable when it was removed.
    private static let noticeTime = Nanoseconds.seconds(600)

    /// - Parameter store: The id of this node's data folder.
    init(_ configuration: EngineConfiguration, store: UInt64, wire: any WireFormat, now: Instant) {
        let others = configuration.peers.filter { $0.node != configuration.node }
            .sorted { $0.node < $1.node }
        node = configuration.node
        configured = others.map(\.node)
        hasAddress = !configuration.address.isEmpty
        start = now
        timing = configuration.timing
        peers = Peers(wire: wire)
        roster = Roster(node: node, address: configuration.address, store: store, members: others)
        joining = Joining(seeds: configuration.seeds, now: now)
        for other in others { addPeer(other.node, now: now) }
    }

    // MARK: Members

    /// Stores an entry of the roster, and prepares to dial its node if that is new or has moved.
    mutating func store(_ entry: RosterEntry, now: Instant) -> Roster.Change {
        let change: Roster.Change = roster.take(entry, isConnected: peers.isReady(entry.node))
        switch change {
        case .own:
            // A node that learns of its own removal must not ask its seeds to admit it again.
            if roster.hasLeft, peers.indices.contains(where: { peers[$0].isReady }) {
                joining.finish()
            }
        case .details: break
        case .added: addPeer(entry.node, now: now)
        case .changed(let index, let isBack, let isMoved):
            peers[index].report.unknownPeer = nil
            peers[index].noticeDeadline = now + Links.noticeTime
            if isBack || isMoved, !isCall(index) { peers[index].link.postponeDial(until: now) }
        }
        return change
    }

    /// Adds the peer for the node at the end of the roster.
    private mutating func addPeer(_ node: NodeID, now: Instant) {
        peers.add(Peer(node, now: now, pause: timing.reconnectMinimum))
        let index = peers.indices.count - 1
        precondition(roster[index].node == node, "peers and roster are inconsistent")
        peers[index].noticeDeadline = now + Links.callPause
        if isCall(index) { peers[index].link.postponeDial(until: now + Links.callPause) }
    }

    /// The whole roster, and where the nodes are that are connected to this one.
    var currentRoster: [RosterEntry] { roster.entries { peers[$0].isReady } }

    var isConnectedToMajority: Bool {
        // `members` leaves out this node, so half of them make a majority together with it.
        let members = peers.indices.filter { !roster[$0].hasLeft }
        return 2 * members.count { peers[$0].isReady } >= members.count
    }

    /// The other nodes that are in the cluster.
    var members: [NodeID] { peers.indices.filter { !roster[$0].hasLeft }.map { peers[$0].node } }

    /// Whether this data folder has ever been connected to another node.
    var hasMetPeer: Bool { peers.indices.contains { roster[$0].identity.bootCount > 0 } }

    var readyNodes: [NodeID] { peers.indices.filter { peers[$0].isReady }.map { peers[$0].node } }

    // MARK: Former nodes

    /// Whether a node has left and may be forgotten. The configuration would bring its own nodes back,
    /// and the founders decide who may bootstrap.
    private func isForgettable(_ index: Int, _ founding: Founding) -> Bool {
        roster[index].hasLeft && !configured.contains(roster[index].node)
            && !founding.members.contains(roster[index].node)
    }

    /// Whether this node has just started in a cluster with departures, and hasn't compared its roster
    /// with a member's. A node that it admitted might get a generation behind the others' horizon.
    func mayMissDepartures(now: Instant) -> Bool {
        now < start + .seconds(10) && !members.isEmpty && members.count < peers.indices.count
            && !peers.indices.contains { !roster[$0].hasLeft && peers[$0].report.boot != 0 }
    }

    /// The entries for the members whose departures a peer has already forgotten. Nobody forgets a founder.
    ///
    /// - Parameter known: The members that the peer knows.
    func missedDepartures(
        behind horizon: Roster.Horizon, members known: [NodeID], _ founding: Founding
    )
        -> [RosterEntry]
    {
        peers.indices.map { roster[$0].entry }.filter {
            !$0.hasLeft && horizon.covers($0.generation) && !known.contains($0.node)
                && !founding.members.contains($0.node)
        }.map { member in
            var entry: RosterEntry = member
            entry.generation = horizon.generation
            entry.hasLeft = true
            return entry
        }
    }

    /// Moves the horizon past all but the latest departures, and drops the nodes behind it.
    mutating func forgetFormerNodes(keeping count: Int, _ founding: Founding) {
        let departures: [UInt64] = peers.indices.filter { isForgettable($0, founding) }.map {
            roster[$0].generation
        }
        guard !departures.isEmpty else { return }
        // The horizon vouches for this roster, so it must have been compared with most others. A peer
        // tells its formats after its roster.
        let informed: Int = peers.indices.count {
            !roster[$0].hasLeft && peers[$0].isReady && peers[$0].report.hasToldFormats
        }
        if departures.count > count, 2 * informed >= members.count, !roster.hasLeft {
            roster.learn(.init(generation: departures.sorted(by: >)[count]))
        }
        dropForgottenNodes(founding)
    }

    /// Drops the nodes behind the horizon, once their connections have ended.
    mutating func dropForgottenNodes(_ founding: Founding) {
        for index in peers.indices.reversed()
        where isForgettable(index, founding) && roster.horizon.covers(roster[index].generation)
            && peers[index].link.isDown && !peers[index].liveness.isAlive
        {
            roster.forget(at: index)
            peers.remove(at: index)
        }
    }

    // MARK: Dialling

    /// Whether this node dials the peer, for a link or for a call. Of two nodes, the one with the
    /// lower id dials the link. The other one only calls: see `isCall`.
    func isDialled(_ index: Int) -> Bool {
        // A call announces this node's address, so it needs one.
        if isCall(index) { return !roster[index].hasLeft && hasAddress }
        guard roster[index].hasLeft else { return true }
        return roster.needsRemovalNotice(at: index)
            && peers[index].link.nextDial < peers[index].noticeDeadline
    }

    /// Whether a connection to this peer is only a "call": it announces this node's address, so
    /// that the peer dials back. A node calls when it hasn't been dialled for a while, because its
    /// address may have changed.
    func isCall(_ index: Int) -> Bool { node > peers[index].node }

    /// Whether a peer hasn't yet said by which data folder it knows this node.
    func mayRememberAnother(_ index: Int) -> Bool {
        roster[index].identity.store == 0 && !roster.isSuccessor
    }

    /// Whether the peer is a founder (an initial node), and a majority of the founders is away. If
    /// they came back empty, they could bootstrap a second cluster. They wouldn't know this node,
    /// which joined later, so this node must dial them while they listen at startup.
    func mayBeginAgain(_ index: Int, _ founding: Founding) -> Bool {
        let founders = peers.indices.filter { isFounder(roster[$0].node, founding) }
        guard !isFounder(node, founding), founders.contains(index) else { return false }
        return founders.count { $0 == index || !peers[$0].isReady } * 2 > founders.count
    }

    private func isFounder(_ node: NodeID, _ founding: Founding) -> Bool {
        founding.isKnown ? founding.members.contains(node) : roster.generation(of: node) == 0
    }

    /// Returns the connection that the driver must open, and its address.
    mutating func dial(_ index: Int, now: Instant) -> (ConnectionID, String) {
        let connection: ConnectionID = peers.nextConnection()
        peers[index].link.dial(connection, now: now)
        return (connection, roster[index].reachableAddress)
    }

    /// Schedules the next dial after a connection has ended, or an attempt has failed.
    mutating func linkEnded(_ index: Int, _ founding: Founding, _ dice: inout Dice, now: Instant) {
        if !peers[index].isReady { roster.notReached(at: index) }
        // If this node has left the cluster, it rarely asks whether it was readmitted. A peer that
        // has left is also dialled rarely, to tell it so.
        var fixedPause = isCall(index) && !mayRememberAnother(index) ? Links.callPause : nil
        if mayBeginAgain(index, founding) {
            fixedPause = Nanoseconds(Engine.listeningTime.rawValue / 4)
        }
        if roster.hasLeft || roster[index].hasLeft { fixedPause = .seconds(10) }
        peers[index].disconnected(
            timeLimit: fixedPause, most: timing.reconnectMaximum, &dice, now: now)
    }

    /// When a dial, a beat or a timeout is due.
    ///
    /// - Parameter mayDial: False until other nodes may learn of this start of the node.
    func deadline(mayDial: Bool) -> Instant {
        var deadline: Instant = mayDial ? joining.deadline : .never
        for index in peers.indices {
            deadline = min(
                deadline, peers[index].deadline(isDialled: mayDial && isDialled(index), timing))
        }
        return min(deadline, handshakes.deadline(after: timing.handshakeTimeout))
    }
}
