import KraftRouting

/// A group was recovered from one replica on this node, and goes on under another id.
///
/// A group that gives it keys knows only the old id. So the node keeps both for good, as the
/// tombstone of a name that no group may have. Every format can store that.
struct RecoveredID {
    var old: GroupID
    var new: GroupID

    init(old: GroupID, new: GroupID) { (self.old, self.new) = (old, new) }

    /// Nil for the tombstone of a group.
    init?(tombstone name: GroupName) {
        guard QuorumRecovery.isDraft(name) else { return nil }
        let ids = name.string.dropFirst(QuorumRecovery.draftPrefix.count).split(separator: ":")
        guard ids.count == 2, let old = UInt64(ids[0], radix: 16),
            let new = UInt64(ids[1], radix: 16)
        else { return nil }
        self.init(old: GroupID(old), new: GroupID(new))
    }

    var tombstone: GroupName {
        guard let name = GroupName("\(QuorumRecovery.draftPrefix)\(old):\(new)") else {
            preconditionFailure("the succession has an illegal name")
        }
        return name
    }
}
