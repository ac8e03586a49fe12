import KraftMachines
import KraftRouting
import RaftCore

// Fast paths of `TransactionalState.apply`, which keep attempts packed. They cover only commands that
// succeed, and leave all others to the general path.
extension KeyValueStore {
    /// A `decide` that names fewer keys in other groups isn't worth packing.
    private static var leastPackedKeyCount: Int { 16 }

    /// All locks and decisions. Reading this unpacks a copy of the packed ones, so a command on a key
    /// asks `unpacked` and `packed` instead.
    package var transactions: TransactionTable {
        get {
            var all: TransactionTable = unpacked
            if !packed.isEmpty { packed.unpack(into: &all) }
            return all
        }
        _modify {
            unpack()
            yield &unpacked
        }
    }

    mutating func unpack() {
        guard !packed.isEmpty else { return }
        packed.unpack(into: &unpacked)
        packed = PackedAttempts(seed: table.seed)
    }

    /// Applies a decoded command. One that merely ends attempts leaves the others packed, or each
    /// `finish` of an unpacked attempt would unpack the next one.
    mutating func apply(decoded command: TransactionCommand, at context: ApplyContext)
        -> TransactionReply
    {
        if !packed.apply(command) { unpack() }
        var aside = PackedAttempts(seed: table.seed)
        swap(&aside, &packed)
        defer { packed = aside }
        if hasLocks, let share = command.share { releaseHolds(of: share, at: context) }
        return applyOrSeal(command, at: context)
    }

    /// Returns nil and has no effect if the command needs the general path.
    mutating func applyInPlace(_ bytes: UnsafeRawBufferPointer, at context: ApplyContext) -> (
        reply: TransactionReply, stepCount: Int
    )? {
        if let command = FinishCommand(bytes) {
            return finish(command, at: context) ? (.finished, 0) : nil
        }
        guard let command = PlainSetsCommand(bytes), succeeds(command, at: context) else {
            return nil
        }
        time = max(time, context.time)
        unpacked.forget(at: time)
        if command.others == nil {
            packed.lock(by: command, at: context.index, time)
        } else {
            write(command.lastSets, version: context.index)
            packed.decide(by: command, at: context.index, time)
        }
        return (.done(EditReply.allDone(count: command.sets.count)), command.sets.count)
    }

    /// Whether the command is certain to succeed, and can be packed.
    private mutating func succeeds(_ command: PlainSetsCommand, at context: ApplyContext) -> Bool {
        let id: TransactionID = command.head.id
        if let others = command.others {
            let position: Int = countOfLeading(unpacked.decisions.count) {
                unpacked.decisions[$0].head.id < id
            }
            guard others.count >= KeyValueStore.leastPackedKeyCount, !packed.isDecided(id),
                unpacked.decisions[position...].first?.head.id != id
            else { return false }
        }
        if !packed.hasRoom(beside: unpacked) { unpack() }
        return !isSealed && flushHolds.isEmpty && max(time, context.time) <= command.head.deadline
            && !unpacked.isFull(for: id) && !id.isOfHold
            && (!hasLocks || command.sets.allSatisfy { lock(on: $0.key) == nil })
    }

    private mutating func finish(_ command: FinishCommand, at context: ApplyContext) -> Bool {
        var attempts = PackedAttempts(seed: table.seed)
        swap(&attempts, &packed)
        defer { packed = attempts }
        return attempts.unlock(by: command) { sets, version in
            time = max(time, context.time)
            unpacked.forget(at: time)
            if command.isCommitted { write(sets, version: version) }
        }
    }

    private mutating func write(_ sets: [PlainSetsCommand.Pair], version: LogIndex) {
        let hashes: [RecordTable.Hash] = sets.map { table.hash(of: $0.key) }
        hashes.withUnsafeBufferPointer { table.prefetch($0) }
        for (set, hash) in zip(sets, hashes) {
            commit(set.key, set.value, hash: hash, version: version, expiry: .never)
        }
    }
}
