/// Wires up the calls to keyspaces on one adapter (event loop) of a node. The adapter both makes
/// the calls of the node's own program, and serves those of other nodes and clients.
///
/// Any node accepts a call for any key, so that programs needn't know where replicas are. A call
/// passes through these parts:
///
/// 1. The `Caller` finds the key's group, picks a replica and owns all retries. `NodeCalls` is its
///    view of this node.
/// 2. If the replica is on another node or adapter, the `KeyspacePort` sends the attempt there and
///    matches the answer to it. The receiver finds the keyspace and its adapter in `Keyspaces`.
/// 3. The `GroupService` beside the replica executes the attempt. It proposes a command to the
///    engine. It answers a query from the state machine, once the engine confirms that the state is
///    fresh enough. `HostedKeyspace` supplies all that depends on the state machine's type.
/// 4. On a leader, the `LockGate` may first hold a command back while a transaction has its keys,
///    so that contended commands don't fill the log with refusals.
/// 5. `CommandTrials` runs a program's early commands twice, and refuses those that aren't deterministic.
///
/// The serving side never proposes a command twice and never picks another replica. Only the
/// `Caller` knows whether an earlier attempt may have taken effect, so only it can retry safely.
///
/// The `TransactionSweeper` runs beside these parts. It finishes transactions whose coordinators
/// have died, so that their locks don't stay forever. The `Migrator` takes SQL schemas through their
/// steps.
///
/// None of these parts has IO, a clock or random numbers of its own. They get all that from a
/// `CallHost`, so a real node and the simulator run the same code.
package struct AdapterCalls: Sendable {
    package let caller: Caller
    package let migrator: Migrator
    private let sweeper: TransactionSweeper
    private let service: GroupService

    /// Must be called on the host's loop.
    package init(
        _ host: any CallHost, node: NodeID, _ keyspaces: Keyspaces, requestTimeout: Duration,
        evicts: Bool
    ) {
        let calls = NodeCalls(
            host, node: node, keyspaces, requestTimeout: requestTimeout, evicts: evicts)
        keyspaces.add(calls, at: host.adapterIndex)
        (caller, migrator) = (Caller(calls, observer: calls.service.observer), calls.migrator)
        sweeper = TransactionSweeper(host, node: node, caller, keyspaces)
        service = calls.service
    }

    /// See `GroupService.sampleKeys`. Call it on the loop.
    package func sampleKeys(of replicas: [(name: GroupName, rate: Double)]) {
        service.sampleKeys(of: replicas)
    }

    /// Starts the `TransactionSweeper`, which runs until the loop ends. Call it on the loop, once
    /// the adapter has a keyspace.
    package func startSweeping(delegate: any SweepDelegate) { sweeper.start(delegate: delegate) }
}
