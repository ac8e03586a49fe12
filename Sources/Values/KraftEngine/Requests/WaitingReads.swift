import DequeModule
import RaftCore

/// The linearizable reads of one group that wait on this node, following Raft's ReadIndex protocol.
/// `Engine+Reads` drives them through the stages of `WaitingRead`.
///
/// A read starts as `new`. On the leader it gets a *ticket*: an index that is valid once a round of
/// heartbeats confirms the leadership. A follower asks the leader for the index instead. The read
/// is ready when this node has applied that index. The leader also queues its followers' requests
/// here.
///
/// Reads in stage `new` are always at the end of the queue, so that one ticket covers them all.
struct WaitingReads {
    private var reads = Deque<WaitingRead>()
    /// How many reads at the end have no ticket yet and haven't been sent to the leader.
    private var newCount = 0

    var isEmpty: Bool { reads.isEmpty }
    var count: Int { reads.count }
    var hasNew: Bool { newCount > 0 }
    /// Whether the leader's lease is enough for all new reads.
    var trustLease: Bool { reads.suffix(newCount).allSatisfy(\.trustsLease) }

    mutating func add(_ read: WaitingRead) {
        if case .new = read.stage {
            reads.append(read)
            newCount += 1
        } else {
            reads.insert(read, at: reads.count - newCount)
        }
    }

    /// Frees memory that the group needed while it was busy.
    mutating func releaseIdleCapacity() { if reads.isEmpty { reads = [] } }

    // MARK: Asking

    /// The new reads got a ticket, or the leader was asked for all of them.
    mutating func ask(_ stage: WaitingRead.Stage) {
        for index in (reads.count - newCount)..<reads.count { reads[index].stage = stage }
        newCount = 0
    }

    /// The leader has answered a request. `index` is the index to read at, or zero if that node
    /// doesn't lead.
    mutating func answered(
        _ request: UInt64, by node: NodeID, _ index: LogIndex, _ freshness: inout Freshness
    ) {
        for position in reads.indices {
            guard case .asked(node, request: request, let since) = reads[position].stage else {
                continue
            }
            // An answer from a lease relies on the leader's clock, which bounded reads must not do.
            if index > .zero, request & WaitingRead.leaseBit == 0 {
                freshness.confirm(index, since: since)
            }
            reads[position].stage = index == .zero ? .new : .confirmed(index)
        }
        if index == .zero { moveNewBack() }
    }

    /// A quorum has confirmed the tickets up to `sequence`. Reads whose index isn't committed
    /// keep waiting. Returns the followers' requests, each with the index to send back.
    mutating func confirm(
        upTo sequence: UInt64, committed: LogIndex, _ freshness: inout Freshness
    ) -> [(origin: Origin, index: LogIndex)] {
        var answers: [(origin: Origin, index: LogIndex)] = []
        for position in reads.indices {
            guard case .ticket(let ticket, let since) = reads[position].stage,
                ticket.sequence <= sequence, ticket.index <= committed
            else { continue }
            freshness.confirm(ticket.index, since: since)
            if case .peer = reads[position].origin {
                answers.append((reads[position].origin, ticket.index))
                reads[position].origin = .gone
            }
            reads[position].stage = .confirmed(ticket.index)
        }
        return answers
    }

    /// Moves the reads whose index is applied to `ready`, or to `stale` if their routes aren't
    /// served any more. Returns how many there were.
    mutating func answer(
        upTo applied: LogIndex, _ slot: GroupSlot,
        to ready: inout [(token: RequestToken, slot: GroupSlot)], stale: inout [RequestToken],
        routes: ServedRoutes
    ) -> Int {
        var count = 0
        for _ in 0..<reads.count {
            let read: WaitingRead = reads.removeFirst()
            if read.origin.isGone { continue }
            if case .confirmed(let index) = read.stage, index <= applied,
                case .local(let token) = read.origin
            {
                count += 1
                if routes.contains(read.route) {
                    ready.append((token, slot))
                } else {
                    stale.append(token)
                }
            } else {
                reads.append(read)
            }
        }
        return count
    }

