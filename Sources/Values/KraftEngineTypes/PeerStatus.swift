import RaftCore

/// A peer as this node sees it.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// for peer in await kraft.peers() where !peer.isAlive { print("nothing from node", peer.node) }
/// ```
public struct PeerStatus: Sendable {
    /// The peer's id.
    public var node: NodeID
    /// The address at which the peer is dialled.
    public var address: String
    /// Whether there is a connection to the peer.
    public var isConnected: Bool
    /// Whether the peer was heard within an election timeout.
    public var isAlive: Bool
    /// Time since anything was received from the peer; nil if nothing ever was.
    public var sinceHeard: Nanoseconds?
    /// How many bytes wait to be sent to the peer.
    public var queuedBytes: Int
    /// The peer has left the cluster.
    public var hasLeft: Bool
    /// How many groups the peer leads and has, according to its last heartbeat.
    public var groupsLed: Int
    /// How many groups the peer has, according to its last heartbeat.
    public var groups: Int
    /// The last `EngineConfiguration.info` that the peer sent; empty if there was none.
    public var info: String
    /// Set while this node refuses a node that gives the peer's id but has another data folder. The
    /// peer has lost its folder, or two nodes were given the same id.
    public var unknownPeer: UnknownPeer? = nil
    /// The newest format that its program reads; nil if it hasn't been connected since this node
    /// started.
    public var newestFormat: FormatVersion? = nil
    package var memory = MemoryLevel()
    /// This node doesn't hear the peer, but others do.
    package var isLinkCut = false
    /// Whether another node relays calls to the peer. That begins some seconds before `isLinkCut`.
    package var hasIntermediary = false
    /// Only the reserve of its disk is left.
    package var isDiskFull = false
    /// The round-trip time to the peer. Zero if it is below the heartbeat interval.
    package var roundTrip = Nanoseconds.zero
    /// How often the peer has started, as far as this node's folder knows; 0 if they have never met.
    package var bootCount: UInt64 = 0
    /// How far its wall clock is ahead of this node's; nil if that isn't known.
    public var clockOffsetMilliseconds: Int64? = nil

    package init(
        node: NodeID, address: String, isConnected: Bool, isAlive: Bool,
        sinceHeard: Nanoseconds? = nil, queuedBytes: Int, hasLeft: Bool, groupsLed: Int,
        groups: Int, info: String, unknownPeer: UnknownPeer? = nil,
        newestFormat: FormatVersion? = nil, memory: MemoryLevel = MemoryLevel(),
        isLinkCut: Bool = false, hasIntermediary: Bool = false, isDiskFull: Bool = false,
        roundTrip: Nanoseconds = .zero, clockOffsetMilliseconds: Int64? = nil
    ) {
        self.node = node
        self.address = address
        self.isConnected = isConnected
        self.isAlive = isAlive
        self.sinceHeard = sinceHeard
        self.queuedBytes = queuedBytes
        self.hasLeft = hasLeft
        self.groupsLed = groupsLed
        self.groups = groups
        self.info = info
        self.unknownPeer = unknownPeer
        self.newestFormat = newestFormat
        self.memory = memory
        self.isLinkCut = isLinkCut
        self.hasIntermediary = hasIntermediary
        self.isDiskFull = isDiskFull
        self.roundTrip = roundTrip
        self.clockOffsetMilliseconds = clockOffsetMilliseconds
    }
}

/// A node that gives a member's id, but doesn't have that member's data folder.
public struct UnknownPeer: Hashable, Sendable {
    /// The id of its data folder.
    public var store: UInt64
    /// Where it says that it can be reached.
    public var address: String

    public init(store: UInt64, address: String) {
        self.store = store
        self.address = address
    }
}
