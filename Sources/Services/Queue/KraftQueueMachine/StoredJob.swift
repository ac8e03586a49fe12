import KraftMachines

/// A job as a task queue stores it in its replicated state. `Queue` has the rules by which a job
/// changes state. Times are milliseconds on the Raft group's clock.
public struct StoredJob: Hashable, Sendable {
    public enum State: UInt8, CaseIterable, Sendable {
        /// The job can be delivered, isn't due yet, or is with a worker.
        case ready, delayed, leased
        /// Waits for the earlier jobs of its job group, in a FIFO queue.
        case held
        /// Has used up its tries. It stays until it is redriven or purged.
        case dead
        /// Was delivered too often. A transaction will move it to the dead-letter queue.
        case leaving
    }

    /// Roughly the memory that a job takes in addition to its content.
    public static let overheadBytes = 128

    /// The job's data, which is opaque to the queue.
    public var content: [UInt8]
    /// Why the job's last attempt failed, in UTF-8.
    public var reason: [UInt8] = []
    /// When the job's delay or lease ends. Ready jobs of one priority are delivered in this order.
    public var due: UInt64
    public var enqueuedAt: UInt64
    /// When the job was first delivered. If it never was, this and `lease` are 0.
    public var firstLeasedAt: UInt64 = 0
    /// The id of the job's latest lease. A worker must name it to ack the job.
    public var lease: UInt64 = 0
    /// The job group, whose jobs are delivered in order and to one worker at a time. 0 means none.
    public var group: UInt64 = 0
    public var deliveries: UInt32 = 0
    public var deliveryLimit: UInt16
    /// 0 to 9; 9 goes first.
    public var priority: UInt8
    public var state = State.ready

    public init(_ job: NewJob, at now: UInt64, defaultDelay: UInt64) {
        (content, group, priority) = (job.content, job.group, job.priority)
        (deliveries, deliveryLimit) = (job.deliveries, job.deliveryLimit)
        enqueuedAt = min(job.enqueuedAt ?? now, now)
        due = now + (job.delayMilliseconds ?? defaultDelay)
    }

    /// The bytes that the job adds to its queue's size.
    var sizeBytes: Int { content.count + reason.count + StoredJob.overheadBytes }

    /// A hash of the job's state. It leaves out the content, which never changes and may be long.
    func stateHash(_ id: UInt64) -> UInt64 {
        let small = UInt64(deliveries) << 32 | UInt64(deliveryLimit) << 16 | UInt64(priority) << 8
        return mix(
            id, due, enqueuedAt, firstLeasedAt, lease, group, small | UInt64(state.rawValue),
            reason.isEmpty ? 0 : reason.stableHash)
    }
}

extension StoredJob: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        writer.writeBlob(content)
        writer.writeBlob(reason)
        for number in [due, enqueuedAt, firstLeasedAt, lease, group] { writer.write(number) }
        writer.write(deliveries)
        writer.write(deliveryLimit)
        writer.write(priority)
        writer.write(state.rawValue)
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (content, reason) = (Array(try reader.readBlob()), Array(try reader.readBlob()))
        (due, enqueuedAt, firstLeasedAt) = (try reader.read(), try reader.read(), try reader.read())
        (lease, group, deliveries) = (try reader.read(), try reader.read(), try reader.read())
        (deliveryLimit, priority) = (try reader.read(), try reader.read())
        guard let state = State(rawValue: try reader.read()), priority <= NewJob.highestPriority
        else {
            throw ByteReader.Malformed()
        }
        self.state = state
    }
}

extension [UInt8] {
    var stableHash: UInt64 {
        var hash = StableHash()
        withUnsafeBytes { hash.combine(bytes: $0) }
        return hash.value
    }
}
