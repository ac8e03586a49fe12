import RaftCore

// The commands and replies of the two-phase commit for transactions over several groups, and their
// encoding. An attempt is one run of the protocol. Its primary is the group that decides the
// outcome, and a group's share is the conditions and steps on that group's keys. See
// docs/decisions/0036-transactions.md.

/// The unique id of one attempt at a transaction. The high bits of `number` mark special attempts.
package struct TransactionID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// Random bits, which keep the ids of different coordinators apart.
    package var process: UInt64
    package var number: UInt64

    package init(process: UInt64, number: UInt64) {
        (self.process, self.number) = (process, number)
    }

    package static func < (a: TransactionID, b: TransactionID) -> Bool {
        (a.process, a.number) < (b.process, b.number)
    }

    /// Whether the attempt is sent in pieces. It may take longer and lock more keys than other
    /// attempts.
    package var isBulk: Bool { number >> 32 == UInt32.max }
    var bulk: TransactionID { TransactionID(process: process, number: number | 0xFFFF_FFFF << 32) }

    /// The attempt waits for keys that are locked: see `LockLine`.
    package var waitsInLine: Bool { (0xFFFA...0xFFFE).contains(number >> 48) }

    /// Whether the attempt needs only its turn in the primary's line, and no lock there. The leader may then answer
    /// that `prepare` with `finished` instead of proposing it.
    package var skipsPrimaryLock: Bool { number >> 48 == 0xFFFA }
    var skippingPrimaryLock: TransactionID {
        TransactionID(process: process, number: 0xFFFA << 48 | startTime)
    }

    /// Whether a slow closure may run under the attempt's locks. Cleaners wait as long as for a bulk attempt.
    package var isSlow: Bool { number >> 48 == 0xFFFD || number >> 48 == 0xFFFB }

    /// Whether the attempt has the age of its transaction, and waits for younger holders too.
    package var insists: Bool { number >> 48 == 0xFFFC || number >> 48 == 0xFFFB }

    /// How many times as long as others the attempt waits for its locks.
    package var patience: UInt64 { isSlow && insists ? 8 : 1 }

    /// When an attempt that `waitsInLine` began, in milliseconds on the cluster's clock.
    var startTime: UInt64 { number & TransactionID.startTimeMask }

    /// An id that `waitsInLine`, with this start time. A random id occasionally has the same marker
    /// bits, which is harmless.
    package func inLine(since time: GroupTime, isSlow: Bool = false, insists: Bool = false)
        -> TransactionID
    {
        let startTime = min(time.milliseconds, TransactionID.startTimeMask)
        let marker: UInt64 = 0xFFFE - (isSlow ? 1 : 0) - (insists ? 2 : 0)
        return TransactionID(process: process, number: marker << 48 | startTime)
    }

    private static let startTimeMask: UInt64 = 1 << 48 - 1

    /// 32 hex digits.
    package var description: String { process.hexDigits + number.hexDigits }
}

/// The header of an attempt, stored with each lock and decision. It has all that a
/// `TransactionCleaner` needs to resolve the attempt if its coordinator is gone.
package struct TransactionHead: Hashable, Sendable {
    package var id: TransactionID
    /// The outcome is decided by the group that owns this key, even after a split or a merge.
    package var primary: KeyBytes
    /// After this time on the primary's clock, the attempt can't be committed any more.
    package var deadline: GroupTime

    package init(id: TransactionID, primary: KeyBytes, deadline: GroupTime) {
        (self.id, self.primary, self.deadline) = (id, primary, deadline)
    }
}

