import KraftRouting
import RaftCore

/// What a node finds in its log when it starts.
struct RecoveredLog {
    var firstSegment: UInt64
    /// The checksum seeds and sizes of the segments from `firstSegment` on, including the empty one
    /// that was prepared in advance.
    var nonces: [UInt64] = []
    var sizes: [Int] = []
    /// Sequence of the first batch in each of these segments; 0 if it has none.
    var firstSequences: [UInt64] = []
    /// Where the next batch goes.
    var end: LogPosition
    /// 0 while it is unknown, because the log is read from its middle.
    var nextSequence: UInt64 = 1
    var groups: [RecoveredGroup] = []
    /// What the log records about the node itself.
    var lists = NodeLists()
    /// Identifies the data folder. Drawn at random when the folder is created.
    var store: UInt64 = 0
    /// The newest format that a segment is marked with.
    var format = FormatVersion.unstated
    /// The first segment that counts, and the first batch from there on. Older segments are
    /// leftovers.
    var start: UInt64 = 1
    var startSequence: UInt64 = 1
    /// Segments before `start` whose files still exist.
    var leftovers: [UInt64] = []
    /// The newest segments, within the cache's budget.
    var blocks: [SharedLog.CachedBlock] = []
    /// The last write was incomplete. It was never acknowledged, so it was dropped.
    var isTailTorn = false
    /// The end of the log is lost, so any record may have been superseded by a lost one.
    var isEndLost = false
    /// Positions where acknowledged records may be lost. All groups that may be affected are
    /// marked. There may also be groups of which nothing else is left.
    var damages: [LogDamage] = []

    /// Adds the next segment, which has no known batch yet.
    mutating func addSegment(nonce: UInt64, sizeBytes: Int) {
        nonces.append(nonce)
        sizes.append(sizeBytes)
        firstSequences.append(0)
    }
}

/// A position in a log that doesn't hold what was written there.
package struct LogDamage: Hashable, Sendable {
    package var segment: UInt64
    /// The earliest offset that may be damaged.
    package var offset: Int
    /// A human-readable reason.
    package var reason: String
}

/// Where the next batch of a log goes.
package struct LogMark: Hashable, Sendable {
    var position: LogPosition
    var nextSequence: UInt64
    package var segment: UInt64 { position.segment }
}

/// One group as the log describes it.
struct RecoveredGroup {
    var id: GroupID
    var name: GroupName
    var incarnation: UInt64
    var replica: ReplicaID
    var isWitness = false
    /// The members before the first entry.
    var base: Membership
    /// Ascending. The first was in effect before the first entry here, or was committed later.
    var configurations: [Raft.Configuration]
    var hardState = HardState()
    /// A lower bound of the commit index. It can't be trusted if the group is damaged.
    var commit: LogIndex = .zero
    var terms = LogTerms()
    var index = EntryIndex()
    /// Holds the state up to some entry at or after `terms.base`.
    var snapshot: SnapshotReference?
    /// Positions of the records with the group's metadata, and with its term and vote.
    var metadataAt = LogPosition(rawValue: 0)
    var hardStateAt = LogPosition(rawValue: 0)
    /// The group may have lost entries or votes that it acknowledged. The rest is genuine but may
    /// be outdated.
    var isDamaged = false
    /// The group's own records say that it is damaged, even if the damaged data itself is gone.
    var isMarkedDamaged = false
    var origin: GroupOrigin?
    var baseline: ReplayBaseline?
    var expiryMark: Int64?
}

/// Reads a node's write-ahead log at startup, and rebuilds what it says about the node and its
/// groups. `Engine.init` calls `recover`. `LogReport` and `LogFollower` use the same reader.
///
/// The log is a series of segment files that hold numbered batches of records. One write puts one
/// or more batches on disk with one sync. The hard part is to tell a torn tail from damage. A *torn
/// tail* is the last write, if a crash interrupted it before its sync ended. It was never
/// acknowledged, so it can be dropped. *Damage* (rot) may have destroyed acknowledged records.
///
/// A batch of a **later** write after a broken batch proves that the broken one had been synced,
/// and so perhaps acknowledged. If there is no later write, the sectors decide: see `SectorSums`.
/// Reading continues after damage, because the later records show which groups exist and what they
/// must not forget. Entries after the damage aren't trusted.
struct LogRecovery {
    /// What a segment holds after its last good batch.
    private struct Rest {
        var segment: UInt64
        var offset: Int
        var kind: Kind
        /// `known`: the damage was already noted.
        enum Kind: Hashable {
            case nothing, torn, known
            case rotten(String)
        }
    }

