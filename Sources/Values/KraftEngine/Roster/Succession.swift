import RaftCore

/// What a node has learnt from its peers about its own earlier data folder. The present folder
/// can't know the votes and acknowledgements that the earlier folder gave: see `Engine+Folders`.
///
/// A *store* is the random id of a data folder. The default value means that there was no earlier
/// folder.
struct Succession: Hashable {
    /// The id of the earlier folder that peers remember; 0 if there is none.
    var formerStore: UInt64 = 0
    /// The id that this folder has taken because it is an older copy of the earlier one. 0 if it
    /// uses the id in its log.
    var newStore: UInt64 = 0
    /// This folder had begun a cluster of its own. The node connects to nobody, because rejoining
    /// would delete what that cluster has acknowledged.
    var staysApart = false
}

extension Succession {
    /// Reads the value from the log, which stores it as the node's `PeerIdentity` of itself.
    init(of node: NodeID, in lists: NodeLists) {
        let record = lists.neighbours.first { $0.node == node }?.identity ?? PeerIdentity()
        self.init(
            formerStore: record.store, newStore: record.boot, staysApart: record.bootCount != 0)
    }

    /// The value packed into the fields of a `PeerIdentity`, for the log.
    var record: PeerIdentity {
        PeerIdentity(store: formerStore, bootCount: staysApart ? 1 : 0, boot: newStore)
    }
}
