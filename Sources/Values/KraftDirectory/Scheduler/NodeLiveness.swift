import RaftCore

/// When the scheduler last heard each node, and which nodes have been silent for long enough to be
/// replaced.
struct NodeLiveness: Sendable {
    /// When the scheduler started. A node that it has never heard is silent since then.
    private let began: Instant
    // ordered: looked up only
    private var heard: [NodeID: Instant] = [:]
    /// For each node that is silent here, the last time when another node may still have heard it.
    // ordered: looked up only
    private var heardByOthers: [NodeID: Instant] = [:]

    init(began: Instant) { self.began = began }

    mutating func hear(_ node: NodeID, at now: Instant) { heard[node] = now }

    func silence(of node: NodeID, at now: Instant) -> Nanoseconds { now - (heard[node] ?? began) }

    /// Readmits members that have come back without their data. Such a node is admitted only after
    /// no node has heard the original member for the policy's replacement timeout.
    mutating func readmit(
        _ directory: Directory, _ reports: Reports, at now: Instant,
        _ decided: inout DirectoryScheduler.Actions
    ) {
        let policy = directory.table.policy
        let living = directory.table.nodes.filter {
            $0.mode != .left && reports.node($0.id)?.silence == nil
        }
        for node in directory.table.nodes where reports.node(node.id)?.silence != nil {
            let timeLimit: Nanoseconds
            switch node.mode {
            case .active: timeLimit = policy.replaceAfter
            case .maintenance: timeLimit = policy.replaceInMaintenanceAfter
            case .leaving, .left: continue
            }
            // A node that hasn't reported may still hear the silent node.
            let isMissed = living.allSatisfy {
                reports.node($0.id)?.missing.contains(node.id) ?? false
            }
            if !isMissed { heardByOthers[node.id] = now }
            let last = max(heard[node.id] ?? began, heardByOthers[node.id] ?? began)
            let unknownPeers = living.flatMap { reports.node($0.id)?.unknownPeers ?? [] }
            guard isMissed, now - last >= timeLimit,
                let unknownPeer = unknownPeers.first(where: { $0.node == node.id }),
                directory.table.groups.allSatisfy({ reports.group($0.name) != nil }),
                reports.canSpare(node.id)
            else { continue }
            decided.readmissions.append(unknownPeer)
            decided.reasons.append(
                "node \(node.id) is let in without its data, because the one that had it has been "
                    + "silent for \((now - last).rawValue / 1_000_000_000) s")
        }
    }
}
