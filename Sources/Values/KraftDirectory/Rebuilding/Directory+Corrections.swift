import KraftRouting
import RaftCore

/// Makes a rebuilt directory's table agree with the living groups.
///
/// The table may be of any age. Ordinary `updates` need a report from each group that has exchanged keys,
/// and never get one from a group that ended after the table was copied. So these commands remove what the
/// living groups have outdated: groups that were merged away, and keyspaces that were deleted.
extension Directory {
    /// The most commands after which one call begins with another keyspace.
    private static let correctionLimit: Int = 1_024

    /// - Parameter names: The groups for which `lags` holds.
    func corrections(of names: [GroupName], in reports: Reports) -> [DirectoryCommand] {
        guard table.isRebuilt, !names.isEmpty, let census = Census(table, reports) else {
            return []
        }
        // ordered: looked up only
        let lagging = Dictionary(grouping: names) { keyspace(ofGroup: $0, census, reports) }
        var commands: [DirectoryCommand] = []
        for keyspace in NameSet(lagging.keys.compactMap(\.self)).compactMap(table.keyspace)
        where commands.count < Directory.correctionLimit && keyspace.placement != nil {
            let groups: [GroupReport] = (lagging[keyspace.name] ?? []).compactMap(reports.group)
            commands +=
                removal(ifGone: keyspace, census, reports)
                ?? reusedNames(among: groups, census)
                + removalOfOutdatedGroups(of: keyspace, lagging: groups, census, reports)
        }
        return commands
    }

    /// Whether a listed group may have ended before the rebuilding, although a replica reports it.
    func mayHaveEnded(_ group: GroupRecord, _ report: GroupReport, _ reports: Reports) -> Bool {
        table.isInherited(group.version) && report.leader.isNone
            && 2 * report.voters.count { reports.node($0.node)?.holds(group.name) == true }
                <= report.voters.count
    }

    private func keyspace(ofGroup name: GroupName, _ census: Census, _ reports: Reports)
        -> GroupName?
    {
        if let listed = table.group(name) { return listed.keyspace }
        let named: GroupName? = name.keyspaceInName
        if let named, table.keyspace(named) != nil { return named }
        // Reports also name the default keyspace for the groups of keyspaces that their node hasn't opened.
        guard let report = reports.group(name), report.keyspace == .defaultKeyspace,
            named.map({ table.group($0) != nil || table.wasRemoved($0) }) ?? census.isLed(report)
        else { return nil }
        return .defaultKeyspace
    }

    /// The commands that remove a keyspace of the old table, if all nodes answer and none has its data. The
    /// keyspace was deleted, or only nodes that are gone for good had it.
    private func removal(ifGone keyspace: KeyspaceRecord, _ census: Census, _ reports: Reports)
        -> [DirectoryCommand]?
    {
        guard table.isInherited(keyspace.version), census.silent.isEmpty,
            keyspace.name != .defaultKeyspace, keyspace.name != .tokens,
            table.index.groups(of: keyspace.name).allSatisfy({ name in
                reports.group(name).map(census.isAbandoned)
                    ?? !census.living.contains { $0.holds(name) }
            })
        else { return nil }
        let held: [GroupReport?] = census.held(namedAfter: keyspace.name).map(reports.group)
        guard held.allSatisfy({ $0.map(census.isAbandoned) ?? false }) else { return nil }
        let unlisted: [GroupReport] = held.compactMap(\.self).filter { table.group($0.name) == nil }
        return [.removeKeyspace(keyspace.name)] + unlisted.flatMap(tombstone)
    }

    /// The commands that record groups which have taken the name of a listed one. Such a group has a higher
    /// epoch, but no higher incarnation if its nodes never had the earlier group.
    private func reusedNames(among groups: [GroupReport], _ census: Census) -> [DirectoryCommand] {
        groups.compactMap { group in
            guard let known = table.group(group.name), table.isInherited(known.version),
                known.id != group.id, known.epoch < group.epoch,
                known.incarnation >= group.incarnation, census.isLed(group)
            else { return nil }
            return .renew(group.name, group.id, incarnation: known.incarnation + 1)
        }
    }

