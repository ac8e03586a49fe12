import KraftRouting

/// The part of a node's report that grows with its groups. The node and the directory's leader each keep
/// a copy, and only the entries that change travel.
struct Inventory: Sendable {
    /// All that a node says about one name. It replaces what the node has said before, so it may arrive twice.
    struct Entry: Equatable, Sendable {
        var name: GroupName
        var isHeld: Bool
        var isServed: Bool
        /// Nil unless the node leads the group, or knows no leader.
        var report: GroupReport?
    }

    /// The groups that the node has a replica of.
    private(set) var held = NameSet()
    /// The keyspaces and single groups that its program can open.
    private(set) var served = NameSet()
    private(set) var reports = SortedTable<GroupReport>()

    subscript(name: GroupName) -> Entry {
        Entry(
            name: name, isHeld: held.contains(name), isServed: served.contains(name),
            report: reports[name])
    }

    mutating func put(_ entry: Entry) {
        held.set(entry.name, entry.isHeld)
        served.set(entry.name, entry.isServed)
        if let report = entry.report { reports.put(report) } else { reports.remove(entry.name) }
    }

    /// Adds the names to the rest of a node's report.
    func completing(_ head: NodeReport) -> NodeReport {
        var node: NodeReport = head
        node.held = held
        node.profile?.served = served
        return node
    }
}
