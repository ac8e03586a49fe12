import RaftCore

/// One state of the whole cluster: numbers in `NodeTable` and `ChannelTable`, what the invariants
/// remember about the path to it, and how much of the budget is spent.
struct Cluster {
    /// The layout of a state in an array of words.
    struct Layout {
        let nodes: Int
        let isConnected: Bool
        private var channels: Int { isConnected ? nodes * nodes : nodes }
        private var history: Int { nodes + channels }
        var width: Int { history + 8 }

        func channel(from sender: Int, to receiver: Int) -> Int {
            nodes + (isConnected ? sender * nodes + receiver : receiver)
        }
        var channelWords: Range<Int> { nodes..<history }
        /// The leader of each term, four bits each.
        var leaders: Int { history }
        /// The term of each entry that was ever committed, four bits each: two words.
        var committed: Int { history + 1 }
        /// The term in which each of them was committed, four bits each: two words.
        var committedIn: Int { history + 6 }
        /// A read that a leader began when another leader had already committed more: the leader,
        /// its term, how many entries were committed, and the read's number; four bits each.
        var staleRead: Int { history + 3 }
        /// How often each event of `Bounds.Budget` has occurred, four bits each: two words.
        var spent: Int { history + 4 }
    }
}

/// What a budget counts.
enum Expense: Int, CaseIterable {
    case suspicion, campaign, retry, crash, proposal, read, transfer, forcedElection, beat
    case reconnection, timeStep, change

    func limit(_ budget: Bounds.Budget) -> Int {
        switch self {
        case .suspicion: budget.suspicions
        case .campaign: budget.campaigns
        case .retry: budget.retries
        case .crash: budget.crashes
        case .proposal: budget.proposals
        case .read: budget.reads
        case .transfer: budget.transfers
        case .forcedElection: budget.forcedElections
        case .beat: budget.beats
        case .reconnection: budget.reconnections
        case .timeStep: budget.timeSteps
        case .change: budget.changes
        }
    }
}
