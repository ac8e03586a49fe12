import KraftEngineTypes
import KraftMachines
import KraftRouting
import RaftCore

/// The node agent: the part of each node that works with the directory.
///
/// The directory is the Raft group that stores the cluster's metadata, and every node keeps a copy
/// of its table of nodes, keyspaces and groups. The agent reports the node's groups to the
/// directory's leader, much as a TiKV store sends heartbeats to PD. The answer has the changes to
/// the table since the node's version, and hints about who leads which group. The agent then does
/// what the table asks of this node. It creates the groups that have this node as a first voter,
/// deletes replicas of removed groups, closes deleted keyspaces, and applies the rate limit for
/// migrations.
///
/// On the directory's leader, the agent reads the directory instead of sending a report. It also
/// runs the scheduler (`DirectoryScheduler`), and returns the scheduler's commands and orders as
/// effects. The scheduler lives for one term, and is dropped when the node no longer leads.
///
/// The agent is a plain value that reads no clock and does no I/O, so real nodes and the simulator
/// run the same logic. A shell, the code that does the I/O, drives it in rounds, one round at a
/// time:
/// 1. Pass it a summary of the node (`Pace.NodeSummary`) if it `needsSummaries`. Then ask `isDue`,
///    and call `look` if a round is due. Do so again after `pause`, which is at most a `tick`, or as
///    soon as `lastCreationStep` changes.
/// 2. Execute the effects in order, and finish each effect before the next. Pass the results of
///    `report` and `readDirectory` to `take`, which returns more effects. Ignore the failures of
///    other effects: a later round tries again.
/// 3. At any time, pass the reports of other nodes to `answer`.
///
/// Each round starts from a fresh observation, and no effect is queued for later. A lost message or
/// a restart therefore costs only time. While the directory has no leader, the node keeps its last
/// table and goes on serving. Only plans and placement wait.
package struct NodeAgent: Sendable {
    /// This node's copy of the table, which may be stale. Empty if the cluster has no directory.
    package private(set) var table = DirectoryTable()
    /// The leader's state. Nil unless this node led the directory in its last round.
    package private(set) var office: Office?
    /// The under-replicated groups that this node leads, sorted by name.
    package private(set) var shortages: [Shortage] = []
    /// The directory's voters, as its leader last told them.
    package private(set) var directoryVoters: [NodeID] = []
    private var rates = ReplicaRates()
    private var peers = PeerHistory()
    /// The groups that awaited their founders in the first table that this process has seen.
    private var earlierFoundings: [GroupName] = []
    /// The round in flight. `look` sets it, and the `take` of its result clears it.
    private var round: (seen: Observation, update: NodeUpdate, start: Instant)?
    private var pace = Pace()
    /// Whether the directory's leader has asked for more frequent reports.
    private var hasUrgentWork = false
    /// The last changes couldn't be applied to `table`, so the next report asks for all of it.
    private var needsWholeTable = false
    /// The rate limit that was last applied; nil before the first.
    var migrationBytesPerSecond: UInt64?

    /// The state of the directory's leader during one term. Each term starts with an empty
    /// scheduler.
    package struct Office: Sendable {
        package var term: Term
        package var directory: Directory
        package var scheduler: DirectoryScheduler
        /// When each node last reported, or was last asked for its table.
        var contacts: [NodeID: Instant] = [:]  // ordered: looked up only

        package func step(of plan: Plan) -> PlanStep { scheduler.step(of: plan, in: directory) }

        package var imbalance: (leaders: Double, replicas: Double) {
            Placement.imbalance(
                of: ClusterView(directory, scheduler.reports), policy: directory.table.policy)
        }
    }

    /// What the shell must do for the agent.
    package enum Effect: Hashable, Sendable {
        /// Send this to the directory's leader, and call `take(answer:)`.
        case report([UInt8])
        /// Read the directory linearizably, and call `take(_:at:)`.
        case readDirectory
        case propose(DirectoryCommand)
        /// Remove a node from the cluster. Propose the command only once that is durable.
        case expel(NodeID, then: DirectoryCommand)
        /// Readmit a member that has lost its data.
        case readmit(NodeReport.UnknownPeer)
        /// Send each order to a node that has its groups, where an `OrderRun` executes it. Up to
        /// `ordersAtOnce` orders may run at the same time.
        case order([Action.Order])
        /// Create a group on this node, with these first voters.
        case found(GroupName, keyspace: GroupName, voters: [NodeID])
        /// Remove this node's replica of a group that no longer exists.
        ///
        /// - `isReplaced`: see `Engine.mayRemove`.
        case delete(GroupName, GroupID, isReplaced: Bool)
        /// Close a keyspace that was deleted. If the table still lists the name, the name has been
        /// reused for another keyspace.
        case close(keyspace: GroupName)
        case limitMigrations(bytesPerSecond: UInt64)
        /// The table has changed, so routers may be out of date.
        case learn(DirectoryTable)
        /// Pass on these hints about which nodes lead which groups.
        case leaders(LeaderHints)
        /// Ask these nodes whether the directory was rebuilt, and pass such a table to `take(newer:at:)`.
        case findRebuiltTable([NodeID])
        /// Log the reason for one of the scheduler's actions.
        case log(String)
    }

    package static let tick = Nanoseconds.milliseconds(250)
    package static let ordersAtOnce = 64

    package init() {}

    /// Whether it is time for a round. The interval drops to a quarter while the table is known to
    /// be stale or plans are making progress, since each step of a plan takes a few reports.
    ///
    /// - Parameter replicaVersion: The table's version in this node's replica of the directory; nil
    ///   if the node has no such replica.
    package func isDue(at now: Instant, replicaVersion: Epoch?) -> Bool {
        let isUrgent =
            hasUrgentWork || needsWholeTable || replicaVersion ?? Epoch(0) > table.version
        return pace.isDue(at: now, isUrgent: isUrgent, mayRest: replicaVersion != nil)
    }

    /// How long to wait before asking `isDue` again.
    ///
    /// - Parameter roundTime: How long the last round took. A node with many groups rests at least
    ///   as long, up to a tick.
    package func pause(after roundTime: Nanoseconds, at now: Instant) -> Nanoseconds {
        min(NodeAgent.tick, max(roundTime, pace.creationPause(at: now) ?? NodeAgent.tick))
    }

    /// When this node last saw that the creation of a keyspace has begun or advanced.
    package var lastCreationStep: Instant? { pace.lastCreationStep }

    /// Records that this node's program has opened a keyspace, which may have to be created.
    package mutating func opened(keyspace name: GroupName, at now: Instant) {
        if !table.isReady(keyspace: name) { pace.lastCreationStep = now }
    }

    package var needsSummaries: Bool { pace.needsSummaries }

    /// Records a cheap summary of the node between two rounds.
    package mutating func take(_ summary: Pace.NodeSummary, at now: Instant) {
        pace.take(summary)
        // Otherwise a node's silence would count from the last round.
        for node in summary.living {
            office?.scheduler.hear(node, at: now)
            peers.hear(node, at: now)
        }
    }

    /// The candidates among the groups that this node leads.
    package func splitCandidates(in seen: Observation) -> [SplitCandidate] {
        seen.groups.compactMap { group in
            guard let size = seen.sizes[group.name], size.keyCount > 1,
                let record = table.group(group.name), let part = group.owned ?? record.part
            else { return nil }
            let policy: PlacementPolicy = table.policy(of: record.keyspace)
            let isTooLarge: Bool = size.byteCount > policy.splitSizeBytes
            let isBusy: Bool = mayBeBusy(group, policy)
            guard policy.isDividing, isTooLarge || isBusy else { return nil }
            return SplitCandidate(name: group.name, part: part, isTooLarge: isTooLarge)
        }
    }

    /// Whether a group would be split for its load if all its replicas served as many reads as this one.
    private func mayBeBusy(_ group: GroupStatus, _ policy: PlacementPolicy) -> Bool {
        let reads: Double = (rates.reads[group.name] ?? 0) * Double(group.members.count)
        return (rates.writes[group.name] ?? 0) + reads > Double(policy.leastSplitLoad)
    }

    /// The replicas whose keys should be sampled, with their requests per second.
    package func busyReplicas(among groups: [GroupStatus]) -> [(name: GroupName, rate: Double)] {
        groups.compactMap { group in
            let rate: Double = rates.requests(to: group.name)
            guard rate > 0, let keyspace = table.group(group.name)?.keyspace,
                mayBeBusy(group, table.policy(of: keyspace))
            else { return nil }
            return (group.name, rate)
        }
    }

    /// Whether the directory has listed a group for its founders while this process runs. No replica of it
    /// can then be among the data that this node has lost.
    package func isListedSinceStart(_ group: GroupName) -> Bool {
        !earlierFoundings.containsAscending(group)
    }

    /// Begins a round. Returns `readDirectory` on the directory's leader, and `report` elsewhere.
    package mutating func look(_ seen: Observation, at now: Instant) -> [Effect] {
        pace.beginRound(groupCount: seen.groups.count, at: now)
        var history: NodeHistory = peers.observe(seen.peers, at: now)
        history.generation = table.generation
        history.loads = rates.observe(seen.counts, of: seen.groups.map(\.name).sorted(), at: now)
        shortages = seen.shortages(table, after: shortages, at: now)
        var update: NodeUpdate = seen.update(rates.writes, table)
        let leads: Bool = seen.ledDirectory.map { !table.supersedes($0.incarnation) } ?? false
        if leads || seen.format >= .withNodeHistories { update.node.history = history }
        round = (seen, update, now)
        guard !leads else { return [.readDirectory] }
        office = nil
        var writer = ByteWriter()
        writer.write(needsWholeTable ? 0 : table.version.rawValue)
        update.encode(into: &writer)
        return [.report(writer.bytes)]
    }

    /// Finishes a round with the answer to this node's report. Pass nil if no answer came.
    package mutating func take(answer: [UInt8]?) -> [Effect] {
        guard let (seen, _, start) = round else { return [] }
        (round, hasUrgentWork) = (nil, false)
        var effects: [Effect] = []
        var isCurrent = false
        answer?.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let changes = try? DirectoryChanges(from: &reader) else { return }
            // The whole table of a later generation counts even if its version is lower.
            var next = DirectoryTable()
            if changes.from > Epoch(0) || changes.to > table.version || !next.take(changes)
                || next.generation <= table.generation
            {
                next = table
            }
            needsWholeTable = !next.take(changes)
            (effects, isCurrent) = (adopt(next, at: start), !needsWholeTable)
            // Earlier releases send neither leader hints nor the urgency flag.
            if let leaders = try? LeaderHints(from: &reader) { effects.append(.leaders(leaders)) }
            hasUrgentWork = (try? reader.read(UInt8.self)) == 1
            peers.learn((try? reader.readAbsences()) ?? [], at: start)
            directoryVoters = (try? reader.readNodes()) ?? directoryVoters
        }
        return effects + localEffects(seen, isCurrent: isCurrent)
    }

    /// Finishes a round on the directory's leader, and runs the scheduler. Pass nil if the read of
    /// the directory has failed.
    package mutating func take(_ directory: Directory?, at now: Instant) -> [Effect] {
        guard let (seen, update, _) = round, let own = seen.ledDirectory else { return [] }
        round = nil
        guard let directory, !directory.table.awaitsRebuilding(incarnation: own.incarnation) else {
            return localEffects(seen, isCurrent: false)
        }
        if office?.term != own.term
            || table.generation != directory.table.generation
        {
            office = nil
        }
        var effects = adopt(directory.table, at: now)
        var scheduler: DirectoryScheduler = office?.scheduler ?? DirectoryScheduler(now: now)
        var contacts: [NodeID: Instant] = office?.contacts ?? [:]  // ordered: looked up only
        var unheard: [NodeID] = []
        // Drop the second reference, or a mutation would copy the scheduler's storage.
        office = nil
        scheduler.use(seen.format)
        scheduler.isHurried = pace.creationPause(at: now) != nil
        scheduler.take(update.node, update.groups, at: now)
        for peer in seen.peers where peer.isAlive && !peer.hasLeft {
            scheduler.hear(peer.node, at: now)
            // A node that is alive but doesn't report may report to another directory.
            let isOverdue: Bool? = contacts[peer.node].map {
                now - $0 >= DirectoryScheduler.timeLimit
            }
            if isOverdue == true { unheard.append(peer.node) }
            if isOverdue != false { contacts[peer.node] = now }
        }
        var decided = DirectoryScheduler.Actions()
        decided.commands = DirectoryEntries.missing(
            in: directory, seen.members(scheduler.reports), scheduler.reports, seen.router,
            copies: seen.foundingCopies)
        // The scheduler runs only once the directory lists all nodes and the initial groups.
        if decided.commands.isEmpty {
            decided = scheduler.next(directory, at: now, keepsPins: seen.format >= .withKeptPins)
        }
        office = Office(
            term: own.term, directory: directory, scheduler: scheduler, contacts: contacts)
        directoryVoters = own.voters.sorted()
        peers.learn(scheduler.absences, at: now)
        (hasUrgentWork, needsWholeTable) = (scheduler.hasUrgentWork, false)
        effects += [.leaders(scheduler.leaders)] + decided.reasons.map(Effect.log)
        effects += localEffects(seen, isCurrent: true)
        for command in decided.commands where command.format <= seen.format {
            if case .end(let id, .done) = command, case .leave(let node)? = directory.plan(id)?.goal
            {
                effects.append(.expel(node, then: command))
            } else {
                effects.append(.propose(command))
            }
        }
        effects += decided.readmissions.map(Effect.readmit)
        if !decided.orders.isEmpty { effects.append(.order(decided.orders)) }
        if !unheard.isEmpty, seen.format >= .withNodeHistories {
            effects.append(.findRebuiltTable(unheard))
        }
        return effects
    }

    /// Switches to a table unless this node's is as recent. If it is that of a rebuilt directory, the next
    /// round deletes this node's replica of the lost one.
    package mutating func take(newer other: DirectoryTable, at now: Instant) -> [Effect] {
        guard (other.generation, other.version) > (table.generation, table.version) else {
            return []
        }
        office = nil
        return adopt(other, at: now)
    }

    /// Records another node's report. Returns the table's changes that the node lacks, the leader
    /// hints, and whether the node should report more often.
    ///
    /// - Throws: `badRequest` if the bytes aren't a report, `notFound` if this node doesn't lead
    ///   the directory.
    package mutating func answer(report: [UInt8], at now: Instant) throws(KraftError) -> [UInt8] {
        let decoded = report.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try? (
                version: Epoch(reader.read(UInt64.self)), update: NodeUpdate(from: &reader)
            )
        }
        guard let (version, update) = decoded else {
            throw KraftError(.badRequest, "body: not a node's report")
        }
        let generation: UInt64 = update.node.history.generation
        guard generation <= table.generation else {
            throw KraftError(.notFound, "the directory was rebuilt", group: .directory)
        }
        office?.contacts[update.node.id] = now
        if let known = office?.scheduler.reports.node(update.node.id)?.profile?.serves.count,
            known < update.node.profile?.serves.count ?? 0
        {
            pace.lastCreationStep = now
        }
        office?.scheduler.take(update.node, update.groups, at: now)
        guard let office else {
            throw KraftError(.notFound, "this node doesn't lead the directory", group: .directory)
        }
        if office.directory.table.node(update.node.id) != nil {
            pace.take(reportOf: update.node.id, groupCount: update.groups.count)
        }
        var writer = ByteWriter()
        table.changes(since: generation < table.generation ? Epoch(0) : version).encode(
            into: &writer)
        office.scheduler.leaders.encode(into: &writer)
        writer.write(flag: office.scheduler.hasUrgentWork)
        writer.write(absences: office.scheduler.absences)
        writer.write(directoryVoters)
        return writer.bytes
    }

    /// Tells the scheduler to leave a group's replicas where they are for a while.
    package mutating func spare(_ group: GroupName, at now: Instant) {
        office?.scheduler.spare(group, at: now)
    }

    /// Switches to another version of the table, and closes the keyspaces that are gone from it.
    private mutating func adopt(_ next: DirectoryTable, at now: Instant) -> [Effect] {
        guard (next.generation, next.version) != (table.generation, table.version) else {
            return []
        }
        let gone = table.keyspaces.filter { next.keyspace($0.name)?.firstEpoch != $0.firstEpoch }
        if next.groups.count(where: \.isUnfounded) != table.groups.count(where: \.isUnfounded) {
            pace.lastCreationStep = now
        }
        if table.version == Epoch(0) {
            earlierFoundings = next.groups.filter { !$0.founders.isEmpty }.map(\.name)
        }
        table = next
        return gone.map { .close(keyspace: $0.name) } + [.learn(next)]
    }
}

extension NodeAgent.Observation {
    /// This node's replica of the directory, if it leads.
    fileprivate var ledDirectory: GroupStatus? {
        groups.first { $0.name == .directory && $0.role == .leader }
    }
}
