import KraftDirectory
import Synchronization

/// The facts about plans (changes that take time, such as splits and merges) that no log records.
/// They are only in this node's memory, so a restart loses them.
final class OwnPlans: Sendable {
    /// How many key moves, and how many cancellations, are remembered. The oldest are forgotten
    /// first.
    private static let limit = 1_024

    private struct State {
        var splits: [(parent: GroupName, child: GroupName)] = []
        var handOvers: [(id: ClusterPlan.ID.HandOver, move: KeyMove)] = []
        /// The plans that were cancelled through this node. The log only shows that a change was
        /// abandoned, not that somebody asked for that.
        var cancelled: [ClusterPlan.ID] = []
    }

    /// The lowest number for a key move since the node started. It comes from the wall clock, so
    /// that moves from before a restart have smaller numbers.
    let firstNumber: UInt64
    let times: PlanTimes
    private let state = Mutex(State())

    init(_ unixMilliseconds: @escaping @Sendable () -> UInt64) {
        (firstNumber, times) = (unixMilliseconds(), PlanTimes(unixMilliseconds))
    }

    var splits: [(parent: GroupName, child: GroupName)] { state.withLock { $0.splits } }
    var handOvers: [(id: ClusterPlan.ID.HandOver, move: KeyMove)] {
        state.withLock { $0.handOvers }
    }

    func isCancelled(_ id: ClusterPlan.ID) -> Bool { state.withLock { $0.cancelled.contains(id) } }

    func addCancelled(_ id: ClusterPlan.ID) {
        state.withLock { $0.cancelled = $0.cancelled.suffix(OwnPlans.limit - 1) + [id] }
    }

    func addSplit(of parent: GroupName, into child: GroupName) {
        state.withLock {
            $0.splits = $0.splits.suffix(ClusterPlan.Status.endedLimit - 1) + [(parent, child)]
        }
    }

    /// Remembers a hand-over (a merge or move of keys that this node executes), and returns its
    /// plan's id with a fresh number.
    func add(_ id: ClusterPlan.ID.HandOver, _ move: KeyMove) -> ClusterPlan.ID {
        state.withLock { state in
            var id = id
            id.number = max(firstNumber, (state.handOvers.last?.id.number ?? 0) + 1)
            state.handOvers = state.handOvers.suffix(OwnPlans.limit - 1) + [(id, move)]
            return ClusterPlan.ID(.handOver(id))
        }
    }
}

/// Lists, inspects and cancels plans.
///
/// No single node knows all plans. The directory, the Raft group that places replicas, stores its
/// own. Splits and changes of members are read from the groups concerned. A hand-over is known only
/// to the node that executes it. So a list is merged from the answers of all live nodes.
extension KraftCluster {
    /// How long `plans` waits for the answers of other nodes.
    private static let othersTimeout = Duration.seconds(1)

    /// The plan with this id, wherever it was begun. Its calls throw `notFound` if there is none.
    public func plan(_ id: ClusterPlan.ID) -> ClusterPlan { ClusterPlan(.init(id: id), of: self) }

    /// The running plans, followed by those that have ended lately, as far as the live nodes know.
    ///
    /// The list lacks the directory's plans if no replica of the directory can report them.
    public func plans(timeout: Duration? = nil) async -> [ClusterPlan.Status] {
        await knownPlans(timeout: timeout).plans
    }

    /// Like `plans`. `failure` is set if the directory's plans are missing.
    package func knownPlans(
        timeout: Duration?
    ) async -> (plans: [ClusterPlan.Status], failure: KraftError?) {
        let time = min(deadline(timeout).timeLeft, kraft.extended(KraftCluster.othersTimeout))
        let deadline = Environment.now + time
        let lists = await ([kraft.node] + kraft.livingPeers()).mapAtOnce { node in
            (try? await attempt(.plans, .node(node), deadline)) ?? [ClusterPlan.Status]()
        }
        var plans = Array(lists.joined()) + (await schemaPlans())
        let hasLeadersPlans = plans.contains {
            if case .directory = $0.id.form { true } else { false }
        }
        // Either the directory has no plans, or it has no leader to list them.
        if !hasLeadersPlans, await hasDirectory() {
            do throws(KraftError) {
                plans +=
                    try await attempt(.recordedPlans, .directory, Environment.now + time / 2)
                    as [ClusterPlan.Status]
            } catch {
                let reason = "no replica of the directory can tell its plans now; try again"
                let failure = KraftError(.unavailable, reason, group: .directory)
                return (plans.merged, error.code == .unavailable ? failure : nil)
            }
        }
        return (plans.merged, nil)
    }

    // MARK: On the node that knows

    func plansHere() async -> [ClusterPlan.Status] {
        let ownSplits = kraft.ownPlans.splits
        let work = await kraft.adapters?.run { $0.groupWork(splits: ownSplits) } ?? []
        let here = Dictionary(work.flatMap(\.groups).map { ($0.name, $0) }) { first, _ in first }
        let splits = ownSplits + work.flatMap(\.splits)
        let directory = DirectoryCalls(
            cluster: self, deadline: Environment.now + kraft.extended(.milliseconds(500)))
        var plans = await directory.plans()
        plans += work.flatMap(\.changes).compactMap { status(of: $0) }
        plans += kraft.ownPlans.handOvers.map { status(of: $0.id, $0.move) }.recent
        plans += splits.compactMap { parent, child in
            here[child].map { status(ofSplit: parent, here[parent], into: $0) }
        }
        return plans.map(kraft.ownPlans.times.stamped)
    }

