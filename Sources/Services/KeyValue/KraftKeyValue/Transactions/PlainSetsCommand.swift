import KraftMachines
import RaftCore

/// An encoded `prepare` whose steps are all plain sets, as when a client loads data. Its keys and
/// values stay in the command's bytes, so it is valid only as long as those.
struct PlainSetsCommand {
    typealias Pair = (key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)

    let head: TransactionHead
    private(set) var sets: [Pair] = []

    /// Nil for any other bytes.
    init?(_ bytes: UnsafeRawBufferPointer) {
        var reader = ByteReader(bytes)
        // The first count says `allowsBulk`, and that there are no conditions.
        guard (try? reader.read(UInt8.self)) == TransactionCommand.Tag.prepare.rawValue,
            bytes.count <= Transaction.valueLimitBytes, let head = try? reader.readHead(),
            (try? reader.read(UInt16.self)) == 0x8000,
            let count = try? reader.read(UInt16.self) & 0x7FFF
        else { return nil }
        self.head = head
        sets.reserveCapacity(Int(count))
        for _ in 0..<count {
            guard let key = try? reader.borrowKey(), let command = try? reader.readBlob(),
                let edit = EditView(plainSet: command), edit.key.elementsEqual(key)
            else { return nil }
            sets.append((key, edit.value))
        }
        guard reader.remaining == 0, count > 0 else { return nil }
    }
}

// Fast paths of `TransactionalState.apply`. They cover only commands that succeed, and leave all others
// to the general path.
extension KeyValueStore {
    /// Returns nil and changes nothing if the command needs the general path.
    mutating func applyInPlace(_ bytes: UnsafeRawBufferPointer, at context: ApplyContext) -> (
        reply: TransactionReply, stepCount: Int
    )? {
        if let command = PlainSetsCommand(bytes), canPrepare(command, at: context) {
            advanceTransactions(to: context.time)
            return (prepare(command, at: context.index), command.sets.count)
        }
        guard commitsAllLocks(bytes) else { return nil }
        advanceTransactions(to: context.time)
        let locks: [TransactionTable.Lock] = transactions.unlockAll()
        prefetch(locks.indices.lazy.map { locks[$0].key })
        for index in locks.indices { perform(locks[index].effect, on: locks[index].key) }
        return (.finished, 0)
    }

    private mutating func advanceTransactions(to now: GroupTime) {
        time = max(time, now)
        transactions.forget(at: time)
    }

    private func canPrepare(_ command: PlainSetsCommand, at context: ApplyContext) -> Bool {
        !isSealed && flushHolds.isEmpty && max(time, context.time) <= command.head.deadline
            && !transactions.isFull(for: command.head.id)
            && (!hasLocks || command.sets.allSatisfy { transactions.lock(on: $0.key) == nil })
    }

    private mutating func prepare(_ command: PlainSetsCommand, at index: LogIndex)
        -> TransactionReply
    {
        // The sort is stable, so a key's last value wins.
        let sets: [PlainSetsCommand.Pair] = command.sets.sorted { precedes($0.key, $1.key) }
        var locks: [TransactionTable.Lock] = []
        locks.reserveCapacity(sets.count)
        for (position, set) in sets.enumerated()
        where position + 1 == sets.count || precedes(set.key, sets[position + 1].key) {
            guard let key = Key(copying: set.key) else {
                preconditionFailure("an edit's key is valid")
            }
            locks.append(
                .init(
                    key: key, head: command.head, index: index, time: time,
                    effect: .record(value: [UInt8](set.value), version: index, expiry: nil)))
        }
        transactions.add(ascending: locks)
        return .done(EditReply.allDone(count: sets.count))
    }

    /// Whether the bytes are a `finish` that commits exactly the group's locks, in their order.
    private func commitsAllLocks(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(bytes)
        let locks: [TransactionTable.Lock] = transactions.locks
        guard (try? reader.read(UInt8.self)) == TransactionCommand.Tag.finish.rawValue,
            let id = try? reader.readTransactionID(), (try? reader.readFlag()) == true,
            (try? Int(reader.read(UInt16.self))) == locks.count
        else { return false }
        for index in locks.indices {
            guard locks[index].head.id == id, let key = try? reader.borrowKey(),
                locks[index].key.bytes.elementsEqual(key)
            else { return false }
        }
        return reader.remaining == 0
    }
}

extension ByteReader {
    fileprivate mutating func borrowKey() throws(Malformed) -> UnsafeRawBufferPointer {
        try read(count: Int(try read(UInt16.self)))
    }
}
