import KraftDirectory
import Synchronization

/// Runs this node's part of automatic placement. The directory is the Raft group that decides on
/// placement, like PD in TiKV. Its table lists the nodes, keyspaces and groups, and every node
/// keeps a copy.
///
/// The node agent (`NodeAgent`) is a value that makes the decisions and does no I/O. This class
/// holds it under a lock, along with the keyspaces and groups that the program has given to
/// placement. One task checks at every tick whether a round is due. A `DirectoryRound` then passes
/// the node's status to the node agent and executes the resulting effects, such as a report to the
/// directory's leader.
///
/// Reads and writes don't depend on the directory. While it has no leader, only plans and placement
/// wait.
package final class DirectoryAgent: Sendable {
    /// A message for a node of an earlier release (format 3). Such nodes only understand their
    /// server's HTTP requests.
    package enum Message: Sendable {
        case report([UInt8])
        case order(Action.Order)
        /// How many replicas somebody wants a group to have; nil cancels that.
        case copies(GroupName, Int?)
    }

    /// Delivers a message to a node of format 3, and returns the answer.
    package typealias Courier =
        @Sendable (Message, _ deadline: ContinuousClock.Instant) async -> [UInt8]?

    /// A keyspace or a group that the program has given to placement.
    struct Placed {
        /// What to register in the directory. Nil once the directory lists it, so that a deleted
        /// keyspace or group isn't registered again.
        var entry: Entry?
        /// The directory isn't asked to list it again before this time.
        var nextRegistration: Instant = .zero
        /// Opens one of its groups with these first voters.
        var open: @Sendable (GroupName, [NodeID]) async -> Void = { _, _ in }

        enum Entry {
            case keyspace(NewKeyspace)
            case group(copies: Int)
        }
    }

    private static let backoff: Backoff = Backoff(every: .milliseconds(20))

    struct State {
        var nodeAgent = NodeAgent()
        var placed: [GroupName: Placed] = [:]
        var courier: Courier?
        /// Whether some replica samples its keys.
        var samplesKeys: Bool = false
        var task: Task<Void, Never>?
        /// The pause between two rounds. Cancelling it lets the next round begin.
        var pause: Task<Void, Never>?
        /// Each of these is told when a round has ended, by the number of its registration.
        var listeners: [Int: AsyncStream<Void>.Continuation] = [:]
        var listenerCount: Int = 0
        /// How many rounds have ended. While `ended < wanted`, a round runs at every tick.
        var rounds = (ended: 0, wanted: 0)
    }

    let state = Mutex(State())
    private let speed: UInt64
    private let origin: ContinuousClock.Instant = Environment.now

    /// - Parameter speed: See `ControlConfiguration.placementSpeed`.
    init(speed: UInt64) { self.speed = speed }

    /// The time on placement's clock.
    var now: Instant {
        Instant(nanoseconds: Nanoseconds(Environment.now - origin).rawValue * speed)
    }

    /// The directory's table, as far as this node knows. Empty if the cluster has no directory.
    package var table: DirectoryTable { state.withLock { $0.nodeAgent.table } }

    /// The groups led here that have too few replicas.
    package var shortages: [Shortage] { state.withLock { $0.nodeAgent.shortages } }

    /// What the directory's leader knows; nil on other nodes.
    package var office: NodeAgent.Office? { state.withLock { $0.nodeAgent.office } }

    package func setCourier(_ courier: Courier?) { state.withLock { $0.courier = courier } }

    /// Handles another node's report, and returns the changes of the table that the sender lacks.
    /// Throws `notFound` if this node doesn't lead the directory.
    package func answer(_ report: [UInt8]) throws(KraftError) -> [UInt8] {
        try state.withLock { state throws(KraftError) in
            let before: Instant? = state.nodeAgent.lastCreationStep
            defer { if state.nodeAgent.lastCreationStep != before { state.pause?.cancel() } }
            return try state.nodeAgent.answer(report: report, at: now)
        }
    }

    /// Keeps the scheduler from moving a group's replicas for a while.
    func spare(_ group: GroupName) { state.withLock { $0.nodeAgent.spare(group, at: now) } }

    /// Gives a keyspace or a group to placement. Does nothing if the name was given before.
    func place(_ name: GroupName, _ placed: Placed) {
        state.withLock { state in
            guard state.placed[name] == nil else { return }
            state.placed[name] = placed
            guard case .keyspace? = placed.entry else { return }
            let before: Instant? = state.nodeAgent.lastCreationStep
            state.nodeAgent.opened(keyspace: name, at: now)
            if state.nodeAgent.lastCreationStep != before { state.pause?.cancel() }
        }
    }

    /// Makes the next two rounds due at once. Returns the value that `rounds.ended` has after them.
    /// Two are needed, because a round that is under way may have fetched the table before this
    /// call.
    @discardableResult
    func hurry() -> Int {
        state.withLock { state in
            state.rounds.wanted = state.rounds.ended + 2
            return state.rounds.wanted
        }
    }

    /// Refreshes the table. Returns when a round that began after this call has ended, or at the
    /// deadline.
    func catchUp(until deadline: ContinuousClock.Instant) async {
        let wanted = hurry()
        await DirectoryAgent.backoff.poll(until: deadline) {
            state.withLock { $0.rounds.ended >= wanted }
        }
    }

    /// Runs a round at every tick while `isWaiting` holds, but not beyond the deadline. Throws
    /// `cancelled` if the task is cancelled while `isWaiting` still holds.
    func hurry(until deadline: ContinuousClock.Instant, while isWaiting: () async -> Bool)
        async throws(KraftError)
    {
        guard await isWaiting() else { return }
        let (rounds, listener) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let number: Int = state.withLock { state in
            state.listenerCount += 1
            state.listeners[state.listenerCount] = listener
            return state.listenerCount
        }
        let timeLimit: Task<Void, Never> = Environment.spawn {
            // A much longer sleep would overflow.
            try? await Environment.sleep(for: min(deadline.timeLeft, .seconds(Int32.max)))
            listener.finish()
        }
        defer {
            timeLimit.cancel()
            state.withLock { $0.listeners[number] = nil }
        }
        // A round may have ended before the listener was there.
        listener.yield()
        for await _ in rounds {
            guard await isWaiting() else { return }
            hurry()
        }
        if Task.isCancelled, await isWaiting() { throw .cancelled() }
    }

    // MARK: Running

    func start(_ kraft: any ClusterHost) {
        let task = Environment.spawn(on: ReservedExecutor("kraft.agent")) { [self] in
            await kraft.openDirectory()
            await awaitProgram(kraft)
            while !Task.isCancelled, kraft.adapters != nil {
                let start: Instant = now
                if state.withLock({ $0.nodeAgent.needsSummaries }) {
                    await submitSummary(of: kraft)
                }
                if await isDue(kraft) {
                    if await kraft.cluster.hasDirectory() { await DirectoryRound(kraft).run() }
                    endRound()
                }
                await pause(after: now - start)
            }
        }
        state.withLock { $0.task = task }
    }

    func stop() {
        state.withLock { state in
            state.task.take()?.cancel()
            state.pause?.cancel()
        }
    }

    private func endRound() {
        let listeners: [AsyncStream<Void>.Continuation] = state.withLock { state in
            state.rounds.ended += 1
            return state.listeners.sorted { $0.key < $1.key }.map(\.value)
        }
        for listener in listeners { listener.yield() }
    }

    private func pause(after roundTime: Nanoseconds) async {
        let pause: Task<Void, Never>? = state.withLock { state in
            let span: Duration = Duration(state.nodeAgent.pause(after: roundTime, at: now)) / speed
            state.pause = Environment.spawn { try? await Environment.sleep(for: span) }
            return state.pause
        }
        await pause?.value
    }

    /// Waits up to three seconds for the program to open a keyspace. If this node reported before
    /// that, it would list no keyspaces, and plans that bring replicas here would fail.
    private func awaitProgram(_ kraft: any ClusterHost) async {
        let end = Environment.now + .seconds(3)
        await DirectoryAgent.backoff.poll(until: end) {
            kraft.keyspaces.hosts.contains { $0.table.name != LockTable.keyspace }
                || state.withLock { $0.rounds.wanted != 0 }
        }
    }

    private func isDue(_ kraft: any ClusterHost) async -> Bool {
        let version = await kraft.localDirectory()?.table.version
        return state.withLock {
            $0.rounds.ended < $0.rounds.wanted
                || $0.nodeAgent.isDue(at: now, replicaVersion: version)
        }
    }

    /// Passes a cheap summary of the node to the node agent, which uses it to decide when a round
    /// is due.
    private func submitSummary(of kraft: any ClusterHost) async {
        let loops = await kraft.adapters?.run { adapter in
            let peers = adapter.host.peers.filter { !$0.hasLeft }
            return adapter.host.inspect {
                (
                    groups: $0.groupCount, led: $0.groupsLed,
                    entries: $0.nodeMetrics.entriesAppended, peers: peers
                )
            }
        }
        guard let loops, let peers = loops.first?.peers else { return }
        let living = peers.filter(\.isAlive).map(\.node)
        var summary = Pace.NodeSummary(living: living, missesPeer: living.count < peers.count)
        for loop in loops { summary.add(groups: loop.groups, led: loop.led, entries: loop.entries) }
        state.withLock { $0.nodeAgent.take(summary, at: now) }
    }
}

