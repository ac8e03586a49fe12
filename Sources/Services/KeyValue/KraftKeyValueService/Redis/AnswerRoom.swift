/// The memory budget for the answers of the Redis port's clients. An answer is assembled from the
/// replies of Raft groups. It counts from the first reply until the socket has taken it.
///
/// Short answers always fit. Long answers fit while the port is below its limit, and otherwise
/// their clients wait in a queue. One client at a time has the turn, which lets it exceed the
/// limit. Without that, clients that each hold half of their replies could deadlock.
struct AnswerRoom {
    /// Each client may have this much, however full the port is.
    static let freeBytes: Int = 16 << 10

    private let limitBytes: Int
    /// The size of all clients' replies, including the memory reserved for expected replies.
    private var heldBytes: Int = 0
    /// The client that may exceed the limit, if any.
    private var turn: Int64?
    /// The waiting clients in order of arrival, with the memory that each needs.
    private var waiting: [(client: Int64, byteCount: Int)] = []

    init(limitBytes: Int) { self.limitBytes = limitBytes }

    /// The limit on the size of the values in one answer. They are in memory up to four times while
    /// the answer is assembled.
    var answerLimitBytes: Int { limitBytes / 2 }

    var isContended: Bool { turn != nil || !waiting.isEmpty }

    /// How many more bytes of replies a client may take now.
    ///
    /// - Parameter client: The connection's number.
    /// - Parameter ownBytes: The bytes that this client holds already.
    /// - Parameter unreadBytes: The size of all clients' unread answers.
    func room(for client: Int64, ownBytes: Int, unreadBytes: Int) -> Int {
        if turn == client { return .max }
        let shared: Int = waiting.isEmpty ? sharedRoom(unreadBytes: unreadBytes) : 0
        return max(shared, AnswerRoom.freeBytes - ownBytes, 0)
    }

    /// Records a change in the bytes that one client holds.
    mutating func change(from old: Int, to new: Int) { heldBytes += new - old }

    private func sharedRoom(unreadBytes: Int) -> Int { (limitBytes - heldBytes - unreadBytes) / 2 }

    /// Puts a client at the end of the queue. The client loses its turn, if it has it.
    mutating func wait(_ client: Int64, for byteCount: Int) {
        if turn == client { turn = nil }
        waiting.append((client, byteCount))
    }

    /// Removes the first client from the queue, if there is memory for it or it can have the turn.
    /// The client must then count `byteCount` as held.
    mutating func admitNext(unreadBytes: Int) -> (client: Int64, byteCount: Int)? {
        guard let first = waiting.first else { return nil }
        if first.byteCount > sharedRoom(unreadBytes: unreadBytes) {
            guard turn == nil, unreadBytes < limitBytes / 2 else { return nil }
            turn = first.client
        }
        return waiting.removeFirst()
    }

    /// Ends a client's turn, or removes the client from the queue.
    mutating func leave(_ client: Int64) {
        if turn == client { turn = nil } else { waiting.removeAll { $0.client == client } }
    }
}
