import KraftQueueMachine
import KraftServer

/// Executes the Amazon SQS actions on messages, for `SQSRoute`. A message is a job in a task queue:
/// sending enqueues it, receiving leases it, deleting acks it, and changing its visibility extends
/// the lease. A receipt handle is `queue:job:lease`.
struct SQSMessages {
    typealias Outcome = Result<JSON, SQSError>

    private static let batchLimit = 10
    private static let visibilitySeconds = 0...43_200

    let call: SQSCall
    let queues: KeyspaceQueues

    /// Executes the entries of a batch. Each entry succeeds or fails on its own.
    func batch(_ known: [String], _ perform: ([JSONFields]) async throws -> [Outcome]) async throws
        -> JSON
    {
        let entries = try (call.fields.list("Entries") ?? []).map {
            try JSONFields($0, expecting: ["Id"] + known)
        }
        guard !entries.isEmpty else {
            throw SQSError("EmptyBatchRequest", "Entries: there must be one at least")
        }
        guard entries.count <= SQSMessages.batchLimit else {
            throw SQSError(
                "TooManyEntriesInBatchRequest",
                "Entries: there may be \(SQSMessages.batchLimit) at most")
        }
        let ids = try entries.map { try $0.required("Id") }
        guard ids.allSatisfy({ QueueCommand.isName($0) && !$0.contains(".") }) else {
            throw SQSError("InvalidBatchEntryId", "Id: must be 1 to 80 of A-Z a-z 0-9 _ -")
        }
        guard Set(ids).count == ids.count else {
            throw SQSError("BatchEntryIdsNotDistinct", "Id: one is given twice")
        }
        var (successful, failed) = ([JSON](), [JSON]())
        for (id, outcome) in zip(ids, try await perform(entries)) {
            switch outcome {
            case .success(let json):
                guard case .object(let members) = json else { continue }
                successful.append(.object([.init(name: "Id", value: .string(id))] + members))
            case .failure(let error):
                failed.append([
                    "Id": .string(id), "SenderFault": true, "Code": .string(error.code),
                    "Message": .string(error.message),
                ])
            }
        }
        // SQS requires both lists, even if they are empty.
        return ["Successful": .array(successful), "Failed": .array(failed)]
    }

    /// Parses each entry, and executes all valid entries with one command.
    private func perform<Item>(
        _ entries: [JSONFields], read: (JSONFields) throws -> Item,
        _ propose: ([Item]) async throws -> [Outcome]
    ) async throws -> [Outcome] {
        let items = entries.map { fields in Result { try read(fields) }.mapError(SQSError.init) }
        var outcomes = try await propose(items.compactMap { try? $0.get() })[...]
        return items.map {
            $0.flatMap { _ in outcomes.popFirst() ?? .failure(SQSError(KraftError.unexpectedReply))
            }
        }
    }

    /// A queue's name says whether it is a FIFO queue, unless Kraft's routes have made it.
    private var options: QueueOptions {
        var options: QueueOptions = QueueOptions()
        options.expectsFIFO = call.queue.hasSuffix(".fifo")
        return options
    }

    func send(_ entries: [JSONFields]) async throws -> [Outcome] {
        let (isFIFO, trace): (Bool, String?) = (
            options.expectsFIFO, call.request.header("x-amzn-trace-id")
        )
        let read = { try SQSMessage($0, isFIFO: isFIFO, trace: trace) }
        guard isFIFO else { return try await perform(entries, read: read, enqueue) }
        // One invalid entry fails a FIFO batch, because the later entries must not overtake it.
        let messages: [SQSMessage] = try entries.map { entry in
            do { return try read(entry) } catch {
                guard call.action == .sendMessageBatch, let id = try entry.text("Id") else {
                    throw error
                }
                let own: SQSError = SQSError(error)
                throw SQSError(
                    own.type == "MissingParameter" ? "InvalidParameterValue" : own.type,
                    "entry \(id): \(own.message)")
            }
        }
        let outcomes: [Outcome] = try await enqueue(messages)
        if outcomes.count == 1 { _ = try outcomes[0].get() }
        return outcomes
    }

