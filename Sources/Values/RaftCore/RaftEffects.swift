/// What the owner of a `Raft` must do after calling it, like `Ready` in etcd: messages to send,
/// state to write, and changes to react to. One buffer serves all groups of a node.
@usableFromInline package struct RaftEffects: Sendable {
    /// Messages to send, in this order; see `Message.mustWaitForDurability`. A message to this
    /// replica itself is its own vote: pass it to `step` once it may be sent.
    @usableFromInline package var messages: [(to: Replica, message: Message)] = []
    /// Term or vote changed: write `Raft.hardState` before the next message that must wait.
    @usableFromInline package var isHardStateChanged = false
    /// Entries to write after `first - 1`. Whatever the log held from `first` on is void.
    @usableFromInline package var append: AppendedEntries?
    @usableFromInline package var isCommitAdvanced = false
    /// The leader's log no longer holds what this replica needs next. Fetch this snapshot and call
    /// `Raft.install` when it is durable. A witness needs no data and installs it at once.
    @usableFromInline package var offer: Message.Snapshot?
    /// Role, leader or term changed, or a transfer began or ended.
    @usableFromInline package var isRoleChanged = false
    /// Reads with a ticket up to `Raft.confirmedReads` may be answered.
    @usableFromInline package var isReadConfirmed = false

    /// `Raft.membership` changed, because this replica's log did.
    @usableFromInline package var isMembershipChanged = false
    /// This replica can't find a leader and may have been left behind. Ask every node that can be
    /// reached (`Raft.onInquiry`).
    @usableFromInline package var needsInquiry = false
    /// This replica is no longer a member and never will be again. It can be deleted once it has
    /// applied what is committed.
    @usableFromInline package var isRemoved = false

    /// The message being handled was dropped, because it can be true only if some replica has lost
    /// data that it acknowledged. It shows a second leader of a term, an entry that conflicts with
    /// a committed one, or fewer entries than were acknowledged.
    @usableFromInline package var isContradicted = false
    /// A follower that has lost entries that it acknowledged. It no longer counts toward a quorum,
    /// so replace it.
    package var forgetful: Replica?

    package init() {}

    /// Whether the owner has nothing to do.
    @inlinable @inline(__always) package var isEmpty: Bool {
        guard messages.isEmpty, case .none = append, case .none = offer else { return false }
        return
            !(isHardStateChanged || isCommitAdvanced || isRoleChanged || isReadConfirmed
            || isMembershipChanged || needsInquiry || isRemoved || isContradicted)
    }

    /// Clears all effects, and keeps the memory for the next call.
    package mutating func removeAll() {
        // There are one or two, and `removeAll` costs more than that.
        while !messages.isEmpty { messages.removeLast() }
        isHardStateChanged = false
        append = nil
        if case .some = offer { offer = nil }
        isCommitAdvanced = false
        isRoleChanged = false
        isReadConfirmed = false
        isMembershipChanged = false
        isRemoved = false
        needsInquiry = false
        if isContradicted { (isContradicted, forgetful) = (false, nil) }
    }

    /// Entries that the core took into its log.
    @usableFromInline package struct AppendedEntries: Hashable, Sendable {
        package var first: LogIndex
        package var count: Int
        package var term: Term
        /// Where the bytes come from: a new leader's own entry, `Raft.membership`, or the message
        /// being handled, without its first `skipping` entries.
        package var source: Source
        /// Whether these entries replace others from `first` on.
        package var isTruncation: Bool

        package enum Source: Hashable, Sendable {
            case noOp
            case membership
            case message(skipping: Int)
        }
    }
}

/// What a replica must keep durable besides its log (section 3.8, figure 3.1).
@usableFromInline package struct HardState: Hashable, Sendable {
    @usableFromInline package var term: Term
    package var vote: NodeID

    package init(term: Term = .zero, vote: NodeID = .none) {
        self.term = term
        self.vote = vote
    }
}
