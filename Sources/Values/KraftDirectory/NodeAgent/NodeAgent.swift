import KraftEngineTypes
import KraftMachines
import KraftRouting
import RaftCore

/// The node agent: the part of each node that works with the directory.
///
/// The directory is the Raft group that stores the cluster's metadata, and every node keeps a copy
/// of its table of nodes, keyspaces and groups. The agent reports changes of its groups to the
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
/// 1. Ask `isDue`. If a round is due, observe the node's changes and `nextScope`, and call `look`. Do so
///    again after `pause`, which is at most a `tick`, or sooner if `pause` shrinks meanwhile.
/// 2. Execute the effects in order, and finish each effect but `order` before one of another kind. Pass the results of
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
    package var shortages: [Shortage] { Array(local.shortages) }
    /// The directory's voters, as its leader last told them.
    package private(set) var directoryVoters: [NodeID] = []
    /// Until when neither `table` nor this node has a keyspace whose deletion has ended, once the last round's effects are executed.
    package private(set) var leaseEnd: Instant = .zero
    /// Whether the last round has left a part of the table, or of its deletions, to the next one.
    package var isCatchingUp: Bool { isFetching || awaitsDeletions }
    private var isFetching: Bool = false
    /// The table has removed replicas of this node that only the next round will observe, and delete.
    private var awaitsDeletions: Bool = false
    /// When `table` last showed that a group has been listed for its founders, or founded.
    private var lastFounding: Instant?
    var local: LocalGroups
    /// Contains the groups that this node has yet to create.
    var foundings = NameSet()
    private let patrol: Patrol
    private let retention: Retention
    private var peers = PeerHistory()
    /// The groups that awaited their founders in the first table that this process has seen.
    private var earlierFoundings: [GroupName] = []
    /// The round in flight. `look` sets it, and the `take` of its result clears it.
    private var round: (seen: Observation, head: NodeReport, start: Instant)?
    private var pace = Pace()
    /// Whether the directory's leader has asked for more frequent reports.
    private var hasUrgentWork = false
    /// The last changes couldn't be applied to `table`, so the next report asks for all of it.
    private var needsWholeTable = false
    /// The rate limit that was last applied; nil before the first.
    var migrationBytesPerSecond: UInt64?

    /// What the shell must do for the agent.
    package enum Effect: Hashable, Sendable {
        /// Send this to the directory's leader, and call `take(answer:)`.
        case report([UInt8])
        /// Read the directory linearizably, and call `take(_:at:)`.
        case readDirectory
        case propose(DirectoryCommand)
        /// Propose a step of a keyspace's deletion. Those that follow each other may run at the same time.
        case advance(DeletionCommand)
        /// Propose that the table forget its past up to this horizon.
        case forget(TableHorizon)
        /// Seal the keyspace's groups below this epoch, and then propose `DeletionCommand.noteSeal`. The
        /// round needn't wait for that.
        case seal(Deletion, below: Epoch)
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
        /// Close a keyspace that was deleted, or is about to be removed. The table may list another
        /// keyspace of that name.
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
    package static let ordersAtOnce = 256
    /// An order that hasn't been sent by then is dropped, because the scheduler gives it again.
    package static let orderLifetime: Nanoseconds = DirectoryScheduler.retry
    /// For this long after a report, a node opens keyspaces by the table in the answer. In turn, the
    /// deletion of a keyspace ends only when each node has reported a later table, or has long been silent.
    package static let tableLease: Nanoseconds = .seconds(2)

    package init(patrol: Patrol = Patrol(), retention: Retention = Retention()) {
        self.patrol = patrol
        self.retention = retention
        local = LocalGroups(patrol: patrol)
    }

    /// Whether it is time for a round. The interval drops to a quarter while the table is known to
    /// be stale or plans are making progress, since each step of a plan takes a few reports.
    ///
    /// - Parameter replicaVersion: The table's version in this node's replica of the directory; nil
    ///   if the node has no such replica.
    package func isDue(at now: Instant, replicaVersion: Epoch?) -> Bool {
        let isUrgent =
            hasUrgentWork || needsWholeTable || replicaVersion ?? Epoch(0) > table.version
        return pace.isDue(at: now, isUrgent: isUrgent)
    }

    /// How long to wait before asking `isDue` again.
    ///
    /// - Parameter roundTime: How long the last round took. A node with many groups rests at least
    ///   as long, up to a tick.
    package func pause(after roundTime: Nanoseconds, at now: Instant) -> Nanoseconds {
        min(NodeAgent.tick, max(roundTime, pace.shortPause(at: now) ?? NodeAgent.tick))
    }

    /// Records that this node's program has opened a keyspace, which may have to be created.
    package mutating func opened(keyspace name: GroupName, at now: Instant) {
        if !table.isReady(keyspace: name) { pace.lastCreationStep = now }
    }

    /// Whether a keyspace that isn't ready may only be waiting for its turn: groups have been founded since
    /// `start`, and its own are listed, or others were founded a moment ago.
    package func isFounding(_ keyspace: GroupName, since start: Instant, at now: Instant) -> Bool {
        guard let lastFounding, lastFounding > start else { return false }
        return table.keyspace(keyspace) != nil || now - lastFounding < NodeAgent.tableLease
    }

    /// Records that work has begun here, which the next rounds should report or carry on soon.
    package mutating func noteStep(at now: Instant) { pace.lastStep = now }

    /// Whether the last answer has left a part of the node's report, or of the table, for the next round.
    package var hasMoreToReport: Bool { local.sender.hasMore }

    package mutating func nextScope(at now: Instant) -> Scope { local.nextScope(at: now) }

    /// The candidates among the groups that this node leads.
    package func splitCandidates(in seen: Observation) -> [SplitCandidate] {
        seen.groups.compactMap { group in
            // A partition that is too large is named even if it is a single record.
            guard let size = seen.sizes[group.name],
                size.keyCount > (seen.partitionKeys[group.name] == nil ? 1 : 0),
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
        let reads: Double = local.rates.reads(of: group.name) * Double(group.members.count)
        return local.rates.writes(to: group.name) + reads > Double(policy.leastSplitLoad)
    }

    /// The replicas whose keys should be sampled, with their requests per second.
    package func busyReplicas(among groups: [GroupStatus]) -> [(name: GroupName, rate: Double)] {
        groups.compactMap { group in
            let rate: Double =
                local.rates.writes(to: group.name) + local.rates.reads(of: group.name)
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
        if local.record(seen, table, at: now) { pace.lastStep = now }
        local.watch(splitCandidates(in: seen).map(\.name))
        (isFetching, awaitsDeletions) = (false, false)
        pace.beginRound(activeCount: local.rates.loads.count, at: now)
        var history: NodeHistory = peers.observe(seen.peers, at: now)
        history.generation = table.generation
        history.loads = local.rates.loads
        var head: NodeReport = seen.head
        head.history = history
        let leads: Bool = seen.ledDirectory.map { !table.supersedes($0.incarnation) } ?? false
        round = (seen, head, now)
        guard !leads else { return [.readDirectory] }
        office = nil
        var writer = ByteWriter()
        writer.write(needsWholeTable ? 0 : table.version.rawValue)
        local.sender.report(head).encode(into: &writer)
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
            guard let receipt = try? ReportReceipt(from: &reader) else { return }
            let fetched = local.sender.acknowledge(receipt)
            if hasMoreToReport { pace.lastStep = start }
            if let changes = fetched?.changes.withUnsafeBytes({ DirectoryChanges(entry: $0) }) {
                effects = apply(changes, at: start)
                isCurrent = !needsWholeTable && fetched?.isCurrent == true
            }
            renewLease(from: isCurrent ? start : nil)
            if let leaders = try? LeaderHints(from: &reader) { effects.append(.leaders(leaders)) }
            hasUrgentWork = (try? reader.read(UInt8.self)) == 1
            peers.learn((try? reader.readAbsences()) ?? [], at: start)
            directoryVoters = (try? reader.readNodes()) ?? directoryVoters
        }
        return effects + localEffects(seen, isCurrent: isCurrent)
    }

    /// - Parameter start: When the round began; nil if its answer hasn't brought the current table.
    private mutating func renewLease(from start: Instant?) {
        isFetching = !needsWholeTable && start == nil
        if let start, !awaitsDeletions { leaseEnd = start + NodeAgent.tableLease }
    }

    private mutating func apply(_ changes: DirectoryChanges, at now: Instant) -> [Effect] {
        // The whole table of a later generation counts even if its version is lower.
        var next = DirectoryTable()
        if changes.from > Epoch(0) || changes.to > table.version || !next.take(changes)
            || next.generation <= table.generation
        {
            next = table
        }
        needsWholeTable = !next.take(changes)
        return adopt(next, at: now)
    }

    /// Finishes a round on the directory's leader, and runs the scheduler. Pass nil if the read of
    /// the directory has failed.
    package mutating func take(_ directory: Directory?, at now: Instant) -> [Effect] {
        guard let (seen, head, start) = round, let own = seen.ledDirectory else { return [] }
        round = nil
        guard let directory, !directory.table.awaitsRebuilding(incarnation: own.incarnation) else {
            // A leader whose followers have deleted their replicas for a rebuilt directory doesn't resign.
            let living: [NodeID] = seen.peers.filter { $0.isAlive && !$0.hasLeft }.map(\.node)
            return localEffects(seen, isCurrent: false)
                + (directory == nil ? [.findRebuiltTable(living)] : [])
        }
        if office?.term != own.term
            || table.generation != directory.table.generation
        {
            office = nil
        }
        // The keyspaces that are gone from the next version aren't closed yet.
        let closedVersion: Epoch = table.version
        var effects = adopt(directory.table, at: now)
        // With a second reference, a mutation would copy the scheduler's storage.
        var office: Office =
            self.office.take()
            ?? Office(directory, term: own.term, patrol: patrol, retention: retention, at: now)
        office.directory = directory
        repeat {
            let (receipt, hints) = office.answer(
                local.sender.report(head), since: table.version, at: now)
            _ = local.sender.acknowledge(receipt)
            effects.append(.leaders(hints))
        } while local.sender.hasMore
        let unheard: [NodeID] = office.hear(seen.peers, at: now)
        let decided: DirectoryScheduler.Actions = office.decide(
            seen, ownVersion: closedVersion, isHurried: pace.shortPause(at: now) != nil, at: now)
        self.office = office
        directoryVoters = own.voters.sorted()
        peers.learn(office.scheduler.absences, at: now)
        (hasUrgentWork, needsWholeTable) = (office.scheduler.hasUrgentWork, false)
        renewLease(from: start)
        effects += decided.reasons.map(Effect.log)
        effects += localEffects(seen, isCurrent: true)
        for command in decided.commands {
            if case .end(let id, .done) = command, case .leave(let node)? = directory.plan(id)?.goal
            {
                effects.append(.expel(node, then: command))
            } else {
                effects.append(.propose(command))
            }
        }
        effects += decided.deletions.map(Effect.advance)
        if let horizon = decided.horizon { effects.append(.forget(horizon)) }
        effects += decided.readmissions.map(Effect.readmit)
        let repeated: [Action.Order] = self.office?.scheduler.takeRepeatedOrders(at: now) ?? []
        let orders: [Action.Order] = decided.orders + repeated
        if !orders.isEmpty { effects.append(.order(orders)) }
        if !unheard.isEmpty { effects.append(.findRebuiltTable(unheard)) }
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
        let (version, changes): (UInt64?, ChangeReport?) = report.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            let version: UInt64? = try? reader.read(UInt64.self)
            return (version, try? ChangeReport(from: &reader))
        }
        guard let version, let changes else {
            throw KraftError(.badRequest, "body: not a node's report")
        }
        let generation: UInt64 = changes.head.history.generation
        guard generation <= table.generation else {
            throw KraftError(.notFound, "the directory was rebuilt", group: .directory)
        }
        guard var office = self.office.take() else {
            throw KraftError(.notFound, "this node doesn't lead the directory", group: .directory)
        }
        defer { self.office = office }
        let (openingCount, stepCount) = (office.openingCount, office.scheduler.stepCount)
        let known = Epoch(generation < table.generation ? 0 : version)
        var writer = ByteWriter()
        let (receipt, hints) = office.answer(changes, since: known, at: now)
        receipt.encode(into: &writer)
        hints.encode(into: &writer)
        if office.openingCount != openingCount { pace.lastCreationStep = now }
        if office.scheduler.stepCount != stepCount { pace.lastStep = now }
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
        let changed = next.differences(from: table)
        let gone = changed.keyspaces.compactMap(table.keyspace).filter {
            next.keyspace($0.name)?.firstEpoch != $0.firstEpoch
        }
        // Once no seal is awaited, the groups have nothing more to do.
        let closing: [GroupName] = next.deletions.keys(differingFrom: table.deletions).filter {
            next.deletion(of: $0).map { $0.stage != .sealing && next.isCurrent($0) } ?? false
        }
        for name in changed.groups {
            let (old, new) = (table.group(name), next.group(name))
            if new?.founders.isEmpty == false { foundings.put(name) }
            guard (old?.isUnfounded == true) != (new?.isUnfounded == true) else { continue }
            pace.lastCreationStep = now
            if new != nil { lastFounding = now }
        }
        local.watch(changed.groups)
        for name in changed.keyspaces { local.watch(next.index.groups(of: name)) }
        // A deleted keyspace may have had groups that were never listed.
        let removed: [GroupName] = changed.groups.filter { next.group($0) == nil }
        let deleted = NameSet(
            removed.compactMap(\.keyspaceInName).filter {
                next.keyspace($0) == nil || next.keyspace($0) != table.keyspace($0)
            })
        let doomed: [GroupName] =
            removed.filter(local.inventory.held.contains)
            + deleted.flatMap(local.inventory.held.records(namedAfter:))
        local.watch(doomed)
        if !doomed.isEmpty { (awaitsDeletions, leaseEnd) = (true, .zero) }
        if next.policy != table.policy { local.watchAll() }
        if table.version > Epoch(0) { pace.lastStep = now }
        if table.version == Epoch(0) {
            earlierFoundings = next.groups.filter { !$0.founders.isEmpty }.map(\.name)
        }
        table = next
        return NameSet(gone.map(\.name) + closing).map { .close(keyspace: $0) } + [.learn(next)]
    }
}

extension NodeAgent.Observation {
    /// This node's replica of the directory, if it leads.
    fileprivate var ledDirectory: GroupStatus? {
        groups.first { $0.name == .directory && $0.role == .leader }
    }
}
