/// How long backups and reports hold back the writes of one group. Those that overlap share a pause.
/// Writes then go on for at least half as long, so that no number of callers starves them.
struct SharedPause {
    static let lengthLimit = Nanoseconds.seconds(4)
    private static let callerLimit: Int = 1_024

    private var callers: [UInt64] = []
    /// The callers that hold the group's deadlines, each with the earliest time for which it may read.
    private var holds: [(id: UInt64, time: GroupTime)] = []
    private var start: Instant = .zero
    private(set) var end: Instant = .zero

    /// When the next pause may begin.
    var nextStart: Instant { end + Nanoseconds((end - start).rawValue / 2) }

    /// Returns false if the caller must wait.
    mutating func join(_ id: UInt64, for length: Nanoseconds, at now: Instant) -> Bool {
        if now >= end {
            guard now >= nextStart else { return false }
            callers = []
            holds = []
            start = now
        }
        if !callers.contains(id), callers.count < Self.callerLimit { callers.append(id) }
        end = max(end, start + min(length, Self.lengthLimit))
        return true
    }

    /// No deadline after this time may run. Nil if no caller holds deadlines.
    func heldTime(at now: Instant) -> GroupTime? { now < end ? holds.lazy.map(\.time).min() : nil }

    /// Holds the deadlines after `time`, if the caller shares the pause.
    mutating func hold(_ id: UInt64, after time: GroupTime) {
        holds.removeAll { $0.id == id }
        if callers.contains(id) { holds.append((id, time)) }
    }

    /// Returns whether that has ended the pause.
    mutating func leave(_ id: UInt64, at now: Instant) -> Bool {
        callers.removeAll { $0 == id }
        holds.removeAll { $0.id == id }
        guard callers.isEmpty, now < end else { return false }
        end = now
        return true
    }
}
