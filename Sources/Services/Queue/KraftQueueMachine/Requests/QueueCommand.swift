import KraftMachines

/// A change of one task queue. It goes through the Raft log, and `QueueShard` applies it and
/// returns a `QueueReply`.
public struct QueueCommand: Hashable, Sendable {
    /// The most jobs in a command or a reply.
    public static let batchLimit = 1_000

    public enum Action: Hashable, Sendable {
        /// Adds jobs. With `creates`, a missing queue is created, and one invalid job makes the
        /// whole batch fail.
        case enqueue([NewJob], creates: Bool)
        /// Hands ready jobs to a worker, and hides them from other workers for a while.
        case lease(LeaseRequest)
        /// Applies workers' verdicts, such as acks, to leased jobs. With `isAtomic`, nothing is
        /// changed unless each outcome is `done`.
        case settle([Settlement], isAtomic: Bool)
        /// Replaces the settings if they have this version. Version 0 creates the queue.
        case configure(QueueSettings, version: UInt64)
        /// Deletes all jobs.
        case purge
        /// Deletes the queue with its jobs.
        case delete
        /// Requeues up to 1,000 dead jobs whose ids are at most `upTo`.
        case redrive(upTo: UInt64)

        /// For transactions: adds jobs regardless of the queue's limits.
        ///
        /// The *arrival number* is drawn at random, and must be unique among the arrivals in
        /// flight. It is part of the key that the transaction locks, so the transaction doesn't
        /// lock the whole queue. `QueueQuery.arrival` waits for that key.
        case arrive(UInt64, [NewJob])
        /// For transactions: removes a job that is `leaving`, which means that it waits to be moved
        /// to the dead-letter queue. The same transaction adds the job there with `arrive`.
        case depart(job: UInt64)
        /// Marks a `leaving` job as dead, because its dead-letter queue doesn't exist.
        case stay(job: UInt64)
    }

    public var queue: String
    public var action: Action
    package var options: QueueOptions?

    public init(_ queue: String, _ action: Action) { (self.queue, self.action) = (queue, action) }

    package init(_ queue: String, _ action: Action, _ options: QueueOptions?) {
        (self.queue, self.action, self.options) = (queue, action, options)
    }

    /// Whether a queue can have this name: 1 to 80 of `A-Z a-z 0-9 _ - .`.
    public static func isName(_ text: String) -> Bool {
        (1...80).contains(text.utf8.count)
            && text.utf8.allSatisfy { byte in
                (97...122).contains(byte | 0x20) || (48...57).contains(byte)
                    || "_-.".utf8.contains(byte)
            }
    }

    /// The key by which the command is routed, locked and authorized. It is usually the queue's
    /// name.
    ///
    /// A job that arrives or leaves in a transaction has a key of its own. That key begins with the
    /// queue's name, so that the prefixes of access tokens match it. It also has the name in
    /// braces, the only part that is hashed, so that it is routed to the queue's group.
    var key: String {
        switch action {
        case .arrive(let number, _): QueueCommand.arrivalKey(queue, number)
        case .depart(let job), .stay(let job): "\(queue){\(queue)}-\(job)"
        case .configure(let settings, _): settings.redrive.map { key(with: $0.queue) } ?? queue
        case .redrive:
            if case .start(_, let name, _)? = options?.order {
                key(with: name ?? "")
            } else {
                queue
            }
        default: queue
        }
    }

    /// The key of a command that sends jobs to another queue. It begins with the common prefix of
    /// the names, so an access token must cover both queues.
    private func key(with other: String) -> String {
        "\(String(zip(queue, other).prefix { $0 == $1 }.map(\.0))){\(queue)}"
    }

    /// The key of the `arrive` command and the `arrival` query with this arrival number.
    static func arrivalKey(_ queue: String, _ number: UInt64) -> String {
        "\(arrivalPrefix(queue))\(number)"
    }

    static func arrivalPrefix(_ queue: String) -> String { "\(queue){\(queue)}+" }

    /// Parses the key of a `depart` or `stay` command. Nil for any other key.
    static func leavingJob(in key: String) -> (queue: String, id: UInt64)? {
        let queue = String(key.prefix { $0 != "{" })
        let start = "\(queue){\(queue)}-"
        guard key.hasPrefix(start), let id = UInt64(key.dropFirst(start.count)) else { return nil }
        return (queue, id)
    }
}

/// A worker's request for up to `count` ready jobs.
public struct LeaseRequest: Hashable, Sendable {
    public var count: Int
    /// How long the leases last. Nil means the queue's default.
    public var visibilityMilliseconds: UInt64?
    /// A random number, from which the ids of the leases are derived.
    public var nonce: UInt64

    public init(count: Int, visibilityMilliseconds: UInt64?, nonce: UInt64) {
        (self.count, self.visibilityMilliseconds, self.nonce) = (
            count, visibilityMilliseconds, nonce
        )
    }

