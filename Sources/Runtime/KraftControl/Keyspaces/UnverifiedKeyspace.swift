import Synchronization

/// Guards a keyspace that has groups on this node but no description. The description may be damaged,
/// the folder may be older than descriptions, or leaders may have sent the groups before the first opening.
/// The program's arguments may differ from those that the keyspace was created with. So no group is
/// created, and none records its first keys, until the groups have confirmed the arguments.
final class UnverifiedKeyspace: Sendable {
    /// Opens a group with these first voters.
    typealias Open = @Sendable (any ClusterHost, GroupName, [NodeID]) async -> KraftError?

    private let table: KeyspaceTable
    private let voters: [NodeID]
    private let open: Open
    private let hasPassed: Atomic<Bool> = Atomic(false)

    init(_ table: KeyspaceTable, voters: [NodeID], open: @escaping Open) {
        (self.table, self.voters, self.open) = (table, voters, open)
    }

    var isVerified: Bool { hasPassed.load(ordering: .acquiring) }

    /// Verifies the keyspace if its groups here aren't those that the arguments name. That completes a
    /// creation which a crash has interrupted, and sets duplicate groups aside.
    ///
    /// - Throws: `conflict` if the groups contradict the arguments.
    func verifyIfDifferent(_ held: [GroupName], on kraft: any ClusterHost) async throws(KraftError)
    {
        let isIncomplete: Bool = await !missingGroups(on: kraft).isEmpty
        // The groups that splits make have a second dot.
        let hasExtra: Bool = held.contains {
            $0.string.count { $0 == "." } == 1 && table.firstPart(of: $0) == nil
        }
        guard isIncomplete || hasExtra else { return }
        do throws(KraftError) {
            try await verify(on: kraft, until: Environment.now + kraft.extended(.seconds(2)))
        } catch {
            guard error.code != .conflict else { throw error }
            guard isIncomplete else { return }
            kraft.logger.warning(
                "some of the keyspace's first groups aren't created here",
                metadata: ["keyspace": "\(table.name)", "reason": "\(error.message)"])
        }
    }

    /// Compares the arguments with what the groups here have recorded. If they fit, creates the
    /// missing groups and stores the description.
    ///
    /// - Throws: `conflict` if the groups contradict the arguments; `unavailable` if they can't tell
    ///   in time.
    func verify(on kraft: any ClusterHost, until deadline: ContinuousClock.Instant)
        async throws(KraftError)
    {
        guard !isVerified, await !kraft.cluster.hasDirectory() else { return }
        let held: [GroupStatus] = await kraft.groups(near: table).filter { table.contains($0.name) }
        let absent: [GroupName] = try await compare(held, on: kraft, until: deadline)
        let isFounder: Bool = held.contains { $0.id == Engine.firstID(of: $0.name, voters: voters) }
        if isFounder {
            let missing: [GroupName] = await missingGroups(on: kraft).filter(Set(absent).contains)
            for case let error? in await missing.mapAtOnce({
                await self.open(kraft, $0, self.voters)
            }) { throw error }
        }
        // Splits may have replaced a first group that never existed, which must not be created.
        let isWhole: Bool = await missingGroups(on: kraft).isEmpty
        await kraft.describe(table, voters: isFounder && isWhole ? voters : [])
        hasPassed.store(true, ordering: .releasing)
    }

    /// Verifies the keyspace as soon as its groups can tell, so that a later outage of one group
    /// doesn't hold up the first use of another.
    func verifyInBackground(on kraft: any ClusterHost) {
        Environment.spawn { [self] in
            await Backoff(from: .seconds(1), upTo: .seconds(10)).poll {
                guard kraft.adapters != nil, !table.isClosed else { return true }
                do throws(KraftError) {
                    try await verify(on: kraft, until: kraft.cluster.deadline(nil))
                } catch { return error.code != .unavailable }
                return true
            }
        }
    }

    /// Throws unless the groups agree with the table. Returns the groups with keys that aren't here.
    private func compare(
        _ held: [GroupStatus], on kraft: any ClusterHost, until deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [GroupName] {
        let names: Set<GroupName> = Set(held.map(\.name))
        let known: Set<GroupName> = Set(
            held.compactMap(\.claim).filter { !table.isExtra($0) }.map(\.group))
        // A replica shows its keys only when it has caught up, which `keyCount` waits for.
        let unknown: [GroupName] = names.union(table.firstGroups).subtracting(known).sorted()
        let answers: [Bool] = await unknown.mapAtOnce { group in
            do throws(KraftError) {
                _ =
                    try await kraft.cluster.attempt(
                        .keyCount(group.string), .holder(group), deadline) as Int?
                return true
            } catch { return false }
        }
        let claims: [Claim] = await kraft.claimsOfAllNodes(in: table)
        if let silent = zip(unknown, answers).first(where: { !$1 })?.0,
            claims.contains(where: table.isExtra)
        {
            throw KraftError(.unavailable, "\(silent) doesn't answer", group: silent)
        }
        try await table.setDuplicatesAside(among: claims, on: kraft, until: deadline)
        try table.learn(claims)
        let owners: [GroupName] = table.claims.map(\.group)
        // A keyspace that was never used may lack groups, because a crash has interrupted its creation.
        let isAllHeard: Bool = await kraft.peers().allSatisfy { $0.isAlive || $0.hasLeft }
        let isUnused: Bool = claims.isEmpty && isAllHeard
        let needed: Set<GroupName> = isUnused ? names : names.union(owners)
        let silent: GroupName? = zip(unknown, answers).first { !$1 && needed.contains($0) }?.0
        guard silent == nil, table.agreesWithFirstRouter else {
            throw KraftError(
                .unavailable,
                "the borders of \(table.name) aren't confirmed, because "
                    + (silent.map { "\($0) doesn't answer" } ?? "they don't fit its groups")
                    + ". Give those that it was created with, and add groups with cluster.split",
                group: silent)
        }
        return owners.filter { !names.contains($0) }
    }

    private func missingGroups(on kraft: any ClusterHost) async -> [GroupName] {
        let adapter: Int? = kraft.keyspaces.host(named: table.name)?.adapterIndex
        guard voters.contains(kraft.node), let adapter else { return [] }
        return await kraft.adapters?.all[adapter].inspect { [table, voters] engine in
            table.firstGroups.filter { engine.hasNeverHeld($0, voters: voters) }
        } ?? []
    }
}
