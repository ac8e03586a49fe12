import KraftMultiRaft

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The headers that every HTTP response has: `Date`, `Kraft-Node`, and the security headers for
/// browsers and caches. `HTTPPort` keeps them encoded, and rebuilds them only when the date's second changes.
struct AnswerFields {
    /// A cache takes only `Authorization` for a credential, and can't know when a value changes. This line
    /// comes first, so that a route with a rule of its own can leave it out.
    static let cacheRule: [UInt8] = Array("Cache-Control: no-store\r\n".utf8)

    private let node: String
    private var text: [UInt8] = []
    /// When the text must be updated.
    private var due: UInt64 = 0

    init(node: NodeID) { self.node = "\(node)" }

    /// The encoded header lines. `now` is in nanoseconds on the event loop's clock.
    mutating func lines(now: UInt64) -> [UInt8] {
        guard now >= due || text.isEmpty else { return text }
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        text = Array("Date: \(AnswerFields.date(Int(time.tv_sec)))\r\nKraft-Node: \(node)\r\n".utf8)
        text += BrowserPolicy.answerFields.utf8
        text = AnswerFields.cacheRule + text
        due = now + 1_000_000_000 - UInt64(time.tv_nsec)
        return text
    }

    private static let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]

    /// A date in the format of HTTP (RFC 9110, section 5.6.7).
    static func date(_ unixSeconds: Int) -> String {
        var seconds = time_t(unixSeconds)
        var parts = tm()
        gmtime_r(&seconds, &parts)
        func two(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
        return "\(days[Int(parts.tm_wday)]), \(two(parts.tm_mday)) \(months[Int(parts.tm_mon)]) "
            + "\(parts.tm_year + 1900) \(two(parts.tm_hour)):\(two(parts.tm_min)):"
            + "\(two(parts.tm_sec)) GMT"
    }
}
