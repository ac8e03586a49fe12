/// Both halves of the calls on one adapter of a node: it makes the calls of the node's program, and
/// serves those of other nodes and clients.
///
/// A call starts in the `Caller`, which finds the group and retries. An attempt goes to the
/// `GroupService` of this adapter, or through its `KeyspacePort` to that of another node. The service
/// lines commands up for locks (`LockGate`), hands them to the engine, and answers queries. The
/// `TransactionSweeper` finishes transactions whose callers are gone.
///
/// None of these has IO, a clock or random numbers of its own. They get all that from a `CallHost`, so
/// a real node and the simulator run the same code.
package struct AdapterCalls: Sendable {
    package let caller: Caller
    private let sweeper: TransactionSweeper

    /// Must be called on the host's loop.
    package init(
        _ host: any CallHost, node: NodeID, _ keyspaces: Keyspaces, requestTimeout: Duration,
        evicts: Bool
    ) {
        let calls = NodeCalls(
            host, node: node, keyspaces, requestTimeout: requestTimeout, evicts: evicts)
        keyspaces.add(calls, at: host.adapterIndex)
        caller = Caller(calls)
        sweeper = TransactionSweeper(host, node: node, caller, keyspaces)
    }

    /// Sweeps from now on, until the loop ends. Must be called on the loop once it has a keyspace.
    package func startSweeping() { sweeper.start() }
}
