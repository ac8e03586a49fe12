import KraftRouting
import RaftCore

/// The IO and other work that the engine asks for, like etcd's `Ready`. The engine does no IO
/// itself. After each turn (a batch of events that `Engine.endTurn` ends), its driver executes all
/// effects and then clears them. The driver reports the results as `Event`s.
///
/// The order between the lists doesn't matter, because an effect appears only once everything it
/// depends on is durable. An answer, a vote or an acknowledgement appears only in a turn after the
/// `logWritten` of the batch that it depends on.
package struct Effects {
    /// Connect to this address. Answered by `connected` or `closed`.
    package var connects: [(connection: ConnectionID, address: String)] = []
    /// Close after everything queued before has been sent. No further events of the connection
    /// follow. Like `sends`, it may name a connection that has closed in the meantime; then do
    /// nothing.
    package var closes: [ConnectionID] = []
    /// Queue a block on a connection. Answered by `sent`. At most one per connection and turn.
    package var sends: [(connection: ConnectionID, block: Block)] = []
    /// Write to the log and sync. Answered by `logWritten` or `logWriteFailed`. At most one write
    /// is in flight.
    package var logWrites: [LogWrite] = []
    /// Create log files. Answered by `segmentPrepared` or `segmentFailed`.
    package var segmentPreparations: [SegmentPreparation] = []
    /// Remove the files of these segments if they exist. Nothing waits for this.
    package var segmentRemovals: [UInt64] = []
    /// Read entries that are no longer in memory. Answered by `logRead` or `logReadFailed`.
    package var logReads: [LogRead] = []
    /// Take snapshots of state machines. Answered by `snapshotCaptured` or `snapshotCaptureFailed`.
    package var snapshotCaptures: [SnapshotCapture] = []
    package var snapshotReads: [SnapshotRead] = []
    package var snapshotWrites: [SnapshotWrite] = []
    /// Remove these files if they exist, including unfinished ones. Nothing waits for this.
    package var snapshotRemovals: [SnapshotName] = []
    /// Load snapshots into state machines. Answered by `restored` or `restoreFailed`.
    package var snapshotRestores: [SnapshotRestore] = []
    /// Work for state machines that run on worker threads.
    package var machineJobs: [MachineJob] = []
    /// The outcomes of requests. Each token is completed exactly once.
    package var completions: [Completion] = []
    /// The bytes of the replies in `completions`.
    package var replyBytes = ByteWriter()
    /// Why state machines have refused commands in `completions`, if they have said so.
    package var refusalReasons: [RequestToken: CommandRefusal] = [:]  // ordered: only for look-ups
    /// Queries that may run now on the group's state machine.
    package var readsReady: [(token: RequestToken, slot: GroupSlot)] = []
    /// Messages from other nodes' servers for this node's server.
    package var serverMessages: [(from: NodeID, bytes: [UInt8])] = []
    /// What happened, for logs, metrics and the manager's events.
    package var notices: [Notice] = []
    /// What peers have found wrong with this node's data folder. Each belongs to a `connectionRefused` in
    /// `notices`, whose case is public and so can't carry it.
    package var ownRefusals: [(connection: ConnectionID, refusal: NodeRefusal)] = []

    package init() {}

    /// Clears all effects, once the driver has executed them.
    package mutating func removeAll() {
        if !connects.isEmpty { connects.removeAll(keepingCapacity: true) }
        if !closes.isEmpty { closes.removeAll(keepingCapacity: true) }
        if !sends.isEmpty { sends.removeAll(keepingCapacity: true) }
        if !logWrites.isEmpty { logWrites.removeAll(keepingCapacity: true) }
        if !segmentPreparations.isEmpty { segmentPreparations.removeAll(keepingCapacity: true) }
        if !segmentRemovals.isEmpty { segmentRemovals.removeAll() }
        if !logReads.isEmpty { logReads.removeAll(keepingCapacity: true) }
        if !snapshotCaptures.isEmpty { snapshotCaptures.removeAll() }
        if !snapshotReads.isEmpty { snapshotReads.removeAll() }
        if !snapshotWrites.isEmpty { snapshotWrites.removeAll() }
        if !snapshotRemovals.isEmpty { snapshotRemovals.removeAll() }
        if !snapshotRestores.isEmpty { snapshotRestores.removeAll() }
        if !machineJobs.isEmpty { machineJobs.removeAll(keepingCapacity: true) }
        if !completions.isEmpty { completions.removeAll(keepingCapacity: true) }
        if replyBytes.count > 0 { replyBytes.removeAll() }
        if !refusalReasons.isEmpty { refusalReasons.removeAll() }
        if !readsReady.isEmpty { readsReady.removeAll(keepingCapacity: true) }
        if !serverMessages.isEmpty { serverMessages.removeAll() }
        if !notices.isEmpty {
            notices.removeAll(keepingCapacity: true)
            ownRefusals.removeAll()
        }
    }
}

/// The outcome of one request.
public struct Completion {
    public var token: RequestToken
    public var outcome: Outcome

    /// Plain data only, so that a completion costs no allocation.
    public enum Outcome {
        /// Committed and applied at `index`. The reply is in `Effects.replyBytes`. For creating or
        /// removing a group and for a transfer: done.
        case done(index: LogIndex, replyStart: Int, replyCount: Int)
        /// Did not take effect and never will.
        case refused(Refusal, leader: NodeID)
        /// May or may not take effect.
        case unknown
        /// A session's command that is too old to tell whether it took effect. It won't take effect
        /// from now on, and retrying gives the same answer.
        case forgotten
    }

