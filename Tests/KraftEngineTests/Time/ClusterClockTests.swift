import RaftCore
import Testing

@testable import KraftEngine

@Suite("A node's estimate of the time")
struct ClusterClockTests {
    private static let hour: UInt64 = 3_600_000
    private static let noon: UInt64 = 1_800_000_000_000

    private func time(_ milliseconds: UInt64) -> GroupTime {
        GroupTime(milliseconds: milliseconds)
    }
    private func at(_ milliseconds: UInt64) -> Instant {
        Instant(nanoseconds: 5_000_000_000 + milliseconds * 1_000_000)
    }

    /// Reports every second from `start` to `end` what the wall clocks of three nodes show: that of this
    /// node `own` milliseconds ahead, the others right.
    private func run(
        _ clock: inout ClusterClock, seconds: ClosedRange<UInt64>, own: Int64 = 0,
        others: [Int64] = [0, 0]
    ) {
        for second in seconds {
            let right = Int64(ClusterClockTests.noon + second * 1_000)
            let now = at(second * 1_000)
            clock.report(wall: time(UInt64(right + own)), now: now)
            _ = clock.correct(
                by: others.map { time(UInt64(right + $0)) }, nodes: others.count + 1, now: now)
        }
    }

    private func error(_ clock: ClusterClock, after seconds: UInt64) -> Int64 {
        let shown = clock.time(at: at(seconds * 1_000)).milliseconds
        return Int64(shown) - Int64(ClusterClockTests.noon + seconds * 1_000)
    }

    private static let hours: Int64 = 3 * 3_600_000

    @Test("It continues between two reports, and knows when it will show a time")
    func runs() {
        var clock = ClusterClock(now: at(0))
        run(&clock, seconds: 0...0)
        #expect(clock.time(at: at(1_500)) == time(ClusterClockTests.noon + 1_500))
        #expect(clock.instant(of: time(ClusterClockTests.noon + 40), now: at(10)) == at(40))
        #expect(clock.instant(of: time(5), now: at(10)) == at(10), "overdue")
        #expect(clock.instant(of: .never, now: at(10)) == .never)
        // A correction may let a distant time come sooner.
        let hour = clock.instant(of: time(ClusterClockTests.noon + 3_600_000), now: at(0))
        #expect(hour == at(3_600_000 * 995 / 1_000))
    }

    @Test(
        "A wall clock that jumps doesn't move it, as long as a majority shows the time",
        arguments: [hours, -16 * hours])
    func jump(by jump: Int64) {
        var clock = ClusterClock(now: at(0))
        run(&clock, seconds: 0...10)
        run(&clock, seconds: 11...60, own: jump)
        #expect(error(clock, after: 60) == 0)
        run(&clock, seconds: 61...120, others: [jump, 0])
        #expect(error(clock, after: 120) == 0)
    }

