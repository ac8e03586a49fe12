import RaftCore

/// The requested membership changes of one group that haven't begun, in order of arrival.
///
/// A change waits while no leader is known, while the leader can't begin it yet, and while this
/// node waits for the answer of a leader that it has *asked* (forwarded the change to).
/// `Engine+Changes` retries each change until it begins, is refused or reaches its deadline.
struct WaitingChanges {
    /// How many changes of one group may wait.
    private static let limit = 16
    private static let pause = Nanoseconds.milliseconds(20)

    private var changes: [WaitingChange] = []

    var isEmpty: Bool { changes.isEmpty }
    var count: Int { changes.count }
    var isFull: Bool { changes.count >= WaitingChanges.limit }

    subscript(index: Int) -> WaitingChange { changes[index] }

    func contains(where matches: (MembershipChange) -> Bool) -> Bool {
        changes.contains { matches($0.change) }
    }

    mutating func add(_ change: WaitingChange) { changes.append(change) }

    mutating func remove(at index: Int) -> WaitingChange { changes.remove(at: index) }

    mutating func removeAll() -> [WaitingChange] {
        defer { changes = [] }
        return changes
    }

    // MARK: Trying

    /// The change is tried now. If it can't begin, it is tried again after a pause.
    mutating func tried(_ index: Int, now: Instant) {
        changes[index].nextTry = now + WaitingChanges.pause
    }

    /// The leader was asked to begin the change.
    mutating func asked(_ index: Int, _ leader: NodeID, request: UInt64) {
        changes[index].request = request
        changes[index].asked = leader
    }

    /// The position of the change that this request asked `node` to begin.
    func position(of request: UInt64, to node: NodeID) -> Int? {
        changes.firstIndex { $0.request == request && $0.asked == node }
    }

    /// The node that was asked didn't begin the change. Returns when to try again.
    mutating func askAgain(_ index: Int) -> Instant {
        changes[index].request = 0
        return changes[index].nextTry
    }

    /// Removes and returns the changes that were forwarded to `node` and not answered.
    mutating func takeAsked(of node: NodeID) -> [WaitingChange] {
        let taken = changes.filter { $0.isAsked && $0.asked == node }
        if !taken.isEmpty { changes.removeAll { $0.isAsked && $0.asked == node } }
        return taken
    }

    /// When the next retry or deadline of any change is due.
    var nextCheck: Instant { changes.reduce(.never) { min($0, $1.nextCheck) } }
}

/// A membership change that hasn't begun.
struct WaitingChange {
    let change: MembershipChange
    let origin: Origin
    let arrival: Instant
    let deadline: Instant
    fileprivate(set) var nextTry: Instant
    /// The number of the request to the leader in `asked`; 0 if none was asked yet.
    fileprivate var request: UInt64 = 0
    fileprivate var asked = NodeID.none

    init(_ change: MembershipChange, origin: Origin, deadline: Instant, now: Instant) {
        self.change = change
        self.origin = origin
        arrival = now
        self.deadline = deadline
        nextTry = now
    }

    /// A leader was asked and hasn't answered, so it may have begun the change.
    var isAsked: Bool { request != 0 }

    fileprivate var nextCheck: Instant { isAsked ? deadline : min(deadline, nextTry) }
}

/// A requested transfer of leadership whose target doesn't lead yet. `Engine+Transfers` retries it.
struct WaitingTransfer {
    enum Attempt {
        /// The transfer couldn't begin.
        case failed
        /// This node leads and has begun the transfer.
        case begun
        /// The leader was asked to begin it.
        case asked
    }

    let target: NodeID
    let token: RequestToken
    let deadline: Instant
    private(set) var nextTry: Instant
    private var attempts = 0
    /// The target may take over even if nobody waits for it any more.
    private(set) var hasBegun: Bool = false

    init(to target: NodeID, token: RequestToken, deadline: Instant, now: Instant) {
        self.target = target
        self.token = token
        self.deadline = deadline
        nextTry = now
    }

    /// The transfer was tried. Returns when to try again.
    ///
    /// Writes wait during a transfer, so the pause grows if the target answers but doesn't take
    /// over.
    mutating func tried(_ attempt: Attempt, pause: Nanoseconds, now: Instant) -> Instant {
        guard attempt != .failed else {
            // Such an attempt costs nothing, and a flapping link may be up only briefly.
            nextTry = now + Nanoseconds(pause.rawValue / 16)
            return nextTry
        }
        let shift: Int = attempt == .begun ? attempts + 1 : attempts
        (attempts, hasBegun) = (attempts + 1, true)
        nextTry = now + Nanoseconds(pause.rawValue << UInt64(min(shift, 5)))
        return nextTry
    }

    /// Makes the next attempt due at once, with the shortest pause after it.
    mutating func restart(now: Instant) { (attempts, nextTry) = (0, now) }

    var nextCheck: Instant { min(deadline, nextTry) }
}