extension KraftCluster {
    /// Whether the cluster has a directory, as far as this node knows.
    public func hasDirectory() async -> Bool {
        guard kraft.configuration.placement == .asOthers else {
            return kraft.configuration.placement == .automatic
        }
        if kraft.hasDirectoryReplica || kraft.agent.table.version > Epoch(0) { return true }
        return await kraft.peers().contains { !$0.hasLeft && $0.info.part("directory") == "1" }
    }

    /// The newest table that this node has: from its own replica of the directory, or from the node
    /// agent.
    package func table() async -> DirectoryTable {
        let told = kraft.agent.table
        let own = await kraft.localDirectory()?.table
        return own.flatMap { $0.version > told.version ? $0 : nil } ?? told
    }
}

extension KraftClusterNode {
    var hasDirectoryReplica: Bool { opened(.directory) != nil }

    /// The state of this node's replica of the directory, which may be behind.
    func localDirectory() async -> Directory? {
        guard hasDirectoryReplica else { return nil }
        return try? await adapter(of: .directory).withMachine(of: .directory, Directory.held(in:))
    }

    package var format: FormatVersion { get async { await inspect { $0.format } ?? .oldest } }

    /// Throws unless the cluster uses a format that a feature needs.
    package func require(_ format: FormatVersion, for feature: String) async throws(KraftError) {
        if let rejection = await inspect({ $0.rejection(to: feature, of: format) }) ?? nil {
            throw rejection
        }
    }

