import KraftDirectory
import Synchronization

/// Finds out when a node that has lost its disk has its replicas again. Until then it isn't ready.
///
/// A folder knows for good that it has replaced another, but not whether it was refilled. So the
/// node asks the others after each start, until it lacks nothing.
final class RefillWatch: Sendable {
    /// How long the node waits for replicas that nobody has begun to send.
    private static let idleLimit: Duration = .seconds(60)
    private static let shortestPause: Duration = .milliseconds(250)

    private struct State {
        /// The folders that the task watches. A folder that turns out to be a copy changes its id.
        var stores: [UInt64] = []
        var task: Task<Void, Never>?
        var lack: String?
    }

    private let state = Mutex(State())

    /// Begins to watch if the status shows a lost disk. Returns what the node still lacks.
    func watch(_ status: NodeStatus, of host: any ClusterHost) -> String? {
        guard !status.successorStores.isEmpty, !status.isShutOut, !status.hasLeft else {
            return nil
        }
        return state.withLock { state in
            if state.stores != status.successorStores {
                state.task?.cancel()
                (state.stores, state.lack) = (status.successorStores, "it asks what it lacks")
                state.task = Environment.spawn { [self] in await run(host.cluster) }
            }
            return state.lack.map { "this node makes up for a lost disk: \($0)" }
        }
    }

    func stop() { state.withLock { $0.task.take()?.cancel() } }

    private func run(_ cluster: KraftCluster) async {
        var idleSince: ContinuousClock.Instant = Environment.now
        var mostGroups: Int = 0
        while !Task.isCancelled {
            let start: ContinuousClock.Instant = Environment.now
            // Only a node that has stopped can't make a survey.
            guard let survey = try? await cluster.survey() else { return }
            var lack: ReplicaSurvey.Lack? = survey.lack(hasDirectory: await cluster.hasDirectory())
            // Small replicas may arrive between two surveys, so that none is ever seen on its way.
            let groupCount: Int = await cluster.kraft.inspect { $0.groupCount } ?? 0
            if lack?.isCertain == true || groupCount > mostGroups { idleSince = Environment.now }
            mostGroups = max(mostGroups, groupCount)
            if start > idleSince + RefillWatch.idleLimit { lack = nil }
            state.withLock { if !Task.isCancelled { $0.lack = lack?.reason } }
            guard lack != nil else { return }
            // A survey of many groups is work for all nodes.
            try? await Environment.sleep(
                for: max(RefillWatch.shortestPause, (Environment.now - start) * 2))
        }
    }
}

extension KraftClusterNode {
    /// What this node still lacks after the loss of a disk; nil if nothing. The first call after
    /// such a loss begins to ask the other nodes, in the background.
    package func watchRefill(_ status: NodeStatus) -> String? {
        host.control.refill.watch(status, of: host)
    }
}
