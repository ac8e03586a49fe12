import KraftDirectory
import Testing

@testable import KraftControl

private let (first, second) = (GroupName("accounts.1")!, GroupName("accounts.2")!)
private let splitOff: GroupName = GroupName("accounts.2.5")!

extension OpeningFacts {
    /// A first voter of a new cluster with manual placement opens a keyspace for the first time.
    fileprivate static let ofNewKeyspace = OpeningFacts(
        node: 1, directory: .unused, isOnDemand: false, source: .firstOpening, wasAlone: false,
        isFirstCall: true, wasUnverified: false, heldGroups: [], voters: [1, 2, 3],
        creatableGroups: [first, second], hasBegunElsewhere: false)

    /// The same node after a restart.
    fileprivate static let ofRestart: OpeningFacts =
        ofNewKeyspace.with(\.source, .settled).with(\.heldGroups, [first, second])

    /// The node has one of the groups, but no description.
    fileprivate static let ofOldFolder: OpeningFacts =
        ofNewKeyspace.with(\.source, .unverified).with(\.wasUnverified, true)
        .with(\.heldGroups, [first])

    /// A node with automatic placement that has none of the groups.
    fileprivate static let ofPlacement: OpeningFacts =
        ofNewKeyspace.with(\.directory, .known).with(\.source, .settled)

    fileprivate static let allCombinations: [OpeningFacts] = [ofNewKeyspace]
        .varying(\.directory, [.unused, .unknown, .known])
        .varying(\.isOnDemand, [false, true])
        .varying(\.source, [.settled, .firstOpening, .unverified])
        .varying(\.wasAlone, [false, true])
        .varying(\.isFirstCall, [false, true])
        .varying(\.wasUnverified, [false, true])
        .varying(\.heldGroups, [[], [first], [first, second], [splitOff]])
        .varying(\.voters, [[], [2, 3], [1, 2, 3]])
        .varying(\.creatableGroups, [[], [first], [first, second]])
        .varying(\.hasBegunElsewhere, [false, true])

    fileprivate func with<Value>(_ fact: WritableKeyPath<OpeningFacts, Value>, _ value: Value)
        -> OpeningFacts
    {
        var facts = self
        facts[keyPath: fact] = value
        return facts
    }

    /// Whether the other nodes may have the keyspace without this node knowing it.
    fileprivate var isGuessing: Bool { wasAlone && source == .firstOpening && heldGroups.isEmpty }
}

extension [OpeningFacts] {
    fileprivate func varying<Value>(_ fact: WritableKeyPath<OpeningFacts, Value>, _ values: [Value])
        -> [OpeningFacts]
    {
        flatMap { facts in values.map { facts.with(fact, $0) } }
    }
}

@Suite struct OpeningPlanTests {
    struct Row: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let facts: OpeningFacts
        let founding: OpeningPlan.Founding
        let followUps: [OpeningPlan.FollowUp]
        let listing: OpeningPlan.Listing

