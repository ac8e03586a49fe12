import Testing

@testable import RaftCore
@testable import kraft_explore

/// All states that a few replicas can reach within bounds. See `Tests/Checks/BugHunting/kraft-explore`.
@Suite("Exploration")
struct ExplorationTests {
    private static let names = Bounds.all.map(\.name).filter {
        !["overwrites", "crashes"].contains($0) || SearchSize.current == .full
    }

    @Test("no state within the bounds breaks an invariant", arguments: names)
    func all(name: String) throws {
        let bounds = try #require(Bounds.all.first { $0.name == name })
        var search = Search(bounds)
        let clock = ContinuousClock()
        let start = clock.now
        let end = search.run()
        let took = (clock.now - start) / .seconds(1)
        print("summary: " + search.summary(end, seconds: took))
        switch end {
        case .complete: break
        case .stopped: Issue.record("there are more states than the search can hold")
        case .violated(let violation):
            let path = Path(bounds: bounds, table: search.table, causes: violation.path)
            Issue.record(
                "\(violation.invariant): \(violation.what)\n\(path.lines.joined(separator: "\n"))")
        }
    }

    /// A field that is left out of the hash has states taken for one that differ.
    @Test("the search covers every property of a replica")
    func fields() throws {
        let membership = try #require(Membership(voters: [1, 2, 3]))
        let raft = Raft(
            replica: Replica(1), configurations: [.init(index: .zero, membership: membership)],
            hardState: HardState(), log: LogTerms(), options: Raft.Options(), seed: 1, now: .zero)
        let roles: Set = ["leadership", "candidacy", "following"]
        let fields = Mirror(reflecting: raft).children.flatMap { field in
            guard let name = field.label else { return [String]() }
            guard roles.contains(name) else { return [name] }
            return Mirror(reflecting: field.value).children.compactMap(\.label)
        }
        let left: Set = [
            // Follow from others.
            "membership", "ownPosition",
            // Never change.
            "replica", "isBornWitness", "sharedOptions",
            // Only say how long something takes.
            "dice", "failedCampaigns", "isReluctant",
            // Are for replicas of priority 0.
            "priority", "undecidedElections", "isStandIn",
        ]
        let known: Set = [
            "isRemoved", "role", "isLeaderSupported", "isForced", "isOwnVoteDurable",
            "isReadRoundInFlight", "isTransferSent", "isLeaseRevoked", "granted",
            "refused", "leader", "transferTarget", "configurations", "pastConfigurations",
            "snapshot", "hardState", "log", "durableIndex", "commitIndex", "leaderID",
            "votesHeldUntil", "verifiedIndex", "acknowledgedIndex", "progress", "termStartIndex",
            "requestedRead", "sentRead", "confirmedReads", "stagingMark", "stagingRoundSince",
            "dropped", "electionDeadline", "retryDeadline", "commitDeadline", "transferDeadline",
            "stagingDeadline",
        ]
        #expect(
            Set(fields) == left.union(known),
            "StateEncoder must know what is new, or this test why not")
    }
}
