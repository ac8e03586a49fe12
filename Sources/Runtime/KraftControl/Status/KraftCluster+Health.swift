import KraftDirectory

/// This node's findings, as health, reports and metrics need them. No other node is asked.
extension KraftCluster {
    /// Whether the groups can do their work, as far as this node knows. Asks no other node.
    public func health() async -> ClusterHealth { await health(showsKeys: true) }

    /// - Parameter showsKeys: Whether the caller may read all keys.
    package func health(showsKeys: Bool) async -> ClusterHealth {
        await health(of: kraft.status(), showsKeys: showsKeys)
    }

    private func health(of status: NodeStatus, showsKeys: Bool = true) async -> ClusterHealth {
        var health = ClusterHealth(
            status, shortages: kraft.agent.shortages, at: kraft.agent.now,
            unixMilliseconds: kraft.configuration.unixMilliseconds(),
            security: kraft.security, table: kraft.agent.table)
        for table in kraft.keyspaces.tables {
            for group in table.setAside where kraft.opened(group) != nil {
                health.add(
                    .setAside,
                    "group \(group) is set aside, because other groups of \(table.name) have its keys "
                        + "too: copy the records that you need from it, and remove it",
                    on: [kraft.node], of: group.string)
            }
        }
        let waiting = kraft.agent.state.withLock {
            $0.placed.overdue(missingIn: $0.nodeAgent.table, at: kraft.agent.now)
        }
        for (name, awaited) in waiting.prefix(ClusterHealth.reasonLimit) {
            health.add(
                .keyspaceWaiting, PlacedNames.reason(for: name, toAwait: awaited),
                on: (awaited + [kraft.node]).sorted())
        }
        if waiting.count > ClusterHealth.reasonLimit {
            health.add(.keyspaceWaiting, "\(waiting.count) keyspaces wait for nodes to open them")
        }
        for loss in await kraft.lostGroups() {
            health.add(.noQuorum, "this node \(loss.text). \(loss.remedy)")
        }
        for (group, reason) in await migrationFailures().prefix(ClusterHealth.reasonLimit) {
            health.add(.migrationFailed, "group \(group): \(reason)", on: [kraft.node], of: group)
        }
        var counts: [String: Int] = [:]
        for alert in kraft.control.alerts.all
        where counts[alert.code, default: 0] < ClusterHealth.reasonLimit {
            counts[alert.code, default: 0] += 1
            health.add(
                .init(rawValue: alert.code),
                "group \(alert.group) has \(alert.text(showsKeys: showsKeys))",
                on: [kraft.node])
        }
        return health
    }

    /// The findings that this node's report passes on. They need no status of each group.
    func findingsToPassOn() async -> [NodeCondition.Finding] {
        var status: NodeStatus = await kraft.status(withGroups: false)
        status.clockLead = await kraft.adapters?.run { $0.clockLead }?.compactMap(\.self)
            .max { $0.milliseconds < $1.milliseconds }
        return await health(of: status).findings.filter(\.code.isPassedOn).map { finding in
            var finding: Explanation.Finding = finding
            // These texts don't say whose port or certificate it is.
            if [.openPort, .certificateExpiring].contains(finding.code) {
                finding.text = "on this node, \(finding.text)"
            }
            return NodeCondition.Finding(finding, of: kraft.node)
        }
    }

    /// How many findings of each code this node has, and the status of the worst.
    ///
    /// They are the findings of its health, and those that only an explanation has. The latter come from this
    /// node's own report, so that a scrape waits for no other node.
    package func findingCounts(beside status: NodeStatus) async
        -> (counts: [Explanation.Code: Int], status: Explanation.Status)
    {
        let health: ClusterHealth = await health(of: status)
        let onlyExplained: [Explanation.Code] = [
            .commitHeld, .noDirectory, .restoredVolumes, .clock,
        ]
        let own: NodeCondition? = try? await bulletin(.notable).condition
        let explained: [Explanation.Finding] =
            own.map { diagnosis(from: [$0], expected: [], listed: []).ofCluster.findings } ?? []
        var counts: [Explanation.Code: Int] = [:]  // ordered: looked up only
        var worst = Explanation.Status(rawValue: health.verdict.rawValue) ?? .critical
        for finding in health.findings + explained.filter({ onlyExplained.contains($0.code) }) {
            counts[finding.code, default: 0] += 1
            worst = max(worst, finding.status)
        }
        counts[.noReport] = kraft.control.missingReports.withLock {
            $0.flatMap { $0.end > Environment.now ? $0.count : nil }
        }
        return (counts, worst)
    }
}
