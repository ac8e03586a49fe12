import DequeModule
import RaftCore

/// A proposal, or a run of them, that was forwarded to its group's leader on another node. `slot` and
/// `serial` identify the group on this node.
struct ForwardedRequest {
    var slot: GroupSlot
    var serial: UInt64
    /// For a run, it has no command, and the origin of the first one.
    var proposal: ParkedProposal
    /// What counts against the group's limit until the last command has ended.
    fileprivate(set) var byteCount: Int
    /// One bit for each position whose answer is awaited.
    fileprivate var open: UInt64 = 1
    private(set) var isOfRun: Bool = false

    init(slot: GroupSlot, serial: UInt64, proposal: ParkedProposal) {
        self.slot = slot
        self.serial = serial
        self.proposal = proposal
        byteCount = proposal.command.count
    }

    init(
        slot: GroupSlot, serial: UInt64, runCount: Int, byteCount: Int, token: RequestToken,
        deadline: Instant
    ) {
        self.slot = slot
        self.serial = serial
        proposal = ParkedProposal(
            kind: .sessionCommand, command: [], route: 0, origin: .local(token), deadline: deadline)
        self.byteCount = byteCount
        open = Self.bits(0..<runCount)
        isOfRun = true
    }

    /// Who waits for the command at this distance from the first.
    @inline(__always)
    func origin(at position: Int) -> Origin {
        guard case .local(let token) = proposal.origin else { return proposal.origin }
        return .local(token + UInt64(position) << Engine.runTokenShift)
    }

    /// Ends the commands at these positions, and returns them as a request that begins with the first.
    /// Nil unless all of them are awaited.
    fileprivate mutating func end(_ positions: Range<Int>) -> ForwardedRequest? {
        let bits: UInt64 = Self.bits(positions)
        guard open & bits == bits else { return nil }
        open &= ~bits
        var ended: ForwardedRequest = self
        ended.proposal.origin = origin(at: positions.lowerBound)
        if open != 0 { ended.byteCount = 0 }
        if !isOfRun { proposal.command = [] }
        return ended
    }

    private static func bits(_ positions: Range<Int>) -> UInt64 {
        (UInt64.max >> (UInt64.bitWidth - positions.count)) << positions.lowerBound
    }
}

/// The proposals that this node has forwarded to one peer, as their groups' leader, and that wait
/// for an answer. Each `Peer` has one such list.
///
/// Each request gets the next `runLimit` numbers, one for each position of a run. The answers repeat
/// them, so finding a request is an index into a deque. Answers may come in any order: a finished
/// request is only marked, and is dropped once all earlier requests are finished too.
struct ForwardedProposals {
    /// The most commands in a run.
    static var runLimit: Int { UInt64.bitWidth }

    /// Oldest first. The numbers of the first request begin at `firstBlock * runLimit`.
    private var requests = Deque<ForwardedRequest>()
    private var firstBlock: UInt64 = 1
    /// A lower bound of their deadlines.
    private(set) var deadline: Instant = .never

    /// How many numbers, from this one on, belong to the same request.
    static func room(from number: UInt64) -> Int { runLimit - Int(number % UInt64(runLimit)) }

    /// Adds a request and returns its first number.
    mutating func add(_ request: ForwardedRequest) -> UInt64 {
        deadline = min(deadline, request.proposal.deadline)
        requests.append(request)
        return (firstBlock + UInt64(requests.count) - 1) * UInt64(Self.runLimit)
    }

    /// Removes and returns the proposals with `count` numbers from this one on; nil unless somebody
    /// waits for each of them. Requires `count <= room(from: number)`.
    mutating func take(_ number: UInt64, count: Int = 1) -> ForwardedRequest? {
        let block: UInt64 = number / UInt64(Self.runLimit)
        guard block >= firstBlock, block - firstBlock < UInt64(requests.count) else { return nil }
        let position: Int = Self.runLimit - Self.room(from: number)
        defer { dropAnswered() }
        return requests[Int(block - firstBlock)].end(position..<position + count)
    }

    /// Removes the requests for which `isOver` is true, and returns their proposals one by one.
    mutating func takeAll(where isOver: (ForwardedRequest) -> Bool) -> [ForwardedRequest] {
        var ended: [ForwardedRequest] = []
        for index in requests.indices where open(index) != 0 && isOver(requests[index]) {
            while case let position = open(index).trailingZeroBitCount, position < Self.runLimit,
                let proposal = requests[index].end(position..<position + 1)
            { ended.append(proposal) }
        }
        if !ended.isEmpty { dropAnswered() }
        return ended
    }

    /// Removes and returns the requests whose deadline has passed.
    mutating func expire(now: Instant) -> [ForwardedRequest] {
        guard deadline <= now else { return [] }
        let expired = takeAll { $0.proposal.deadline <= now }
        deadline = requests.reduce(.never) { $1.open == 0 ? $0 : min($0, $1.proposal.deadline) }
        return expired
    }

    /// Removes and returns all of them: the connection is lost.
    mutating func removeAll() -> [ForwardedRequest] {
        deadline = .never
        return takeAll { _ in true }
    }

    /// How many proposals wait for an answer.
    var count: Int { requests.reduce(0) { $0 + $1.open.nonzeroBitCount } }
    @inline(__always)
    var isEmpty: Bool { requests.isEmpty }

    /// Visits the requests that wait for an answer.
    func forEachWaiting(
        _ visit: (_ slot: GroupSlot, _ serial: UInt64, _ count: Int, _ byteCount: Int) -> Void
    ) {
        for request in requests where request.open != 0 {
            visit(request.slot, request.serial, request.open.nonzeroBitCount, request.byteCount)
        }
    }

    /// Reads in place. The deque's getter would copy the request, and count its references.
    @inline(__always)
    private mutating func open(_ index: Int) -> UInt64 {
        withUnsafeMutablePointer(to: &requests[index]) { $0.pointee.open }
    }

    private mutating func dropAnswered() {
        while !requests.isEmpty, open(0) == 0 {
            requests.removeFirst()
            firstBlock += 1
        }
    }
}
