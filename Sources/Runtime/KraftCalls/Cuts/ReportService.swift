import Synchronization

/// Serves the `ReportStep`s for the groups that a `GroupService` leads. Loop-confined.
final class ReportService {
    /// The queries of one report. They keep it alive.
    private final class Queries: Sendable {
        let areAbandoned = Atomic(false)
    }

    private struct WeakQueries { weak var value: Queries? }

    private let host: any CallHost
    private let pauses: PauseService
    private var running: [UInt64: WeakQueries] = [:]

    init(_ host: any CallHost, _ pauses: PauseService) {
        self.host = host
        self.pauses = pauses
    }

    /// The answer `locked` has the step repeated soon.
    func answer(
        _ step: ReportStep, to call: GroupCall, from box: MachineBox, at slot: GroupSlot,
        of keyspace: HostedKeyspace
    ) -> EncodedAnswer {
        guard let group = call.group, let mark = host.inspect({ $0.cutMark(of: slot) }) else {
            return .failed(
                KraftError(.unavailable, "the group has changed its leader", group: call.group))
        }
        let lastLock: LogIndex = call.attempt.lastLock
        let replica = LedReplica(name: group, slot: slot, box: box, keyspace: keyspace)
        switch step {
        case .check:
            return pauses.awaitLocks(of: replica, upTo: lastLock, andDeadlines: true) { _, _ in true
            }
        case .pause(let id, let milliseconds):
            return pauses.pause(
                replica, id: id, for: .milliseconds(min(milliseconds, 60_000)), tolerating: .none,
                lastLock: lastLock)
        case .answer(let id, let expected):
            guard mark.encoded == expected else { return .failed(.disturbedReport) }
            guard host.inspect({ $0.isAtRest(slot) }), host.persistIfLarge(slot) else {
                return .locked(upTo: lastLock)
            }
            // Writes that have waited are applied in a later turn, after the query has its state.
            pauses.resume(group, id: id)
            return .onMachine(of: box) {
                [
                    host, query = call.attempt.payload, deadline = call.attempt.deadline,
                    time = host.time(of: slot), queries = queries(of: id)
                ] in
                keyspace.report(query, from: box, at: time) {
                    host.clock >= deadline || queries.areAbandoned.load(ordering: .relaxed)
                }
            }
        case .end(let id):
            running[id]?.value?.areAbandoned.store(true, ordering: .relaxed)
            pauses.resume(group, id: id)
            return .bytes([])
        }
    }

    private func queries(of id: UInt64) -> Queries {
        if let known = running[id]?.value { return known }
        let queries = Queries()
        running = running.filter { $0.value.value != nil }
        running[id] = WeakQueries(value: queries)
        return queries
    }
}

extension KraftError {
    static var disturbedReport: KraftError {
        KraftError(.unavailable, "a group went on before all groups had paused for the report")
    }
}