    /// A plan's status, on the node that its id leads to. Nil if the plan is forgotten. `isFinal`
    /// forbids asking another node.
    func status(
        of id: ClusterPlan.ID, isFinal: Bool, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> ClusterPlan.Status? {
        switch id.form {
        case .directory(let id):
            guard await hasDirectory() else { return nil }
            return try await DirectoryCalls(cluster: self, deadline: deadline).status(of: id)
        case .split(let parent, let child):
            let new = try await kraft.status(of: child.string)
            return status(ofSplit: parent, try? await kraft.status(of: parent.string), into: new)
        case .schema(let subject, let step): return await status(ofSchema: subject, step: step)
        case .removal(let name, let group):
            return await status(ofRemoval: name, group, isFinal: isFinal, deadline)
        case .members(let change):
            let own = status(of: try await kraft.status(of: change))
            guard own?.state == .failed, !isFinal,
                let leader = try? await kraft.status(of: change.group.string).leader, !leader.isNone
            else { return own }
            // Only the leader that cancelled a change can tell a cancellation from a failure.
            let told: ClusterPlan.Status? = try? await attempt(
                .status(id, isFinal: true), .node(leader), deadline)
            return told?.state == .cancelled ? told : own
        case .handOver(let id):
            if let own = kraft.ownPlans.handOvers.first(where: { $0.id == id }) {
                return status(of: id, own.move)
            }
            // An unknown hand-over with a number from before this node's start was lost in a
            // restart.
            guard id.number < kraft.ownPlans.firstNumber,
                let giver = try? await kraft.status(of: id.giver.string)
            else { return nil }
            if id.isMerge, giver.owned?.isEmpty ?? false { return .init(id, .done) }
            let reason =
                "node \(id.node) carried the plan out, and has restarted since. Order it again: "
                + "what has moved stays moved"
            return .init(id, .failed(KraftError(.unavailable, reason)))
        }
    }

    private func status(of change: ChangeStatus) -> ClusterPlan.Status? {
        .init(change, isCancelled: kraft.ownPlans.isCancelled(.init(change.id)))
    }

    private func status(of id: ClusterPlan.ID.HandOver, _ move: KeyMove) -> ClusterPlan.Status {
        .init(id, move.state, isCancelled: kraft.ownPlans.isCancelled(.init(.handOver(id))))
    }

    private func status(
        ofSplit name: GroupName, _ parent: GroupStatus?, into child: GroupStatus
    ) -> ClusterPlan.Status {
        .init(
            split: name, into: child.name, isSafe: parent?.splitOff != child.id,
            isLed: !child.leader.isNone)
    }

    func cancelHere(
        _ id: ClusterPlan.ID, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        switch id.form {
        case .directory(let id):
            try await DirectoryCalls(cluster: self, deadline: deadline).cancel(id)
        case .removal:
            throw KraftError(.notImplemented, "the deletion of a group can't be cancelled")
        case .schema: throw KraftError(.notImplemented, "a schema's migration can't be cancelled")
        case .split: throw KraftError(.notImplemented, "a split that is applied can't be cancelled")
        case .members(let change):
            guard try await kraft.status(of: change.group.string).role == .leader else {
                throw KraftError(.misdirected, "the group has no leader", group: change.group)
            }
            try await kraft.cancel(change, timeout: deadline.timeLeft)
            kraft.ownPlans.addCancelled(id)
            // The directory has a plan if the group was to get another number of replicas.
            await tellDirectory(copies: nil, of: change.group, deadline)
        case .handOver(let handOver):
            let move = kraft.ownPlans.handOvers.first { $0.id == handOver }?.move
            guard let move, case .running = move.state else {
                throw KraftError(.conflict, "plan \(id) has ended already")
            }
            kraft.ownPlans.addCancelled(id)
            move.cancel()
        }
    }

    /// Tells the directory how many replicas a group should have. Retries briefly, because the
    /// directory may have no leader just now, or not list the group yet. If all attempts fail,
    /// placement returns the group to the number that the directory has on record.
    ///
    /// - `count`: nil cancels the last such request.
    func tellDirectory(
        copies count: Int?, of group: GroupName, _ deadline: ContinuousClock.Instant
    ) async {
        guard await hasDirectory() else { return }
        // Leave time to answer the caller. Placement waits only a few seconds for this number
        // anyway.
        let end = min(deadline - KraftCluster.pause, Environment.now + kraft.extended(.seconds(2)))
        await KraftCluster.backoff.poll(until: end) {
            do throws(KraftError) {
                if let count {
                    let call = ClusterCall.begin(Coded(.copies(group, count)))
                    _ = try await attempt(call, .directory, end) as ClusterPlan.Begun
                } else {
                    let call = ClusterCall.cancelCopies(group.string)
                    _ = try await attempt(call, .directory, end) as ClusterPlan.ID?
                }
                return true
            } catch { return false }
        }
    }
}
