import RaftCore

/// Replicas of a group had different states at the same index. Programs have applied a command
/// differently, or the state machine or its digest isn't deterministic, or a computer made an error.
public struct Divergence: Hashable, Sendable, CustomStringConvertible {
    /// The log index at which the states were compared.
    public var index: LogIndex
    /// The nodes that differ from the majority; all compared nodes if there is no majority.
    /// They may be the ones that are right.
    public var nodes: [NodeID]

    package init(index: LogIndex, nodes: [NodeID]) {
        self.index = index
        self.nodes = nodes
    }

    public var description: String {
        let list = nodes.map { "\($0)" }.joined(separator: ", ")
        return
            "the replicas differ at entry \(index): \(nodes.count == 1 ? "node" : "nodes") \(list)"
    }
}
