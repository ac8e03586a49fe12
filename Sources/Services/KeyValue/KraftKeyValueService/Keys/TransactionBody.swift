import Foundation
import KraftBodies
import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// The body of `POST /v1/txn`: conditions and writes, each on one key. This type parses the body,
/// runs the transaction, and turns its outcome into the HTTP answer.
///
/// A write may also belong to another service, such as a job for a queue. That service (a
/// `TransactionParticipant`) adds its own commands, and all writes commit together.
struct TransactionBody {
    private(set) var transaction = Transaction()

    /// For each step of `transaction`, its index in the request's `writes`.
    private var writeIndexes: [Int] = []
    /// For each condition of `transaction`, its index in the request's `conditions`.
    private var conditionIndexes: [Int] = []
    /// The conditions on locks, each with its index in `conditions`.
    private var lockChecks: [(index: Int, name: String, token: UInt64)] = []
    /// The indexes in `writes` of the writes for other services, which `foreignWrites` holds.
    private var foreignIndexes: Set<Int> = []
    private var foreignWrites:
        [(participant: any TransactionParticipant, writes: [(path: String, write: JSON)])] = []

    init(
        _ body: [UInt8], _ parameters: QueryParameters,
        _ participants: [any TransactionParticipant] = []
    )
        throws(HTTPFault)
    {
        let isBase64: Bool = try parameters.isBase64()
        func bytes(_ text: String, _ name: @autoclosure () -> String) throws(HTTPFault) -> [UInt8] {
            guard isBase64 else { return Array(text.utf8) }
            guard let data = Data(base64Encoded: text) else {
                throw .badRequest("\(name()): must be base64, as encoding=base64 says")
            }
            return Array(data)
        }
        func key(_ text: String, _ name: @autoclosure () -> String) throws(HTTPFault)
            -> KeyValueStore.Key
        {
            guard let key = KeyValueStore.Key(try bytes(text, "\(name()).key")) else {
                throw .badRequest(
                    "\(name()).key: must be 1 to \(KeyValueStore.keySizeLimitBytes) bytes")
            }
            return key
        }
        let request: TransactionRequest
        do {
            request = try TransactionRequest(
                reading: extractForeignWrites(of: participants, from: body))
        } catch {
            throw HTTPFault(thrown: error)
        }
        for (index, condition) in (request.conditions ?? []).enumerated() {
            guard !condition.isLock else {
                let check: LockCommand = LockCommand(
                    condition.key, .check(token: condition.version))
                if let fault = check.fault {
                    throw .badRequest("conditions[\(index)].lock: \(fault)")
                }
                lockChecks.append((index, condition.key, condition.version))
                continue
            }
            conditionIndexes.append(index)
            transaction.require(
                try key(condition.key, "conditions[\(index)]"), version: LogIndex(condition.version)
            )
        }
        for (index, write) in (request.writes ?? []).enumerated() {
            guard !foreignIndexes.contains(index) else { continue }
            writeIndexes.append(index)
            switch (write.put, write.delete, write.increment) {
            case (let put?, nil, nil):
                let value = try bytes(put.value, "writes[\(index)].put.value")
                transaction.add(.put(try key(put.key, "writes[\(index)].put"), value: value))
            case (nil, let delete?, nil):
                transaction.add(.delete(try key(delete.key, "writes[\(index)].delete")))
            case (nil, nil, let increment?):
                transaction.add(
                    .increment(
                        try key(increment.key, "writes[\(index)].increment"), by: increment.by))
            default: throw .badRequest("writes[\(index)]: must be one of put, delete and increment")
            }
        }
        guard !transaction.isEmpty || !hasOnlyKeys else {
            throw .badRequest("writes: nothing to do")
        }
    }

    /// Parses the body, and moves the writes for other participants into `foreignWrites`. In the
    /// returned JSON an empty object replaces each of them, so the other writes keep their indexes.
    private mutating func extractForeignWrites(
        of participants: [any TransactionParticipant], from body: [UInt8]
    )
        throws(KraftError) -> JSON
    {
        let json = try JSON(
            parsing: body, valueLimit: TransactionRequest.valueLimit,
            verbatim: participants.flatMap(\.verbatimFields))
        guard case .object(var members) = json,
            let field = members.firstIndex(where: { $0.name == "writes" }),
            case .array(var writes) = members[field].value
        else { return json }
        for participant in participants {
            var own: [(path: String, write: JSON)] = []
            for (index, write) in writes.enumerated() {
                guard case .object(let one) = write, one.count == 1,
                    one[0].name == participant.writeName
                else { continue }
                own.append(("writes[\(index)].\(participant.writeName)", one[0].value))
                writes[index] = [:]
                foreignIndexes.insert(index)
            }
            if !own.isEmpty { foreignWrites.append((participant, own)) }
        }
        guard !foreignWrites.isEmpty else { return json }
        members[field].value = .array(writes)
        return .object(members)
    }

    /// Whether the transaction has neither writes for other services nor conditions on locks.
    private var hasOnlyKeys: Bool { foreignWrites.isEmpty && lockChecks.isEmpty }

