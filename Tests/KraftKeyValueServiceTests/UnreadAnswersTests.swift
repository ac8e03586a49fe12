import Testing

@testable import KraftKeyValueService
@testable import KraftServer

@Suite("Answers that Redis clients haven't read")
struct UnreadAnswersTests {
    private static let second: UInt64 = 1_000_000_000

    @Test("may be read slowly, but not left for long")
    func slowly() {
        var watch = ReadingWatch()
        var now = 100 * Self.second
        watch.add(1_000, unsentBytes: 0, now: now)
        // One byte every 50 seconds.
        for unsent in (500..<1_000).reversed() {
            now += 50 * Self.second
            let idle = watch.look(unsentBytes: unsent, now: now)
            #expect(idle == 0)
        }
        now += 50 * Self.second
        let still = watch.look(unsentBytes: 500, now: now)
        #expect(still == 50 * Self.second)
        // Further answers are no sign that the client reads.
        watch.add(100, unsentBytes: 500, now: now)
        now += 50 * Self.second
        let left = watch.look(unsentBytes: 600, now: now)
        #expect(left == 100 * Self.second)
    }

    @Test("count from when they were sent, however long the client was idle before")
    func idle() {
        var watch = ReadingWatch()
        watch.add(10, unsentBytes: 0, now: 0)
        _ = watch.look(unsentBytes: 0, now: Self.second)
        // What was sent before may fill the connection, so that nothing more goes out.
        watch.add(10, unsentBytes: 0, now: 3_600 * Self.second)
        let idle = watch.look(unsentBytes: 10, now: 3_601 * Self.second)
        #expect(idle == Self.second)
    }

    @Test("are limited for each client, and for all together")
    func limits() {
        let answers = AnswerQueue(limitBytes: KraftServer.bodyBudgetBytes)
        var share = 0
        #expect(answers.allowsMore(unreadBytes: 1 << 20))
        #expect(!answers.allowsMore(unreadBytes: 4 << 20))
        answers.unread.resize(&share, to: KraftServer.bodyBudgetBytes)
        #expect(!answers.allowsMore(unreadBytes: 1) && answers.allowsMore(unreadBytes: 0))
        answers.unread.resize(&share, to: 5)
        #expect(answers.allowsMore(unreadBytes: 1))
    }
}
