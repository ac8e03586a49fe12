import KraftDirectory

/// Answers a `ClusterCall` that is addressed to the directory, with this node's replica of it. The
/// directory is the Raft group that places replicas, like PD in TiKV. It stores long changes as
/// plans, each with a goal, and its leader drives them to that goal.
///
/// Most calls read the directory, check the request and propose a command or a plan. A call throws
/// `misdirected` if this node has no replica, or if the call needs what only the directory's leader
/// knows. The caller then forwards the call to another node.
struct DirectoryCalls {
    let cluster: KraftCluster
    let deadline: ContinuousClock.Instant

    private var kraft: any ClusterHost { cluster.kraft }

    func answer(_ report: [UInt8]) async throws(KraftError) -> [UInt8] {
        do throws(KraftError) { return try kraft.agent.answer(report) } catch {
            throw error.code == .notFound ? await misdirected(error.message) : error
        }
    }

    // MARK: Nodes

    func setMaintenance(of id: NodeID, _ isOn: Bool) async throws(KraftError) {
        let table = try await read().table
        try await checkListed([id], table)
        guard let node = table.node(id), node.mode != .left else { throw .noMember(id) }
        switch (node.mode, isOn) {
        case (.active, true):
            _ = try await begin(.maintenance(id))
            // If maintenance was switched off a moment ago, the earlier plan is still running, and
            // `begin` has changed nothing. So set the mode explicitly.
            try await propose(.setMode(id, .maintenance))
        case (.maintenance, false): try await propose(.setMode(id, .active))
        case (.active, false), (.maintenance, true): break
        case (.leaving, _), (.left, _):
            throw KraftError(.conflict, "node \(id) is leaving the cluster")
        }
    }

    func drain(_ id: NodeID) async throws(KraftError) -> ClusterPlan.Begun {
        let scheduler: DirectoryScheduler = try await office().scheduler
        let reports: Reports = scheduler.reports
        let directory = try await read()
        try await checkListed([id], directory.table)
        guard let node = directory.table.node(id) else { throw .noMember(id) }
        var plan = PlanID(directory.table.version.rawValue)
        var view = ClusterView(directory, reports)
        // The scheduler takes some seconds to find a node silent.
        let dead: [NodeID] = await kraft.peers().filter { !$0.isAlive && !$0.hasIntermediary }.map(
            \.node)
        for index in view.nodes.indices {
            view.nodes[index].isNew = scheduler.isNew(view.nodes[index].id)
            if dead.contains(view.nodes[index].id) { view.nodes[index].silence = .zero }
        }
        let departure: ClusterView.Departure = view.departure(of: id)
        if node.mode == .active || node.mode == .maintenance {
            if !departure.fewer.isEmpty {
                // A member that isn't listed yet may be able to take the replicas.
                let living: [NodeID] = await kraft.peers().filter(\.isAlive).map(\.node)
                try await checkListed(
                    living.filter { directory.table.node($0) == nil }, directory.table)
            }
            switch view.rejection(to: departure, of: id, directory.table, reports) {
            case .unknownMembers(let group): throw .unlisted("the members of \(group)")
            case .onlyCopy(let group, let reason): throw KraftError(.conflict, reason, group: group)
            case nil: break
            }
            plan = PlanID(try await propose(.begin(.leave(id))).rawValue)
        } else if let last = directory.plans.filter({ $0.goal == .leave(id) }).last {
            plan = last.id
        }
        return .init(
            id: .init(.directory(plan)),
            warnings: departure.fewer.filter { !$0.isInternal }.map(\.string))
    }

    // MARK: Keys

    /// Begins a plan that moves keys from the group `giver` to the group `receiver`.
    ///
    /// - `part`: nil for all keys.
    func give(
        _ part: KeyPart?, _ giver: GroupName, _ receiver: GroupName
    ) async throws(KraftError) -> ClusterPlan.Begun {
        let table: DirectoryTable
        do throws(KraftError) {
            table = try await directory(listing: [giver, receiver]).table
        } catch {
            // If the giver was removed, the caller is probably repeating a merge that has finished.
            guard error.code == .notFound, error.group == giver,
                try await read().table.wasRemoved(giver)
            else { throw error }
            throw KeyMove.ownsNone(giver)
        }
        guard let owned = table.group(giver)?.part, table.group(receiver)?.part != nil else {
            throw KraftError(
                .conflict, "only groups of a keyspace give and take keys", group: giver)
        }
        guard let part else { return try await begin(.merge(giver, into: receiver)) }
        _ = try KeyMove.share(of: part, in: owned, giver)
        return try await begin(.move(part, from: giver, to: receiver))
    }

