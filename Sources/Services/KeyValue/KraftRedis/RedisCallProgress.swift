/// Which commands of a call are under way, and where each is in the call's bytes.
struct RedisCallProgress: Sendable {
    /// How many commands the call has.
    var count = 1
    /// Where each of them begins. Empty until some are put off, because that is rare.
    var starts: [Int] = []
    private var endedCount = 0
    /// How many of the others are under way. Nil for all of them.
    private var openLimit: Int?

    /// The commands that are under way.
    var open: Range<Int> {
        let rest = count - endedCount
        return endedCount..<(endedCount + min(rest, openLimit ?? rest))
    }

    /// Where some of the commands are.
    ///
    /// - `all`: where all of them are.
    func place(of commands: Range<Int>, in all: Range<Int>) -> Range<Int> {
        func start(of command: Int) -> Int {
            if command == 0 { return all.lowerBound }
            return command == count ? all.upperBound : starts[command]
        }
        return start(of: commands.lowerBound)..<start(of: commands.upperBound)
    }

    /// Puts off half of the commands that are under way. Returns false if that is only one.
    mutating func divide() -> Bool {
        guard open.count > 1 else { return false }
        openLimit = open.count / 2
        return true
    }

    /// The commands that were under way have ended. Returns false if there are no others.
    mutating func advance() -> Bool {
        endedCount = open.upperBound
        // There may be fewer locks in the way now.
        openLimit = openLimit.map { $0 * 2 }
        return endedCount < count
    }
}
