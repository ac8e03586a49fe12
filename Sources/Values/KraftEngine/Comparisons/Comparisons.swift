import RaftCore

/// The digests (hashes of the state machine) that a leader has received from its replicas for one
/// index.
struct Comparison {
    /// A second opinion beside a digest: the hash of a `ReplayFingerprint`, which is the same for
    /// programs that only order their fields differently.
    struct Content {
        /// How long after a restart a roll-out is assumed to last. Fingerprints miss some differences
        /// that digests find, so they decide only during that time.
        static let rollOutTime = Nanoseconds.seconds(3_600)

        var hash: UInt64
        /// The replica's node has restarted within `rollOutTime`.
        var hasRestarted: Bool
        /// Only if the leader has asked for it.
        var outline: StateOutline?
    }

    private typealias Report = (node: NodeID, digest: UInt64, content: Content?)

    let slot: GroupSlot
    /// Tells the group apart from others that use the same slot before or after it.
    let serial: UInt64
    let index: LogIndex
    /// The number of replicas that may answer.
    let replicaCount: Int
    let begun: Instant
    /// Whether the replicas were asked for their outlines, which then decide.
    var isOutlined: Bool = false
    private var digests: [Report] = []

    init(slot: GroupSlot, serial: UInt64, index: LogIndex, replicaCount: Int, begun: Instant) {
        (self.slot, self.serial, self.index) = (slot, serial, index)
        (self.replicaCount, self.begun) = (replicaCount, begun)
    }

    mutating func resume(_ earlier: Comparison) {
        if earlier.isOutlined == isOutlined { digests = earlier.digests }
    }

    mutating func note(_ digest: UInt64, _ content: Content? = nil, of node: NodeID) {
        // It answers an earlier request.
        if isOutlined, let content, content.outline == nil { return }
        // A node may have restarted with another program since its last answer.
        digests.removeAll { $0.node == node }
        digests.append((node, digest, content))
    }

    func hasReport(of node: NodeID) -> Bool { digests.contains { $0.node == node } }

    var hasEqualDigests: Bool { digests.allSatisfy { $0.digest == digests[0].digest } }

    /// Whether the digests differ, and outlines could tell if the values do.
    var needsOutlines: Bool {
        !isOutlined && !hasEqualDigests && digests.allSatisfy { $0.content != nil }
    }

    var isUnproven: Bool { digests.contains { verdict($0, digests[0]) == .unproven } }

    private func verdict(_ a: Report, _ b: Report) -> StateVerdict {
        guard a.digest != b.digest else { return .same }
        // With equal snapshots, the digest has found something that they lack, or has changed itself.
        if let one = a.content?.outline, let other = b.content?.outline,
            one.snapshotDigest == 0 || one.snapshotDigest != other.snapshotDigest
        {
            return one.verdict(against: other)
        }
        return hasEqualContentDuringRollOut ? .same : .different
    }

    private func agree(_ a: Report, _ b: Report) -> Bool { verdict(a, b) != .different }

    /// For each report, how many agree with it.
    private var counts: [Int] { digests.map { report in digests.count { agree($0, report) } } }

    /// The nodes whose states differ from the most common one; all nodes if there is a tie. Nil as
    /// long as no difference is known.
    var divergence: Divergence? {
        let counts: [Int] = counts
        let most = counts.max() ?? 0
        guard most < digests.count, let position = counts.firstIndex(of: most) else { return nil }
        let majority: Report = digests[position]
        let isClear = zip(digests, counts).allSatisfy { agree($0, majority) || $1 < most }
        let differing = isClear ? digests.filter { !agree($0, majority) } : digests
        return Divergence(index: index, nodes: differing.map(\.node).sorted())
    }

    /// The one replica whose content differs from that of a majority with this leader.
    func outvoted(by leader: NodeID) -> NodeID? {
        guard let own = digests.first(where: { $0.node == leader }), own.content != nil else {
            return nil
        }
        let others = digests.filter {
            isOutlined ? !agree($0, own) : $0.content?.hash != own.content?.hash
        }
        guard others.count == 1, others[0].content?.hasRestarted == true,
            2 * (digests.count - 1) > replicaCount
        else { return nil }
        return others[0].node
    }

    /// The replicas whose digests differ from that of a majority of these voters. Empty if no digest
    /// has a majority of at least two.
    func minority(voters: [NodeID]) -> [(node: NodeID, digest: UInt64)] {
        let votes: [UInt64] = digests.filter { voters.contains($0.node) }.map(\.digest)
        let needed: Int = max(2, voters.count / 2 + 1)
        guard let winner = votes.first(where: { vote in votes.count { $0 == vote } >= needed })
        else { return [] }
        return digests.filter { $0.digest != winner }.map { ($0.node, $0.digest) }
    }

    private var hasEqualContentDuringRollOut: Bool {
        guard let hash = digests.first(where: { $0.content?.hasRestarted == true })?.content?.hash
        else { return false }
        return digests.allSatisfy { $0.content?.hash == hash }
    }

    var isComplete: Bool { digests.count >= replicaCount }

    /// Whether more digests could still change who is right.
    var isOpen: Bool { !isComplete && (counts.max() ?? 0) * 2 <= replicaCount }
}

