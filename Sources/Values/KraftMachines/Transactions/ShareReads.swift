import KraftRouting

/// What a closure has read in one group.
///
/// A closure reads without locks, so what it has seen may be stale. The group locks those keys, and the coordinator's
/// `ReadCheck` then reads them again. A coordinator of format 7 sends its queries along instead. The group repeats each,
/// and *votes* with the answer.
struct ShareReads {
    /// The most bytes of answers in one reply.
    private static var answerLimitBytes: Int { 1 << 20 }

    /// The last of these only locks a key. Its place in the reply is for the refusal of the commands.
    private let steps: [(key: KeyBytes, read: ReadStep)]
    /// The keys that get a shared lock.
    let keys: KeySet

    init(_ share: Transaction) {
        steps = share.steps.compactMap { step in ReadStep(step).map { (step.key, $0) } }
        keys = KeySet(
            steps.flatMap { key, read in
                KeySet(encoded: read.footprint).intervals
                    + (read.lock == .shared ? [KeyInterval(key: key.bytes)] : [])
            })
    }

    /// Repeats the queries, and returns a reply for each step but the last.
    ///
    /// - Parameter renewed: The keys that the attempt had locked before the closure's latest run.
    func votes<Machine>(
        of machine: Machine, in storage: any KeyStorage<Machine>, renewed: [KeyBytes],
        at time: GroupTime
    ) -> [[UInt8]] where Machine: KeyedStateMachine {
        guard steps.contains(where: { $0.read.query != nil }) else {
            return Array(repeating: [], count: steps.count - 1)
        }
        let budget = QueryBudget()
        storage.limitQueries(of: machine, to: budget)
        defer { storage.limitQueries(of: machine, to: nil) }
        let ownership: KeyOwnership? = storage.ownership(of: machine)
        let rule = KeyRule(
            owned: ownership?.part, partitionKey: Machine.partitionKey,
            followsFormat8: ownership?.followsFormat8 == true)
        var roomBytes: Int = Self.answerLimitBytes
        return steps.dropLast().map { key, read in
            var vote: ReadVote? = machine.vote(
                on: read, key.bytes, under: rule, wasLocked: renewed.contains(key),
                roomBytes: roomBytes, at: time)
            if budget.isSpent {
                vote = .unsupported(
                    "the transaction's queries visit too many rows for the commit to repeat them")
            }
            let reply: [UInt8] = vote?.reply ?? []
            roomBytes -= reply.count
            return reply
        }
    }
}

extension KeyedStateMachine {
    /// Repeats a query. Nil if the step only locks its key.
    fileprivate func vote(
        on read: ReadStep, _ key: [UInt8], under rule: KeyRule, wasLocked: Bool, roomBytes: Int,
        at time: GroupTime
    ) -> ReadVote? {
        guard let bytes = read.query else { return nil }
        guard let query = ByteReader.value(Query.self, of: bytes, as: .command),
            Self.key(of: query) == key
        else {
            return .unsupported(
                "the group's leader can't decode a query of the transaction, or finds another key in it"
            )
        }
        guard !Self.isSlow(query) || Self.appliesOffLoop else {
            return .unsupported(
                "a transaction can't read a slow query, because the commit repeats it on the event loop"
            )
        }
        var footprint: Footprint?
        let answer: Answer = key.withUnsafeBytes {
            FootprintRecorder.record(besides: $0, under: rule.partitionKey, into: &footprint) {
                self.answer(query, at: time)
            }
        }
        if let footprint {
            guard case .allowed = rule.verdict(on: footprint, by: .query(key: key)) else {
                return ReadVote(.refused)
            }
            let locked = KeySet(encoded: read.footprint)
            let needed = KeySet(locked.intervals + footprint.keySet(with: nil).intervals)
            guard needed == locked else {
                return ReadVote(.needsMoreLocks, needed.coarsened.storedBytes)
            }
        }
        guard let encoded = ByteWriter.bytes(of: answer), encoded.count <= roomBytes else {
            return ReadVote(.omitted, wasLocked: wasLocked)
        }
        return ReadVote(.answer, encoded, wasLocked: wasLocked)
    }
}

extension ReadVote {
    fileprivate static func unsupported(_ reason: String) -> ReadVote {
        ReadVote(.unsupported, Array(reason.utf8))
    }
}

/// Bounds the SQL queries of one vote, which hold up all replicas. A unit is 1,000 of SQLite's instructions.
///
/// `@unchecked Sendable`: SQLite calls it on the thread that runs the query.
final class QueryBudget: @unchecked Sendable {
    private static let unitLimit: Int = 5_000
    private var spent: Int = 0

    var isSpent: Bool { spent > Self.unitLimit }

    /// Spends a unit, and returns `isSpent`.
    func spend() -> Bool {
        spent += 1
        return isSpent
    }
}

extension TransactionReply {
    /// What the vote of a share with reads says about its commands; nil if they may be tried again.
    func outcomeOfCommands(count: Int) -> (replies: [[UInt8]], refusal: [UInt8])? {
        switch self {
        case .done(let replies): (replies, [])
        case .refused, .tooLarge, .otherRecord: (Array(repeating: [], count: count), storedBytes)
        default: nil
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