    func create(
        _ name: GroupName, in keyspace: GroupName, _ part: KeyPart?, _ replicas: [NodeID]
    ) async throws(KraftError) -> ClusterPlan.Begun {
        let directory = try await read()
        try kraft.checkUnreserved(name, besides: keyspace)
        try await checkListed(replicas, directory.table)
        if directory.table.group(name) == nil, !directory.table.wasRemoved(name),
            await cluster.exists(name, deadline)
        {
            throw KraftError(.conflict, "there is a group \(name) already", group: name)
                .with(reason: .groupExists)
        }
        let goal = try KraftError.unlessRefused { () throws(Refusal) in
            try directory.creation(of: name, in: keyspace, part: part, replicas: replicas)
        }
        return try await begin(goal)
    }

    /// Begins a plan that deletes a group. In the mode `trial`, only checks the deletion and
    /// returns nil.
    func delete(
        _ name: GroupName, _ mode: ClusterCall.Deletion
    ) async throws(KraftError) -> ClusterPlan.Begun? {
        let directory = try await directory(listing: [name])
        var count: Int? = 0
        if let group = directory.table.group(name), group.isPlacedByProgram {
            guard mode != .trial else { return nil }
            if mode == .emptied {
                try await propose(.removeGroup(name, group.id))
                return .init(id: .init(.removal(name, group.id)))
            }
        } else if mode == .ifEmpty {
            count = try await cluster.attempt(.keyCount(name.string), .holder(name), deadline)
        }
        guard let count else {
            throw KraftError(
                .conflict, "the group can't tell whether it holds data: merge it instead",
                group: name)
        }
        let goal = try KraftError.unlessRefused { () throws(Refusal) in
            try directory.deletion(of: name, keyCount: count)
        }
        guard mode == .trial else { return try await begin(goal) }
        var copy = directory
        if case .refused(let refusal) = copy.apply(.begin(goal)) { throw KraftError(refusal) }
        return nil
    }

    func setHome(of name: GroupName, to datacenter: String) async throws(KraftError) {
        _ = try await directory(listing: [name])
        try await propose(.setHome(name, datacenter))
    }

    /// Returns the directory if it lists all these groups. Throws `unavailable`, which the caller
    /// retries, for a group that may exist but isn't listed yet. That happens for a moment after a
    /// split, and after the cluster was founded.
    private func directory(listing groups: [GroupName]) async throws(KraftError) -> Directory {
        let directory = try await read()
        guard let missing = groups.first(where: { directory.table.group($0) == nil }) else {
            return directory
        }
        let failure = await cluster.search(for: missing, deadline)
        guard failure?.code != .notFound else {
            throw KraftError(.notFound, "there is no group \(missing)", group: missing)
        }
        try await checkListed([], directory.table)
        guard
            (try? await cluster.attempt(.isPlaced(missing.string), .holder(missing), deadline)
                as Bool) != false
        else {
            // Nodes delete their replicas a moment after the group was removed.
            guard !directory.table.wasRemoved(missing) else {
                throw KraftError(.notFound, "there is no group \(missing)", group: missing)
            }
            throw KraftError(
                .conflict,
                "\(missing) isn't placed: it has no keys of a keyspace, and wasn't given to cluster.place",
                group: missing)
        }
        throw .unlisted("group \(missing)")
    }

    // MARK: Replicas

    func cancelCopies(_ group: GroupName) async throws(KraftError) -> ClusterPlan.ID? {
        let plan = try await read().plans.first { $0.isRunning && $0.goal.replicatedGroup == group }
        guard let plan else { return nil }
        try await cancel(plan.id)
        return .init(.directory(plan.id))
    }

    func migrations() async throws(KraftError) -> [KraftCluster.Migration] {
        let office = try await office()
        let plans = office.directory.plans.filter(\.isRunning)
        return office.scheduler.reports.groups.compactMap { .init($0, plans, office) }
    }

    func cancelMigration(_ name: GroupName) async throws(KraftError) -> ClusterPlan.ID {
        let office = try await office()
        let (directory, reports) = (office.directory, office.scheduler.reports)
        guard let report = reports.group(name),
            let migration = KraftCluster.Migration(
                report, directory.plans.filter(\.isRunning), office), migration.plan == nil
        else { throw KraftError(.notFound, "no such migration") }
        if let need = directory.needForMigration(of: report, reports) {
            throw KraftError(.conflict, "the migration must go on: \(need)", group: name)
        }
        let change: ClusterPlan.ID? = try await cluster.attempt(
            .currentChange(name.string), .holder(name), deadline)
        guard let change else { throw KraftError(.notFound, "the migration has ended") }
        // Exempt the group before cancelling, or the scheduler would begin the same migration again
        // at once.
        kraft.agent.spare(name)
        try await cluster.plan(change).cancel(timeout: deadline.timeLeft)
        return change
    }

    // MARK: Plans

