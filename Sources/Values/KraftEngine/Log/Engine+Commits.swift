import KraftRouting
import RaftCore

/// The groups whose commit index has risen since the log recorded it.
struct UnrecordedCommits: ~Copyable {
    /// How long a commit index may stay unrecorded. A killed node forgets that much.
    static let delay: Nanoseconds = .milliseconds(250)

    private var slots = GroupQueue()
    /// When the records are due; `.never` while no group waits.
    private(set) var deadline: Instant = .never

    @inline(__always)
    mutating func add(_ slot: GroupSlot, now: Instant) {
        slots.add(slot)
        if deadline == .never { deadline = now + UnrecordedCommits.delay }
    }

    mutating func next() -> GroupSlot? {
        deadline = .never
        return slots.next()
    }

    /// Keeps the groups that still wait for another while.
    mutating func postpone(now: Instant) {
        deadline = slots.isEmpty ? .never : now + UnrecordedCommits.delay
    }
}

/// Records commit indexes, so that a node that restarts alone can apply its log again.
///
/// Raft doesn't need these records, and nothing waits for them. Each follows the entries that it
/// covers in the log, so recovery never finds it without them.
extension Engine {
    /// Appends a hard state with the commit index for each group that waits. A disk that is short
    /// of space keeps its room for votes, so the groups wait longer then.
    mutating func recordCommits(now: Instant) {
        while !disk.isFull, hasLogRoom, let slot = unrecordedCommits.next() {
            guard groups.isLive(slot), let header = groups[slot].commitHeader else { continue }
            _ = log.append(header) { _ in }
        }
        unrecordedCommits.postpone(now: now)
    }

    /// Whether the state machine is about to apply committed entries from before this start. Until
    /// it has, its state may be older than one that the node has shown.
    package func isReplaying(_ slot: GroupSlot) -> Bool {
        groups[slot].isReplaying(recoveredCommits)
    }

    /// Whether some replay makes the turns of the loop long.
    var isReplayingOnLoop: Bool {
        groups.slots.contains {
            groups.isLive($0) && groups[$0].isReplayingOnLoop(recoveredCommits)
        }
    }
}

extension Group {
    /// Nil if a restart has no use for the commit index: the snapshot implies it, the replica
    /// applies nothing, or it commits its log without any other node.
    var commitToRecord: LogIndex? {
        let isUseful: Bool = !isWitness && !isDamaged && raft.membership.members.count > 1
        return isUseful && raft.commitIndex > raft.snapshot.index ? raft.commitIndex : nil
    }

    fileprivate var commitHeader: RecordHeader? {
        commitToRecord.map { hardStateHeader(commit: $0) }
    }

    /// The header of a commit record that carries a `ReplayBaseline`.
    var baselineHeader: RecordHeader? {
        isDamaged ? nil : hardStateHeader(commit: raft.commitIndex)
    }

    /// - Parameter recovered: The commit indexes that the log had recorded when the node started.
    // ordered: looked up only
    fileprivate func isReplaying(_ recovered: [GroupID: LogIndex]) -> Bool {
        if isUnchecked { return isRunning && !isStateMissing }
        return appliedIndex < raft.commitIndex && hasMachineState
            && appliedIndex < recovered[id] ?? .zero
    }

    // ordered: looked up only
    fileprivate func isReplayingOnLoop(_ recovered: [GroupID: LogIndex]) -> Bool {
        machine == .onLoop && !isUnchecked && isReplaying(recovered)
    }

    /// Whether the replica knows of no commit beyond those that its snapshot and its log had recorded.
    // ordered: looked up only
    func knowsNoLaterCommit(than recovered: [GroupID: LogIndex]) -> Bool {
        raft.commitIndex <= max(raft.snapshot.index, recovered[id] ?? .zero)
    }

    func hardStateHeader(commit: LogIndex = .zero) -> RecordHeader {
        RecordHeader(
            kind: .hardState, payloadCount: 0, group: id, index: commit, term: raft.hardState.term,
            count: Int(raft.hardState.vote.rawValue))
    }
}
