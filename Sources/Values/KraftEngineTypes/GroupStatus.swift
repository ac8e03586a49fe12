import KraftBase
import KraftRouting
import RaftCore

/// A group as one node sees it.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let orders = try await kraft.status(of: "orders")
/// print(orders.leader, orders.appliedIndex, orders.halt?.description ?? "")
/// ```
public struct GroupStatus: Sendable {
    /// The group's index in the engine's tables on this node.
    public var slot: GroupSlot
    /// The name by which programs address the group.
    public var name: GroupName
    /// The number that identifies the group in the log and between nodes.
    public var id: GroupID
    /// Tells apart groups that have used this name one after another.
    public var incarnation: UInt64
    /// The version of the group's key ranges.
    public var epoch: Epoch
    /// The keys that the group owns. Nil if it doesn't track them: it is in no keyspace, or was
    /// never split.
    public var owned: KeyPart? = nil
    /// The group that was split off last, until a majority is known to have its first state.
    public var splitOff: GroupID? = nil
    /// The keys that this group is transferring to another group, and that group's id.
    public var handsOver: (part: KeyPart, to: GroupID)? = nil
    /// Whether this replica works, and if not, why.
    public var state: State
    /// This replica's part in the group just now.
    public var role: Role
    /// The latest term that this replica knows.
    public var term: Term
    /// `.none` if unknown.
    public var leader: NodeID
    /// The last index that this replica knows to be committed.
    public var commitIndex: LogIndex
    /// The last index that this replica has applied.
    public var appliedIndex: LogIndex
    /// The first index that is still in this replica's log.
    public var firstIndex: LogIndex
    /// The last index in this replica's log, committed or not.
    public var lastIndex: LogIndex
    /// The members according to this replica's log.
    public var members: [Member]
    /// The members that the current membership change removes.
    public var leaving: [NodeID] = []
    /// Whether the group is changing from one set of voters to another (dissertation section 4.3).
    public var isJoint: Bool
    /// The current membership change and the last finished one, from the last committed
    /// configuration that this replica knows or a later one.
    public var change: EntryPosition?
    /// The latest change of members that has ended, and how; nil if none is known.
    public var finishedChange: Membership.FinishedChange?
    /// Whether the members in this replica's log are committed, as far as the replica knows.
    public var isMembershipCommitted: Bool
    /// The index of the last committed configuration.
    public var committedConfiguration: LogIndex
    /// The leader's view of each replica. Other nodes know only their own.
    public var replicas: [Replica]
    /// Nothing is in progress and no timer runs, so the group costs nothing.
    public var isQuiesced: Bool
    /// The newest snapshot of the group's state on this node.
    public var snapshot: SnapshotReference? = nil
    /// Why the group is `divided` or `halted`, in readable form. A `recovering` group has a reason
    /// while no program has opened it.
    public var faultReason: String? = nil
    /// Set while the state is `halted`.
    public var halt: Halt? = nil

    /// Set on the leader if its latest comparison found that the replicas' states differ.
    public var divergence: Divergence? = nil

    package init(
        slot: GroupSlot, name: GroupName, id: GroupID, incarnation: UInt64, epoch: Epoch,
        owned: KeyPart? = nil, splitOff: GroupID? = nil,
        handsOver: (part: KeyPart, to: GroupID)? = nil, state: State, role: Role, term: Term,
        leader: NodeID, commitIndex: LogIndex, appliedIndex: LogIndex, firstIndex: LogIndex,
        lastIndex: LogIndex, members: [Member], leaving: [NodeID] = [], isJoint: Bool,
        change: EntryPosition? = nil, finishedChange: Membership.FinishedChange? = nil,
        isMembershipCommitted: Bool, committedConfiguration: LogIndex, replicas: [Replica],
        isQuiesced: Bool, snapshot: SnapshotReference? = nil, faultReason: String? = nil,
        halt: Halt? = nil, divergence: Divergence? = nil
    ) {
        self.slot = slot
        self.name = name
        self.id = id
        self.incarnation = incarnation
        self.epoch = epoch
        self.owned = owned
        self.splitOff = splitOff
        self.handsOver = handsOver
        self.state = state
        self.role = role
        self.term = term
        self.leader = leader
        self.commitIndex = commitIndex
        self.appliedIndex = appliedIndex
        self.firstIndex = firstIndex
        self.lastIndex = lastIndex
        self.members = members
        self.leaving = leaving
        self.isJoint = isJoint
        self.change = change
        self.finishedChange = finishedChange
        self.isMembershipCommitted = isMembershipCommitted
        self.committedConfiguration = committedConfiguration
        self.replicas = replicas
        self.isQuiesced = isQuiesced
        self.snapshot = snapshot
        self.faultReason = faultReason
        self.halt = halt
        self.divergence = divergence
    }

    /// Whether a replica works, and if not, why.
    public enum State: String, Sendable {
        /// The replica works.
        case running
        /// The replica was stopped on this node, and takes no part until it is started.
        case stopped
        /// No program has opened the replica yet, or it waits for its state.
        case recovering
        /// The replica may have lost something that it acknowledged, so it takes no part.
        case damaged
        /// The snapshot couldn't be restored. The replica votes and stores entries, but doesn't
        /// apply them or lead.
        case unrestored
        /// The replica has stopped applying at a certain command. It votes and stores entries, but
        /// doesn't lead.
        case halted
        /// Another node has a different group with the same name. Neither group serves requests
        /// until one of them is removed.
        case divided
    }
    /// A replica's part in its group.
    public enum Role: String, Sendable {
        /// It orders the group's commands.
        case leader
        /// It copies the leader's log, and votes.
        case follower
        /// It asks for votes to become leader.
        case candidate
        /// It copies the leader's log, but doesn't vote.
        case learner
        /// It votes, but keeps no state and applies no commands.
        case witness
    }

    /// A node in the group's configuration.
    public struct Member: Sendable, Hashable {
        /// The member's id.
        public var node: NodeID
        /// Whether the member is a voter, a learner or a witness.
        public var kind: MemberKind

        package init(node: NodeID, kind: MemberKind) {
            self.node = node
            self.kind = kind
        }
    }

    /// Members that vote, including witnesses.
    public var voters: [NodeID] { members.filter { $0.kind != .learner }.map(\.node) }

    /// How far one member has got, as this node sees it.
    public struct Replica: Sendable {
        /// The node that has the replica.
        public var node: NodeID
        /// Whether the replica is a voter, a learner or a witness.
        public var kind: MemberKind
        /// The last index that the replica is known to share with the leader.
        public var matchIndex: LogIndex
        /// `probe`, `replicate`, `snapshot`, `unreachable`, or `unknown` on a node that doesn't
        /// lead. `damaged` on every node that was told so.
        public var state: String
        /// How much of a snapshot the leader has sent to the replica. Only while it needs one.
        public var snapshot: MovedBytes? = nil

        package init(
            node: NodeID, kind: MemberKind, matchIndex: LogIndex, state: ReplicaState,
            snapshot: MovedBytes? = nil
        ) {
            self.node = node
            self.kind = kind
            self.matchIndex = matchIndex
            self.state = state.rawValue
            self.snapshot = snapshot
        }
    }
}
