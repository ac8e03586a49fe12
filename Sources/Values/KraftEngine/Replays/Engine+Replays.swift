import KraftRouting
import RaftCore

/// Keeps a changed program from rewriting history. See docs/decisions/0068-checked-replays.md.
///
/// Soon after a state machine has applied commands, the log gets a `ReplayBaseline` with the machine's
/// fingerprint. After a restart, the replica applies its log up to that baseline, and is *unchecked*
/// meanwhile: it votes and stores entries, but neither leads, serves nor saves its state. If its
/// fingerprint then differs, it halts, and everything on disk stays as the earlier program left it.
extension Engine {
    /// The work on fingerprints in one turn. One of constant cost counts 1, any other 64.
    private static let fingerprintWorkLimit: Int = 512

    /// Writes baselines of the results of a group's state machine, and checks its replay. Call this right after
    /// `openGroup`. From then on, the driver gets `MachineJob.fingerprint` and `MachineJob.digest`.
    ///
    /// - Parameter expiryMark: See `MachineTraits.expiryMark`.
    package mutating func checkReplays(
        of slot: GroupSlot, by fingerprinting: Fingerprinting, expiryMark: Int64?
    ) {
        guard fingerprinting != .none else { return }
        replays[slot].fingerprinting = fingerprinting
        replays[slot].firstBaseline = replays[slot].baseline
        replays[slot].hasAskedForComparison = !isRecovered(slot)
        if let baseline = replays[slot].baseline, !groups[slot].beginCheck(of: baseline) {
            replays.forgetBaseline(of: slot)
        }
        setOwnExpiryMark(expiryMark, of: slot)
    }

    /// Whether the replica was in the log when the node started.
    func isRecovered(_ slot: GroupSlot) -> Bool { groups[slot].serial < firstUnrecoveredSerial }

    /// Whether the machine's state must not be shown, because its replay hasn't passed its check.
    package func isUnchecked(_ slot: GroupSlot) -> Bool { groups[slot].isUnchecked }

    /// Whether the replica leads, and this program has run all of the group's data.
    package func leadsWithWholeState(_ slot: GroupSlot) -> Bool { groups[slot].leadsWithWholeState }

    func differingIndex(of slot: GroupSlot) -> LogIndex? { groups[slot].differingIndex }

    /// Drops a replica's baseline and its check, because the replica gets another state.
    mutating func forgetReplay(of slot: GroupSlot) {
        replays.forgetBaseline(of: slot)
        groups[slot].endCheck()
    }

    // MARK: Asking

    /// A fingerprinted machine has applied a piece of work.
    @inline(never)
    mutating func machineApplied(
        _ batch: CommittedBatch, _ slot: GroupSlot, upTo index: LogIndex, now: Instant
    ) {
        if !replays.hasLed(slot), let last = batch.entries.last,
            last.index >= groups[slot].raft.firstOwnIndex()
        {
            replays[slot].hasLed = true
        }
        machineChanged(slot, at: index, now: now)
        guard comparesEachWrite(slot) else { return }
        digestIfMarked(slot, at: index)
        requestComparison(of: slot, now: now)
    }

    private mutating func machineChanged(_ slot: GroupSlot, at index: LogIndex, now: Instant) {
        // These may be old entries, which the other replicas have applied with an earlier program.
        if !replays.machineChanged(slot, at: index, now: now), !isUnchecked(slot) {
            replays[slot].hasAskedForComparison = true
            requestComparison(of: slot, now: now)
        }
        wakeAfterApply(at: replays.deadline)
    }

    /// An unchecked replica has applied entries, and may have reached its baseline.
    @inline(never)
    mutating func replayAdvanced(_ slot: GroupSlot) {
        replays.addNow(slot)
        wakeAfterApply(at: .zero)
    }

    /// Makes `workAfterApply` run in the first turn that ends at or after `time`.
    mutating func wakeAfterApply(at time: Instant) {
        afterApplyDeadline = min(afterApplyDeadline, max(time, turnTime))
    }

    /// Does the work that needs the machines' states as they are at the end of this turn.
    @inline(never)
    mutating func workAfterApply() {
        afterApplyDeadline = .never
        advanceStop()
        startPendingTransfers()
        requestFingerprints()
        advanceComparisons()
    }

    private mutating func requestFingerprints() {
        var workLeft: Int = Engine.fingerprintWorkLimit
        while workLeft > 0,
            let slot = replays.next(now: turnTime)
        {
            guard replays.isFingerprinted(slot), let request = fingerprintRequest(slot) else {
                continue
            }
            workLeft -= request.cost == .constant ? 1 : 64
            replays.inFlight += 1
            effects.machineJobs.append(.fingerprint(request))
        }
        wakeAfterApply(at: replays.deadline)
    }

