import KraftRouting
import RaftCore

/// Tracks the progress and retries of hand-overs. A hand-over moves a part (a set of keys) from one
/// group, the giver, to another, the receiver. This type covers the givers on this node, and isn't
/// replicated. `Engine+HandOvers` sends the orders, which become entries in the receiver's log.
///
/// Only the giver's leader acts. It sends the receiver one order at a time and waits for the
/// answer. If none comes, it repeats the order. A new leader starts again from the first piece.
struct HandOvers {
    /// What the leader orders next.
    enum Step: Hashable {
        /// Send the next piece. The value is the number of pieces that the receiver has. If the
        /// receiver has all pieces, tell it to absorb the part.
        case deliver(Int)
        /// Make sure that the receiver never absorbs the part.
        case decline
        /// The receiver has decided. End the hand-over in the giver's own log.
        case settle(Descriptor.Settlement)
    }

    /// An answer to an order.
    enum Answer {
        /// The receiver has applied the order. It has `pieceCount` pieces from this leader.
        case said(Descriptor.Answer, pieceCount: Int)
        /// The order had no effect.
        case refused(Completion.Refusal, leader: NodeID)
        /// The order had no effect, because the receiver was recovered from a lost quorum and
        /// continues under this id.
        case succeeded(by: GroupID)
        /// The order may still take effect.
        case unknown
    }

    /// An order that is due.
    struct Order {
        var step: Step
        /// The request number, which the answer repeats.
        var request: UInt64
        var giver: GroupID
    }

    struct HandOver {
        let giver: GroupID
        /// False if the state machine is known to have had no deadline when the part was cut off.
        var mayHaveDeadlines = true
        /// The term in which this node leads the giver.
        var stream = Term.zero
        var step = Step.deliver(0)
        /// The order that waits for its answer; 0 if there is none.
        var request: UInt64 = 0
        var due: Instant
        fileprivate var search = LeaderSearch()
        /// The peer that has got the last order; `none` if no peer has.
        fileprivate var asked = NodeID.none
        /// The peers that are yet to be asked before the next pause. Nil between two searches.
        fileprivate var others: ArraySlice<NodeID>?
        /// When to stop waiting for a receiver that is busy with another part. Nil until the
        /// receiver is first found busy.
        var timeLimit: Instant?
        /// Why the hand-over is being abandoned, if it is.
        var refusal: Completion.Refusal?
        /// The receiver's id, if another node has said that it has a new one.
        var successor: GroupID?
    }

    private(set) var all: [HandOver] = []
    private(set) var deadline = Instant.never
    private var lastRequest: UInt64 = 0

    /// Set in the request numbers of these orders, to tell them from forwarded proposals.
    static let requestBit: UInt64 = 1 << 63
    /// An order without an answer is repeated after this time, if links and disks are quick.
    static let timeout = Nanoseconds.seconds(1)
    /// How long to wait after a refusal, and how often followers check whether they lead now.
    static let pause = Nanoseconds.milliseconds(50)
    /// How long to wait for a receiver that is busy. Meanwhile, nobody serves the keys.
    static let timeLimit = Nanoseconds.seconds(1)

    /// A group on this node has just cut off a part. Forgets the progress of its previous
    /// hand-over.
    mutating func begin(_ giver: GroupID, mayHaveDeadlines: Bool = true, now: Instant) {
        forget(giver)
        watch(giver, now: now)
        all[all.count - 1].mayHaveDeadlines = mayHaveDeadlines
    }

    /// Follows a hand-over that may have begun earlier.
    mutating func watch(_ giver: GroupID, now: Instant) {
        guard !all.contains(where: { $0.giver == giver }) else { return }
        all.append(HandOver(giver: giver, due: now))
        deadline = min(deadline, now)
    }

    /// Why the group's part was refused, as far as this node knows.
    func refusal(of giver: GroupID) -> Completion.Refusal? {
        all.first { $0.giver == giver }?.refusal
    }

    func mayHaveDeadlines(_ giver: GroupID) -> Bool {
        all.first { $0.giver == giver }?.mayHaveDeadlines ?? true
    }

    /// The id of the group's receiver, if another node has said that it has a new one.
    func successor(for giver: GroupID) -> GroupID? { all.first { $0.giver == giver }?.successor }

    mutating func forget(_ giver: GroupID) { all.removeAll { $0.giver == giver } }

    /// Every hand-over that was due has been handled.
    mutating func updateDeadline() { deadline = all.reduce(.never) { min($0, $1.due) } }

    /// This node doesn't lead the group at the moment.
    mutating func postpone(_ giver: GroupID, now: Instant) {
        guard let index = all.firstIndex(where: { $0.giver == giver }) else { return }
        all[index].request = 0
        all[index].due = now + HandOvers.pause
    }

