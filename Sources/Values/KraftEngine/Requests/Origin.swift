import RaftCore

/// Where a request came from. The engine keeps the origin with each waiting request, so that it
/// knows where to send the answer.
enum Origin: Equatable {
    /// A caller in this process.
    case local(RequestToken)
    /// Another node, which forwarded the request over this connection.
    case peer(NodeID, ConnectionID, request: UInt64)
    /// This node, as the leader of a group that is moving keys to another group: see `HandOvers`.
    case giver(request: UInt64)
    /// The engine itself. It needs no answer, because it watches for the request's effect.
    case engine
    /// Already answered, because its deadline passed.
    case gone

    var isPeer: Bool { if case .peer = self { true } else { false } }
    var isGone: Bool { if case .gone = self { true } else { false } }
}

/// Counts the requests that wait on this node, in all groups together.
struct RequestCount {
    private let limit: Int
    private(set) var waiting = 0

    init(limit: Int) { self.limit = limit }

    var isFull: Bool { waiting >= limit }

    func hasRoom(for count: Int) -> Bool { waiting + count <= limit }

    /// More requests are waiting. Whoever admits a request must settle it exactly once.
    mutating func admit(_ count: Int = 1) { waiting += count }

    mutating func settle(_ count: Int = 1) {
        precondition(count <= waiting, "more requests were settled than admitted")
        waiting -= count
    }
}
