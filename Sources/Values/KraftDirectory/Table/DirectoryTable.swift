import KraftRouting
import RaftCore

/// The cluster's routing and placement metadata: nodes, keyspaces, groups, and the policy. Every
/// node keeps a copy.
///
/// Each change raises the table's version, and each record stores the version that last changed it.
/// A node sends its version to the directory's leader, and receives the newer records
/// (`changes(since:)`). A stale table costs a retry, never safety, because a group refuses keys
/// that it doesn't own.
public struct DirectoryTable: Hashable, Sendable {
    /// Rises with each change. It is 0 for a table that has never changed.
    public private(set) var version = Epoch(0)
    public private(set) var policy = PlacementPolicy()
    private var policyVersion = Epoch(0)
    private var nodeTable = SortedTable<NodeRecord>()
    private var keyspaceTable = SortedTable<KeyspaceRecord>()
    private var groupTable = SortedTable<GroupRecord>()
    private var removedTable = SortedTable<RemovedGroup>()

    public init() {}

    // MARK: Reading

    public var nodes: some Sequence<NodeRecord> { nodeTable }
    public var keyspaces: some Sequence<KeyspaceRecord> { keyspaceTable }
    public var groups: some Sequence<GroupRecord> { groupTable }
    public var nodeCount: Int { nodeTable.count }
    public var groupCount: Int { groupTable.count }

    public func node(_ id: NodeID) -> NodeRecord? { nodeTable[id] }
    public func keyspace(_ name: GroupName) -> KeyspaceRecord? { keyspaceTable[name] }
    public func group(_ name: GroupName) -> GroupRecord? { groupTable[name] }
    /// Whether a group with this id existed and is gone for good.
    public func isRemoved(_ id: GroupID) -> Bool { removedTable[id] != nil }

    /// Whether a group of this name existed and is gone for good.
    public func wasRemoved(_ name: GroupName) -> Bool { leastEpoch(for: name) > .first }

    /// The lowest epoch at which a new group may use this name. A group serves any request with its
    /// name and epoch, so the epoch must be above all epochs of a removed group with that name.
    func leastEpoch(for name: GroupName) -> Epoch {
        let last = removedTable.lazy.filter { $0.name == name }.map(\.version).max()
        return last.map(DirectoryTable.epoch(after:)) ?? .first
    }

    /// An epoch above every epoch that a group had at this version of the table. It assumes that a
    /// group's keys change far fewer than 2^16 times for each version.
    static func epoch(after version: Epoch) -> Epoch { Epoch(version.rawValue << 16) }

    /// Whether a keyspace of this name was deleted. The result is meaningful only if no keyspace of
    /// this name is listed.
    func hadKeyspace(_ name: GroupName) -> Bool {
        removedTable.contains { $0.name.keyspaceInName == name }
    }

    /// Whether the keyspace is listed, and all its first groups have begun to serve.
    public func isReady(keyspace name: GroupName) -> Bool {
        keyspace(name) != nil && groups.allSatisfy { $0.keyspace != name || !$0.isUnfounded }
    }

    /// The policy for the groups of a keyspace. For nil, the cluster's policy.
    public func policy(of keyspace: GroupName?) -> PlacementPolicy {
        keyspace.flatMap { keyspaceTable[$0] }?.settings.applied(to: policy) ?? policy
    }

    /// What the groups of a keyspace own, for `Router.learning`.
    public func claims(of keyspace: GroupName) -> [Claim] {
        groupTable.compactMap { group in
            guard group.keyspace == keyspace, let part = group.part else { return nil }
            return Claim(group: group.name, epoch: group.epoch, part: part)
        }
    }

    /// The result of `claims(of:)` for each keyspace, from one pass over the groups.
    package var claimsByKeyspace: [GroupName: [Claim]] {  // ordered: looked up only
        groupTable.reduce(into: [:]) { claims, group in  // ordered: looked up only
            guard let keyspace = group.keyspace, let part = group.part else { return }
            claims[keyspace, default: []].append(
                Claim(group: group.name, epoch: group.epoch, part: part))
        }
    }

    /// The keyspaces for which `isReady(keyspace:)` holds, from one pass over the groups.
    package var readyKeyspaces: [GroupName] {
        // ordered: looked up only
        let unready: Set<GroupName?> = Set(groups.lazy.filter(\.isUnfounded).map(\.keyspace))
        return keyspaces.map(\.name).filter { !unready.contains($0) }
    }

    // MARK: Changing

    /// Begins the next version. The records that are stored afterwards are stamped with it.
    mutating func advance(to least: Epoch = Epoch(0)) { version = max(least, version.next) }

    mutating func set(_ policy: PlacementPolicy) {
        (self.policy, policyVersion) = (policy, version)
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
        keyspaceTable.put(keyspace)
    }

    mutating func put(_ group: GroupRecord) {
        var group = group
        precondition(version > Epoch(0), "a group stored at version 0 would reach no other node")
        group.version = version
        groupTable.put(group)
    }

    /// Removes a keyspace and its groups. Other nodes then fetch the whole table, because they
    /// refuse incremental changes that leave keys without an owner.
    mutating func remove(keyspace name: GroupName) {
        precondition(keyspaceTable[name] != nil, "the keyspace \(name) isn't listed")
        for group in groupTable where group.keyspace == name { remove(group) }
        keyspaceTable.remove(name)
    }

