import Testing

@testable import KraftMultiRaft
@testable import KraftServer

@Suite("Requests that may wait")
struct LongPollTests {
    /// Ends the wait from inside its body, and returns the wait of the run that has answered.
    private func answer(wait: Duration, end: LongPoll.End, failure: KraftError = .cancelled())
        async -> (wait: Duration?, isLongPoll: Bool)
    {
        let poll = LongPoll(isRead: false)
        let answered: Duration? = try? await poll.run(for: wait) { given in
            // The body's task may begin before the poll knows it.
            while given > .zero, !poll.waits { await Task.yield() }
            poll.end(end)
            while given > .zero, !Task.isCancelled { await Task.yield() }
            if Task.isCancelled { throw failure }
            return given
        }
        return (answered, poll.waits)
    }

    @Test func `a stop lets a request finish that doesn't wait`() async {
        #expect(await answer(wait: .zero, end: .serverLeaving) == (.zero, false))
    }

    @Test func `a stop gives a waiting request the answer that it gets without a wait`() async {
        #expect(await answer(wait: .seconds(9), end: .serverLeaving) == (.zero, true))
    }

    @Test func `nothing is tried again for a client that has gone, or after an unknown outcome`()
        async
    {
        #expect(await answer(wait: .seconds(9), end: .clientGone).wait == nil)
        let unknown: KraftError = .cancelledInFlight(nil)
        #expect(await answer(wait: .seconds(9), end: .serverLeaving, failure: unknown).wait == nil)
    }

    @Test func `a request that comes during a stop doesn't begin to wait`() async throws {
        let poll = LongPoll(isRead: true)
        poll.end(.serverLeaving)
        #expect(try await poll.run(for: .seconds(9)) { $0 } == .zero && !poll.waits)
    }
}
