import KraftLoop
import KraftMultiRaft

// How a service opens a TCP port for its own protocol, as the key-value store does for Redis. The
// service implements `PortHandler` for the port and `PortClient` for each connection. It gets a
// `ServicePort` for time, limits and metrics, and a `PortSocket` for each connection.
//
// Everything here runs on the node's event loop. A turn is one iteration of that loop.

/// Speaks a service's own protocol on a port. All calls come on the node's loop, and must not
/// block.
public protocol PortHandler: AnyObject {
    /// Returns the object that gets the events of a new connection.
    func accept(_ socket: PortSocket) -> any PortClient
    /// All requests of this turn of the loop have been handled. Send their answers now, in one
    /// piece for each client.
    func turnEnds()
    /// Called every five seconds after a connection was accepted, until it returns false. Use it to
    /// close clients that are stuck.
    func sweep() -> Bool
    /// The node is about to shut down, or has. No more connections are accepted. Called once.
    func stop()
    /// Whether answers are still unsent. After `stop`, the node waits up to a second for them.
    var isOwing: Bool { get }
}

/// Gets the events of one connection, on the node's loop.
public protocol PortClient: AnyObject {
    /// The bytes are valid only during the call.
    func received(_ bytes: UnsafeRawBufferPointer)
    /// The other side sends no more, but may still wait for answers.
    func inputEnded()
    /// Bytes that had to wait have been sent.
    func wrote()
    /// The connection was lost.
    func closed()
}

/// A connection of a service's port. Use it only on the node's loop.
public struct PortSocket {
    fileprivate let connection: TCPConnection

    /// The bytes that the kernel hasn't taken yet. Nothing limits them, so stop answering while
    /// they are many.
    public var queuedBytes: Int { connection.queuedBytes }
    /// The bytes that haven't reached the other side yet. Costs a system call.
    public var unsentBytes: Int { connection.unsentBytes }
    /// The other side's address. Costs a system call.
    package var peerAddress: String { connection.peerAddress }
    /// This side's address, and the socket's descriptor. Costs a system call.
    package var localEnd: (address: String, descriptor: Int32) { connection.localEnd }

    public func send(_ bytes: UnsafeRawBufferPointer) { connection.send(bytes) }
    /// Pauses or resumes `received`.
    public func setReading(_ isReading: Bool) { connection.setReading(isReading) }
    /// Keeps reads short while the client hasn't authenticated, so that it can't make the handler
    /// keep much.
    public func setUnauthenticated(_ isUnauthenticated: Bool) {
        connection.isUnauthenticated = isUnauthenticated
    }
    public func close() { connection.close() }
}

/// A port that a service has opened with ``KraftServer/listen(on:named:_:)``. Use it only on the
/// node's loop.
public final class ServicePort {
    private static let sweepIntervalMilliseconds: UInt64 = 5_000
    private static let endTimeoutNanoseconds: UInt64 = 1_000_000_000

    private let driver: NodeDriver
    private let loop: EventLoop
    private let delays: Delays
    private let meter: RequestMeter
    private var listener: TCPListener?
    private var sweeper: LoopTimer?
    private var isStopped = false

    /// Decides which requests are allowed; nil if all are. The handler must ask it about each
    /// request.
    public let gate: AccessGate?

    private init(
        _ driver: NodeDriver, _ name: String, _ gate: AccessGate?, _ slowRequests: SlowRequests
    ) {
        self.slowRequests = slowRequests
        (self.gate, meter) = (gate, driver.requestMeter(name))
        (self.driver, loop, delays) = (driver, driver.loop, Delays(driver.loop))
    }

    /// When this turn of the loop began, in nanoseconds of a monotonic clock.
    public var now: UInt64 { loop.now }
    /// The cluster's time, which is about what the groups' clocks show.
    public var clusterTime: GroupTime { driver.clusterTime }
    /// The time to tell a client. It goes back when a majority of the wall clocks do.
    package var wallTime: GroupTime { driver.wallTime }
    /// False once the node shuts down or its disk has failed.
    public var isServing: Bool { driver.acceptsRequests }
    /// Whether clients wait because the port has ``KraftServer/connectionLimit`` connections.
    public var hasWaiting: Bool { listener?.hasWaiting == true }

    package let slowRequests: SlowRequests
    /// Gets a brief observation of the node a few times a second, and whether it is being drained.
    package var observer: ((Readiness.Observation, _ isLeaving: Bool) -> Void)?

