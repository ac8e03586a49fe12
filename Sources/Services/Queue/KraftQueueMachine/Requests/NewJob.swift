import KraftMachines

/// A job to enqueue, as a `QueueCommand` carries it through the Raft log: its content, and the
/// options that decide when and how often it is delivered.
public struct NewJob: Hashable, Sendable {
    public static let highestPriority: UInt8 = 9
    /// The longest delay or lease: ten years.
    public static let timeLimitMilliseconds: UInt64 = 3_650 * 86_400_000

    /// The job's data, which is opaque to the queue.
    public var content: [UInt8]
    /// From 0 to `highestPriority`. Among due jobs, a higher priority is delivered first.
    public var priority: UInt8 = 0
    /// How long the job waits before it is ready. Nil means the queue's default.
    public var delayMilliseconds: UInt64?
    /// The job is dead after this number of deliveries without an ack.
    public var deliveryLimit: UInt16 = 3
    /// The idempotency key. A second job with the same key isn't added.
    public var key: JobKey?
    /// An idempotency key derived from the content. It replaces a missing `key` if the queue's
    /// settings have `hasContentKeys`, as in SQS's content-based deduplication.
    public var contentKey: JobKey?
    /// The job group, like an SQS message group; 0 for none. It is not a Raft group. A FIFO queue
    /// delivers the jobs of one group in order, and other queues ignore this field.
    public var group: UInt64 = 0
    /// The job's size as its API, such as SQS, counts it.
    public var sizeBytes: UInt32 = 0
    /// The original enqueue time of a job that moves here from another queue. Nil means now.
    public var enqueuedAt: UInt64?
    /// How often the job was delivered in the queue that it moves here from.
    public var deliveries: UInt32 = 0

    public init(content: [UInt8]) { self.content = content }
}

/// A 128-bit hash of an idempotency key or a job group's name, so that long texts take fixed space.
public struct JobKey: Hashable, Comparable, Sendable {
    let high: UInt64
    let low: UInt64

    init(high: UInt64, low: UInt64) { (self.high, self.low) = (high, low) }

    public init(_ text: String) {
        var hashes = (StableHash(seed: 1), StableHash(seed: 2))
        Array(text.utf8).withUnsafeBytes { bytes in
            hashes.0.combine(bytes: bytes)
            hashes.1.combine(bytes: bytes)
        }
        (high, low) = (hashes.0.value, hashes.1.value)
    }

    /// A value for `NewJob.group`, which is never 0. A hash collision only makes two groups' jobs
    /// wait for each other.
    public var group: UInt64 { low | 1 }

    public static func < (a: JobKey, b: JobKey) -> Bool { (a.high, a.low) < (b.high, b.low) }
}

/// An optional field takes only one byte unless it is set.
extension NewJob: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        writer.writeBlob(content)
        writer.write(priority)
        writer.write(deliveryLimit)
        writer.write(sizeBytes)
        writer.write(maybe: delayMilliseconds)
        for key in [key, contentKey] {
            writer.write(maybe: key?.high)
            if let key { writer.write(key.low) }
        }
        writer.write(maybe: group == 0 ? nil : group)
        writer.write(maybe: enqueuedAt)
        writer.write(deliveries)
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        func readKey() throws(ByteReader.Malformed) -> JobKey? {
            guard let high = try reader.readMaybe() else { return nil }
            return JobKey(high: high, low: try reader.read())
        }
        content = Array(try reader.readBlob())
        (priority, deliveryLimit, sizeBytes) = (
            try reader.read(), try reader.read(), try reader.read()
        )
        delayMilliseconds = try reader.readTime()
        (key, contentKey) = (try readKey(), try readKey())
        (group, enqueuedAt, deliveries) = (
            try reader.readMaybe() ?? 0, try reader.readMaybe(), try reader.read()
        )
        guard priority <= NewJob.highestPriority else { throw ByteReader.Malformed() }
    }
}

extension ByteWriter {
    mutating func write(maybe number: UInt64?) {
        write(UInt8(number == nil ? 0 : 1))
        if let number { write(number) }
    }

    mutating func write(list: [some BinaryCodable]) {
        write(UInt32(list.count))
        for item in list { item.encode(into: &self) }
    }
}

extension ByteReader {
    mutating func readMaybe() throws(Malformed) -> UInt64? {
        try read(UInt8.self) == 0 ? nil : try read()
    }

    /// Reads an optional duration, and checks that adding it to a time can't overflow.
    mutating func readTime() throws(Malformed) -> UInt64? {
        let span = try readMaybe()
        guard span ?? 0 <= NewJob.timeLimitMilliseconds else { throw Malformed() }
        return span
    }

    mutating func readList<Item: BinaryCodable>() throws(Malformed) -> [Item] {
        let count = Int(try read(UInt32.self))
        guard count <= QueueCommand.batchLimit else { throw Malformed() }
        var items: [Item] = []
        items.reserveCapacity(count)
        for _ in 0..<count { items.append(try Item(from: &self)) }
        return items
    }
}