    /// The permissions that the caller's token needs for this transaction.
    func accesses() throws -> [AccessRequest] {
        try transaction.keys.map {
            AccessRequest(.write, .one($0.bytes), in: KeyValueService.keyspace)
        }
            + lockChecks.map {
                AccessRequest(.write, .one($0.name), in: LockTable.keyspace)
            }
            + foreignWrites.flatMap { entry in
                try entry.writes.map { try entry.participant.access(for: $0.write, at: $0.path) }
            }
    }

    private func fences(beside keyspace: LoopKeyspace, _ locks: Keyspace<LockTable>)
        -> SpanningTransaction
    {
        var fences = SpanningTransaction(beside: keyspace)
        for check in lockChecks { fences.require(lock: check.name, token: check.token, in: locks) }
        return fences
    }

    /// Adds what `transaction` lacks to a tag's fingerprint.
    private func covered(_ session: SessionTag?) -> SessionTag? {
        session?.covering { hash in
            for check in lockChecks {
                hash.add(bytes: Array(check.name.utf8))
                hash.add(number: check.token)
            }
            for (_, writes) in foreignWrites {
                for (_, write) in writes { hash.add(content: Array(write.text.utf8)) }
            }
        }
    }

    /// Begins the transaction on the event loop. Returns false if it needs a task instead.
    func start(
        in keyspace: LoopKeyspace, locks: @autoclosure () -> Keyspace<LockTable>?,
        session: SessionTag?,
        timeout: Nanoseconds, then: @escaping (Transaction.Outcome) -> Void
    ) -> Bool {
        if hasOnlyKeys {
            keyspace.perform(transaction, in: session, timeout: timeout, then: then)
            return true
        }
        guard foreignWrites.isEmpty, !transaction.isEmpty, let locks = locks() else { return false }
        return fences(beside: keyspace, locks)
            .commit(onLoopAfter: transaction, in: covered(session), timeout: timeout, then: then)
    }

    func perform(
        in keyspace: LoopKeyspace, locks: Locks, session: SessionTag?, timeout: Duration
    ) async throws -> Transaction.Outcome {
        guard !hasOnlyKeys else {
            return await keyspace.perform(transaction, in: session, timeout: timeout)
        }
        guard session == nil || !transaction.isEmpty else {
            throw HTTPFault.badRequest(
                "Kraft-Session: the transaction must have a key, whose group remembers it")
        }
        let deadline = ContinuousClock.now + timeout
        var others: SpanningTransaction =
            lockChecks.isEmpty
            ? .init(beside: keyspace) : fences(beside: keyspace, try await locks.keyspace(timeout))
        var waits: [@Sendable () async -> Void] = []
        for (participant, writes) in foreignWrites {
            waits.append(try await participant.add(writes, to: &others, timeout: deadline - .now))
        }
        let outcome = await others.commit(
            after: transaction, in: covered(session), timeout: deadline - .now)
        if case .committed = outcome { for wait in waits { await wait() } }
        return outcome
    }

    // MARK: Answers

    /// A template for the answer to a commit. The id's 16 hex digits go at byte offset 8.
    private static let committed = HTTPAnswer.body(
        TransactionInfo(txn: String(repeating: "0", count: 16)))

    /// - `id`: names the transaction in the answer.
    func answer(_ outcome: Transaction.Outcome, id: UInt64) throws(HTTPFault) -> HTTPAnswer {
        switch outcome {
        case .committed:
            var body = TransactionBody.committed.body
            for index in 0..<16 {
                let digit = UInt8(id >> (60 - 4 * index) & 15)
                body[8 + index] = digit + (digit < 10 ? 0x30 : 0x57)
            }
            var answer = TransactionBody.committed
            answer.body = body
            return answer
        case .refused(.condition(let condition, let actual)):
            let index: Int =
                conditionIndexes.indices.contains(condition)
                ? conditionIndexes[condition] : condition
            var fault = HTTPFault(
                .conflict,
                actual == .zero
                    ? "conditions[\(index)]: the key has no value"
                    : "conditions[\(index)]: the key's version is \(actual)")
            fault.version = actual
            throw fault
        case .refused(.step(let step, let reply)):
            if lockChecks.indices.contains(step - writeIndexes.count) {
                let index: Int = lockChecks[step - writeIndexes.count].index
                throw HTTPFault(.conflict, "conditions[\(index)]: the token doesn't have the lock")
            }
            guard writeIndexes.indices.contains(step) else {
                throw HTTPFault(.conflict, "writes: one was refused")
            }
            let index = writeIndexes[step]
            if case .conflict(let conflict)? = KeyValueStore.Reply(bytes: reply) {
                throw HTTPFault(
                    .conflict, "writes[\(index)]: \(KeyRequest.words(for: conflict))")
            }
            throw .tooLarge(
                "writes[\(index)]: the value would be over "
                    + "\(KeyValueStore.valueSizeLimitBytes) bytes")
        case .failed(let error):
            var fault = HTTPFault(error) { _ in nil }
            // Failed conditions and writes arrive as refusals. So a `conflict` here has another
            // cause, which `reason` tells the client.
            if error.code == .conflict {
                fault.reason = error.reason == .spentSequence ? .locked : .divided
            }
            throw fault
        }
    }
}
