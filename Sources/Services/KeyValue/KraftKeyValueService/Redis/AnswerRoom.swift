/// The memory for the answers of a port's clients, from the first reply of a group until the socket has taken them.
///
/// Short answers always fit, and long ones while the port is below its limit. Beyond that, clients wait in
/// line. One at a time has the turn and may exceed the limit, so that clients with half of their replies can't block each other.
struct AnswerRoom {
    /// Each client may have this much, however full the port is.
    static let freeBytes: Int = 16 << 10

    private let limitBytes: Int
    /// Replies, and room that is reserved for them.
    private var heldBytes: Int = 0
    private var turn: Int64?
    /// In the order of their arrival, with the room that each needs.
    private var waiting: [(client: Int64, byteCount: Int)] = []

    init(limitBytes: Int) { self.limitBytes = limitBytes }

    /// The limit of the values in one answer. They are in memory up to four times while it is made.
    var answerLimitBytes: Int { limitBytes / 2 }

    var isContended: Bool { turn != nil || !waiting.isEmpty }

    /// How many more bytes of replies a client may take now.
    ///
    /// - Parameter ownBytes: What it holds already.
    /// - Parameter unreadBytes: What all clients haven't read yet.
    func room(for client: Int64, ownBytes: Int, unreadBytes: Int) -> Int {
        if turn == client { return .max }
        let shared: Int = waiting.isEmpty ? sharedRoom(unreadBytes: unreadBytes) : 0
        return max(shared, AnswerRoom.freeBytes - ownBytes, 0)
    }

    /// What one client holds has changed.
    mutating func change(from old: Int, to new: Int) { heldBytes += new - old }

    private func sharedRoom(unreadBytes: Int) -> Int { (limitBytes - heldBytes - unreadBytes) / 2 }

    /// Puts a client in line.
    mutating func wait(_ client: Int64, for byteCount: Int) {
        if turn == client { turn = nil }
        waiting.append((client, byteCount))
    }

    /// Takes the first client out of the line, if there is room for it or it can have the turn. It must then
    /// count `byteCount` as held.
    mutating func admitNext(unreadBytes: Int) -> (client: Int64, byteCount: Int)? {
        guard let first = waiting.first else { return nil }
        if first.byteCount > sharedRoom(unreadBytes: unreadBytes) {
            guard turn == nil, unreadBytes < limitBytes / 2 else { return nil }
            turn = first.client
        }
        return waiting.removeFirst()
    }

    /// A client no longer needs its turn, or no longer waits.
    mutating func leave(_ client: Int64) {
        if turn == client { turn = nil } else { waiting.removeAll { $0.client == client } }
    }
}
