import KraftDirectory
import KraftMultiRaft

extension PlanView {
    /// A plan of the directory.
    init(_ plan: Plan, _ progress: PlanStep) {
        (id, kind, group) = ("\(plan.id)", plan.goal.kind.rawValue, plan.goal.subject)
        (step, percent, state) = (progress.phase.rawValue, progress.percent, .running)
        moved = progress.moved
        switch plan.outcome {
        case nil: waitsFor = progress.waitsFor
        case .done: (state, percent) = (.done, 100)
        case .cancelled: (state, percent) = (.cancelled, nil)
        case .failed(let reason): (state, percent, error) = (.failed, nil, reason)
        }
    }
}

/// A replica that moves to another node, for `/v1/cluster/migrations`.
struct MigrationView {
    /// The plan's, or the group's name if placement has ordered the migration.
    var id: String
    var group: GroupName
    var from: NodeID
    var to: NodeID
    var phase: PlanStep.Phase
    var percent: Int?
    /// How much of the group's data has arrived.
    var moved: MovedBytes
    /// On average; nil if that isn't known yet.
    var bytesPerSecond: UInt64?

    /// Nil if the group gets no new replica now.
    init?(_ report: GroupReport, _ plans: [Plan], _ office: DirectoryKeeper.Office) {
        let plan = plans.first { plan in
            if case .migrate(report.name, _, _) = plan.goal { true } else { false }
        }
        group = report.name
        moved = report.arrival
        bytesPerSecond = office.steward.bytesPerSecond(to: report.name)
        if let plan, case .migrate(_, let from, let to) = plan.goal {
            (id, self.from, self.to) = ("\(plan.id)", from, to)
            let step = office.step(of: plan)
            (phase, percent) = (step.phase, step.percent)
            return
        }
        guard report.isChanging || report.isJoint,
            let new = report.members.first(where: { $0.kind == .learner })
        else { return nil }
        (id, to) = (report.name.string, new.node)
        from = report.members.first(where: \.isLeaving)?.node ?? NodeID.none
        switch new.progress {
        case _ where report.isJoint: phase = .committing
        case .unknown: phase = .dualWrite
        case .snapshot(let percent): (phase, self.percent) = (.streaming, percent)
        case .behind(let percent): (phase, self.percent) = (.catchingUp, percent)
        case .current: phase = .committing
        }
    }

    var json: JSON {
        [
            "id": .string(id), "group": .string(group.string), "kind": "replica",
            "from": .node(from), "to": .node(to), "phase": .string(phase.rawValue),
            "percent": percent.map { .integer(Int64($0)) } ?? .null,
            "bytes_moved": .unsigned(moved.count), "bytes_total": .unsigned(moved.total),
            "rate_bytes_s": bytesPerSecond.map { .unsigned($0) } ?? .null,
        ]
    }
}

extension PlacementPolicy {
    /// What people may set. The rest has good defaults.
    var json: JSON {
        [
            "balancing": .bool(isBalancing),
            "replace_after_ms": .unsigned(replaceAfter.rawValue / 1_000_000),
            "replace_in_maintenance_after_ms": .unsigned(
                replaceInMaintenanceAfter.rawValue / 1_000_000),
            "migrations_at_once": .integer(Int64(migrationsAtOnce)),
            "migration_bytes_per_second": .unsigned(migrationBytesPerSecond),
            "dividing": .bool(isDividing),
            "split_size_bytes": .unsigned(splitSizeBytes),
            "split_load_percent": .unsigned(splitLoadPercent),
            "least_split_load": .unsigned(leastSplitLoad),
            "merge_after_ms": .unsigned(mergeAfter.rawValue / 1_000_000),
        ]
    }

    /// Takes over the fields of a request.
    mutating func take(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(
            body,
            known: [
                "balancing", "replace_after_ms", "replace_in_maintenance_after_ms",
                "migrations_at_once", "migration_bytes_per_second", "dividing", "split_size_bytes",
                "split_load_percent", "least_split_load", "merge_after_ms",
            ])
        if let isBalancing = try fields.flag("balancing") { self.isBalancing = isBalancing }
        if let time = try fields.milliseconds("replace_after_ms") { replaceAfter = time }
        if let time = try fields.milliseconds("replace_in_maintenance_after_ms") {
            replaceInMaintenanceAfter = time
        }
        if let count = try fields.count("migrations_at_once") { migrationsAtOnce = count }
        if let rate = try fields.count("migration_bytes_per_second") {
            migrationBytesPerSecond = UInt64(rate)
            guard migrationBytesPerSecond >= PlacementPolicy.leastMigrationBytesPerSecond else {
                throw .badRequest(PlacementPolicy.migrationRateFault)
            }
        }
        if let isDividing = try fields.flag("dividing") { self.isDividing = isDividing }
        if let size = try fields.count("split_size_bytes") { splitSizeBytes = UInt64(size) }
        if let share = try fields.count("split_load_percent") { splitLoadPercent = UInt64(share) }
        if let load = try fields.count("least_split_load") { leastSplitLoad = UInt64(load) }
        if let time = try fields.milliseconds("merge_after_ms") { mergeAfter = time }
        if let fault { throw .badRequest(fault) }
    }
}
