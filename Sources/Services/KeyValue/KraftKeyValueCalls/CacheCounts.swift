import Synchronization

/// This node's cache statistics for one keyspace of the key-value store. Readers count hits and
/// misses, and the `Evictor` counts evictions. `/metrics` and Redis's `INFO` show them.
package final class CacheCounts: Sendable {
    package let hits = Atomic(0)
    package let misses = Atomic(0)
    /// The keys evicted from groups while this node led them.
    package let evictions = Atomic(0)

    package init() {}

    package func note(hits: Int, misses: Int) {
        if hits > 0 { self.hits.add(hits, ordering: .relaxed) }
        if misses > 0 { self.misses.add(misses, ordering: .relaxed) }
    }
}
