import KraftMachines
import RaftCore

/// Keeps readers and writers off a database while it is flushed, so that the flush takes effect in all
/// groups at one moment. Decision 75 has the reasons.
///
/// A hold moves with keys only after `clear`. A flush whose groups have changed meets a stale route.
package struct FlushHold: Sendable {
    /// The first byte of a `removeAll` edit's value. The flush's id (8 bytes) follows.
    package enum Step: UInt8 {
        /// Takes the hold. Replies `lockedReply` until the database's transactions have ended.
        case acquire
        /// Only old entries have it: see `OldStoreRules.swift`.
        case commit
        case release
        /// Removes the keys, but keeps the hold, so that nobody notices if the step is repeated. Replies
        /// `none` and removes nothing if the hold is gone.
        case clear

        /// Encodes the step as a command of its own.
        ///
        /// - Parameter database: Nil for all databases.
        package func command(id: UInt64, database: Int?) -> EditWriter {
            var value = ByteWriter()
            value.write(rawValue)
            value.write(id)
            var edits = EditWriter()
            value.bytes.withUnsafeBytes {
                edits.add(
                    .removeAll, key: UnsafeRawBufferPointer(start: nil, count: 0), value: $0,
                    number: Int64(database.map { $0 + 1 } ?? 0))
            }
            return edits
        }

        init?(value: UnsafeRawBufferPointer) {
            guard value.count == 9 else { return nil }
            self.init(rawValue: value[0])
        }
    }

    /// How long a hold lasts if its owner has gone.
    package static let timeLimit: Duration = .seconds(3)
    /// Further flushes of a group wait.
    static let countLimit: Int = 64

    let id: UInt64
    /// The database's number plus 1, or 0 for all databases.
    let scope: UInt8
    /// The index of the entry that took the hold, or `clearedIndex`.
    fileprivate(set) var index: LogIndex
    var deadline: GroupTime

    /// Marks a hold whose keys are removed. No command has so low an index, so even a read that ignores
    /// later locks waits for this hold.
    fileprivate static let clearedIndex: LogIndex = LogIndex(1)
    var isCleared: Bool { index == FlushHold.clearedIndex }

    func covers(_ key: UnsafeRawBufferPointer) -> Bool {
        scope == 0 || KeyDatabase.number(of: key) == Int(scope) - 1
    }
}

// The bytes are, little-endian: the id (8), the scope (1), the index (8) and the deadline (8).
extension FlushHold: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(scope)
        writer.write(index.rawValue)
        writer.write(deadline.milliseconds)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        id = try reader.read()
        scope = try reader.read()
        index = LogIndex(try reader.read())
        deadline = GroupTime(milliseconds: try reader.read())
    }
}

extension KeyValueStore {
    /// A cleared hold counts too, because keys may have moved in since.
    package var isFlushing: Bool { !flushHolds.isEmpty }

    /// Applies a step of a flush. Returns false if the command of edits doesn't begin with one.
    mutating func applyFlushStep(
        _ command: UnsafeRawBufferPointer, at context: ApplyContext, _ replies: inout ByteWriter
    ) -> Bool {
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: command.dropFirst()))
        guard command[1] == EditOperation.removeAll.rawValue,
            let edit = try? EditView(from: &reader), let step = FlushHold.Step(value: edit.value)
        else { return false }
        let id = UInt64(littleEndian: edit.value.loadUnaligned(fromByteOffset: 1, as: UInt64.self))
        let hold = FlushHold(
            id: id, scope: UInt8(edit.number), index: context.index,
            deadline: context.time + FlushHold.timeLimit)
        switch step {
        case .acquire:
            if !flushHolds.contains(where: { $0.id == id }), flushHolds.count < FlushHold.countLimit
            {
                flushHolds.append(hold)
            }
            if mayFlush(under: hold) {
                EditReply.done.write(to: &replies)
            } else {
                replies.write(KeyValueStore.lockedMark)
            }
        case .clear:
            guard mayFlush(under: hold), let own = flushHolds.firstIndex(where: { $0.id == id })
            else {
                EditReply.none.write(to: &replies)
                break
            }
            flushHolds[own].index = FlushHold.clearedIndex
            apply(edit, at: context, &replies)
        case .release:
            flushHolds.removeAll { $0.id == id }
            EditReply.done.write(to: &replies)
        case .commit: commitOldFlush(edit, under: hold, at: context, &replies)
        }
        return true
    }

    /// Whether the store has this hold, and no transaction has locked a key that it covers.
    func mayFlush(under hold: FlushHold) -> Bool {
        flushHolds.contains { $0.id == hold.id }
            && !transactions.locks.contains {
                !$0.isHold && $0.key.bytes.withUnsafeBytes(hold.covers)
            }
    }

    /// Copies the holds that follow keys from another store.
    mutating func inheritFlushHolds(of other: KeyValueStore) {
        for hold in other.flushHolds where hold.isCleared {
            flushHolds.removeAll { $0.id == hold.id }
            flushHolds.insert(hold, at: flushHolds.count { $0.deadline <= hold.deadline })
        }
    }

    mutating func expireFlushHolds(at context: ApplyContext) {
        flushHolds.removeAll { $0.deadline <= context.time }
    }

    /// The later one of `lock` and the index of the newest hold on a key, up to `last`.
    ///
    /// - Parameter key: Nil for any key.
    func flushHold(on key: UnsafeRawBufferPointer?, upTo last: LogIndex, or lock: LogIndex?)
        -> LogIndex?
    {
        flushHolds.reduce(lock) { newest, hold in
            hold.index <= last && key.map(hold.covers) ?? true
                ? max(hold.index, newest ?? .zero) : newest
        }
    }

    func isHeldByFlush(_ transaction: Transaction) -> Bool {
        !flushHolds.isEmpty
            && transaction.keys.contains { key in
                flushHolds.contains { key.bytes.withUnsafeBytes($0.covers) }
            }
    }
}
