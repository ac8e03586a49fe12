/// Issues the sequence numbers of one session from a sliding window. A group recognizes a retried
/// command by its session and number. Used by `SessionPool` and `SessionWindow`.
///
/// A group remembers the replies to only `limit` consecutive numbers of a session. So number `n` is
/// issued only after all numbers up to `n - limit` have been given back, and no command in flight
/// can leave the group's window.
struct SessionNumbers: Sendable {
    static let limit = 256

    /// The next number to issue. `lowest <= next <= lowest + limit`.
    private var next: UInt64 = 1
    /// The lowest number that hasn't been given back.
    private var lowest: UInt64 = 1
    /// A ring, indexed by number modulo `limit`: which numbers in `lowest..<next` have been given
    /// back.
    private var isBack = [Bool](repeating: false, count: SessionNumbers.limit)

    /// How many numbers can be issued now.
    var room: Int { SessionNumbers.limit - Int(next - lowest) }
    var hasRoom: Bool { room > 0 }

    /// Issues the next numbers, and returns the first. Requires `count <= room`.
    mutating func take(_ count: Int = 1) -> UInt64 {
        defer { next += UInt64(count) }
        return next
    }

    /// Releases a number whose command won't be sent again. Call it once for each issued number.
    mutating func giveBack(_ number: UInt64) {
        let limit = UInt64(SessionNumbers.limit)
        isBack[Int(number % limit)] = true
        while lowest < next, isBack[Int(lowest % limit)] {
            isBack[Int(lowest % limit)] = false
            lowest += 1
        }
    }
}
