import RaftCore

/// The replicas on this node that want to be compared soon, even if their groups are idle.
struct ComparisonRequests: ~Copyable {
    /// Other replicas may be down or busy, so a replica asks this often.
    private static let attemptLimit: Int = 5

    private var queue = GroupQueue()
    private var attemptsLeft: [GroupSlot: Int] = [:]  // ordered: looked up only
    /// When the next replica may ask; `.never` if none waits.
    private(set) var deadline: Instant = .never

    mutating func add(_ slot: GroupSlot, earliest: Instant) {
        attemptsLeft[slot] = ComparisonRequests.attemptLimit
        queue.add(slot)
        if deadline == .never { deadline = earliest }
    }

    mutating func remove(_ slot: GroupSlot) { attemptsLeft[slot] = nil }

    /// The replica whose turn it is. It stays in the queue.
    mutating func next() -> GroupSlot? {
        while let slot = queue.next() {
            guard attemptsLeft[slot] != nil else { continue }
            queue.add(slot)
            return slot
        }
        deadline = .never
        return nil
    }

    mutating func countAttempt(of slot: GroupSlot) {
        attemptsLeft[slot] = attemptsLeft[slot].flatMap { $0 > 1 ? $0 - 1 : nil }
    }

    /// Lets up to `limit` different replicas ask within each `pause`.
    mutating func rest(_ pause: Nanoseconds, limit: Int, now: Instant) {
        deadline =
            now + Nanoseconds(pause.rawValue / UInt64(max(1, min(limit, attemptsLeft.count))))
    }
}

/// Compares replicas out of turn: after a start, when a replica has applied entries that no baseline
/// covers, while its state machine has another name than its leader's, and after SQL writes while the
/// nodes' versions of SQLite differ.
///
/// A follower asks by sending its leader a `compare` message.
extension Engine {
    mutating func requestComparison(of slot: GroupSlot, now: Instant) {
        guard comparisons.pause > .zero, groups[slot].holders.count > 1 else { return }
        comparisonRequests.add(slot, earliest: now + comparisons.pause)
        wakeAfterApply(at: comparisonRequests.deadline)
    }

    /// Ends the replica's request, unless it needs a comparison of the writes after this entry.
    mutating func endComparisonRequest(of slot: GroupSlot, at index: LogIndex) {
        guard replays[slot].lastChange <= index || !comparesEachWrite(slot) else { return }
        comparisonRequests.remove(slot)
    }

    /// Lets the next replica ask, and gets the digests of idle replicas.
    mutating func advanceComparisons() {
        if comparisonRequests.deadline <= turnTime, let slot = comparisonRequests.next() {
            askForComparison(slot)
        }
        for (slot, serial, index) in comparisons.takeIdleMarks()
        where groups.holds(slot, serial) && mayApply(slot) && appliedIndex(of: slot) == index {
            effects.machineJobs.append(.digest(slot, index))
        }
        wakeAfterApply(at: comparisonRequests.deadline)
    }

    private mutating func askForComparison(_ slot: GroupSlot) {
        let isQuick: Bool = groups[slot].machine != .onDisk && replays[slot].cost != .large
        comparisonRequests.rest(comparisons.pause, limit: isQuick ? 20 : 1, now: turnTime)
        let leader: NodeID = leader(of: slot).node
        if leader == configuration.node {
            guard !delaysComparison(of: slot, now: turnTime) else { return }
            beginComparison(of: slot, now: turnTime)
        } else if let peerIndex = links.peers.readyPosition(of: leader) {
            send(compareMessage(of: slot, at: .zero), to: peerIndex)
        } else {
            return
        }
        comparisonRequests.countAttempt(of: slot)
    }
}
