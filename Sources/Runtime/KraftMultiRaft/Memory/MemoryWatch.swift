import KraftLoop
import Synchronization

/// Measures a node's memory, and returns free memory to the system. All adapters of a node share
/// one instance.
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

    /// Memory that isn't data has been freed.
    func noteFreed() { state.withLock { $0.releases.followUp() } }

    /// - `dataBytes`: the size of the data on the adapter with the index `index`.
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
    /// The least that the process has had beside its data since the last release.
    private var leastOverheadBytes = 0
    private var next = Instant.zero
    private var isUnderWay = false
    /// Snapshots and deleted groups are freed some time after the count has dropped.
    private var followUpCount = 0
    private var nextFollowUp = Instant.zero

    enum Need { case nothing, soon, now }

    /// Whether a release should begin.
    mutating func begin(_ status: MemoryStatus, now: Instant) -> Need {
        let overhead = status.residentBytes - status.dataBytes
        leastOverheadBytes = min(leastOverheadBytes, overhead)
        let growth = overhead - leastOverheadBytes
        // Each thread has its own heap. A replay frees what another thread has restored and allocates as much again,
        // faster than a worker may get its turn.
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
        next = max(next, now + Nanoseconds((now - start).rawValue * 20))
        nextFollowUp = now + .seconds(4)
    }
}
