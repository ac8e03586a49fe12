import KraftRouting
import RaftCore

/// Connects the groups to `SharedLog`, the one write-ahead log that all groups of a node share.
///
/// The `write…` methods append records in memory, and each record belongs to a numbered batch. At
/// the end of a turn (one round of events), `writeLog` asks the driver to write and sync the
/// batches. The driver's answer arrives in `logWritten`, which releases the messages and requests
/// that waited in the `DurabilityQueue`. Entries that have left the cache are read back on demand.
extension Engine {
    mutating func writeHardState(of slot: GroupSlot) {
        let (position, batch) = log.append(groups[slot].hardStateHeader()) { _ in }
        groups[slot].hardStateRecorded(at: position, in: batch)
    }

    /// Writes a `Checkpoint`: everything that the log says about a group, including term and vote,
    /// except the entries that haven't been compacted. Returns the record's batch.
    ///
    /// - `isReset`: voids all earlier entries of the group. Its `index` must be empty then.
    @discardableResult
    mutating func writeCheckpoint(of slot: GroupSlot, isReset: Bool) -> UInt64 {
        precondition(
            !isReset || groups[slot].index.isEmpty, "the log is reset, but the index isn't empty")
        var checkpoint = groups[slot].checkpoint(isReset: isReset, baseline: replays[slot].baseline)
        checkpoint.expiryMark = replays[slot].expiryMark
        var writer = ByteWriter()
        checkpoint.encode(into: &writer)
        let committedCount: Int =
            groups[slot].commitToRecord.map { $0 - checkpoint.base.index } ?? 0
        let header = RecordHeader(
            kind: .checkpoint, payloadCount: writer.count, group: groups[slot].id,
            index: checkpoint.base.index, term: checkpoint.base.term,
            count: Int(UInt32(clamping: committedCount)))
        let (position, batch) = write(header, writer)
        groups[slot].metadataRecorded(at: position, in: batch)
        reclaim.groupReleased()
        plannedStop?.wait(for: batch)
        return batch
    }

    /// Writes lists about the node itself. Returns the position of the first part.
    mutating func write(_ lists: NodeLists) -> LogPosition {
        var first: LogPosition?
        for part in lists.parts() {
            var writer = ByteWriter()
            part.encode(into: &writer)
            let header = RecordHeader(
                kind: .nodeLists, payloadCount: writer.count, group: GroupID(0), index: .zero,
                term: .zero, count: 0)
            let position = write(header, writer).position
            first = first ?? position
        }
        guard let first else { preconditionFailure("no node lists to write") }
        return first
    }

    mutating func write(
        _ header: RecordHeader, _ payload: ByteWriter
    ) -> (position: LogPosition, batch: UInt64) {
        log.append(header) { target in
            payload.bytes.withUnsafeBytes { bytes in
                if let source = bytes.baseAddress {
                    target.copyMemory(from: source, byteCount: bytes.count)
                }
            }
        }
    }

    /// Writes a record of the node itself; `about` names the node that the record describes.
    mutating func writeRecord(
        _ kind: RecordKind, _ content: some BinaryCodable, about node: NodeID = .none
    ) -> UInt64 {
        var writer = ByteWriter()
        content.encode(into: &writer)
        let header = RecordHeader(
            kind: kind, payloadCount: writer.count, group: GroupID(0), index: .zero,
            term: .zero, count: Int(node.rawValue))
        return write(header, writer).batch
    }

    /// Writes entries that the group's Raft core has accepted: a leader's no-op or membership
    /// entry, or the entries of an append message.
    mutating func writeEntries(
        _ append: RaftEffects.AppendedEntries, of slot: GroupSlot,
        from entries: UnsafeRawBufferPointer
    ) {
        if append.isTruncation { rare.truncations += 1 }
        switch append.source {
        case .noOp:
            writeRun(
                slot, first: append.first, term: append.term, count: 1,
                payloadCount: LogFormat.entryHeaderSize, isTruncation: append.isTruncation
            ) { target in
                target.storeBytes(of: 0, as: UInt32.self)
                target.storeBytes(of: EntryKind.noOp.rawValue, toByteOffset: 4, as: UInt8.self)
            }
        case .membership:
            let payload = groups[slot].raft.membership.encoded
            writeRun(
                slot, first: append.first, term: append.term, count: 1,
                payloadCount: LogFormat.entryHeaderSize + payload.count,
                isTruncation: append.isTruncation
            ) { target in
                target.storeBytes(of: UInt32(payload.count).littleEndian, as: UInt32.self)
                target.storeBytes(
                    of: EntryKind.membership.rawValue, toByteOffset: 4, as: UInt8.self)
                payload.withUnsafeBytes {
                    (target + LogFormat.entryHeaderSize).copyMemory(
                        from: $0.baseAddress!, byteCount: $0.count)
                }
            }
        case .message(let skipped):
            let start = EntryRun.size(entries, count: skipped)
            let tail = UnsafeRawBufferPointer(rebasing: entries[start...])
            writeRun(
                slot, first: append.first, term: append.term, count: append.count,
                payloadCount: tail.count, isTruncation: append.isTruncation
            ) { target in
                if let source = tail.baseAddress {
                    target.copyMemory(from: source, byteCount: tail.count)
                }
            }
        }
    }

