/// A replica that this node leads, while a backup or a report asks for its mark.
struct LedReplica {
    var name: GroupName
    var slot: GroupSlot
    var box: MachineBox
    /// Nil if the group is in no keyspace, and so has no transactions.
    var keyspace: HostedKeyspace?
}

/// Finds a moment at which many groups have their states together, for backups and for reports. This is
/// the share of one adapter. Loop-confined.
///
/// Each leader pauses its writes, waits until its transactions have released their locks, and gives a
/// `CutMark`. If each group still has its mark after all have given theirs, they had these states at
/// one moment. See docs/decisions/0040-backups.md.
///
/// The answer `locked` means that the step must be repeated soon.
final class PauseService {
    private let host: any CallHost
    private var pauses: [GroupName: SharedPause] = [:]
    /// With this many pauses, those that have ended are dropped.
    private var nextSweepCount: Int = 0

    init(_ host: any CallHost) { self.host = host }

    /// Waits for the locks up to `lastLock`, so that writes aren't paused while those last.
    ///
    /// - Parameter reply: The answer once they are gone.
    /// - Parameter isAwaited: Whether a lock counts at this time of its group.
    func awaitLocks(
        of replica: LedReplica, upTo lastLock: LogIndex, andDeadlines: Bool = false,
        reply: [UInt8] = [],
        where isAwaited: @escaping @Sendable (TransactionTable.Lock, GroupTime) -> Bool
    ) -> EncodedAnswer {
        // After a recovery of volumes, no lock can be released until the keys are reassigned.
        guard host.inspect({ $0.awaitsReassignment?(replica.name) }) != true else {
            return .bytes(reply)
        }
        let now: GroupTime = host.time(of: replica.slot)
        return .onMachine(of: replica.box) { [box = replica.box, keyspace = replica.keyspace] in
            var latest: LogIndex?
            keyspace?.withTransactions(in: box) { state in
                latest = state.transactions.locks.lazy
                    .filter { $0.index <= lastLock && isAwaited($0, now) }.map(\.index).max()
                if latest == nil, andDeadlines, state.isOverdue(KeySet([.all])) {
                    latest = lastLock
                }
            }
            return latest.map { .locked(upTo: $0) } ?? .bytes(reply)
        }
    }

    /// Pauses the group until `resume`, or for `length`. Answers with its encoded mark.
    ///
    /// - Parameter id: The same for all steps of one backup or report.
    /// - Parameter tolerated: What may still be open in the group when it gives its mark.
    func pause(
        _ replica: LedReplica, id: UInt64, for length: Nanoseconds, tolerating tolerated: OpenWork,
        lastLock: LogIndex
    ) -> EncodedAnswer {
        let again: EncodedAnswer = .locked(upTo: lastLock)
        guard join(id, for: length, replica) else { return again }
        let (name, slot, box, keyspace) = (
            replica.name, replica.slot, replica.box, replica.keyspace
        )
        let before: CutMark? = host.inspect { $0.isAtRest(slot) ? $0.cutMark(of: slot) : nil }
        @Sendable func openWork() -> OpenWork {
            var found: OpenWork = .none
            keyspace?.withTransactions(in: box) { found = $0.openWork }
            return found
        }
        @Sendable func answer(_ found: OpenWork) -> EncodedAnswer {
            guard host.acceptsRequests, host.openReplica(at: slot)?.box === box else {
                return again
            }
            guard found != .flush else {
                return .failed(KraftError(.unavailable, "a flush is under way", group: name))
            }
            try? host.change { engine, _ in engine.setDraining(found > tolerated, of: slot) }
            // The machine was asked in the state of this mark only if nothing was applied meanwhile.
            guard found <= tolerated, let before,
                host.inspect({ $0.isAtRest(slot) && $0.cutMark(of: slot) == before })
            else { return again }
            guard !hasForeignLockOnItsWay(from: slot, keyspace) else {
                return .failed(
                    KraftError(
                        .unavailable, "keys are moving with a transaction's lock", group: name))
            }
            return .bytes(before.encoded)
        }
        guard box.anyWorker != nil else { return answer(openWork()) }
        return .slow {
            let found: OpenWork = openWork()
            return { answer(found) }
        }
    }

    /// Keeps a paused group from running the deadlines after `time`, until `resume`. Returns the earliest
    /// time that any caller holds, because the group must serve that one first.
    @discardableResult
    func holdDeadlines(of replica: LedReplica, id: UInt64, after time: GroupTime) -> GroupTime {
        pauses[replica.name]?.hold(id, after: time)
        guard let earliest = pauses[replica.name]?.heldTime(at: host.now) else { return time }
        try? host.change { engine, _ in engine.setHoldsDeadlines(true, of: replica.slot) }
        return min(earliest, time)
    }

    /// Lets the writes of a group go on, unless another backup or report shares the pause.
    func resume(_ group: GroupName, id: UInt64) {
        guard let isOver = pauses[group]?.leave(id, at: host.now), let slot = host.slot(of: group)
        else { return }
        let isHeld: Bool = pauses[group]?.heldTime(at: host.now) != nil
        try? host.change { engine, now in
            if isOver {
                engine.endPause(slot, now: now)
            } else {
                engine.setHoldsDeadlines(isHeld, of: slot)
            }
        }
    }

    func resume(groupsIn contains: (GroupName) -> Bool, id: UInt64) {
        for group in pauses.keys.filter(contains).sorted() { resume(group, id: id) }
    }

    private func join(_ id: UInt64, for length: Nanoseconds, _ replica: LedReplica) -> Bool {
        let now: Instant = host.now
        if pauses.count >= nextSweepCount {
            pauses = pauses.filter { $0.value.nextStart > now }
            nextSweepCount = 2 * pauses.count + 16
        }
        guard pauses[replica.name, default: SharedPause()].join(id, for: length, at: now),
            let end = pauses[replica.name]?.end
        else { return false }
        let steps: StepEncoding = replica.keyspace?.stepEncoding ?? .absent
        try? host.change { engine, _ in engine.pause(replica.slot, until: end, steps: steps) }
        return true
    }

    /// Locks move with their keys, and can't be released before those have arrived.
    private func hasForeignLockOnItsWay(from slot: GroupSlot, _ keyspace: HostedKeyspace?) -> Bool {
        guard let type = keyspace?.traits.keyspaceState,
            let packed = host.inspect({ $0.outgoingState(of: slot) })
        else { return false }
        return type.transactions(inPacked: packed)?.openWork ?? .foreignLocks == .foreignLocks
    }
}

/// Other threads only pass it to the loop.
extension PauseService: @unchecked Sendable {}

extension EncodedAnswer {
    /// Runs `body` at once, or on the machine's worker if it has one.
    static func onMachine(of box: MachineBox, _ body: @escaping @Sendable () -> EncodedAnswer)
        -> EncodedAnswer
    {
        box.anyWorker == nil ? body() : .offLoop(body)
    }

    static func offLoop(_ body: @escaping @Sendable () -> EncodedAnswer) -> EncodedAnswer {
        .slow {
            let answer: EncodedAnswer = body()
            return { answer }
        }
    }
}
