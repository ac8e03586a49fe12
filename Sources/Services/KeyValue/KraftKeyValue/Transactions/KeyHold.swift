import KraftMachines
import RaftCore

/// Keeps writers off some keys while a Redis script reads them, runs and commits.
///
/// A hold is stored as the locks of a transaction that writes nothing and never commits. So it moves
/// with its keys, and the leader removes it like any old lock if its owner has gone. The owner's
/// transaction releases it in the same entry that locks or writes the keys.
///
/// Safety doesn't depend on a hold, because that transaction still has a condition for each key. An
/// older hold therefore simply takes a key from a younger hold, which rules out deadlocks (wound-wait).
package struct KeyHold: Hashable, Sendable {
    /// The `number` of a `readExpiry` edit whose value is a hold's `rank`.
    package enum Action: Int64 {
        /// In a command that has only such edits.
        case acquire = 2
        /// As a step of a transaction.
        case release = 3
    }

    /// Tells holds from transactions, whose `TransactionID.process` is random.
    fileprivate static let mark: UInt64 = 0x4B72_6166_7448_6F6C

    /// The start in milliseconds, then 16 random bits. The highest bit is 0, so the id has no markers.
    fileprivate let rank: UInt64
    fileprivate var id: TransactionID { TransactionID(process: KeyHold.mark, number: rank) }

    package init(since start: GroupTime, random: UInt16) {
        rank = (start.milliseconds << 16 | UInt64(random)) & (UInt64.max >> 1)
    }

    /// The hold of a command's first edit, if that edit is this action.
    init?(_ action: Action, in command: UnsafeRawBufferPointer) {
        guard command.count > 1, command[0] == EditView.mark,
            command[1] == EditOperation.readExpiry.rawValue
        else { return nil }
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: command.dropFirst()))
        guard let edit = try? EditView(from: &reader), edit.number == action.rawValue else {
            return nil
        }
        rank = UInt64(littleEndian: edit.value.loadUnaligned(as: UInt64.self)) & (UInt64.max >> 1)
    }

    package func add(_ action: Action, of key: [UInt8], to edits: inout EditWriter) {
        withUnsafeBytes(of: rank.littleEndian) { value in
            key.withUnsafeBytes {
                edits.add(.readExpiry, key: $0, value: value, number: action.rawValue)
            }
        }
    }
}

extension TransactionTable.Lock {
    var isHold: Bool { head.id.isOfHold }
}

extension TransactionID {
    var isOfHold: Bool { process == KeyHold.mark }
}

extension KeyValueStore {
    /// Acquires or renews a hold on all keys of a command. Replies `lockedReply` and changes nothing
    /// if a transaction or an older hold has one of them. A group with too many locks holds nothing.
    mutating func acquire(
        _ hold: KeyHold, by command: UnsafeRawBufferPointer, at context: ApplyContext,
        _ replies: inout ByteWriter
    ) {
        let keys: [Key] = KeyValueStore.keys(ofEncoded: command) ?? []
        unpack()
        var taken: [TransactionID: [Key]] = [:]  // ordered: each key is under one id
        for key in keys {
            guard let lock = key.bytes.withUnsafeBytes({ transactions.lock(on: $0) }) else {
                continue
            }
            guard lock.isHold, hold.id <= lock.head.id else {
                return replies.write(KeyValueStore.lockedMark)
            }
            taken[lock.head.id, default: []].append(key)
        }
        EditReply.done.write(to: &replies)
        guard let primary = keys.first else { return }
        unlock(taken, at: context)
        time = max(time, context.time)
        var share = Transaction()
        for key in keys {
            share.require(key, version: key.bytes.withUnsafeBytes { version(of: $0) })
        }
        let head = TransactionHead(id: hold.id, primary: primary, deadline: time)
        _ = applyOrSeal(.prepare(head, share), at: context)
    }

    /// Releases the holds that the steps name. Call it right before their command is applied.
    package mutating func releaseHolds(of share: Transaction, at context: ApplyContext) {
        var released: [TransactionID: [Key]] = [:]  // ordered: each lock has one id
        for step in share.steps {
            let hold: KeyHold? = step.command.withUnsafeBytes { KeyHold(.release, in: $0) }
            if let hold { released[hold.id, default: []].append(step.key) }
        }
        unlock(released, at: context)
    }

    private mutating func unlock(
        _ keys: [TransactionID: [Key]],  // ordered: any order has the same result
        at context: ApplyContext
    ) {
        for (id, keys) in keys {
            _ = applyOrSeal(.finish(id, isCommitted: false, keys), at: context)
        }
    }

    /// The index of the newest lock up to `last` that a read must wait for. A `KeyHold` writes
    /// nothing, so it doesn't count.
    ///
    /// - Parameter key: Nil for a read of all keys.
    package func lock(blockingReadOf key: UnsafeRawBufferPointer?, upTo last: LogIndex) -> LogIndex?
    {
        func index(of lock: TransactionTable.Lock) -> LogIndex? {
            lock.isHold || lock.index > last ? nil : lock.index
        }
        let lock: LogIndex? =
            if let key {
                unpacked.lock(on: key).flatMap(index)
                    ?? packed.lock(on: key).flatMap { $0 <= last ? $0 : nil }
            } else {
                [unpacked.locks.compactMap(index).max(), packed.lock(upTo: last) { _ in true }]
                    .compactMap(\.self).max()
            }
        return flushHold(on: key, upTo: last, or: lock)
    }
}
