import KraftRouting

/// What a `DirectoryTable` derives from its groups, so that no lookup walks all of them.
struct GroupIndex: Hashable, Sendable {
    private struct Member: Keyed, Comparable {
        var keyspace: GroupName
        /// Nil sorts before all groups of the keyspace.
        var group: GroupName?
        var key: Member { self }

        static func < (a: Member, b: Member) -> Bool {
            a.keyspace == b.keyspace
                ? a.group?.string ?? "" < b.group?.string ?? "" : a.keyspace < b.keyspace
        }
    }

    private var members = SortedTable<Member>()
    private var unfounded = SortedTable<Member>()
    /// How many groups with data want each number of copies, and of voters.
    private var copyCounts: [Int: Int] = [:]  // ordered: only its maximum counts
    private var voterCounts: [Int: Int] = [:]  // ordered: only its maximum counts

    var mostCopies: Int { copyCounts.keys.max() ?? 0 }
    var mostVoters: Int { voterCounts.keys.max() ?? 0 }

    func groups(of keyspace: GroupName) -> some Sequence<GroupName> {
        members.records(from: Member(keyspace: keyspace)).lazy.prefix { $0.keyspace == keyspace }
            .compactMap(\.group)
    }

    func firstUnfounded(of keyspace: GroupName) -> GroupName? {
        let first: Member? = unfounded.records(from: Member(keyspace: keyspace)).first { _ in true }
        return first?.keyspace == keyspace ? first?.group : nil
    }

    /// Follows the change of one record. Nil means that the group isn't listed.
    mutating func replace(_ old: GroupRecord?, by new: GroupRecord?) {
        let (before, after) = (old.flatMap(GroupIndex.member), new.flatMap(GroupIndex.member))
        if let before, before != after { members.remove(before) }
        if let after, before != after { members.put(after) }
        if let before { unfounded.remove(before) }
        if let after, new?.isUnfounded == true { unfounded.put(after) }
    }

    /// Adds a group to the counts, or with a `step` of -1 takes it out.
    mutating func count(_ group: GroupRecord, witnesses: Int, by step: Int) {
        guard !group.name.isInternal else { return }
        func add(to count: inout Int?) {
            count = (count ?? 0) + step == 0 ? nil : (count ?? 0) + step
        }
        add(to: &copyCounts[group.copies])
        add(to: &voterCounts[group.copies + min(witnesses, group.copies - 1)])
    }

    private static func member(_ group: GroupRecord) -> Member? {
        group.keyspace.map { Member(keyspace: $0, group: group.name) }
    }
}
