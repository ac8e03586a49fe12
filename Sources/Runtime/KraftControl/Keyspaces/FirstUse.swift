import KraftDirectory
import Synchronization

/// The first voters that one node would give to a keyspace which begins now, in a cluster without a directory.
///
/// While all founders are members, they are the first voters, and each node knows that by itself. Once a
/// founder has left, the present members are. Nodes may differ about those, so all must be asked.
package struct FirstUseProposal: Equatable, Sendable {
    /// The founders that are first voters as long as none has left. Empty if they aren't known.
    let founders: [NodeID]
    /// All members of the cluster, ascending. Nil while the founders are the first voters.
    let members: [NodeID]?

    package init(founders: [NodeID], members: [NodeID]?) {
        self.founders = founders
        self.members = members
    }

    /// The founders that have stayed come first, if a group can't have all members.
    package var voters: [NodeID] {
        guard let members else { return founders }
        let stayed: [NodeID] = members.filter { founders.contains($0) }
        let others: [NodeID] = members.filter { !founders.contains($0) }
        // One place stays free, so that a voter can be replaced.
        return (stayed + others).prefix(Membership.memberLimit - 1).sorted()
    }
}

/// What a node tells another node that is about to found a keyspace at its first use.
package struct FirstUseReport: Codable, Sendable {
    var node: NodeID
    /// Those of the node's `FirstUseProposal`.
    var members: [NodeID]?
    /// The voters of each attempt to found the keyspace that runs on the node.
    var attempts: [[NodeID]]
    var holdsGroups: Bool
    /// The voters with which those groups began; nil if the node can't tell.
    var firstVoters: [NodeID]?

    package init(
        node: NodeID, members: [NodeID]?, attempts: [[NodeID]] = [], holdsGroups: Bool = false,
        firstVoters: [NodeID]? = nil
    ) {
        self.node = node
        self.members = members
        self.attempts = attempts
        self.holdsGroups = holdsGroups
        self.firstVoters = firstVoters
    }
}

/// Whether a node founds a keyspace's first groups. See docs/decisions/0066-descriptions.md.
///
/// A node lists its attempt before it asks the others, and until its groups exist. So of two nodes with
/// different voters, at least one hears of the other's attempt or groups.
package enum FirstUseVerdict: Equatable, Sendable {
    case found(voters: [NodeID])
    /// The node is no first voter. Leaders may still give it replicas.
    case notHere
    case wait(reason: String)

    /// - Parameter reports: Those of the nodes that have answered, beginning with that of `node`.
    package init(on node: NodeID, _ proposal: FirstUseProposal, _ reports: [FirstUseReport]) {
        let holders: [NodeID] = reports.filter(\.holdsGroups).map(\.node)
        if holders.isEmpty, let reason = FirstUseVerdict.disagreement(with: proposal, reports) {
            self = .wait(reason: reason)
            return
        }
        let known: [NodeID] = reports.compactMap(\.firstVoters).first ?? []
        let voters: [NodeID] = holders.isEmpty ? proposal.voters : known
        guard voters.contains(node) else {
            self = .notHere
            return
        }
        // If half of the founders lack a keyspace, a backup takes it for unused: see `KeyspaceEvidence`.
        let founders: [NodeID] = proposal.founders
        let lacking: [NodeID] = proposal.voters.filter {
            founders.contains($0) && !holders.contains($0)
        }
        let mayGoFirst: Bool = founders.contains(node) || holders.contains(node)
        if !mayGoFirst, let first = lacking.first, 2 * lacking.count >= founders.count {
            self = .wait(reason: "node \(first) must create its replicas first")
        } else {
            self = .found(voters: voters)
        }
    }

    /// Why a keyspace that no node has reported can't begin with the proposal's voters; nil if it can.
    private static func disagreement(with proposal: FirstUseProposal, _ reports: [FirstUseReport])
        -> String?
    {
        let heard: Set<NodeID> = Set(reports.map(\.node))
        if let silent = proposal.members?.first(where: { !heard.contains($0) }) {
            return "node \(silent) doesn't answer. Start it, or remove it from the cluster"
        }
        let voters: [NodeID] = proposal.voters
        let dissenter: FirstUseReport? = reports.first { report in
            report.members != proposal.members || report.attempts.contains { $0 != voters }
        }
        return dissenter.map { "node \($0.node) differs about the cluster's members. Try again" }
    }
}

/// The attempts to found keyspaces at their first use that are running on a node.
final class FirstUseAttempts: Sendable {
    private struct Attempt: Equatable {
        let keyspace: String
        let voters: [NodeID]
    }

    private let attempts: Mutex<[Attempt]> = Mutex([])

    func begin(_ keyspace: String, voters: [NodeID]) {
        attempts.withLock { $0.append(Attempt(keyspace: keyspace, voters: voters)) }
    }

    func end(_ keyspace: String, voters: [NodeID]) {
        let ended = Attempt(keyspace: keyspace, voters: voters)
        attempts.withLock { attempts in
            if let index = attempts.firstIndex(of: ended) { attempts.remove(at: index) }
        }
    }

    func voters(for keyspace: String) -> [[NodeID]] {
        attempts.withLock { $0 }.filter { $0.keyspace == keyspace }.map(\.voters)
    }
}
