import KraftLoop
import KraftMultiRaft
import Logging
import ServiceLifecycle
import Synchronization

/// PLACEHOLDER
public final class KraftServer: Service, Sendable {
    /// The limit of open connections of a port. Further ones wait in the kernel's queue.
    public static let connectionLimit = OpenFiles.connectionLimit(most: 4_096, ports: 2)
    /// The limit of bytes in the bodies of all requests in flight. Beyond it requests are
    /// `overloaded`.
    public static let bodyBudgetBytes = 256 << 20

    /// How long `/readyz` fails while all else is served, before the server stops.
    private static let noticeTime = Duration.milliseconds(500)
    /// How long requests that are under way may take after that.
    private static let lastRequestsTime = Duration.seconds(2)

    /// The node that is served.
    public let kraft: KraftMultiRaft
    let book: AddressBook
    let relay: Relay
    let dispatcher: Dispatcher
    let browsers: BrowserPolicy
    /// What is wrong with the ports that it has opened.
    let exposures = Mutex([String]())
    /// `/readyz` fails, because the server is about to stop.
    let isLeaving = Atomic(false)
    private let servicePorts = Mutex([ServicePort.WindDown]())
    private let http: String
    private let services: [any KraftService]
    private let hasRun = Atomic(false)

    /// - `http`: where to listen, as `host:port`. Port 0 picks a free one.
    /// - `services`: they are started in this order. If two routes fit a request, the earlier one gets it.
    /// - `browsers`: which web pages may use the port.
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
    /// At a graceful shutdown, `/readyz` fails for half a second first. Requests that are under way then have two
    /// seconds to end before the port closes.
    ///
    /// Throws `configuration` if it can't listen, and what the node's start or a service throws.
    public func run() async throws { try await run { _ in } }

    /// Like ``run()``, and calls `onListening` with the port's address once it is open.
    public func run(onListening: @Sendable (String) async -> Void) async throws {
        guard !hasRun.exchange(true, ordering: .relaxed) else {
            throw KraftError(.conflict, "a server runs only once")
        }
        try await kraft.waitUntilStarted()
        let arrangement = ArrangementRoutes(self, services)
        let cluster = ClusterHandler(self, services)
        dispatcher.begin(
            with: cluster.routes + arrangement.routes + BackupHandler(self).routes
                + WatchRoutes(self).routes,
            serviceCount: services.count)
        defer { dispatcher.end() }
        // Services may wait for the cluster. If that waits to be founded, only the port can end the wait.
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
        kraft.agent.setCourier(EarlierNodes(self).deliver)
        defer {
            relay.attach(nil)
            kraft.agent.setCourier(nil)
        }
        // Not children of this task: they go on while the services drain.
        let work = Task {
            do { try await serve(startsServices: listensFirst) } catch {
                ender.finish(throwing: error)
            }
        }
        await announce(address)
        // If the program's own info leaves no room, health can't compare the nodes' settings.
        let protection = Protection(kraft.configuration)
        try? await kraft.amendInfo(["auth": protection.tokens.rawValue, "tls": protection.tls])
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

    /// Tells load balancers to go elsewhere, then takes no more requests, and waits for those under way.
    package func leave() async {
        isLeaving.store(true, ordering: .relaxed)
        try? await Task.sleep(for: KraftServer.noticeTime)
        let end = ContinuousClock.now + KraftServer.lastRequestsTime
        await Backoff(every: .milliseconds(10)).poll(until: end) {
            let (port, others) = (relay.port, servicePorts.withLock { $0 })
            return await kraft.onDriver { _ in
                (others.map { $0.run() } + [port?.windDown() == true]).contains(true)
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

    /// Tells the other nodes where this port is. They can't use an address like `0.0.0.0`, so then the host is
    /// that of the peer port.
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
            // Then other nodes can't pass requests on to this one. Everything else works.
            kraft.logger.warning(
                "other nodes don't learn this node's HTTP port", metadata: ["error": "\(error)"])
        }
    }

    /// Opens another port on the node's loop, for a service's own protocol. It stays open until the server stops gracefully, or the
    /// node shuts down.
    ///
    /// - `address`: `host:port`. Port 0 picks a free one.
    /// - `name`: stands for it in `KraftConfiguration.tlsOptional`, in metrics and in warnings.
    /// - `make`: is called once, on the loop.
    ///
    /// Returns the port's address. Throws `configuration` if it can't listen.
    public func listen(
        on address: String, named name: String,
        _ make: @escaping @Sendable (ServicePort) -> any PortHandler
    ) async throws(KraftError) -> String {
        let opened = try await open(address, name) { [kraft] driver, address throws(LoopError) in
            let (gate, encryption) = (
                kraft.configuration.gate, kraft.configuration.encryption(of: name)
            )
            return try ServicePort.open(driver, name, address, gate, encryption, make)
        }
        servicePorts.withLock { $0.append(opened.port) }
        return opened.address
    }

    /// Opens a port on the node's loop. Returns it with its address.
    private func open<Port: Sendable>(
        _ listen: String, _ name: String,
        _ make: @escaping @Sendable (NodeDriver, NetworkAddress) throws(LoopError) -> (Port, UInt16)
    ) async throws(KraftError) -> (port: Port, address: String) {
        guard let wanted = NetworkAddress(listen) else {
            throw KraftError(.configuration, "listen on '\(listen)': expected host:port")
        }
        let address: NetworkAddress
        do { address = try wanted.local() } catch {
            throw KraftError(.configuration, error.description)
        }
        let opened = await kraft.onDriver { driver in
            Result { () throws(LoopError) in try make(driver, address) }
        }
        switch opened {
        case .success((let port, let bound))?:
            if let exposure = kraft.configuration.exposure(
                of: name, at: NetworkAddress(host: address.host, port: bound))
            {
                kraft.logger.warning("\(exposure)")
                exposures.withLock { $0.append(exposure) }
            }
            return (port, NetworkAddress(host: wanted.host, port: bound).description)
        case .failure(let error)?: throw KraftError(.configuration, error.description)
        case nil: throw KraftError(.unavailable, "the node is not running")
        }
    }

    /// Whether the request's token allows something more, for answers that list only what a client may see.
    public func allows(_ access: AccessRequest, for request: ServerRequest) -> Bool {
        guard let gate = kraft.configuration.gate, let identity = request.identity else {
            return true
        }
        return (try? gate.check(identity, access)) != nil
    }

    /// Answers a request with `here`. If that throws a fault with `elsewhere`, another node answers. The server does
    /// this for each route; call it to see or change the other node's answer.
    public func passingOn(
        _ request: ServerRequest, _ here: () async throws -> HTTPAnswer
    ) async throws(HTTPFault) -> HTTPAnswer {
        try await dispatcher.passingOn(request, here)
    }
}
