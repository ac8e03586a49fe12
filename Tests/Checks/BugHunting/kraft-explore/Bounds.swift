import RaftCore

/// The limits of a search. It covers all behaviour within them.
struct Bounds {
    var name: String
    var replicas = 3
    /// States with a later term or a longer log aren't visited.
    var termLimit: Int
    var logLimit: Int
    /// How often each of these events may occur on one path through the states, on all replicas
    /// together.
    var budget: Budget
    /// Whether replica 1 leads at the start and all others follow it. Otherwise nobody leads yet.
    var startsLed = false
    /// If true, connections keep messages in order and lose none until they break, nodes exchange
    /// beats, and they know whom they hear from. Otherwise messages may arrive late, twice, in any
    /// order or never, and anybody may campaign or get votes at any time.
    var isConnected = false
    /// If true, disk writes take time, so other events can occur before they complete. Otherwise a
    /// crash can lose only the result of the last step.
    var hasSlowDisks = false
    /// The change that an operator may request from a leader, once.
    var change: MembershipChange?

    struct Budget {
        /// The election timer of a replica that doesn't lead fires.
        var campaigns = 0
        /// A retry timer of a leader fires.
        var retries = 0
        /// A follower loses contact with its leader's node.
        var suspicions = 0
        var crashes = 0
        var proposals = 0
        var reads = 0
        var transfers = 0
        var forcedElections = 0
        var beats = 0
        /// A connection breaks and is established again.
        var reconnections = 0
        /// All clocks advance by one step. The promise of a beat holds for `leaseSteps`.
        var timeSteps = 0
        var changes = 0
    }

    static let leaseSteps: UInt64 = 2

    /// Whether a node may crash before the result of a step is on disk. With slow disks, an
    /// ordinary crash covers that.
    var cutsShort: Bool { !hasSlowDisks && !isConnected && budget.crashes > 0 }

    func contains(_ facts: NodeTable.Facts) -> Bool {
        Int(facts.term) <= termLimit && facts.log >> (4 * UInt64(logLimit)) == 0
            && Int(facts.requestedReads) <= budget.reads
    }

    /// The same bounds, with higher limits for everything that is enabled.
    func wider(by more: Int) -> Bounds {
        func widened(_ count: Int) -> Int { count == 0 ? 0 : min(15, count + more) }
        var wider = self
        wider.name += "+\(more)"
        wider.termLimit = min(7, termLimit + more)
        wider.logLimit = min(14, logLimit + more)
        for part in [
            \Budget.campaigns, \.retries, \.suspicions, \.crashes, \.proposals, \.reads,
            \.transfers,
            \.forcedElections, \.beats, \.reconnections, \.timeSteps,
        ] { wider.budget[keyPath: part] = widened(budget[keyPath: part]) }
        return wider
    }

    /// Each takes seconds to search completely. Some mutants of the core survive all of them,
    /// because they need more terms, entries or campaigns.
    static let all: [Bounds] = [
        Bounds(name: "elections", termLimit: 2, logLimit: 2, budget: .init(campaigns: 2)),
        // Three leaders; the first one starts with followers.
        Bounds(
            name: "overwrites", termLimit: 3, logLimit: 3, budget: .init(campaigns: 2),
            startsLed: true),
        Bounds(
            name: "writes", termLimit: 2, logLimit: 3, budget: .init(campaigns: 1, proposals: 1),
            startsLed: true),
        Bounds(
            name: "crashes", termLimit: 2, logLimit: 2, budget: .init(campaigns: 2, crashes: 1)),
        Bounds(
            name: "disks", termLimit: 2, logLimit: 2, budget: .init(campaigns: 2, crashes: 1),
            startsLed: true, hasSlowDisks: true),
        Bounds(
            name: "reads", termLimit: 2, logLimit: 2, budget: .init(campaigns: 1, reads: 1),
            startsLed: true),
        Bounds(
            name: "members", termLimit: 2, logLimit: 4, budget: .init(campaigns: 1, changes: 1),
            startsLed: true, change: .init(remove: [3])),
        Bounds(
            name: "leases", termLimit: 2, logLimit: 2,
            budget: .init(forcedElections: 1, beats: 2, timeSteps: 1), startsLed: true,
            isConnected: true),
        Bounds(
            name: "transfers", termLimit: 2, logLimit: 2, budget: .init(transfers: 1, beats: 2),
            startsLed: true, isConnected: true),
    ]
}
