import Testing

@testable import KraftMultiRaft
@testable import KraftServer

@Suite("Sending clients away")
struct ServingWatchTests {
    /// Observes one condition each second. Returns the seconds at which clients are sent away, and
    /// those during which they are refused.
    private func run(_ phases: (ServingWatch.Condition, seconds: Int)...)
        -> (dismissals: [Int], refusals: [Int])
    {
        var watch = ServingWatch()
        var (dismissals, refusals): ([Int], [Int]) = ([], [])
        let conditions = phases.flatMap { Array(repeating: $0.0, count: $0.seconds) }
        for (second, condition) in conditions.enumerated() {
            let now: Instant = .zero + .seconds(UInt64(100 + second))
            if watch.observe(condition, at: now) { dismissals.append(second) }
            if watch.refusal != nil { refusals.append(second) }
        }
        return (dismissals, refusals)
    }

    @Test func `an idle node and short elections send nobody away`() {
        let found = run((.serving, 60), (.leaderless, 5), (.serving, 1), (.leaderless, 5))
        #expect(found == ([], []))
    }

    @Test func `five seconds without a leader close connections once, until there is one`() {
        #expect(
            run((.leaderless, 8), (.serving, 2), (.leaderless, 6)) == ([5, 15], [5, 6, 7, 15]))
    }

    @Test func `a drain closes connections ever more rarely, and its end does so at once`() {
        #expect(run((.leaving, 10), (.left, 20)) == ([0, 1, 2, 4, 8, 10], Array(0..<30)))
    }

    @Test func `a node takes clients again after its drain was cancelled`() {
        #expect(run((.leaving, 1), (.serving, 9)) == ([0], [0]))
    }
}
