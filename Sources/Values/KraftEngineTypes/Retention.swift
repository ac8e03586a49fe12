import RaftCore

/// How much of its past a cluster remembers at least. Older facts are forgotten once nothing needs
/// them, so an old cluster costs what a young one does. Only simulations lower these values. See
/// docs/decisions/0092-an-old-cluster.md.
package struct Retention: Hashable, Sendable {
    /// The groups from which one group has taken keys.
    package var givers: Int = 4_096
    /// The nodes that have left the cluster.
    package var formerNodes: Int = 16
    /// The tombstones of removed groups, on each node and in the directory.
    package var tombstones: Int = 4_096

    package init() {}

    /// How many tombstones are considered at once.
    package var tombstoneBatch: Int { max(1, tombstones / 16) }
}
