import KraftRouting
import RaftCore

/// Tracks when replica migrations last made progress, so that `PlanDeadlines` doesn't time out a
/// slow operation that is still moving data. A migration that is retried counts only once it gets
/// further than its earlier attempts.
struct MigrationProgress {
    /// A high-water mark: the furthest stage that a group's new replicas on `nodes` have reached.
    private struct Mark {
        var nodes: [NodeID]
        var stage: Int
    }

    // ordered: looked up only
    private var marks: [GroupName: Mark] = [:]
    // ordered: looked up only
    private var byNode: [NodeID: Instant] = [:]
    private var anywhere: Instant?

    /// When a change that adds or removes a replica on one of these nodes last made progress. With
    /// no nodes, when any change last made progress.
    func last(at nodes: [NodeID]) -> Instant? {
        nodes.isEmpty ? anywhere : nodes.compactMap { byNode[$0] }.max()
    }

    mutating func forget(_ node: NodeID) { byNode[node] = nil }

    /// Compares a report from a group's leader with the previous report, and records any progress.
    mutating func record(_ group: GroupReport, after known: GroupReport?, at now: Instant) {
        // A change of the voters is always progress, and ends the migration that was tracked.
        if let known, known.configuration != group.configuration {
            let (old, new) = (known.voters.map(\.node), group.voters.map(\.node))
            if old != new {
                marks[group.name] = nil
                note(old.filter { !new.contains($0) } + new.filter { !old.contains($0) }, at: now)
            }
        }
        guard group.isChanging else { return }
        let learners = group.members.filter { $0.kind == .learner }
        let mark = Mark(
            nodes: learners.map(\.node), stage: learners.reduce(0) { $0 + $1.progress.stage })
        let best = marks[group.name].flatMap { $0.nodes == mark.nodes ? $0.stage : nil }
        guard mark.stage > best ?? 0 else { return }
        marks[group.name] = mark
        note(mark.nodes + group.members.filter(\.isLeaving).map(\.node), at: now)
    }

    mutating func forget(_ group: GroupName) { marks[group] = nil }

    private mutating func note(_ nodes: [NodeID], at now: Instant) {
        anywhere = now
        for node in nodes { byNode[node] = now }
    }
}

extension GroupReport.Progress {
    /// A number that rises as a new replica catches up: 0 to 100 for the snapshot, 100 to 200 for
    /// the log, and 201 when the replica is current.
    fileprivate var stage: Int {
        switch self {
        case .unknown: 0
        case .snapshot(let percent): percent
        case .behind(let percent): 100 + percent
        case .current: 201
        }
    }
}
