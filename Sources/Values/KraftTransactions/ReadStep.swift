/// A step of a closure's transaction that locks keys without changing them.
package struct ReadStep: Hashable, Sendable {
    /// What becomes of the step's key.
    package enum Lock: UInt8, Sendable {
        /// The lock of a command, and of an `OldReadStep`.
        case exclusive
        case shared = 2
        /// The step only takes the attempt to the key's group.
        case absent
        /// Like `absent`. It also says that the attempt has locks here. If they are gone, the vote is no.
        case renewal
    }

    package var lock: Lock
    /// The other keys that nobody may write meanwhile, as the group has named them. Empty for none.
    package var footprint: [UInt8]

    package init(_ lock: Lock, footprint: [UInt8] = []) {
        self.lock = lock
        self.footprint = footprint
    }

    /// Nil for a command of the program.
    package init?(_ step: Transaction.Step) {
        guard step.isRead else { return nil }
        let read: ReadStep? = try? step.command[TransactionMark.byteCount...].withUnsafeBytes {
            var reader = ByteReader($0)
            let kind: UInt8 = try reader.read()
            let lock: Lock = try Lock(rawValue: kind) ?? OldReadStep.lock(ofKind: kind, &reader)
            return ReadStep(lock, footprint: Array(reader.rest))
        }
        guard let read else { return nil }
        self = read
    }

    /// `TransactionMark`, the `Lock` (1 byte), and the footprint.
    package var command: [UInt8] {
        var writer = ByteWriter(capacity: 32)
        TransactionMark.write(to: &writer)
        writer.write(lock.rawValue)
        writer.write(raw: footprint)
        return writer.bytes
    }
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

    /// Like `hasReads`, but false for the shares of old entries: see `OldReadStep`.
    package var hasReadCheck: Bool { steps.last.map { $0.lock != .exclusive } ?? false }

    /// Without the steps that take no exclusive lock.
    package var exclusivePart: Transaction {
        guard hasReadCheck else { return self }
        var part: Transaction = self
        part.steps.removeAll { $0.lock != .exclusive }
        return part
    }

    /// Adds a step without a footprint. The last step of each share with reads is one. Its reply is empty, or the
    /// `TransactionReply` by which the share's commands have failed.
    mutating func add(_ lock: ReadStep.Lock, on key: KeyBytes) {
        add(ReadStep(lock).command, on: key)
    }
}
