import KraftServer
import Synchronization

/// This node's cache statistics for the key-value store. The HTTP and Redis ports count hits and
/// misses, and the `Evictor` counts evictions. `/metrics` and Redis's `INFO` show them.
final class CacheCounts: Sendable {
    let hits = Atomic(0)
    let misses = Atomic(0)
    /// The keys evicted from groups while this node led them.
    let evictions = Atomic(0)

    func note(hits: Int, misses: Int) {
        if hits > 0 { self.hits.add(hits, ordering: .relaxed) }
        if misses > 0 { self.misses.add(misses, ordering: .relaxed) }
    }

    var metrics: [ServiceMetric] {
        [
            ("hits", "Reads of a key that found a value.", hits.load(ordering: .relaxed)),
            ("misses", "Reads of a key that found none.", misses.load(ordering: .relaxed)),
            (
                "evictions", "Keys that this node has evicted as a leader.",
                evictions.load(ordering: .relaxed)
            ),
        ].map { name, help, count in
            ServiceMetric(
                "kraft_kv_\(name)_total", help: help, label: "", values: [("", Double(count))])
        }
    }
}
