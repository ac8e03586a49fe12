import KraftMultiRaft
import KraftQueueMachine
import KraftServer

/// Executes the Amazon SQS actions on message move tasks, for `SQSRoute`. They send the messages of a
/// dead-letter queue back. A task's handle is `queue:id`.
struct SQSMoves {
    private static let rateRange: ClosedRange<Int> = 1...500

    let call: SQSCall
    let queues: KeyspaceQueues
    let server: KraftServer

    /// The name in a field that has a queue's ARN; nil if there is no such field.
    static func queue(in field: String, of fields: JSONFields) throws -> String? {
        guard let arn = try fields.text(field), !arn.isEmpty else { return nil }
        let parts: [Substring] = arn.split(
            separator: ":", maxSplits: 6, omittingEmptySubsequences: false)
        guard parts.count == 6, parts[0] == "arn", QueueCommand.isName(String(parts[5])) else {
            throw SQSError.invalid("\(field): isn't the ARN of a queue")
        }
        return String(parts[5])
    }

    static func task(in fields: JSONFields) throws -> (queue: String, number: UInt64) {
        guard let parts = JobReceipt.parts(of: try fields.required("TaskHandle")) else {
            throw SQSError.invalid("TaskHandle: isn't the handle of a task")
        }
        return parts
    }

    private func handle(of id: UInt64) -> JSON { .string("\(call.queue):\(id)") }

    private func status(of queue: String) async throws -> QueueStatus {
        guard let status = try await queues.status(of: queue, call.timeout) else {
            throw SQSError.notFound("there is no queue \(queue)")
        }
        return status
    }

    func start() async throws -> JSON {
        let destination: String? = try SQSMoves.queue(in: "DestinationArn", of: call.fields)
        let rate: Int? = try call.fields.integer(
            "MaxNumberOfMessagesPerSecond", in: SQSMoves.rateRange)
        _ = try await status(of: call.queue)
        guard
            let sources = try await queues.letterSources(
                of: call.queue, .linearizable, isExpected: true, call.timeout)
        else {
            throw SQSError.invalid("SourceArn: no queue has \(call.queue) as its dead-letter queue")
        }
        let targets: [String] = destination.map { [$0] } ?? sources
        guard targets.allSatisfy({ server.allows(.write, queue: $0, for: call.request) }) else {
            throw KraftError.forbiddenDestination
        }
        if let destination { _ = try await status(of: destination) }
        guard
            let id = try await queues.startMove(
                from: call.queue, to: destination, rate: rate.map { UInt32($0) }, call.timeout)
        else { throw SQSError.invalid("SourceArn: the queue has a running task already") }
        return ["TaskHandle": handle(of: id)]
    }

    func cancel() async throws -> JSON {
        let id: UInt64 = try SQSMoves.task(in: call.fields).number
        guard try await status(of: call.queue).moves?.contains(where: { $0.id == id }) == true
        else {
            throw SQSError.notFound("TaskHandle: there is no such task")
        }
        guard let count = try await queues.give(.cancel(id: id), to: call.queue, call.timeout)
        else {
            throw SQSError.invalid("TaskHandle: only a running task can be cancelled")
        }
        return ["ApproximateNumberOfMessagesMoved": .integer(Int64(count))]
    }

    func list() async throws -> JSON {
        let limit: Int = try call.fields.integer("MaxResults", in: 1...MoveTask.historyLimit) ?? 1
        let tasks: [MoveTask] = try await status(of: call.queue).moves ?? []
        return ["Results": .array(tasks.prefix(limit).map(json))]
    }

    private func json(_ task: MoveTask) -> JSON {
        .sparse([
            "TaskHandle": task.status == .running ? handle(of: task.id) : nil,
            "Status": .string(task.status.rawValue.uppercased()),
            "SourceArn": .string(call.arn(of: call.queue)),
            "DestinationArn": task.destination.flatMap {
                call.shows($0) ? .string(call.arn(of: $0)) : nil
            },
            "MaxNumberOfMessagesPerSecond": task.rate.map { .integer(Int64($0)) },
            "ApproximateNumberOfMessagesMoved": .integer(Int64(task.movedCount)),
            "ApproximateNumberOfMessagesToMove": .integer(Int64(task.totalCount)),
            "FailureReason": task.status == .failed ? task.failure.map(JSON.string) : nil,
            "StartedTimestamp": .unsigned(task.startedAt),
        ])
    }
}
