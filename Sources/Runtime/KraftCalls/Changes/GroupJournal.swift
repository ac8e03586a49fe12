import DequeModule

/// One replica's record of its group's latest changes. It is in memory only, and is part of no
/// snapshot or digest. Loop-confined.
///
/// It has every change, and every move of keys, whose position is in `floor + 1 ... end`. All
/// replicas note the same changes at the same positions, so a reader can go on at any of them.
final class GroupJournal {
    /// A block takes the changes of further batches until it has this size.
    static let blockSizeBytes: Int = 16 << 10
    private static let moveLimit: Int = 256
    /// The most bytes that one poll looks at, and that its reply has as a rule. Other groups wait
    /// meanwhile.
    static let readLimitBytes: Int = 1 << 20
    /// The most bytes of one entry's changes, which must fit into a message between nodes.
    static let entryLimitBytes: Int = 6 << 20

    /// The `ChangeRecord`s of whole batches.
    private struct Block {
        var bytes: [UInt8]
        /// The position of its last change, or of the clock's last step.
        var last: UInt64
        /// The memory of the clock's steps that are dropped with this block.
        var clockBytes: Int = 0
    }

    let source: ChangeSource
    /// The type of the group's `MachineBox`. It tells the keyspace after the group is gone.
    let boxType: ObjectIdentifier
    // Exclusivity is unchecked, because accesses can't overlap and each batch makes several.
    /// `floor <= end`. Neither ever falls.
    @exclusivity(unchecked) private(set) var floor: UInt64
    @exclusivity(unchecked) private(set) var end: UInt64

    @exclusivity(unchecked) var clock = ClockHistory()
    @exclusivity(unchecked) private var blocks: Deque<Block> = []
    /// Each move, with the keys that the group had after it.
    private var moves: [(move: KeyMoveRecord, owned: KeyPart)] = []
    /// How many bytes the node's journals had taken in when the last block began.
    @exclusivity(unchecked) var lastBlockStart: Int = 0
    /// Whether polls wait for this journal, and whether they have yet to see its latest changes.
    @exclusivity(unchecked) var isWatched: Bool = false
    var isTouched: Bool = false
    /// Whether its group has begun another journal.
    @exclusivity(unchecked) var isReplaced: Bool = false

    init(_ source: ChangeSource, boxType: ObjectIdentifier, floor: UInt64) {
        (self.source, self.boxType, self.floor, end) = (source, boxType, floor, floor)
    }

    var isEmpty: Bool { blocks.isEmpty }

    /// Records that nothing more has changed up to this version.
    func extend(to version: UInt64) { end = max(end, version) }

    /// Adds a batch's changes to the last block, or to a further one if that is full or `mayShare` is
    /// false. Returns how much more memory the journal takes, and whether it has a further block.
    func append(
        _ changes: UnsafeRawBufferPointer, last: UInt64, mayShare: Bool, spare: inout [UInt8]
    )
        -> (bytes: Int, isNewBlock: Bool)
    {
        let isFull: Bool =
            blocks.last?.bytes.count ?? 0 > GroupJournal.blockSizeBytes - changes.count
        let isNewBlock: Bool = blocks.isEmpty || isFull || !mayShare
        if isNewBlock { blocks.append(Block(bytes: [], last: last)) }
        let index: Int = blocks.count - 1
        let before: Int = isNewBlock ? 0 : GroupJournal.cost(blocks[index].bytes.capacity)
        // A group that has filled a block will probably fill the next.
        if isFull {
            let needed: Int = max(GroupJournal.blockSizeBytes, changes.count)
            if (needed...needed + needed / 8).contains(spare.capacity) {
                swap(&spare, &blocks[index].bytes)
            }
            blocks[index].bytes.reserveCapacity(needed)
        }
        blocks[index].bytes.append(contentsOf: changes)
        blocks[index].last = last
        let clockBytes: Int = clock.takeUnchargedBytes()
        if clockBytes > 0 { blocks[index].clockBytes += clockBytes }
        return (GroupJournal.cost(blocks[index].bytes.capacity) - before + clockBytes, isNewBlock)
    }

    func append(_ move: KeyMoveRecord, owned: KeyPart) {
        moves.append((move, owned))
        if moves.count > GroupJournal.moveLimit { raiseFloor(to: moves[0].move.position) }
    }

    /// Lists the memory that the next `append` will touch, so that the engine can prefetch it. The sizes
    /// are estimates for this object, the start of the deque and an array's header. They affect only speed.
    func describeMemory(in set: inout WorkingSet) {
        set.add(storageOf: self, byteCount: 160)
        set.add(storageOf: blocks, byteCount: 96)
        clock.describeMemory(in: &set)
        guard let bytes = blocks.last?.bytes else { return }
        set.add(storageOf: bytes, byteCount: 32)
        bytes.withUnsafeBytes { set.add($0.baseAddress?.advanced(by: $0.count)) }
    }

