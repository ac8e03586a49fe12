import KraftDirectory

/// Explanations of the cluster's health. These calls ask all live nodes, and need no quorum. A node
/// has about a second to answer, or a few round trips on slow links. A finding says if its report is missing.
extension KraftCluster {
    package static let reportTimeout: Duration = .milliseconds(800)

    /// Whether the whole cluster is healthy, and if not, why.
    public func explain() async throws(KraftError) -> Explanation {
        try await diagnosis(of: .notable).ofCluster
    }

    /// Whether a node is healthy, and if not, why.
    ///
    /// - Throws: `notFound` if there is no such member. `unavailable` for another node, if this
    ///   node has left the cluster or was outvoted at its founding.
    public func explain(node: NodeID) async throws(KraftError) -> Explanation {
        let diagnosis = try await diagnosis(of: .notable)
        guard let explanation = diagnosis.of(node: node) else {
            let state =
                diagnosis.departed.contains(node) ? "has left the cluster" : "is not a member"
            throw diagnosis.refusal ?? KraftError(.notFound, "node \(node) \(state)")
        }
        return explanation
    }

    /// Whether a group is healthy, and if not, why.
    ///
    /// - Throws: `notFound` if no node that answers has the group; `unavailable` as for
    ///   `explain(node:)`.
    public func explain(group: String) async throws(KraftError) -> Explanation {
        let name = try GroupName(checking: group)
        let diagnosis = try await diagnosis(of: .group(group))
        guard let explanation = diagnosis.of(group: group) else {
            let gaps: String = diagnosis.missingReports.map { "; \($0.text)" }.joined()
            throw diagnosis.refusal
                ?? KraftError(.notFound, "no node that answers has this group\(gaps)", group: name)
        }
        return explanation
    }

    /// Explains the group that owns a key.
    ///
    /// - Throws: `notFound` if the keyspace isn't open on this node.
    public func explain(key: String, in keyspace: String) async throws(KraftError) -> Explanation {
        try await explain(key: Array(key.utf8), in: keyspace)
    }

    /// Explains the group that owns a key that is given as bytes.
    public func explain(key: [UInt8], in keyspace: String) async throws(KraftError) -> Explanation {
        await kraft.learnClaims(of: keyspace)
        guard let router = kraft.keyspaces.table(named: keyspace)?.router,
            let index = key.withUnsafeBytes({ router.ownerIndex($0) })
        else {
            throw KraftError(
                .notFound, "keyspace: there is no '\(keyspace.prefix(128))' with this key")
        }
        return try await explain(group: router.owners[index].group.string)
    }

    package func diagnosis(of scope: NodeBulletin.Scope) async throws(KraftError) -> Diagnosis {
        let table: DirectoryTable = kraft.agent.table
        let groups: [GroupRecord] =
            switch scope {
            case .notable: Array(table.groups)
            case .group(let name): GroupName(name).flatMap(table.group).map { [$0] } ?? []
            case .node, .all: []
            }
        // A report takes time for each group.
        let timeout: Duration = KraftCluster.reportTimeout + .microseconds(20) * groups.count
        var conditions = try await bulletins(scope, timeout: timeout).map(\.condition)
        conditions[0].findings = await findingsToPassOn()
        var listed: [(name: GroupName, copies: Int)] = groups.map { ($0.name, $0.copies) }
        // A node that has restarted since the directory was lost has no table.
        if scope == .notable, listed.isEmpty, await hasDirectory() { listed = [(.directory, 1)] }
        let found: Diagnosis = diagnosis(
            from: conditions, expected: conditions[0].peers.map(\.node), listed: listed)
        kraft.control.missingReports.withLock {
            $0 = (found.missingReports.count, Environment.now + .seconds(60))
        }
        return found
    }

    func diagnosis(
        from conditions: [NodeCondition], expected: [NodeID],
        listed: [(name: GroupName, copies: Int)]
    ) -> Diagnosis {
        Diagnosis(
            conditions, expected: expected, listed: listed,
            alerts: kraft.control.alerts.all,
            directoryVoters: kraft.agent.state.withLock { $0.nodeAgent.directoryVoters },
            table: kraft.agent.table, unixMilliseconds: kraft.configuration.unixMilliseconds())
    }

