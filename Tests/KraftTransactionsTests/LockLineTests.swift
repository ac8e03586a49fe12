import RaftCore
import Testing

@testable import KraftTransactions

@Suite("The line for a group's locks")
struct LockLineTests {
    private struct Line {
        var line = LockLine()
        var now = Instant.zero
        var insisting: Set<Int> = []

        /// A higher number is a younger attempt.
        mutating func lock(_ number: Int, _ keys: KeyBytes...) -> [Int] {
            signed(line.lock(keys, for: id(number), number, at: now, until: .never))
        }

        mutating func read(_ number: Int, _ keys: KeyBytes...) -> [Int] {
            signed(line.lock([], reading: keys, for: id(number), number, at: now, until: .never))
        }

        mutating func pass(_ number: Int, _ keys: KeyBytes...) -> [Int] {
            signed(line.pass(keys, number, at: now, until: .never))
        }

        mutating func leave(_ number: Int) -> [Int] { signed(line.leave(id(number), at: now)) }

        mutating func wait(_ milliseconds: UInt64) -> [Int] {
            now = now + .milliseconds(milliseconds)
            return signed(line.tick(at: now))
        }

        private func id(_ number: Int) -> TransactionID {
            TransactionID(process: 7, number: 0).inLine(
                since: GroupTime(milliseconds: UInt64(number)), insists: insisting.contains(number))
        }

        /// Negative for those that are turned away, and below -100 if the line is too long.
        private func signed(_ turns: [LockLine.Turn]) -> [Int] {
            turns.map {
                switch $0 {
                case .propose(let number): number
                case .turnAway(let number): -number
                case .crowdOut(let number): -100 - number
                }
            }
        }
    }

    @Test func `readers share a key, and a writer gets its turn among them`() {
        var line = Line()
        #expect([line.read(3, "a"), line.read(2, "a"), line.lock(1, "a")] == [[3], [2], [-1]])
        #expect([line.lock(4, "a"), line.read(5, "a"), line.read(6, "a")] == [[], [], []])
        #expect([line.leave(2), line.leave(3), line.leave(4)] == [[], [4], [5, 6]])
    }

    @Test
    func `an attempt that insists waits for a younger holder, at the cost of younger waiters`() {
        var line = Line(insisting: [1])
        #expect([line.lock(2, "a"), line.lock(1, "a", "b")] == [[2], []])
        // Either may be what attempt 2 waits for in another group.
        #expect([line.lock(3, "b"), line.lock(4, "b"), line.wait(8)] == [[], [], []])
        #expect([line.wait(4), line.leave(2)] == [[-3], [1]])
        #expect([line.wait(8), line.wait(4), line.leave(1)] == [[], [-4], []])
        #expect(line.line.isEmpty)
    }

    @Test func `the oldest waiter is next, and one that is older than the holder doesn't wait`() {
        var line = Line()
        let arrivals = [line.lock(2, "a"), line.lock(5, "a"), line.lock(3, "a", "b")]
        #expect(arrivals == [[2], [], []])
        // The key is free, but an older one waits for it.
        let later = [line.lock(4, "b"), line.lock(6, "c"), line.lock(1, "a")]
        #expect(later == [[], [6], [-1]])
        let turns = [line.leave(2), line.leave(3)]
        #expect(turns == [[3], [4, 5]])
    }

    @Test func `a write goes right behind the holder, and keeps nothing`() {
        var line = Line()
        let arrivals = [
            line.lock(1, "a"), line.lock(2, "a"), line.pass(90, "a"), line.pass(91, "b"),
            line.pass(92, "a"), line.lock(3, "a"),
        ]
        #expect(arrivals == [[1], [], [], [91], [], []])
        let turns = [line.leave(1), line.leave(2), line.leave(3)]
        #expect(turns == [[90, 92, 2], [3], []])
        #expect(line.line.isEmpty)
    }

    @Test func `a write of several keys keeps others from them until all are free`() {
        var line = Line()
        let arrivals = [
            line.lock(1, "a"), line.lock(2, "b"), line.lock(3, "a", "c"), line.pass(90, "a", "b"),
            line.pass(91, "c"),
        ]
        #expect(arrivals == [[1], [2], [], [], [91]])
        let turns = [line.leave(1), line.leave(2)]
        #expect(turns == [[], [90, 3]])
    }

    @Test func `one that withdraws frees those behind it`() {
        var line = Line()
        _ = [line.lock(1, "a"), line.lock(2, "a", "b"), line.lock(3, "b")]
        let turns = line.leave(2)
        #expect(turns == [-2, 3])
    }

    @Test func `no wait and no holder lasts, and a line that stands still takes no more`() {
        var line = Line()
        _ = [line.lock(1, "a"), line.lock(2, "a"), line.pass(90, "a")]
        let crowded = [line.wait(301), line.lock(3, "a")]
        #expect(crowded == [[], [-103]])
        let ends = [line.wait(150), line.lock(4, "a"), line.wait(50), line.wait(500)]
        #expect(ends == [[90, -102], [], [4], []])
        #expect(line.line.isEmpty)
    }

    @Test func `a query gets a moment without locks, which ends although it goes on asking`() {
        var line = Line()
        _ = [line.lock(1, "a"), line.lock(2, "a")]
        line.line.makeRoom(at: line.now)
        let held = [line.lock(3, "b"), line.leave(1), line.wait(5)]
        #expect(held == [[], [2], []])
        line.line.makeRoom(at: line.now)
        let gap = [line.leave(2), line.wait(5)]
        #expect(gap == [[], []])
        line.line.makeRoom(at: line.now)
        let after = line.wait(5)
        #expect(after == [3])
    }
}
