/// Decides before a restore whether its data fits into the nodes' memory. Nothing stops the restore
/// later, because a group that is being loaded can neither refuse nor evict keys.
package struct RestoreMemory: Sendable {
    private struct Node: Sendable {
        var limitBytes: Int?
        var dataBytes: Int = 0

        /// A tenth beyond the limit is allowed, so that a full cluster's backup fits equal nodes.
        var spareBytes: Int { limitBytes.map { $0 + $0 / 10 - dataBytes } ?? .max }
    }

    /// About how much of a backup its reader has in memory at a time. One group may have more.
    package static let batchSizeBytes: UInt64 = 1 << 30
    /// Keeps sums of what other nodes report from overflowing.
    private static let sizeLimitBytes: Int = 1 << 50

    private var nodes: [NodeID: Node] = [:]  // ordered: sorted in `check`

    package init() {}

    /// - Parameter limitBytes: The data's share of the node's memory; nil if it is unlimited or unknown.
    package mutating func setLimit(_ limitBytes: Int?, used usedBytes: Int?, of node: NodeID) {
        nodes[node, default: Node()].limitBytes = limitBytes.map(Self.clamped)
        add(usedBytes ?? 0, on: [node])
    }

    package mutating func add(_ byteCount: Int, on holders: [NodeID]) {
        for node in holders { nodes[node, default: Node()].dataBytes += Self.clamped(byteCount) }
    }

    /// Throws `tooLarge` if the data doesn't fit.
    ///
    /// - Parameter unplacedBytes: Further data, whose `copies` may go to any nodes.
    package func check(unplacedBytes: Int = 0, copies: Int = 1) throws(KraftError) {
        let tightest = nodes.min { ($0.value.spareBytes, $0.key) < ($1.value.spareBytes, $1.key) }
        guard let (id, node) = tightest, let limit = node.limitBytes else { return }
        let wanted: Int = unplacedBytes * min(copies, nodes.count)
        let room: Int = nodes.values.reduce(0) { $0 + min($1.spareBytes, unplacedBytes) }
        guard node.spareBytes < 0 || room < wanted else { return }
        let needed: Int = node.dataBytes + wanted / nodes.count
        throw KraftError(
            .tooLarge,
            "the backup won't fit into memory: node \(id) would hold about \(needed >> 20) MiB of data, "
                + "and has room for \(limit >> 20) MiB. Nothing was restored. Raise the nodes' "
                + "--max-memory (maxMemoryBytes), or spread the groups over more nodes")
    }

    private static func clamped(_ byteCount: Int) -> Int { min(max(0, byteCount), sizeLimitBytes) }
}
