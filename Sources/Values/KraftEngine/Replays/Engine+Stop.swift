import RaftCore

/// The progress of a planned stop.
struct PlannedStop {
    enum Stage {
        /// Leaderships move, and the last requests end.
        case settling
        case capturing
        /// The results that no snapshot holds are getting baselines.
        case noting
        case flushing
    }

    // Each limit counts from the beginning of the stop.
    static let settleTime = Nanoseconds.seconds(1)
    static let captureTime = Nanoseconds.seconds(4)
    static let timeLimit = Nanoseconds.seconds(5)
    static let pollInterval = Nanoseconds.milliseconds(5)
    /// How many snapshots are written at once, besides the usual ones.
    static let captureLimit: Int = 6
    static let groupsPerTurn: Int = 64
    /// A larger state may be encoded in one call that outlasts the stop.
    static let wholeStateLimitBytes: UInt64 = 32 << 20

    let begun: Instant
    var stage: Stage = .settling
    /// The groups that may need a snapshot, each with the end of its log when the stop began.
    var waiting: ArraySlice<(slot: GroupSlot, end: LogIndex)>
    var capturing: [GroupSlot] = []
    /// The log batch that must be durable before the process ends.
    private(set) var lastBatch: UInt64 = 0

    mutating func wait(for batch: UInt64) {
        if stage != .flushing { lastBatch = max(lastBatch, batch) }
    }
}

/// Leaves as little to replay as time allows, because the next program may apply commands otherwise.
///
/// A stop writes baselines of programs' state machines at once, takes snapshots of them with the
/// smallest first, and then writes baselines of what has changed meanwhile. The snapshots keep the usual tail of the
/// log, so followers that lag are served as before.
extension Engine {
    /// Whether the process should wait before it ends. False at most five seconds after `handOver`.
    package var isSavingStates: Bool { plannedStop != nil && !isFenced }

    /// Keeps a planned stop from taking a snapshot of the group. Its feed has readers, and only a
    /// replay brings back the changes that they haven't seen.
    package mutating func keepLogAtStop(of slot: GroupSlot) {
        if replays.isFingerprinted(slot) { replays[slot].keepsLogAtStop = true }
    }

    mutating func beginStop(now: Instant) {
        var own = slots.filter { replays.isFingerprinted($0) }.map { groups[$0].stopCandidate($0) }
        guard !own.isEmpty else { return }
        // This program doesn't fit the data, and the earlier one may be unable to read its snapshots.
        if own.contains(where: \.isRefused) { own = [] }
        own.removeAll { !replays[$0.slot].isCapturedAtStop(sizeBytes: $0.sizeBytes) }
        own.sort { ($0.sizeBytes, $0.slot.rawValue) < ($1.sizeBytes, $1.slot.rawValue) }
        plannedStop = PlannedStop(begun: now, waiting: own.map { ($0.slot, $0.end) }[...])
        replays.hurry()
        wakeAfterApply(at: now)
    }

    mutating func advanceStop() {
        guard var stop = plannedStop.take(), turnTime < stop.begun + PlannedStop.timeLimit,
            !disk.isStalled, !disk.isFull
        else { return }
        let mayWait: Bool = turnTime < stop.begun + PlannedStop.settleTime
        if stop.stage == .settling, !mayWait || !hasRequests && !isHandingOver {
            stop.stage = .capturing
        }
        var pause: Nanoseconds = PlannedStop.pollInterval
        if stop.stage == .capturing {
            let countBefore: Int = stop.waiting.count
            captureNext(&stop, mayWait: mayWait)
            if stop.waiting.count < countBefore { pause = .zero }
            if stop.waiting.isEmpty && stop.capturing.isEmpty
                || turnTime >= stop.begun + PlannedStop.captureTime
            {
                stop.stage = .noting
                replays.hurry()
            }
        }
        if stop.stage == .noting, !replays.isBusy { stop.stage = .flushing }
        if stop.stage == .flushing, stop.lastBatch <= log.completed { return }
        plannedStop = stop
        wakeAfterApply(at: turnTime + pause)
    }

    private mutating func captureNext(_ stop: inout PlannedStop, mayWait: Bool) {
        stop.capturing.removeAll { !groups.isLive($0) || groups[$0].capture == nil }
        for _ in 0..<min(stop.waiting.count, PlannedStop.groupsPerTurn) {
            guard stop.capturing.count < PlannedStop.captureLimit,
                let (slot, end) = stop.waiting.popFirst()
            else { return }
            guard replays.isFingerprinted(slot) else { continue }
            let hasLeader: Bool = links.peers.isReady(leader(of: slot).node)
            switch groups[slot].stopStep(
                lastChange: replays[slot].lastChange, awaiting: mayWait ? end : .zero,
                hasLeader: hasLeader)
            {
            case .skip: break
            case .wait: stop.waiting.append((slot, end))
            case .capture where mayCapture(slot):
                capture(slot)
                stop.capturing.append(slot)
            case .capture: if mayWait { stop.waiting.append((slot, end)) }
            }
        }
    }
}

extension ReplayTable.Replica {
    fileprivate func isCapturedAtStop(sizeBytes: UInt64) -> Bool {
        guard !keepsLogAtStop else { return false }
        return fingerprinting == .cheap || cost == .small
            || sizeBytes <= PlannedStop.wholeStateLimitBytes
    }
}

extension Group {
    fileprivate enum StopStep { case skip, wait, capture }

    fileprivate func stopCandidate(_ slot: GroupSlot)
        -> (slot: GroupSlot, end: LogIndex, sizeBytes: UInt64, isRefused: Bool)
    {
        (slot, raft.log.lastIndex, storedSizeBytes, isRefused)
    }

    /// - Parameter end: The replica should apply up to here first, if it can.
    /// - Parameter hasLeader: Whether another node can still tell it of commits.
    fileprivate func stopStep(lastChange: LogIndex, awaiting end: LogIndex, hasLeader: Bool)
        -> StopStep
    {
        guard isRunning, !isWitness, !isDamaged, !isStateMissing else { return .skip }
        if appliedIndex < min(end, hasLeader ? raft.log.lastIndex : raft.commitIndex) {
            return .wait
        }
        guard lastChange > raft.snapshot.index else { return .skip }
        return isApplying || isUnchecked || capture != nil ? .wait : .capture
    }
}
