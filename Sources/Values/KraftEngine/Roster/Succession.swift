import RaftCore

/// What a node has learnt from its peers about its own earlier data folder. The present folder
/// can't know the votes and acknowledgements that the earlier folder gave: see `Engine+Folders`.
struct Succession: Hashable {
    /// The folder that others remember, and whose promises this one can't know. 0: none.
    var formerStore: UInt64 = 0
    /// The id that this folder has taken, because it is an older copy. 0: that of its log.
    var newStore: UInt64 = 0
    /// The folder had begun a cluster of its own. It connects to nobody, because healing would delete
    /// what that cluster has acknowledged.
    var staysApart = false
}

extension Succession {
    /// The log has it as the identity of the node itself.
    init(of node: NodeID, in lists: NodeLists) {
        let record = lists.neighbours.first { $0.node == node }?.identity ?? PeerIdentity()
        self.init(
            formerStore: record.store, newStore: record.boot, staysApart: record.bootCount != 0)
    }

    var record: PeerIdentity {
        PeerIdentity(store: formerStore, bootCount: staysApart ? 1 : 0, boot: newStore)
    }
}
