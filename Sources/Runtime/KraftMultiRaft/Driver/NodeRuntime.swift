import Dispatch
import KraftLoop
import Logging

/// One adapter of a running node: an event loop with its own engine, log, data folder and peer
/// port.
///
/// `start` recovers the engine from disk and assembles the `NodeDriver` around it. The driver may
/// be used only on its loop. This class is the thread-safe way in: `KraftMultiRaft` passes work to
/// the driver with `run` and `result`. `RunningNode` owns one instance for each adapter.
final class NodeRuntime: Sendable {
    /// Nil means the shared adapter.
    let adapter: String?
    let configuration: KraftConfiguration
    let loop: EventLoop
    let driver: NodeDriver
    let queue: SubmissionQueue
    let registry: GroupRegistry
    let boundAddress: String
    let bootID: UInt64
    let executor: LoopExecutor
    let calls: AdapterCalls
    let control: AdapterControl
    private let lock: FolderLock
    /// The unfinished jobs of the state machines that run on worker threads.
    private let workerJobs: DispatchGroup

    private init(
        _ configuration: KraftConfiguration, _ driver: NodeDriver, boundAddress: String,
        bootID: UInt64, lock: FolderLock, keyspaces: Keyspaces
    ) {
        (self.configuration, self.driver) = (configuration, driver)
        (self.boundAddress, self.bootID, self.lock) = (boundAddress, bootID, lock)
        (adapter, loop) = (driver.adapter, driver.loop)
        (queue, registry) = (driver.queue, driver.registry)
        workerJobs = driver.states.jobs
        executor = LoopExecutor(driver.loop)
        driver.caches = CacheKeeper(driver, dataDirectory: configuration.dataDirectory)
        driver.journals.limitBytes =
            configuration.changeHistoryBytes
            ?? min(driver.journals.limitBytes, (configuration.maxMemoryBytes ?? .max) / 32)
        calls = AdapterCalls(
            driver, node: configuration.node, keyspaces,
            requestTimeout: configuration.requestTimeout, evicts: configuration.evicts)
        driver.migrator = calls.migrator
        control = AdapterControl(
            driver, name: adapter, calls: calls, nodes: configuration.nodes,
            identity: .idle(
                node: configuration.node, clusterID: configuration.clusterID, bootID: bootID,
                listen: boundAddress, advertise: configuration.advertised(bound: boundAddress)))
    }

    var caller: Caller { calls.caller }

    /// Starts a loop and the adapter on it.
    ///
    /// - Parameter location: The node's table of adapters, and this adapter's index in it. Nil if
    ///   the node has only one adapter.
    static func start(
        _ configuration: KraftConfiguration, adapter: String?,
        location: (GroupAdapters, Int)?, hub: EventHub, keyspaces: Keyspaces, memory: MemoryWatch?,
        whenFenced: @escaping @Sendable () -> Void
    ) async throws(KraftError) -> NodeRuntime {
        let loop: EventLoop
        do throws(LoopError) {
            loop = try EventLoop()
            try loop.start()
        } catch {
            throw KraftError(.unavailable, error.description)
        }
        func boot(asksPeers: Bool) async -> Result<NodeRuntime, KraftError> {
            await withUnsafeContinuation { continuation in
                loop.execute {
                    continuation.resume(
                        returning: Result { () throws(KraftError) in
                            try NodeRuntime.boot(
                                configuration, asksPeers: asksPeers, adapter: adapter,
                                location: location, loop: loop, hub: hub, keyspaces: keyspaces,
                                memory: memory, whenFenced: whenFenced)
                        })
                }
            }
        }
        var result: Result<NodeRuntime, KraftError> = await boot(asksPeers: true)
        if case .failure(let error) = result, error.reason == .olderFolder {
            let refusal: KraftError? = await FormatProbing.refusal(of: configuration, on: loop)
            result = if let refusal { .failure(refusal) } else { await boot(asksPeers: false) }
        }
        if case .failure = result {
            loop.stop()
            loop.join()
        }
        return try result.get()
    }

