import KraftLoop
import Synchronization

/// Measures a node's memory, and returns free memory to the system. All adapters (event loops) of a
/// node share one instance. Each adapter's driver calls `measure`, and its engine refuses writes
/// while the result says that the memory is full.
///
/// Two measures are needed. The size of the data drops at once when keys are deleted, while the
/// process shrinks later. The size of the process includes much that the size of the data misses.
final class MemoryWatch: Sendable {
    private struct State {
        var status: MemoryStatus
        /// By adapter.
        var dataBytes: [Int: Int] = [:]
        var releases = MemoryReleases()
    }

    private let state: Mutex<State>

    /// Nil without a limit.
    init?(_ configuration: KraftConfiguration) {
        guard let limit = configuration.maxMemoryBytes else { return nil }
        var status = MemoryStatus(limitBytes: limit)
        status.evicts = configuration.evicts
        state = Mutex(State(status: status))
    }

    var status: MemoryStatus { state.withLock(\.status) }

    func startEvicting() { state.withLock { $0.status.evicts = true } }

    /// Schedules a release, because memory other than data has been freed, such as the log's cache.
    func noteFreed() { state.withLock { $0.releases.followUp() } }

    /// Records the size of the data on the adapter at `index`, and returns the whole node's status.
    /// Starts a release of free memory if one is due.
    func measure(dataBytes: Int, at index: Int, now: Instant) -> MemoryStatus {
        let resident = ProcessMemory.residentBytes
        let (status, need) = state.withLock { state in
            state.dataBytes[index] = dataBytes
            state.status.dataBytes = state.dataBytes.values.reduce(0, +)
            state.status.residentBytes = resident ?? state.status.residentBytes
            return (state.status, state.releases.begin(state.status, now: now))
        }
        switch need {
        case .nothing: break
        case .soon: _ = Workers.memory.run { [self] in release() }
        case .now:
            release()
            return measure(dataBytes: dataBytes, at: index, now: now)
        }
        return status
    }

    private func release() {
        let start = Instant.loopClock
        ProcessMemory.release()
        state.withLock { $0.releases.end(begunAt: start, now: .loopClock) }
    }
}

/// Decides when to return freed memory to the system. Returning memory costs time, and so does
/// getting it again.
struct MemoryReleases {
    /// The lowest overhead (resident size minus data) since the last release. Growth beyond it
    /// suggests that freed memory can be returned.
    private var leastOverheadBytes = 0
    private var next = Instant.zero
    private var isUnderWay = false
    /// How many further releases are planned. Snapshots and deleted groups are freed only some time
    /// after the size of the data has dropped.
    private var followUpCount = 0
    private var nextFollowUp = Instant.zero

    enum Need { case nothing, soon, now }

    /// Whether a release should begin.
    mutating func begin(_ status: MemoryStatus, now: Instant) -> Need {
        let overhead = status.residentBytes - status.dataBytes
        leastOverheadBytes = min(leastOverheadBytes, overhead)
        let growth = overhead - leastOverheadBytes
        // Near the limit, release at once instead of waiting for a worker. Each thread has its own
        // heap, so replaying the log frees what another thread has restored and allocates as much
        // again. That can reach the limit before a worker runs.
        if growth > 8 << 20, status.limitBytes - status.residentBytes < 48 << 20 {
            followUpCount = 3
            return .now
        }
        guard !isUnderWay, now >= next else { return .nothing }
        if growth > max(16 << 20, status.dataBytes / 8) {
            followUpCount = 3
        } else if followUpCount > 0, now >= nextFollowUp {
            followUpCount -= 1
        } else if !status.level.isCrowded {
            return .nothing
        }
        isUnderWay = true
        next = now + (status.level.isCrowded ? .milliseconds(50) : .seconds(1))
        return .soon
    }

    mutating func followUp() { followUpCount = max(followUpCount, 1) }

    mutating func end(begunAt start: Instant, now: Instant) {
        (isUnderWay, leastOverheadBytes) = (false, .max)
        // Pause 20 times as long as the release took, so that releases use about 5 % of a thread.
        next = max(next, now + Nanoseconds((now - start).rawValue * 20))
        nextFollowUp = now + .seconds(4)
    }
}
