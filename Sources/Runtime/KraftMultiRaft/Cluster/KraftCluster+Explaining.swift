import KraftDirectory
import KraftLoop

/// A node's report on its own condition, from which explanations are built.
///
/// To explain the cluster's health, a node collects a bulletin from every live node, and a
/// `Diagnosis` combines them. The admin page shows the same bulletins.
package struct NodeBulletin: Codable, Sendable {
    /// Which groups the bulletin describes.
    package enum Scope: Codable, Sendable, Equatable {
        /// No groups, only the node's history.
        case node
        /// The groups that the node leads, and the groups that have a problem.
        case notable
        case all
        case group(String)
    }

    package var condition: NodeCondition
    package var disk: String
    package var memoryBytes: Int?
    package var memoryLimitBytes: Int?
    package var dataBytes: Int?
    package var dataLimitBytes: Int?
    package var diskFreeBytes: Int?
    package var diskSizeBytes: Int?
    package var certificateEndUnixSeconds: Int?
    package var history: [History.Sample] = []
    package var events: [RecentEvents.Event]?
}

/// Explanations of the cluster's health. These calls ask all live nodes, and need no quorum. A node
/// is left out if it doesn't answer within a second, or within a few round trips on slow links.
extension KraftCluster {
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
            throw diagnosis.refusal
                ?? KraftError(.notFound, "no node that answers has this group", group: name)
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
        await kraft.learnClaims()
        guard let router = kraft.keyspaces.table(named: keyspace)?.router,
            let index = key.withUnsafeBytes({ router.ownerIndex($0) })
        else {
            throw KraftError(
                .notFound, "keyspace: there is no '\(keyspace.prefix(128))' with this key")
        }
        return try await explain(group: router.owners[index].group.string)
    }

    package func diagnosis(of scope: NodeBulletin.Scope) async throws(KraftError) -> Diagnosis {
        let conditions = try await bulletins(scope).map(\.condition)
        let listed = kraft.agent.table.groups.filter {
            scope == .notable || scope == .group($0.name.string)
        }
        return Diagnosis(
            conditions, listed: listed.map { ($0.name, $0.copies) },
            unixMilliseconds: EventLoop.wallClockMilliseconds)
    }

    /// Collects the reports of the live nodes. This node's report comes first, and covers all its
    /// groups, in case their leaders don't answer.
    package func bulletins(_ scope: NodeBulletin.Scope) async throws(KraftError) -> [NodeBulletin] {
        _ = try await kraft.started()
        let deadline = ContinuousClock.now + kraft.extended(.milliseconds(800))
        let others = await currentNodes().mapAtOnce { node in
            let answer = try? await attempt(.bulletin(scope), .node(node), deadline) as NodeBulletin
            return answer.map { (bulletin: $0, arrival: ContinuousClock.now) }
        }
        // Add the time that each answer has waited here, which is long if another node hangs.
        let end = ContinuousClock.now
        return [try await bulletin(scope == .notable ? .all : scope)]
            + others.compactMap { $0 }.map { answer in
                var bulletin = answer.bulletin
                bulletin.condition.age(
                    byMilliseconds: UInt64((end - answer.arrival) / .milliseconds(1)))
                return bulletin
            }
    }

    /// This node's own bulletin, merged from all its event loops.
    func bulletin(_ scope: NodeBulletin.Scope) async throws(KraftError) -> NodeBulletin {
        let (configuration, folder) = (
            kraft.configuration, Folder(kraft.configuration.dataDirectory)
        )
        guard
            let parts = await kraft.running?.all({
                $0.bulletin(scope, joins: !configuration.join.isEmpty)
            }), var whole = parts.first
        else { throw .notRunning() }
        for part in parts.dropFirst() {
            whole.condition.groups += part.condition.groups
            whole.condition.problems += part.condition.problems.filter { new in
                !whole.condition.problems.contains { $0.code == new.code }
            }
        }
        let certificate = configuration.tls?.source.term
        (whole.memoryBytes, whole.certificateEndUnixSeconds) = (
            ProcessMemory.residentBytes, certificate?.end
        )
        (whole.diskFreeBytes, whole.diskSizeBytes) = (
            folder.freeSizeBytes, folder.fileSystemSizeBytes
        )
        if let warning = certificate?.warning(
            atUnixSeconds: Int(EventLoop.wallClockMilliseconds / 1_000)), warning.isUrgent
        {
            whole.condition.problems.append(
                .init(.certificate, "needs another certificate: \(warning.text)"))
        }
        if let fault = configuration.tls?.source.fault {
            whole.condition.problems.append(
                .init(.certificate, "can't use its TLS files: \(fault)"))
        }
        for fault in configuration.gate?.tokens?.faults ?? [] {
            whole.condition.problems.append(.init(.tokens, "has trouble with tokens: \(fault)"))
        }
        // A node that is shut out has lost its data folder. Its cluster was founded long ago.
        let isShutOut = whole.condition.problems.contains {
            $0.code == Explanation.Code.shutOut.rawValue
        }
        if !isShutOut, await kraft.awaitsInitialization {
            whole.condition.problems.append(
                .init(.notFounded, "waits for its cluster to be founded"))
        }
        return whole
    }
}