    /// Why a request was refused.
    public enum Refusal: UInt8, Sendable {
        /// No leader was known by the deadline, or the leader was replaced before it committed.
        case unavailable = 1
        case overloaded = 2
        case tooLarge = 3
        /// The request was routed with an outdated epoch (the version of the group's key ranges).
        case staleRoute = 4
        /// The node that was asked has no such group.
        case groupNotFound = 5
        /// The group is stopped on this node, or was removed while the request was waiting.
        case groupStopped = 6
        /// The state machine could not decode the command.
        case malformed = 7
        /// The node is fenced (its disk failed) or shutting down.
        case nodeStopped = 8
        /// A transfer's target isn't a voter, or the transfer timed out.
        case transferFailed = 9
        /// The leader's disk is full and no other replica can lead, so the group is read-only. Also
        /// used if a node's memory is full and the command would add data. The outcome's `leader`
        /// then names that node.
        case diskFull = 10
        /// Nodes disagree about how the cluster or this group was founded. See `Engine+Founding`.
        case divided = 11
        /// Another membership change, or another split, is in progress.
        case conflict = 20
        /// The change doesn't fit the group's members, or names a node that isn't in the cluster.
        /// For a split: the group doesn't own the keys, or has no others.
        case badChange = 21
        /// The session is unknown or has expired, so this attempt was not executed. An earlier
        /// attempt with the same sequence may have been.
        case sessionExpired = 30
        /// A session with this id is open, but with another time to live.
        case sessionTaken = 31
    }
}

/// Something worth reporting in logs, metrics and the manager's events. Never affects decisions.
package enum Notice: Sendable {
    case leaderChanged(slot: GroupSlot, leader: NodeID, term: Term)
    case groupCreated(slot: GroupSlot, name: GroupName)
    /// `isFormerMember`: the group still exists on other nodes.
    case groupRemoved(slot: GroupSlot, name: GroupName, id: GroupID, isFormerMember: Bool)
    case peerConnected(NodeID)
    case peerDisconnected(NodeID)
    /// No beat (the heartbeat between two nodes) arrived from the peer for an election timeout
    /// (`false`), or the peer is back (`true`).
    case peerAlive(NodeID, Bool)
    /// The group's members changed, or the change is now known to be committed: see its status.
    case membersChanged(slot: GroupSlot)
    /// A node joined or left the cluster.
    case rosterChanged(NodeID, hasLeft: Bool)
    /// This node has left the cluster.
    case leftCluster
    /// All nodes can read this format, and the cluster uses it from now on.
    case formatRaised(FormatVersion)
    /// Another node remembers this node with another data folder, or with a later state of this
    /// folder. All replicas here are kept, but take no part until they are replaced.
    case folderDoubted(by: NodeID, isOlderCopy: Bool)
    /// A log write hangs (`true`), or has finished. While it hangs, this node leads nothing.
    case diskStalled(Bool)
    /// The log has no space to grow (`true`), or has space again. While it has none, other nodes
    /// lead where they can. Groups that nobody else can lead are read-only.
    case diskFull(Bool)
    /// Several log writes in a row were slow (`true`), or writes are fast again. While they are
    /// slow, other nodes lead where they can.
    case diskSlow(Bool)
    /// A connection was refused or closed because of what it sent. The reason is human-readable.
    case connectionRefused(ConnectionID, peer: NodeID, reason: String)
    /// A node was founded differently from this one, and they refuse each other. `isOutvoted`: this
    /// node serves nothing, because too few nodes are known to agree with it.
    case foundingConflict(node: NodeID, reason: String, isOutvoted: Bool)
    /// Another node has a different group with the same name, which began with other members.
    /// Neither group serves requests.
    case groupDivided(slot: GroupSlot, node: NodeID, reason: String)
    /// A message contradicted what this replica has committed, or there was a second leader in its
    /// term. Some replica of the group has lost what it acknowledged. The message was dropped.
    case contradicted(slot: GroupSlot)
    /// The keys of a group that this node leads have changed.
    case keysChanged(slot: GroupSlot, KeyChange)
    /// A group was split, but the group that was split off can't be created on this node, because
    /// another group has its name.
    case nameTaken(GroupName)
    /// A snapshot of a group's state up to `index` was taken, or installed from another node.
    case snapshotTaken(slot: GroupSlot, index: LogIndex, byteCount: UInt64)
    case snapshotInstalled(slot: GroupSlot, index: LogIndex, byteCount: UInt64)
    /// A snapshot could not be taken, fetched or sent. The engine will try again.
    case snapshotFailed(slot: GroupSlot, reason: String)
    /// The group's state on this node is lost. Its replica here no longer takes part.
    case replicaDamaged(slot: GroupSlot, reason: String)
    /// The group's state could not be restored from its snapshot, which is kept. The replica votes
    /// and stores entries, but doesn't apply them or lead.
    case restoreFailed(slot: GroupSlot, reason: String)
    /// The replica has stopped applying at a certain command.
    case halted(slot: GroupSlot, Halt)
    /// This leader has compared the group's replicas, and their states differ.
    case diverged(slot: GroupSlot, Divergence)
    /// A replica on another node reported that it is damaged.
    case memberDamaged(slot: GroupSlot, node: NodeID)
    /// As the group's leader, this node began to replace a damaged replica, or the replacement has
    /// caught up and taken over the old one's role.
    case replacementBegun(slot: GroupSlot, node: NodeID)
    case replacementDone(slot: GroupSlot, node: NodeID)
    /// Part of this node's log or snapshots is damaged or missing. The groups that may be affected
    /// don't vote or acknowledge here until their replicas are replaced.
    case damaged(segment: UInt64, offset: Int, reason: String)
    /// The node fenced itself because its disk failed. It no longer acknowledges anything.
    case fenced(reason: String)
}
