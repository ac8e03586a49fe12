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
    private static let backoff: Backoff = Backoff(every: .milliseconds(20))
    private static let balancingTime: Nanoseconds = .seconds(60)

    struct State {
        var nodeAgent: NodeAgent
        var placed = PlacedNames()
        /// The version of the table that the routing tables have.
        var learned = DirectoryTable()
        /// Those of the node agent, at the end of the last round.
        var leaseEnd: Instant = .zero
        var isCatchingUp: Bool = false
        /// Until when openings wait for a first table.
        var firstTableDeadline: ContinuousClock.Instant?
        /// Since when each call of `lastingImbalance` has found one.
        var imbalancedSince: Instant?
        /// Whether some replica samples its keys.
        var samplesKeys: Bool = false
        var task: Task<Void, Never>?
        /// The pause between two rounds. Cancelling it lets the next round begin.
        var pause: (task: Task<Void, Never>, end: Instant)?
        /// Each of these is finished after the first round that makes its condition true, by the number of its registration.
        var listeners:
            [Int: (isMet: @Sendable (State) -> Bool, stream: AsyncStream<Void>.Continuation)] = [:]
        var listenerCount: Int = 0
        /// How many rounds have ended. While `ended < wanted`, one follows the other.
        var rounds = (begun: 0, ended: 0, wanted: 0)
    }

    let state: Mutex<State>
    private let speed: UInt64
    private let origin: ContinuousClock.Instant = Environment.now

    /// - Parameter speed: See `ControlConfiguration.placementSpeed`.
    init(speed: UInt64, patrol: Patrol, retention: Retention) {
        self.speed = speed
        state = Mutex(State(nodeAgent: NodeAgent(patrol: patrol, retention: retention)))
    }

    /// The time on placement's clock.
    var now: Instant {
        Instant(nanoseconds: Nanoseconds(Environment.now - origin).rawValue * speed)
    }

    /// The directory's table, as far as this node knows. Empty if the cluster has no directory.
    package var table: DirectoryTable { state.withLock { $0.nodeAgent.table } }

    /// Whether the node has a lease on its table, and has deleted the replicas that the table has removed.
    var hasFreshTable: Bool { state.withLock { $0.leaseEnd > now } }

    package var nodeAgent: NodeAgent { state.withLock { $0.nodeAgent } }

    /// The groups led here that have too few replicas, apart from those that are just being founded or deleted.
    package var shortages: [Shortage] {
        let (all, table) = state.withLock { ($0.nodeAgent.shortages, $0.nodeAgent.table) }
        let now: Instant = now
        return all.filter {
            now - $0.since >= ProblemWatch.gracePeriod || !table.isComingOrGoing($0.group)
        }
    }

    /// What the directory's leader knows; nil on other nodes.
    package var office: NodeAgent.Office? { state.withLock { $0.nodeAgent.office } }

    /// The imbalance of leaders and replicas; 0 on nodes other than the directory's leader. Each creation and
    /// deletion leaves some, so it counts only once balancing has had time to mend it.
    package func lastingImbalance() -> (leaders: Double, replicas: Double) {
        let office: NodeAgent.Office? = office
        let found: (leaders: Double, replicas: Double) = office?.imbalance ?? (0, 0)
        let now: Instant = now
        let since: Instant? = state.withLock { state in
            state.imbalancedSince = found == (0, 0) ? nil : state.imbalancedSince ?? now
            return state.imbalancedSince
        }
        let isBeingMended: Bool =
            office?.directory.table.policy.isBalancing == true
            && now - (since ?? now) < DirectoryAgent.balancingTime
        return isBeingMended ? (0, 0) : found
    }

    /// Handles another node's report, and returns the changes of the table that the sender lacks.
    /// Throws `notFound` if this node doesn't lead the directory.
    func answer(_ report: [UInt8]) throws(KraftError) -> [UInt8] {
        try state.withLock { state throws(KraftError) in
            defer { shortenPause(state) }
            return try state.nodeAgent.answer(report: report, at: now)
        }
    }

    /// Keeps the scheduler from moving a group's replicas for a while.
    func spare(_ group: GroupName) { state.withLock { $0.nodeAgent.spare(group, at: now) } }

    /// Gives a keyspace or a group to placement. If the name was given before, its first `placed` stays.
    ///
    /// - Parameter entry: Nil if the directory isn't to list it yet.
    func place(_ name: GroupName, _ placed: Placed, as entry: Placed.Entry?) {
        state.withLock { state in
            if state.placed[name] == nil {
                state.placed[name] = placed
            } else {
                // The keyspace may have been opened without being asked for.
                guard case .keyspace? = entry, state.nodeAgent.table.keyspace(name) == nil else {
                    return
                }
            }
            if let entry { state.placed.register(entry, as: name) }
            guard case .keyspace? = entry else { return }
            state.nodeAgent.opened(keyspace: name, at: now)
            shortenPause(state)
        }
    }

    /// See `NodeAgent.noteStep`.
    func noteStep() {
        state.withLock { state in
            state.nodeAgent.noteStep(at: now)
            shortenPause(state)
        }
    }

    private func shortenPause(_ state: State) {
        let now: Instant = now
        if let pause = state.pause, pause.end > now + state.nodeAgent.pause(after: .zero, at: now) {
            pause.task.cancel()
        }
    }

    /// Makes a round due at once. Returns the value that `rounds.ended` has after it.
    @discardableResult
    func hurry() -> Int {
        state.withLock { state in
            state.rounds.wanted = state.rounds.begun + 1
            state.pause?.task.cancel()
            return state.rounds.wanted
        }
    }

    /// Refreshes the table. Returns when the node has acted on a table that was current after this call,
    /// when two rounds have brought no lease and no progress, or at the deadline. The result is true in the first case.
    @discardableResult
    func catchUp(until deadline: ContinuousClock.Instant) async -> Bool {
        let start: Instant = now
        var futileCount: Int = 0
        while state.withLock({ $0.leaseEnd <= start + NodeAgent.tableLease }) {
            guard futileCount < 2 else { return false }
            let wanted: Int = hurry()
            guard (try? await wait(until: deadline) { $0.rounds.ended >= wanted }) == true else {
                return false
            }
            if !state.withLock({ $0.isCatchingUp }) { futileCount += 1 }
        }
        return true
    }

    /// Returns once the table lists no keyspace whose deletion has ended, which it usually does already.
    /// While the directory doesn't answer, a node serves what it has.
    func awaitFreshTable(until deadline: ContinuousClock.Instant) async throws(KraftError) {
        try await awaitFirstTable(until: deadline)
        if !hasFreshTable { await catchUp(until: deadline) }
    }

    /// Waits until the node has a table. All calls together wait no longer than the first one may.
    func awaitFirstTable(until deadline: ContinuousClock.Instant) async throws(KraftError) {
        let first: ContinuousClock.Instant? = state.withLock { state in
            guard state.learned.version == Epoch(0) else { return nil }
            state.firstTableDeadline = state.firstTableDeadline ?? deadline
            return state.firstTableDeadline
        }
        if let first {
            hurry()
            try await wait(until: first) { $0.learned.version > Epoch(0) }
        }
    }

    /// Waits until a keyspace is ready, or no group has been founded for `timeout`. Among many creations, one may
    /// thus wait for its turn, but for at most twelve times as long.
    func awaitFounding(
        of keyspace: GroupName, until deadline: ContinuousClock.Instant, timeout: Duration
    ) async throws(KraftError) {
        for attempt in 0..<12 {
            let start: Instant = now
            let isReady: Bool = try await wait(
                until: attempt == 0 ? deadline : Environment.now + timeout
            ) {
                $0.learned.isReady(keyspace: keyspace) || $0.placed[keyspace] == nil
            }
            let awaitsTurn: Bool = state.withLock { state in
                (!state.placed.isWaiting(keyspace) || state.learned.keyspace(keyspace) != nil)
                    && state.nodeAgent.isFounding(keyspace, since: start, at: now)
            }
            guard !isReady, awaitsTurn else { return }
        }
    }

    /// Waits until a condition holds after a round, or the deadline passes. Meanwhile a round runs at
    /// every tick. Returns whether the condition holds, and throws `cancelled` if the task is cancelled before.
    @discardableResult
    func wait(
        until deadline: ContinuousClock.Instant, for isMet: @escaping @Sendable (State) -> Bool
    ) async throws(KraftError) -> Bool {
        let (end, listener) = AsyncStream<Void>.makeStream()
        let number: Int? = state.withLock { state in
            guard !isMet(state) else { return nil }
            state.listenerCount += 1
            state.listeners[state.listenerCount] = (isMet, listener)
            return state.listenerCount
        }
        guard let number else { return true }
        let timeLimit: Task<Void, Never> = Environment.spawn {
            // A much longer sleep would overflow.
            try? await Environment.sleep(for: min(deadline.timeLeft, .seconds(Int32.max)))
            listener.finish()
        }
        for await _ in end {}
        timeLimit.cancel()
        let holds: Bool = state.withLock { state in
            state.listeners[number] = nil
            return isMet(state)
        }
        if Task.isCancelled, !holds { throw .cancelled() }
        return holds
    }

    // MARK: Running

    func start(_ kraft: any ClusterHost) {
        let task = Environment.spawn(on: ReservedExecutor("kraft.agent")) { [self] in
            await kraft.openDirectory()
            await awaitProgram(kraft)
            while !Task.isCancelled, kraft.adapters != nil {
                let start: Instant = now
                if await isDue(kraft) {
                    state.withLock { $0.rounds.begun += 1 }
                    if await kraft.cluster.hasDirectory() { await DirectoryRound(kraft).run() }
                    endRound()
                    kraft.reviewFamilies()
                }
                await pause(after: now - start)
            }
        }
        state.withLock { $0.task = task }
    }

    func stop() {
        state.withLock { state in
            state.task.take()?.cancel()
            state.pause?.task.cancel()
        }
    }

    private func endRound() {
        let listeners: [AsyncStream<Void>.Continuation] = state.withLock { state in
            state.rounds.ended += 1
            state.leaseEnd = state.nodeAgent.leaseEnd
            state.isCatchingUp = state.nodeAgent.isCatchingUp
            return state.listeners.filter { $1.isMet(state) }.sorted { $0.key < $1.key }.map(
                \.value.stream)
        }
        for listener in listeners { listener.finish() }
    }

    private func pause(after roundTime: Nanoseconds) async {
        let pause: Task<Void, Never>? = state.withLock { state in
            let now: Instant = now
            let span: Nanoseconds =
                state.rounds.begun < state.rounds.wanted
                ? .milliseconds(1) : state.nodeAgent.pause(after: roundTime, at: now)
            state.pause = (
                Environment.spawn { [speed] in
                    try? await Environment.sleep(for: Duration(span) / speed)
                }, now + span
            )
            return state.pause?.task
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
        if state.withLock({ $0.rounds.ended < $0.rounds.wanted || !$0.listeners.isEmpty }) {
            return true
        }
        let version = await kraft.localDirectory()?.table.version
        return state.withLock {
            $0.nodeAgent.isDue(at: now, replicaVersion: version)
        }
    }

}

