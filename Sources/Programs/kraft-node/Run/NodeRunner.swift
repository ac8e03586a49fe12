import Foundation
import KraftKeyValueService
import KraftMultiRaft
import KraftQueueService
import KraftServer
import KraftTokens
import KraftVectorService
import Logging

/// Runs the server process of `kraft-node run`, from validated settings to its exit:
///
/// 1. It checks the ports and the data folder (`enter`).
/// 2. It starts the multi-Raft node, and opens the key-value store's groups (`openGroups`).
/// 3. It serves HTTP and Redis until a signal or a failure arrives (`serve`).
/// 4. It shuts down in order.
struct NodeRunner {
    let settings: NodeSettings
    let logger: Logger

    /// The services that the node offers in addition to the key-value store.
    static func services(_ tokens: AccessTokens?) -> [any KraftService] {
        [
            QueueService(tokens: tokens),
            VectorService(),
            LockService(),
        ]
    }

    /// Events that the process reacts to.
    private enum Event: Sendable {
        case listening(http: String, redis: String?)
        /// A node that joined has learned from a peer how the cluster maps keys to groups.
        case learned(BootstrapRouting)
        /// A node whose record says that placement is manual has seen the directory.
        case sawDirectory
        case signalled(signal: Int32)
        /// `VolumeService` has stored a plan, which the next start applies.
        case planStored
        case httpEnded(reason: String)
        /// A write to the log has failed, so the node may send nothing more.
        case fenced(reason: String)
        /// The groups can't be opened, or the cluster requires tokens and this node has none.
        case notOpened(KraftError)
    }

    init(_ settings: NodeSettings) {
        self.settings = settings
        LoggingSystem.bootstrap { LineLogHandler(label: $0, format: settings.logFormat) }
        var logger = Logger(label: "kraft-node")
        logger.logLevel = settings.logLevel
        logger[metadataKey: "node"] = "\(settings.node)"
        self.logger = logger
    }

    var file: NodeRecordFile { NodeRecordFile(directory: settings.dataDirectory) }

    private var restarts: Bool { VolumeService.hasPlan(in: settings.dataDirectory) }

    /// Returns after an orderly shutdown.
    func run() async throws(NodeFailure) {
        let (events, post) = AsyncStream.makeStream(
            of: Event.self, bufferingPolicy: .bufferingOldest(64))
        let signals = ShutdownSignals { post.yield(.signalled(signal: $0)) }
        defer { withExtendedLifetime(signals) {} }
        let entry = try await enter()
        let exporter: SpanExporter? = settings.tracing.url.map {
            SpanExporter.install(
                url: $0, node: settings.node, clusterID: settings.clusterID, logger)
        }
        let hadFolder = FileManager.default.fileExists(atPath: settings.dataDirectory)
        do throws(KraftError) {
            var configuration = configuration(entry)
            let tokens = try settings.security.apply(to: &configuration)
            let protection = Protection(configuration)
            // If the system chooses the port, it is announced once it is known.
            configuration.info = info(
                http: settings.reachableHTTP(own: entry.address), entry.record, protection)
            try requirement(protection).checkFolder()
            try PortCheck(settings: settings, logger: logger).checkProtection(by: configuration)
            try VolumeService.applyPlan(in: settings.dataDirectory, logger)
            let manager = try KraftMultiRaft(configuration)
            try await manager.start()
            do throws(KraftError) {
                if entry.isNew || entry.isChanged { try file.write(entry.record) }
                KnownFolder.Addresses(listen: settings.listen, own: entry.address).write(
                    to: settings.dataDirectory)
                await manager.setAwaitsReassignment(
                    VolumeService.isUnfinished(in: settings.dataDirectory))
                // A node that waits for `kraft-node init` opens its groups later, in `serve`,
                // because that command arrives through the HTTP port.
                let isOpen = await !manager.awaitsInitialization
                if isOpen { try await openGroups(manager, entry) }
                signals.serve()
                let (failure, isUnknown) = try await serve(
                    manager, tokens, entry, isOpen: isOpen, events, post)
                await exporter?.stop()
                // The node never got into the cluster, so leave no half-used folder behind.
                if isUnknown {
                    try file.clearLeftOvers()
                    if !hadFolder { removeEmptyFolder() }
                }
                if let failure { throw failure }
            } catch {
                await manager.shutdown()
                guard manager.isFenced, error.code != .storage else { throw error }
                // The log has failed, and the error is only a consequence of that.
                throw KraftError(.storage, "the disk failed: \(error.message)")
            }
        } catch {
            throw PortCheck(settings: settings, logger: logger).failure(afterCheck: error)
        }
        if restarts, let reason = signals.restartProcess() {
            throw NodeFailure(NodeExit.internalError, "the node can't restart itself: \(reason)")
        }
    }