    // MARK: Loss

    /// This node no longer leads, so its tickets are void. Returns the other nodes that wait for an
    /// index; their reads are over.
    mutating func ticketsLost(committed: LogIndex) -> [Origin] {
        var ended: [Origin] = []
        for position in reads.indices {
            switch reads[position].stage {
            case .ticket, .new: break
            // The read may be waiting for an entry that no other node has.
            case .confirmed(let index) where index > committed: break
            case .asked, .confirmed: continue
            }
            if case .peer = reads[position].origin {
                ended.append(reads[position].origin)
                reads[position].origin = .gone
            }
            reads[position].stage = .new
        }
        moveNewBack()
        return ended
    }

    /// The connection to a node that was asked is gone.
    mutating func requestsLost(to node: NodeID) {
        for index in reads.indices {
            if case .asked(node, _, _) = reads[index].stage { reads[index].stage = .new }
        }
        moveNewBack()
    }

    /// Moves the reads that must ask again to the end.
    private mutating func moveNewBack() {
        var settled: [WaitingRead] = []
        var new: [WaitingRead] = []
        for read in reads where !read.origin.isGone {
            if case .new = read.stage { new.append(read) } else { settled.append(read) }
        }
        reads = .init(settled + new)
        newCount = new.count
    }

    /// Removes the reads past their deadline. Returns who was waiting, and the earliest remaining
    /// deadline.
    mutating func expire(now: Instant) -> (ended: [Origin], next: Instant) {
        var ended: [Origin] = []
        var next = Instant.never
        for index in reads.indices where !reads[index].origin.isGone {
            if reads[index].deadline <= now {
                ended.append(reads[index].origin)
                reads[index].origin = .gone
            } else {
                next = min(next, reads[index].deadline)
            }
        }
        moveNewBack()
        return (ended, next)
    }

    /// Removes all reads, and returns who was waiting.
    mutating func removeAll() -> [Origin] {
        defer { self = WaitingReads() }
        return reads.map(\.origin).filter { !$0.isGone }
    }

    // MARK: Invariants

    /// How many of the reads haven't been answered.
    var waitingCount: Int { reads.count { !$0.origin.isGone } }
}

/// A linearizable read in progress.
struct WaitingRead {
    enum Stage {
        case new
        /// This node leads. The ticket's heartbeat round started at `since` and must be confirmed.
        case ticket(Raft.ReadTicket, since: Instant)
        /// The leader was asked at `since`.
        case asked(NodeID, request: UInt64, since: Instant)
        /// Answered once this index is applied.
        case confirmed(LogIndex)
    }

    /// Set in the number of a request for a read index if the leader may answer from its lease.
    static var leaseBit: UInt64 { 1 << 63 }

    var origin: Origin
    var stage: Stage
    var deadline: Instant
    /// The epoch of the group's key ranges by which the caller chose the group; 0 for none.
    var route: UInt64 = 0
    var trustsLease = false
}

/// How fresh a replica is known to be: everything committed by `since` is at or before `index`.
/// Reads with bounded staleness use this to avoid asking the leader.
struct Freshness: Equatable {
    private(set) var index: LogIndex = .zero
    private(set) var since: Instant?

    /// Records a read index that a leader confirmed for a request made at `since`.
    mutating func confirm(_ index: LogIndex, since: Instant) {
        if let known = self.since, known > since { return }
        self.since = since
        self.index = max(self.index, index)
    }

    /// Whether a replica that has applied up to `applied` may answer reads that are this stale.
    func allows(_ staleness: Nanoseconds, applied: LogIndex, now: Instant) -> Bool {
        guard let since else { return false }
        return now <= since + staleness && applied >= index
    }
}
