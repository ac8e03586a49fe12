import KraftRouting
import RaftCore

/// Answers queries under the `KeyRule`.
extension TransactionalMachine {
    package struct Query: Sendable {
        package var own: Machine.Query
        /// The lock that the query has last met. Zero makes it ignore all locks.
        ///
        /// A query that uses only its own key ignores newer locks, or it could wait for one lock after
        /// another forever. Any other query must not ignore them: it could see a write that followed
        /// such a transaction, and miss the transaction itself.
        package var lastLock = LogIndex(.max)
        /// The group's keys; nil if borders don't count.
        package var owned: KeyPart?

        package init(_ query: Machine.Query) { own = query }
    }

    package enum Answer: Sendable {
        case own(Machine.Answer)
        /// The answer holds, but the group must learn to keep the query's keys together.
        case unlinked(Machine.Answer, KeyBinding)
        /// A transaction locked one of the query's keys at this index, and may already be
        /// committed. Retry soon, with that as `lastLock`.
        case locked(LogIndex)
        /// Like `locked`, but the lock was taken while the query waited. It should reserve these keys.
        case overtaken(LogIndex, KeySet)
        case refused(String)
    }

    package func answer(_ query: Query) -> Answer { judge(query) { machine.answer(query.own) } }

    package func answer(_ query: Query, at now: GroupTime) -> Answer {
        judge(query) { machine.answer(query.own, at: now) }
    }

    /// The short way for a query that no lock can concern.
    ///
    /// - Parameter isAllowed: Is cleared if `answer(_:at:)` has more to say. An optional answer would
    ///   look up its type at each call.
    package func answerUnlocked(
        _ query: Machine.Query, on key: [UInt8], at now: GroupTime, _ isAllowed: inout Bool,
        owned: () -> KeyPart?
    ) -> Machine.Answer {
        // Generic closures would cost more than the recording itself.
        @inline(__always)
        func run(_ recorder: UnsafeMutablePointer<FootprintRecorder>, _ bytes: UnsafeRawPointer)
            -> Machine.Answer
        {
            recorder.start(besides: UnsafeRawBufferPointer(start: bytes, count: key.count))
            defer { recorder.stop() }
            return machine.answer(query, at: now)
        }
        var recorder = FootprintRecorder()
        defer {
            if let footprint = recorder.footprint {
                isAllowed = allows(footprint, on: key, owned())
            }
        }
        return run(&recorder, key)
    }

    @inline(never)
    private func allows(_ footprint: Footprint, on key: [UInt8], _ owned: KeyPart?) -> Bool {
        let rule = KeyRule(owned: owned, binding: program.binding)
        guard case .allowed(nil) = rule.verdict(on: footprint, by: .query(key: key)) else {
            return false
        }
        return true
    }

    private func judge(_ query: Query, _ run: () -> Machine.Answer) -> Answer {
        let key: [UInt8]? = Machine.key(of: query.own)
        var rule = KeyRule(owned: key == nil ? nil : query.owned, binding: program.binding)
        if isContended, query.lastLock > .zero {
            if let waiting = waitBeforeRunning(on: key, after: query.lastLock) { return waiting }
            rule.transactions = transactions
            rule.overdue = overdueKeys
            rule.due = overdueRecords
        }
        guard rule.owned != nil || rule.transactions != nil || unreadableKey != nil else {
            return .own(run())
        }
        var footprint: Footprint?
        let answer: Machine.Answer = (key ?? []).withUnsafeBytes {
            FootprintRecorder.record(besides: key == nil ? nil : $0, into: &footprint, run)
        }
        guard let footprint else { return .own(answer) }
        return switch rule.verdict(on: footprint, by: key.map { .query(key: $0) } ?? .deadline) {
        case .allowed(let binding): binding.map { .unlinked(answer, $0) } ?? .own(answer)
        case .waits(let keys): wait(for: keys, after: query.lastLock)
        case .refused(let reason): .refused(reason)
        }
    }

    /// Nil unless it is plain without the footprint that the query must wait.
    private func waitBeforeRunning(on key: [UInt8]?, after lastLock: LogIndex) -> Answer? {
        if let lock = key?.withUnsafeBytes(transactions.lock(on:)), lock.index <= lastLock {
            return .locked(lock.index)
        }
        if lastLock < LogIndex(.max), transactions.locks.contains(where: { $0.index == lastLock }) {
            return .locked(lastLock)
        }
        guard let key else {
            // Only records tell which keys a query without a key has used.
            return hasLocks && !support.isWatched ? wait(for: KeySet([.all]), after: lastLock) : nil
        }
        if overdueKeys?.contains(key) == true { return wait(for: KeySet([]), after: lastLock) }
        guard let due = overdueRecords, case let keys = KeySet([KeyInterval(key: key)]),
            due.overlaps(keys)
        else { return nil }
        return wait(for: keys, after: lastLock)
    }

    private func wait(for keys: KeySet, after lastLock: LogIndex) -> Answer {
        guard let lock = transactions.latestLock(in: keys) else {
            // Records expire first if they are reserved.
            if overdueRecords?.overlaps(keys) == true {
                return .overtaken(lastLock, keys.coarsened)
            }
            // The query waits behind a deadline.
            return .locked(overdueKeys.flatMap(transactions.latestLock) ?? lastLock)
        }
        return lock > lastLock ? .overtaken(lock, keys.coarsened) : .locked(lock)
    }
}