    /// Nil if the node has no memory limit.
    public var memory: MemoryStatus? { driver.memoryStatus }
    /// The most memory that the handler should use for all clients' requests. The same amount again
    /// may go to their answers.
    public var bufferLimitBytes: Int { driver.bufferLimit(upTo: KraftServer.bodyBudgetBytes) }

    /// Counts requests that have ended, for metrics and the admin page.
    ///
    /// - Parameter start: what `now` was when they arrived.
    public func count(_ ending: RequestEnding, since start: UInt64, times: Int = 1) {
        meter.count(ending, nanoseconds: now - min(now, start), times: max(0, times))
    }

    /// Calls `then` once after the delay, and never before this call returns.
    public func after(milliseconds: UInt64, then: @escaping () -> Void) {
        delays.add(milliseconds, then: then)
    }

    /// Starts listening. Returns the port's number, and the means to stop it.
    static func open(
        _ driver: NodeDriver, _ name: String, _ address: NetworkAddress, _ gate: AccessGate?,
        _ encryption: Encryption?, _ slowRequests: SlowRequests,
        _ make: (ServicePort) -> any PortHandler
    ) throws(LoopError) -> (handle: Handle, number: UInt16) {
        let port = ServicePort(driver, name, gate, slowRequests)
        let server = Server(port, make(port))
        var limits = TCPListener.Limits()
        (limits.connections, limits.letsWait) = (KraftServer.connectionLimit, true)
        port.listener = try TCPListener(
            driver.loop, address, limits: limits, encryption: encryption
        ) { [unowned server] in
            server.accept($0)
        }
        _ = driver.add(server)
        let handle = Handle { [weak server] in
            server?.stop()
            return server?.handler.isOwing == true
        } observe: { [weak port] in
            port?.observer?($0, $1)
        }
        return (handle, port.listener?.bound.port ?? 0)
    }

    /// The server's access to an open port.
    ///
    /// `@unchecked Sendable`: it is only called on the loop.
    struct Handle: @unchecked Sendable {
        /// Stops the port, and returns whether answers are still unsent.
        let windDown: () -> Bool
        let observe: (Readiness.Observation, _ isLeaving: Bool) -> Void
    }

    /// Passes the node's turns and its shutdown on to the handler.
    private final class Server: LoopServer {
        let port: ServicePort
        let handler: any PortHandler

        init(_ port: ServicePort, _ handler: any PortHandler) {
            (self.port, self.handler) = (port, handler)
        }

        func accept(_ connection: TCPConnection) -> any TCPConnectionDelegate {
            connection.staysHalfOpen = true
            if port.sweeper == nil {
                port.sweeper = LoopTimer(port.loop, everyMilliseconds: sweepIntervalMilliseconds) {
                    [unowned self] in
                    if !handler.sweep() { port.sweeper.take()?.stop() }
                }
            }
            return Events(handler.accept(PortSocket(connection: connection)))
        }

        func completed(_: RequestToken, _: Completion.Outcome, reply: UnsafeRawBufferPointer) {}
        func readReady(_: RequestToken, _: GroupSlot) {}
        func received(_ message: [UInt8], from node: NodeID) {}
        func disconnected(from node: NodeID) {}
        func turnEnds() { handler.turnEnds() }
        func abandoned() { handler.turnEnds() }

        func stop() {
            guard !port.isStopped else { return }
            port.isStopped = true
            port.listener?.close()
            handler.stop()
        }

        func end(then: @escaping () -> Void) {
            port.sweeper.take()?.stop()
            stop()
            handler.turnEnds()
            guard handler.isOwing else { return then() }
            let limit = port.now + endTimeoutNanoseconds
            port.sweeper = LoopTimer(port.loop, everyMilliseconds: 10) { [self] in
                guard !handler.isOwing || EventLoop.clock >= limit, let timer = port.sweeper.take()
                else { return }
                timer.stop()
                then()
            }
        }
    }

    /// Passes a TCP connection's events on to its `PortClient`.
    private final class Events: TCPConnectionDelegate {
        let client: any PortClient

        init(_ client: any PortClient) { self.client = client }

        func connected(_: TCPConnection) {}
        func received(_: TCPConnection, _ bytes: UnsafeRawBufferPointer) { client.received(bytes) }
        func ended(_: TCPConnection) { client.inputEnded() }
        func wrote(_: TCPConnection, _: AnyObject) { client.wrote() }
        func closed(_: TCPConnection, _: LoopError) { client.closed() }
    }
}