    /// Locks the folder, recovers and listens. Blocks the loop's thread, on which nothing else runs
    /// yet.
    ///
    /// - Parameter asksPeers: See `EngineConfiguration.asksPeersBeforeRaising`.
    private static func boot(
        _ configuration: KraftConfiguration, asksPeers: Bool, adapter: String?,
        location: (GroupAdapters, Int)?,
        loop: EventLoop, hub: EventHub, keyspaces: Keyspaces, memory: MemoryWatch?,
        whenFenced: @escaping @Sendable () -> Void
    ) throws(KraftError) -> NodeRuntime {
        var logger = configuration.logger
        logger[metadataKey: "node"] = "\(configuration.node)"
        let lock = try lockFolder(configuration)
        let folder = Folder(configuration.dataDirectory)
        var directory = try FileLogDirectory(dataFolder: folder)
        var generator = SystemRandomNumberGenerator()
        let bootID = UInt64.random(in: 1...(.max), using: &generator)
        var settings = configuration.engine
        settings.timing.markerInterval = .seconds(1)
        settings.asksPeersBeforeRaising = asksPeers
        if let size = folder.fileSystemSizeBytes {
            // The logs of all adapters share the disk.
            settings.log = settings.log.fitted(
                diskSizeBytes: size / (location?.0.count ?? 1),
                commandSizeBytes: settings.limits.commandSizeBytes)
        }
        let engine = try Engine(
            settings, directory: &directory, boot: bootID, seed: generator.next(),
            now: Instant(nanoseconds: EventLoop.clock), wire: configuration.wireFormat)
        if !asksPeers {
            logger.notice("the data folder was raised", metadata: ["format": "\(engine.format)"])
        }
        let transport: any Transport = configuration.transport()
        let traps = try TrappedGroups(folder)
        let queue = SubmissionQueue(
            loop, requestLimit: configuration.submissionLimit,
            sizeLimitBytes: configuration.submissionSizeLimitBytes)
        let states = try StateFolders(dataFolder: folder, for: engine)
        let driver = NodeDriver(
            engine: engine, loop: loop, transport: transport,
            files: LogFiles(loop, directory, io: configuration.diskIO),
            snapshots: FileSnapshots(
                loop, directory.snapshots,
                bytesPerSecond: configuration.snapshotWriteBytesPerSecond),
            states: states, traps: traps, queue: queue, hub: hub, adapter: adapter,
            location: location, logger: logger,
            node: configuration.node, machines: configuration.machines, whenFenced: whenFenced)
        driver.memory = memory
        (transport as? TCPTransport)?.whenUnreached = driver.reportUnreached
        driver.claimRecovered()
        let address = try transport.start(
            listen: configuration.listen, loop: loop, delegate: driver)
        // After a restart, dial the peers instead of waiting for their next attempt. A node with
        // seed addresses asks the seeds instead, and must hear their answer first.
        if configuration.join.isEmpty, configuration.seeds.isEmpty {
            driver.engine.callPeers(now: driver.now)
        }
        loop.delegate = driver
        loop.requestTurn()
        logger.info(
            "node started",
            metadata: ["listen": "\(address)", "cluster": "\(configuration.clusterID.visible)"])
        return NodeRuntime(
            configuration, driver, boundAddress: address, bootID: bootID, lock: lock,
            keyspaces: keyspaces)
    }

    private static func lockFolder(
        _ configuration: KraftConfiguration
    ) throws(KraftError) -> FolderLock {
        let folder = Folder(configuration.dataDirectory)
        do throws(LoopError) {
            try folder.make()
            // A folder with other files may be shared on purpose. The folders of the log and the
            // snapshots are always private.
            if try folder.names().allSatisfy({ $0 == "lost+found" }) { folder.makePrivate() }
            for name in [FileLogDirectory.folderName, SnapshotFolder.folderName] {
                Folder(folder.path(of: name)).makePrivate()
            }
            if let lock = try FolderLock.take(folder) { return lock }
        } catch {
            throw KraftError(storage: error)
        }
        throw KraftError(
            .conflict, "data folder \(configuration.dataDirectory) is in use by another process")
    }

    /// Waits for the end of the loop, and unlocks the folder for the next node.
    func join() {
        loop.join()
        guard workerJobs.wait(timeout: .now() + 10) == .timedOut else { return lock.release() }
        // A state machine hangs, and may still write to the folder.
        workerJobs.notify(queue: .global()) { [lock] in lock.release() }
    }

    /// Runs `body` on the loop and returns its result; nil if the loop has ended.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable (NodeDriver) -> Value
    ) async -> Value? {
        await withUnsafeContinuation { continuation in
            let isTaken = loop.execute { [driver] in continuation.resume(returning: body(driver)) }
            if !isTaken { continuation.resume(returning: nil) }
        }
    }

    /// Passes a call to the loop and waits until it has ended, in `body` or later.
    func result<Value: Sendable, Waiting: WaitingCall<Result<Value, KraftError>>>(
        of call: Waiting, _ body: @escaping @Sendable (NodeDriver, Waiting) -> Void
    ) async throws(KraftError) -> Value {
        try await call.value {
            let isTaken = loop.execute { [driver] in body(driver, call) }
            return isTaken ? nil : .notRunning(call.group)
        }.get()
    }
}

extension KraftConfiguration {
    /// Makes a transport between nodes.
    func transport() -> any Transport {
        makeTransport?()
            ?? TCPTransport(inboundLimit: inboundConnectionLimit) {
                encryption(of: "peer", as: .node(dials: $0))
            }
    }
}
