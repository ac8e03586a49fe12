/// Counts the answers that the Redis port's clients haven't read yet, and applies backpressure: a
/// `RedisConnection` executes no more commands while `allowsMore` is false.
struct UnreadAnswers {
    /// A client with this many unread bytes gets no further answers until it reads.
    private static let clientLimitBytes = 4 << 20
    /// At this total, only clients that have read everything get further answers.
    private let limitBytes: Int
    private(set) var byteCount = 0

    init(limitBytes: Int) { self.limitBytes = limitBytes }

    /// The size of one client's unread answers has changed.
    mutating func change(from old: Int, to new: Int) { byteCount += new - old }

    /// Whether a client may get further answers.
    ///
    /// - `ownByteCount`: the size of this client's unread answers.
    func allowsMore(_ ownByteCount: Int) -> Bool {
        ownByteCount == 0
            || ownByteCount < UnreadAnswers.clientLimitBytes && byteCount < limitBytes
    }
}

/// Detects a client that has stopped reading its answers. Slow reading counts as progress.
struct ReadingWatch {
    private var givenBytes = 0
    private var sentBytes = 0
    private var lastProgress: UInt64 = 0

    /// Records that answers were passed to the socket.
    ///
    /// - `unsentBytes`: the bytes of earlier answers that haven't reached the client yet.
    mutating func add(_ byteCount: Int, unsentBytes: Int, now: UInt64) {
        if unsentBytes == 0 { lastProgress = now }
        givenBytes += byteCount
    }

    /// Returns for how many nanoseconds the client has read nothing although answers wait. Progress
    /// is noticed only here, so call this regularly.
    mutating func look(unsentBytes: Int, now: UInt64) -> UInt64 {
        let sent = givenBytes - unsentBytes
        if sent != sentBytes || unsentBytes == 0 { (sentBytes, lastProgress) = (sent, now) }
        return now - min(now, lastProgress)
    }
}