    /// What could be read of the last write. The write may have begun before the first batch here.
    private struct LastWrite {
        var sequence: UInt64
        var start: LogPosition
        var batches: [(offset: Int, byteCount: Int)]
        var block: Block?
    }

    private(set) var log: RecoveredLog
    /// In the order of their creation; nil for a group that was removed.
    var groups: [RecoveringGroup?] = []
    var groupIndexes: [GroupID: Int] = [:]  // ordered: looked up only
    private var rests: [Rest] = []
    /// The damage before the next batch is already recorded, so a sequence gap is nothing new.
    private var isGapKnown = false
    private var newestPrepared: UInt64 = 0
    /// The log is read from its middle; the caller already knows the earlier records.
    private(set) var beginsInMiddle = false
    private var lastWrite: LastWrite?
    /// Valid only within `readBatch`. Kept for its capacity.
    private var records: [BatchHeader.Record] = []
    /// Segments whose files `LogMigration` has yet to replace.
    private var unconverted: [UInt64] = []
    /// Files with other numbers don't belong to the log.
    private static let segmentRange: Range<UInt64> = 1..<(1 << 31)
    /// Segments after a larger gap than this don't belong to the log.
    private static let gapLimit: UInt64 = 1 << 16
    /// Called with each record, for callers that need to see the entries themselves.
    typealias Visitor = (RecordHeader, UnsafeRawBufferPointer) -> Void

    /// - `sequence`: the sequence of the first batch, if it is known and the log doesn't begin with
    ///   segment 1.
    init(firstSegment: UInt64, sequence: UInt64 = 0) {
        log = RecoveredLog(
            firstSegment: firstSegment,
            end: LogPosition(segment: firstSegment, offset: LogFormat.blockSize))
        if firstSegment > 1 { log.nextSequence = sequence }
    }

    /// For callers that follow a log and have read it up to `end`.
    init(after end: LogMark) {
        self.init(firstSegment: end.position.segment)
        log.end = end.position
        log.nextSequence = end.nextSequence
        beginsInMiddle = true
    }

    mutating func change(_ body: (inout RecoveredLog) -> Void) { body(&log) }

    // MARK: Recovery

    /// Recovers the log in `directory`, or creates one if there is none.
    ///
    /// - `newest`: the newest format that the program reads, and that of a new log.
    /// - `refusesOlderCluster`: see `EngineConfiguration.asksPeersBeforeRaising`.
    ///
    /// Throws the directory's errors, `conflict` for another node's log, and `storage` for a log of
    /// a newer format. Such logs stay unchanged.
    static func recover(
        _ directory: inout some LogDirectory, node: NodeID, clusterID: String,
        limits: EngineConfiguration.LogLimits, seed: UInt64, newest: FormatVersion = .newest,
        refusesOlderCluster: Bool = false
    ) throws(KraftError) -> RecoveredLog {
        var dice = Dice(seed: seed)
        if try segmentNumbers(in: &directory).isEmpty {
            let store = max(1, dice.next())
            try directory.prepare(
                .make(
                    number: 1, nonce: dice.next(), sizeBytes: limits.segmentSizeBytes, node: node,
                    store: store, clusterID: clusterID, format: newest))
        }
        // The node may have stopped before a sync. Only what is durable may be trusted.
        try directory.sync()
        var recovery: LogRecovery = try read(
            &directory, node: node, clusterID: clusterID, limits: limits, newest: newest)
        if refusesOlderCluster, recovery.log.isOfOlderCluster { throw .olderFolder }
        try LogMigration.store(recovery.unconverted, in: &directory)
        let isEndLost = recovery.judgeEnd()
        recovery.log.isEndLost = isEndLost
        recovery.settle()
        try recovery.writeLastAgain(&directory)
        recovery.trimBlocks()
        if recovery.log.store == 0 { recovery.log.store = max(1, dice.next()) }
        // Leave a gap in the sequence, so that the loss is found again whenever the log is read.
        if isEndLost { recovery.log.nextSequence += 1 }
        if isEndLost || recovery.log.isTailTorn {
            try recovery.leaveTail(
                &directory, limits: limits, node: node, clusterID: clusterID, dice: &dice)
        }
        return recovery.log
    }

