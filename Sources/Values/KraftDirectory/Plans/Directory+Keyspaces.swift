import KraftEngineTypes
import KraftRouting
import RaftCore

/// Creates and changes keyspaces while the cluster runs. A keyspace is a named set of keys
/// that several groups serve.
///
/// A creation is a plan: the scheduler calls `create` again and again with
/// the nodes' latest reports, and executes the step that it gets. To create a keyspace, the
/// directory lists its first groups with their founders, the nodes that are their first voters. The
/// founders see that in the table, and start the groups.
extension Directory {
    func keyspace(_ name: GroupName) throws(Refusal) -> KeyspaceRecord {
        guard let keyspace = table.keyspace(name) else {
            throw Refusal(.notFound, "there is no keyspace \(name)")
        }
        return keyspace
    }

    /// Throws unless the keyspace's name is free, its settings are valid, and its groups own each
    /// key exactly once.
    func check(_ new: NewKeyspace) throws(Refusal) {
        let name = new.name
        guard table.keyspace(name) == nil else {
            throw Refusal(.conflict, "there is a keyspace \(name) already")
        }
        guard table.deletion(of: name) == nil else {
            throw Refusal(.conflict, "the deletion of the keyspace \(name) isn't over")
        }
        guard name != .defaultKeyspace else {
            throw Refusal(.badRequest, "the name \(name) is reserved")
        }
        guard name.string.utf8.count <= DirectoryLimits.keyspaceNameBytes else {
            throw Refusal(
                .badRequest, "name: up to \(DirectoryLimits.keyspaceNameBytes) characters")
        }
        if let fault = new.record.settings.fault { throw Refusal(.badRequest, fault) }
        guard let placement = new.record.placement,
            KeyPart.joined(new.groups.compactMap(\.part), placement) == KeyPart(allOf: placement),
            new.groups.allSatisfy({ $0.name.keyspaceInName == name })
        else { throw Refusal(.badRequest, "each key needs one owner, with a name like \(name).1") }
        if let other = table.groupTable.records(namedAfter: name).first(where: { _ in true }) {
            throw Refusal(.conflict, "there is a group \(other.name) already")
        }
    }

    // MARK: Commands

    mutating func set(_ settings: KeyspaceSettings, of name: GroupName) throws(Refusal) -> Bool {
        var keyspace = try keyspace(name)
        if let fault = settings.fault { throw Refusal(.badRequest, fault) }
        guard keyspace.settings != settings else { return false }
        let hasOtherCopies = keyspace.settings.copies != settings.copies
        keyspace.settings = settings
        table.put(keyspace)
        guard hasOtherCopies else { return true }
        for var group in table.groups(of: name) where !group.isAnchored {
            group.copies = table.policy(of: name).copies
            table.put(group)
        }
        return true
    }

    /// Lists a keyspace and its first groups. `founders` has the first voters of each group, and is
    /// empty if the groups exist already.
    mutating func found(_ new: NewKeyspace, _ founders: [[NodeID]]) throws(Refusal) {
        try check(new)
        guard founders.isEmpty || founders.count == new.groups.count else {
            throw Refusal(.badRequest, "founders: each group needs some")
        }
        var (record, descriptors) = (new.record, new.groups)
        let isReused: Bool = table.hadKeyspace(new.name)
        // Once the table has forgotten removals, any keyspace but that of the tokens may have had a predecessor.
        if !founders.isEmpty, isReused || table.horizon.groups > Epoch(0) && new.name != .tokens {
            // Nodes and clients that were offline may still know the deleted keyspace's groups.
            // Different names keep the replicas apart, and higher epochs override the stale routes.
            // No node has a replica of a forgotten keyspace, so its groups' names are free.
            record.firstEpoch = DirectoryTable.epoch(after: table.version)
            for index in descriptors.indices {
                if isReused, let name = GroupName("\(new.name).\(table.version).\(index + 1)") {
                    descriptors[index].name = name
                }
                descriptors[index].epoch = record.firstEpoch
            }
        }
        try create(record, descriptors, copies: record.settings.copies ?? table.policy.copies)
        for (descriptor, founders) in zip(descriptors, founders) {
            var group = try group(descriptor.name)
            // The founders derive the group's real id, and `renew` records it later.
            (group.founders, group.incarnation) = (founders, 0)
            table.put(group)
        }
    }

    // MARK: Plans

    /// The next step of a plan that creates a keyspace.
    ///
    /// - `isUrgent`: start once the policy's default number of nodes have opened the keyspace, even
    ///   if the keyspace wants more copies.
    func create(
        _ new: NewKeyspace, _ reports: Reports, in view: ClusterView? = nil, isUrgent: Bool = false
    ) -> PlanStep {
        var new = new
        let name = new.name
        if name == .tokens { new.record.settings.copies = table.tokenCopies }
        guard table.keyspace(name) == nil else {
            let late = table.index.firstUnfounded(of: name)
            return late.map { .wait(.committing, for: "\($0) to have a leader") } ?? .done
        }
        if let refusal = table.refusal(of: new) {
            return .fail(refusal.message)
        }
        for node in table.nodes where node.mode != .left {
            guard let report = reports.node(node.id), !report.isPresumed || report.silence != nil
            else { return .wait(.planned, for: "news of node \(node.id)") }
        }
        if let step = adoption(of: new, reports) { return step }
        new = table.withUnusedNames(new)
        let candidates = FounderCandidates(of: new, self, reports)
        let hosts: [NodeID] = candidates.ready
        let copies = new.record.settings.copies ?? table.policy.copies
        var count: Int = candidates.neededCount
        if isUrgent { count = min(count, max(hosts.count, table.policy.copies)) }
        guard hosts.count >= count else {
            return .wait(.planned, for: "\(count) nodes to open \(name); \(hosts.count) have")
        }
        // A group that starts with too few voters may not survive the loss of one. So nodes that
        // are unavailable for the moment become founders too, as long as the available nodes are a
        // majority.
        let absent = table.nodes.filter { node in
            (node.mode == .active || node.mode == .maintenance) && !hosts.contains(node.id)
                && reports.node(node.id)?.canFound(name) ?? false
        }.map(\.id).prefix(min(copies - count, count - 1))
        precondition(absent.count < count, "the available founders must be a majority")
        var chosen: [[NodeID]] = Array(repeating: hosts, count: new.groups.count)
        if hosts.count > count {
            chosen = Placement.founders(
                of: new, copies: count, among: hosts, in: view ?? ClusterView(self, reports),
                table.policy)
        }
        let founders: [[NodeID]] = chosen.map { ($0 + absent).sorted() }
        return .record(.foundKeyspace(new, founders: founders))
    }

