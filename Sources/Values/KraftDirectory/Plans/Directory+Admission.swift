import KraftRouting
import RaftCore

/// The living nodes that could found a keyspace's groups.
struct FounderCandidates {
    /// Those that have opened the keyspace, and those that haven't. Both ascending.
    let ready: [NodeID]
    let awaited: [NodeID]
    /// How many must be ready.
    let neededCount: Int

    init(of new: NewKeyspace, _ directory: Directory, _ reports: Reports) {
        let table: DirectoryTable = directory.table
        let active: [NodeReport] = table.nodes.filter { $0.mode == .active }
            .compactMap { reports.node($0.id) }.filter { $0.silence == nil && $0.hasRoom }
        let ready: [NodeID] = directory.informed(
            active.filter { $0.canFound(new.name) }.map(\.id), about: new.name, reports)
        self.ready = ready
        awaited = active.map(\.id).filter { !ready.contains($0) }
        neededCount = max(1, min(new.record.settings.copies ?? table.policy.copies, active.count))
    }
}

/// Keeps the keyspaces that wait for nodes to open them out of the directory. Any number of them may
/// wait for any time, and running plans are limited. So a creation gets its plan only when it can go
/// ahead. Until then, only the nodes that have opened the keyspace know of it, and they ask again.
extension Directory {
    /// The answer to a node that asks for a keyspace.
    package enum Admission: Equatable, Sendable {
        /// The plan may begin.
        case begin
        /// The keyspace has its plan already, or must wait for its turn.
        case later
        /// Some of these nodes must open the keyspace first.
        case awaiting([NodeID])
    }

    /// A plan may wait for nodes all the same: one that has opened its keyspace may restart. The
    /// scheduler cancels those that exceed this number.
    static let waitingPlanLimit: Int = 64

    package func admission(of new: NewKeyspace, _ reports: Reports) -> Admission {
        let awaited: [NodeID]? = awaitedNodes(of: new, reports)
        if let awaited, !awaited.isEmpty { return .awaiting(awaited) }
        // Half of the plans are left for other work.
        let limit: Int =
            awaited == nil ? Directory.waitingPlanLimit : DirectoryLimits.runningPlans / 2
        let creations: [GroupName] = runningPlans.compactMap {
            $0.goal.kind == .createKeyspace ? $0.goal.keyspace : nil
        }
        let isUnderWay: Bool = table.keyspace(new.name) != nil || creations.contains(new.name)
        return isUnderWay || creations.count >= limit ? .later : .begin
    }

    /// The nodes that haven't opened a keyspace, if its creation waits for some of them; otherwise
    /// empty. Nil until each node has reported or is silent.
    func awaitedNodes(of new: NewKeyspace, _ reports: Reports) -> [NodeID]? {
        // The tokens are founded with fewer nodes after a while.
        guard new.name != .tokens, table.keyspace(new.name) == nil else { return [] }
        guard Census(table, reports) != nil else { return nil }
        let candidates = FounderCandidates(of: new, self, reports)
        let isWaiting: Bool =
            candidates.ready.count < candidates.neededCount
            && !mayHaveUnlistedGroups(of: new.name, reports)
        return isWaiting ? candidates.awaited : []
    }

    /// Whether a living node has opened a keyspace of this name that has no groups yet.
    package func isWaiting(keyspace name: GroupName, _ reports: Reports) -> Bool {
        guard name != .defaultKeyspace, name != .tokens, table.keyspace(name) == nil,
            table.group(name) == nil, let census = Census(table, reports)
        else { return false }
        let openers: [NodeID] = census.living.filter {
            $0.profile?.served.contains(name) == true && !$0.holds(name)
        }.map(\.id)
        return !informed(openers, about: name, reports).isEmpty
            && !mayHaveUnlistedGroups(of: name, reports)
    }
}
