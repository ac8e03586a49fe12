/// Numbers a session's commands, and limits how many are in flight to what a group can remember: a number is issued
/// once the one 256 before it has been given back.
struct SessionNumbers: Sendable {
    static let limit = 256

    private var next: UInt64 = 1
    /// The lowest number that hasn't been given back.
    private var lowest: UInt64 = 1
    /// Which numbers from `lowest` on have been given back, by their remainder.
    private var isBack = [Bool](repeating: false, count: SessionNumbers.limit)

    var hasRoom: Bool { next - lowest < UInt64(SessionNumbers.limit) }

    mutating func take() -> UInt64 {
        defer { next += 1 }
        return next
    }

    mutating func giveBack(_ number: UInt64) {
        let limit = UInt64(SessionNumbers.limit)
        isBack[Int(number % limit)] = true
        while lowest < next, isBack[Int(lowest % limit)] {
            isBack[Int(lowest % limit)] = false
            lowest += 1
        }
    }
}
