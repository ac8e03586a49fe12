import Synchronization
import Tracing

/// What is known of a call that has ended. It has neither keys nor values.
package struct CallReport: Sendable {
    /// `propose`, `read` or `transaction`.
    package var operation: String
    /// How a client has asked for it, such as a route.
    package var request: String?
    package var keyspace: String?
    package var group: GroupName?
    /// The other node that it has waited for last; `none` if there is none.
    package var remote: NodeID
    package var attemptCount: Int
    package var failure: KraftError.Code?
    package var phases: CallPhases
    package var duration: Nanoseconds
    package var traceID: String?
}

/// A node's slowest recent calls: those of the present period, and those of the period before it. A period
/// ends with the first slow call after five minutes, so a quiet node keeps its last ones.
package final class SlowRequests: Sendable {
    package struct Entry: Sendable {
        /// Rises with each entry.
        package var number: Int
        package var unixMilliseconds: UInt64
        package var report: CallReport
    }

    private struct State {
        /// The slowest first.
        var present: [Entry] = []
        var previous: [Entry] = []
        var periodEnd: Instant = .zero
        var count: Int = 0
    }

    private static let periodLimit: Int = 64
    private static let period: Nanoseconds = .seconds(300)

    /// Quicker calls aren't kept.
    package let threshold: Nanoseconds
    private let state: Mutex<State> = Mutex(State())

    package init(threshold: Duration) { self.threshold = Nanoseconds(threshold) }

    /// The latest first.
    package var entries: [Entry] {
        state.withLock { $0.present + $0.previous }.sorted { $0.number > $1.number }
    }

    package func removeAll() { state.withLock { $0 = State(count: $0.count) } }

    /// - Parameter report: Made only if the call is kept, because under overload all calls are slow.
    func add(_ duration: Nanoseconds, at now: Instant, _ report: () -> CallReport) {
        guard duration >= threshold else { return }
        let isKept: Bool = state.withLock { state in
            if now >= state.periodEnd {
                (state.previous, state.present) = (state.present, [])
                state.periodEnd = now + SlowRequests.period
            }
            return state.present.count < SlowRequests.periodLimit
                || duration > state.present[SlowRequests.periodLimit - 1].report.duration
        }
        guard isKept else { return }
        let (report, time): (CallReport, UInt64) = (
            report(), DefaultTracerClock.now.millisecondsSinceEpoch
        )
        state.withLock { state in
            let position: Int? = state.present.firstIndex { $0.report.duration < duration }
            state.present.insert(
                Entry(number: state.count, unixMilliseconds: time, report: report),
                at: position ?? state.present.count)
            state.count += 1
            if state.present.count > SlowRequests.periodLimit { state.present.removeLast() }
        }
    }
}
