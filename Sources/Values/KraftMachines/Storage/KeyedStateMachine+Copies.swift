import KraftRouting

/// Runs transactions on copies of their keys, because a later command may be refused. A lock then has a
/// snapshot of its key's next state. `PlainKeyStorage` and `RecordKeyStorage` both work in this way.
///
/// A split of a large machine may be slow. So these methods take all keys out in one split, and make
/// empty machines by splitting small ones.
extension KeyedStateMachine {
    /// Returns a machine with a copy of these keys.
    ///
    /// - Parameter prepare: Gets the keys before they are copied.
    mutating func copyBySplitting(_ keys: [KeyBytes], prepare: (inout Self) -> Void = { _ in })
        -> Self
    {
        var taken: Self = split(off: keys.map(\.bytes))
        prepare(&taken)
        // Copy through a snapshot, because the machine may be a class.
        let snapshot: [UInt8] = taken.packed()
        var copy: Self = taken.split(off: [])
        absorb(taken)
        guard copy.unpack(snapshot) else {
            preconditionFailure("a state machine can't read its own snapshot")
        }
        return copy
    }

    /// Runs a share's commands on this machine, which is a copy of their keys, and returns their replies.
    ///
    /// - Parameter check: Is called after each command with its key, and may refuse it.
    @inline(__always)
    mutating func tryCommands(
        of share: Transaction, at context: ApplyContext,
        check: ([UInt8], inout Self) -> CommandRefusal?
    ) throws(TransactionReply) -> [[UInt8]] {
        var replies: [[UInt8]] = []
        var sizeBytes: Int = 0
        for (index, step) in share.steps.enumerated() {
            var writer = ByteWriter()
            // It stays nil if the command has used another key.
            var isRefusal: Bool?
            let isValid: Bool = Self.withCommand(of: step) { command in
                let own: ApplyContext = context.beginning(run: UInt64(index))
                guard let reply = applyInTransaction(command, at: own) else { return }
                reply.encode(into: &writer)
                isRefusal = Self.isRefusal(reply)
            }
            precondition(isValid, "a step is checked when its transaction is decoded")
            if let reason = check(step.key.bytes, &self) {
                throw .refused(.step(index, reply: TransactionMark.reply(for: reason)))
            }
            guard let isRefusal else { throw .otherRecord }
            guard !isRefusal else { throw .refused(.step(index, reply: writer.bytes)) }
            sizeBytes += writer.count
            guard sizeBytes <= Transaction.sizeLimitBytes else { throw .tooLarge }
            replies.append(writer.bytes)
        }
        return replies
    }

    /// Takes a key out of this copy, and returns its snapshot.
    mutating func packBySplitting(_ key: KeyBytes) -> [UInt8] { split(off: [key.bytes]).packed() }

    /// Takes all keys out of this copy, and returns whether there were any. It compares sizes, because equal
    /// states may be packed in different orders.
    mutating func removeAnyKeys() -> Bool {
        let emptySizeBytes: Int = split(off: []).packed().count
        return split(off: KeyPart(allOf: .key)).packed().count > emptySizeBytes
    }

    /// Replaces each key's state by the snapshot in its change.
    mutating func commitBySplitting(_ changes: [TransactionResult.Change]) {
        var old: Self = split(off: changes.map(\.key.bytes))
        var empty: Self = old.split(off: [])
        var written: Self = empty.split(off: [])
        for change in changes { written.absorb(empty.restoredCopy(of: change.effect)) }
        absorb(written)
    }

    /// Whether each effect has a snapshot that this machine can read.
    mutating func canRestore(_ effects: [TransactionTable.Effect]) -> Bool {
        var scratch: Self = split(off: [])
        return effects.allSatisfy { effect in
            guard case .record(let snapshot, _, _) = effect else { return false }
            return scratch.unpack(snapshot)
        }
    }

    /// Shifts the times of the locks, and has `postpone` shift those in each lock's snapshot.
    mutating func postponeLocks(
        in transactions: inout TransactionTable, by span: Duration,
        postpone: (KeyBytes, inout Self) -> Void
    ) {
        guard !transactions.isEmpty else { return }
        var empty: Self = split(off: [])
        transactions.postponeLocks(by: span) { lock in
            guard case .record(_, let version, let expiry) = lock.effect else { return lock.effect }
            var copy: Self = empty.restoredCopy(of: lock.effect)
            postpone(lock.key, &copy)
            return .record(value: copy.packed(), version: version, expiry: expiry)
        }
    }

    /// Returns a machine with the state that a lock will write. This machine should be empty.
    private mutating func restoredCopy(of effect: TransactionTable.Effect) -> Self {
        var copy: Self = split(off: [])
        guard case .record(let snapshot, _, _) = effect, copy.unpack(snapshot) else {
            preconditionFailure("a lock has the state that its key will have")
        }
        return copy
    }
}

extension TransactionResult {
    /// The result of a share whose locks get the snapshots that `pack` returns.
    @inline(__always)
    init(
        replies: [[UInt8]], keys: [KeyBytes], at context: ApplyContext,
        pack: (KeyBytes) -> [UInt8]
    ) throws(TransactionReply) {
        self.init(changes: [], replies: replies)
        var sizeBytes: Int = 0
        for key in keys {
            let snapshot: [UInt8] = pack(key)
            sizeBytes += snapshot.count
            guard sizeBytes <= Transaction.valueLimitBytes else { throw .tooLarge }
            changes.append(
                Change(
                    key: key, effect: .record(value: snapshot, version: context.index, expiry: nil))
            )
        }
    }
}