    private func configuration(_ entry: NodeEntry) -> KraftConfiguration {
        var configuration = KraftConfiguration(
            node: settings.node, dataDirectory: settings.dataDirectory,
            listen: settings.listen.description, peers: entry.peers)
        (configuration.join, configuration.seeds) = (entry.join, entry.seeds)
        configuration.founding = entry.founding
        configuration.firstGroups = Set(entry.record.routing?.groups ?? [])
        let isLarge: Bool = entry.founding.members.count > Membership.memberLimit
        configuration.foundingCopies = settings.copies ?? (isLarge ? PlacementPolicy().copies : nil)
        configuration.awaitsInitialization = settings.foundsOnInit
        configuration.clusterID = settings.clusterID
        configuration.advertise = entry.address?.description
        configuration.logger = logger
        configuration.machines = MachineProvider { [services = NodeRunner.services(nil)] in
            KeyValueService.owns($0, beside: services) ? KeyValueService.makeStore() : nil
        }
        configuration.datacenter = settings.datacenter
        configuration.placement = entry.record.foundsDirectory ? .automatic : .asOthers
        settings.timing.apply(to: &configuration.timing)
        settings.storage.apply(to: &configuration)
        settings.memory.apply(to: &configuration)
        settings.tracing.apply(to: &configuration)
        if let limit = configuration.maxMemoryBytes {
            logger.info(
                "memory is limited",
                metadata: [
                    "bytes": "\(limit)", "when_full": settings.memory.evicts ? "evict" : "refuse",
                ])
        }
        return configuration
    }

    /// The text that this node announces to its peers: its HTTP address, routing, version and so
    /// on.
    private func info(http: String?, _ record: NodeRecord, _ protection: Protection) -> String {
        var info = NodeInfo(
            http: http,
            routing: record.routing.map { .init(router: $0.name, groupCount: $0.groupCount) },
            hasDirectory: record.placement == .automatic,
            datacenter: settings.datacenter, version: KraftNode.shortVersion,
            isManualByDefault: record.placement == .manual
        )
        info.protection = protection
        return info.text
    }

    private func requirement(_ protection: Protection) -> TokenRequirement {
        TokenRequirement(
            in: settings.dataDirectory, tokens: protection.tokens,
            isTurnedOff: settings.security.isAuthOff)
    }

    // MARK: Serving

    /// Serves until a signal or a failure, then shuts down. Returns the failure, if any, and
    /// whether the node was still waiting to be let into its cluster.
    private func serve(
        _ manager: KraftMultiRaft, _ tokens: AccessTokens?, _ entry: NodeEntry, isOpen: Bool,
        _ events: AsyncStream<Event>,
        _ post: AsyncStream<Event>.Continuation
    ) async throws(KraftError) -> (KraftError?, isUnknown: Bool) {
        let record = entry.record
        let requirement = requirement(Protection(manager.configuration))
        if let rejection = await requirement.rejection(by: manager) { throw rejection }
        let services = NodeRunner.services(tokens)
        let store = KeyValueService(
            manager, router: try record.routing.map(NodeRunner.router),
            redis: settings.redis?.description, redisOrder: settings.redisOrder,
            participants: services.compactMap { $0 as? any TransactionParticipant })
        let volumes = VolumeService(directory: settings.dataDirectory) { post.yield(.planStored) }
        let server = KraftServer(
            manager, http: settings.http.description,
            services: (tokens.map { [$0] } ?? []) + [volumes, store] + services,
            browsers: settings.security.browsers)
        let serving = Task {
            do {
                try await server.run {
                    post.yield(.listening(http: $0, redis: await store.redisAddress()))
                }
                post.yield(.httpEnded(reason: "stopped"))
            } catch {
                post.yield(.httpEnded(reason: (error as? KraftError)?.message ?? "\(error)"))
            }
        }
        return await withTaskGroup(of: Void.self) { tasks in
            tasks.addTask {
                for await event in manager.events {
                    switch event {
                    case .fenced(let reason): post.yield(.fenced(reason: reason))
                    case .snapshot(let now) where now.isFenced:
                        post.yield(.fenced(reason: "the disk failed while the node started"))
                    default: continue
                    }
                }
            }
            tasks.addTask {
                guard let rejection = await requirement.watch(manager) else { return }
                post.yield(.notOpened(rejection))
                // This closes all ports to requests at once.
                await manager.shutdown()
            }
            if !isOpen {
                tasks.addTask {
                    do throws(KraftError) { try await openGroups(manager, entry) } catch {
                        post.yield(.notOpened(error))
                    }
                }
            }
            if record.routing == nil {
                tasks.addTask {
                    if let learned = await learnRouting(manager) { post.yield(learned) }
                }
            }
            if record.placement == .manual {
                tasks.addTask {
                    let backoff = Backoff(from: .milliseconds(20), upTo: .milliseconds(500))
                    let hasSeen: Bool = await backoff.poll { manager.hasSeenDirectory }
                    if hasSeen { post.yield(.sawDirectory) }
                }
            }
            let failure = await waitForEnd(manager, store, entry, events)
            if !restarts { Supervisor.tell("STOPPING=1") }
            if failure == nil { await server.leave() }
            serving.cancel()
            await serving.value
            let status = await manager.status()
            let isUnknown = status.isJoining && !status.dialFailures.isEmpty
            await manager.shutdown()
            tasks.cancelAll()
            return (failure, isUnknown)
        }
    }

