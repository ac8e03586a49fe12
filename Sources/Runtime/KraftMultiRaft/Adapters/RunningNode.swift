import KraftLoop
import Synchronization

/// What a `KraftMultiRaft` holds between start and shutdown: one `NodeRuntime` for each adapter.
///
/// An adapter is an event loop with its own log and connections. A node has one shared adapter, and
/// may have dedicated ones. The adapters don't know each other. This class starts and stops them
/// together, and finds the adapter that a group is on.
final class RunningNode: Sendable {
    /// How long `end` waits for loops that don't answer.
    private static let exitTimeout: Duration = .seconds(8)

    /// The shared adapter, then the dedicated ones.
    let runtimes: [NodeRuntime]
    let logFailure: LogFailureFlag
    private let groupAdapters: GroupAdapters?
    let adapters: NodeAdapters

    var shared: NodeRuntime { runtimes[0] }

    private init(
        _ runtimes: [NodeRuntime], _ groupAdapters: GroupAdapters?, _ logFailure: LogFailureFlag
    ) {
        (self.runtimes, self.groupAdapters, self.logFailure) = (runtimes, groupAdapters, logFailure)
        adapters = NodeAdapters(
            runtimes.map(\.control),
            listeningTime: runtimes.first?.configuration.listeningTime ?? .zero
        ) { group throws(KraftError) in try groupAdapters?.find(group) ?? 0 }
    }

    /// Starts all adapters, or none.
    static func start(
        _ configuration: KraftConfiguration, hub: EventHub, keyspaces: Keyspaces
    ) async throws(KraftError) -> RunningNode {
        try configuration.refuseForgottenAdapters()
        try configuration.refuseEmptiedAdapters()
        let parts = configuration.fittedToMemory.parts
        let groupAdapters = parts.count > 1 ? GroupAdapters(parts.map(\.adapter)) : nil
        // All loops share one thread pool. Each loop needs four threads: `FileSnapshots` uses up to
        // three, and leaves one for the log.
        WorkPool.shared.widen(to: 4 * parts.count)
        let (logFailure, memory) = (LogFailureFlag(), MemoryWatch(configuration))
        var runtimes: [NodeRuntime] = []
        do throws(KraftError) {
            // One after the other: most of the time goes into reading the same disk.
            for (index, part) in parts.enumerated() {
                runtimes.append(
                    try await NodeRuntime.start(
                        part.configuration, adapter: part.adapter,
                        location: groupAdapters.map { ($0, index) }, hub: hub, keyspaces: keyspaces,
                        memory: memory, whenFenced: logFailure.raise))
            }
            try configuration.markAdapters()
        } catch {
            await RunningNode(runtimes, groupAdapters, logFailure).end()
            throw error
        }
        return RunningNode(runtimes, groupAdapters, logFailure)
    }

    /// Hands over leadership, flushes and closes, on all adapters at once. Takes at most ten
    /// seconds.
    func end() async {
        let count = runtimes.count
        let (exits, exit) = AsyncStream<Int>.makeStream()
        for (index, runtime) in runtimes.enumerated() {
            runtime.loop.execute {
                runtime.calls.caller.startWaitingRuns()
                runtime.driver.beginShutdown { exit.yield(index) }
            }
        }
        let timeLimit = Task.detached {
            try? await Task.sleep(for: RunningNode.exitTimeout)
            exit.finish()
        }
        // Detached, so that a cancelled caller can't cut it short: the folder's lock must be
        // released.
        let ended = await Task.detached {
            var ended: [Int] = []
            if count == 0 { return ended }
            for await index in exits {
                ended.append(index)
                if ended.count == count { break }
            }
            return ended
        }.value
        timeLimit.cancel()
        for index in ended { runtimes[index].join() }
        // A loop that didn't end may still write to the disk. Keep the folder locked while this
        // process lives.
        if ended.count < count { _ = Unmanaged.passRetained(self) }
    }

    // MARK: Adapters

    /// The adapter that a group is on; the shared one if the group isn't here. Throws `conflict` if
    /// several hold it and none owns it.
    func runtime(of group: GroupName) throws(KraftError) -> NodeRuntime {
        runtimes[try groupAdapters?.find(group) ?? 0]
    }

    /// The adapter with this name; nil is the shared one. Throws `badRequest` if there is none.
    func runtime(adapter: String?) throws(KraftError) -> NodeRuntime {
        runtimes[try adapters.adapter(named: adapter).host.adapterIndex]
    }

    /// The result of `body` on each adapter, in their order; nil if the node has ended.
    func all<Value: Sendable>(
        _ body: @escaping @Sendable (NodeDriver) -> Value
    ) async -> [Value]? {
        var values: [Value] = []
        for runtime in runtimes {
            guard let value = await runtime.run(body) else { return nil }
            values.append(value)
        }
        return values
    }
}

/// A flag that is raised for good when the log of any adapter has failed. `KraftMultiRaft.run`
/// waits for it, and then shuts the node down.
final class LogFailureFlag: Sendable {
    private let state = Atomic(false)
    private let wait = AsyncStream<Never>.makeStream()

    var isUp: Bool { state.load(ordering: .acquiring) }
    /// Ends when the flag is raised.
    var untilUp: AsyncStream<Never> { wait.stream }

    @Sendable func raise() {
        state.store(true, ordering: .releasing)
        wait.continuation.finish()
    }
}
