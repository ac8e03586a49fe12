import Synchronization

/// What a peer remembers of a group whose only first voter is the node that asks.
struct SoleVoterMemory: Codable, Sendable {
    enum Replica: Codable {
        /// The group has other voters, so its data doesn't depend on the node that asks.
        case shared
        /// The peer is a learner of a group in which only the node that asks votes.
        case learner
    }

    /// Nil if the peer has no replica of the group.
    var replica: Replica?
    /// The id of the data folder in which the node that asks has had the group.
    var store: UInt64?
}

/// What a node that has lost a data folder does about a group whose only first voter it is.
enum SoleVoterVerdict: Equatable {
    /// The group begins empty, and serves.
    case begin
    /// The group lives on other nodes, so a replica here must wait to be replaced.
    case awaitRepair
    case refuse(cause: String, remedy: String)

    static let acceptance: String =
        "Start the node on its former folder. If that is gone, open the group or keyspace with "
        + "GroupOptions.acceptsLoss, and restore a backup"

    /// - Parameter store: The id of this node's data folder.
    /// - Parameter isListed: Whether the directory lists the group.
    /// - Parameter wasRemoved: Whether the group was removed from this folder.
    init(
        _ memories: [(node: NodeID, memory: SoleVoterMemory)], store: UInt64, isListed: Bool,
        wasRemoved: Bool, acceptsLoss: Bool
    ) {
        let peer: NodeID? = memories.first { ($0.memory.store ?? store) != store }?.node
        let witness: String? = isListed ? "the directory" : peer.map { "node \($0)" }
        if memories.contains(where: { $0.memory.replica == .shared }) {
            self = .awaitRepair
        } else if let learner = memories.first(where: { $0.memory.replica == .learner })?.node {
            // An empty group would have the same id, and write other entries at the learner's indexes.
            self = .refuse(
                cause: "node \(learner) still has a learner's copy",
                remedy: "Start the node on its former folder. If that is gone, recover the group "
                    + "on node \(learner), or call removeGroup there")
        } else if let witness, !wasRemoved, !acceptsLoss {
            self = .refuse(
                cause: "\(witness) remembers that the group existed",
                remedy: SoleVoterVerdict.acceptance)
        } else {
            self = .begin
        }
    }
}

/// What a process knows about the groups whose only first voter it is.
final class SoleVoterGroups: Sendable {
    struct Loss: Sendable {
        let group: GroupName
        let cause: String
        let remedy: String

        /// What follows the node's name in a sentence.
        var text: String {
            "has lost a data folder, and is the only voter of \(group); \(cause)"
        }
    }

    /// The groups and keyspaces that the peers have been told of, or are being told of.
    let told = Mutex<Set<GroupName>>([])
    private let refusals = Mutex<[Loss]>([])

    /// The latest openings that were refused, as many as health lists.
    var losses: [Loss] { refusals.withLock { $0 } }

    /// - Parameter loss: Nil if the group wasn't refused.
    func note(_ loss: Loss?, of group: GroupName) {
        refusals.withLock { all in
            all.removeAll { $0.group == group }
            if let loss { all = all.suffix(ClusterHealth.reasonLimit - 1) + [loss] }
        }
    }
}
