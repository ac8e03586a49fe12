import Synchronization

/// Serves the `ReportStep`s for the groups of a `GroupService`. Loop-confined.
final class ReportService {
    /// The queries of one report. They keep it alive.
    private final class Queries: Sendable {
        let areAbandoned = Atomic(false)
    }

    private struct WeakQueries { weak var value: Queries? }

    private unowned let service: GroupService
    private var running: [UInt64: WeakQueries] = [:]

    init(_ service: GroupService) { self.service = service }

    private var host: any CallHost { service.host }
    private var pauses: PauseService { service.pauses }

    /// The answer `locked` has the step repeated soon.
    func answer(
        _ step: ReportStep, to call: GroupCall, from box: MachineBox, at slot: GroupSlot,
        of keyspace: HostedKeyspace
    ) -> EncodedAnswer {
        let mark: CutMark? = host.inspect { $0.cutMark(of: slot) }
        guard let group = call.group, mark != nil || !call.needsLeader else {
            return .failed(
                KraftError(.unavailable, "the group has changed its leader", group: call.group))
        }
        let lastLock: LogIndex = call.attempt.lastLock
        let replica = LedReplica(name: group, slot: slot, box: box, keyspace: keyspace)
        if let expected = step.expectedMark {
            guard mark?.encoded == expected else { return .failed(.disturbedReport) }
            guard host.inspect({ $0.isAtRest(slot) }) else { return .locked(upTo: lastLock) }
        }
        func onceFree(_ reply: [UInt8]) -> EncodedAnswer {
            pauses.awaitLocks(of: replica, upTo: lastLock, andDeadlines: true, reply: reply) {
                _, _ in true
            }
        }
        switch step {
        case .check: return onceFree(host.format >= .wholeCalls ? [1] : [])
        case .pause(let id, let milliseconds):
            return pauses.pause(
                replica, id: id, for: .milliseconds(min(milliseconds, 60_000)), tolerating: .none,
                lastLock: lastLock)
        case .answer(let id, _):
            return report(call, id: id, at: host.time(of: slot), replica, keyspace)
        case .end(let id):
            running[id]?.value?.areAbandoned.store(true, ordering: .relaxed)
            pauses.resume(group, id: id)
            return .bytes([])
        case .confirm: return onceFree(moment(of: slot, at: host.time(of: slot)))
        case .hold(let id):
            let time: GroupTime = host.time(of: slot)
            pauses.holdDeadlines(of: replica, id: id, after: time)
            return .bytes(moment(of: slot, at: time))
        case .advance(let id, _, let time): return advance(replica, id: id, to: time)
        case .query(let id, let index, let time, let purpose):
            if let delay = delay(untilApplied: LogIndex(index), slot) { return delay }
            guard purpose != .report else {
                return report(call, id: id, at: time, replica, keyspace)
            }
            resume(call, id: id)
            call.attempt.mayWait = purpose == .read
            call.attempt.lastLock = LogIndex(.max)
            return keyspace.answer(call, from: box, at: time, service.keyRules)
        }
    }

    private func moment(of slot: GroupSlot, at time: GroupTime) -> [UInt8] {
        let moment: GroupMoment = host.inspect {
            GroupMoment(
                index: $0.queriedIndex(of: slot), time: time,
                deadline: $0.deadlineProgress(of: slot).deadline)
        }
        return ByteWriter.bytes(of: moment) ?? []
    }

    /// Replies with the group's moment once exactly the deadlines up to `time` have run.
    private func advance(_ replica: LedReplica, id: UInt64, to time: GroupTime) -> EncodedAnswer {
        let slot: GroupSlot = replica.slot
        let earliest: GroupTime = pauses.holdDeadlines(of: replica, id: id, after: time)
        let progress: DeadlineProgress = host.inspect { $0.deadlineProgress(of: slot) }
        guard progress.appliedTime <= time else { return .failed(.disturbedReport) }
        guard !progress.isAdvancing else { return .again }
        guard progress.isDue(at: time) else { return .bytes(moment(of: slot, at: time)) }
        // The time may be from another node's clock, and nothing must expire early by this one's.
        guard earliest == time, host.time(of: slot) >= time else { return .again }
        var isLogged: Bool = false
        try? host.change { engine, now in isLogged = engine.advance(slot, to: time, now: now) }
        guard !isLogged else { return .again }
        return .failed(
            KraftError(
                .unavailable,
                "the group can't run the deadlines that are due, because its leader can't write: "
                    + "see whether that node's disk is full", group: replica.name))
    }

    /// Nil if the replica has applied exactly the entries up to `index`.
    private func delay(untilApplied index: LogIndex, _ slot: GroupSlot) -> EncodedAnswer? {
        let applied: LogIndex = host.inspect { $0.queriedIndex(of: slot) }
        guard applied <= index else { return .failed(.disturbedReport) }
        guard applied < index else { return nil }
        let now: Instant = host.now
        let fault: ReplicaFault? = host.inspect { $0.fault(of: slot, for: .linearizable, now: now) }
        return fault == nil ? .again : .failed(.disturbedReport)
    }

    /// Ends the pause on the group's leader. Writes that have waited are applied in a later turn, after
    /// the query has its state.
    private func resume(_ call: GroupCall, id: UInt64) {
        guard let group = call.attempt.contact else { return }
        pauses.resume(group.name, id: id)
        service.tellLeader(
            of: group,
            .read(query: [], freshness: .report(.end(id: id)), epoch: call.attempt.epoch.rawValue))
    }

    private func report(
        _ call: GroupCall, id: UInt64, at time: GroupTime, _ replica: LedReplica,
        _ keyspace: HostedKeyspace
    ) -> EncodedAnswer {
        guard host.persistIfLarge(replica.slot) else { return .locked(upTo: call.attempt.lastLock) }
        resume(call, id: id)
        let query: [UInt8] = (try? call.encodedQuery()) ?? []
        return .onMachine(of: replica.box) {
            [host, box = replica.box, deadline = call.attempt.deadline, queries = queries(of: id)]
            in
            keyspace.report(query, from: box, at: time) {
                host.clock >= deadline || queries.areAbandoned.load(ordering: .relaxed)
            }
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

extension EncodedAnswer {
    /// Has a step repeated soon, although it has met no lock.
    fileprivate static var again: EncodedAnswer { .locked(upTo: .zero) }
}

extension KraftError {
    static var disturbedReport: KraftError {
        KraftError(
            .unavailable,
            "a group went on before all groups had paused at one moment: give the call more time, "
                + "or use readEachGroup if the answers needn't be from one moment")
    }
}
