import RaftCore

/// One group's part in checked replays: see `Engine+Replays`.
extension Group {
    /// The index at which the replay will be compared with the first run; `.zero` if there is no such
    /// check, or it has passed.
    var checkedIndex: LogIndex {
        @inline(__always)
        get { cold.state?.pointee.checkedIndex ?? .zero }
        set {
            guard newValue != checkedIndex else { return }
            cold.made().pointee.checkedIndex = newValue
        }
    }

    /// The state isn't known to be the one that this replica had before the node started.
    @inline(__always)
    var isUnchecked: Bool { checkedIndex != .zero }

    var hasCheckedState: Bool { hasMachineState && !isUnchecked }

    /// The last entry that may be applied now.
    @inline(__always)
    var lastApplicable: LogIndex { isUnchecked ? checkedIndex : raft.commitIndex }

    /// Whether the replica may hold the only evidence of what was acknowledged. The state of another
    /// replica, which may be wrong in the same way, must not replace it.
    var refusesOtherStates: Bool { isUnchecked && !isStateMissing || differingIndex != nil }

    /// Where the replay has ended otherwise than the first run, if it has.
    var differingIndex: LogIndex? { halt.flatMap { $0.isReplayDifferent ? $0.index : nil } }

    /// Whether this program can't use the replica's data.
    var isRefused: Bool { isHalted || restoreFailure == .refused }

    /// Whether this replica leads, and its machine has applied all that earlier leaders have committed.
    var leadsWithWholeState: Bool { hasCheckedState && !isRefused && hasAppliedOwnTerm }

    /// Returns false if the baseline can't be checked. A machine on disk without a snapshot begins with an
    /// empty folder, but its baseline may be relative to a checkpoint that the log hasn't recorded.
    mutating func beginCheck(of baseline: ReplayBaseline) -> Bool {
        guard baseline.index > raft.snapshot.index, baseline.index <= raft.commitIndex, !isDamaged,
            !isWitness, machine != .onDisk || snapshot != nil
        else { return false }
        checkedIndex = baseline.index
        return true
    }

    mutating func endCheck() {
        checkedIndex = .zero
        if differingIndex != nil { clearHalt() }
    }

    /// The state was restored to `index`, so earlier entries aren't replayed.
    mutating func skipCheck(upTo index: LogIndex) {
        if checkedIndex <= index { checkedIndex = .zero }
    }

    /// What can be done with the machine's fingerprint now.
    enum FingerprintUse: Equatable {
        case nothing
        case afterWork
        case later
        case baseline(at: LogIndex)
        case check(at: LogIndex)
    }

    var fingerprintUse: FingerprintUse {
        guard restoring == nil, !isStateMissing, !isDamaged else { return .nothing }
        if isApplying { return .afterWork }
        if isUnchecked { return appliedIndex == checkedIndex ? .check(at: appliedIndex) : .nothing }
        guard appliedIndex > raft.snapshot.index else { return .nothing }
        // A fingerprint doesn't cover keys that have left. So the baseline stays before them until another
        // group has them, and a replay is checked before it hands them on.
        let isGiving: Bool = hasUnsafeChild || keyRange?.descriptor.outgoing != nil
        return isGiving ? .later : .baseline(at: appliedIndex)
    }

    /// The size of the snapshot and of the entries after it.
    var storedSizeBytes: UInt64 { (snapshot?.byteCount ?? 0) + UInt64(bytesSinceCapture) }
}
