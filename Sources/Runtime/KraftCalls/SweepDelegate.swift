/// The node's control plane, as a `TransactionSweeper` sees it. Each sweep repeats what it has found.
package protocol SweepDelegate: Sendable {
    /// Makes one attempt to resolve a leftover with the help of other nodes.
    func clean(_ leftover: TransactionLeftover, of keyspace: String) async
    /// A lock has long been waiting for the decision of a primary in another keyspace.
    func foundStuckLock(on key: KeyBytes, in group: GroupName, waitingFor keyspace: String)
    func foundRefusedAdvance(in group: GroupName, because reason: String)
    func foundUnreadableRecord(_ key: [UInt8], in group: GroupName)
}