    /// Whether an unlisted group belonged to a deleted keyspace, because it was split off just
    /// before the deletion. Nodes delete such a group, and no plan waits for it to be listed.
    func isOrphan(_ group: GroupReport) -> Bool {
        table.hasDeleted(group.keyspace, at: group.epoch)
    }
}

extension DirectoryTable {
    /// The limit that keeps a keyspace from being created; nil if there is none, or the keyspace exists.
    ///
    /// - Parameter commandSizeBytes: The limit for the entry that lists all its first groups.
    package func refusal(of new: NewKeyspace, commandSizeBytes: Int? = nil) -> Refusal? {
        guard keyspace(new.name) == nil else { return nil }
        let limit: Int = DirectoryLimits.keyspaces
        guard keyspaceCount < limit else {
            return Refusal(.conflict, "the cluster has \(limit) keyspaces, which is the limit")
        }
        guard let commandSizeBytes else { return nil }
        let founders: [NodeID] = nodes.prefix(new.record.settings.copies ?? policy.copies).map(\.id)
        let command = DirectoryCommand.foundKeyspace(
            new, founders: new.groups.map { _ in founders })
        let size: Int = command.entry.count
        guard size >= commandSizeBytes else {
            return nil
        }
        return Refusal(
            .badRequest,
            "the directory lists the \(new.groups.count) groups of \(new.name) in one command of \(size) bytes, "
                + "and limits.commandSizeBytes is \(commandSizeBytes): begin with fewer groups")
    }

    /// The incarnation with which the founders create a first group; nil for the next one of its name.
    ///
    /// Some founders may still have the tombstone of a group that the table has forgotten, and others not.
    /// They all derive the same id from an incarnation that is above those of all earlier groups.
    package func foundingIncarnation(of name: GroupName) -> UInt64? {
        guard let keyspace = group(name)?.keyspace.flatMap(keyspace), keyspace.firstEpoch > .first,
            name.isOfFirstGroup
        else { return nil }
        return keyspace.firstEpoch.rawValue >> 16
    }

    /// Whether the keyspace that a group had at this epoch was deleted. The keyspace's name may
    /// have been reused since.
    package func hasDeleted(_ name: GroupName?, at epoch: Epoch) -> Bool {
        guard let name, name != .defaultKeyspace else { return false }
        return epoch < keyspace(name)?.firstEpoch ?? Self.epoch(after: lastRemoval(in: name))
    }

    /// Whether a group belongs to a deleted keyspace, although the table never listed its id. Such
    /// a group had just been founded or split off when the keyspace was deleted, perhaps from
    /// another unlisted group. A later group that reuses a removed name has a higher epoch, and so
    /// doesn't match.
    func isLeftover(_ name: GroupName, at epoch: Epoch) -> Bool {
        guard let named = name.keyspaceInName, group(name) == nil, hasDeleted(named, at: epoch),
            keyspace(named) != nil || isFormerKeyspace(named)
        else { return false }
        // Each split appends a number to its parent's name.
        let pieces = name.string.split(separator: ".", omittingEmptySubsequences: false)
        return pieces.indices.contains { last in
            guard let ancestor = GroupName(pieces[...last].joined(separator: ".")) else {
                return false
            }
            return wasRemoved(ancestor) && epoch < leastEpoch(for: ancestor)
        }
    }

    /// Whether the name belonged to a deleted keyspace. This is stricter than `hadKeyspace`: a
    /// child of the group `kv-1` is called `kv-1.7`, although no keyspace `kv-1` exists.
    package func isFormerKeyspace(_ name: GroupName) -> Bool {
        keyspace(name) == nil && hadKeyspace(name) && group(name) == nil && !wasRemoved(name)
            && !groupTable.records(namedAfter: name).contains { _ in true }
    }

    /// Why a group of a keyspace must not have this name; nil if the name is allowed. Nodes open
    /// and delete a group with the keyspace that its name points to. The name must therefore point
    /// neither to a keyspace that is reserved for Kraft's services nor to a deleted keyspace.
    ///
    /// - `keyspace`: the name of the group's keyspace, or of a group in that keyspace.
    package func reservation(of name: GroupName, besides keyspace: GroupName) -> String? {
        guard let named = name.keyspaceInName, named != keyspace.keyspaceInName ?? keyspace,
            named.string.hasPrefix(GroupName.servicePrefix) || isFormerKeyspace(named)
        else { return nil }
        return "name: \(name) is reserved for the keyspace \(named)"
    }
}