    /// The commands that remove the groups whose keys all have other owners, and list these owners.
    private func removalOfOutdatedGroups(
        of keyspace: KeyspaceRecord, lagging: [GroupReport], _ census: Census, _ reports: Reports
    ) -> [DirectoryCommand] {
        let changed: [GroupReport] = lagging.filter { group in
            group.owned != nil
                && table.group(group.name).map { $0.id == group.id && $0.epoch < group.epoch }
                    ?? !table.hasDeleted(keyspace.name, at: group.epoch)
        }
        let changedNames = NameSet(changed.map(\.name))
        guard
            let ownership = Ownership(
                listed: table.groups(of: keyspace.name).filter { !changedNames.contains($0.name) }
                    .map { GroupDescriptor($0) },
                reported: changed.map { GroupDescriptor($0, part: $0.owned) })
        else { return [] }
        func isLed(_ group: GroupDescriptor) -> Bool {
            reports.group(group.name).map(census.isLed) ?? false
        }
        func isAtRest(_ group: GroupDescriptor) -> Bool {
            isLed(group) && reports.group(group.name)?.givesTo == nil
        }
        let owners: [GroupDescriptor] = ownership.current.filter(\.hasKeys)
        guard owners.allSatisfy({ !changedNames.contains($0.name) || isAtRest($0) }) else {
            return []
        }
        let isReplaced: Bool =
            keyspace.name != .defaultKeyspace && owners.allSatisfy { table.group($0.name) == nil }
        func hasEnded(_ group: GroupDescriptor) -> Bool {
            let isInherited: Bool =
                table.group(group.name).map { table.isInherited($0.version) } ?? false
            // A group with a leader tells by itself that its keys are gone, unless its keyspace was deleted.
            guard !isLed(group) else { return isInherited && isReplaced && isAtRest(group) }
            return isInherited || reports.group(group.name).map(census.hasMajority) == false
        }
        var ended: [GroupDescriptor] = ownership.outdated.filter { table.group($0.name) != nil }
        guard ended.allSatisfy(hasEnded) else { return [] }
        // An owner that doesn't answer may have handed keys to a group that had none.
        if owners.allSatisfy(isAtRest) {
            ended += ownership.current.filter {
                !$0.hasKeys && table.group($0.name) != nil && hasEnded($0)
            }
        }
        // A keyspace that this directory has founded didn't take its keys from the groups that it outdates.
        let firstEpoch: Epoch = DirectoryTable.epoch(after: Epoch(table.generation))
        let isFoundedAnew: Bool =
            !table.isInherited(keyspace.version) && owners.allSatisfy { $0.epoch >= firstEpoch }
        let unlisted: [GroupReport] = ownership.outdated.filter {
            table.group($0.name) == nil && hasEnded($0)
        }.compactMap { reports.group($0.name) }.filter { !isFoundedAnew || census.isAbandoned($0) }
        let tombstones: [DirectoryCommand] = unlisted.flatMap(tombstone)
        let declared: PartitionKey? =
            isReplaced ? owners.first.flatMap { reports.group($0.name)?.partitionKey } : nil
        let partitionKey: PartitionKey = declared ?? keyspace.partitionKey
        guard ownership.placement == keyspace.placement, partitionKey == keyspace.partitionKey
        else {
            return isReplaced
                ? replacement(of: keyspace, by: ownership, partitionKey) + tombstones : []
        }
        let endedNames = NameSet(ended.map(\.name))
        let heirs: [GroupDescriptor] = ownership.current.filter {
            changedNames.contains($0.name) && !endedNames.contains($0.name)
        }
        return removal(of: ended, for: heirs, ownership.placement) + tombstones
    }

    private func removal(
        of ended: [GroupDescriptor], for heirs: [GroupDescriptor], _ placement: KeyPart.Placement
    ) -> [DirectoryCommand] {
        guard !ended.isEmpty else { return [] }
        let emptied: [GroupDescriptor] = ended.map {
            GroupDescriptor(
                $0.name, id: $0.id, incarnation: $0.incarnation, epoch: $0.epoch.next,
                part: KeyPart(noneOf: placement))
        }
        return [.publishKeepingPins(heirs + emptied, isPinned: true)]
            + ended.compactMap { group in group.id.map { .removeGroup(group.name, $0) } }
    }

    /// The commands that list a keyspace which was deleted, and then created with another router or partition key.
    private func replacement(
        of keyspace: KeyspaceRecord, by ownership: Ownership, _ partitionKey: PartitionKey
    ) -> [DirectoryCommand] {
        let kind: Router.Kind =
            switch ownership.placement {
            case .key: .range
            case .hash: .consistentHash
            case .slots: ownership.placement.isFunction ? .custom : .hash
            }
        var new = NewKeyspace(
            record: KeyspaceRecord(keyspace.name, kind: kind, placement: ownership.placement),
            groups: ownership.current)
        new.record.settings = keyspace.settings
        new.record.partitionKey = partitionKey
        return [.removeKeyspace(keyspace.name), .foundKeyspace(new, founders: [])]
    }

    /// The commands after which nodes delete their replicas of an unlisted group.
    private func tombstone(for group: GroupReport) -> [DirectoryCommand] {
        [
            .createGroup(GroupDescriptor(group, part: nil), copies: 1),
            .removeGroup(group.name, group.id),
        ]
    }
}

extension NewKeyspace {
    fileprivate init(record: KeyspaceRecord, groups: [GroupDescriptor]) {
        self.record = record
        self.groups = groups
    }
}
