import DequeModule
import KraftRouting
import RaftCore

/// The proposals of one group that wait on this node for their answers. Each is in one state:
///
/// - *staged*: it arrived on the leader in this turn (round of events), and is about to be logged.
/// - *logged*: its entry is in this node's log, and isn't applied yet.
/// - *parked*: it is in no log, and waits for a leader.
///
/// `Engine+Proposals` moves proposals between the states. `byteCount` lets it bound their memory.
struct WaitingProposals {
    /// Proposals in this node's log that aren't applied yet, in index order.
    private var logged = Deque<LoggedProposal>()
    /// Proposals in no log. They are waiting for a leader.
    private var parked = Deque<ParkedProposal>()
    /// This turn's proposals are a linked list in the engine's `StagingBuffer`.
    private var firstStaged: Int32 = -1
    private var lastStaged: Int32 = -1
    private(set) var stagedCount = 0
    /// The size of all the group's commands that are waiting, including those that were forwarded
    /// or whose entries were overwritten.
    private(set) var byteCount = 0

    var hasStaged: Bool { stagedCount > 0 }
    var hasLogged: Bool { !logged.isEmpty }
    var hasParked: Bool { !parked.isEmpty }
    var parkedCount: Int { parked.count }
    var count: Int { logged.count + parked.count + stagedCount }

    /// A command of this size was admitted.
    mutating func admit(_ count: Int) { byteCount += count }

    /// Nobody is waiting for a command of this size any more.
    mutating func release(_ count: Int) {
        precondition(count <= byteCount, "more bytes are released than were admitted")
        byteCount -= count
    }

    /// Frees memory that the group needed while it was busy.
    mutating func releaseIdleCapacity() {
        if logged.isEmpty { logged = [] }
        if parked.isEmpty { parked = [] }
    }

    // MARK: Staged

    /// Adds a proposal that was put into the buffer.
    @inline(__always)
    mutating func stage(_ index: Int32, in buffer: inout StagingBuffer) {
        if stagedCount == 0 {
            firstStaged = index
        } else {
            buffer.link(lastStaged, to: index)
        }
        lastStaged = index
        stagedCount += 1
    }

    /// Removes all staged proposals. Returns the index of the first; -1 if there are none.
    mutating func takeStaged() -> Int32 {
        defer { (firstStaged, stagedCount) = (-1, 0) }
        return firstStaged
    }

    // MARK: In the log

    /// The proposal is now an entry of this node's log.
    @inline(__always)
    mutating func log(_ proposal: LoggedProposal) {
        assert(
            logged.last.map { $0.index < proposal.index } ?? true,
            "logged proposals must be in index order")
        logged.append(proposal)
    }

    @inline(__always)
    var firstLogged: LoggedProposal? { logged.first }

    /// Removes and returns the first proposal if its entry is at or before `index`.
    @inline(__always)
    mutating func popFirst(upTo index: LogIndex) -> LoggedProposal? {
        guard let first = logged.first, first.index <= index else { return nil }
        logged.removeFirst()
        release(first.byteCount)
        return first
    }

    /// Ends the wait for one entry. Returns who was waiting; nil if nobody was. A placeholder stays
    /// in `logged` until the entries before it are applied.
    mutating func end(at index: LogIndex, _ term: Term?) -> Origin? {
        let position: Int = countOfLeading(logged.count) { logged[$0].index < index }
        guard position < logged.count, logged[position].index == index,
            logged[position].term == term,
            !logged[position].origin.isGone
        else { return nil }
        return end(position)
    }

    private mutating func end(_ index: Int) -> Origin {
        let origin = logged[index].origin
        release(logged[index].byteCount)
        logged[index].byteCount = 0
        logged[index].origin = .gone
        return origin
    }

    /// Ends the wait for proposals past their deadline. Returns who was waiting, and the earliest
    /// remaining deadline.
    mutating func expireLogged(now: Instant) -> (ended: [Origin], next: Instant) {
        var ended: [Origin] = []
        var next = Instant.never
        for index in logged.indices where !logged[index].origin.isGone {
            if logged[index].deadline <= now {
                ended.append(end(index))
            } else {
                next = min(next, logged[index].deadline)
            }
        }
        return (ended, next)
    }

    /// Removes and returns the proposals whose entries are at or after `first`, the newest first.
    /// Their bytes remain counted.
    mutating func takeLogged(from first: LogIndex) -> [LoggedProposal] {
        var taken: [LoggedProposal] = []
        while let last = logged.last, last.index >= first {
            taken.append(last)
            logged.removeLast()
        }
        return taken
    }

    /// Removes and returns all logged proposals, the oldest first.
    mutating func takeLogged() -> [LoggedProposal] {
        defer { logged.removeAll() }
        for proposal in logged { release(proposal.byteCount) }
        return Array(logged)
    }

    // MARK: Parked

    /// Adds a proposal whose bytes are already counted.
    mutating func park(_ proposal: ParkedProposal) { parked.append(proposal) }

    /// Removes and returns all parked proposals. Their bytes remain counted.
    mutating func takeParked() -> [ParkedProposal] {
        // Converting an empty deque would write to the empty array that all threads share.
        guard !parked.isEmpty else { return [] }
        defer { parked.removeAll() }
        return Array(parked)
    }

    /// The oldest parked proposal.
    var firstParked: ParkedProposal? { parked.first }

    /// Removes the oldest parked proposal. Its bytes remain counted.
    @discardableResult
    mutating func removeFirstParked() -> ParkedProposal { parked.removeFirst() }

    // MARK: Invariants

    /// How many of the proposals haven't been answered.
    var waitingCount: Int { logged.count { !$0.origin.isGone } + stagedCount + parked.count }

    /// Recounts `byteCount`, without the proposals that were forwarded or overwritten.
    func countBytes(staged buffer: borrowing StagingBuffer) -> Int {
        var count = logged.reduce(0) { $0 + $1.byteCount }
        count += parked.reduce(0) { $0 + $1.command.count }
        var index = stagedCount > 0 ? firstStaged : -1
        while index >= 0 {
            count += buffer.proposals[Int(index)].count
            index = buffer.proposals[Int(index)].next
        }
        return count
    }
}

/// A proposal in this node's log that isn't applied yet.
struct LoggedProposal {
    var index: LogIndex
    var term: Term
    var origin: Origin
    var deadline: Instant
    var proposedAt: Instant
    var byteCount: Int
}

/// A proposal that is waiting for a leader. It is in no log.
struct ParkedProposal {
    /// See `StagingBuffer.Proposal`.
    var kind: EntryKind
    var command: [UInt8]
    var route: UInt64
    var origin: Origin
    var deadline: Instant
}
