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