    init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
        (nonce, count) = (try reader.read(), Int(try reader.read(UInt16.self)))
        guard count <= QueueCommand.batchLimit else { throw ByteReader.Malformed() }
        visibilityMilliseconds = try reader.readTime()
    }

    func write(to writer: inout ByteWriter) {
        writer.write(nonce)
        writer.write(UInt16(clamping: count))
        writer.write(maybe: visibilityMilliseconds)
    }
}

/// A worker's decision about a job that it has leased, such as an ack or an extension.
public struct Settlement: Hashable, Codable, Sendable {
    public static let reasonLimitBytes = 1_024

    public enum Verdict: Hashable, Codable, Sendable {
        case ack
        case nack(reason: [UInt8])
        /// The lease ends this long from now.
        case extend(milliseconds: UInt64)
        /// The worker never received the job, so the delivery doesn't count.
        case release
    }

    /// The result of one settlement.
    public enum Outcome: UInt8, Codable, Sendable {
        /// The verdict was accepted. An ack of a job that is gone counts as done too.
        case done
        /// The queue never had this job (`unknown`), or no longer has it (`gone`).
        case unknown, gone
        /// The lease isn't that of the job's latest delivery.
        case otherLease
        /// The lease has ended, and can't be extended.
        case notLeased
    }

    public var job: UInt64
    public var lease: UInt64
    public var verdict: Verdict

    public init(job: UInt64, lease: UInt64, _ verdict: Verdict) {
        (self.job, self.lease, self.verdict) = (job, lease, verdict)
    }
}

// MARK: Bytes

extension Settlement: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        writer.write(job)
        writer.write(lease)
        switch verdict {
        case .ack: writer.write(UInt8(0))
        case .nack(let reason):
            writer.write(UInt8(1))
            writer.writeBlob(reason)
        case .extend(let span):
            writer.write(UInt8(2))
            writer.write(maybe: span)
        case .release: writer.write(UInt8(3))
        }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (job, lease) = (try reader.read(), try reader.read())
        switch try reader.read(UInt8.self) {
        case 0: verdict = .ack
        case 1:
            verdict = .nack(reason: Array(try reader.readBlob(limit: Settlement.reasonLimitBytes)))
        case 2: verdict = .extend(milliseconds: try reader.readTime() ?? 0)
        case 3: verdict = .release
        default: throw ByteReader.Malformed()
        }
    }
}

extension QueueCommand: BinaryCodable {
    /// This kind is followed by the options, and then by the command itself.
    private static let optionsKind: UInt8 = 13

    /// Whether an encoded command has `QueueOptions.obeysLimits`. It decodes only the options.
    static func obeysLimits(_ bytes: [UInt8]) -> Bool {
        bytes.first == optionsKind
            && bytes.dropFirst().withUnsafeBytes {
                var reader = ByteReader($0)
                return (try? QueueOptions(from: &reader))?.obeysLimits == true
            }
    }

    public func encode(into writer: inout ByteWriter) {
        func begin(_ kind: UInt8, _ number: UInt64? = nil) {
            writer.write(kind)
            writer.writeString(queue)
            if let number { writer.write(number) }
        }
        if let options {
            writer.write(QueueCommand.optionsKind)
            options.encode(into: &writer)
        }
        switch action {
        case .enqueue(let jobs, let creates):
            begin(creates ? 1 : 2)
            writer.write(list: jobs)
        case .lease(let request):
            begin(3)
            request.write(to: &writer)
        case .settle(let settlements, let isAtomic):
            begin(isAtomic ? 4 : 5)
            writer.write(list: settlements)
        case .configure(let settings, let version):
            begin(6, version)
            settings.encode(into: &writer)
        case .purge: begin(7)
        case .delete: begin(8)
        case .redrive(let last): begin(9, last)
        case .arrive(let number, let jobs):
            begin(10, number)
            writer.write(list: jobs)
        case .depart(let job): begin(11, job)
        case .stay(let job): begin(12, job)
        }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        var kind = try reader.read(UInt8.self)
        if kind == QueueCommand.optionsKind {
            (options, kind) = (try QueueOptions(from: &reader), try reader.read())
        }
        queue = try reader.readString(limit: 80)
        guard QueueCommand.isName(queue) else { throw ByteReader.Malformed() }
        switch kind {
        case 1, 2: action = .enqueue(try reader.readList(), creates: kind == 1)
        case 3: action = .lease(try LeaseRequest(reading: &reader))
        case 4, 5: action = .settle(try reader.readList(), isAtomic: kind == 4)
        case 6:
            let (version, settings) = (
                try reader.read(UInt64.self), try QueueSettings(from: &reader)
            )
            guard settings.isSound else { throw ByteReader.Malformed() }
            action = .configure(settings, version: version)
        case 7: action = .purge
        case 8: action = .delete
        case 9: action = .redrive(upTo: try reader.read())
        case 10: action = .arrive(try reader.read(), try reader.readList())
        case 11: action = .depart(job: try reader.read())
        case 12: action = .stay(job: try reader.read())
        default: throw ByteReader.Malformed()
        }
    }
}
