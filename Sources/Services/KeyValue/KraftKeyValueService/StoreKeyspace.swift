import KraftCache
import KraftKeyValueCalls
import KraftMultiRaft
import KraftServer
import Synchronization

/// Holds what the key-value service's HTTP routes and Redis port share: the keyspace, which routes
/// a request to its key's group, the evictor, and the cache statistics.
///
/// The keyspace is set once, possibly late: a node that joins has none until it has learned the
/// cluster's routing.
final class StoreKeyspace: Sendable {
    private let keyspace = AtomicLazyReference<LoopKeyspace>()

    private let evicting = AtomicLazyReference<Evictor>()
    let counts: CacheCounts

    /// - Parameter cache: The cache to serve; nil if `settle` brings the keyspace.
    init(_ cache: Cache? = nil) {
        counts = cache?.shared.counts ?? CacheCounts()
        if let cache { _ = keyspace.storeIfNil(cache.keyspace) }
        if let evictor = cache?.evictor { _ = evicting.storeIfNil(evictor) }
    }

    /// Nil unless the node evicts keys.
    var evictor: Evictor? { evicting.load() }
    var current: LoopKeyspace? { keyspace.load() }

    /// Sets the keyspace, and starts eviction if `evicts` is true. Only the first call has an
    /// effect.
    func settle(_ keyspace: LoopKeyspace, evicts: Bool = false) {
        guard self.keyspace.storeIfNil(keyspace) === keyspace, evicts else { return }
        let evictor = Evictor(keyspace) { [counts] in counts.evictions.add($0, ordering: .relaxed) }
        if evicting.storeIfNil(evictor) === evictor { evictor.start() }
    }

    /// Returns the keyspace. If there is none yet, throws a fault that makes the server forward the
    /// request to another node.
    func get() throws(HTTPFault) -> LoopKeyspace {
        if let current { return current }
        var fault = HTTPFault(.unavailable, "this node has not learned the routing yet")
        fault.forwardTarget = .anyHolder
        throw fault
    }
}

extension CacheCounts {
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
