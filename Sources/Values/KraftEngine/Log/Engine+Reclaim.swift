import RaftCore

/// Garbage collection for the write-ahead log that all groups share. It frees the oldest segment
/// file (the *victim*) when the log exceeds its budget, or earlier if that is cheap and some state
/// machine keeps its state on disk or in records. `Reclaim` holds the progress and the limits.
///
/// First, everything that is still needed from the victim is appended again: a checkpoint of each
/// group, the group's entries if there are few, and the records about the node itself. A group with
/// many entries in the victim takes a snapshot instead, so that it no longer needs them. Then a
/// record says where the log begins. The victim is needed until that record is durable.
///
/// Each turn of the engine does a bounded amount of this work. A group whose log doesn't reach back
/// to the victim costs one comparison.
extension Engine {
    mutating func reclaimSpace() {
        reclaim.beginTurn()
        // Rewrites wait while the disk can't keep up.
        guard log.waitingBytes < configuration.limits.logQueueBytes / 2 else { return }
        var bytesLeft = reclaim.turnBytes
        let before = log.appendedBytes
        var hasNextStep = true
        while hasNextStep { hasNextStep = reclaimStep(&bytesLeft) }
        reclaim.wrote(log.appendedBytes - before)
    }

    /// How many segments the log may use. On a full disk the budget is below the current size,
    /// because the next segment can only reuse the file of a freed one.
    var reclaimBudget: Int {
        var budget = disk.shortensLog ? 2 : reclaim.budgetSegments
        // Tombstones are rewritten with the log. If they counted, they alone could exceed the budget.
        let segmentSizeBytes: Int = configuration.log.segmentSizeBytes
        if tombstones.sizeBytes >= segmentSizeBytes {
            budget += 2 * (tombstones.sizeBytes / segmentSizeBytes)
        }
        guard disk.isFull, disk.isTight, !log.isSegmentAhead else { return budget }
        return min(budget, max(1, log.usedSegments - 1))
    }

    /// A disk with little space is tight before a segment has failed. An urgent rewrite would fill the
    /// last segment, and leave no room for the record that frees the oldest.
    private var logLoad: Reclaim.LogLoad {
        .init(
            usedSegments: log.usedSegments, appendedBytes: log.appendedBytes,
            roomBytes: log.roomBytes, isTight: disk.isTight || disk.shortensLog)
    }

    /// Takes the next step; false if this turn should take no more.
    private mutating func reclaimStep(_ bytesLeft: inout Int) -> Bool {
        switch reclaim.stage {
        case .idle:
            guard log.usedSegments > reclaimBudget || hasUnseenSegments && canFreeOldestEarly(),
                log.isAtRest(log.firstSegment)
            else { return false }
            reclaim.begin(log.firstSegment, logLoad)
            return true
        case .looking(let start): return scanGroups(from: start)
        case .moving(let start):
            guard !reclaim.mustStopMoving(logLoad) else {
                reclaim.stopMoving(logLoad)
                return true
            }
            return moveRuns(then: start, &bytesLeft)
        case .waiting:
            guard reclaim.isLookDue(logLoad) else { return false }
            reclaim.restart(logLoad)
            return true
        case .listing(let number, let segment): return rewriteTombstones(from: number, segment)
        case .ending(let batch):
            guard log.completed >= batch, log.isAtRest(reclaim.victim) else { return false }
            log.release(before: reclaim.victim + 1)
            rare.segmentsReleased += 1
            reclaim.released()
            return true
        }
    }

    /// Whether the segments have changed since the last `canFreeOldestEarly`, which visits all
    /// groups and should run only once for each set of segments.
    var hasUnseenSegments: Bool {
        log.usedSegments > 2 && reclaim.checkedSegments != (log.firstSegment, log.usedSegments)
    }

    /// Whether to free the oldest segment before the budget is reached. A restart reads the whole
    /// log, which is much of its work if state machines keep their state on disk or in records.
    /// Freeing must be cheap: no group may have to drop entries or take a snapshot for it.
    @inline(never)
    private mutating func canFreeOldestEarly() -> Bool {
        let victim = log.firstSegment
        // A tight disk limits what may be rewritten.
        guard log.isAtRest(victim), !disk.isTight || log.isSegmentAhead else { return false }
        reclaim.checkedSegments = (victim, log.usedSegments)
        guard hasStubs || checks.hasAuditedTypes else { return false }
        var bytesLeft = configuration.log.segmentSizeBytes / 32
        for slot in groups.slots where groups.isLive(slot) && groups[slot].oldestSegment <= victim {
            groups[slot].index.drop(upTo: groups[slot].raft.log.base.index)
            let held = groups[slot].index.byteCount(in: victim)
            bytesLeft -= held + Reclaim.checkpointBytes
            guard held <= reclaim.groupLimit, bytesLeft >= 0 else { return false }
        }
        return true
    }

    // MARK: Looking

    /// Checks the next groups from slot `start` on. False if this turn should do no more.
    private mutating func scanGroups(from start: Int) -> Bool {
        let end = min(groups.slots.count, start + Reclaim.groupsPerTurn)
        for slot in groups.slots[start..<max(start, end)] {
            guard groups.isLive(slot), groups[slot].oldestSegment <= reclaim.victim else {
                continue
            }
            scanGroup(at: slot)
            if reclaim.isFull {
                reclaim.move(then: slot.rawValue + 1)
                return true
            }
        }
        if reclaim.hasRuns {
            reclaim.move(then: end)
            return true
        }
        guard end >= groups.slots.count else {
            reclaim.pause(at: end)
            return false
        }
        return finishLooking()
    }