/// An entry in the log of a group that takes part in transactions.
///
/// `TransactionCoordinator` describes the protocol.
package enum TransactionCommand: Hashable, Sendable {
    /// The whole transaction, if all its keys are in one group.
    case atomic(Transaction)
    /// Asks a group to vote on its share. The share's keys are locked until `finish`. Must be sent
    /// at most once, or a late copy could lock them again. A share with reads may follow a yes vote, and replaces its locks.
    case prepare(TransactionHead, Transaction)
    /// To the primary, before `decide`: some of its `others`, if they don't fit into one command.
    case enlist(TransactionHead, [KeyBytes])
    /// To the primary, once all participants have voted yes: commits the attempt, and executes the
    /// primary's share. Must be sent at most once.
    ///
    /// - `others`: the keys that are locked in other groups.
    case decide(TransactionHead, others: [KeyBytes], Transaction)
    /// To the primary, in the transaction's session: ends the transaction with this reply, unless
    /// the session remembers another reply. `prepare` has locked all keys, including the primary's.
    ///
    /// - `locked`: those keys, if the reply is `done`. The command then commits the attempt.
    case conclude(TransactionHead, locked: [KeyBytes], TransactionReply)
    /// To the primary: aborts the attempt, unless it is committed. The reply has the decision.
    case refuse(TransactionHead)
    /// Unlocks keys, after their commands have taken effect if the attempt was committed.
    case finish(TransactionID, isCommitted: Bool, [KeyBytes])
    /// To the primary: all other groups have finished these attempts.
    ///
    /// - `isOver`: the coordinator knows the outcomes, so nobody will ask for them.
    case settle([TransactionID], isOver: Bool)
    /// The keyspace is about to be deleted, so the group takes no further writes. The reply is
    /// `locked` while it shares unfinished transactions with other keyspaces.
    case seal

    /// The conditions and steps that the command has for this group.
    package var share: Transaction? {
        switch self {
        case .atomic(let share), .prepare(_, let share), .decide(_, _, let share): share
        case .enlist, .conclude, .refuse, .finish, .settle, .seal: nil
        }
    }

    /// Whether the command changes or locks keys, or begins an attempt that will.
    package var touchesKeys: Bool {
        if case .enlist = self { true } else { share != nil }
    }

    /// Whether a step may make the state larger. False for `finish`, because a prepared attempt
    /// must always be able to end.
    package func addsData(_ isAdding: (UnsafeRawBufferPointer) -> Bool) -> Bool {
        share?.steps.contains { !$0.isRead && $0.command.withUnsafeBytes(isAdding) } ?? false
    }

    /// Whether the primary remembers the reply if the transaction belongs to a session.
    package var endsTransaction: Bool {
        switch self {
        case .atomic, .conclude: true
        case .prepare, .enlist, .decide, .refuse, .finish, .settle, .seal: false
        }
    }
}

/// What a group replies to a `TransactionCommand`.
package enum TransactionReply: Error, Hashable {
    /// `atomic`, `conclude`: it took effect. `prepare`: yes. `decide`, `refuse`: the attempt is
    /// committed. There is one reply for each step of this group; for `conclude`, one for each step
    /// of all groups.
    case done([[UInt8]])
    /// A condition doesn't hold, or a command can't be executed. Nothing has changed.
    case refused(Transaction.Refusal)
    /// Another transaction has locked a key. Nothing has changed.
    case locked
    /// Too much is in flight in the group. Nothing has changed.
    case full
    /// `decide`, `conclude`, `refuse`: the attempt will never be committed. `prepare`: its line is too long.
    case aborted
    /// The attempt can't be committed any more. The group no longer knows whether it was committed
    /// earlier.
    ///
    /// The value is the time on the group's clock.
    case late(GroupTime)
    /// `finish`, `settle`, `seal`: done. `prepare`: see `TransactionID.skipsPrimaryLock`.
    case finished
    /// The keys' values, or the replies, exceed `Transaction.valueLimitBytes`. Nothing has changed.
    case tooLarge
    /// In a session: the group doesn't remember any more what became of the command, so sending it
    /// again is useless. This reply comes from the node that asked the group.
    case forgotten
    /// A command has used a record other than its key's. Nothing has changed.
    case otherRecord
}

extension TransactionCommand {
    /// The keys that the receiving group must own. The command may name more, such as keys to
    /// unlock.
    package var ownKeys: [KeyBytes] {
        switch self {
        case .atomic(let share), .prepare(_, let share): share.keys
        case .decide(let head, _, let share): share.keys + [head.primary]
        case .enlist(let head, _), .conclude(let head, _, _), .refuse(let head): [head.primary]
        case .finish, .settle, .seal: []
        }
    }

    /// The same command with its deadline capped at `limit`. This bounds how long the primary
    /// remembers the attempt.
    package func remembered(until limit: GroupTime) -> TransactionCommand {
        func bounded(_ head: TransactionHead) -> TransactionHead {
            TransactionHead(id: head.id, primary: head.primary, deadline: min(head.deadline, limit))
        }
        return switch self {
        case .decide(let head, let others, let share):
            .decide(bounded(head), others: others, share)
        case .conclude(let head, let keys, let reply):
            .conclude(bounded(head), locked: keys, reply)
        case .enlist(let head, let keys): .enlist(bounded(head), keys)
        case .refuse(let head): .refuse(bounded(head))
        case .atomic, .prepare, .finish, .settle, .seal: self
        }
    }
}

// MARK: Bytes

