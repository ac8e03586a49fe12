import KraftEngineTypes
import RaftCore

/// When the scheduler last heard each node, and which nodes have been silent for long enough to be
/// replaced.
struct NodeLiveness: Sendable {
    /// When the scheduler started. A node that it has never heard is silent since then at least.
    private let began: Instant
    // ordered: looked up only
    private var heard: [NodeID: Instant] = [:]
    /// For each node that is silent here, the last time when another node may still have heard it.
    // ordered: looked up only
    private var heardByOthers: [NodeID: Instant] = [:]

    init(began: Instant) { self.began = began }

    mutating func hear(_ node: NodeID, at now: Instant) { heard[node] = now }

    mutating func forget(_ node: NodeID) {
        heard[node] = nil
        heardByOthers[node] = nil
    }

    func silence(of node: NodeID, _ table: DirectoryTable, _ reports: Reports, at now: Instant)
        -> Nanoseconds
    {
        if let last = heard[node] { return now - last }
        let reporters: [NodeReport] = table.nodes.compactMap { other in
            heard[other.id].flatMap {
                now - $0 < DirectoryScheduler.timeLimit ? reports.node(other.id) : nil
            }
        }
        return max(
            now - began, NodeLiveness.silence(of: node, for: reporters.filter { !$0.isPresumed }))
    }

    /// For how long none of these nodes has heard a node; zero if none of them knows.
    private static func silence(of node: NodeID, for reporters: [NodeReport]) -> Nanoseconds {
        guard reporters.allSatisfy({ $0.missing.contains(node) }) else { return .zero }
        let absences: [Absence] = reporters.compactMap {
            $0.history.absences.first { $0.node == node }
        }
        return absences.filter(\.isWitnessed).map(\.silence).min() ?? absences.map(\.silence).max()
            ?? .zero
    }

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
            var silence: Nanoseconds = now - last
            if heard[node.id] == nil {
                silence = max(
                    silence,
                    NodeLiveness.silence(
                        of: node.id, for: living.compactMap { reports.node($0.id) }))
            }
            let unknownPeers = living.flatMap { reports.node($0.id)?.unknownPeers ?? [] }
            guard isMissed, silence >= timeLimit,
                let unknownPeer = unknownPeers.first(where: { $0.node == node.id }),
                directory.table.groups.allSatisfy({ reports.group($0.name) != nil }),
                reports.canSpare(node.id)
            else { continue }
            decided.readmissions.append(unknownPeer)
            decided.reasons.append(
                "node \(node.id) is let in without its data, because the one that had it has been "
                    + "silent for \(silence.rawValue / 1_000_000_000) s")
        }
    }
}
