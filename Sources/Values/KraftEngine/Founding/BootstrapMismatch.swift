import RaftCore

/// Remembers the nodes whose `Founding` (the cluster's first nodes and shared settings) differs
/// from this node's, and decides whether this node may continue to serve.
///
/// Such nodes refuse each other. If both sides kept serving, there would be two clusters with
/// different data. `Engine+Founding` reports the mismatches that handshakes reveal.
struct BootstrapMismatch {
    private(set) var nodes: [(node: NodeID, founding: Founding, dataPresence: DataPresence?)] = []
    /// The highest `DataPresence` among this node's other event loops, each of which has its own engine;
    /// nil if they have no groups of users.
    var otherLoops: DataPresence?

    /// Records a node's different founding. Returns whether that founding wasn't known before.
    mutating func note(_ node: NodeID, _ founding: Founding, _ dataPresence: DataPresence? = nil)
        -> Bool
    {
        if let index = nodes.firstIndex(where: { $0.node == node }) {
            let old = nodes[index]
            // A restart doesn't take a node's data away.
            let keepsData =
                old.founding == founding && old.dataPresence == .data && dataPresence == .undecided
            nodes[index] = (node, founding, keepsData ? old.dataPresence : dataPresence)
            return old.founding != founding
        } else {
            nodes.append((node, founding, dataPresence))
        }
        return true
    }

    /// The node now agrees: its folder was emptied, and it has joined again.
    mutating func forget(_ node: NodeID) { nodes.removeAll { $0.node == node } }

    /// Whether this node must stop serving, because too few nodes are known to agree with it.
    ///
    /// It needs more than half of all nodes that either side names, so that only one side can
    /// continue. But data outweighs numbers: nodes without users' data yield to a node that has
    /// some, and don't count against it. A node that hasn't applied its log yet has nothing to
    /// serve, so it yields too. Nodes without data yield to that node, because it may have data.
    ///
    /// - Parameter members: The cluster as this node knows it, including this node.
    /// - Parameter agreeing: The members that have ever agreed with this node, including this node.
    /// - Parameter former: Nodes that have left the cluster.
    /// - Parameter dataPresence: Whether this node has users' data.
    func isOutvoted(
        members: [NodeID], agreeing: [NodeID], former: [NodeID], dataPresence: DataPresence? = nil
    ) -> Bool {
        var nodes = nodes
        if let dataPresence {
            if dataPresence < .data,
                nodes.contains(where: { ($0.dataPresence ?? .nothing) > .nothing })
            {
                return true
            }
            nodes.removeAll { ($0.dataPresence ?? .data) < dataPresence }
        }
        guard !nodes.isEmpty else { return false }
        var named = members
        for other in nodes {
            for node in [other.node] + other.founding.members where !named.contains(node) {
                named.append(node)
            }
        }
        let supporters = agreeing.count { node in !nodes.contains { $0.node == node } }
        return supporters * 2 <= named.count { !former.contains($0) }
    }
}

/// Whether a node has users' data. Between nodes that were founded differently, those with data prevail.
package enum DataPresence: UInt8, Comparable, Sendable {
    case nothing = 1
    /// It hasn't applied its log yet.
    case undecided
    case data

    package static func < (a: DataPresence, b: DataPresence) -> Bool { a.rawValue < b.rawValue }
}
