import KraftRouting
import RaftCore

/// Lists a keyspace whose groups exist already, when a program opens it. The groups are older than the
/// cluster's directory, or a rebuilt directory has missed their creation.
extension Directory {
    /// The step toward listing the groups that a keyspace has; nil if it has none, and may be founded.
    func adoption(of new: NewKeyspace, _ reports: Reports) -> PlanStep? {
        guard table.mayHaveMissedCreation(of: new.name), let census = Census(table, reports) else {
            return nil
        }
        let names: [GroupName] = unlistedGroups(of: new.name, census, reports)
        guard !names.isEmpty else { return waitForUnheardNodes(before: new, census) }
        let groups: [GroupReport] = reports.groupTable.records(namedAfter: new.name).filter {
            !isRemnant($0, of: new.name, census)
        }
        let claims: [GroupDescriptor] = groups.compactMap { group in
            let part: KeyPart? = group.owned ?? new.groups.first { $0.name == group.name }?.part
            return part.map { GroupDescriptor(group, part: $0) }
        }
        var found: NewKeyspace = new
        found.groups = Ownership(listed: [], reported: claims)?.current ?? []
        let owners: [GroupReport] = found.groups.compactMap { reports.group($0.name) }
        // The groups' machines count, because the program that asks may have lost its declaration.
        if let declared = owners.map(\.partitionKey).first(where: \.isDeclared) {
            found.record.partitionKey = declared
        }
        let copies: Int = min(
            owners.reduce(table.policy.copies) { max($0, $1.voters.count) },
            Membership.memberLimit / 2)
        if found.record.settings.copies == nil, copies != table.policy.copies {
            found.record.settings.copies = copies
        }
        // A replica without a leader may be outdated by a group that no program has opened yet.
        let isInDoubt: Bool =
            table.isRebuilt && !owners.allSatisfy(census.isLed)
            && !names.allSatisfy(NameSet(claims.map(\.name)).contains)
        guard !isInDoubt, (try? check(found)) != nil else {
            return .wait(.planned, for: "the groups of \(new.name) to own each key once")
        }
        return .record(.foundKeyspace(found, founders: []))
    }

    /// Whether a keyspace may exist, and the command that lists its groups if that is due.
    package func adoption(ofUnlisted new: NewKeyspace, _ reports: Reports)
        -> (mayExist: Bool, command: DirectoryCommand?)
    {
        guard table.keyspace(new.name) == nil, Census(table, reports) != nil else {
            return (true, nil)
        }
        let step: PlanStep? = adoption(of: new, reports)
        if case .record(let command)? = step?.next { return (true, command) }
        return (step != nil, nil)
    }

    /// Whether a keyspace that the table doesn't list may have groups all the same.
    package func mayHaveUnlistedGroups(of keyspace: GroupName, _ reports: Reports) -> Bool {
        table.mayHaveMissedCreation(of: keyspace)
            && Census(table, reports).map { !unlistedGroups(of: keyspace, $0, reports).isEmpty }
                ?? true
    }

    /// The groups that nodes have of an unlisted keyspace, without what deleted keyspaces have left.
    private func unlistedGroups(of keyspace: GroupName, _ census: Census, _ reports: Reports)
        -> [GroupName]
    {
        census.held(namedAfter: keyspace).filter { name in
            // The reports about removed groups are dropped.
            reports.group(name).map { !isRemnant($0, of: keyspace, census) }
                ?? !table.wasRemoved(name)
        }
    }

    private func isRemnant(_ group: GroupReport, of keyspace: GroupName, _ census: Census) -> Bool {
        // A replica knows neither its keys nor its epoch until a program opens it.
        group.owned != nil && table.hasDeleted(keyspace, at: group.epoch)
            || table.isRebuilt && census.isAbandoned(group)
    }

    /// A rebuilt directory founds no keyspace that may be serving on nodes which it has never heard.
    private func waitForUnheardNodes(before new: NewKeyspace, _ census: Census) -> PlanStep? {
        let unheard: [NodeID] = census.silent.filter(\.isPresumed).map(\.id)
        let copies: Int = new.record.settings.copies ?? table.policy.copies
        guard table.isRebuilt, 2 * unheard.count > copies else { return nil }
        return .wait(
            .planned, for: "node \(unheard[0]) to return or leave, because it may have \(new.name)")
    }
}

extension DirectoryTable {
    /// Whether an unlisted keyspace may have been created without this directory's knowledge. That
    /// isn't so if this directory has deleted the keyspace itself.
    package func mayHaveMissedCreation(of keyspace: GroupName) -> Bool {
        lastRemoval(in: keyspace).rawValue <= generation
    }

    /// Gives the first groups of a keyspace names and an epoch that no earlier groups had. A rebuilt
    /// directory may have missed a keyspace of the same name, and nodes found no group a second time.
    func withUnusedNames(_ keyspace: NewKeyspace) -> NewKeyspace {
        guard isRebuilt, keyspace.name != .tokens else { return keyspace }
        var new: NewKeyspace = keyspace
        for index in new.groups.indices {
            new.groups[index].name =
                GroupName("\(new.name).\(version).\(index + 1)") ?? new.groups[index].name
            new.groups[index].epoch = DirectoryTable.epoch(after: version)
        }
        return new
    }
}
