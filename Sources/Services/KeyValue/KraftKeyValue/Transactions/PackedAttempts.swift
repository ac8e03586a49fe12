import KraftMachines
import RaftCore

/// The locks and decisions of attempts that have many plain sets, kept as the bytes of their commands.
/// Most of them end without anybody having needed their keys one by one.
///
/// They belong to the store's `TransactionTable`, and only take another form in memory. So replicas may
/// differ in what is packed. No key is locked twice, here or in the table, and no attempt is decided twice.
struct PackedAttempts: Sendable {
    /// A `decide` that has committed its attempt. It names keys in other groups, so time doesn't remove it.
    private struct Decision {
        var id: TransactionID
        var bytes: [UInt8]
        var index: LogIndex
        var time: GroupTime
        var sizeBytes: Int
    }

    /// The most shares, and the most decisions. A search for a key asks each share.
    private static let countLimit: Int = 16

    private let seed: UInt64
    private var shares: [PackedLocks] = []
    private var decisions: [Decision] = []

    /// - Parameter seed: Of the keys' hashes.
    init(seed: UInt64) { self.seed = seed }

    var isEmpty: Bool { shares.isEmpty && decisions.isEmpty }
    var hasLocks: Bool { !shares.isEmpty }
    /// As `TransactionTable.sizeBytes` counts.
    var sizeBytes: Int {
        shares.reduce(0) { $0 + $1.sizeBytes } + decisions.reduce(0) { $0 + $1.sizeBytes }
    }

    /// Whether another command may be packed, and the table certainly wouldn't be full with these attempts.
    func hasRoom(beside table: TransactionTable) -> Bool {
        max(shares.count, decisions.count) < Self.countLimit
            && shares.reduce(table.locks.count) { $0 + $1.count } < TransactionTable.countLimit
            && table.decisions.count + decisions.count < TransactionTable.countLimit
            && table.sizeBytes + sizeBytes < Transaction.valueLimitBytes
    }

    // MARK: Locks

    /// The index of the entry that has locked a key.
    func lock(on key: UnsafeRawBufferPointer) -> LogIndex? {
        guard hasLocks else { return nil }
        let hash: RecordTable.Hash = RecordTable.hash(of: key, seed: seed)
        for number in shares.indices where shares[number].contains(key, hash) {
            return shares[number].index
        }
        return nil
    }

    /// The index of the newest lock on some keys, up to `last`.
    func lock(upTo last: LogIndex, where isWanted: (_ key: UnsafeRawBufferPointer) -> Bool)
        -> LogIndex?
    {
        shares.filter { $0.index <= last && $0.contains(where: isWanted) }.map(\.index).max()
    }

    /// Locks the keys of a `prepare`. None of them may be locked.
    mutating func lock(by command: PlainSetsCommand, at index: LogIndex, _ time: GroupTime) {
        shares.append(PackedLocks(command, at: index, time, seed: seed))
    }

    /// Removes the share whose keys are exactly those of the command, and calls `body` with its sets and
    /// their version. Returns false if there is no such share.
    mutating func unlock(
        by command: FinishCommand, _ body: ([PlainSetsCommand.Pair], LogIndex) -> Void
    ) -> Bool {
        let found: Int? = shares.firstIndex { share in
            share.head.id == command.id
                && share.withSets(of: command.keys, seed: seed) { body($0, share.index) }
        }
        if let found { shares.remove(at: found) }
        return found != nil
    }

    // MARK: Decisions

    func isDecided(_ id: TransactionID) -> Bool { decisions.contains { $0.id == id } }

    /// Records a `decide` that has succeeded.
    mutating func decide(by command: PlainSetsCommand, at index: LogIndex, _ time: GroupTime) {
        // Each reply has one byte.
        decisions.append(
            Decision(
                id: command.head.id, bytes: [UInt8](command.bytes), index: index, time: time,
                sizeBytes: (command.others?.sizeBytes ?? 0) + command.sets.count))
    }

    // MARK: Other commands

    /// Does what a command does to the packed attempts. Returns false and changes nothing if the command
    /// needs them unpacked.
    mutating func apply(_ command: TransactionCommand) -> Bool {
        switch command {
        case .finish(let id, _, _): return !shares.contains { $0.head.id == id }
        case .settle(let ids, isOver: true):
            decisions.removeAll { ids.contains($0.id) }
            return true
        default: return false
        }
    }

    func unpack(into table: inout TransactionTable) {
        for share in shares { table.add(ascending: share.unpacked) }
        for decision in decisions {
            guard let command = decision.bytes.withUnsafeBytes({ TransactionCommand($0) }) else {
                preconditionFailure("a command is checked before it is packed")
            }
            // The result of plain sets doesn't depend on the store, so an empty one makes the same record.
            var store = KeyValueStore()
            _ = store.apply(command, at: ApplyContext(index: decision.index, time: decision.time))
            table.absorb(store.transactions)
        }
    }
}
