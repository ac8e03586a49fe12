import DequeModule
import RaftCore

/// A proposal that was forwarded to its group's leader on another node. `slot` and `serial`
/// identify the group on this node.
struct ForwardedRequest {
    var slot: GroupSlot
    var serial: UInt64
    var proposal: ParkedProposal
    fileprivate var isDone = false

    init(slot: GroupSlot, serial: UInt64, proposal: ParkedProposal) {
        self.slot = slot
        self.serial = serial
        self.proposal = proposal
    }
}

/// The proposals that this node has forwarded to one peer, as their groups' leader, and that wait
/// for an answer. Each `Peer` has one such list.
///
/// Requests get consecutive numbers, which the answers repeat, so finding a request is an index
/// into a deque. Answers may come in any order: a finished request is only marked, and is dropped
/// once all earlier requests are finished too.
struct ForwardedProposals {
    /// Oldest first. The first request has `firstNumber`.
    private var requests = Deque<ForwardedRequest>()
    private var firstNumber: UInt64 = 1
    /// A lower bound of their deadlines.
    private(set) var deadline: Instant = .never

    /// Adds a request and returns its number.
    mutating func add(_ request: ForwardedRequest) -> UInt64 {
        requests.append(request)
        deadline = min(deadline, request.proposal.deadline)
        return firstNumber + UInt64(requests.count) - 1
    }

    /// Removes and returns the request with this number; nil if nobody waits for its answer.
    mutating func take(_ number: UInt64) -> ForwardedRequest? {
        guard number >= firstNumber, number - firstNumber < UInt64(requests.count) else {
            return nil
        }
        let index = Int(number - firstNumber)
        guard !isDone(index) else { return nil }
        defer { dropAnswered() }
        if index == 0 {
            firstNumber += 1
            return requests.removeFirst()
        }
        return end(index)
    }

    /// Removes and returns the requests for which `isOver` is true.
    mutating func takeAll(where isOver: (ForwardedRequest) -> Bool) -> [ForwardedRequest] {
        var ended: [ForwardedRequest] = []
        for index in requests.indices where !requests[index].isDone && isOver(requests[index]) {
            ended.append(end(index))
        }
        if !ended.isEmpty { dropAnswered() }
        return ended
    }

    /// Removes and returns the requests whose deadline has passed.
    mutating func expire(now: Instant) -> [ForwardedRequest] {
        guard deadline <= now else { return [] }
        let expired = takeAll { $0.proposal.deadline <= now }
        deadline = requests.reduce(.never) { $1.isDone ? $0 : min($0, $1.proposal.deadline) }
        return expired
    }

    /// Removes and returns all of them: the connection is lost.
    mutating func removeAll() -> [ForwardedRequest] {
        deadline = .never
        return takeAll { _ in true }
    }

    /// How many requests wait for an answer.
    var count: Int { requests.count { !$0.isDone } }
    @inline(__always)
    var isEmpty: Bool { requests.isEmpty }

    /// Visits the requests that wait for an answer.
    func forEachWaiting(_ visit: (_ slot: GroupSlot, _ serial: UInt64, _ byteCount: Int) -> Void) {
        for request in requests where !request.isDone {
            visit(request.slot, request.serial, request.proposal.command.count)
        }
    }

    private mutating func end(_ index: Int) -> ForwardedRequest {
        func take(_ request: inout ForwardedRequest) -> ForwardedRequest {
            defer {
                request.isDone = true
                request.proposal.command = []
            }
            return request
        }
        return take(&requests[index])
    }

    /// Reads in place. The deque's getter would copy the request, and count its references.
    @inline(__always)
    private mutating func isDone(_ index: Int) -> Bool {
        withUnsafeMutablePointer(to: &requests[index]) { $0.pointee.isDone }
    }

    private mutating func dropAnswered() {
        while !requests.isEmpty, isDone(0) {
            requests.removeFirst()
            firstNumber += 1
        }
    }
}
