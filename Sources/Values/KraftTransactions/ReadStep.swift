/// A step of a closure's transaction that locks keys without changing them. Needs format 7.
///
/// What it locks depends only on these bytes. A query's result goes only into the reply, so replicas
/// stay equal even if they answer differently.
package struct ReadStep: Hashable, Sendable {
    /// What becomes of the step's key. All but `exclusive` need format 8, and have no query.
    package enum Lock: UInt8, Sendable {
        case exclusive
        case shared = 2
        /// The step only takes the attempt to the key's group.
        case absent
        /// Like `absent`. It also says that the attempt has locks here. If they are gone, the vote is no.
        case renewal
    }

    package var lock: Lock = .exclusive
    /// Is repeated while the entry is applied. Only coordinators that can't use a `ReadCheck` send one.
    package var query: [UInt8]?
    /// The other keys that nobody may write meanwhile, as the group has named them. Empty for none.
    package var footprint: [UInt8] = []

    package init(query: [UInt8]? = nil) { self.query = query }

    package init(_ lock: Lock, footprint: [UInt8] = []) {
        self.lock = lock
        self.footprint = footprint
    }

    /// Nil for a command of the program.
    package init?(_ step: Transaction.Step) {
        guard step.isRead else { return nil }
        let read: ReadStep? = try? step.command[TransactionMark.byteCount...].withUnsafeBytes {
            var reader = ByteReader($0)
            var read = ReadStep()
            let kind: UInt8 = try reader.read()
            if kind == 1 {
                read.query = Array(try reader.readBlob())
            } else {
                guard let lock = Lock(rawValue: kind) else { throw ByteReader.Malformed() }
                read.lock = lock
            }
            read.footprint = Array(reader.rest)
            return read
        }
        guard let read else { return nil }
        self = read
    }

    /// `TransactionMark`, the `Lock` or else 1 and the query as a blob, and the footprint.
    package var command: [UInt8] {
        var writer = ByteWriter(capacity: 32 + (query?.count ?? 0))
        TransactionMark.write(to: &writer)
        writer.write(query == nil ? lock.rawValue : 1)
        if let query { writer.writeBlob(query) }
        writer.write(raw: footprint)
        return writer.bytes
    }
}

/// The reply to a `ReadStep` with a query: the kind (1 byte), `wasLocked` (1 byte), and the content.
package struct ReadVote {
    package enum Kind: UInt8 {
        /// The content is the encoded answer.
        case answer
        /// The answer is too long to return.
        case omitted
        /// The query has touched more than the step holds. The content is the footprint that it needs.
        case needsMoreLocks
        /// The group would refuse the query now.
        case refused
        /// No transaction can have the query. The content says why.
        case unsupported
    }

    let kind: Kind
    /// Whether the attempt had locked the key before this step.
    let wasLocked: Bool
    /// A slice, because Swift 6.3.1 frees an unused copy before it fills it: see Tests/Checks/Optimizer.
    private(set) var content: ArraySlice<UInt8>

    package init(_ kind: Kind, _ content: [UInt8] = [], wasLocked: Bool = false) {
        self.kind = kind
        self.content = content[...]
        self.wasLocked = wasLocked
    }

    init?(reply: [UInt8]) {
        guard reply.count >= 2, let kind = Kind(rawValue: reply[0]) else { return nil }
        self.init(kind, wasLocked: reply[1] == 1)
        content = reply[2...]
    }

    package var reply: [UInt8] { [kind.rawValue, wasLocked ? 1 : 0] + content }
}

extension Transaction.Step {
    package var isRead: Bool { command.withUnsafeBytes(TransactionMark.begins) }

    /// A command's lock is exclusive.
    package var lock: ReadStep.Lock {
        guard isRead, command.count > TransactionMark.byteCount else { return .exclusive }
        return ReadStep.Lock(rawValue: command[TransactionMark.byteCount]) ?? .exclusive
    }
}

extension Transaction {
    /// Reads follow the commands.
    package var hasReads: Bool { steps.last?.isRead == true }

    /// Whether this is a closure's transaction, or a share of one, whose queries no group repeats.
    package var hasReadCheck: Bool { steps.last.map { $0.lock != .exclusive } ?? false }

    /// Without the steps that take no exclusive lock.
    package var exclusivePart: Transaction {
        guard hasReadCheck else { return self }
        var part: Transaction = self
        part.steps.removeAll { $0.lock != .exclusive }
        return part
    }

    /// Adds a step without a query. The last step of each share with reads is one. Its reply is empty, or the
    /// `TransactionReply` by which the share's commands have failed.
    mutating func add(_ lock: ReadStep.Lock, on key: KeyBytes) {
        add(ReadStep(lock).command, on: key)
    }
}
