import Synchronization

/// Serves the `ReportStep`s for the groups that a `GroupService` leads. Loop-confined.
///
/// A mark is the leader's term and its machine's last write. The pause only makes it likely that the
/// mark stays the same: no guarantee depends on the pause.
final class ReportService {
    /// The queries of one report. They keep it alive.
    private final class Queries: Sendable {
        let areAbandoned = Atomic(false)
    }

    private struct WeakQueries { weak var value: Queries? }

    private let host: any CallHost
    private var pauses: [GroupName: ReportPause] = [:]
    private var running: [UInt64: WeakQueries] = [:]
    /// With this many pauses, those that have ended are dropped.
    private var nextSweepCount: Int = 0

    init(_ host: any CallHost) { self.host = host }

    /// The answer `locked` has the step repeated soon.
    func answer(
        _ step: ReportStep, to call: GroupCall, from box: MachineBox, at slot: GroupSlot,
        of keyspace: HostedKeyspace
    ) -> EncodedAnswer {
        guard let group = call.group, let term = host.inspect({ $0.ledTerm(of: slot) }) else {
            return .failed(
                KraftError(.unavailable, "the group has changed its leader", group: call.group))
        }
        let lastLock: LogIndex = call.attempt.lastLock
        @Sendable func mark() -> [UInt8]? {
            keyspace.lastWriteIfUnlocked(in: box).flatMap {
                ByteWriter.bytes(of: [term.rawValue, $0.rawValue])
            }
        }
        switch step {
        case .check:
            return onMachine(of: box) {
                var lock: LogIndex?
                keyspace.withTransactions(in: box) {
                    lock =
                        $0.transactions.lock(from: [], before: nil, upTo: lastLock)
                        ?? ($0.isOverdue(KeySet([.all])) ? lastLock : nil)
                }
                return lock.map { .locked(upTo: $0) } ?? .bytes([])
            }
        case .pause(let id, let milliseconds):
            guard join(id, for: .milliseconds(min(milliseconds, 60_000)), group, slot),
                host.inspect({ $0.isAtRest(slot) })
            else { return .locked(upTo: lastLock) }
            return onMachine(of: box) { mark().map { .bytes($0) } ?? .locked(upTo: lastLock) }
        case .answer(let id, let expected):
            guard host.persistIfLarge(slot) else { return .locked(upTo: lastLock) }
            // Writes that have waited are applied in a later turn, after the query has its state.
            leave(id, group, slot)
            return onMachine(of: box) {
                [
                    host, query = call.attempt.payload, deadline = call.attempt.deadline,
                    time = host.time(of: slot), queries = queries(of: id)
                ] in
                guard mark() == expected else { return .failed(.disturbedReport) }
                return keyspace.report(query, from: box, at: time) {
                    host.clock >= deadline || queries.areAbandoned.load(ordering: .relaxed)
                }
            }
        case .end(let id):
            running[id]?.value?.areAbandoned.store(true, ordering: .relaxed)
            leave(id, group, slot)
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

    private func onMachine(of box: MachineBox, _ body: @escaping @Sendable () -> EncodedAnswer)
        -> EncodedAnswer
    {
        box.anyWorker == nil ? body() : .offLoop(body)
    }

    private func join(_ id: UInt64, for length: Nanoseconds, _ group: GroupName, _ slot: GroupSlot)
        -> Bool
    {
        let now: Instant = host.now
        if pauses.count >= nextSweepCount {
            pauses = pauses.filter { $0.value.nextStart > now }
            nextSweepCount = 2 * pauses.count + 16
        }
        guard pauses[group, default: ReportPause()].join(id, for: length, at: now),
            let end = pauses[group]?.end
        else { return false }
        try? host.change { engine, now in engine.drain(slot, until: end, now: now) }
        return true
    }

    private func leave(_ id: UInt64, _ group: GroupName, _ slot: GroupSlot) {
        guard pauses[group]?.leave(id, at: host.now) == true else { return }
        try? host.change { engine, now in engine.drain(slot, until: .zero, now: now) }
    }
}

extension EncodedAnswer {
    static func offLoop(_ body: @escaping @Sendable () -> EncodedAnswer) -> EncodedAnswer {
        .slow {
            let answer: EncodedAnswer = body()
            return { answer }
        }
    }
}

extension KraftError {
    static var disturbedReport: KraftError {
        KraftError(.unavailable, "a group went on before all groups had paused for the report")
    }
}