// Commands, little-endian. A key is its length (2 bytes) and its bytes. An id has 16 bytes. A head
// is an id, the deadline in milliseconds (8) and the primary key. Lists begin with their count (2
// bytes).
//
//     17  atomic   a transaction
//     18  prepare  head, transaction
//     19  decide   head, other keys, transaction
//     20  refuse   head
//     21  finish   id, 1 if committed (1 byte), keys
//     22  settle   1 if over (1 byte), ids
//     23  conclude head, locked keys, reply
//     24  seal     nothing; only in keyspaces that can be deleted
//     25  enlist   head, keys
//
// A transaction is a list of conditions (key, version: 8 bytes), then a list of steps (key,
// command: a blob). The highest bit of the steps' count says `needsReplies`, and that of the
// conditions' count `allowsBulk`.

extension TransactionCommand: BinaryCodable {
    package enum Tag: UInt8 {
        case atomic = 17
        case prepare, decide, refuse, finish, settle, conclude, seal, enlist
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .atomic(let transaction):
            writer.write(Tag.atomic.rawValue)
            writer.write(transaction)
        case .prepare(let head, let share):
            writer.write(Tag.prepare.rawValue)
            writer.write(head)
            writer.write(share)
        case .decide(let head, let others, let share):
            writer.write(Tag.decide.rawValue)
            writer.write(head)
            writer.write(others)
            writer.write(share)
        case .refuse(let head):
            writer.write(Tag.refuse.rawValue)
            writer.write(head)
        case .finish(let id, let isCommitted, let keys):
            writer.write(Tag.finish.rawValue)
            writer.write(id)
            writer.write(UInt8(isCommitted ? 1 : 0))
            writer.write(keys)
        case .settle(let ids, let isOver):
            writer.write(Tag.settle.rawValue)
            writer.write(UInt8(isOver ? 1 : 0))
            writer.write(UInt16(ids.count))
            for id in ids { writer.write(id) }
        case .conclude(let head, let keys, let reply):
            writer.write(Tag.conclude.rawValue)
            writer.write(head)
            writer.write(keys)
            reply.encode(into: &writer)
        case .seal: writer.write(Tag.seal.rawValue)
        case .enlist(let head, let keys):
            writer.write(Tag.enlist.rawValue)
            writer.write(head)
            writer.write(keys)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let tag = Tag(rawValue: try reader.read()) else { throw .init() }
        switch tag {
        case .atomic: self = .atomic(try reader.readTransaction())
        case .prepare: self = .prepare(try reader.readHead(), try reader.readTransaction())
        case .decide:
            let head = try reader.readHead()
            let others = try reader.readKeys()
            self = .decide(head, others: others, try reader.readTransaction())
        case .refuse: self = .refuse(try reader.readHead())
        case .finish:
            let id = try reader.readTransactionID()
            let isCommitted = try reader.readFlag()
            self = .finish(id, isCommitted: isCommitted, try reader.readKeys())
        case .settle:
            let isOver = try reader.readFlag()
            var ids: [TransactionID] = []
            for _ in 0..<(try reader.read(UInt16.self)) {
                ids.append(try reader.readTransactionID())
            }
            self = .settle(ids, isOver: isOver)
        case .conclude:
            let head = try reader.readHead()
            let keys = try reader.readKeys()
            self = .conclude(head, locked: keys, try TransactionReply(from: &reader))
        case .seal: self = .seal
        case .enlist: self = .enlist(try reader.readHead(), try reader.readKeys())
        }
    }

    /// Whether these bytes begin like the `prepare` of an attempt that waits for its keys.
    package static func waitsInLine(_ bytes: [UInt8]) -> Bool {
        guard bytes.first == Tag.prepare.rawValue else { return false }
        return bytes.dropFirst().withUnsafeBytes { rest in
            var reader = ByteReader(rest)
            return (try? reader.readTransactionID())?.waitsInLine ?? false
        }
    }

    /// Nil for bytes that aren't exactly one command.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        var reader = ByteReader(bytes)
        guard let command = try? TransactionCommand(from: &reader), reader.remaining == 0 else {
            return nil
        }
        self = command
    }
}

extension TransactionReply: BinaryCodable {
    private enum Tag: UInt8 {
        case done = 1
        case condition, step, locked, full, aborted, late, finished, tooLarge, forgotten,
            otherRecord
    }

