import KraftRouting
import RaftCore

/// Bounds how long the scheduler waits for more nodes before it founds a keyspace.
struct FoundingWaits: Sendable {
    /// How long the founding of a keyspace waits for further reports, if these could change its
    /// founders.
    private static let foundingTime: Nanoseconds = .milliseconds(500)
    /// The wait if a whole datacenter has yet to open the keyspace.
    private static let datacenterTime: Nanoseconds = .seconds(3)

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
        let living: [NodeRecord] = table.nodes.filter {
            $0.mode == .active && reports.node($0.id)?.silence == nil
        }
        let late: [NodeRecord] = living.filter { reports.node($0.id)?.canFound(name) == false }
        guard now - since >= FoundingWaits.foundingTime else {
            return table.hadKeyspace(name) || !late.isEmpty
        }
        return now - since < FoundingWaits.datacenterTime
            && late.contains { node in
                late.count { $0.datacenter == node.datacenter }
                    == living.count { $0.datacenter == node.datacenter }
            }
    }
}
