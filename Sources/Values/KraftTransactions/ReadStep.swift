/// A step of a transaction that locks a key without changing it, and repeats a query. Needs format 7.
///
/// What it locks depends only on these bytes. The query's result goes only into the reply, so replicas
/// stay equal even if they answer differently.
package struct ReadStep: Hashable, Sendable {
    /// Nil if the step only locks its key.
    package var query: [UInt8]?
    /// The other keys that nobody may write meanwhile, as a `ReadVote` has named them. Empty for none.
    package var footprint: [UInt8] = []

    package init(query: [UInt8]? = nil) { self.query = query }

    /// Nil for a command of the program.
    package init?(_ step: Transaction.Step) {
        guard step.isRead else { return nil }
        let fields: ([UInt8]?, [UInt8])? = try? step.command[TransactionMark.byteCount...]
            .withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return (
                    try reader.readFlag() ? Array(try reader.readBlob()) : nil, Array(reader.rest)
                )
            }
        guard let fields else { return nil }
        (query, footprint) = fields
    }

    /// `TransactionMark`, a flag, the query as a blob if the flag is 1, and the footprint.
    package var command: [UInt8] {
        var writer = ByteWriter(capacity: 32 + (query?.count ?? 0))
        TransactionMark.write(to: &writer)
        writer.write(UInt8(query == nil ? 0 : 1))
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
    let content: [UInt8]

    package init(_ kind: Kind, _ content: [UInt8] = [], wasLocked: Bool = false) {
        self.kind = kind
        self.content = content
        self.wasLocked = wasLocked
    }

    init?(reply: [UInt8]) {
        guard reply.count >= 2, let kind = Kind(rawValue: reply[0]) else { return nil }
        self.init(kind, Array(reply[2...]), wasLocked: reply[1] == 1)
    }

    package var reply: [UInt8] { [kind.rawValue, wasLocked ? 1 : 0] + content }
}

extension Transaction.Step {
    package var isRead: Bool { command.withUnsafeBytes(TransactionMark.begins) }
}

extension Transaction {
    /// Reads follow the commands.
    package var hasReads: Bool { steps.last?.isRead == true }

    /// Locks a key. The last step of each share with reads is such a lock. Its reply is empty, or the
    /// `TransactionReply` by which the share's commands have failed.
    mutating func addLock(on key: KeyBytes) { add(ReadStep().command, on: key) }
}