    /// Rewrites a group's metadata if it is in the victim. Queues the group's entries in the victim
    /// for rewriting, or requests a snapshot if there are too many.
    private mutating func scanGroup(at slot: GroupSlot) {
        let victim = reclaim.victim
        if min(groups[slot].metadataAt, groups[slot].hardStateAt).segment <= victim {
            rare.checkpointsRewritten += 1
            writeCheckpoint(of: slot, isReset: false)
        }
        // After a truncation, everything that is left of a run may have been compacted away.
        groups[slot].index.drop(upTo: groups[slot].raft.log.base.index)
        // A tail that is kept for slow followers must go if it is too large to be rewritten.
        if reclaim.isTailTooLarge(groups[slot].index.byteCount(in: victim)) { dropTail(of: slot) }
        let held = groups[slot].index.byteCount(in: victim)
        guard held > 0 else { return }
        if reclaim.wantsSnapshot(held), !groups[slot].isSnapshotWanted {
            groups[slot].requestSnapshotToFreeLog()
            touch(slot)
            reclaim.requestTurn()
        }
        guard reclaim.admit(held) else { return }
        for index in 0..<groups[slot].index.runCount {
            let run = groups[slot].index.run(at: index)
            guard run.segment == victim else { continue }
            reclaim.add(
                .init(
                    position: run.position, slot: slot, serial: groups[slot].serial,
                    first: run.first))
        }
    }

    /// Drops entries that a snapshot covers. They were kept for followers that are slightly behind,
    /// which must now fetch the snapshot instead.
    private mutating func dropTail(of slot: GroupSlot) {
        let raft = groups[slot].raft
        let snapshot = raft.snapshot
        guard snapshot.index > raft.log.base.index, snapshot.index <= raft.commitIndex,
            groups[slot].isWitness
                || groups[slot].snapshot?.name.position == snapshot
                    && groups[slot].appliedIndex >= snapshot.index
        else { return }
        groups[slot].raft.compact(upTo: snapshot.index, snapshot: snapshot)
        groups[slot].index.drop(upTo: snapshot.index)
        writeCheckpoint(of: slot, isReset: false)
    }

    /// All groups have been checked, and everything that had to be rewritten has been. False if this
    /// turn should do no more.
    private mutating func finishLooking() -> Bool {
        guard reclaim.finishLooking() else { return true }
        // Safety depends on this check: no group may need the segment any more.
        let isNeeded = groups.slots.contains {
            groups.isLive($0) && groups[$0].oldestSegment <= reclaim.victim
        }
        if isNeeded {
            reclaim.restart(logLoad)
        } else if reclaim.holdsLists {
            return rewriteTombstones(from: 0, write(nodeLists).segment)
        } else {
            reclaim.end(after: log.appendStart(reclaim.victim + 1))
        }
        return true
    }

    /// Rewrites the next tombstones. False if there are more, for the next turn.
    ///
    /// - Parameter segment: Where the node's other lists were written.
    private mutating func rewriteTombstones(from number: Int, _ segment: UInt64) -> Bool {
        let (some, next) = tombstones.logged(from: number, limit: Reclaim.tombstonesPerTurn)
        var lists = NodeLists()
        lists.tombstones = some
        if !some.isEmpty { _ = write(lists) }
        if let next {
            reclaim.pauseListing(at: next, segment: segment)
            return false
        }
        reclaim.listsMoved(to: segment)
        return finishLooking()
    }

    // MARK: Moving

    /// Rewrites the queued runs (records of consecutive entries). False if this turn must stop.
    private mutating func moveRuns(then start: Int, _ bytesLeft: inout Int) -> Bool {
        while let run = reclaim.nextRun {
            guard bytesLeft > 0 else {
                reclaim.requestTurn()
                return false
            }
            guard let written = move(run) else { return false }
            bytesLeft -= written
            reclaim.runMoved()
        }
        reclaim.resumeLooking(from: start)
        return true
    }

    /// Rewrites a run. Returns how many bytes that took, or nil while the run is being read back.
    private mutating func move(_ moved: Reclaim.Run) -> Int? {
        let slot = moved.slot
        guard groups.holds(slot, moved.serial),
            let index = groups[slot].index.position(of: moved.first)
        else { return 0 }
        let run = groups[slot].index.run(at: index)
        guard run.position == moved.position, run.last > groups[slot].raft.log.base.index else {
            return 0
        }
        guard let payload = log.payload(at: run.position, count: Int(run.payloadCount)) else {
            requestEntries(slot, at: run.first)
            return nil
        }
        // Don't rewrite what was compacted away.
        let first = max(run.first, groups[slot].raft.log.firstIndex)
        let start = EntryRun.size(payload, count: first - run.first)
        let rest = UnsafeRawBufferPointer(rebasing: payload[start...])
        let count = run.last - first + 1
        let size = EntryRun.size(rest, count: count)
        guard let term = groups[slot].raft.log.term(at: run.last) else {
            preconditionFailure("the log doesn't hold the entries")
        }
        // The bytes may be in log memory that will be trimmed soon, but they are copied at once.
        let header = RecordHeader(
            kind: .rewritten, payloadCount: size, group: groups[slot].id, index: first, term: term,
            count: count)
        let position = log.append(header) { target in
            if let source = rest.baseAddress { target.copyMemory(from: source, byteCount: size) }
        }.position
        groups[slot].index.replace(
            first: first, count: count, position: position, payloadCount: size)
        rare.entriesRewritten += UInt64(count)
        return LogFormat.recordSize(payload: size)
    }
}