    private static func router(_ routing: BootstrapRouting) throws(KraftError) -> Router {
        do throws(RoutingError) {
            return try routing.router()
        } catch {
            throw KraftError(.configuration, "groups: \(error)")
        }
    }

    /// Handles events until one ends the process. Returns the failure, or nil after a signal.
    private func waitForEnd(
        _ manager: KraftMultiRaft, _ store: KeyValueService, _ entry: NodeEntry,
        _ events: AsyncStream<Event>
    ) async -> KraftError? {
        var record = entry.record
        var http = settings.reachableHTTP(own: entry.address)
        for await event in events {
            switch event {
            case .listening(let bound, let redis):
                http = settings.reachableHTTP(own: entry.address, bound: bound)
                await publishInfo(manager, http, record)
                announce(bound, redis, peer: manager.boundAddress ?? settings.listen.description)
            case .sawDirectory:
                record.placement = .automatic
                // If this fails, the next start sees the directory again.
                do throws(KraftError) { try file.write(record) } catch {
                    logger.warning(
                        "the data folder doesn't record the placement",
                        metadata: ["error": "\(error)"])
                }
                await publishInfo(manager, http, record)
            case .learned(let routing):
                record.routing = routing
                do throws(KraftError) {
                    try file.write(record)
                    try await store.settle(try NodeRunner.router(routing))
                } catch {
                    return error
                }
                await publishInfo(manager, http, record)
                logger.notice(
                    "learned the cluster's routing",
                    metadata: [
                        "router": "\(routing.name)", "groups": "\(routing.groupCount)",
                    ])
            case .signalled(let signal):
                logger.info("shutting down", metadata: ["signal": "\(signal)"])
                return nil
            case .planStored: return nil
            case .notOpened(let error): return error
            case .httpEnded(let reason):
                return KraftError(.configuration, "http: can't serve \(settings.http): \(reason)")
            case .fenced(let reason):
                logger.critical(
                    "the disk failed; the node stops", metadata: ["reason": "\(reason)"])
                return KraftError(.storage, reason)
            }
        }
        return nil
    }

    /// Announces this node's info to its peers, and records for the next start whether it requires
    /// tokens.
    private func publishInfo(
        _ manager: KraftMultiRaft, _ http: String?, _ record: NodeRecord
    ) async {
        let protection = Protection(manager.configuration)
        if record.routing != nil {
            do { try requirement(protection).record() } catch {
                logger.warning(
                    "the data folder doesn't record whether tokens are required",
                    metadata: ["error": "\(error)"])
            }
        }
        do throws(KraftError) {
            try await manager.setInfo(info(http: http, record, protection))
        } catch {
            // Then other nodes can't forward requests to this one. Everything else works.
            logger.warning(
                "other nodes don't learn this node's HTTP port", metadata: ["error": "\(error)"])
        }
    }

    /// Learns the cluster's routing from the first node that reports it.
    private func learnRouting(_ manager: KraftMultiRaft) async -> Event? {
        var event: Event?
        await Backoff(every: .milliseconds(50)).poll {
            for peer in await manager.peers() where !peer.hasLeft {
                let told = NodeInfo(peer.info)
                if let routing = told.routing.flatMap({
                    BootstrapRouting(kind: $0.router, groupCount: $0.groupCount)
                }) {
                    event = .learned(routing)
                    return true
                }
            }
            return false
        }
        return event
    }

    /// Prints the "ready" line that scripts wait for, and notifies systemd.
    private func announce(_ http: String, _ redis: String?, peer: String) {
        let redis = redis.map { " redis=\($0)" } ?? ""
        output("ready id=\(settings.node) http=\(http) peer=\(peer)\(redis)\n".utf8)
        Supervisor.tell("READY=1")
    }
}