    private static func segmentNumbers(
        in directory: inout some LogDirectory
    ) throws(KraftError) -> [UInt64] {
        try directory.segmentNumbers().filter { segmentRange.contains($0) }
    }

    /// Reads the log in `directory`, and changes nothing there.
    static func read(
        _ directory: inout some LogDirectory, node: NodeID, clusterID: String,
        limits: EngineConfiguration.LogLimits, newest: FormatVersion
    ) throws(KraftError) -> LogRecovery {
        let numbers: [UInt64] = try segmentNumbers(in: &directory)
        let beginning = LogRecovery(firstSegment: numbers.first ?? 1)
        let recovery: LogRecovery = try read(
            beginning, numbers, &directory, (node, clusterID), limits, newest)
        guard let again = recovery.restarted else { return recovery }
        return try read(again, numbers, &directory, (node, clusterID), limits, newest)
    }

    private static func read(
        _ beginning: LogRecovery, _ numbers: [UInt64], _ directory: inout some LogDirectory,
        _ owner: (node: NodeID, clusterID: String), _ limits: EngineConfiguration.LogLimits,
        _ newest: FormatVersion
    ) throws(KraftError) -> LogRecovery {
        var recovery = beginning
        recovery.log.leftovers = numbers.filter { $0 < recovery.log.firstSegment }
        for number in numbers where number >= recovery.log.firstSegment {
            let next = recovery.log.firstSegment + UInt64(recovery.log.nonces.count)
            guard number < next + gapLimit else {
                recovery.lose(next, 0, "segments up to \(number) are missing")
                break
            }
            let (block, isConverted) = try LogMigration.load(
                number, from: &directory, newest: newest)
            try recovery.checkOwner(of: block.bytes, node: owner.node, clusterID: owner.clusterID)
            if isConverted { recovery.unconverted.append(number) }
            recovery.read(block.bytes, number) { _, _ in }
            if recovery.log.end.segment == number { recovery.lastWrite?.block = block }
            recovery.keep(block, number, budget: limits.cacheSizeBytes)
        }
        return recovery
    }

    /// A log records where it begins. If it was read from somewhere else, returns a recovery that
    /// reads it again from there.
    var restarted: LogRecovery? {
        if log.start < log.firstSegment {
            var again = LogRecovery(firstSegment: log.firstSegment)
            let reason =
                "the log begins with segment \(log.firstSegment), and should with \(log.start)"
            again.note(LogDamage(segment: log.start, offset: 0, reason: reason))
            return again
        }
        // Freed segments no longer count, whatever they hold.
        let first = log.firstSegment == 1 ? 1 : log.firstSequences.first { $0 > 0 } ?? 0
        guard log.start > log.firstSegment || first != log.startSequence else { return nil }
        return LogRecovery(firstSegment: log.start, sequence: log.startSequence)
    }

    private func checkOwner(
        of bytes: UnsafeRawBufferPointer, node: NodeID, clusterID: String
    ) throws(KraftError) {
        guard let header = SegmentHeader.decode(bytes) else { return }
        guard header.node == node else {
            throw KraftError(
                .conflict, "the data folder belongs to node \(header.node), not to node \(node)")
        }
        guard header.clusterID == clusterID else {
            throw KraftError(
                .conflict,
                "the data folder belongs to cluster '\(header.clusterID.visible)', not to '\(clusterID.visible)'"
            )
        }
    }

    /// Writes and syncs the log's last write again. The node may have stopped because the sync of
    /// that write failed. The kernel may then treat the bytes as written and keep returning them,
    /// so that another sync alone would succeed without making them durable. Rewriting changes
    /// nothing in a durable write, and completes the valid part of an incomplete one.
    private func writeLastAgain(_ directory: inout some LogDirectory) throws(KraftError) {
        guard let write = lastWrite, let block = write.block,
            write.start.segment == log.end.segment,
            let nonce = log.nonces.indices.contains(position(of: log.end.segment))
                ? log.nonces[position(of: log.end.segment)] : nil
        else { return }
        for batch in write.batches {
            SectorSums.seal(
                block.base + batch.offset, byteCount: batch.byteCount, nonce: nonce,
                offset: batch.offset)
        }
        try directory.rewrite(
            segment: log.end.segment, offset: write.start.offset,
            block.bytes(write.start.offset..<log.end.offset))
        try directory.sync()
    }

