import KraftEngine
import KraftMachines
import KraftRouting
import RaftCore

/// What one node does about the directory. It tells the directory's leader about its groups, and gets the
/// changes of the table in return. On the leader, it also says what the steward wants done.
///
/// A shell drives it in rounds, one at a time:
/// 1. Every `tick`, give it a glance if it `needsGlances`, and ask `isDue`. If so, call `look`.
/// 2. Carry out the effects in order, each to its end. `report` and `readDirectory` have results for `take`,
///    which returns more effects. Ignore other failures: a later round tries again.
/// 3. At any time, pass the reports of other nodes to `answer`.
///
/// Nothing else depends on the directory: while it has no leader, only plans and placement wait.
package struct Conductor: Sendable {
    /// As far as this node knows. Empty if the cluster has no directory.
    package private(set) var table = DirectoryTable()
    /// Only on the directory's leader.
    package private(set) var office: Office?
    /// The groups led here that have too few replicas, by name.
    package private(set) var shortages: [Shortage] = []
    private var rates = CommandRates()
    /// The round under way, until its result has come.
    private var round: (seen: Observation, news: NodeNews)?
    private var pace = Pace()
    /// Whether somebody may be waiting for this node's reports, as the directory's leader has said.
    private var isInHaste = false
    /// The last changes didn't fit the table here.
    private var needsWholeTable = false
    /// Nil until the policy's limit was applied.
    private var migrationBytesPerSecond: UInt64?

    /// What the directory's leader knows. A new leader begins with nothing.
    package struct Office: Sendable {
        package var term: Term
        package var directory: Directory
        package var steward: Steward

        package func step(of plan: Plan) -> PlanStep { steward.step(of: plan, in: directory) }

        package var imbalance: (leaders: Double, replicas: Double) {
            Placement.imbalance(
                of: ClusterView(directory, steward.reports), policy: directory.table.policy)
        }
    }

    package enum Effect: Hashable, Sendable {
        /// Send this to the directory's leader, and call `take(answer:)`.
        case report([UInt8])
        /// Read the directory linearizably, and call `take(_:at:)`.
        case readDirectory
        case propose(DirectoryCommand)
        /// Remove a node from the cluster. Propose the command only once that is durable.
        case expel(NodeID, then: DirectoryCommand)
        /// Let a member in again that has lost its data.
        case readmit(NodeReport.Stranger)
        /// Send each to a node that has its groups, where an `OrderRun` carries it out. Up to
        /// `ordersAtOnce` may run at the same time.
        case order([Action.Order])
        /// Create a group on this node, with these first voters.
        case found(GroupName, keyspace: GroupName, voters: [NodeID])
        /// Remove this node's replica of a group that no longer exists.
        ///
        /// - `isReplaced`: see `Engine.mayRemove`.
        case delete(GroupName, GroupID, isReplaced: Bool)
        /// The keyspace was deleted. If the table lists the name, that is another keyspace.
        case close(keyspace: GroupName)
        case limitMigrations(bytesPerSecond: UInt64)
        /// The table has changed, so routers may be out of date.
        case learn(DirectoryTable)
        case leaders(LeaderHints)
        /// Why the cluster is rearranged.
        case log(String)
    }

    package static let tick = Nanoseconds.milliseconds(250)
    package static let ordersAtOnce = 64

    package init() {}

    /// Whether it is time for a round. A quarter of the usual pause is enough while there is news or
    /// plans get on, since each of their steps takes a few reports.
    ///
    /// - `replicaVersion`: of the table in this node's replica of the directory, if it has one.
    package func isDue(at now: Instant, replicaVersion: Epoch?) -> Bool {
        let isUrgent = isInHaste || needsWholeTable || replicaVersion ?? Epoch(0) > table.version
        return pace.isDue(at: now, isUrgent: isUrgent, mayRest: replicaVersion != nil)
    }

    package var needsGlances: Bool { pace.needsGlances }

    package mutating func take(_ glance: Pace.Glance, at now: Instant) {
        pace.take(glance)
        // Otherwise a node's silence would count from the last round.
        for node in glance.living { office?.steward.hear(node, at: now) }
    }

    /// Begins a round.
    package mutating func look(_ seen: Observation, at now: Instant) -> [Effect] {
        pace.beginRound(groupCount: seen.groups.count, at: now)
        rates.look(seen.commandsApplied, at: now)
        shortages = seen.shortages(table, after: shortages, at: now)
        let news = seen.news(rates, table)
        round = (seen, news)
        guard seen.ledTerm == nil else { return [.readDirectory] }
        office = nil
        var writer = ByteWriter()
        writer.write(needsWholeTable ? 0 : table.version.rawValue)
        news.encode(into: &writer)
        return [.report(writer.bytes)]
    }

    /// Takes the answer to this node's report; nil if there was none.
    package mutating func take(answer: [UInt8]?) -> [Effect] {
        guard let seen = round?.seen else { return [] }
        (round, isInHaste) = (nil, false)
        var effects: [Effect] = []
        var isCurrent = false
        answer?.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let changes = try? DirectoryChanges(from: &reader) else { return }
            var next = table
            needsWholeTable = !next.take(changes)
            (effects, isCurrent) = (adopt(next), !needsWholeTable)
            // Earlier versions don't tell who leads, or whether there is haste.
            if let leaders = try? LeaderHints(from: &reader) { effects.append(.leaders(leaders)) }
            isInHaste = (try? reader.read(UInt8.self)) == 1
        }
        return effects + chores(seen, isCurrent: isCurrent)
    }

    /// Takes the directory that its leader has read; nil if that has failed.
    package mutating func take(_ directory: Directory?, at now: Instant) -> [Effect] {
        guard let (seen, news) = round, let term = seen.ledTerm else { return [] }
        round = nil
        guard let directory else { return chores(seen, isCurrent: false) }
        var effects = adopt(directory.table)
        var steward = (office?.term == term ? office?.steward : nil) ?? Steward(now: now)
        // Otherwise each change would copy what the steward knows.
        office = nil
        steward.take(news.node, news.groups, at: now)
        for peer in seen.peers where peer.isAlive && !peer.hasLeft {
            steward.hear(peer.node, at: now)
        }
        var errands = Steward.Errands()
        errands.commands = DirectoryEntries.missing(
            in: directory, seen.members(steward.reports), steward.reports, seen.router)
        // What the steward decides depends on these.
        if errands.commands.isEmpty {
            errands = steward.next(directory, at: now, keepsPins: seen.format >= .withKeptPins)
        }
        office = Office(term: term, directory: directory, steward: steward)
        (isInHaste, needsWholeTable) = (steward.isInHaste, false)
        effects += [.leaders(steward.leaders)] + errands.reasons.map(Effect.log)
        effects += chores(seen, isCurrent: true)
        for command in errands.commands where command.format <= seen.format {
            if case .end(let id, .done) = command, case .leave(let node)? = directory.plan(id)?.goal
            {
                effects.append(.expel(node, then: command))
            } else {
                effects.append(.propose(command))
            }
        }
        effects += errands.readmissions.map(Effect.readmit)
        return errands.orders.isEmpty ? effects : effects + [.order(errands.orders)]
    }

    /// Takes another node's report. Answers with the changes of the table that it doesn't have yet.
    ///
    /// Throws `badRequest` for other bytes, `notFound` if this node doesn't lead the directory.
    package mutating func answer(report: [UInt8], at now: Instant) throws(KraftError) -> [UInt8] {
        let told = report.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try? (version: Epoch(reader.read(UInt64.self)), news: NodeNews(from: &reader))
        }
        guard let (version, news) = told else {
            throw KraftError(.badRequest, "body: not a node's report")
        }
        office?.steward.take(news.node, news.groups, at: now)
        guard let office else {
            throw KraftError(.notFound, "this node doesn't lead the directory", group: .directory)
        }
        if office.directory.table.node(news.node.id) != nil {
            pace.take(reportOf: news.node.id, groupCount: news.groups.count)
        }
        var writer = ByteWriter()
        office.directory.table.changes(since: version).encode(into: &writer)
        office.steward.leaders.encode(into: &writer)
        writer.write(flag: office.steward.isInHaste)
        return writer.bytes
    }

    /// Placement leaves a group's replicas where they are for a while.
    package mutating func spare(_ group: GroupName, at now: Instant) {
        office?.steward.spare(group, at: now)
    }

    private mutating func adopt(_ next: DirectoryTable) -> [Effect] {
        guard next.version != table.version else { return [] }
        let gone = table.keyspaces.filter { next.keyspace($0.name)?.firstEpoch != $0.firstEpoch }
        table = next
        return gone.map { .close(keyspace: $0.name) } + [.learn(next)]
    }

    /// Whether a group has taken keys over from one that the table lists. A program's own move can bring that about
    /// while the directory removes the group as empty. Then nobody else has these keys.
    private func hasNewestKeys(_ group: GroupStatus) -> Bool {
        guard let owned = group.owned, !owned.isEmpty else { return false }
        let keyspace = group.name.keyspaceInName ?? DirectoryEntries.keyspace
        return table.claims(of: keyspace).contains {
            $0.epoch < group.epoch && $0.part.placement == owned.placement
                && !$0.part.isDisjoint(with: owned)
        }
    }

    /// What the table asks of this node.
    ///
    /// - `isCurrent`: the table was fetched after the observation, so it lists the keyspace of each new group.
    private mutating func chores(_ seen: Observation, isCurrent: Bool) -> [Effect] {
        guard table.version > Epoch(0) else { return [] }
        let gone = seen.groups.filter { group in
            if table.isRemoved(group.id) { return !hasNewestKeys(group) }
            // A single group may have any name.
            if seen.serves.contains(group.name) { return false }
            // A replica without a state doesn't know its epoch. It may belong to the keyspace that has the name now.
            let knowsEpoch = group.appliedIndex > .zero
            let isNameInUse = group.name.keyspaceInName.flatMap(table.keyspace) != nil
            return isCurrent && (knowsEpoch || !isNameInUse)
                && table.isLeftover(group.name, at: group.epoch)
        }
        var effects = gone.map { group in
            let isDeleted = table.hasDeleted(group.name.keyspaceInName, at: group.epoch)
            // A replica that was away during a merge can't learn from the others how that has ended, because they are
            // gone. The table has removed the group only after its keys had arrived.
            // But a living group that gives keys to it needs its answer.
            let isAwaited = seen.groups.contains {
                $0.handsOver?.to == group.id && !table.isRemoved($0.id)
            }
            let isOrphan = table.isRemoved(group.id) && group.leader.isNone && !isAwaited
            return Effect.delete(
                group.name, group.id,
                isReplaced: isDeleted || isOrphan || table.group(group.name) != nil)
        }
        for group in table.groups where group.founders.contains(seen.node) {
            guard let keyspace = group.keyspace, seen.serves.contains(keyspace),
                !seen.groups.contains(where: { $0.name == group.name })
            else { continue }
            effects.append(.found(group.name, keyspace: keyspace, voters: group.founders))
        }
        let rate = max(
            table.policy.migrationBytesPerSecond, PlacementPolicy.leastMigrationBytesPerSecond)
        if rate != migrationBytesPerSecond {
            effects.append(.limitMigrations(bytesPerSecond: rate))
        }
        migrationBytesPerSecond = rate
        return effects
    }
}

extension Conductor.Observation {
    /// The term in which this node leads the directory; nil if it doesn't.
    fileprivate var ledTerm: Term? {
        groups.first { $0.name == .directory && $0.role == .leader }?.term
    }
}