extension Diagnosis {
    fileprivate var refusal: KraftError? {
        blockingReason.map { KraftError(.unavailable, "\($0); ask another node") }
    }
}

extension NodeDriver {
    fileprivate func bulletin(_ scope: NodeBulletin.Scope, joins: Bool) -> NodeBulletin {
        watch()
        let slots = slots(in: scope)
        var condition = watching.problems.condition(of: meter.node, engine, slots: slots, now: now)
        for (index, slot) in slots.enumerated() {
            let leader = engine.leader(of: slot).node
            if leader == meter.node {
                condition.groups[index].commandCount = engine.metrics(of: slot).commandsApplied
            } else if isAlive(leader) {
                continue
            }
            guard engine.holdsData(slot), let size = readyBox(of: slot)?.size else { continue }
            condition.groups[index].size = .init(keyCount: size.keyCount, byteCount: size.byteCount)
        }
        let failures = dials.failures(at: now)
        for (index, peer) in peers.enumerated() {
            condition.peers[index].failure = failures.first { $0.address == peer.address }.map {
                "\($0.address): \($0.reason)"
            }
        }
        if joins, condition.peers.isEmpty {
            let why = failures.first.map { " (\($0))" } ?? ""
            condition.problems.append(.init(.notJoined, "hasn't been let into a cluster\(why)"))
        }
        let memory = memoryStatus
        if let level = memory?.level,
            level.isFull || level.percent >= MemoryLevel.tightPercent && !level.evicts
        {
            let text =
                level.isFull
                ? "has no memory left, and refuses more data"
                : "has used \(level.percent) % of its memory for data"
            condition.problems.append(.init(.memoryFull, text + memoryUsers(evicts: level.evicts)))
        }
        return NodeBulletin(
            condition: condition, disk: engine.diskCondition.rawValue,
            memoryLimitBytes: memory?.limitBytes, dataBytes: memory?.dataBytes,
            dataLimitBytes: memory?.dataLimitBytes,
            history: scope == .node ? watching.history.samples : [],
            events: scope == .node ? hub.recent.all : nil)
    }

    /// A clause that names the three groups that use the most memory.
    private func memoryUsers(evicts: Bool) -> String {
        let sizes = groups.compactMap { group in
            group.flatMap { group in
                group.box.readiness == .ready ? group.box.size.map { (group.name, $0) } : nil
            }
        }
        let largest = sizes.filter { $0.1.keyCount > 0 }
            .sorted { $0.1.memoryBytes > $1.1.memoryBytes }.prefix(3)
            .map { "\($0) (\($1.memoryBytes >> 20) MiB, \($1.keyCount) keys)" }
        guard !largest.isEmpty else { return "" }
        let kept =
            "; jobs, points and locks are never evicted, and each key of up to 256 bytes that was set with NX "
            + "and an expiry is a lock"
        return "; its largest groups are " + largest.joined(separator: ", ") + (evicts ? kept : "")
    }

    private func slots(in scope: NodeBulletin.Scope) -> [GroupSlot] {
        switch scope {
        case .node: []
        case .all: engine.slots
        case .group(let name): GroupName(name).flatMap { engine.slot(of: $0) }.map { [$0] } ?? []
        case .notable:
            engine.slots.filter { slot in
                let group = engine.summary(at: slot)
                return group.role == .leader || group.state != .running || !isAlive(group.leader)
            }
        }
    }
}
