import KraftRouting
import RaftCore

/// Words for the error messages of refused requests. A refusal carries only a code, which may have
/// several causes. The code that builds the error calls these methods to name the cause that
/// applies, as far as this node knows.
extension Engine {
    /// Whether any request on this node is waiting for its answer.
    package var hasRequests: Bool { requests.waiting > 0 }

    /// The limit behind `overloaded` or `tooLarge`, with its value. Nil for other refusals.
    package func limit(behind refusal: Completion.Refusal, in slot: GroupSlot) -> String? {
        let limits = configuration.limits
        if refusal == .tooLarge { return "the limit is \(limits.commandSizeBytes) bytes" }
        guard refusal == .overloaded else { return nil }
        if requests.isFull { return "the node's limit is \(limits.pendingRequests) requests" }
        if !groups[slot].isAccepting(limits.pendingProposalsPerGroup) {
            return "the group's limit is \(limits.pendingProposalsPerGroup) requests"
        }
        if groups[slot].proposals.byteCount + limits.commandSizeBytes > limits.pendingBytesPerGroup
        {
            return "the group's limit is \(limits.pendingBytesPerGroup) bytes of commands"
        }
        if hasFullBacklog(slot) {
            return "the limit of \(Engine.backlogLimit) entries waits for the state machine"
        }
        if log.waitingBytes >= limits.logQueueBytes {
            return "the limit of \(limits.logQueueBytes) bytes waits for the disk"
        }
        return hasLogRoom ? nil : "the log's next file isn't ready"
    }

    /// Why a group can't split or change its key ranges at the moment; nil if nothing prevents it.
    ///
    /// - `child`: the group that a split would create; nil for other changes.
    package func errorBlockingRangeChange(_ slot: GroupSlot, into child: GroupName?) -> String? {
        let (keyRange, membership) = (
            groups[slot].keyRange, groups[slot].raft.membership
        )
        if let child, groups.slot(named: child) != nil { return "the name \(child) is in use" }
        if let child, QuorumRecovery.isDraft(child) { return "the name \(child) is reserved" }
        if groups[slot].isClosed { return "a backup is being restored into the group" }
        if keyRange?.child != nil { return "the group's last split isn't over" }
        if keyRange?.descriptor.outgoing != nil { return "the group is giving keys to another one" }
        guard child != nil, membership.goal != nil || membership.isJoint else { return nil }
        return "the group's members are being changed"
    }
}
