import KraftRouting

/// The old and the new id of a group that `QuorumRecovery` has rebuilt from one replica on this
/// node.
///
/// Another group that was transferring keys to it knows only the old id, so the node keeps both ids
/// for good. It encodes them in a reserved group name, and logs a tombstone (the record of a
/// removed group) for that name. Every version of the log format can store a tombstone.
struct RecoveredID {
    var old: GroupID
    var new: GroupID

    init(old: GroupID, new: GroupID) { (self.old, self.new) = (old, new) }

    /// Nil if `name` is the name of an ordinary group.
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
