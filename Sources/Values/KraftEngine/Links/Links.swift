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
    private let hasAddress: Bool
    private let timing: EngineConfiguration.Timing

    /// How long a node waits to be dialled before it calls another one that it has met before.
    static let callPause = Nanoseconds.seconds(5)

    /// - Parameter store: The id of this node's data folder.
    init(_ configuration: EngineConfiguration, store: UInt64, wire: any WireFormat, now: Instant) {
        let others = configuration.peers.filter { $0.node != configuration.node }
            .sorted { $0.node < $1.node }
        node = configuration.node
        hasAddress = !configuration.address.isEmpty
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
            if isBack || isMoved, !isCall(index) { peers[index].link.postponeDial(until: now) }
        }
        return change
    }

    /// Adds the peer for the node at the end of the roster.
    private mutating func addPeer(_ node: NodeID, now: Instant) {
        peers.add(Peer(node, now: now, pause: timing.reconnectMinimum))
        let index = peers.indices.count - 1
        precondition(roster[index].node == node, "peers and roster are inconsistent")
        if isCall(index) { peers[index].link.postponeDial(until: now + Links.callPause) }
    }

    /// The whole roster, and where the nodes are that are connected to this one.
    var currentRoster: [RosterEntry] { roster.entries { peers[$0].isReady } }

    var isConnectedToMajority: Bool {
        // `members` leaves out this node, so half of them make a majority together with it.
        let members = peers.indices.filter { !roster[$0].hasLeft }
        return 2 * members.count { peers[$0].isReady } >= members.count
    }

    // MARK: Dialling

    /// Whether this node dials the peer, for a link or for a call. Of two nodes, the one with the
    /// lower id dials the link. The other one only calls: see `isCall`.
    func isDialled(_ index: Int) -> Bool {
        // A call announces this node's address, so it needs one.
        if isCall(index) { return !roster[index].hasLeft && hasAddress }
        return !roster[index].hasLeft || roster.needsRemovalNotice(at: index)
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
