import KraftRouting
import RaftCore

/// Bounds how long the scheduler waits for more nodes before it founds a keyspace.
struct FoundingWaits: Sendable {
    /// How long the founding of a keyspace waits for further reports, if these could change its
    /// founders.
    private static let foundingTime: Nanoseconds = .milliseconds(500)

    /// When the scheduler first saw the plan that creates the keyspace of the access tokens.
    private var tokensWantedSince: Instant?
    /// For each plan whose keyspace has enough founders, when the scheduler first saw that.
    // ordered: looked up only
    private var foundableSince: [PlanID: Instant] = [:]

    mutating func forgetEndedPlans(of directory: Directory) {
        foundableSince = foundableSince.filter { directory.plan($0.key)?.isRunning == true }
    }

    /// Whether the wait for the tokens' founders is over. Some nodes may never open that keyspace.
    mutating func areTokensOverdue(at now: Instant) -> Bool {
        let since: Instant = tokensWantedSince ?? now
        tokensWantedSince = since
        return now - since >= DirectoryScheduler.timeLimit
    }

    /// Whether it is too early to choose a keyspace's founders. Further nodes may be about to open it,
    /// and should get their share. If the name was used before, a node's report may still be about the
    /// deleted keyspace, and that node would found nothing.
    mutating func awaitsReports(
        for plan: PlanID, founding name: GroupName, _ table: DirectoryTable, _ reports: Reports,
        at now: Instant
    )
        -> Bool
    {
        // The tokens' founders have their own wait: `areTokensOverdue`.
        guard name != .tokens else { return false }
        let since: Instant = foundableSince[plan] ?? now
        foundableSince[plan] = since
        guard now - since < FoundingWaits.foundingTime else { return false }
        return table.hadKeyspace(name)
            || table.nodes.contains { node in
                guard node.mode == .active, let report = reports.node(node.id) else { return false }
                return report.silence == nil && !report.serves(name)
            }
    }
}