/// This node's bookkeeping for consistency checks, in which a leader compares the digests of its
/// replicas at one index. `Engine+Comparisons` sends the messages. Only a few comparisons run at a
/// time, to limit their cost.
struct Comparisons {
    /// An index at which a replica on this node must compute its digest.
    private struct Mark {
        var slot: GroupSlot
        var serial: UInt64
        var index: LogIndex
    }

    static let limit = 64
    /// How many pauses pass before a group is compared again.
    private static let groupPauses: UInt64 = 60

    /// For how many pauses a comparison of rows waits for missing answers.
    private static let answerPauses: UInt64 = 5

    /// The entries at which a leader wants to know the states of replicas here.
    private var marks: [Mark] = []
    /// The marks of replicas that had applied their entry already.
    private var idleMarks: [Mark] = []
    /// Comparisons begun by leaders on this node, the oldest first.
    private var begun: [Comparison] = []
    let pause: Nanoseconds
    /// When this process began.
    let start: Instant
    /// See `Comparison.Content.hasRestarted`.
    var rollOutEnd: Instant { start + Comparison.Content.rollOutTime }
    /// When the next group may be compared.
    private(set) var nextBegin: Instant
    /// The end of the rest after the last expensive comparison.
    private var restEnd: Instant = .zero

    /// - `pause`: the time between the starts of two comparisons. Zero turns them off.
    init(pause: Nanoseconds, now: Instant) {
        self.pause = min(pause, .seconds(86_400))
        start = now
        nextBegin = pause == .zero ? .never : now + pause
    }

    /// Whether the group was compared recently.
    func isRecent(_ slot: GroupSlot, _ serial: UInt64, now: Instant) -> Bool {
        let span = Nanoseconds(pause.rawValue * Comparisons.groupPauses)
        return begun.contains {
            $0.slot == slot && $0.serial == serial && now < $0.begun + span
        }
    }

    /// Starts a comparison. Returns the group's previous comparison, which it replaces.
    @discardableResult
    mutating func begin(_ comparison: Comparison) -> Comparison? {
        let last = begun.first {
            $0.slot == comparison.slot && $0.serial == comparison.serial
        }
        begun.removeAll { $0.slot == comparison.slot }
        if begun.count == Comparisons.limit { begun.removeFirst() }
        // An idle group is compared at the same index again, so the answers so far still count.
        var comparison = comparison
        if let last, last.index == comparison.index, !last.isComplete { comparison.resume(last) }
        begun.append(comparison)
        nextBegin = comparison.begun + pause
        mark(comparison.slot, comparison.serial, at: comparison.index)
        return last
    }

    /// The replica's state will be needed when it has applied this entry.
    mutating func mark(_ slot: GroupSlot, _ serial: UInt64, at index: LogIndex) {
        marks.removeAll { $0.slot == slot }
        if marks.count == Comparisons.limit { marks.removeFirst() }
        marks.append(Mark(slot: slot, serial: serial, index: index))
    }

    /// The replica's state is needed as it is now.
    mutating func markIdle(_ slot: GroupSlot, _ serial: UInt64, at index: LogIndex) {
        guard idleMarks.count < Comparisons.limit else { return }
        idleMarks.append(Mark(slot: slot, serial: serial, index: index))
    }

    mutating func takeIdleMarks() -> [(GroupSlot, serial: UInt64, LogIndex)] {
        defer { idleMarks = [] }
        return idleMarks.map { ($0.slot, $0.serial, $0.index) }
    }

    var hasMarks: Bool { !marks.isEmpty }

    /// The next index at which the replica's state is needed, if it is about to apply the entries
    /// from `first` on.
    mutating func mark(of slot: GroupSlot, _ serial: UInt64, from first: LogIndex) -> LogIndex? {
        marks.removeAll { $0.slot == slot && ($0.serial != serial || $0.index < first) }
        return marks.first { $0.slot == slot }?.index
    }

    /// The driver was asked for the replica's state.
    mutating func reached(_ slot: GroupSlot) { marks.removeAll { $0.slot == slot } }

    /// Delays the next comparison, because the group whose turn it was has no replicas to compare.
    mutating func postpone(_ now: Instant) { nextBegin = now + pause }

    mutating func rest(until end: Instant) {
        restEnd = max(restEnd, end)
        nextBegin = max(nextBegin, end)
    }

    /// Whether this node rests, or the group's last comparison has only just begun.
    func isResting(_ slot: GroupSlot, now: Instant) -> Bool {
        now < restEnd
            || begun.contains {
                let pauseCount: UInt64 = $0.isComplete ? 1 : Comparisons.answerPauses
                return $0.slot == slot && now < $0.begun + Nanoseconds(pause.rawValue * pauseCount)
            }
    }

    /// Whether this node is still making the group's last outline.
    func isOutlining(_ slot: GroupSlot, on node: NodeID, now: Instant) -> Bool {
        begun.contains {
            $0.slot == slot && $0.isOutlined && !$0.hasReport(of: node)
                && now < $0.begun + .seconds(10)
        }
    }

    /// A replica has reported its state. Returns the comparison so far; nil if nobody has asked for
    /// it.
    mutating func note(
        _ digest: UInt64, _ content: Comparison.Content?, of node: NodeID, _ slot: GroupSlot,
        _ serial: UInt64, at index: LogIndex
    ) -> Comparison? {
        let position = begun.firstIndex {
            $0.slot == slot && $0.serial == serial && $0.index == index
        }
        guard let position else { return nil }
        begun[position].note(digest, content, of: node)
        return begun[position]
    }
}