    private func position(of segment: UInt64) -> Int { Int(segment - log.firstSegment) }

    /// Caches a segment's bytes for `SharedLog`, and drops the oldest segments above `budget`.
    private mutating func keep(_ block: Block, _ number: UInt64, budget: Int) {
        log.blocks.append(
            .init(start: LogPosition(segment: number, offset: 0), block: block))
        var total = log.blocks.reduce(0) { $0 + $1.block.capacity }
        while total > budget, let first = log.blocks.first {
            total -= first.block.capacity
            log.blocks.removeFirst()
        }
    }

    /// Drops what the files hold after the log's end, because it isn't part of the log.
    private mutating func trimBlocks() {
        log.blocks.removeAll { $0.start.segment > log.end.segment }
        guard let last = log.blocks.last, last.start.segment == log.end.segment else { return }
        let block = Block(capacity: log.end.offset)
        block.load { target in
            let source = UnsafeRawBufferPointer(
                start: last.block.base, count: min(target.count, last.block.count))
            target.copyMemory(from: source)
            return source.count
        }
        log.blocks[log.blocks.count - 1].block = block
    }

    /// Checks what follows the last batch: nothing, the rest of one torn write, or damage. Returns
    /// whether something was lost there that no later batch would reveal.
    mutating func judgeEnd() -> Bool {
        if newestPrepared > log.firstSegment + UInt64(log.nonces.count) - 1 {
            note(
                LogDamage(
                    segment: log.firstSegment + UInt64(log.nonces.count), offset: 0,
                    reason: "segments up to \(newestPrepared) are missing"))
        }
        for rest in rests where rest.segment >= log.end.segment {
            switch rest.kind {
            case .nothing, .known: break
            case .torn: log.isTailTorn = true
            case .rotten(let reason):
                note(LogDamage(segment: rest.segment, offset: rest.offset, reason: reason))
            }
        }
        // A segment without a header can't be appended to.
        return log.nextSequence == 0
            || !log.damages.isEmpty && log.nonces[position(of: log.end.segment)] == 0
            || log.damages.contains {
                LogPosition(segment: $0.segment, offset: $0.offset) >= log.end
            }
    }

    /// Continues the log in an empty segment, after all segments that hold something. Otherwise the
    /// remains of a torn write could later be mistaken for part of the log.
    private mutating func leaveTail(
        _ directory: inout some LogDirectory, limits: EngineConfiguration.LogLimits, node: NodeID,
        clusterID: String, dice: inout Dice
    ) throws(KraftError) {
        var used = rests.last { $0.kind != .nothing }?.segment ?? log.end.segment
        for damage in log.damages { used = max(used, damage.segment) }
        let present = log.firstSegment + UInt64(log.nonces.count)
        let next = min(max(log.end.segment, used) + 1, present)
        if position(of: next) >= log.nonces.count {
            let nonce = dice.next()
            let format: FormatVersion = max(log.format, .oldest)
            // If something was lost, the evidence must stay.
            let isTailNeeded = !log.damages.isEmpty || log.isEndLost
            var segment = SegmentPreparation.make(
                number: next, nonce: nonce, sizeBytes: limits.segmentSizeBytes, node: node,
                store: log.store, clusterID: clusterID, format: format)
            if !isTailNeeded {
                let largest = log.groups.map { Int(clamping: $0.snapshot?.byteCount ?? 0) }.max()
                segment.spareBytes = limits.snapshotReserve(largest: largest ?? 0)
            }
            do throws(KraftError) {
                try directory.prepare(segment)
            } catch {
                // The disk may be too full for another segment.
                guard !isTailNeeded else { throw error }
                return try blankTail(&directory)
            }
            log.addSegment(nonce: nonce, sizeBytes: limits.segmentSizeBytes)
            log.format = format
        }
        log.end = LogPosition(segment: next, offset: LogFormat.blockSize)
    }

