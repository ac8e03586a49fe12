import KraftRouting
import RaftCore

/// Describes a group that has permanently lost its majority, as one surviving replica sees it: what
/// the replica has, and what may be lost if it continues alone.
///
/// `kraft-node recover` builds this from the log of a stopped node, so that the operator can choose
/// a survivor before `QuorumRecovery` changes anything.
package struct QuorumLoss: Sendable {
    package var name: GroupName
    package var node: NodeID
    package var id: GroupID
    /// According to the last configuration in its log.
    package var members: [GroupStatus.Member]
    /// Members that the caller declared lost.
    package var lost: [NodeID]
    /// Members other than this node that aren't lost. Even with this node they are no majority. If
    /// this node continues alone, their data no longer counts.
    package var survivors: [NodeID]
    /// The end of this replica's log. To compare survivors, look at this: the one with the highest
    /// term has the newest data, and if the terms are equal, the one with the highest index.
    package var last: EntryPosition
    /// Entries up to here are known to be committed, because this node has applied them. Later
    /// entries, up to `last`, may not be committed, but a recovery treats them as committed.
    package var known: LogIndex
    /// The newest term that this replica knows. If it is higher than `last.term`, there was an
    /// election whose winner may have acknowledged writes that this replica never received.
    package var term: Term
    /// Whether the replica may have lost something it acknowledged.
    package var isDamaged: Bool
    /// Why the group can't be recovered from this replica. Nil if it can.
    package var blockingReason: String?

    /// Assesses one replica.
    ///
    /// - Parameter group: The replica, as the node's log describes it.
    /// - Parameter node: The node that has the replica.
    /// - Parameter lost: Nodes that will never come back with their data.
    /// - Parameter acceptsDamage: Also accept a replica that may have lost something it
    ///   acknowledged.
    package init(
        of group: LogReport.Group, on node: NodeID, lost: [NodeID], acceptsDamage: Bool = false
    ) {
        name = group.name
        self.node = node
        id = group.id
        members = group.members
        let others = group.members.map(\.node).filter { $0 != node }
        self.lost = others.filter(lost.contains)
        survivors = others.filter { !lost.contains($0) }
        last = EntryPosition(index: group.last, term: group.lastTerm)
        known = group.snapshot?.name.position.index ?? group.first.previous
        term = group.term
        isDamaged = group.isDamaged
        blockingReason = QuorumLoss.blockingReason(
            group, on: node, lost: lost, acceptsDamage: acceptsDamage)
    }

    private static func blockingReason(
        _ group: LogReport.Group, on node: NodeID, lost: [NodeID], acceptsDamage: Bool
    ) -> String? {
        let membership = group.membership
        guard let own = membership.position(of: Replica(node, group.replica)) else {
            return "this node's replica isn't a member of it"
        }
        if lost.contains(node) { return "this node is said to be lost" }
        if membership.kind(of: own) == .witness || group.isWitness {
            return "this node is a witness of it, and holds no data"
        }
        var living = MemberSet()
        for (position, member) in membership.members.enumerated()
        where !lost.contains(member.node) { living.insert(position) }
        if membership.isQuorum(living) {
            return "its majority isn't lost: it can still elect a leader"
        }
        if group.isDamaged, !acceptsDamage {
            return "its log here is damaged: it may lack entries that it acknowledged"
        }
        return nil
    }
}
