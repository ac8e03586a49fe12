import KraftEngineTypes
import KraftRouting
import RaftCore

/// Brings this node's replicas in line with the directory's table.
///
/// A node may miss the order that created or removed a group, for example while it is down. So each round
/// compares the replicas with the table. Deleting a replica can't be undone, and takes two decisions:
/// whether its group is gone, and whether another group may still be waiting for it.
extension NodeAgent {
    /// Whether a group has taken over keys that the table still assigns to a group at an older
    /// epoch. That happens if a program moves keys into a group while the directory removes that
    /// group as empty. The group then has the only copy of these keys, and must not be deleted.
    private func hasNewestKeys(_ group: GroupStatus) -> Bool {
        let parts: [KeyPart] = [group.owned, group.handsOver?.part].compactMap(\.self)
        guard parts.contains(where: { !$0.isEmpty }) else { return false }
        let keyspace = group.name.keyspaceInName ?? .defaultKeyspace
        return table.claims(of: keyspace).contains { claim in
            claim.epoch < group.epoch
                && parts.contains {
                    claim.part.placement == $0.placement && !claim.part.isDisjoint(with: $0)
                }
        }
    }

    /// A keyspace is sealed by the nodes that have opened it and hold the first of its groups with
    /// keys. No seal can succeed without one of them, and the other nodes needn't repeat the work.
    private func seals() -> [Effect] {
        table.deletions.compactMap { deletion in
            guard deletion.stage == .sealing, table.isCurrent(deletion),
                local.inventory.served.contains(deletion.keyspace),
                let first = table.index.groups(of: deletion.keyspace).first(where: {
                    table.group($0)?.part?.isEmpty == false
                }), local.inventory.held.contains(first)
            else { return nil }
            return .seal(deletion, below: table.epochLimit(of: deletion))
        }
    }

    /// The local work that the table calls for: deleting replicas, founding and sealing groups, and
    /// setting the rate limit for migrations.
    ///
    /// - Parameter isCurrent: The table was fetched after the observation, so it lists the keyspace
    ///   of every observed group unless that keyspace was deleted.
    mutating func localEffects(_ seen: Observation, isCurrent: Bool) -> [Effect] {
        guard table.version > Epoch(0) else { return [] }
        let served: NameSet = local.inventory.served
        // The replicas whose groups may be gone. Each round judges them again.
        let doubted: [GroupStatus] = seen.groups.filter {
            $0.name == .directory || table.isRemoved($0.id)
                || table.isLeftover($0.name, at: $0.epoch)
        }
        local.watch(doubted.map(\.name))
        let givers: [GroupStatus] = seen.groups.filter { $0.handsOver != nil }
        // The first decision: the group is replaced, removed, or left over from a deleted keyspace.
        let gone = doubted.filter { group in
            if group.name == .directory { return table.supersedes(group.incarnation) }
            if table.isRemoved(group.id) { return !hasNewestKeys(group) }
            // A group outside any keyspace may have a name that looks like that of a keyspace's
            // group.
            if served.contains(group.name) { return false }
            // A witness or a replica without a state doesn't know its epoch. It may belong to a later keyspace
            // that has reused the name.
            let knowsEpoch = group.appliedIndex > .zero && group.role != .witness
            let isNameInUse =
                group.name.keyspaceInName.map {
                    table.keyspace($0) != nil || table.mayHaveMissedCreation(of: $0)
                } ?? false
            return isCurrent && (knowsEpoch || !isNameInUse)
        }
        // The second decision. The engine keeps a replica whose split or hand-over is unfinished, unless
        // `isReplaced` promises that nobody waits for it. That is so if its keyspace is deleted, if it is
        // an orphan that can never learn the outcome, or if another group has its name.
        var effects = gone.map { group in
            let isDeleted = table.hasDeleted(group.name.keyspaceInName, at: group.epoch)
            // A replica that was down during a merge can't learn the outcome from its peers,
            // because they are gone. Deleting it is safe, since the table removes a group only
            // after its keys have arrived. The exception is a replica whose answer a live group
            // needs to finish handing over keys.
            let isAwaited = givers.contains {
                $0.handsOver?.to == group.id && !table.isRemoved($0.id)
            }
            // A learner or a witness never campaigns, so it doesn't notice that its leader is gone.
            // A leader doesn't notice that its followers are gone, and could never end its hand-over.
            let isAlone =
                group.leader.isNone || group.role == .learner || group.role == .witness
                || group.role == .leader && group.handsOver != nil
            let isOrphan = table.isRemoved(group.id) && isAlone && !isAwaited
            return Effect.delete(
                group.name, group.id,
                isReplaced: isDeleted || isOrphan || table.group(group.name) != nil)
        }
        let missing: [GroupRecord] = (foundings + seen.removed).compactMap(table.group).filter {
            $0.founders.contains(seen.node) && !local.inventory.held.contains($0.name)
        }
        foundings = NameSet(missing.map(\.name))
        for group in foundings.compactMap(table.group) {
            guard let keyspace = group.keyspace, served.contains(keyspace) else { continue }
            effects.append(.found(group.name, keyspace: keyspace, voters: group.founders))
        }
        effects += seals()
        let rate = max(
            table.policy.inForce.migrationBytesPerSecond,
            PlacementPolicy.leastMigrationBytesPerSecond)
        if rate != migrationBytesPerSecond {
            effects.append(.limitMigrations(bytesPerSecond: rate))
        }
        migrationBytesPerSecond = rate
        return effects
    }
}