    package static func isDone(_ bytes: UnsafeRawBufferPointer) -> Bool {
        bytes.first == Tag.done.rawValue
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .done(let replies):
            writer.write(Tag.done.rawValue)
            writer.write(UInt16(replies.count))
            for reply in replies { writer.writeBlob(reply) }
        case .refused(.condition(let index, let actual)):
            writer.write(Tag.condition.rawValue)
            writer.write(UInt16(index))
            writer.write(actual.rawValue)
        case .refused(.step(let index, let reply)):
            writer.write(Tag.step.rawValue)
            writer.write(UInt16(index))
            writer.write(raw: reply)
        case .locked: writer.write(Tag.locked.rawValue)
        case .full: writer.write(Tag.full.rawValue)
        case .aborted: writer.write(Tag.aborted.rawValue)
        case .late(let time):
            writer.write(Tag.late.rawValue)
            writer.write(time.milliseconds)
        case .finished: writer.write(Tag.finished.rawValue)
        case .tooLarge: writer.write(Tag.tooLarge.rawValue)
        case .forgotten: writer.write(Tag.forgotten.rawValue)
        case .otherRecord: writer.write(Tag.otherRecord.rawValue)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let tag = Tag(rawValue: try reader.read()) else { throw .init() }
        switch tag {
        case .done:
            var replies: [[UInt8]] = []
            for _ in 0..<(try reader.read(UInt16.self)) {
                // Most replies of a long transaction are the same, and can share their memory.
                let reply: UnsafeRawBufferPointer = try reader.readBlob()
                if let last = replies.last, last.elementsEqual(reply) {
                    replies.append(last)
                } else {
                    replies.append(Array(reply))
                }
            }
            self = .done(replies)
        case .condition:
            let index = Int(try reader.read(UInt16.self))
            self = .refused(.condition(index, actual: LogIndex(try reader.read())))
        case .step:
            let index = Int(try reader.read(UInt16.self))
            let reply = Array(try reader.read(count: reader.remaining))
            self = .refused(.step(index, reply: reply))
        case .locked: self = .locked
        case .full: self = .full
        case .aborted: self = .aborted
        case .late: self = .late(GroupTime(milliseconds: try reader.read()))
        case .finished: self = .finished
        case .tooLarge: self = .tooLarge
        case .forgotten: self = .forgotten
        case .otherRecord: self = .otherRecord
        }
    }
}

extension ByteWriter {
    package mutating func write(_ id: TransactionID) {
        write(id.process)
        write(id.number)
    }

    package mutating func write(_ key: KeyBytes) {
        write(UInt16(key.bytes.count))
        write(raw: key.bytes)
    }

    package mutating func write(_ keys: [KeyBytes]) {
        write(UInt16(keys.count))
        for key in keys { write(key) }
    }

    package mutating func write(_ head: TransactionHead) {
        write(head.id)
        write(head.deadline.milliseconds)
        write(head.primary)
    }

    fileprivate mutating func write(_ transaction: Transaction) {
        write(UInt16(transaction.conditions.count) | (transaction.allowsBulk ? 0x8000 : 0))
        for condition in transaction.conditions {
            write(condition.key)
            write(condition.version.rawValue)
        }
        let flag: UInt16 = transaction.needsReplies ? 0x8000 : 0
        write(UInt16(transaction.steps.count) | flag)
        for step in transaction.steps {
            write(step.key)
            writeBlob(step.command)
        }
    }
}

extension ByteReader {
    package mutating func readTransactionID() throws(Malformed) -> TransactionID {
        TransactionID(process: try read(), number: try read())
    }

    package mutating func readKey() throws(Malformed) -> KeyBytes {
        let count = Int(try read(UInt16.self))
        guard let key = KeyBytes(copying: try read(count: count)) else { throw .init() }
        return key
    }

    package mutating func readKeys() throws(Malformed) -> [KeyBytes] {
        let count = Int(try read(UInt16.self))
        var keys: [KeyBytes] = []
        keys.reserveCapacity(min(count, remaining))
        for _ in 0..<count { keys.append(try readKey()) }
        return keys
    }

    package mutating func readHead() throws(Malformed) -> TransactionHead {
        let id = try readTransactionID()
        let deadline = GroupTime(milliseconds: try read())
        return TransactionHead(id: id, primary: try readKey(), deadline: deadline)
    }

    fileprivate mutating func readTransaction() throws(Malformed) -> Transaction {
        var transaction = Transaction()
        let conditionCount = try read(UInt16.self)
        transaction.allowsBulk = conditionCount & 0x8000 != 0
        for _ in 0..<(conditionCount & 0x7FFF) {
            let key = try readKey()
            transaction.conditions.append(.init(key: key, version: LogIndex(try read())))
        }
        let count = try read(UInt16.self)
        transaction.needsReplies = count & 0x8000 != 0
        transaction.steps.reserveCapacity(min(Int(count & 0x7FFF), remaining))
        for _ in 0..<(count & 0x7FFF) {
            let key = try readKey()
            transaction.add(Array(try readBlob()), on: key)
        }
        guard transaction.allowsBulk || transaction.partCount <= Transaction.partLimit
        else { throw .init() }
        return transaction
    }
}
