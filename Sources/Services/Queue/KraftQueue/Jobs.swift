import Foundation
import KraftBodies
import KraftQueueMachine

/// A job to enqueue with `TaskQueues`: its payload, and the options for its delivery.
public struct JobRequest: Hashable, Sendable {
    /// The payload, as JSON. Workers receive exactly this text.
    public private(set) var payload: String
    /// The headers as a JSON object; nil if there are none.
    package var headersJSON: String?
    /// The priority, from 0 to 9. Among due jobs, a higher priority is delivered first.
    public var priority = 0
    /// How long the job waits before it is due. At most ten years.
    public var delay = Duration.zero
    /// The job is dead after this number of deliveries without an ack. At most 65,535.
    public var maxRetries = 3
    /// For an hour, or the queue's idempotency window, a job with the same key isn't added again. 1 to 256 bytes.
    public var idempotencyKey: String?

    /// Creates a job whose payload is the JSON encoding of a value. The options are checked when
    /// the job is enqueued.
    ///
    /// - Throws: `badRequest` if the payload can't be encoded.
    public init(
        _ payload: some Encodable, headers: [String: String] = [:], priority: Int = 0,
        delay: Duration = .zero,
        maxRetries: Int = 3, idempotencyKey: String? = nil
    ) throws(KraftError) {
        do {
            self.payload = String(decoding: try JSONEncoder().encode(payload), as: UTF8.self)
        } catch {
            throw KraftError(.badRequest, "payload: \(error)")
        }
        let members = headers.sorted { $0.key < $1.key }.map {
            JSON.Member(name: $0.key, value: .string($0.value))
        }
        headersJSON = members.isEmpty ? nil : JSON.object(members).text
        (self.priority, self.delay) = (priority, delay)
        (self.maxRetries, self.idempotencyKey) = (maxRetries, idempotencyKey)
    }

    package init(validJSON: String) { payload = validJSON }

    /// Validates the request and converts it. Throws `badRequest` or `tooLarge`.
    ///
    /// - `path`: the prefix of field names in an error message.
    package func checked(at path: @autoclosure () -> String) throws(KraftError) -> NewJob {
        func require(_ holds: Bool, _ words: @autoclosure () -> String) throws(KraftError) {
            guard holds else { throw KraftError(.badRequest, path() + words()) }
        }
        try require((0...9).contains(priority), "priority: must be from 0 to 9")
        try require((0...65_535).contains(maxRetries), "max_retries: must be from 0 to 65535")
        try require(
            delay >= .zero && delay <= .milliseconds(NewJob.timeLimitMilliseconds),
            "delay_ms: must be from 0 to ten years")
        try require(
            (1...256).contains(idempotencyKey?.utf8.count ?? 1),
            "idempotency_key: must be 1 to 256 bytes")
        let size = payload.utf8.count + (headersJSON?.utf8.count ?? 0)
        guard size <= JobContent.sizeLimitBytes else {
            throw KraftError(
                .tooLarge,
                "\(path())payload: over \(JobContent.sizeLimitBytes) bytes with its headers")
        }
        var job = NewJob(content: JobContent(json: payload, headers: headersJSON).bytes)
        (job.priority, job.deliveryLimit, job.sizeBytes) = (
            UInt8(priority), UInt16(maxRetries), UInt32(size)
        )
        job.delayMilliseconds = delay == .zero ? nil : delay.wholeMilliseconds
        job.key = idempotencyKey.map(JobKey.init)
        return job
    }
}

/// A job as a worker receives it from a lease, or as the list of dead jobs shows it. A job is dead
/// when it has used up its tries.
public struct Job: Hashable, Sendable {
    /// The id that the job got when it was enqueued.
    public let id: String
    /// The name of the job's queue.
    public let queue: String
    /// The payload, as JSON.
    public let payload: String
    package let headersJSON: String
    /// Of the jobs that are due, those with a higher priority are delivered first.
    public let priority: Int
    /// How many of its deliveries have ended without an ack.
    public let tries: Int
    /// Identifies this delivery. Empty for a dead job.
    public let leaseID: String
    /// Why a dead job's last attempt failed.
    public let reason: String?

