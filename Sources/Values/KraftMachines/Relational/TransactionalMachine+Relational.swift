import RaftCore

/// Gives a node access to a `RelationalStateMachine` inside its wrapper for transactions.
package protocol RelationalHolder {
    static var relationalType: any RelationalStateMachine.Type { get }
    var relational: (any RelationalStateMachine)? { get }
}

extension TransactionalMachine: RelationalHolder where Machine: RelationalStateMachine {
    package static var relationalType: any RelationalStateMachine.Type { Machine.self }
}

/// Transactions of a `RelationalStateMachine`. A lock holds what the commit must run again: the time
/// of the attempt (8 bytes), and the key's commands as blobs. Its version is the attempt's index.
extension TransactionalMachine {
    package var relational: (any RelationalStateMachine)? {
        Machine.appliesOffLoop ? machine as? any RelationalStateMachine : nil
    }

    package var lockedKeys: [[UInt8]] { transactions.locks.map(\.key.bytes) }

    /// What the locks of a transaction hold.
    func effects(redoing transaction: Transaction, at context: ApplyContext)
        -> [TransactionResult.Change]
    {
        transaction.keys.map { key in
            var writer: ByteWriter = ByteWriter()
            writer.write(context.time.milliseconds)
            for step in transaction.steps where step.key == key { writer.writeBlob(step.command) }
            return TransactionResult.Change(
                key: key, effect: .record(value: writer.bytes, version: context.index, expiry: nil))
        }
    }

    /// Visits the commands that a lock holds. Returns false if it holds anything else.
    @discardableResult
    static func visitCommands(
        in effect: TransactionTable.Effect, _ visit: (UnsafeRawBufferPointer, ApplyContext) -> Void
    ) -> Bool {
        guard case .record(let value, let index, _) = effect else { return false }
        return value.withUnsafeBytes { bytes in
            var reader: ByteReader = ByteReader(bytes)
            guard let time = try? reader.read(UInt64.self) else { return false }
            while reader.remaining > 0 {
                guard let command = try? reader.readBlob() else { return false }
                visit(command, ApplyContext(index: index, time: GroupTime(milliseconds: time)))
            }
            return true
        }
    }
}

extension StateMachine {
    /// Applies a batch, and after each entry notes what has changed in the machine's tables.
    package mutating func apply(
        _ batch: CommittedBatch, replies: inout ReplyBuffer,
        noting tables: any RelationalStateMachine, in log: ChangeLog
    ) {
        for offset in 0..<batch.count where !replies.isStopped {
            apply(batch.only(offset), replies: &replies)
            log.position = batch.index(at: offset).rawValue
            tables.noteChanges(in: log)
        }
    }
}
