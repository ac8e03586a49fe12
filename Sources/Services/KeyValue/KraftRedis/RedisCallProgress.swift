/// Tracks which commands of a `RedisRun.Call` are in flight, and where each is in the call's bytes.
/// A call is a batch of one client's Redis commands for one Raft group.
///
/// Normally all commands are in flight together. If a transaction has locked one of their keys, the
/// group refuses the whole batch. The window of commands in flight is then halved, so that the
/// commands before the locked key can proceed. Each window that completes doubles it again.
struct RedisCallProgress: Sendable {
    /// How many commands the call has.
    var count = 1
    /// The offset of each command. Empty until commands are deferred, because that is rare.
    var starts: [Int] = []
    /// The commands before this index have ended. `0 <= endedCount <= count`.
    private var endedCount = 0
    /// The most commands in flight at once. Nil for no limit.
    private var openLimit: Int?

    /// The commands that are under way.
    var open: Range<Int> {
        let rest = count - endedCount
        return endedCount..<(endedCount + min(rest, openLimit ?? rest))
    }

    /// The byte range of some of the commands.
    ///
    /// - `all`: the byte range of all commands.
    func position(of commands: Range<Int>, in all: Range<Int>) -> Range<Int> {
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
