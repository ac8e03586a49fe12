import KraftLoop
import KraftMultiRaft
import Logging
import ServiceLifecycle
import Synchronization

/// Serves a node over HTTP: its groups, the cluster, backups, health, metrics, the admin page, and
/// the routes of services.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// try await KraftServer(kraft, http: "127.0.0.1:8001").run()
/// ```
///
/// The server neither starts the node nor shuts it down. In a `ServiceGroup`, list it after the
/// node. It adds `http=host:port` to the node's `info`, so that other nodes forward requests to it.
///
/// The server has no state that must outlive the process, and knows no service's keys or commands.
/// Each `KraftService` opens its own keyspaces and contributes its routes. A request goes through
/// these steps:
///
/// 1. The port parses the request's head on the node's event loop, and finds the route.
/// 2. The server checks the `BrowserPolicy`, and the token against the route's `Permission`.
/// 3. The port collects the body. All bodies in flight share one budget, `bodyBudgetBytes`.
/// 4. The route answers, either on the loop or in a task. The loop saves two thread switches, and
///    all requests that arrive in one iteration of the loop are proposed together.
/// 5. If the route throws a fault with a `forwardTarget`, the server forwards the request to
///    another node, over the existing connection between the peers. So a client needn't know which
///    nodes hold a group. Streamed backups and restores aren't forwarded.
///
/// Every error but `outcome_unknown` guarantees that the request did not take effect.
public final class KraftServer: Service, Sendable {
    /// The limit of open connections of a port. Further ones wait in the kernel's queue.
    public static let connectionLimit = OpenFiles.connectionLimit(most: 4_096, ports: 2)
    /// The limit of bytes in the bodies of all requests in flight. Beyond it requests are
    /// `overloaded`.
    public static let bodyBudgetBytes = 256 << 20

    /// At a shutdown, `/readyz` fails for this long while other requests are still served.
    private static let noticeTime = Duration.milliseconds(500)
    /// How long requests in flight may take after that.
    private static let lastRequestsTime = Duration.seconds(2)

    /// The node that is served.
    public let kraft: KraftMultiRaft
    let book: AddressBook
    let relay: Relay
    let dispatcher: Dispatcher
    package let browsers: BrowserPolicy
    /// `/readyz` fails, because the server is about to stop.
    let isLeaving = Atomic(false)
    let servicePorts = Mutex([ServicePort.Handle]())
    let http: String
    private let services: [any KraftService]
    private let hasRun = Atomic(false)

    /// Creates a server. It opens no port until `run`.
    ///
    /// - Parameter kraft: The node to serve.
    /// - Parameter http: Where to listen, as `host:port`. Port 0 picks a free port.
    /// - Parameter services: The services, which are started in this order. If two routes match a
    ///   request, the earlier route gets it.
    /// - Parameter browsers: Which web pages may use the port.
    public init(
        _ kraft: KraftMultiRaft, http: String, services: [any KraftService] = [],
        browsers: BrowserPolicy = BrowserPolicy()
    ) {
        (self.kraft, self.http, self.services, self.browsers) = (kraft, http, services, browsers)
        book = AddressBook(manager: kraft)
        relay = Relay(manager: kraft)
        dispatcher = Dispatcher(kraft: kraft, relay: relay, book: book)
    }

    /// Serves until graceful shutdown, cancellation, or the end of the node. Can be called once.
    ///
    /// At a graceful shutdown, `/readyz` fails for half a second first. Requests in flight then
    /// have two seconds to end before the port closes.
    ///
    /// - Throws: `configuration` if the server can't listen, or would listen beyond loopback without
    ///   the node's `gate` or `isInsecure`; any error of the node's start or of a service.
    public func run() async throws { try await run { _ in } }