        init(
            _ situation: String, _ facts: OpeningFacts, _ founding: OpeningPlan.Founding,
            _ followUps: [OpeningPlan.FollowUp], _ listing: OpeningPlan.Listing = .never
        ) {
            testDescription = situation
            self.facts = facts
            self.founding = founding
            self.followUps = followUps
            self.listing = listing
        }
    }

    static let withManualPlacement: [Row] = [
        Row(
            "a first voter founds a new keyspace", .ofNewKeyspace,
            .atOnce([first, second], voters: [1, 2, 3]), [.removeUnusedTwins, .storeDescription]),
        Row(
            "another node only stores the description", .ofNewKeyspace.with(\.voters, [2, 3]),
            .notHere, [.removeUnusedTwins, .storeDescription]),
        Row(
            "an emptied founder doesn't begin the keyspace again",
            .ofNewKeyspace.with(\.hasBegunElsewhere, true),
            .notHere, [.removeUnusedTwins, .storeDescription]),
        Row("a restart reopens the groups", .ofRestart, .notHere, [.removeUnusedTwins]),
        Row("a second call starts no task", .ofRestart.with(\.isFirstCall, false), .notHere, []),
        Row(
            "a restart founds a missing group", .ofRestart.with(\.heldGroups, [first]),
            .atOnce([second], voters: [1, 2, 3]), [.removeUnusedTwins]),
        Row(
            "a removed group stays removed",
            .ofRestart.with(\.heldGroups, [first]).with(\.creatableGroups, [first]),
            .notHere, [.removeUnusedTwins]),
        Row(
            "a lone node waits for a majority", .ofNewKeyspace.with(\.wasAlone, true),
            .later(.onceHeard), [.removeUnusedTwins, .foundOnceHeard]),
        Row(
            "a lone node's second call leaves that to the first",
            .ofNewKeyspace.with(\.wasAlone, true).with(\.isFirstCall, false),
            .later(.onceHeard), []),
        Row(
            "a lone node trusts its description",
            .ofRestart.with(\.wasAlone, true).with(\.heldGroups, []),
            .atOnce([first, second], voters: [1, 2, 3]), [.removeUnusedTwins]),
        Row(
            "groups without a description are verified", .ofOldFolder,
            .later(.onceVerified), [.verify, .removeUnusedTwins, .verifyInBackground]),
        Row(
            "a second call verifies groups that have arrived since the first",
            .ofOldFolder.with(\.wasUnverified, false).with(\.isFirstCall, false),
            .later(.onceVerified), [.verify]),
        Row(
            "an on-demand keyspace waits for its first use",
            .ofRestart.with(\.isOnDemand, true).with(\.heldGroups, []),
            .later(.atFirstUse), [.removeUnusedTwins]),
        Row(
            "an on-demand keyspace is verified only in the background",
            .ofOldFolder.with(\.isOnDemand, true),
            .later(.atFirstUse), [.removeUnusedTwins, .verifyInBackground]),
    ]

    static let withPlacement: [Row] = [
        Row("the directory founds a keyspace", .ofPlacement, .later(.byDirectory), [], .awaited),
        Row(
            "a node with groups waits only for a listed keyspace",
            .ofPlacement.with(\.heldGroups, [first]), .later(.byDirectory), [], .awaitedIfListed),
        Row(
            "an unused on-demand keyspace isn't listed", .ofPlacement.with(\.isOnDemand, true),
            .later(.atFirstUse), [], .dormant),
        Row(
            "an on-demand keyspace with groups is listed",
            .ofPlacement.with(\.isOnDemand, true).with(\.heldGroups, [first]),
            .later(.atFirstUse), [], .awaitedIfListed),
        Row(
            "a founder that knows of no directory founds the groups",
            .ofNewKeyspace.with(\.directory, .unknown),
            .atOnce([first, second], voters: [1, 2, 3]), [.removeUnusedTwins, .storeDescription],
            .requested),
        Row(
            "a node that has joined founds nothing",
            .ofNewKeyspace.with(\.directory, .unknown).with(\.voters, []),
            .notHere, [.removeUnusedTwins, .storeDescription], .requested),
        Row(
            "a directory turns up during a lone node's opening",
            .ofNewKeyspace.with(\.wasAlone, true).with(\.directory, .known),
            .later(.onceHeard), [.foundOnceHeard], .awaited),
        Row(
            "a directory turns up during an unverified opening",
            .ofOldFolder.with(\.directory, .known),
            .later(.byDirectory), [.verify, .verifyInBackground], .awaitedIfListed),
    ]

    @Test(arguments: withManualPlacement + withPlacement)
    func `the facts determine the plan`(row: Row) {
        let plan = OpeningPlan(row.facts)
        #expect(plan.founding == row.founding)
        #expect(plan.followUps == row.followUps)
        #expect(plan.listing == row.listing)
    }

    @Test func `an opening founds the missing groups unless they may exist or others found them`() {
        let wrong = OpeningFacts.allCombinations.first { facts in
            let missing = facts.creatableGroups.filter { !facts.heldGroups.contains($0) }
            let mayExist =
                facts.isGuessing || facts.wasUnverified || facts.source == .unverified
                || facts.hasBegunElsewhere
            let isLeftToOthers =
                facts.directory == .known || facts.isOnDemand || !facts.voters.contains(facts.node)
            let mustFound = !missing.isEmpty && !mayExist && !isLeftToOthers
            guard case .atOnce(let groups, let voters) = OpeningPlan(facts).founding else {
                return mustFound
            }
            return !mustFound || groups != missing || voters != facts.voters
        }
        #expect(wrong == nil)
    }

    @Test func `a node that guesses stores no description, and starts one task to found groups`() {
        // An on-demand keyspace has no given voters, so its node never counts as alone.
        let wrong = OpeningFacts.allCombinations.filter { !$0.isOnDemand }.first { facts in
            let steps = OpeningPlan(facts).followUps
            return steps.contains(.foundOnceHeard) != (facts.isGuessing && facts.isFirstCall)
                || steps.contains(.storeDescription)
                    != (facts.source == .firstOpening && !facts.isGuessing)
        }
        #expect(wrong == nil)
    }

    @Test func `no opening has an unused on-demand keyspace created`() {
        let unused = OpeningFacts.allCombinations.filter { $0.isOnDemand && $0.heldGroups.isEmpty }
        let wrong = unused.first { facts in
            let plan = OpeningPlan(facts)
            return plan.followUps.contains(.foundOnceHeard)
                || ![.never, .dormant].contains(plan.listing)
        }
        #expect(wrong == nil)
    }
}
