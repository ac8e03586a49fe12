import KraftEngineTypes
import KraftRouting
import RaftCore

/// The cluster's routing and placement metadata: nodes, keyspaces, groups, and the policy. Every
/// node keeps a copy.
///
/// Each change raises the table's version, and each record stores the version that last changed it.
/// A node sends its version to the directory's leader, and receives the newer records
/// (`changes(since:)`). A stale table costs a retry, never safety, because a group refuses keys
/// that it doesn't own.
package struct DirectoryTable: Hashable, Sendable {
    /// Rises with each change. It is 0 for a table that has never changed.
    package private(set) var version = Epoch(0)
    package private(set) var policy = PlacementPolicy()
    private var policyVersion = Epoch(0)
    private var nodeTable = SortedTable<NodeRecord>()
    private var keyspaceTable = SortedTable<KeyspaceRecord>()
    private(set) var groupTable = SortedTable<GroupRecord>()
    private var removedTable = SortedTable<RemovedGroup>()
    private var removedNames = SortedTable<RemovedName>()
    /// The keys of `removedTable`, oldest first.
    private var removalOrder = SortedTable<Removal>()
    private(set) var horizon = TableHorizon()
    private(set) var index = GroupIndex()
    /// Like the policy, this list travels whole when it has changed. So a record that goes leaves no tombstone.
    private(set) var deletions = SortedTable<Deletion>()
    private var deletionsVersion = Epoch(0)

    /// The last removal of a group with this name, and how many of its removals are remembered.
    private struct RemovedName: Keyed {
        var key: GroupName
        var version = Epoch(0)
        var count: Int = 0
    }

    private struct Removal: Keyed, Comparable {
        var version: Epoch
        var id: GroupID

        var key: Removal { self }
        static func < (a: Removal, b: Removal) -> Bool { (a.version, a.id) < (b.version, b.id) }
    }

    package init() {}

    // MARK: Reading

    package var nodes: some Sequence<NodeRecord> { nodeTable }
    package var keyspaces: some Sequence<KeyspaceRecord> { keyspaceTable }
    package var groups: some Sequence<GroupRecord> { groupTable }
    package var nodeCount: Int { nodeTable.count }
    package var groupCount: Int { groupTable.count }
    package var keyspaceCount: Int { keyspaceTable.count }

    /// The names of the keyspaces with a prefix, ascending, from `start` on.
    package func keyspaceNames(prefix: String, from start: GroupName? = nil)
        -> some Sequence<GroupName>
    {
        let lowest: GroupName = GroupName(prefix) ?? .legal("-")
        return keyspaceTable.records(from: max(lowest, start ?? lowest)).lazy.map(\.name)
            .prefix { $0.string.hasPrefix(prefix) }
    }

    package func node(_ id: NodeID) -> NodeRecord? { nodeTable[id] }
    /// Whether a node has left the cluster. It may have been forgotten since.
    func hasLeft(_ id: NodeID) -> Bool {
        node(id).map { $0.mode == .left } ?? (horizon.nodes > Epoch(0))
    }
    package func keyspace(_ name: GroupName) -> KeyspaceRecord? { keyspaceTable[name] }
    package func group(_ name: GroupName) -> GroupRecord? { groupTable[name] }
    package func deletion(of keyspace: GroupName) -> Deletion? { deletions[keyspace] }
    /// Whether a group with this id existed and is gone for good. An old removal is forgotten once no
    /// node has a replica of its group.
    package func isRemoved(_ id: GroupID) -> Bool { removedTable[id] != nil }

    /// Whether a group of this name existed and is gone for good, as far as the table remembers.
    package func wasRemoved(_ name: GroupName) -> Bool { removedNames[name] != nil }

    package var removedCount: Int { removedTable.count }

    /// The groups whose removals the table remembers, oldest first.
    var removals: some Sequence<RemovedGroup> {
        removalOrder.lazy.compactMap { removedTable[$0.id] }
    }

    /// The lowest epoch at which a new group may use this name. A group serves any request with its
    /// name and epoch, so the epoch must be above all epochs of a removed group with that name. Any
    /// name may have belonged to a group that is forgotten.
    package func leastEpoch(for name: GroupName) -> Epoch {
        max(.first, DirectoryTable.epoch(after: removedNames[name]?.version ?? horizon.groups))
    }

    /// An epoch above every epoch that a group had at this version of the table. It assumes that a
    /// group's keys change far fewer than 2^16 times for each version.
    static func epoch(after version: Epoch) -> Epoch { Epoch(version.rawValue << 16) }

    /// Whether a keyspace of this name was deleted. The result is meaningful only if no keyspace of
    /// this name is listed.
    func hadKeyspace(_ name: GroupName) -> Bool {
        removedNames.records(namedAfter: name).contains { _ in true }
    }

    /// The version at which the last of a keyspace's groups was removed; 0 if none was.
    package func lastRemoval(in keyspace: GroupName) -> Epoch {
        removedNames.records(namedAfter: keyspace).map(\.version).max() ?? Epoch(0)
    }

    /// Whether the keyspace is listed, and all its first groups have begun to serve.
    package func isReady(keyspace name: GroupName) -> Bool {
        keyspace(name) != nil && index.firstUnfounded(of: name) == nil
    }

    /// The policy for the groups of a keyspace. For nil, the cluster's policy.
    package func policy(of keyspace: GroupName?) -> PlacementPolicy {
        keyspace.flatMap { keyspaceTable[$0] }?.settings.applied(to: policy) ?? policy
    }

    /// What the groups of a keyspace own, for `Router.learning`.
    package func claims(of keyspace: GroupName) -> [Claim] {
        groups(of: keyspace).compactMap(\.claim)
    }

    func groups(of keyspace: GroupName) -> [GroupRecord] {
        index.groups(of: keyspace).compactMap(group)
    }

    /// The groups and keyspaces that differ in another table. It costs as much as the changes between
    /// the two, if one table has come from the other.
    package func differences(from other: DirectoryTable) -> (
        groups: [GroupName], keyspaces: [GroupName]
    ) {
        let unlisted: [GroupName] = removedNames.keys(differingFrom: other.removedNames).filter {
            // To forget a removal changes nothing about its group.
            group($0) == other.group($0)
                && (wasRemoved($0) || other.removedNames[$0]?.version ?? version > horizon.groups)
        }
        return (
            groupTable.keys(differingFrom: other.groupTable) + unlisted,
            keyspaceTable.keys(differingFrom: other.keyspaceTable)
        )
    }

    // MARK: Changing

    /// Begins the next version. The records that are stored afterwards are stamped with it.
    mutating func advance(to least: Epoch = Epoch(0)) { version = max(least, version.next) }

    mutating func set(_ policy: PlacementPolicy) {
        (self.policy, policyVersion) = (policy, version)
    }

    mutating func set(_ deletion: Deletion?, of keyspace: GroupName) {
        if let deletion { deletions.put(deletion) } else { deletions.remove(keyspace) }
        deletionsVersion = version
    }

    mutating func put(_ node: NodeRecord) {
        var node = node
        precondition(version > Epoch(0), "a node stored at version 0 would reach no other node")
        node.version = version
        nodeTable.put(node)
    }

    mutating func put(_ keyspace: KeyspaceRecord) {
        var keyspace = keyspace
        precondition(version > Epoch(0), "a keyspace stored at version 0 would reach no other node")
        keyspace.version = version
        store(keyspace)
    }

    mutating func put(_ group: GroupRecord) {
        var group = group
        precondition(version > Epoch(0), "a group stored at version 0 would reach no other node")
        group.version = version
        store(group, as: group.name)
    }

    /// Removes a keyspace and its groups.
    mutating func remove(keyspace name: GroupName) {
        precondition(keyspaceTable[name] != nil, "the keyspace \(name) isn't listed")
        for group in groups(of: name) { remove(group) }
        keyspaceTable.remove(name)
    }

    mutating func remove(_ group: GroupRecord) {
        precondition(
            groupTable[group.name]?.id == group.id,
            "\(group.name) isn't listed with the id \(group.id)")
        store(nil, as: group.name)
        store(RemovedGroup(id: group.id, name: group.name, version: version))
        guard removedTable.count > DirectoryLimits.removedGroups else { return }
        // Forget the oldest removal. A replica of that group whose node has been down ever since is
        // never deleted, but it has no majority.
        if let oldest = removalOrder.first(where: { _ in true }) { forgetRemoval(of: oldest.id) }
    }

    /// Forgets the removed groups and the former nodes up to a horizon.
    mutating func forget(upTo later: TableHorizon) {
        if later.nodes > horizon.nodes {
            for node in nodeTable where node.mode == .left && node.version <= later.nodes {
                nodeTable.remove(node.id)
            }
        }
        for removal in Array(removalOrder.prefix { $0.version <= later.groups }) {
            forgetRemoval(of: removal.id)
        }
        horizon = horizon.merged(with: later)
    }

    private mutating func store(_ group: GroupRecord?, as name: GroupName) {
        let old: GroupRecord? = groupTable[name]
        index.replace(old, by: group)
        if let old { count(old, by: -1) }
        guard let group else { return groupTable.remove(name) }
        count(group, by: 1)
        groupTable.put(group)
    }

    private mutating func store(_ keyspace: KeyspaceRecord) {
        let members: [GroupRecord] = groups(of: keyspace.name)
        for group in members { count(group, by: -1) }
        keyspaceTable.put(keyspace)
        for group in members { count(group, by: 1) }
    }

    private mutating func count(_ group: GroupRecord, by step: Int) {
        index.count(
            group, witnesses: group.keyspace.flatMap(keyspace)?.settings.witnesses ?? 0, by: step)
    }

    private mutating func store(_ removed: RemovedGroup) {
        forgetRemoval(of: removed.id)
        removedTable.put(removed)
        removalOrder.put(Removal(version: removed.version, id: removed.id))
        var name: RemovedName = removedNames[removed.name] ?? RemovedName(key: removed.name)
        name.version = max(name.version, removed.version)
        name.count += 1
        removedNames.put(name)
    }

    private mutating func forgetRemoval(of id: GroupID) {
        guard let removed = removedTable[id], var name = removedNames[removed.name] else { return }
        removalOrder.remove(Removal(version: removed.version, id: id))
        removedTable.remove(id)
        name.count -= 1
        if name.count > 0 { removedNames.put(name) } else { removedNames.remove(name.key) }
    }

    // MARK: Replicating to other nodes

    /// The records that have changed after version `old`. For version 0, or one so old that later
    /// removals are forgotten, the whole table.
    package func changes(since old: Epoch) -> DirectoryChanges {
        let old: Epoch = old < horizon.latest ? Epoch(0) : old
        var changes = DirectoryChanges(from: old, to: version)
        guard old < version else { return changes }
        changes.horizon = horizon
        if policyVersion > old { (changes.policy, changes.policyVersion) = (policy, policyVersion) }
        changes.nodes = nodeTable.records(after: old)
        changes.keyspaces = keyspaceTable.records(after: old)
        changes.groups = groupTable.records(after: old)
        changes.removed = removedTable.records(after: old)
        if deletionsVersion > old {
            (changes.deletions, changes.deletionsVersion) = (Array(deletions), deletionsVersion)
        }
        return changes
    }

    /// Applies changes from another node's table.
    ///
    /// - Parameter changes: The result of `changes(since:)` on the other table.
    /// - Returns: False if the changes begin after this table's version, or would leave keys with
    ///   no owner or with two owners. The table is then unchanged, and the caller should fetch the
    ///   whole table.
    package mutating func take(_ changes: DirectoryChanges) -> Bool {
        guard changes.from <= version else { return false }
        // The other table isn't newer.
        guard changes.to > version else { return true }
        if changes.from == Epoch(0) { return replace(with: changes) }
        var next: DirectoryTable = self
        next.merge(changes)
        guard next.keepsOwners(of: self) else { return false }
        self = next
        return true
    }

    private mutating func replace(with changes: DirectoryChanges) -> Bool {
        var new = DirectoryTable()
        new.merge(changes)
        guard new.isSound else { return false }
        self = new
        return true
    }

    private mutating func merge(_ changes: DirectoryChanges) {
        precondition(
            changes.to > version,
            "the version must rise from \(version), but is to be \(changes.to)")
        defer { version = changes.to }
        if let policy = changes.policy {
            (self.policy, policyVersion) = (policy, changes.policyVersion)
        }
        if changes.deletionsVersion > version {
            (deletions, deletionsVersion) = (SortedTable(), changes.deletionsVersion)
            for deletion in changes.deletions { deletions.put(deletion) }
        }
        var shrunk = NameSet()
        // The name counts, not the id: this table may still list the id from before the group was founded.
        for removed in changes.removed where removed.version > version {
            if let keyspace = groupTable[removed.name]?.keyspace { shrunk.put(keyspace) }
            store(nil, as: removed.name)
            store(removed)
        }
        for node in changes.nodes { nodeTable.put(node) }
        for keyspace in changes.keyspaces { store(keyspace) }
        for group in changes.groups { store(group, as: group.name) }
        forget(upTo: changes.horizon)
        // A keyspace loses its last group only when it is deleted.
        for name in shrunk where !index.groups(of: name).contains(where: { _ in true }) {
            if keyspaceTable[name]?.version ?? version <= version { keyspaceTable.remove(name) }
        }
    }

    /// Whether this table is as sound as the one that it has come from. The groups that have changed
    /// must together own the same keys as before.
    private func keepsOwners(of old: DirectoryTable) -> Bool {
        let changed = differences(from: old)
        let (before, after) = (
            changed.groups.compactMap(old.group), changed.groups.compactMap(group)
        )
        let (lost, gained) = (Owned(before), Owned(after))
        let names = NameSet(changed.keyspaces + (before + after).compactMap(\.keyspace))
        return after.allSatisfy(isPossible)
            && names.compactMap(keyspace).allSatisfy { keyspace in
                guard let placement = keyspace.placement,
                    placement == old.keyspace(keyspace.name)?.placement
                else {
                    return Owned(groups(of: keyspace.name)).isWhole(keyspace)
                }
                guard let parts = gained.joined(keyspace.name, placement) else { return false }
                return parts == lost.joined(keyspace.name, placement)
            }
    }

    private func isPossible(_ group: GroupRecord) -> Bool {
        !isRemoved(group.id)
            && group.keyspace.map { keyspaceTable[$0] != nil } ?? (group.part == nil)
    }

    /// Whether the table's invariants hold: each position has exactly one owner, each group's
    /// keyspace is listed, and no listed group counts as removed.
    var isSound: Bool {
        let owned = Owned(groupTable)
        return keyspaceTable.allSatisfy { owned.isWhole($0) }
            && groupTable.allSatisfy(isPossible)
    }
}