    mutating func remove(_ group: GroupRecord) {
        precondition(
            groupTable[group.name]?.id == group.id,
            "\(group.name) isn't listed with the id \(group.id)")
        groupTable.remove(group.name)
        removedTable.put(RemovedGroup(id: group.id, name: group.name, version: version))
        guard removedTable.count > DirectoryLimits.removedGroups else { return }
        // Forget the oldest removal. A replica of that group whose node has been down ever since is
        // never deleted, but it has no majority.
        let oldest = removedTable.min { ($0.version, $0.id) < ($1.version, $1.id) }
        if let oldest { removedTable.remove(oldest.id) }
    }

    // MARK: Replicating to other nodes

    /// The records that have changed after version `old`. For version 0, the whole table.
    public func changes(since old: Epoch) -> DirectoryChanges {
        var changes = DirectoryChanges(from: old, to: version)
        if policyVersion > old { (changes.policy, changes.policyVersion) = (policy, policyVersion) }
        changes.nodes = nodeTable.filter { $0.version > old }
        changes.keyspaces = keyspaceTable.filter { $0.version > old }
        changes.groups = groupTable.filter { $0.version > old }
        changes.removed = removedTable.filter { $0.version > old }
        return changes
    }

    /// Applies changes from another node's table.
    ///
    /// - Parameter changes: The result of `changes(since:)` on the other table.
    /// - Returns: False if the changes begin after this table's version, or would leave keys with
    ///   no owner or with two owners. The table is then unchanged, and the caller should fetch the
    ///   whole table.
    public mutating func take(_ changes: DirectoryChanges) -> Bool {
        guard changes.from <= version else { return false }
        // The other table isn't newer.
        guard changes.to > version else { return true }
        if changes.from == Epoch(0) { return replace(with: changes) }
        guard keepsOwners(changes) else { return false }
        merge(changes)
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
        version = changes.to
        if let policy = changes.policy {
            (self.policy, policyVersion) = (policy, changes.policyVersion)
        }
        for removed in changes.removed {
            if groupTable[removed.name]?.id == removed.id { groupTable.remove(removed.name) }
            removedTable.put(removed)
        }
        for node in changes.nodes { nodeTable.put(node) }
        for keyspace in changes.keyspaces { keyspaceTable.put(keyspace) }
        for group in changes.groups { groupTable.put(group) }
    }

    /// Whether each key still has exactly one owner after these changes. The groups that change
    /// must together own the same keys as before.
    private func keepsOwners(_ changes: DirectoryChanges) -> Bool {
        var old: [GroupRecord] = changes.groups.compactMap { groupTable[$0.name] }
        for removed in changes.removed {
            guard let group = groupTable[removed.name] else { continue }
            guard group.id == removed.id else {
                // A group gets its real id when it is founded. This table may still list the
                // provisional id.
                if group.incarnation == 0, removed.version > version { return false }
                continue
            }
            if !old.contains(where: { $0.name == removed.name }) { old.append(group) }
        }
        let (before, after) = (Owned(old), Owned(changes.groups))
        for keyspace in changes.keyspaces {
            guard let known = self.keyspace(keyspace.name) else {
                guard after.isWhole(keyspace) else { return false }
                continue
            }
            guard known.placement == keyspace.placement else { return false }
        }
        // ordered: looked up only
        let removed = Set(changes.removed.map(\.id))
        let isPossible = changes.groups.allSatisfy { group in
            guard !removed.contains(group.id), !isRemoved(group.id) else { return false }
            guard let keyspace = group.keyspace else { return group.part == nil }
            return self.keyspace(keyspace) != nil
                || changes.keyspaces.contains { $0.name == keyspace }
        }
        guard isPossible else { return false }
        return keyspaceTable.allSatisfy { keyspace in
            guard let placement = keyspace.placement else { return after.isWhole(keyspace) }
            guard let parts = after.joined(keyspace.name, placement) else { return false }
            return parts == before.joined(keyspace.name, placement)
        }
    }

    /// Whether the table's invariants hold: each position has exactly one owner, each group's
    /// keyspace is listed, and no listed group counts as removed.
    var isSound: Bool {
        let owned = Owned(groupTable)
        return keyspaceTable.allSatisfy { owned.isWhole($0) }
            && groupTable.allSatisfy { group in
                guard !isRemoved(group.id) else { return false }
                guard let keyspace = group.keyspace else { return group.part == nil }
                return keyspaceTable[keyspace] != nil
            }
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
public struct DirectoryChanges: Hashable, Sendable {
    public var from: Epoch
    public var to: Epoch
    var policy: PlacementPolicy?
    var policyVersion = Epoch(0)
    var nodes: [NodeRecord] = []
    var keyspaces: [KeyspaceRecord] = []
    var groups: [GroupRecord] = []
    var removed: [RemovedGroup] = []

    init(from: Epoch, to: Epoch) { (self.from, self.to) = (from, to) }
}

/// The directory's capacity. A command that would exceed a limit is refused, unless the limit says
/// otherwise.
public enum DirectoryLimits {
    public static let nodes = 1 << 14
    public static let keyspaces = 1 << 12
    public static let groups = 1 << 20
    /// How many removed groups are remembered. Beyond this, the oldest is forgotten.
    public static let removedGroups = 1 << 20
    public static let runningPlans = 1_024
    /// How many finished plans are remembered. Beyond this, the oldest is forgotten when a plan
    /// begins.
    public static let endedPlans = 1_024
    public static let addressBytes = 256
    public static let datacenterBytes = 64
    public static let messageBytes = 1_024
}
