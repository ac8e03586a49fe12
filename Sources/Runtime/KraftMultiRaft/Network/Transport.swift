/// Carries byte streams between nodes. The default is TCP; set `KraftConfiguration.makeTransport`
/// to use another.
///
/// Confined to the node's loop: all calls are made on it, and the delegate may only be called on it
/// (use `TransportLoop.schedule` to get there from other threads). The engine alone interprets the
/// bytes.
@_documentation(visibility: internal)
public protocol Transport: AnyObject {
    /// Listens on `address` and returns the bound address. Called once, before anything else.
    ///
    /// - Throws: `configuration` if the transport can't listen on the address.
    func start(
        listen address: String, loop: any TransportLoop, delegate: any TransportDelegate
    ) throws(KraftError) -> String

    /// Dials a node. Must be answered by `transportConnected` or `transportClosed`, never from
    /// inside this call.
    func connect(_ connection: ConnectionID, to address: String)

    /// Queues the whole block after those sent before. It leaves with `flush` at the latest. Must
    /// be answered by one `transportSent` when all of it has left; after that the transport may not
    /// use the block.
    func send(_ block: Block, on connection: ConnectionID)

    /// Sends the queued blocks. The node calls this after each batch of `send` calls.
    /// `transportSent` may be called from inside.
    func flush()

    /// Closes the connection when everything sent before has left, or after a bounded time. No
    /// event follows.
    func close(_ connection: ConnectionID)

    /// Closes all connections. No event follows.
    func stop()
}

/// Receives a transport's events. To be called on the loop only.
@_documentation(visibility: internal)
public protocol TransportDelegate: AnyObject {
    /// A connection came in. Returns its id, or nil to close it at once.
    func transportAccepted() -> ConnectionID?
    func transportConnected(_ connection: ConnectionID)
    /// Bytes of the stream, valid only during the call.
    func transportReceived(_ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer)
    /// A whole block has left. Called once for each, in order.
    func transportSent(_ connection: ConnectionID, byteCount: Int)
    /// The connection ended or could not be made. Not called for connections closed with `close`.
    func transportClosed(_ connection: ConnectionID)
}

/// The loop that a transport lives on.
@_documentation(visibility: internal)
public protocol TransportLoop: AnyObject, Sendable {
    /// Runs `job` on the loop soon. Can be called from any thread.
    func schedule(_ job: @escaping @Sendable () -> Void)
}
