/// What a node does to open a keyspace. Above all, it says whether the node founds groups.
///
/// A group that is founded a second time is empty, and claims keys that the first one has data for.
/// So that choice is a pure function of `OpeningFacts`, which a test can try with all combinations.
/// Every plan reopens the groups that the node has. `KeyspaceOpening.execute` executes a plan.
struct OpeningPlan: Sendable {
    /// What happens to the keyspace's first groups that this node lacks.
    enum Founding: Equatable, Sendable {
        /// The opening founds these groups. There is at least one, and this node is a voter.
        case atOnce([GroupName], voters: [NodeID])
        /// The opening founds nothing, and leaves that to another part of the node.
        case later(Occasion)
        /// No group is missing that this node may found. Leaders may still give it replicas.
        case notHere
    }

    /// When groups are founded, if the opening itself must not do it.
    enum Occasion: Equatable, Sendable {
        /// A majority of the nodes has told what it knows of the keyspace: see `foundOnceHeard`.
        case onceHeard
        /// Some node uses the on-demand keyspace: see `Dormancy`.
        case atFirstUse
        /// The directory has chosen the first voters, and orders them to found the groups.
        case byDirectory
        /// The existing groups have confirmed the program's arguments: see `UnverifiedKeyspace`.
        case onceVerified
    }

    /// Work that follows when the groups are open.
    enum FollowUp: Equatable, Sendable {
        /// Verifies the keyspace at once if its groups here aren't those that the program names.
        case verify
        /// Starts a task that removes unused second groups of a name.
        case removeUnusedTwins
        /// Starts a task that verifies the keyspace as soon as its groups answer.
        case verifyInBackground
        /// Starts a task that founds the groups and stores the description when a majority is heard.
        case foundOnceHeard
        /// Stores what the keyspace was created with.
        case storeDescription
    }

    /// How the keyspace gets into the directory's table.
    enum Listing: Equatable, Sendable {
        /// Placement is manual, so the node's agent isn't told.
        case never
        /// The agent accepts replicas of the keyspace, but doesn't ask the directory to create it.
        case dormant
        /// The agent asks for the keyspace if a directory turns up. The opening doesn't wait.
        case requested
        /// The agent asks for the keyspace, and the opening waits until its groups are founded.
        case awaited
        /// Like `awaited`, but the opening waits only if the directory lists the keyspace already.
        /// A leader may have given this node some groups while the others are still being founded.
        case awaitedIfListed
    }

    let founding: Founding
    /// In the order of their execution.
    let followUps: [FollowUp]
    let listing: Listing

    init(_ facts: OpeningFacts) {
        founding = OpeningPlan.founding(for: facts)
        followUps = OpeningPlan.followUps(for: facts, after: founding)
        listing = OpeningPlan.listing(for: facts)
    }

    /// Nil if it is up to the opening to found missing groups. The answer doesn't depend on
    /// `voters`, `creatableGroups` or `hasBegunElsewhere`.
    static func laterOccasion(for facts: OpeningFacts) -> Occasion? {
        if facts.isOnDemand { return .atFirstUse }
        if facts.wasAlone, facts.source == .firstOpening, facts.heldGroups.isEmpty {
            return .onceHeard
        }
        if facts.directory == .known { return .byDirectory }
        if facts.isUnverified { return .onceVerified }
        return nil
    }

    private static func founding(for facts: OpeningFacts) -> Founding {
        if let occasion = laterOccasion(for: facts) { return .later(occasion) }
        guard facts.voters.contains(facts.node), !facts.hasBegunElsewhere else { return .notHere }
        let held = Set(facts.heldGroups)
        let missing = facts.creatableGroups.filter { !held.contains($0) }
        return missing.isEmpty ? .notHere : .atOnce(missing, voters: facts.voters)
    }

    private static func followUps(for facts: OpeningFacts, after founding: Founding) -> [FollowUp] {
        var steps: [FollowUp] = []
        // An on-demand keyspace does this when it is used.
        if facts.isUnverified, !facts.isOnDemand { steps.append(.verify) }
        // Only the first call starts tasks, so that each runs once.
        if facts.isFirstCall {
            if facts.directory != .known { steps.append(.removeUnusedTwins) }
            if facts.isUnverified { steps.append(.verifyInBackground) }
            if founding == .later(.onceHeard) { steps.append(.foundOnceHeard) }
        }
        // Later openings trust a description, so a node that was alone must not store its guess.
        if facts.source == .firstOpening, founding != .later(.onceHeard) {
            steps.append(.storeDescription)
        }
        return steps
    }

    private static func listing(for facts: OpeningFacts) -> Listing {
        if facts.directory == .unused { return .never }
        if facts.isMember || facts.isOnDemand && facts.heldGroups.isEmpty { return .dormant }
        if facts.directory == .unknown { return .requested }
        return facts.heldGroups.isEmpty ? .awaited : .awaitedIfListed
    }
}
