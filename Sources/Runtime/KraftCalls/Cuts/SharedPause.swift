/// How long backups and reports hold back the writes of one group. Those that overlap share a pause.
/// Writes then go on for at least half as long, so that no number of callers starves them.
struct SharedPause {
    static let lengthLimit = Nanoseconds.seconds(4)
    private static let callerLimit: Int = 1_024

    private var callers: [UInt64] = []
    private var start: Instant = .zero
    private(set) var end: Instant = .zero

    /// When the next pause may begin.
    var nextStart: Instant { end + Nanoseconds((end - start).rawValue / 2) }

    /// Returns false if the caller must wait.
    mutating func join(_ id: UInt64, for length: Nanoseconds, at now: Instant) -> Bool {
        if now >= end {
            guard now >= nextStart else { return false }
            callers = []
            start = now
        }
        if !callers.contains(id), callers.count < Self.callerLimit { callers.append(id) }
        end = max(end, start + min(length, Self.lengthLimit))
        return true
    }

    /// Returns whether that has ended the pause.
    mutating func leave(_ id: UInt64, at now: Instant) -> Bool {
        callers.removeAll { $0 == id }
        guard callers.isEmpty, now < end else { return false }
        end = now
        return true
    }
}
