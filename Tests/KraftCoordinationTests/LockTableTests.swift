import KraftMachines
import Testing

@testable import KraftCoordination

@Suite struct LockTableTests {
    private struct Table {
        var locks = LockTable()

        @discardableResult
        mutating func apply(_ action: LockCommand.Action, at time: UInt64) -> UInt64? {
            wait(until: time)
            let context = ApplyContext(index: .zero, time: GroupTime(milliseconds: time))
            guard case .held(let token) = locks.apply(LockCommand("l", action), at: context) else {
                return nil
            }
            return token
        }

        @discardableResult
        mutating func acquire(_ owner: String, queueTTL: UInt64 = 10, at time: UInt64) -> UInt64? {
            apply(.acquire(.init(owner: owner, nonce: 0), ttl: 100, queueTTL: queueTTL), at: time)
        }

        /// Applies the entries that the table asks for until then.
        mutating func wait(until time: UInt64) {
            while let next = locks.nextDeadline, next.milliseconds <= time {
                locks.advance(at: ApplyContext(index: .zero, time: next))
            }
        }

        var status: LockStatus? { locks.answer(LockQuery(name: "l")) }
    }

    @Test func `waiters take turns in their order, and dead ones are passed over`() throws {
        var table = Table()
        let first = table.acquire("a", at: 1)
        #expect(table.acquire("a", at: 2) == first)
        for owner in ["dead", "b", "gone", "c"] { #expect(table.acquire(owner, at: 3) == nil) }
        table.acquire("gone", queueTTL: 0, at: 4)
        for owner in ["c", "b"] { table.acquire(owner, at: 12) }
        table.apply(.release(token: try #require(first)), at: 14)
        #expect(table.status?.claimant.owner == "b")
        #expect(try #require(table.status?.token) > #require(first))
        // It has died too, and holds the lock only for the rest of its lease in the queue.
        #expect(table.acquire("c", at: 21) == nil)
        #expect(table.acquire("c", at: 22) != nil)
    }

    @Test func `a token is valid until its lease ends, and no longer after a recovery`() throws {
        var table = Table()
        let granted = table.acquire("a", at: 1)
        let token = try #require(granted)
        #expect(table.apply(.renew(token: token), at: 100) == token)
        #expect(table.apply(.check(token: token), at: 199) == token)
        #expect(table.apply(.check(token: token), at: 200) == nil)
        #expect(table.apply(.renew(token: token), at: 200) == nil)
        let again = table.acquire("b", at: 200)
        table.locks.skipIdentifiers(upTo: GroupTime(milliseconds: 210))
        #expect(table.apply(.check(token: try #require(again)), at: 210) == nil)
        #expect(table.apply(.check(token: 0), at: 210) == nil)
        let later = table.acquire("c", at: 100)
        #expect(try #require(later) > 210 << 10)
    }

    @Test func `a jump of the group's clock takes no lock from its holder`() throws {
        var table = Table()
        let token = table.acquire("a", at: 1)
        let jumped = GroupTime(milliseconds: 3_600_000)
        #expect(table.locks.answer(LockQuery(name: "l"), at: jumped)?.remainingMilliseconds == 75)
        table.locks.advance(at: ApplyContext(index: .zero, time: jumped))
        #expect(table.apply(.check(token: try #require(token)), at: 3_600_074) == token)
        #expect(table.acquire("b", at: 3_600_075) != nil)
    }

    @Test(arguments: [false, true])
    func `the entries of failed leaders hardly age a lease that is kept alive`(isKept: Bool) throws
    {
        var table = Table()
        let granted = table.apply(
            .acquire(.init(owner: "a", nonce: 0), ttl: 10_000, queueTTL: 0), at: 1)
        let token = try #require(granted)
        table.apply(isKept ? .keepAlive(token: token) : .renew(token: token), at: 1)
        for time in stride(from: UInt64(1_500), through: 30_000, by: 1_500) {
            table.locks.advance(at: ApplyContext(index: .zero, time: GroupTime(milliseconds: time)))
        }
        #expect(table.apply(.check(token: token), at: 38_000) == (isKept ? token : nil))
        #expect(table.apply(.check(token: token), at: 39_000) == nil)
    }

    @Test func `a renewal wakes no long poll, and a grant none of another prefix`() throws {
        var table = Table()
        let granted = table.acquire("a", at: 1)
        let (token, mark) = (try #require(granted), table.locks.longPollMark)
        for (prefix, waits) in [("", false), ("web/", true)] {
            let query = LockQuery(name: prefix, wait: .whileMark(0), list: .init())
            #expect((table.locks.longPollTimeout(for: query) != nil) == waits)
        }
        table.apply(.renew(token: token), at: 2)
        #expect(table.locks.longPollMark == mark)
        table.apply(.release(token: token), at: 3)
        #expect(mark != 0 && table.locks.longPollMark == 0)
    }

    @Test func `locks that nobody uses are removed, and a full node takes their commands`() throws {
        var table = Table()
        table.acquire("a", at: 1)
        table.wait(until: 500)
        #expect(table.locks.stateSize?.keyCount == 0 && table.locks.nextDeadline == nil)
        #expect(![UInt8]().withUnsafeBytes(LockTable.addsData(encoded:)))
    }
}