    private func enqueue(_ messages: [SQSMessage]) async throws -> [Outcome] {
        guard messages.reduce(0, { $0 + Int($1.job.sizeBytes) }) <= JobContent.sizeLimitBytes else {
            throw SQSError(
                messages.count > 1 ? "BatchRequestTooLong" : "InvalidParameterValue",
                "the messages have over 1 MiB")
        }
        let admissions: [QueueReply.Admission]
        do {
            admissions = try await queues.enqueue(
                messages.map(\.job), to: call.queue, creates: false, with: options, call.timeout)
        } catch {
            guard error.reason == .unfitCommand else { throw error }
            throw SQSError.invalid(
                "\(call.queue) isn't a FIFO queue, because Kraft's own routes have made it: "
                    + "delete it, and create it with FifoQueue")
        }
        return zip(messages, admissions).map { message, admission in
            switch admission {
            case .id(let id):
                .success(message.receipt(id, in: call.queue, isFIFO: options.expectsFIFO))
            case .tooLarge: .failure(.invalid("the message is over the queue's MaximumMessageSize"))
            case .needsKey:
                .failure(
                    .invalid(
                        "MessageDeduplicationId: needed, because the queue has no ContentBasedDeduplication"
                    ))
            }
        }
    }

    func receive() async throws -> JSON {
        let fields = call.fields
        let attempt: String? =
            options.expectsFIFO ? try SQSMessage.id("ReceiveRequestAttemptId", fields) : nil
        let request = LeaseRequest(
            count: try fields.integer("MaxNumberOfMessages", in: 1...SQSMessages.batchLimit) ?? 1,
            visibilityMilliseconds: try fields.integer(
                "VisibilityTimeout", in: SQSMessages.visibilitySeconds
            ).map { UInt64($0) * 1_000 },
            // `queues.lease` draws the nonce.
            nonce: 0)
        let wait = try fields.integer("WaitTimeSeconds", in: 0...20).map { Duration.seconds($0) }
        let view = SQSMessage.View(
            call: call,
            system: try fields.texts("AttributeNames")
                + fields.texts("MessageSystemAttributeNames"),
            patterns: try fields.texts("MessageAttributeNames"))
        let (queue, timeout): (String, Duration) = (call.queue, call.timeout)
        func lease(wait: Duration) async throws -> (jobs: [Delivery], defaultWait: Duration) {
            try await call.request.longPoll(for: wait) { [queues] in
                try await queues.leaseOrDefaultWait(
                    request, attempt: attempt.map { JobKey($0).group }, from: queue, wait: $0,
                    mustExist: true, timeout)
            }
        }
        var leased = try await lease(wait: wait ?? .zero)
        if wait == nil, leased.defaultWait > .zero {
            leased = try await lease(wait: leased.defaultWait)
        }
        return .sparse(["Messages": .array(leased.jobs.map(view.json))])
    }

    /// Deletes messages, or changes their visibility.
    func settle(_ entries: [JSONFields]) async throws -> [Outcome] {
        let deletes = call.action == .deleteMessage || call.action == .deleteMessageBatch
        let invalid = SQSError("ReceiptHandleIsInvalid", "ReceiptHandle: isn't one of this queue")
        let isBatch: Bool =
            call.action == .deleteMessageBatch || call.action == .changeMessageVisibilityBatch
        func stale(_ reason: String) -> Outcome {
            .failure(
                SQSError(
                    isBatch ? invalid.type : "InvalidParameterValue", "ReceiptHandle: \(reason)"))
        }
        func read(_ fields: JSONFields) throws -> Settlement {
            let seconds =
                deletes
                ? nil : try fields.integer("VisibilityTimeout", in: SQSMessages.visibilitySeconds)
            guard deletes || seconds != nil else { throw SQSError.missing("VisibilityTimeout") }
            let parts = try fields.required("ReceiptHandle").split(separator: ":", maxSplits: 3)
            guard parts.count == 3, parts[0] == call.queue, let id = UInt64(parts[1]),
                let lease = UInt64(parts[2], radix: 16)
            else { throw invalid }
            return Settlement(
                job: id, lease: lease,
                seconds.map { .extend(milliseconds: UInt64($0) * 1_000) } ?? .ack)
        }
        return try await perform(entries, read: read) { settlements in
            try await queues.settle(
                settlements, in: call.queue, isAtomic: false, with: options, call.timeout
            ).map { outcome in
                switch outcome {
                case .unknown: .failure(invalid)
                case .done: .success([:])
                case _ where options.expectsFIFO: stale("The receipt handle has expired.")
                // A standard queue accepts a delete with a stale handle, although the message may remain.
                case _ where deletes: .success([:])
                case .gone, .otherLease: stale("the message was deleted, or received again")
                default: .failure(SQSError("MessageNotInflight", "the message isn't in flight"))
                }
            }
        }
    }
}
