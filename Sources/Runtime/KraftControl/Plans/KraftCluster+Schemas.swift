/// Shows the migration of a state machine as a plan. No node stores that plan: its status is computed from
/// what the groups' leaders report.
extension KraftCluster {
    /// The plan that takes a keyspace to the last migration that this program knows.
    /// The plan begins by itself. While a step fails on some group's rows, the plan is `failed`. It goes
    /// on when those rows or the step have been corrected. It is done when each replica on a living node has a
    /// snapshot after the last step.
    ///
    /// - Parameter name: A keyspace, or a group outside keyspaces, that is open on this node.
    /// - Throws: `notFound` if there is no such keyspace or group.
    public func schemaPlan(of name: String) throws(KraftError) -> ClusterPlan {
        let subject: GroupName = try GroupName(checking: name)
        guard let steps = migrationSteps(of: subject) else {
            throw KraftError(
                .notFound, "no keyspace or group \(name) is open on this node")
        }
        return plan(ClusterPlan.ID(.schema(subject, step: steps.count)))
    }

    private func migrationSteps(of subject: GroupName) -> [MigrationStep]? {
        kraft.keyspaces.host(named: subject.string)?.migratingType?.migrationSteps
            ?? kraft.opened(subject).map { $0.box.traits.migrating?.migrationSteps ?? [] }
    }

    /// The plans of the keyspaces that have migrations.
    func schemaPlans() async -> [ClusterPlan.Status] {
        await kraft.keyspaces.hosts.compactMap { GroupName($0.table.name) }
            .compactMap { name in migrationSteps(of: name).map { (name, $0.count) } }
            .filter { $0.1 > 0 }.mapAtOnce { await status(ofSchema: $0.0, step: $0.1) }
            .compactMap(\.self)
    }

    /// Nil if this node's program doesn't know the step.
    func status(ofSchema subject: GroupName, step: Int) async -> ClusterPlan.Status? {
        guard let steps = migrationSteps(of: subject), step <= steps.count else { return nil }
        let status: ClusterPlan.Status = ClusterPlan.Status(
            ClusterPlan.ID(.schema(subject, step: step)), kind: "schema", group: subject,
            step: "migrating")
        guard step > 0 else { return status.ended(.done) }
        let table: KeyspaceTable? = kraft.keyspaces.table(named: subject.string)
        await kraft.learnClaims(of: subject.string)
        let groups: [GroupName] =
            table?.claims.filter { !$0.part.isEmpty }.map(\.group) ?? [subject]
        guard let first = groups.first, let survey = await survey(first) else {
            return status.running(nil, waitsFor: "the keyspace's groups")
        }
        let reports: [String: MigrationReport.Group] = survey.groups
        let behind: [GroupName] = groups.filter {
            reports[$0.string]?.state.hasReached(step) != true
        }
        guard let next = behind.first else {
            return survey.replica(of: groups, behind: steps[step - 1]).map {
                status.running(99, waitsFor: "a snapshot of group \($0.group) on node \($0.node)")
            } ?? status.ended(.done)
        }
        let percent: Int = 100 * (groups.count - behind.count) / groups.count
        for group in behind {
            // A step that the group has yet to try may replace the one that has failed.
            guard let report = reports[group.string], let failure = report.failure,
                report.target ?? .max >= survey.knownCount(of: steps)
            else { continue }
            var failed: ClusterPlan.Status = status.ended(.failed, "group \(group): \(failure)")
            failed.percent = percent
            return failed
        }
        guard let node = survey.nodes(lacking: steps[step - 1]).first else {
            return status.running(percent, waitsFor: "group \(next)")
        }
        return status.running(
            percent,
            waitsFor: "node \(node) to run a program with the step '\(steps[step - 1].name)'")
    }

    private func survey(_ group: GroupName) async -> MigrationSurvey? {
        guard let calls = kraft.adapters?.shared.calls else { return nil }
        return await calls.caller.onLoop(or: nil) { calls.migrator.survey(group, then: $0) }
    }

    /// Why groups can't migrate.
    func migrationFailures() async -> [(group: String, reason: String)] {
        await kraft.adapters?.run { $0.calls.migrator.failures }?.flatMap(\.self) ?? []
    }
}
