import RaftCore

/// Why a node that runs can't take part in its cluster. The node and its peers take their words from
/// here, so that both say the same.
package enum NodeRefusal: Hashable, Sendable {
    case otherFolder
    case olderCopy
    /// A copy that doesn't answer where its original did. It may belong to a staging cluster.
    case movedCopy
    case frozen
    /// A recovery has given the node up, and the node takes the recovered cluster for a copy.
    case givenUp
    /// Any other reason that a handshake has named.
    case connection(String)

    /// What follows the node's name in a sentence.
    package var text: String {
        switch self {
        case .otherFolder: "has lost its data folder, or runs on another than the cluster knows"
        case .olderCopy: "runs on an older copy of its data folder"
        case .movedCopy: HandshakeRefusal.movedCopyText
        case .frozen: "is frozen by a recovery that isn't complete"
        case .givenUp:
            "has left the cluster, but runs on its old data folder, and may acknowledge writes that get lost"
        case .connection(let reason): "runs, but its connections are refused (\(reason))"
        }
    }

    /// What an operator can do, provided that the other nodes are a majority.
    package func remedy(for node: NodeID) -> String {
        switch self {
        case .otherFolder, .olderCopy, .movedCopy:
            "If the current folder of node \(node) still exists, use only that. Otherwise stop the node, run "
                + "'kraft-node member leave \(node) --timeout 10m' on another node, move the refused "
                + "folder aside, and start node \(node) with its usual --peers, or with --join. "
                + (self == .movedCopy
                    ? "" : "At its usual address, automatic placement also readmits it by itself. ")
                + "See docs/runbook.md#a-node-has-the-wrong-folder"
        case .frozen: "Run 'kraft-node recover --snapshots' again, with all nodes in --url"
        case .givenUp: "Stop node \(node), and move its folder aside"
        case .connection:
            "Correct the setting or certificate that the refusal names. If node \(node) is no member or "
                + "runs on a copy, move its folder aside, and start it with --join."
        }
    }

    /// The cause and the remedy, as the refused node says them.
    package func reason(on node: NodeID) -> String { "this node \(text). \(remedy(for: node))" }

    /// What a refused handshake says about this node's folder; nil if it says nothing about it.
    init?(_ refusal: HandshakeRefusal?) {
        switch refusal {
        case .movedCopy: self = .movedCopy
        case .otherFolder, .takenID: self = .otherFolder
        case .notMember, nil: return nil
        }
    }
}