    @Test(
        "Without other nodes, it follows a jump by half a percent, but one ahead fully once it is steady",
        arguments: [hours, -16 * hours])
    func alone(by jump: Int64) {
        var clock = ClusterClock(now: at(0))
        run(&clock, seconds: 0...0, others: [])
        run(&clock, seconds: 1...10, own: jump, others: [])
        #expect(error(clock, after: 10) == (jump > 0 ? 50 : -50))
        run(&clock, seconds: 11...60, own: jump, others: [])
        #expect(error(clock, after: 60) == (jump > 0 ? jump : -300))
        #expect(
            clock.recentJump(at: at(60_000))?.milliseconds == (jump > 0 ? UInt64(jump) - 50 : nil))
        #expect(clock.recentJump(at: at(71_000)) == nil)
    }

    @Test("A single wall clock that keeps jumping isn't followed")
    func unsteady() {
        var clock = ClusterClock(now: at(0))
        run(&clock, seconds: 0...0, others: [])
        for round in UInt64(0)..<10 {
            let own: Int64 = ClusterClockTests.hours * Int64(1 + round % 2)
            run(&clock, seconds: (6 * round + 1)...(6 * round + 6), own: own, others: [])
        }
        #expect(error(clock, after: 60) == 300)
    }

    @Test(
        "If the wall clocks of a majority are ahead, the machines were suspended: it follows at once"
    )
    func suspended() {
        var clock = ClusterClock(now: at(0))
        run(&clock, seconds: 0...10)
        run(
            &clock, seconds: 11...11, own: ClusterClockTests.hours,
            others: [ClusterClockTests.hours, 0])
        #expect(error(clock, after: 11) == ClusterClockTests.hours)
        // It is never set back, but runs slower.
        run(&clock, seconds: 12...21)
        #expect(error(clock, after: 21) == ClusterClockTests.hours - 50)
    }

    @Test("A small error of its own is corrected for good")
    func drift() {
        var clock = ClusterClock(now: at(0))
        // The monotonic clock is a tenth of a percent slow.
        for second in UInt64(0)...600 {
            clock.report(
                wall: time(ClusterClockTests.noon + second * 1_001), now: at(second * 1_000))
            _ = clock.correct(by: [], nodes: 1, now: at(second * 1_000))
        }
        #expect(clock.time(at: at(600_000)) == time(ClusterClockTests.noon + 600_600))
    }

    @Test("If all have just started, one wrong wall clock of three, or two of five, isn't believed")
    func settles() {
        let noon = ClusterClockTests.noon
        let wrong = noon + 3 * ClusterClockTests.hour
        func settle(_ own: UInt64, _ others: [UInt64], of nodes: Int) -> (UInt64, Bool) {
            var clock = ClusterClock(now: at(0))
            clock.report(wall: time(own), now: at(0))
            _ = clock.correct(by: others.map { time($0) }, nodes: nodes, now: at(0))
            return (clock.time(at: at(0)).milliseconds, clock.isSettled)
        }
        #expect(settle(wrong, [noon, noon + 2], of: 3) == (noon + 2, true))
        #expect(settle(wrong, [noon], of: 3) == (noon, false), "which one is wrong?")
        #expect(settle(noon, [noon + 2], of: 3) == (noon, true), "the third doesn't matter")
        #expect(settle(wrong, [], of: 3) == (wrong, false), "no majority")
        #expect(settle(noon, [wrong, wrong, noon + 1, noon + 2], of: 5) == (noon + 2, true))
        #expect(settle(noon, [wrong, wrong], of: 5) == (noon, false))
        #expect(settle(noon, [noon, noon - 5, wrong], of: 5) == (noon, true))
        #expect(settle(noon, [noon, wrong, wrong], of: 5) == (noon, false))
        #expect(settle(noon, [noon, noon], of: 4) == (noon, true))
        #expect(settle(wrong, [noon], of: 5) == (noon, false))
        #expect(settle(wrong, [], of: 1) == (wrong, true), "there is no other")
        #expect(settle(5_000, [noon], of: 3) == (noon, false), "a clock that begins in 1970")
    }

    /// A clock that has just started, with its own wall clock and perhaps others.
    private func started(_ own: UInt64, _ others: [UInt64], of nodes: Int) -> ClusterClock {
        var clock = ClusterClock(now: at(0))
        #expect(!clock.isWaiting, "without a wall clock there is nothing to wait for")
        clock.report(wall: time(own), now: at(0))
        _ = clock.correct(by: others.map { time($0) }, nodes: nodes, now: at(0))
        return clock
    }

    @Test("It waits for other clocks when it has started, and longer if those that it knows differ")
    func waits() {
        let noon = ClusterClockTests.noon
        let early = noon - 48 * ClusterClockTests.hour
        #expect(!started(noon, [], of: 1).isWaiting)
        #expect(!started(noon, [noon], of: 3).isWaiting)
        #expect(started(noon, [], of: 3).waitsUntil == at(2_000))
        #expect(started(5_000, [], of: 1).waitsUntil == at(2_000), "a clock that begins in 1970")

        var clock = started(early, [noon], of: 3)
        #expect(clock.waitsUntil == at(10_000))
        _ = clock.correct(by: [time(noon + 9_999)], nodes: 3, now: at(9_999))
        #expect(clock.isWaiting)
        _ = clock.correct(by: [time(noon + 10_000)], nodes: 3, now: at(10_000))
        #expect(!clock.isWaiting && clock.isGuessing && !clock.isSettled)
        #expect(clock.time(at: at(10_000)) == time(early + 10_000))
        // It stays with its guess until it knows more.
        clock.report(wall: time(noon), now: at(11_000))
        _ = clock.correct(by: [time(early)], nodes: 3, now: at(11_000))
        #expect(clock.isGuessing)
        _ = clock.correct(by: [time(early), time(noon)], nodes: 3, now: at(11_000))
        #expect(clock.isSettled && clock.time(at: at(11_000)) == time(noon))
    }

    @Test("Each clock that it gets to know, and that differs, makes it wait again")
    func waitsAgain() {
        let noon = ClusterClockTests.noon
        var clock = started(noon, [], of: 5)
        _ = clock.correct(by: [], nodes: 5, now: at(2_000))
        #expect(clock.isGuessing)
        _ = clock.correct(by: [time(noon + 3_000)], nodes: 5, now: at(3_000))
        #expect(clock.isGuessing, "it agrees")
        _ = clock.correct(by: [time(noon + 4_000), time(5 * noon / 4)], nodes: 5, now: at(4_000))
        #expect(clock.waitsUntil == at(14_000))
        _ = clock.correct(
            by: [time(noon + 5_000), time(5 * noon / 4), time(noon + 5_000)], nodes: 5,
            now: at(5_000))
        #expect(clock.isSettled)
    }

    @Test("Another node whose clock is settled can tell it the time, until it is settled itself")
    func told() {
        let noon = ClusterClockTests.noon
        var clock = started(noon - ClusterClockTests.hour, [noon], of: 3)
        // Zero: the other node doesn't know the time either.
        let isSet = [GroupTime.zero, time(noon), time(noon + 5_000)].map {
            clock.settle(at: $0, now: at(0))
        }
        #expect(isSet == [false, true, false])
        #expect(clock.isSettled && clock.time(at: at(0)) == time(noon))
        // Two clocks that differ still say nothing.
        clock.report(wall: time(noon - ClusterClockTests.hour), now: at(10_000))
        _ = clock.correct(by: [time(noon + 10_000)], nodes: 3, now: at(10_000))
        #expect(error(clock, after: 10) == 0)
    }

    @Test("Who settled with a node whose clock is behind follows once it knows the others")
    func settledBehind() {
        var clock = ClusterClock(now: at(0))
        run(&clock, seconds: 0...0, others: [-ClusterClockTests.hours])
        #expect(error(clock, after: 0) == -ClusterClockTests.hours)
        run(&clock, seconds: 1...1, others: [-ClusterClockTests.hours, 0])
        #expect(error(clock, after: 1) == 0)
    }

    @Test("The clock of a group that is ahead runs on, one percent slower")
    func lead() {
        let lead = ClockLead(time: time(ClusterClockTests.noon), since: at(0))
        #expect(lead.time(at: at(0)) == time(ClusterClockTests.noon))
        #expect(lead.time(at: at(100_000)) == time(ClusterClockTests.noon + 99_000))
        #expect(lead.instant(of: time(ClusterClockTests.noon + 99_000)) == at(100_000))
        #expect(lead.instant(of: time(5)) == at(0))
        #expect(lead.instant(of: .never) == .never)
    }

    @Test("A span is added and taken away in milliseconds, and ends at the limits")
    func arithmetic() {
        #expect(time(5) + .milliseconds(7) == time(12))
        #expect(time(5) + .microseconds(1) == time(6), "rounded up")
        #expect(time(5) + .milliseconds(-7) == .zero)
        #expect(time(5) + .seconds(Int64.max) == .never)
        #expect(time(5) + .seconds(Int64.min) == .zero)
        #expect(time(.max - 1) + .seconds(1) == .never)
        #expect(time(12) - time(5) == .milliseconds(7))
        #expect(time(5) - time(12) == .milliseconds(-7))
    }
}
