/// Chooses the groups without keys that a `KeyspaceTable` drops, so that the size of its router follows
/// the groups that exist.
///
/// Nothing tells a table that a merged group is deleted, and such a group may also stay and get keys
/// again. So the table keeps the groups that were emptied last, for the calls and plans that still name
/// them. It also keeps its first groups, which are compared with the first router.
struct EmptiedGroups: Sendable {
    /// This many stay, and also those that the latest claims have named or emptied.
    static let limit: Int = 64

    /// The router's groups without keys, apart from first groups. Those that were emptied first come first.
    private var names: [GroupName] = []
    /// Zero until a group is dropped.
    private(set) var highestDroppedEpoch: Epoch = Epoch(0)

    /// Follows the change that `claims` have made to a router, and returns the groups to drop from it.
    mutating func update(
        from old: Router, to new: Router, by claims: [Claim], isFirst: (GroupName) -> Bool
    ) -> Set<GroupName> {
        let holders: Set<GroupName> = Set(new.holders.map { new.owners[$0].group })
        let earlier: [GroupName] = names.filter { !holders.contains($0) }
        let known: Set<GroupName> = holders.union(earlier)
        names = earlier + new.owners.map(\.group).filter { !known.contains($0) && !isFirst($0) }
        // A dropped group that still exists comes back with its next claim. If that dropped another such
        // group, the router would change at every refresh.
        let haveKeysMoved: Bool = claims.contains {
            holders.contains($0.group) && old.epoch(of: $0.group) != new.epoch(of: $0.group)
        }
        guard haveKeysMoved, names.count > EmptiedGroups.limit else { return [] }
        let claiming: Set<GroupName> = Set(claims.map(\.group))
        let silent: [GroupName] = earlier.filter { !claiming.contains($0) }
        let dropped: Set<GroupName> = Set(silent.prefix(names.count - EmptiedGroups.limit))
        names.removeAll { dropped.contains($0) }
        for group in dropped {
            highestDroppedEpoch = max(highestDroppedEpoch, new.epoch(of: group) ?? Epoch(0))
        }
        return dropped
    }
}
