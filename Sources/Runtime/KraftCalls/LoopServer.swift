/// A server on the node's own loop, such as the HTTP port. It makes requests without a lock, a hop
/// or an allocation. All calls come on the loop.
package protocol LoopServer: AnyObject {
    /// A proposal ended, or a read failed before it was ready. `reply` is valid during the call.
    func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer)
    /// A read may run now, and must run at once.
    func readReady(_ token: RequestToken, _ slot: GroupSlot)
    /// A message from another node's server.
    func received(_ message: [UInt8], from node: NodeID)
    /// The connection to a node was lost. Messages sent to it may not have arrived.
    func disconnected(from node: NodeID)
    /// The turn's last request has been completed. Send the answers now.
    func turnEnds()
    /// The node is shutting down, or its disk has failed. Requests that are still open will never
    /// be completed.
    func abandoned()
    /// The node has shut down. Calls `then` when the last answers have been sent, or after a
    /// bounded time.
    func end(then: @escaping () -> Void)
}