    /// Forgets the oldest block, and returns its memory.
    ///
    /// - Parameter spare: Gets its empty buffer for `append`, unless that is large.
    func dropOldestBlock(spare: inout [UInt8]) -> Int {
        var block: Block = blocks.removeFirst()
        raiseFloor(to: block.last)
        let capacity: Int = block.bytes.capacity
        if capacity <= 4 * GroupJournal.blockSizeBytes {
            swap(&spare, &block.bytes)
            spare.removeAll(keepingCapacity: true)
        }
        return GroupJournal.cost(capacity) + block.clockBytes
    }

    private static func cost(_ capacity: Int) -> Int { capacity + 128 }

    private func raiseFloor(to version: UInt64) {
        floor = max(floor, version)
        clock.forget(before: floor)
        if !moves.isEmpty { moves.removeAll { $0.move.position <= floor } }
    }

    // MARK: Reading

    /// The version must be in `floor ... end`.
    func mark(at version: UInt64) -> HistoryMark { HistoryMark(clock.time(at: version)) }

    /// The move with which some of these keys arrived, after they had left a group at `version`.
    func arrival(of part: KeyPart, leftAt version: UInt64) -> (move: KeyMoveRecord, owned: KeyPart)?
    {
        moves.first { move, _ in
            move.kind == .arrived(from: version) && move.part.placement == part.placement
                && !move.part.isDisjoint(with: part)
        }
    }

    func firstMove(after version: UInt64) -> KeyMoveRecord? {
        moves.first { $0.move.position > version }?.move
    }

    /// Visits the changes after a version in order, until `visit` returns false.
    func visitChanges(after version: UInt64, _ visit: (ChangeRecord) -> Bool) {
        let first: Int = countOfLeading(blocks.count) { blocks[$0].last <= version }
        for index in first..<blocks.count {
            let wantsMore: Bool = blocks[index].bytes.withUnsafeBytes { bytes in
                var reader: ByteReader = ByteReader(bytes)
                while reader.remaining > 0, let record = try? ChangeRecord(from: &reader) {
                    if record.position > version, !visit(record) { return false }
                }
                return true
            }
            guard wantsMore else { return }
        }
    }

    /// The changes that a reader lacks, in whole entries and up to the next move of keys. Nil if the
    /// journal doesn't have all of them, or if the reader has followed another history.
    func changes(for pieces: [CursorPiece], _ poll: ChangePoll) -> ChangeReply.Changes? {
        guard pieces.allSatisfy({ floor <= $0.version && $0.version <= end }),
            pieces.allSatisfy({ $0.mark == nil || $0.mark == mark(at: $0.version) }),
            let from = pieces.lazy.map(\.version).min()
        else { return nil }
        let move: KeyMoveRecord? = firstMove(after: from)
        let last: UInt64 = move.map { $0.position - 1 } ?? end
        let sizeLimitBytes: Int = min(poll.sizeLimitBytes, GroupJournal.readLimitBytes)
        var reply: ChangeReply.Changes = ChangeReply.Changes(version: last)
        var seenBytes: Int = 0
        // The entry that is being read, and the reply before it.
        var entry: (position: UInt64, count: Int, sizeBytes: Int) = (from, 0, 0)
        visitChanges(after: from) { record in
            guard record.position <= last else { return false }
            if record.position != entry.position {
                entry = (record.position, reply.count, reply.records.count)
                reply.hasMore = seenBytes >= GroupJournal.readLimitBytes
            }
            seenBytes += record.sizeBytes
            if !reply.hasMore, poll.wants(record, pieces) {
                record.append(to: &reply.records)
                reply.count += 1
                reply.hasMore =
                    entry.count > 0
                    && (reply.count > poll.limit || reply.records.count > sizeLimitBytes)
            }
            return !reply.hasMore && reply.records.count <= GroupJournal.entryLimitBytes
        }
        if reply.hasMore {
            reply.records.removeLast(reply.records.count - entry.sizeBytes)
            (reply.version, reply.count) = (entry.position - 1, entry.count)
        } else {
            reply.move = move
        }
        // A stored cursor may lack a `HistoryMark`. It gets its first mark with an empty reply.
        let staysEmpty: Bool = reply.count == 0 && pieces.allSatisfy { $0.loadedBefore == nil }
        if pieces.contains(where: \.usesMarks) || staysEmpty {
            reply.mark = mark(at: reply.version)
            if let move { reply.move?.mark = mark(at: move.position) }
        }
        return reply.records.count <= GroupJournal.entryLimitBytes ? reply : nil
    }
}

extension ChangePoll {
    /// Whether a reader with these pieces lacks a change.
    func wants(_ record: ChangeRecord, _ pieces: [CursorPiece]) -> Bool {
        interval.contains(record.key)
            && pieces.contains { piece in
                piece.version < record.position && piece.part.contains(record.key)
                    && piece.loadedBefore.map { KeyInterval.precedes(record.key, $0) } ?? true
            }
    }
}
