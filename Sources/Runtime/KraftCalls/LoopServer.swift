/// A server that runs on the node's own event loop, such as the HTTP port. It submits proposals and
/// reads to the Raft engine directly, without a lock, a thread switch or an allocation.
///
/// The server registers with `CallHost.add`, and gives each request a token. The node reports the
/// results through these callbacks, all on the loop.
package protocol LoopServer: AnyObject {
    /// A proposal ended, or a read failed before it was ready. `reply` is valid during the call.
    func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer)
    /// The replica in this slot is fresh enough for the read. The server must run the read at once.
    func readReady(_ token: RequestToken, _ slot: GroupSlot)
    /// A message from another node's server.
    func received(_ message: [UInt8], from node: NodeID)
    /// The connection to a node was lost. Messages sent to it may not have arrived.
    func disconnected(from node: NodeID)
    /// The loop has finished a batch of events (a turn). Send the collected answers now.
    func turnEnds()
    /// The node is shutting down, or its disk has failed. Requests that are still open will never
    /// be completed.
    func abandoned()
    /// The node has shut down. Calls `then` when the last answers have been sent, or after a
    /// bounded time.
    func end(then: @escaping () -> Void)
}
