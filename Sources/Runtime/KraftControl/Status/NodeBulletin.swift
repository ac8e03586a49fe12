import KraftDirectory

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

    /// Request rates and latencies in one step of a `History`.
    package struct Sample: Codable, Sendable {
        /// When the sample's step began.
        package var unixMilliseconds: UInt64
        package var requests: UInt64
        package var errors: UInt64
        package var elections: UInt64
        /// The median and the 99th percentile of request latency, in milliseconds.
        package var p50: Double?
        package var p99: Double?
        /// The 99th percentile of the time that a log write takes to be durable, in milliseconds.
        package var sync: Double?

        package init(
            unixMilliseconds: UInt64, requests: UInt64, errors: UInt64, elections: UInt64,
            p50: Double? = nil, p99: Double? = nil, sync: Double? = nil
        ) {
            (self.unixMilliseconds, self.requests, self.errors) = (
                unixMilliseconds, requests, errors
            )
            (self.elections, self.p50, self.p99, self.sync) = (elections, p50, p99, sync)
        }
    }

    /// It is encoded as `docs/value-format.md` describes, so properties keep their names.
    package struct Event: Codable, Sendable, Equatable {
        package var unixMilliseconds: UInt64
        package var kind: String
        package var text: String
        /// Whether the event reports a problem, as opposed to the end of a problem.
        package var isProblem: Bool

        package init(unixMilliseconds: UInt64, kind: String, text: String, isProblem: Bool) {
            (self.unixMilliseconds, self.kind) = (unixMilliseconds, kind)
            (self.text, self.isProblem) = (text, isProblem)
        }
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
    package var history: [Sample] = []
    package var events: [Event]?
    package var feeds: FeedStatus?
}

extension AdapterControl {
    /// This adapter's part of the node's bulletin. Call it on the loop.
    func bulletin(_ scope: NodeBulletin.Scope, joins: Bool) -> NodeBulletin {
        let slots = slots(in: scope)
        let recalled = host.recall(only: scope == .all || scope == .notable ? nil : slots)
        let (node, now) = (identity.node, host.now)
        let failures = host.dialFailures
        var condition = host.inspect {
            recalled.problems.condition(of: node, $0, slots: slots, failures: failures, now: now)
        }
        for (index, slot) in slots.enumerated() {
            let leader = host.inspect { $0.leader(of: slot).node }
            if leader == node {
                condition.groups[index].commandCount = host.inspect {
                    $0.writesApplied(in: slot)
                }
            } else if host.isAlive(leader) {
                continue
            }
            guard let size = stateSize(of: slot) else { continue }
            condition.groups[index].size = .init(keyCount: size.keyCount, byteCount: size.byteCount)
        }
        for (index, peer) in host.peers.enumerated() {
            condition.peers[index].failure = failures.first { $0.address == peer.address }.map {
                "\($0.address): \($0.reason)"
            }
        }
        if joins, condition.peers.isEmpty {
            let why = failures.first.map { " (\($0))" } ?? ""
            let told: [NodeRefusal] = failures.compactMap(\.ownRefusal)
            condition.problems.append(
                .init(
                    .notJoined, "hasn't been let into a cluster\(why)",
                    remedy: told.first?.remedy(for: node)))
        }
        for worker in host.stuckWorkers.prefix(ClusterHealth.reasonLimit) {
            let text: String =
                "has a replica of \(worker.group) that is busy with \(worker.job.rawValue)"
            condition.problems.append(
                .init(.workerStuck, text, age: worker.ageSeconds * 1_000))
        }
        let memory = host.memoryStatus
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
            condition: condition, disk: host.inspect { $0.diskCondition.rawValue },
            memoryLimitBytes: memory?.limitBytes, dataBytes: memory?.dataBytes,
            dataLimitBytes: memory?.dataLimitBytes,
            history: scope == .node ? recalled.history : [],
            events: scope == .node ? recalled.events : nil)
    }

    /// A clause that names the three groups that use the most memory.
    private func memoryUsers(evicts: Bool) -> String {
        let sizes = slots(in: .all).compactMap { slot in
            stateSize(of: slot).map { size in (host.inspect { $0.name(of: slot) }, size) }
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
        host.inspect { engine in
            switch scope {
            case .node: []
            case .all: engine.slots
            case .group(let name):
                GroupName(name).flatMap { engine.slot(of: $0) }.map { [$0] } ?? []
            case .notable:
                engine.slots.filter { slot in
                    let group = engine.summary(at: slot)
                    return group.role == .leader || group.state != .running
                        || !host.isAlive(group.leader)
                        || GroupDiagnosis.isFar(
                            group.appliedIndex.rawValue, behind: group.commitIndex.rawValue)
                }
            }
        }
    }
}