    /// The job's headers whose values are strings.
    public var headers: [String: String] {
        guard case .object(let members)? = try? JSON(parsing: Array(headersJSON.utf8)) else {
            return [:]
        }
        return members.reduce(into: [:]) {
            if case .string(let text) = $1.value { $0[$1.name] = text }
        }
    }

    /// Decodes the job's JSON payload.
    public func decode<Payload: Decodable>(_: Payload.Type = Payload.self) throws -> Payload {
        try JSONDecoder().decode(Payload.self, from: Data(payload.utf8))
    }
}

extension Job {
    /// Nil if the job is neither dead, nor a dead letter, nor about to become one.
    init?(dead delivery: Delivery, in queue: String) {
        let (job, letter): (StoredJob, DeadLetter?) = (
            delivery.job, JobContent(delivery.job.content).deadLetter
        )
        let reason: String? =
            job.state == .dead
            ? String(decoding: job.reason, as: UTF8.self)
            : letter?.reason ?? (job.state == .leaving ? job.explanation : nil)
        guard let reason else { return nil }
        self.init(delivery, in: queue, reason: reason)
    }

    /// - Parameter reason: Nil for a job that a lease delivers.
    init(_ delivery: Delivery, in queue: String, reason: String? = nil) {
        let (job, content) = (delivery.job, JobContent(delivery.job.content))
        let isLeased = reason == nil
        self.init(
            id: JobReceipt.id(of: delivery.id, in: queue), queue: queue, payload: content.json,
            headersJSON: content.headers, priority: Int(job.priority),
            tries: Int(job.deliveries) - (isLeased ? 1 : 0),
            leaseID: isLeased ? String(job.lease, radix: 16) : "",
            reason: reason)
    }
}

/// A worker's verdict on a job, such as an ack, with the ids of the job and of its lease.
package struct JobReceipt: Sendable {
    package var jobID: String
    package var leaseID: String
    package var verdict: Settlement.Verdict

    package init(jobID: String, leaseID: String, _ verdict: Settlement.Verdict) {
        (self.jobID, self.leaseID, self.verdict) = (jobID, leaseID, verdict)
    }

    /// A job's id includes its queue's name, because an ack names the queue nowhere else.
    static func id(of number: UInt64, in queue: String) -> String { "\(queue):\(number)" }

    /// Splits a job's id into its queue and its number. Nil if no job can have the id.
    package static func parts(of id: String) -> (queue: String, number: UInt64)? {
        guard let colon = id.utf8.lastIndex(of: UInt8(ascii: ":")),
            case let queue = String(id[..<colon]),
            QueueCommand.isName(queue), let number = UInt64(id[colon...].dropFirst())
        else { return nil }
        return (queue, number)
    }
}

/// How many jobs a queue has.
public struct QueueStats: Hashable, Sendable {
    /// The number of waiting jobs, including the delayed ones.
    public var ready: Int
    /// The number of waiting jobs that aren't due yet.
    public var delayed: Int
    /// The number of jobs that workers hold.
    public var leased: Int
    /// The number of jobs that have used up their tries.
    public var dead: Int
    /// How long the job that has been due longest has waited.
    public var oldest: Duration
    /// The memory that the remembered idempotency keys take.
    public var idempotencyKeyBytes: Int
}

extension QueueStats {
    package init(_ status: QueueStatus) {
        let counts = status.counts
        self.init(
            ready: counts[.ready] + counts[.held] + counts[.delayed], delayed: counts[.delayed],
            leased: counts[.leased], dead: counts[.dead] + counts[.leaving],
            oldest: .milliseconds(status.oldestMilliseconds),
            idempotencyKeyBytes: status.keyBytes ?? 0)
    }
}

/// A limit on how fast jobs may be enqueued. It is a token bucket: each job takes a token.
public struct RateLimit: Hashable, Sendable {
    /// The most tokens, and so the largest batch.
    public var capacity: Int
    /// The tokens added per second.
    public var refillRate: Double

    /// Creates a limit that allows bursts of `capacity`, and `refillRate` a second on average.
    public init(capacity: Int, refillRate: Double) {
        (self.capacity, self.refillRate) = (capacity, refillRate)
    }
}
