/// Something that happened on a node. Meant for people and dashboards: events may be dropped, so
/// nothing may depend on having seen one.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// for await event in kraft.events {
///     switch event {
///     case .groupHalted(let group, let halt): print("\(group): \(halt)")
///     case .replicasDiffer(let group, let divergence): print("\(group): \(divergence)")
///     default: continue
///     }
/// }
/// ```
@nonexhaustive public enum KraftEvent: Sendable {
    /// The first event of every sequence: the current state.
    case snapshot(Snapshot)
    /// `leader` is `.none` while no leader is known.
    case leaderChanged(group: GroupName, leader: NodeID, term: Term)
    /// This node has got a replica of the group.
    case groupCreated(group: GroupName)
    /// This node no longer has a replica of the group.
    case groupRemoved(group: GroupName)
    /// The group's members changed, or the change was committed. `status(of:)` lists them.
    case membersChanged(group: GroupName)
    /// A group that this node leads was split, or has exchanged keys with another group.
    case keysChanged(group: GroupName, KeyChange)
    /// A node was added to the cluster.
    case nodeJoined(NodeID)
    /// A node was removed from the cluster.
    case nodeLeft(NodeID)
    /// A log write is taking too long, so this node leads no groups (`true`); or the write has
    /// ended (`false`).
    case diskStalled(Bool)
    /// The log has no space to grow (`true`), or has space again.
    case diskFull(Bool)
    /// Log writes are slow (`true`), or no longer slow.
    case diskSlow(Bool)
    /// A connection to the peer was established.
    case peerConnected(NodeID)
    /// The connection to the peer was lost or closed.
    case peerDisconnected(NodeID)
    /// Nothing was received from a peer for an election timeout (`alive` is false), or it is heard
    /// again.
    case peerAlive(NodeID, alive: Bool)
    /// A connection was refused or closed because of what it sent.
    case connectionRefused(peer: NodeID, reason: String)
    /// Another node was founded with different first members or settings. The two refuse each
    /// other, and the side with fewer nodes serves nothing.
    case foundingConflict(node: NodeID, reason: String)
    /// Another node has a different group with the same name, which began with other members.
    /// Neither serves requests until one of them is removed.
    case groupDivided(group: GroupName, node: NodeID, reason: String)
    /// This node has stopped applying the group's commands at a certain index, because it can't
    /// decode a command or because the state machine crashed. `Halt` has the reason.
    case groupHalted(group: GroupName, Halt)
    /// This node leads the group and has found that the states of its replicas differ.
    case replicasDiffer(group: GroupName, Divergence)
    /// A replica on another node contradicted committed entries: it has lost data that it had
    /// acknowledged. Reported the first, second, fourth, eighth time and so on.
    case contradicted(group: GroupName, count: Int)
    /// The group's state up to `index` was saved in a snapshot of this size on this node.
    case snapshotTaken(group: GroupName, index: LogIndex, byteCount: UInt64)
    /// The group's replica here was too far behind, and received the state up to `index` from
    /// another.
    case snapshotInstalled(group: GroupName, index: LogIndex, byteCount: UInt64)
    /// A snapshot of the group could not be made, fetched or sent. It will be retried.
    case snapshotFailed(group: GroupName, reason: String)
    /// Part of the log on this node is missing or isn't what was written. Groups that may be
    /// affected neither vote nor acknowledge here until their replica is replaced.
    case logDamaged(segment: UInt64, offset: Int, reason: String)
    /// The group's state on this node is lost. Its replica here no longer takes part.
    case replicaDamaged(group: GroupName, reason: String)
    /// The group's state could not be restored from its snapshot here. The snapshot is kept, and
    /// the replica votes and stores entries, but neither applies them nor leads. Restoring is
    /// retried when the node restarts, or soon if the file could not be read.
    case restoreFailed(group: GroupName, reason: String)
    /// The group's replica on another node reported that it is damaged.
    case memberDamaged(group: GroupName, node: NodeID)
    /// This node leads the group and is replacing a damaged replica (`isDone` is false), or the new
    /// replica has taken over the role of the old one.
    case replicaReplaced(group: GroupName, node: NodeID, isDone: Bool)
    /// The disk failed. The node serves nothing any more.
    case fenced(reason: String)
    /// This many events were dropped because the reader was too slow.
    case dropped(count: Int)

    /// Which leaders are known and which peers are heard when the sequence begins.
    public struct Snapshot: Sendable {
        /// The groups on this node, with their leaders.
        public var groups: [Group]
        /// The other nodes, and whether they are heard.
        public var peers: [Peer]
        /// Whether this node's disk has failed, so that it serves nothing.
        public var isFenced: Bool

        /// A group on this node, and who leads it.
        public struct Group: Sendable {
            /// The group's name.
            public var name: GroupName
            /// The group's leader, as far as this node knows.
            public var leader: NodeID
            /// The group's term, as far as this node knows.
            public var term: Term
        }

        /// Another node, and whether this one is in touch with it.
        public struct Peer: Sendable {
            /// The peer's id.
            public var node: NodeID
            /// Whether there is a connection to the peer.
            public var isConnected: Bool
            /// Whether the peer was heard within an election timeout.
            public var isAlive: Bool
        }
    }
}
