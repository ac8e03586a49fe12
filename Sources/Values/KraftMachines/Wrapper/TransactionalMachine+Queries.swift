import KraftRouting
import RaftCore

/// Answers queries, and judges each by the keys that it has used.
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
        /// Set if a transaction's closure makes the query.
        package var closure: ClosureQuery?
        /// The prefixes of the client's token; nil if the query may use all keys.
        package var allowedPrefixes: [[UInt8]]?
        /// The query's time, if the leader may have been unable to log the expiries up to then.
        package var stalledTime: GroupTime?

        package init(_ query: Machine.Query) { own = query }
    }

    package enum Answer: Sendable {
        case own(Machine.Answer)
        /// The answer to a query that `wantsReport`.
        case reported(Machine.Answer, ReadReport)
        /// A transaction locked one of the query's keys at this index, and may already be
        /// committed. Retry soon, with that as `lastLock`.
        case locked(LogIndex)
        /// Like `locked`, but the lock was taken while the query waited. It should reserve these keys.
        case overtaken(LogIndex, KeySet)
        case refused(String)
        /// The query has read a record that was due at `stalledTime`. A later attempt may pass.
        case stalled(String)
        /// The query has used keys outside `allowedPrefixes`.
        case forbidden

        fileprivate init(_ wait: KeyAdmission.QueryWait) {
            switch wait {
            case .locked(let lock): self = .locked(lock)
            case .overtaken(let lock, let keys): self = .overtaken(lock, keys)
            }
        }
    }

    /// Whether a query may have to wait. Without this and `hasFailedExpiries`, `answerUnlocked` will do.
    package var isContended: Bool { state.admission.isContended }
    package var hasFailedExpiries: Bool { state.admission.hasFailedExpiries }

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
        var recorder = FootprintRecorder(partitionKey: state.declaration, notesPartition: false)
        defer {
            if recorder.footprint != nil || recorder.hasUsedPartition {
                isAllowed = state.allows(recorder.footprint, on: key, owned())
            }
        }
        return run(&recorder, key)
    }

    /// The attempt whose locks a query passes.
    ///
    /// During a migration, the attempt's locks can hide rows from SQL. The transaction's own reads still pass them,
    /// because they are checked at the commit. A plain read in its closure isn't checked, so it must wait.
    private func passedAttempt(of query: Query) -> TransactionID? {
        guard let closure = query.closure else { return nil }
        guard !closure.wantsReport, let tables = machine.tables else { return closure.attempt }
        let hidesRows: Bool = transactions.locks.contains {
            $0.head.id == closure.attempt && tables.isWaiting($0.key.bytes)
        }
        return hidesRows ? nil : closure.attempt
    }

    private func judge(_ query: Query, _ run: () -> Machine.Answer) -> Answer {
        let key: [UInt8]? = Machine.key(of: query.own)
        let rule: KeyRule = state.rule(owning: key == nil ? nil : query.owned)
        let mayWait: Bool = isContended && query.lastLock > .zero
        let wantsReport: Bool = query.closure?.wantsReport == true
        let due: DueKeys? = mayWait || wantsReport ? overdueKeys : nil
        let attempt: TransactionID? = passedAttempt(of: query)
        if mayWait,
            let wait = state.admission.waitBeforeQuery(
                on: key, after: query.lastLock, hasFootprint: storage.queriesLeaveFootprints,
                under: attempt, behind: due)
        {
            return Answer(wait)
        }
        // The client port checks a query without a key by all that it can use.
        let prefixes: [[UInt8]]? = key == nil ? nil : query.allowedPrefixes
        let overdue: OverdueRecords? = OverdueRecords(
            in: state.admission, stalledAt: query.stalledTime)
        guard
            rule.owned != nil || mayWait || wantsReport || unreadableKey != nil || prefixes != nil
                || overdue != nil
        else { return .own(run()) }
        storage.willAnswerQuery(in: machine, owning: rule.owned)
        var footprint: Footprint?
        let answer: Machine.Answer = (key ?? []).withUnsafeBytes {
            FootprintRecorder.record(
                besides: key == nil ? nil : $0, under: rule.partitionKey, into: &footprint
            ) {
                if let overdue { FootprintRecorder.current?.pointee.overdue = overdue }
                return run()
            }
        }
        if let footprint {
            // This comes first, because a refusal would name the keys.
            if let prefixes, !footprint.keySet(with: nil).lies(within: prefixes) {
                return .forbidden
            }
            let admission: KeyAdmission? = mayWait ? state.admission.passingLocks(of: attempt) : nil
            let caller: KeyRule.Caller = key.map { .query(key: $0) } ?? .deadline
            let verdict: KeyRule.Verdict =
                admission?.verdict(on: footprint, by: caller, under: rule, behind: due)
                ?? rule.verdict(on: footprint, by: caller)
            switch verdict {
            case .allowed: break
            case .waits(let keys):
                return Answer(
                    (admission ?? state.admission).wait(
                        for: keys, after: query.lastLock, behind: due))
            case .refused(let reason):
                return footprint.overdue?.hasFailed == false ? .stalled(reason) : .refused(reason)
            }
        }
        guard wantsReport, let key else { return .own(answer) }
        guard let keys = footprint?.keySet(with: key), keys != KeySet(keys: [key]) else {
            let protection: ReadReport.Protection = state.admission.protection(
                ofKey: key, under: attempt, behind: due)
            return .reported(answer, ReadReport(protection, footprint: []))
        }
        let report = ReadReport(
            state.admission.protection(of: keys, under: attempt, behind: due),
            footprint: keys.coarsened.storedBytes)
        return .reported(answer, report)
    }
}

extension KeyedGroupState {
    /// Judges a query whose footprint leaves out its partition. False if that takes the whole footprint.
    @inline(never)
    fileprivate func allows(_ footprint: Footprint?, on key: [UInt8], _ owned: KeyPart?) -> Bool {
        guard owned.map(declaration.isDivided) != true else { return false }
        guard let footprint else { return true }
        let rule = KeyRule(owned: owned, partitionKey: declaration)
        return if case .allowed = rule.verdict(on: footprint, by: .query(key: key)) { true } else {
            false
        }
    }
}
