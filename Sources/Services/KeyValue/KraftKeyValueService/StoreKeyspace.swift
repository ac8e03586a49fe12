import KraftKeyValueCalls
import KraftMultiRaft
import KraftServer
import Synchronization

/// The store's keyspace. A node that joins has none until it has learned the cluster's routing.
final class StoreKeyspace: Sendable {
    private let keyspace = AtomicLazyReference<LoopKeyspace>()

    private let evicting = AtomicLazyReference<Evictor>()
    let counts = CacheCounts()

    /// Nil unless the node evicts keys.
    var evictor: Evictor? { evicting.load() }
    var current: LoopKeyspace? { keyspace.load() }

    func settle(_ keyspace: LoopKeyspace, evicts: Bool = false) {
        guard self.keyspace.storeIfNil(keyspace) === keyspace, evicts else { return }
        let evictor = Evictor(keyspace) { [counts] in counts.evictions.add($0, ordering: .relaxed) }
        if evicting.storeIfNil(evictor) === evictor { evictor.start() }
    }

    /// Throws a fault that another node can answer.
    func get() throws(HTTPFault) -> LoopKeyspace {
        if let current { return current }
        var fault = HTTPFault(.unavailable, "this node has not learned the routing yet")
        fault.forwardTarget = .anyHolder
        throw fault
    }
}
