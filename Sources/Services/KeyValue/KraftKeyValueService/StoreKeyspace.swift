import KraftMultiRaft
import KraftServer
import Synchronization

/// The store's keyspace. A node that joins has none until it has learned the cluster's routing.
final class StoreKeyspace: Sendable {
    private let keyspace = AtomicLazyReference<LoopKeyspace>()

    var current: LoopKeyspace? { keyspace.load() }

    func settle(_ keyspace: LoopKeyspace) { _ = self.keyspace.storeIfNil(keyspace) }

    /// Throws a fault that another node can answer.
    func get() throws(HTTPFault) -> LoopKeyspace {
        if let current { return current }
        var fault = HTTPFault(.unavailable, "this node has not learned the routing yet")
        fault.elsewhere = .anyHolder
        throw fault
    }
}