    /// The group's next order, if it is due.
    ///
    /// - Parameter stream: The term in which this node leads the group.
    /// - Parameter byteCount: The size of the part's state.
    mutating func next(
        _ giver: GroupID, stream: Term, byteCount: Int,
        timeout: Nanoseconds = HandOvers.timeout, now: Instant
    ) -> Order? {
        guard let index = all.firstIndex(where: { $0.giver == giver }) else { return nil }
        if all[index].stream != stream {
            all[index] = HandOver(
                giver: giver, mayHaveDeadlines: all[index].mayHaveDeadlines, stream: stream,
                due: now)
            if byteCount > Parcel.sizeLimitBytes {
                // No receiver takes such a part, so the giver takes it back without asking.
                all[index].step = .settle(.takeBack)
                all[index].refusal = .tooLarge
            }
        }
        guard all[index].due <= now else { return nil }
        // The last order got no answer.
        if all[index].request != 0 { all[index].noteMiss() }
        all[index].asked = .none
        lastRequest += 1
        all[index].request = HandOvers.requestBit | lastRequest
        all[index].due = now + timeout
        return Order(step: all[index].step, request: all[index].request, giver: giver)
    }

    /// The peer to send an order to; nil if all have been asked in vain.
    ///
    /// - Parameter leader: The receiver's leader, if a replica on this node knows it.
    /// - Parameter nodes: The peers that are connected.
    mutating func nextNode(for request: UInt64, leader: NodeID?, among nodes: [NodeID]) -> NodeID? {
        all.firstIndex { $0.request == request }.flatMap {
            all[$0].nextNode(leader: leader, among: nodes)
        }
    }

    /// Handles the answer to the order in flight. Ignores answers to earlier orders.
    mutating func answered(_ request: UInt64, _ answer: Answer, now: Instant) {
        guard let index = all.firstIndex(where: { $0.request == request }) else { return }
        all[index].handle(answer, now: now)
        deadline = min(deadline, all[index].due)
    }
}

extension HandOvers.HandOver {
    fileprivate mutating func nextNode(leader: NodeID?, among nodes: [NodeID]) -> NodeID? {
        if others == nil {
            let first: [NodeID] = nodes.filter {
                $0 == search.first(needsLeader: false, leader: leader)
            }
            others = first + search.others(among: nodes, besides: first.first ?? .none)
        }
        asked = others?.popFirst() ?? .none
        if asked.isNone { others = nil }
        return asked.isNone ? nil : asked
    }

    /// The peer that was asked doesn't lead the receiver. If it has named the leader, that comes next.
    fileprivate mutating func noteMiss(leader: NodeID = .none) {
        if !asked.isNone { search.wasNotServed(by: asked) }
        guard !leader.isNone else { return }
        search.wasServed(by: leader)
        if let index = others?.firstIndex(of: leader), let first = others?.startIndex {
            others?.swapAt(first, index)
        }
    }

    private mutating func noteHit() {
        if !asked.isNone { search.wasServed(by: asked) }
        others = nil
    }

    fileprivate mutating func handle(_ answer: HandOvers.Answer, now: Instant) {
        request = 0
        due = now
        switch answer {
        case .said(let said, let pieceCount):
            noteHit()
            if let settlement = said.settlement {
                step = .settle(settlement)
            } else if case .deliver(let count) = step, pieceCount <= count {
                // The receiver has pieces from a leader with a higher term. If that leader doesn't
                // continue, it was lost, and this group was recovered from another replica.
                wait(now: now)
            } else {
                step = .deliver(pieceCount)
            }
        case .refused(.groupNotFound, let leader) where !asked.isNone,
            .refused(.unavailable, let leader) where !asked.isNone:
            noteMiss(leader: leader)
        case .refused(let refusal, _):
            if refusal == .nodeStopped || refusal == .groupStopped { noteMiss() } else { noteHit() }
            handle(refusal, now: now)
        case .succeeded(let id):
            noteHit()
            due = now + HandOvers.pause
            successor = id
        case .unknown:
            noteMiss()
            due = now + HandOvers.pause
        }
    }

    private mutating func handle(_ refusal: Completion.Refusal, now: Instant) {
        guard case .deliver = step else {
            due = now + HandOvers.pause
            return
        }
        switch refusal {
        case .staleRoute, .badChange, .malformed, .tooLarge, .clocksDiffer:
            // The receiver won't take the part. That is final only once a `decline` is in its log.
            step = .decline
            self.refusal = refusal
            due = now
        case .conflict: wait(now: now)
        default: due = now + HandOvers.pause
        }
    }

    /// The receiver can't take the next piece now. Retries until the timeout, then declines.
    private mutating func wait(now: Instant) {
        due = now + HandOvers.pause
        let end = timeLimit ?? now + HandOvers.timeLimit
        timeLimit = end
        guard end <= now else { return }
        step = .decline
        refusal = .conflict
    }
}

extension Completion.Refusal {
    /// The receiver refuses a part because a deadline would come early. This reuses a case that no
    /// order gets otherwise, because a further public case would break programs that switch over
    /// `Refusal`.
    static var clocksDiffer: Completion.Refusal { .sessionExpired }
}
