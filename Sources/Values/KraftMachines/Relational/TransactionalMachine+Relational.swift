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
/// From format 7 on, one patch replaces the commands if any of them has read another key.
extension TransactionalMachine {
    package var relational: (any RelationalStateMachine)? {
        Machine.appliesOffLoop ? machine as? any RelationalStateMachine : nil
    }

    package var lockedKeys: [[UInt8]] { transactions.locks.map(\.key.bytes) }

    /// Runs a share's commands under the `KeyRule`.
    mutating func execute(
        _ share: Transaction, in tables: any RelationalStateMachine, at context: ApplyContext,
        isKept: Bool
    ) -> Result<[[UInt8]], TransactionReply> {
        var result: Result<[[UInt8]], TransactionReply> = .failure(.full)
        tables.audit?.begin(nil)
        tables.audit?.shareReads = []
        withLocks(in: tables.audit) { _ in
            result = tables.execute(share.steps, at: context, isKept: isKept)
        }
        return result
    }

    /// Tries a share, and returns what its locks must hold.
    mutating func attempt(
        _ share: Transaction, in tables: any RelationalStateMachine, at context: ApplyContext
    )
        throws(TransactionReply) -> TransactionResult
    {
        let replies: [[UInt8]] = try execute(share, in: tables, at: context, isKept: false).get()
        let keys: [KeyBytes] = share.keys
        var patches: [[UInt8]: [UInt8]] = [:]  // ordered: only for look-ups
        if let reads = tables.audit?.shareReads, !reads.isEmpty {
            guard
                program.holds.admit(
                    KeySet(reads.flatMap(\.keys.intervals)), for: keys, renewing: renewedHold)
            else {
                throw .locked
            }
            let readers: [[UInt8]] = keys.map(\.bytes).filter { key in
                reads.contains { $0.reader == key }
            }
            var result: Result<[[UInt8]], TransactionReply> = .failure(.full)
            withLocks(in: tables.audit) { _ in
                result = tables.patches(of: readers, by: share.steps, at: context)
            }
            let made: [[UInt8]] = try result.get()
            // A lock adds 12 bytes to its patch.
            guard made.reduce(0, { $0 + $1.count + 12 }) <= Transaction.valueLimitBytes else {
                throw .tooLarge
            }
            for (key, patch) in zip(readers, made) { patches[key] = patch }
        }
        let changes: [TransactionResult.Change] = keys.map { key in
            let blobs: [[UInt8]] =
                patches[key.bytes].map { [$0] }
                ?? share.steps.filter { $0.key == key }.map(\.command)
            return TransactionResult.Change(key: key, effect: Self.effect(of: blobs, at: context))
        }
        return TransactionResult(changes: changes, replies: replies)
    }

    static func effect(of blobs: [[UInt8]], at context: ApplyContext) -> TransactionTable.Effect {
        var writer = ByteWriter()
        writer.write(context.time.milliseconds)
        for blob in blobs { writer.writeBlob(blob) }
        return .record(value: writer.bytes, version: context.index, expiry: nil)
    }

    static func perform(_ change: TransactionResult.Change, in tables: any RelationalStateMachine) {
        visitCommands(in: change.effect) { blob, context in
            guard TransactionMark.begins(blob) else { return tables.redo(blob, at: context) }
            tables.apply(patch: blob, to: change.key.bytes)
        }
    }

    /// Visits the commands or the patch that a lock holds. Returns false if it holds anything else.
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
