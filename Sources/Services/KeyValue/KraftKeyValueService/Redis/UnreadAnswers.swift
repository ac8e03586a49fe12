/// The answers that all clients of a port haven't read yet.
struct UnreadAnswers {
    /// A client that has more of its own gets no further ones.
    private static let clientLimitBytes = 4 << 20
    /// If all clients together have more, only those that have read everything get further ones.
    private let limitBytes: Int
    private(set) var byteCount = 0

    init(limitBytes: Int) { self.limitBytes = limitBytes }

    /// The size of one client's unread answers has changed.
    mutating func change(from old: Int, to new: Int) { byteCount += new - old }

    /// Whether a client may get further answers.
    ///
    /// - `ownByteCount`: what it hasn't read yet.
    func allowsMore(_ ownByteCount: Int) -> Bool {
        ownByteCount == 0
            || ownByteCount < UnreadAnswers.clientLimitBytes && byteCount < limitBytes
    }
}

/// Whether a client reads its answers, however slowly.
struct ReadingWatch {
    private var givenBytes = 0
    private var sentBytes = 0
    private var lastProgress: UInt64 = 0

    /// There are new answers for the client.
    ///
    /// - `unsentBytes`: what the system hadn't taken of the earlier ones.
    mutating func add(_ byteCount: Int, unsentBytes: Int, now: UInt64) {
        if unsentBytes == 0 { lastProgress = now }
        givenBytes += byteCount
    }

    /// For how many nanoseconds the client has read nothing, although there is something. Only progress
    /// since the last look counts, so look regularly.
    mutating func look(unsentBytes: Int, now: UInt64) -> UInt64 {
        let sent = givenBytes - unsentBytes
        if sent != sentBytes || unsentBytes == 0 { (sentBytes, lastProgress) = (sent, now) }
        return now - min(now, lastProgress)
    }
}
