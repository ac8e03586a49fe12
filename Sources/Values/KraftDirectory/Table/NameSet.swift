import KraftRouting

/// Names of groups or keyspaces, ascending.
typealias NameSet = SortedTable<GroupName>

extension GroupName: Keyed { var key: GroupName { self } }

extension NameSet {
    init(_ names: some Sequence<GroupName>) {
        self.init()
        insert(names)
    }

    func contains(_ name: GroupName) -> Bool { self[name] != nil }

    mutating func insert(_ names: some Sequence<GroupName>) {
        for name in names { put(name) }
    }

    /// Adds or removes a name. It copies no shared page unless the set changes.
    mutating func set(_ name: GroupName, _ isMember: Bool) {
        guard contains(name) != isMember else { return }
        if isMember { put(name) } else { remove(name) }
    }
}

extension SortedTable where Record.Key == GroupName {
    /// The records whose names point to this keyspace: see `GroupName.keyspaceInName`.
    func records(namedAfter keyspace: GroupName) -> some Sequence<Record> {
        let prefix: String = keyspace.string + "."
        return records(from: GroupName(prefix) ?? keyspace).lazy.prefix {
            $0.key.string.hasPrefix(prefix)
        }
        .filter { $0.key.keyspaceInName == keyspace }
    }
}

/// Visits all groups in turn, a fixed number at a time, like PD's patrol of regions. It finds what no
/// event announces: that a group has been quiet for long, or that it serves local reads.
package struct Patrol: Sendable {
    private let count: Int
    private var next: GroupName?

    package init(count: Int = 256) { self.count = count }

    func covers(groupCount: Int) -> Bool { groupCount <= count }

    mutating func advance<Record>(in table: SortedTable<Record>) -> [GroupName]
    where Record.Key == GroupName {
        guard !covers(groupCount: table.count) else { return table.map(\.key) }
        var names: [GroupName] =
            next.map { table.records(from: $0).prefix(count + 1).map(\.key) } ?? []
        names += table.prefix(count + 1 - names.count).map(\.key)
        next = names.removeLast()
        return names
    }
}
