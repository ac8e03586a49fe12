import KraftServer

/// Shares the memory for answers fairly among the Redis port's clients. An answer counts in `replies`
/// while it is assembled from the replies of Raft groups, and then in `unread` until the socket has
/// taken it. Both count against one limit.
///
/// Short answers always fit. Long answers fit while the port is below its limit, and otherwise
/// their clients wait in a queue. One client at a time has the turn, which lets it exceed the
/// limit. Without that, clients that each hold half of their replies could deadlock.
final class AnswerQueue {
    /// A client with this many unread bytes gets no further answers until it reads.
    private static let unreadLimitBytes: Int = 4 << 20

    /// Includes the memory that is reserved for expected replies.
    let replies: MemoryBudget
    let unread: MemoryBudget
    /// The client that may exceed the limit, if any. Unchecked, like `waiting`: accesses can't overlap.
    @exclusivity(unchecked) private var turn: Int64?
    /// The waiting clients in order of arrival, with the memory that each needs.
    @exclusivity(unchecked) private var waiting: [(client: Int64, byteCount: Int)] = []

    init(limitBytes: Int) {
        replies = MemoryBudget(limitBytes: limitBytes)
        unread = MemoryBudget(limitBytes: limitBytes)
    }

    /// The limit on the size of the values in one answer. They are in memory up to four times while
    /// the answer is assembled.
    var answerLimitBytes: Int { replies.limitBytes / 2 }

    var isContended: Bool { turn != nil || !waiting.isEmpty }

    /// Whether a client may get further answers. While the port is full, it must have read everything.
    func allowsMore(unreadBytes: Int) -> Bool {
        unreadBytes == 0 || unreadBytes < AnswerQueue.unreadLimitBytes && !unread.isFull
    }

    /// How many more bytes of replies a client may take now.
    ///
    /// - Parameter client: The connection's number.
    /// - Parameter ownBytes: The bytes that this client holds already.
    func room(for client: Int64, ownBytes: Int) -> Int {
        if turn == client { return .max }
        return max(waiting.isEmpty ? sharedRoom : 0, MemoryBudget.freeBytes - ownBytes, 0)
    }

    private var sharedRoom: Int { (replies.limitBytes - replies.usedBytes - unread.usedBytes) / 2 }

    /// Puts a client at the end of the queue. The client loses its turn, if it has it.
    func wait(_ client: Int64, for byteCount: Int) {
        if turn == client { turn = nil }
        waiting.append((client, byteCount))
    }

    /// Removes the first client from the queue, if there is memory for it or it can have the turn.
    /// The client must then count `byteCount` as held.
    func admitNext() -> (client: Int64, byteCount: Int)? {
        guard let first = waiting.first else { return nil }
        if first.byteCount > sharedRoom {
            guard turn == nil, unread.usedBytes < unread.limitBytes / 2 else { return nil }
            turn = first.client
        }
        return waiting.removeFirst()
    }

    /// Ends a client's turn, or removes the client from the queue.
    func leave(_ client: Int64) {
        if turn == client { turn = nil } else { waiting.removeAll { $0.client == client } }
    }
}
