import KraftMachines

/// The result of a `QueueCommand`, which `QueueShard` returns when it has applied the command.
public enum QueueReply: Hashable, Sendable {
    /// What became of one job of an enqueue.
    public enum Admission: Hashable, Sendable {
        /// The job's id. For a duplicate, the id of the original job.
        case id(UInt64)
        /// The job wasn't added: it is over the size limit, or lacks the idempotency key that a
        /// FIFO queue requires.
        case tooLarge, needsKey
    }

    case done
    case enqueued([Admission])
    /// The leased jobs, and a summary of what remains in the queue.
    case leased([Delivery], QueueSummary)
    case settled([Settlement.Outcome])
    /// The number of dead jobs that a redrive has requeued.
    case moved(Int)
    /// The command had no effect.
    case refused(QueueRefusal)
}

/// Why a queue refuses a request.
public enum QueueRefusal: UInt8, Codable, Sendable {
    case noQueue, full, overRate, tooManyQueues
    /// The request is stale: the settings have another version, or the job isn't leaving for its
    /// dead-letter queue any more.
    case changed
    /// A job is too large for the queue, or lacks a required idempotency key.
    case unfit
}

extension KraftError {
    package init(_ refusal: QueueRefusal, _ queue: String) {
        switch refusal {
        case .noQueue: self.init(.notFound, "there is no queue \(queue)")
        case .full: self.init(.overloaded, "the queue \(queue) is full: ack or purge its jobs")
        case .overRate:
            self.init(.overloaded, "the rate limit of \(queue) has too few tokens for these jobs")
        case .tooManyQueues:
            self.init(
                .conflict, "the group of \(queue) has too many queues: split it, or delete some")
        case .unfit:
            self = KraftError(
                .badRequest,
                "a job is over the MaximumMessageSize of \(queue), or that is a FIFO queue and needs an idempotency_key"
            ).with(reason: .unfitCommand)
        case .changed: self.init(.conflict, "the queue \(queue) has changed")
        }
    }
}

/// A job with its id.
public struct Delivery: Hashable, Sendable {
    public var id: UInt64
    public var job: StoredJob

    public init(id: UInt64, job: StoredJob) { (self.id, self.job) = (id, job) }
}

/// What a worker must know before it asks for a lease.
public struct QueueSummary: Hashable, Codable, Sendable {
    /// More than 0 if a lease would find a job.
    public var readyCount: Int
    /// The number of jobs that wait to be moved to the dead-letter queue.
    public var leavingCount: Int
    /// The queue's default time to wait for a job.
    public var waitMilliseconds: UInt64
    /// Set in the reply to an enqueue with `QueueOptions.lease`.
    package var admissions: [QueueReply.Admission]?

    private enum CodingKeys: String, CodingKey { case readyCount, leavingCount, waitMilliseconds }

    public init(readyCount: Int, leavingCount: Int, waitMilliseconds: UInt64) {
        (self.readyCount, self.leavingCount, self.waitMilliseconds) = (
            readyCount, leavingCount, waitMilliseconds
        )
    }
}

// MARK: Bytes

extension Delivery: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        writer.write(id)
        job.encode(into: &writer)
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (id, job) = (try reader.read(), try StoredJob(from: &reader))
    }
}

/// The two errors are encoded as 0 and the largest number, which no job has as its id.
extension QueueReply.Admission: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .id(let id): writer.write(id)
        case .tooLarge: writer.write(UInt64.min)
        case .needsKey: writer.write(UInt64.max)
        }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let id = try reader.read(UInt64.self)
        self = id == .min ? .tooLarge : id == .max ? .needsKey : .id(id)
    }
}

extension QueueReply: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .done: writer.write(UInt8(0))
        case .enqueued(let admissions):
            writer.write(UInt8(1))
            writer.write(list: admissions)
        case .leased(let jobs, let rest):
            writer.write(UInt8(rest.admissions == nil ? 2 : 6))
            writer.write(list: jobs)
            for count in [rest.readyCount, rest.leavingCount] {
                writer.write(UInt32(clamping: count))
            }
            writer.write(rest.waitMilliseconds)
            if let admissions = rest.admissions { writer.write(list: admissions) }
        case .settled(let outcomes):
            writer.write(UInt8(3))
            writer.writeBlob(outcomes.map(\.rawValue))
        case .moved(let count):
            writer.write(UInt8(4))
            writer.write(UInt32(count))
        case .refused(let refusal): writer.write(raw: [5, refusal.rawValue])
        }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        func count() throws(ByteReader.Malformed) -> Int { Int(try reader.read(UInt32.self)) }
        switch try reader.read(UInt8.self) {
        case 0: self = .done
        case 1: self = .enqueued(try reader.readList())
        case let kind where kind == 2 || kind == 6:
            let jobs: [Delivery] = try reader.readList()
            var rest: QueueSummary = QueueSummary(
                readyCount: try count(), leavingCount: try count(),
                waitMilliseconds: try reader.read())
            if kind == 6 { rest.admissions = try reader.readList() }
            self = .leased(jobs, rest)
        case 3:
            self = .settled(
                try reader.readBlob().map { Settlement.Outcome(rawValue: $0) ?? .unknown })
        case 4: self = .moved(try count())
        case 5:
            guard let refusal = QueueRefusal(rawValue: try reader.read()) else {
                throw ByteReader.Malformed()
            }
            self = .refused(refusal)
        default: throw ByteReader.Malformed()
        }
    }
}