    /// The nodes that keep a group's data, according to one of them. Empty if that node doesn't answer.
    package func holders(of group: GroupName, accordingTo node: NodeID) async -> [NodeID] {
        let deadline = Environment.now + kraft.extended(KraftCluster.reportTimeout)
        let answer: NodeBulletin? = try? await attempt(
            .bulletin(.group(group.string)), .node(node), deadline)
        return answer?.condition.groups.first?.members.filter(\.holdsData).map(\.node) ?? []
    }

    /// Collects the reports of the live nodes. This node's report comes first, and covers all its
    /// groups, in case their leaders don't answer.
    package func bulletins(_ scope: NodeBulletin.Scope, timeout: Duration = reportTimeout)
        async throws(KraftError) -> [NodeBulletin]
    {
        try await kraft.waitUntilStarted()
        let deadline = Environment.now + kraft.extended(timeout)
        let others = await kraft.livingPeers().mapAtOnce { node in
            let answer = try? await attempt(.bulletin(scope), .node(node), deadline) as NodeBulletin
            return answer.map { (bulletin: $0, arrival: Environment.now) }
        }
        // Add the time that each answer has waited here, which is long if another node hangs.
        let end = Environment.now
        return [try await bulletin(scope == .notable ? .all : scope)]
            + others.compactMap { $0 }.map { answer in
                var bulletin = answer.bulletin
                bulletin.condition.age(
                    byMilliseconds: UInt64((end - answer.arrival) / .milliseconds(1)))
                return bulletin
            }
    }

    /// The answer to a node that asks for this node's bulletin.
    func requestedBulletin(_ scope: NodeBulletin.Scope) async throws(KraftError) -> NodeBulletin {
        var answer: NodeBulletin = try await bulletin(scope)
        if scope == .notable { answer.condition.findings = await findingsToPassOn() }
        return answer
    }

    /// This node's own bulletin, merged from all its event loops.
    func bulletin(_ scope: NodeBulletin.Scope) async throws(KraftError) -> NodeBulletin {
        let joins: Bool = kraft.configuration.joins
        guard let parts = await kraft.adapters?.run({ $0.bulletin(scope, joins: joins) }),
            var whole = parts.first
        else { throw .notRunning() }
        for part in parts.dropFirst() {
            whole.condition.groups += part.condition.groups
            whole.condition.changes? += part.condition.changes ?? []
            whole.condition.problems += part.condition.problems.filter { new in
                !whole.condition.problems.contains { $0.code == new.code }
            }
        }
        let security: SecurityFindings = kraft.security
        kraft.measure(&whole)
        if scope == .node { whole.feeds = await kraft.feedStatus() }
        whole.certificateEndUnixSeconds = security.certificateEndUnixSeconds
        if let warning = security.certificateWarning, warning.isUrgent {
            whole.condition.problems.append(
                .init(.certificate, "needs another certificate: \(warning.text)"))
        }
        if let fault = security.tlsFault {
            whole.condition.problems.append(
                .init(.certificate, "can't use its TLS files: \(fault)"))
        }
        for fault in security.tokenFaults {
            whole.condition.problems.append(.init(.tokens, "has trouble with tokens: \(fault)"))
        }
        for loss in await kraft.lostGroups() {
            let remedy: String =
                loss.remedy + ". See docs/runbook.md#a-group-has-lost-its-only-voter"
            whole.condition.problems.append(.init(.noQuorum, loss.text, remedy: remedy))
        }
        // A node that is shut out has lost its data folder. Its cluster was founded long ago.
        let isShutOut = whole.condition.problems.contains {
            $0.code == Explanation.Code.shutOut.rawValue
        }
        if !isShutOut, !kraft.configuration.joins, await kraft.foundingDelay != nil {
            let missing: [NodeID] = await kraft.peers().filter { $0.bootCount == 0 }.map(\.node)
            let unmet: String = missing.map { "node \($0)" }.joined(separator: ", ")
            whole.condition.problems.append(
                .init(
                    .notFounded,
                    "waits for its cluster to be founded"
                        + (missing.isEmpty ? "" : ", and hasn't met \(unmet)")))
        }
        return whole
    }
}

extension Diagnosis {
    fileprivate var refusal: KraftError? {
        blockingReason.map { KraftError(.unavailable, "\($0); ask another node") }
    }
}
