import Synchronization

/// Records when the plans that this node executes began and ended, for `ClusterPlan.Status`. A plan
/// is a change that takes time, such as a drain or a merge. The times are only in memory, so they
/// are lost when the node restarts.
final class PlanTimes: Sendable {
    private static let limit = 4_096
    private static let pollInterval = Duration.milliseconds(500)

    private struct State {
        var times: [ClusterPlan.ID: (begun: UInt64, ended: UInt64?)] = [:]
        var isWatched = false
    }

    private let state = Mutex(State())
    private let unixMilliseconds: @Sendable () -> UInt64

    init(_ unixMilliseconds: @escaping @Sendable () -> UInt64) {
        self.unixMilliseconds = unixMilliseconds
    }

    /// Notes the beginning of plans. Nothing reports a plan's end, so one task polls `plansHere`,
    /// which calls `stamped`, for as long as any plan runs.
    func begun(_ ids: [ClusterPlan.ID], in cluster: KraftCluster) {
        let now = unixMilliseconds()
        let needsWatcher = state.withLock { state in
            for id in ids where state.times[id] == nil { state.times[id] = (now, nil) }
            if state.times.count > PlanTimes.limit {
                let newest = state.times.sorted { $0.value.begun < $1.value.begun }
                state.times = .init(
                    uniqueKeysWithValues: newest.suffix(PlanTimes.limit / 2).map { ($0, $1) })
            }
            defer { state.isWatched = state.isWatched || !ids.isEmpty }
            return !state.isWatched && !ids.isEmpty
        }
        guard needsWatcher else { return }
        Environment.spawn { [self] in
            var isWatched = true
            while isWatched, cluster.kraft.adapters != nil {
                let asked = unixMilliseconds()
                let isRunning = await cluster.plansHere().contains { $0.state == .running }
                isWatched = state.withLock { state in
                    // A plan that began during the poll may be missing from its result.
                    state.isWatched = isRunning || state.times.values.contains { $0.begun >= asked }
                    return state.isWatched
                }
                // A poll visits all groups.
                let factor: Int = await 1 + (cluster.kraft.inspect { $0.groupCount } ?? 0) / 1_000
                if isWatched { try? await Environment.sleep(for: PlanTimes.pollInterval * factor) }
            }
        }
    }

    /// Adds the known times to a status. A plan's end time is the moment when this method first
    /// sees that the plan has ended.
    func stamped(_ status: ClusterPlan.Status) -> ClusterPlan.Status {
        state.withLock { state in
            guard var times = state.times[status.id] else { return status }
            if status.state != .running, times.ended == nil {
                times.ended = max(times.begun, unixMilliseconds())
                state.times[status.id] = times
            }
            var status = status
            (status.begunUnixMilliseconds, status.endedUnixMilliseconds) = times
            return status
        }
    }
}
