import KraftRouting
import RaftCore

/// Prepares a share that has `ReadStep`s. The coordinator decides whether the reads hold.
extension TransactionalMachine {
    /// The most bytes of answers in a vote.
    private static var answerLimitBytes: Int { 1 << 20 }

    /// Locks all keys and holds all footprints, even if a command is refused.
    mutating func prepareWithReads(
        _ head: TransactionHead, _ share: Transaction, at context: ApplyContext
    ) -> TransactionReply {
        let keys: [KeyBytes] = share.keys
        let own: [KeyBytes] = transactions.unlock(keys, of: head.id).map(\.key)
        if program.hasHolds {
            renewedHold = program.holds.keys(of: head.id)
            program.holds.release(head.id)
        }
        defer { renewedHold = nil }
        var commands: Transaction = share
        commands.steps.removeAll(where: \.isRead)
        let reads: [(key: KeyBytes, step: ReadStep)] = share.steps.compactMap { step in
            ReadStep(step).map { (step.key, $0) }
        }
        let footprint = KeySet(reads.flatMap { KeySet(encoded: $0.step.footprint).intervals })
        // An attempt that has the keys has had its wait.
        guard !own.isEmpty || !yieldsToWaiters(.prepare(head, share)),
            mayLock(keys, holding: footprint, for: share, at: context.time)
        else {
            reconsiderExpiry()
            return .locked
        }

        var replies = [[UInt8]](repeating: [], count: commands.steps.count)
        var failure: [UInt8] = []
        switch applyAdmitted(.prepare(head, commands), at: context) {
        case .done(let given): replies = given
        case let reply where reply.isFinalRefusal: failure = reply.storedBytes
        case let reply:
            reconsiderExpiry()
            return reply
        }
        transactions.add(
            ascending: keys.filter { !isLocked($0.bytes) }.map {
                TransactionTable.Lock(
                    key: $0, head: head, index: context.index, time: time, effect: .none)
            })
        if !footprint.isEmpty {
            program.holds.add(footprint, for: head, anchor: keys[0].bytes, at: time)
        }
        if program.hasWaiters { program.reservations.release(share.reservationID) }

        let budget: QueryBudget? = relational.map { _ in QueryBudget() }
        if let budget { relational?.interruptQueries { budget.spend() } }
        defer { relational?.interruptQueries(when: nil) }
        var roomBytes: Int = Self.answerLimitBytes
        for (key, read) in reads.dropLast() {
            var reply: [UInt8] =
                vote(
                    on: read, key.bytes, wasLocked: own.contains(key), roomBytes: roomBytes,
                    at: context.time)?.reply ?? []
            if budget?.isSpent == true {
                reply =
                    ReadVote(
                        .unfit,
                        Array(
                            "the transaction's queries visit too many rows for the commit to repeat them"
                                .utf8)
                    ).reply
            }
            roomBytes -= reply.count
            replies.append(reply)
        }
        return .done(replies + [failure])
    }

    private mutating func mayLock(
        _ keys: [KeyBytes], holding footprint: KeySet, for share: Transaction, at time: GroupTime
    ) -> Bool {
        guard !keys.contains(where: { isLocked($0.bytes) }) else { return false }
        if program.hasWaiters || isExpiring {
            let all = KeySet(footprint.intervals + keys.map { KeyInterval(key: $0.bytes) })
            guard !isOverdue(all), dueRecords(at: time)?.overlaps(all) != true else { return false }
        }
        guard !footprint.isEmpty else { return true }
        guard transactions.locks(in: footprint).allSatisfy({ $0.effect == .none }) else {
            apply(.reserve(footprint, id: share.reservationID), at: time)
            return false
        }
        return program.holds.admit(footprint, for: keys, renewing: renewedHold)
    }

    /// Repeats a query. Nil if the step has none.
    private func vote(
        on read: ReadStep, _ key: [UInt8], wasLocked: Bool, roomBytes: Int, at time: GroupTime
    ) -> ReadVote? {
        guard let bytes = read.query else { return nil }
        guard let query = ByteReader.value(Machine.Query.self, of: bytes, as: .command),
            Machine.key(of: query) == key
        else {
            return ReadVote(
                .unfit,
                Array(
                    "the group's leader can't decode a query of the transaction, or finds another key in it"
                        .utf8))
        }
        guard !Machine.isSlow(query) || Machine.appliesOffLoop else {
            return ReadVote(
                .unfit,
                Array(
                    "a transaction can't read a slow query, because the commit repeats it on the event loop"
                        .utf8))
        }
        var footprint: Footprint?
        let answer: Machine.Answer = key.withUnsafeBytes {
            FootprintRecorder.record(besides: $0, into: &footprint) {
                machine.answer(query, at: time)
            }
        }
        if let footprint {
            let audit: KeyAudit? = relational?.audit ?? support.storage(of: machine)?.undoLog?.audit
            let rule = KeyRule(owned: audit?.ownership.part)
            guard case .allowed = rule.verdict(on: footprint, by: .query(key: key)) else {
                return ReadVote(.refused)
            }
            let held = KeySet(encoded: read.footprint)
            let needed = KeySet(held.intervals + footprint.keySet(with: nil).intervals)
            guard needed == held else { return ReadVote(.wider, needed.coarsened.storedBytes) }
        }
        guard let encoded = ByteWriter.bytes(of: answer), encoded.count <= roomBytes else {
            return ReadVote(.omitted, wasLocked: wasLocked)
        }
        return ReadVote(.answer, encoded, wasLocked: wasLocked)
    }
}

/// Bounds the SQL queries of one vote, which hold up all replicas. A unit is 1,000 of SQLite's instructions.
///
/// `@unchecked Sendable`: SQLite calls it on the thread that runs the query.
private final class QueryBudget: @unchecked Sendable {
    private static let unitLimit: Int = 5_000
    private var spent: Int = 0

    var isSpent: Bool { spent > Self.unitLimit }

    /// Returns `isSpent`.
    func spend() -> Bool {
        spent += 1
        return isSpent
    }
}

extension TransactionReply {
    fileprivate var isFinalRefusal: Bool {
        switch self {
        case .refused, .tooLarge, .otherRecord: true
        default: false
        }
    }
}

extension KeySet: BinaryCodable {
    /// Malformed bytes give no keys. A client has sent them, so their order isn't trusted.
    package init(encoded: [UInt8]) {
        let decoded: KeySet? =
            encoded.isEmpty ? nil : ByteReader.value(KeySet.self, of: encoded, as: .command)
        self.init(decoded?.intervals.filter { !$0.isEmpty } ?? [])
    }
}