    /// Overwrites the torn write with zeros and continues the log there. If a crash interrupts
    /// this, what remains is still torn.
    private mutating func blankTail(_ directory: inout some LogDirectory) throws(KraftError) {
        guard let rest = rests.last(where: { $0.kind == .torn }) else {
            preconditionFailure("the torn tail wasn't found")
        }
        let zeros = [UInt8](
            repeating: 0, count: log.sizes[position(of: rest.segment)] - rest.offset)
        var failure: KraftError?
        zeros.withUnsafeBytes { zeros in
            do throws(KraftError) {
                try directory.rewrite(segment: rest.segment, offset: rest.offset, zeros)
                try directory.sync()
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        log.end = LogPosition(segment: rest.segment, offset: rest.offset)
    }

    // MARK: Segments

    /// Reads the batches that were added since the last call, from the segment in which the log
    /// ends or from the next one. For callers that follow a growing log. Returns whether there were
    /// any.
    mutating func readOn(
        _ number: UInt64, _ bytes: UnsafeRawBufferPointer, visit: Visitor
    ) throws(KraftError) -> Bool {
        guard let header = SegmentHeader.decode(bytes), header.number == number else {
            throw KraftError(.storage, "log segment \(number): its header is damaged")
        }
        let isSame = number == log.end.segment
        var offset = isSame ? log.end.offset : LogFormat.blockSize
        let start = offset
        while let size = readBatch(bytes, number, offset, nonce: header.nonce, visit: visit) {
            offset += size
            log.end = LogPosition(segment: number, offset: offset)
        }
        if let damage = log.damages.first {
            throw KraftError(
                .storage,
                "log segment \(damage.segment), offset \(damage.offset): \(damage.reason)")
        }
        return offset > start
    }

    /// Reads the whole next segment.
    mutating func read(
        _ bytes: UnsafeRawBufferPointer, _ number: UInt64, visit: Visitor
    ) {
        while log.firstSegment + UInt64(log.nonces.count) < number {
            let missing = log.firstSegment + UInt64(log.nonces.count)
            lose(missing, 0, "the segment is missing")
            log.addSegment(nonce: 0, sizeBytes: 0)
        }
        guard let header = SegmentHeader.decode(bytes), header.number == number,
            log.store == 0 || log.store == header.store
        else {
            lose(number, 0, "the segment's header is damaged, or another log's")
            rests.append(Rest(segment: number, offset: 0, kind: .known))
            log.addSegment(nonce: 0, sizeBytes: bytes.count)
            return
        }
        log.store = header.store
        log.format = max(log.format, header.format)
        log.addSegment(nonce: header.nonce, sizeBytes: bytes.count)
        var offset = LogFormat.blockSize
        while true {
            if let size = readBatch(bytes, number, offset, nonce: header.nonce, visit: visit) {
                offset += size
                log.end = LogPosition(segment: number, offset: offset)
            } else if let later = laterWrite(bytes, after: offset, nonce: header.nonce) {
                lose(
                    number, offset,
                    "batch \(log.nextSequence) is damaged, although a later write stands at "
                        + "offset \(later)")
                offset = later
            } else {
                break
            }
        }
        var kind = rest(bytes, from: offset, nonce: header.nonce)
        if UInt64(bytes.count) != header.sizeBytes {
            lose(
                number, min(offset, bytes.count),
                "the segment has \(bytes.count) bytes instead of \(header.sizeBytes)")
            kind = .known
        }
        rests.append(Rest(segment: number, offset: offset, kind: kind))
    }

    /// The next offset with a batch whose write began after everything expected at `start` had been
    /// synced.
    private func laterWrite(
        _ bytes: UnsafeRawBufferPointer, after start: Int, nonce: UInt64
    ) -> Int? {
        guard log.nextSequence > 0 else { return nil }
        var offset = start + LogFormat.blockSize
        while offset + LogFormat.batchHeaderSize <= bytes.count {
            if let batch = BatchHeader.decode(bytes, at: offset, nonce: nonce),
                batch.sequence >= log.nextSequence, batch.writeSequence > log.nextSequence
            {
                return offset
            }
            offset += LogFormat.blockSize
        }
        return nil
    }

    /// What a segment holds from `start` on, where there is neither a good batch nor a later write.
    /// There may be one broken write, but then every part of it that can be checked must be torn.
    private func rest(
        _ bytes: UnsafeRawBufferPointer, from start: Int, nonce: UInt64
    ) -> Rest.Kind {
        guard start < bytes.count, let base = bytes.baseAddress else { return .nothing }
        var offset = start
        var isTorn = false
        while offset + LogFormat.blockSize <= bytes.count {
            if let batch = BatchHeader.decode(bytes, at: offset, nonce: nonce) {
                let byteCount = Int(batch.byteCount)
                let verdict = SectorSums.judge(
                    bytes, at: offset, byteCount: byteCount, nonce: nonce)
                // The expected batch is intact, but couldn't be read in order. No torn write does
                // that.
                let isWhole = verdict == .sound && batch.sequence == log.nextSequence
                guard verdict != .rotten, !isWhole, batch.sequence >= log.nextSequence else {
                    return .rotten("the last write has rotted")
                }
                isTorn = true
                offset += SectorSums.paddedCount(for: byteCount)
                continue
            }
            if offset == start, !SectorSums.isZero(base + offset) {
                return .rotten("the last write has rotted")
            }
            offset += LogFormat.blockSize
        }
        if isTorn { return .torn }
        let rest = UnsafeRawBufferPointer(rebasing: bytes[start...])
        return SectorSums.areZero(rest) ? .nothing : .torn
    }

    /// Reads the batch at `offset` and returns its size. Nil if the log ends there or the batch
    /// can't be trusted.
    private mutating func readBatch(
        _ bytes: UnsafeRawBufferPointer, _ number: UInt64, _ offset: Int, nonce: UInt64,
        visit: Visitor
    ) -> Int? {
        guard let batch = BatchHeader.decode(bytes, at: offset, nonce: nonce),
            batch.sequence >= log.nextSequence,
            // A write that began after the gap proves the gap.
            batch.sequence == log.nextSequence || batch.writeSequence > log.nextSequence,
            // If the sequence is unknown, a batch after other bytes may be a remnant of a torn
            // write.
            log.nextSequence > 0 || offset == LogFormat.blockSize,
            batch.readRecords(in: bytes, at: offset, nonce: nonce, into: &records)
        else { return nil }
        if batch.sequence != log.nextSequence, log.nextSequence > 0, !isGapKnown {
            let rest = rests.last
            lose(
                rest?.segment ?? number, rest?.offset ?? offset,
                "batches \(log.nextSequence) to \(batch.sequence - 1) are missing")
        }
        isGapKnown = false
        let segment = self.position(of: number)
        if log.firstSequences.indices.contains(segment), log.firstSequences[segment] == 0 {
            log.firstSequences[segment] = batch.sequence
        }
        newestPrepared = max(newestPrepared, batch.prepared)
        var bootEpoch = batch.bootEpoch
        bootEpoch.firstBatch = batch.sequence
        log.lists.note(bootEpoch)
        for (header, payload, recordOffset) in records {
            replay(header, payload, at: LogPosition(segment: number, offset: recordOffset))
            visit(header, payload)
        }
        log.nextSequence = batch.sequence + 1
        if lastWrite?.sequence != batch.writeSequence || lastWrite?.start.segment != number {
            // The array is used again, since most batches begin a write.
            var batches: [(offset: Int, byteCount: Int)] = lastWrite.take()?.batches ?? []
            batches.removeAll(keepingCapacity: true)
            lastWrite = LastWrite(
                sequence: batch.writeSequence, start: LogPosition(segment: number, offset: offset),
                batches: batches)
        }
        lastWrite?.batches.append((offset, Int(batch.byteCount)))
        return SectorSums.paddedCount(for: Int(batch.byteCount))
    }

    // MARK: Damage

    /// Records that what was expected here is lost. The next batch may have any sequence.
    private mutating func lose(_ segment: UInt64, _ offset: Int, _ reason: String) {
        note(LogDamage(segment: segment, offset: offset, reason: reason))
        isGapKnown = true
    }

    /// Marks all groups as damaged, because each may have had records in a lost batch.
    mutating func note(_ damage: LogDamage) {
        log.damages.append(damage)
        for index in groups.indices { groups[index]?.isDamaged = true }
    }
}