    /// Throws if the directory would refuse a plan with this goal. Changes nothing.
    func check(_ goal: Goal) async throws(KraftError) {
        var directory = try await read()
        if let old = directory.plan(replacedBy: goal) { _ = directory.apply(.end(old, .cancelled)) }
        guard !directory.plans.contains(where: { $0.isRunning && $0.goal == goal }),
            case .refused(let refusal) = directory.apply(.begin(goal))
        else { return }
        if case .deleteKeyspace(let name) = goal, try await isWaiting(keyspace: name) { return }
        throw KraftError(refusal)
    }

    /// Begins a plan, or returns the running plan that has the same goal. Cancels any plan that
    /// this goal replaces.
    func begin(_ goal: Goal) async throws(KraftError) -> ClusterPlan.Begun {
        var isRepeated = false
        while true {
            do throws(KraftError) {
                return .init(
                    id: .init(.directory(PlanID(try await propose(.begin(goal)).rawValue))))
            } catch {
                guard error.code == .conflict || error.code == .notFound else { throw error }
                let directory = try await read()
                if error.code == .notFound {
                    try await checkListed(goal.nodes, directory.table)
                    throw error
                }
                if let running = directory.plans.first(where: { $0.isRunning && $0.goal == goal }) {
                    return .init(id: .init(.directory(running.id)))
                }
                if let old = directory.plan(replacedBy: goal) {
                    try await propose(.end(old, .cancelled))
                    continue
                }
                // The conflicting plan may have ended since, so try once more.
                guard !isRepeated else { throw error }
                isRepeated = true
            }
        }
    }

    /// Begins a keyspace's creation if it can go ahead. Returns the nodes that it waits for.
    func admit(_ goal: Goal, missingAt version: Epoch) async throws(KraftError) -> [NodeID] {
        guard case .createKeyspace(let keyspace) = goal else {
            throw KraftError(.badRequest, "not the creation of a keyspace")
        }
        let office: NodeAgent.Office = try await office()
        // A request that was held up on its way must not undo a deletion. Its sender asks again if it still wants to.
        guard office.directory.table.lastRemoval(in: keyspace.name) <= version else { return [] }
        switch office.directory.admission(of: keyspace, office.scheduler.reports) {
        case .awaiting(let nodes): return nodes
        case .later: break
        case .begin:
            try await propose(.begin(goal))
            kraft.agent.hurry()
        }
        return []
    }

    /// Only the directory's leader knows how far its plans are, so other nodes list none.
    func plans() async -> [ClusterPlan.Status] {
        guard var office = kraft.agent.office else { return [] }
        // The leader's cached copy of the directory may lack the newest plans.
        if let directory = try? await read() { office.directory = directory }
        return office.directory.recentPlans.map { .init($0, office.step(of: $0)) }
    }

    /// The plans in this node's replica, which needs no quorum but may be behind.
    func recordedPlans() async throws(KraftError) -> [ClusterPlan.Status] {
        guard let directory = await kraft.localDirectory(),
            let own = try? await kraft.status(of: GroupName.directory.string)
        else { throw await misdirected("this node can't read a replica of the directory") }
        let plans = directory.recentPlans
        // After a restart, a replica may need a leader to learn which of its entries are committed.
        guard !plans.isEmpty || !own.leader.isNone || own.appliedIndex >= own.lastIndex else {
            throw await misdirected("this node's replica of the directory is behind")
        }
        return plans.map { plan in
            let status =
                plan.isRunning
                ? ClusterPlan.Status(unled: plan)
                : .init(plan, directory.nextAction(for: plan, Reports()))
            return kraft.ownPlans.times.stamped(status)
        }
    }

    func status(of id: PlanID) async throws(KraftError) -> ClusterPlan.Status? {
        let scheduler = try await office().scheduler
        let directory = try await read()
        return directory.plan(id).map { .init($0, scheduler.step(of: $0, in: directory)) }
    }

    func cancel(_ id: PlanID) async throws(KraftError) {
        let directory: Directory = try await read()
        // A group keeps the number of replicas that it has. A leader that was just elected doesn't
        // know that number until the group is reported.
        if let group = directory.plan(id)?.goal.replicatedGroup {
            let end = min(
                deadline - deadline.timeLeft / 2, Environment.now + kraft.extended(.seconds(3)))
            await KraftCluster.backoff.poll(until: end) {
                kraft.agent.office.map { $0.scheduler.reports.group(group) != nil } ?? true
            }
        }
        let scheduler: DirectoryScheduler = try await office().scheduler
        if case .deleteKeyspace? = directory.plan(id)?.goal {
            throw KraftError(.notImplemented, "the deletion of a keyspace can't be cancelled")
        }
        for command in scheduler.cancellation(of: id, in: directory) { try await propose(command) }
        guard try await read().plan(id)?.outcome == .cancelled else {
            throw KraftError(.conflict, "plan \(id) has ended already")
        }
    }

    // MARK: The directory

