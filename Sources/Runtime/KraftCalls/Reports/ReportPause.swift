/// How long reports hold back the writes of one group. Reports that overlap share a pause. Writes then
/// go on for at least half as long, so that no number of reports starves them.
struct ReportPause {
    private static let lengthLimit = Nanoseconds.seconds(4)
    private static let reportLimit: Int = 1_024

    private var reports: [UInt64] = []
    private var start: Instant = .zero
    private(set) var end: Instant = .zero

    /// When the next pause may begin.
    var nextStart: Instant { end + Nanoseconds((end - start).rawValue / 2) }

    /// Returns false if the report must wait.
    mutating func join(_ id: UInt64, for length: Nanoseconds, at now: Instant) -> Bool {
        if now >= end {
            guard now >= nextStart else { return false }
            reports = []
            start = now
        }
        if !reports.contains(id), reports.count < Self.reportLimit { reports.append(id) }
        end = max(end, start + min(length, Self.lengthLimit))
        return true
    }

    /// Returns whether that has ended the pause.
    mutating func leave(_ id: UInt64, at now: Instant) -> Bool {
        reports.removeAll { $0 == id }
        guard reports.isEmpty, now < end else { return false }
        end = now
        return true
    }
}