    /// Nil if the replica needs no fingerprint, or is scheduled again.
    private mutating func fingerprintRequest(_ slot: GroupSlot) -> FingerprintRequest? {
        recordExpiryMark(of: slot)
        let replica: ReplayTable.Replica = replays[slot]
        let cost: FingerprintCost =
            replica.fingerprinting == .cheap
            ? .constant : replica.cost ?? FingerprintCost(sizeBytes: groups[slot].storedSizeBytes)
        func request(at index: LogIndex, earlier: ReplayFingerprint?) -> FingerprintRequest {
            .init(slot: slot, index: index, earlier: earlier, cost: cost, history: replica.history)
        }
        switch groups[slot].fingerprintUse {
        case .nothing: break
        case .afterWork: replays[slot].isOverdue = true
        case .later: replays.addLater(slot, now: turnTime)
        case .check(let index):
            guard !replica.isBeingChecked else { break }
            replays[slot].isBeingChecked = true
            return request(at: index, earlier: replica.baseline?.fingerprint)
        case .baseline(let index):
            if let leaders = replays[slot].outvotedBy.take() {
                replays.addLater(slot, now: turnTime)
                return request(at: index, earlier: leaders)
            }
            guard replica.lastChange > replica.baseline?.index ?? .zero else { break }
            if !disk.isFull, hasLogRoom, !keepsForChild(slot),
                !mustKeepBaseline(of: slot),
                replays.budget.admit(cost, isUrgent: isTransferringLeaderships, now: turnTime)
            {
                return request(at: index, earlier: nil)
            }
            replays.addLater(slot, now: turnTime)
        }
        return nil
    }

    // MARK: Answers

    /// Answers a `MachineJob.fingerprint`.
    ///
    /// - Parameter fingerprint: Nil if the machine has none, or none that is comparable.
    /// - Parameter took: How long the calculation took, unless its cost is constant.
    package mutating func answer(
        _ request: FingerprintRequest, _ fingerprint: ReplayFingerprint?, took: Nanoseconds,
        now: Instant
    ) {
        let slot: GroupSlot = request.slot
        replays.inFlight -= 1
        if request.earlier == nil { replays.budget.ended(request.cost, took: took, now: now) }
        guard !isFenced, replays[slot].history == request.history else { return }
        if request.cost != .constant { replays[slot].cost = FingerprintCost(took: took) }
        if let earlier = request.earlier {
            // The machine may have failed meanwhile, and its baseline must last then.
            let use: Group.FingerprintUse = groups[slot].fingerprintUse
            if !earlier.isOfSameEntry, use != .nothing, isProof(earlier, answer: fingerprint) {
                return haltOutvoted(slot, now: now)
            }
            guard case .check = use else { return }
            guard let fingerprint else {
                reportUnproven(slot, isReplay: true)
                return continueUnchecked(slot, now: now)
            }
            guard fingerprint.hash == earlier.hash else {
                return haltDifferentReplay(slot, at: request.index, now: now)
            }
            continueAfterCheck(slot)
        } else if let fingerprint, request.index > replays[slot].baseline?.index ?? .zero,
            !mustKeepBaseline(of: slot)
        {
            write(ReplayBaseline(index: request.index, fingerprint: fingerprint), of: slot)
        }
    }

    /// Says that a replay or a comparison has found other bytes, and no proof of other values.
    mutating func reportUnproven(_ slot: GroupSlot, isReplay: Bool) {
        if isReplay { rare.replaysUnproven += 1 }
        counters.checksUnproven += 1
        effects.machineJobs.append(.reportUnproven(name(of: slot), isReplay: isReplay))
    }

    private mutating func write(_ baseline: ReplayBaseline, of slot: GroupSlot) {
        guard var header = groups[slot].baselineHeader else { return }
        replays[slot].baseline = baseline
        var writer = ByteWriter(capacity: 32)
        baseline.encode(into: &writer)
        header.payloadCount = writer.count
        let batch: UInt64 = write(header, writer).batch
        plannedStop?.wait(for: batch)
    }

    private mutating func continueAfterCheck(_ slot: GroupSlot) {
        groups[slot].endCheck()
        answerReads(slot)
        queueApply(slot)
        touch(slot)
    }

    /// Goes on with a state that no baseline vouches for, and compares it with the other replicas instead.
    private mutating func continueUnchecked(_ slot: GroupSlot, now: Instant) {
        continueAfterCheck(slot)
        machineChanged(slot, at: appliedIndex(of: slot), now: now)
    }

    // MARK: Accepting

    /// Lets a replica go on with the result of a replay that differs. `token` completes when that
    /// decision is durable.
    ///
    /// - Throws: `conflict` unless the replica has halted for that reason, at exactly this index.
    package mutating func acceptReplay(
        of slot: GroupSlot, at index: LogIndex, token: RequestToken, now: Instant
    ) throws(KraftError) {
        guard !isFenced else { return refuse(.local(token), .nodeStopped) }
        let differing: LogIndex? = differingIndex(of: slot)
        guard differing == index else {
            let reason: String =
                differing.map { "the replay on this node differs at entry \($0), not at \(index)" }
                ?? "the replay on this node doesn't differ, so there is nothing to accept"
            throw KraftError(.conflict, reason, group: name(of: slot))
        }
        replays[slot].isAccepted = true
        replays.forgetBaseline(of: slot)
        continueUnchecked(slot, now: now)
        durability.wait(token, for: writeCheckpoint(of: slot, isReset: false))
    }
}