    /// Opens the directory if it is in the data folder, or creates it if this node is one of its
    /// first voters.
    fileprivate func openDirectory() async {
        var voters: [NodeID] = []
        if await inspect({ $0.slot(of: .directory) == nil }) ?? true {
            // A folder with groups may have been restarted to turn automatic placement on.
            let hasGroups: Bool = await inspect { !$0.slots.isEmpty } ?? false
            guard configuration.placement == .automatic, !configuration.joins,
                let mayCreate = try? await mayCreateFirstGroups(), mayCreate || hasGroups
            else { return }
            voters = Array(await founders().prefix(configuration.directoryVoterLimit))
            guard voters.contains(node), await !creatable(among: [.directory]).isEmpty else {
                return
            }
        }
        if let error = await openMember(.directory, voters, GroupOptions(), { Directory() }) {
            configuration.logger.notice(
                "the directory isn't opened here", metadata: ["reason": "\(error.message)"])
        }
    }

    /// The nodes that founded the cluster, if the configuration says that this node is among them;
    /// otherwise empty. A node that has joined must never bootstrap groups, whatever its
    /// configuration says at a later start.
    package func founders() async -> [NodeID] {
        let named = configuration.founders
        guard !configuration.joins, named.contains(node),
            let recorded = await inspect({ $0.founding.members })
        else { return [] }
        guard recorded.isEmpty else {
            return recorded.contains(node) && recorded.allSatisfy(named.contains) ? recorded : []
        }
        return await peers().allSatisfy { $0.hasLeft || named.contains($0.node) } ? named : []
    }
}

extension Directory {
    @Sendable static func held(in box: MachineBox) -> Directory? {
        (box as? TypedMachineBox<Directory>)?.frozen
    }
}

extension Engine {
    /// Why the cluster can't use a feature of this format yet; nil if it can.
    package func rejection(to feature: String, of format: FormatVersion) -> KraftError? {
        do throws(KraftError) { try require(format, for: feature) } catch { return error }
        return nil
    }
}

extension String {
    /// The value of `name=value` in a node's `info`, whose parts a server separates by semicolons.
    package func part(_ name: String) -> String? {
        // Each round asks this of every peer, and bytes are much faster to compare than characters.
        let prefix: [UInt8] = Array(name.utf8) + [UInt8(ascii: "=")]
        return Array(utf8).split(separator: UInt8(ascii: ";")).first { $0.starts(with: prefix) }
            .map { String(decoding: $0.dropFirst(prefix.count), as: UTF8.self) }
    }
}