    /// Throws `unavailable`, which the caller retries, if the directory doesn't yet list the
    /// cluster's first groups, or one of `nodes` that has just joined.
    private func checkListed(_ nodes: [NodeID], _ table: DirectoryTable) async throws(KraftError) {
        let store = GroupName.defaultKeyspace
        guard table.groupCount > 0,
            table.keyspace(store) != nil || kraft.keyspaces.table(named: store.string) == nil
        else { throw .unlisted("the groups") }
        let unlisted = nodes.filter { (table.node($0)?.mode ?? .left) == .left }
        guard !unlisted.isEmpty else { return }
        let status = await kraft.status(withGroups: false)
        let members = status.peers.filter { !$0.hasLeft }.map(\.node)
        for node in unlisted where node == status.node ? !status.hasLeft : members.contains(node) {
            throw .unlisted("node \(node)")
        }
    }

    func read() async throws(KraftError) -> Directory {
        let adapter = try await adapter()
        do throws(KraftError) {
            let found = try await adapter.read(.directory, timeout: timeout) {
                Directory.held(in: $1)
            }
            guard let found else { throw .noSuchGroup(.directory) }
            if found.table.groupCount == 0,
                found.table.awaitsRebuilding(
                    incarnation: try await kraft.status(of: GroupName.directory.string).incarnation)
            {
                throw await misdirected("the directory is being rebuilt")
            }
            return found
        } catch { throw error.code == .notFound ? await misdirected(error.message) : error }
    }

    /// Proposes a command that a program has asked for.
    func propose(requested command: DirectoryCommand) async throws(KraftError) {
        var command: DirectoryCommand = command
        if case .setKeyspace = command {
            command = try await read().table.completing(command)
        }
        try await propose(command)
    }

    /// Returns the version of the directory.
    @discardableResult
    func propose(_ command: DirectoryCommand) async throws(KraftError) -> Epoch {
        try await propose(entry: ByteWriter.bytes(of: command) ?? [])
    }

    @discardableResult
    func propose(entry: [UInt8]) async throws(KraftError) -> Epoch {
        let reply: DirectoryReply
        do throws(KraftError) {
            reply = try await adapter().propose(entry, to: .directory, timeout: timeout)
        } catch { throw error.code == .notFound ? await misdirected(error.message) : error }
        switch reply {
        case .done(let version): return version
        case .refused(let refusal): throw KraftError(refusal)
        }
    }

    /// Proposes the scheduler's commands in their order. A later round finds out which have had no effect.
    func propose(all commands: [DirectoryCommand]) async throws(KraftError) {
        guard let sizeBytes = await kraft.inspect({ $0.commandSizeLimitBytes }) else {
            throw .notRunning()
        }
        let entries: [[UInt8]] = CommandBatch.entries(of: commands, sizeBytes: sizeBytes)
        var failure: KraftError?
        for entry in entries where deadline.timeLeft > .zero {
            do throws(KraftError) { try await propose(entry: entry) } catch { failure = error }
        }
        if let failure { throw failure }
    }

    private var timeout: Duration { max(.milliseconds(1), deadline.timeLeft) }

    private func adapter() async throws(KraftError) -> AdapterControl {
        if kraft.hasDirectoryReplica { return try await kraft.adapter(of: .directory) }
        throw await misdirected("this node has no replica of the directory")
    }

    /// The in-memory state of the directory's leader. Throws `misdirected` on any other node.
    func office() async throws(KraftError) -> NodeAgent.Office {
        if let office = kraft.agent.office { return office }
        throw await misdirected("the directory has no leader that knows the cluster yet")
    }

    private func misdirected(_ reason: String) async -> KraftError {
        await cluster.hasDirectory()
            ? KraftError(.misdirected, reason, group: .directory) : .noDirectory
    }
}

extension Directory {
    /// The running plans, followed by the last plans that have ended.
    fileprivate var recentPlans: [Plan] {
        let all = Array(plans)
        return all.filter(\.isRunning)
            + all.filter { !$0.isRunning }.suffix(ClusterPlan.Status.endedLimit)
    }
}

extension KraftError {
    static var noDirectory: KraftError {
        KraftError(.notImplemented, "this cluster has no directory: its placement is manual")
    }

    static func noMember(_ node: NodeID) -> KraftError {
        KraftError(.notFound, "node_id: node \(node) is not a member")
    }

    /// An error on which `KraftCluster.call` retries until its deadline.
    fileprivate static func unlisted(_ what: String) -> KraftError {
        KraftError(.unavailable, "the directory doesn't list \(what) yet", group: .directory)
    }

    fileprivate static func unlessRefused(
        _ body: () throws(Refusal) -> Goal
    ) throws(KraftError) -> Goal {
        do throws(Refusal) { return try body() } catch { throw KraftError(error) }
    }
}