    /// Writes a run: consecutive entries of one term, in one record. `fill` provides the bytes.
    /// This is their only copy, which is written to disk, sent to followers and applied.
    mutating func writeRun(
        _ slot: GroupSlot, first: LogIndex, term: Term, count: Int, payloadCount: Int,
        isTruncation: Bool, _ fill: (UnsafeMutableRawPointer) -> Void
    ) {
        let header = RecordHeader(
            kind: .entries, payloadCount: payloadCount, group: groups[slot].id, index: first,
            term: term, count: count)
        let (position, batch) = log.append(header, fill)
        groups[slot].index.append(
            first: first, count: count, position: position, payloadCount: payloadCount)
        let serial = groups[slot].serial
        if isTruncation {
            durability.forgetEntries(of: slot, serial, from: first)
            orphanProposals(of: slot, from: first)
        }
        durability.wait(
            .init(batch: batch, slot: slot, serial: serial, last: first + (count - 1)))
        groups[slot].countAppended(byteCount: payloadCount)
        counters.entriesAppended += UInt64(count)
    }

    /// A write and its sync succeeded: releases what waited for its batches.
    mutating func logWritten(_ id: LogWrite.ID, now: Instant) {
        guard !isFenced, log.written(id) else { return }
        writeEnded(now: now)
        durability.beginRelease()
        while let message = durability.nextMessage(upTo: log.completed) {
            release(message, now: now)
        }
        while let mark = durability.nextMark(upTo: log.completed) {
            guard groups.holds(mark.slot, mark.serial) else { continue }
            groups[mark.slot].raft.persisted(
                upTo: mark.last, now: now, effects: &raftEffects)
            absorb(mark.slot, now: now)
            if groups[mark.slot].machine == .onDisk { queueApply(mark.slot) }
        }
        while let token = durability.nextToken(upTo: log.completed) {
            complete(.local(token), .done(index: .zero, replyStart: 0, replyCount: 0))
        }
        while let handshake = durability.nextJoin(upTo: log.completed) { answerJoin(handshake) }
        answerDeclined(now: now)
        checkpointsWritten(now: now)
        // Peers may learn of this start of the node only once its boot record is durable.
        if bootBatch > 0, isIntroduced {
            bootBatch = 0
            updateNodeDeadline()
        }
    }

    /// Ends a turn of the log: frees and prepares segments, and starts the next write if none is in
    /// progress.
    mutating func writeLog(now: Instant) {
        let removals: [UInt64] = log.takeRemovals()
        if !removals.isEmpty { effects.segmentRemovals += removals }
        // Reusing a freed segment takes no space, so it needn't wait after a failed preparation.
        if disk.mayPrepare(now) || log.canRecycle,
            var preparation = log.takePreparation(
                isGrowing: disk.isFull && disk.isTight && disk.mayPrepare(now),
                mayMark: now >= formats.nextMarking)
        {
            if disk.isTight { preparation.isUrgent = true }
            preparation.spareBytes = snapshotReserve
            effects.segmentPreparations.append(preparation)
        }
        if let write = disk.mayWrite(now) ? log.takeWrite() : nil {
            counters.logWrites += 1
            counters.logBytesWritten += UInt64(write.byteCount)
            effects.logWrites.append(write)
        }
        // The time spent preparing a segment for a write also counts.
        if log.waitingBytes > 0, !log.isWriteToRepeat, log.isWriteUnderWay || !disk.isFull,
            disk.writeWaits(now: now)
        {
            updateNodeDeadline()
        }
        log.trim()
    }

    /// The log can't continue until its next segment has been prepared.
    package var isWaitingForSegment: Bool { log.isWaitingForSegment }

    // MARK: Reading back

    /// Requests a group's entry at `index` from the disk. The group is looked at again once it has
    /// been read.
    mutating func requestEntries(_ slot: GroupSlot, at index: LogIndex) {
        guard let position = groups[slot].index.position(of: index) else { return }
        let run = groups[slot].index.run(at: position)
        if log.isDamaged(at: run.position, count: Int(run.payloadCount)) {
            fence(
                "entry \(index) of group \(groups[slot].name) at segment "
                    + "\(run.position.segment), offset \(run.position.offset), is damaged",
                now: .zero)
            return
        }
        readers.add(slot)
        if let read = log.requestRead(at: run.position, count: Int(run.payloadCount)) {
            rare.readBacks += 1
            effects.logReads.append(read)
        }
    }

    /// Caches the bytes that the driver has read, and wakes the groups that waited for a read.
    mutating func logRead(
        _ id: LogRead.ID, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        guard !isFenced else { return }
        guard log.wasRead(id, bytes) else {
            return fence("the log ends before what was written there", now: now)
        }
        while let slot = readers.next() {
            queueApply(slot)
            touch(slot)
        }
    }
}