/// The sets of keys that groups own, by keyspace.
private struct Owned {
    // ordered: looked up only
    private var parts: [GroupName: [KeyPart]] = [:]

    init(_ groups: some Sequence<GroupRecord>) {
        for group in groups {
            guard let keyspace = group.keyspace, let part = group.part else { continue }
            parts[keyspace, default: []].append(part)
        }
    }

    func joined(_ keyspace: GroupName, _ placement: KeyPart.Placement) -> KeyPart? {
        KeyPart.joined(parts[keyspace] ?? [], placement)
    }

    /// Whether the groups own each of the keyspace's keys exactly once. With a custom router, they
    /// must own no intervals at all.
    func isWhole(_ keyspace: KeyspaceRecord) -> Bool {
        guard let placement = keyspace.placement else { return parts[keyspace.name] == nil }
        return joined(keyspace.name, placement) == KeyPart(allOf: placement)
    }
}

/// What is different between two versions of the table.
package struct DirectoryChanges: Hashable, Sendable {
    package var from: Epoch
    package var to: Epoch
    var policy: PlacementPolicy?
    var policyVersion = Epoch(0)
    var nodes: [NodeRecord] = []
    var keyspaces: [KeyspaceRecord] = []
    var groups: [GroupRecord] = []
    var removed: [RemovedGroup] = []
    /// All deletions, unless `deletionsVersion` is 0 because none has changed.
    var deletions: [Deletion] = []
    var deletionsVersion = Epoch(0)
    var horizon = TableHorizon()

    init(from: Epoch, to: Epoch) { (self.from, self.to) = (from, to) }
}

/// The directory's capacity. A command that would exceed a limit is refused, unless the limit says
/// otherwise.
package enum DirectoryLimits {
    package static let nodes = 1 << 14
    package static let keyspaces = 100_000
    /// It leaves room for the numbers in the names of the keyspace's groups.
    package static let keyspaceNameBytes: Int = 96
    package static let groups = 1 << 20
    /// How many removed groups are remembered while a node is away. Beyond this, the oldest is forgotten.
    package static let removedGroups = 1 << 20
    /// How many names of keyspaces may be blocked by a `Deletion`.
    static let deletions: Int = 100_000
    package static let runningPlans = 1_024
    /// How many finished plans are remembered. Beyond this, the oldest is forgotten when a plan
    /// begins.
    package static let endedPlans = 1_024
    package static let addressBytes = 256
    package static let datacenterBytes = 64
    package static let messageBytes = 1_024
}
