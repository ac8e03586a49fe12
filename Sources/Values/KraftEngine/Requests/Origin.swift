import RaftCore

/// Who gets the answer to a request.
enum Origin {
    case local(RequestToken)
    case peer(NodeID, ConnectionID, request: UInt64)
    /// This node, which leads a group that gives keys away: see `HandOvers`.
    case giver(request: UInt64)
    /// The engine itself, which looks for the effect and not for an answer.
    case engine
    /// Already answered, because its deadline passed.
    case gone

    var isGone: Bool { if case .gone = self { true } else { false } }
}

/// Counts the requests that wait on this node, in all groups together.
struct RequestCount {
    private let limit: Int
    private(set) var waiting = 0

    init(limit: Int) { self.limit = limit }

    var isFull: Bool { waiting >= limit }

    /// One more request is waiting. Whoever admits a request must settle it exactly once.
    mutating func admit() { waiting += 1 }

    mutating func settle(_ count: Int = 1) {
        precondition(count <= waiting, "more requests were settled than admitted")
        waiting -= count
    }
}