    /// Like ``run()``, and calls `onListening` with the port's address once it is open.
    public func run(onListening: @Sendable (String) async -> Void) async throws {
        guard !hasRun.exchange(true, ordering: .relaxed) else {
            throw KraftError(.conflict, "a server runs only once")
        }
        // A service's start may take long, and a mistake should show at once.
        _ = try localAddress(of: http, "http")
        try await kraft.waitUntilStarted()
        let arrangement = ArrangementRoutes(self, services)
        let cluster = ClusterHandler(self, services)
        dispatcher.begin(
            with: cluster.routes + arrangement.routes + BackupHandler(self, services).routes
                + WatchRoutes(self).routes,
            serviceCount: services.count)
        defer { dispatcher.end() }
        // A service's start may wait for the cluster. A cluster that awaits initialization needs
        // the port for that, so in this case the port opens before the services start.
        let listensFirst = await kraft.awaitsInitialization
        if !listensFirst {
            for service in services { try await start(service) }
        }
        await cluster.begin()
        let (ends, ender) = AsyncThrowingStream<Never, any Error>.makeStream()
        let (port, address) = try await open(http, "http") {
            [self] driver, address throws(LoopError) in
            let port = try HTTPPort(driver, self, listen: address) { ender.finish() }
            return (port, port.boundPort)
        }
        relay.attach(port)
        defer { relay.attach(nil) }
        // The services run in an unstructured task, so that they keep running while they drain.
        let work = Task {
            do { try await serve(startsServices: listensFirst) } catch {
                ender.finish(throwing: error)
            }
        }
        await announce(address)
        // Tell the peers this node's security settings, so that health checks can compare them.
        // This fails if the node's info is full, and then only that comparison is missing.
        let protection = Protection(kraft.configuration)
        try? await kraft.amendInfo(["auth": protection.tokens.rawValue, "tls": protection.tls])
        let announcing = Task { await kraft.announceAuthorities() }
        defer { announcing.cancel() }
        let watching = Task { await watchServing(port) }
        defer { watching.cancel() }
        await onListening(address)
        var failure: (any Error)?
        await withGracefulShutdownHandler {
            do { for try await _ in ends {} } catch { failure = error }
        } onGracefulShutdown: {
            Task {
                await self.leave()
                ender.finish()
            }
        }
        port.loop.execute { port.stop() }
        await Task { for service in services { await service.drain() } }.value
        work.cancel()
        if let failure { throw failure }
    }

    /// Fails `/readyz` so that load balancers stop sending requests. Then stops accepting requests,
    /// and waits for those in flight.
    package func leave() async {
        isLeaving.store(true, ordering: .relaxed)
        try? await Task.sleep(for: KraftServer.noticeTime)
        let end = ContinuousClock.now + KraftServer.lastRequestsTime
        await Backoff(every: .milliseconds(10)).poll(until: end) {
            let (port, others) = (relay.port, servicePorts.withLock { $0 })
            return await kraft.onDriver { _ in
                let isBusy = (others.map { $0.windDown() } + [port?.windDown() == true])
                    .contains(true)
                // In the same turn, or a request could still begin and be cut off by the shutdown.
                if !isBusy { port?.stop() }
                return isBusy
            } != true
        }
    }

    private func start(_ service: any KraftService) async throws {
        dispatcher.add(try await service.start(on: self), of: service.metricLabel)
    }

