/// What a leader knows about one member's log, like `tracker.Progress` in etcd (Raft dissertation,
/// section 3.5). It also counts the bytes in flight, for flow control.
@usableFromInline package struct Progress: Sendable {
    package enum State: UInt8, Sendable {
        /// The leader doesn't know yet where the logs agree. It sends one append at a time until an
        /// answer shows it.
        case probe
        /// Appends are pipelined: `next` runs ahead of `match` by up to the window.
        case replicate
        /// The member needs entries that the log no longer holds. It is offered a snapshot until it
        /// has installed one.
        case snapshot
        /// There is no connection, so nothing is sent.
        case unreachable
    }

    /// The last entry that the member is known to hold durably.
    package internal(set) var match: LogIndex = .zero
    /// The next entry to send.
    package internal(set) var next: LogIndex
    package internal(set) var state: State
    /// A probe or a snapshot offer hasn't been answered yet.
    var isProbeInFlight = false
    /// The member has answered since the leader last looked for silent followers.
    var hasAnswered = false
    /// The member has answered in this term on this connection. It therefore knows who leads, and
    /// its node's support counts for the lease.
    var isFollowing = false
    /// The member has lost entries that it had acknowledged.
    var isForgetful = false
    /// The member is away, or didn't reach `awaitedIndex` in time. Witnesses don't wait for it.
    var isLate = false
    /// The leader's last index when it last set its retry timer.
    var awaitedIndex: LogIndex = .zero
    /// The member has declined a leader transfer, so it isn't asked again before then.
    var declinedUntil: Instant = .zero
    /// The highest commit index that was sent to the member.
    var sentCommit: LogIndex = .zero
    /// The highest read sequence that the member has confirmed.
    var confirmedRead: UInt64 = 0
    /// Bytes of entries that were sent, and how many of them are known to have arrived.
    var sentBytes = 0
    var ackedBytes = 0
    /// Running totals of the bytes sent up to certain entries. They tell how many bytes an
    /// acknowledgement covers. A mark is added only every `markInterval` bytes, which keeps the
    /// list short.
    private var marks: [(last: LogIndex, bytes: Int)] = []
    private var markedBytes = 0
    private static let markInterval = 64 << 10

    var bytesInFlight: Int { sentBytes - ackedBytes }
    /// The index with which the member counts toward a commit: zero if it has lost entries.
    var heldIndex: LogIndex { isForgetful ? .zero : match }

    mutating func sent(upTo last: LogIndex, byteCount: Int) {
        sentBytes += byteCount
        guard sentBytes - markedBytes >= Progress.markInterval else { return }
        markedBytes = sentBytes
        marks.append((last, sentBytes))
    }

    mutating func acknowledged(upTo index: LogIndex) {
        if index.next >= next {
            // Nothing is in flight.
            forgetBytes()
            return
        }
        var arrived = 0
        while arrived < marks.count, marks[arrived].last <= index { arrived += 1 }
        guard arrived > 0 else { return }
        ackedBytes = max(ackedBytes, marks[arrived - 1].bytes)
        marks.removeFirst(arrived)
    }

    /// Everything in flight has arrived or will be sent again.
    mutating func forgetBytes() {
        ackedBytes = sentBytes
        markedBytes = sentBytes
        if !marks.isEmpty { marks.removeAll(keepingCapacity: true) }
    }

    init(next: LogIndex, isReachable: Bool) {
        self.next = next
        state = isReachable ? .probe : .unreachable
    }
}