extension KraftCluster {
    /// Whether the cluster has a directory, as far as this node knows.
    public func hasDirectory() async -> Bool {
        guard kraft.configuration.placement == .asOthers else {
            return kraft.configuration.placement == .automatic
        }
        if kraft.hasSeenDirectory { return true }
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

    /// Whether this process has a replica of the directory or a copy of its table. Unlike a peer's
    /// announcement, that proves that there is a directory.
    package var hasSeenDirectory: Bool { hasDirectoryReplica || agent.table.version > Epoch(0) }

    /// The state of this node's replica of the directory, which may be behind.
    func localDirectory() async -> Directory? {
        guard hasDirectoryReplica else { return nil }
        return try? await adapter(of: .directory).withMachine(of: .directory, Directory.held(in:))
    }

    package var format: FormatVersion { get async { await inspect { $0.format } ?? .oldest } }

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
        if !voters.isEmpty { electFirstLeaders(of: [.directory]) }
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

extension String {
    /// The value of `name=value` in a node's `info`, whose parts a server separates by semicolons.
    package func part(_ name: String) -> String? {
        // Each round asks this of every peer, and bytes are much faster to compare than characters.
        let prefix: [UInt8] = Array(name.utf8) + [UInt8(ascii: "=")]
        return Array(utf8).split(separator: UInt8(ascii: ";")).first { $0.starts(with: prefix) }
            .map { String(decoding: $0.dropFirst(prefix.count), as: UTF8.self) }
    }
}