    private func serve(startsServices: Bool) async throws {
        let (failures, fail) = AsyncThrowingStream<Never, any Error>.makeStream()
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for service in services {
                if startsServices { try await start(service) }
                tasks.addTask {
                    do { try await service.run() } catch { fail.finish(throwing: error) }
                }
            }
            for try await _ in failures {}
        }
    }

    /// Tells the other nodes where this port is. They can't use an address like `0.0.0.0`, so for
    /// such an address the host of the peer port is announced.
    private func announce(_ bound: String) async {
        book.own = bound
        guard var address = NetworkAddress(bound) else { return }
        if address.isWildcard {
            guard let peer = kraft.address.flatMap({ NetworkAddress($0) }), !peer.isWildcard else {
                return
            }
            address.host = peer.host
        }
        book.own = address.description
        do throws(KraftError) { try await kraft.amendInfo(["http": address.description]) } catch {
            // Then other nodes can't forward requests to this node. Everything else works.
            kraft.logger.warning(
                "other nodes don't learn this node's HTTP port", metadata: ["error": "\(error)"])
        }
    }

    /// Opens another port on the node's loop, for a service's own protocol. The port stays open
    /// until the server stops gracefully, or the node shuts down.
    ///
    /// - Parameter address: `host:port`. Port 0 picks a free port.
    /// - Parameter name: The port's name in `KraftConfiguration.tlsOptional`, in metrics and in
    ///   warnings.
    /// - Parameter make: Creates the handler. It is called once, on the loop.
    /// - Returns: The port's address.
    /// - Throws: `configuration` if the server can't listen, or the port would be unprotected.
    public func listen(
        on address: String, named name: String,
        _ make: @escaping @Sendable (ServicePort) -> any PortHandler
    ) async throws(KraftError) -> String {
        let opened = try await open(address, name) { [kraft] driver, address throws(LoopError) in
            let (gate, encryption) = (
                kraft.configuration.gate, kraft.configuration.encryption(of: name)
            )
            return try ServicePort.open(
                driver, name, address, gate, encryption, kraft.keyspaces.slowRequests, make)
        }
        servicePorts.withLock { $0.append(opened.port) }
        return opened.address
    }

    /// Where a port is to listen, as it was given and with its name resolved. Throws `configuration` if
    /// it can't listen there, or would be unprotected.
    private func localAddress(of listen: String, _ name: String) throws(KraftError)
        -> (given: NetworkAddress, resolved: NetworkAddress)
    {
        guard let given = NetworkAddress(listen) else {
            throw KraftError(.configuration, "listen on '\(listen)': expected host:port")
        }
        let resolved: NetworkAddress
        do { resolved = try given.local() } catch {
            throw KraftError(.configuration, error.description)
        }
        // Only the node's own port may have the rule of that name.
        try kraft.configuration.checkProtection(of: name == "peer" ? "service" : name, at: resolved)
        return (given, resolved)
    }

    /// Opens a port on the node's loop. Returns it with its address.
    private func open<Port: Sendable>(
        _ listen: String, _ name: String,
        _ make: @escaping @Sendable (NodeDriver, NetworkAddress) throws(LoopError) -> (Port, UInt16)
    ) async throws(KraftError) -> (port: Port, address: String) {
        let (wanted, address): (NetworkAddress, NetworkAddress) = try localAddress(of: listen, name)
        let opened = await kraft.onDriver { driver in
            Result { () throws(LoopError) in try make(driver, address) }
        }
        switch opened {
        case .success((let port, let bound))?:
            if let exposure = kraft.configuration.exposure(
                of: name, at: NetworkAddress(host: address.host, port: bound))
            {
                kraft.logger.warning("\(exposure)")
                kraft.control.serverExposures.withLock { $0.append(exposure) }
            }
            return (port, NetworkAddress(host: wanted.host, port: bound).description)
        case .failure(let error)?: throw KraftError(.configuration, error.description)
        case nil: throw KraftError(.unavailable, "the node is not running")
        }
    }

    /// Whether the request's token also allows `access`. Use it for answers that list only what a
    /// client may see.
    public func allows(_ access: AccessRequest, for request: ServerRequest) -> Bool {
        guard let gate = kraft.configuration.gate, let identity = request.identity else {
            return true
        }
        return (try? gate.check(identity, access)) != nil
    }

    /// Answers a request with `here`, and forwards it to another node if `here` throws a fault with
    /// a `forwardTarget`. The server does this for each route; call it to see or change the other
    /// node's answer.
    public func forwarding(
        _ request: ServerRequest, _ here: () async throws -> HTTPAnswer
    ) async throws(HTTPFault) -> HTTPAnswer {
        try await dispatcher.forwarding(request, here)
    }
}
