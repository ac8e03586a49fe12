import RaftCore
import Testing

@testable import KraftEngine

@Suite("Waiting requests alone")
struct RequestPieceTests {
    private let now = Instant.zero + .seconds(1)

    private func logged(
        _ index: UInt64, term: UInt64 = 1, seconds: UInt64 = 10
    ) -> LoggedProposal {
        LoggedProposal(
            index: LogIndex(index), term: Term(term), origin: .local(index),
            deadline: now + .seconds(seconds), proposedAt: now, byteCount: 10)
    }

    private func tokens(_ origins: [Origin]) -> [RequestToken] {
        origins.compactMap { if case .local(let token) = $0 { token } else { nil } }
    }

    @Test("each proposal is ended once, and its bytes are released with it")
    func proposals() {
        var proposals = WaitingProposals()
        for index: UInt64 in 1...5 {
            proposals.admit(10)
            proposals.log(logged(index, seconds: index == 4 ? 1 : 10))
        }
        let second = proposals.end(at: LogIndex(2), Term(1))
        #expect(tokens([second].compactMap(\.self)) == [2])
        #expect(proposals.end(at: LogIndex(2), Term(1)) == nil, "it has been answered")
        #expect(proposals.end(at: LogIndex(3), Term(2)) == nil, "another leader's entry")
        #expect(proposals.byteCount == 40)
        let expired = proposals.expireLogged(now: now + .seconds(1))
        #expect(tokens(expired.ended) == [4])
        #expect(expired.next == now + .seconds(10))
        #expect(proposals.waitingCount == 3)

        #expect(proposals.popFirst(upTo: LogIndex(1))?.index == LogIndex(1))
        #expect(proposals.popFirst(upTo: LogIndex(1)) == nil)
        let overwritten = proposals.takeLogged(from: LogIndex(4))
        #expect(overwritten.map(\.index) == [LogIndex(5), LogIndex(4)])
        #expect(proposals.byteCount == 20, "those of 3 and 5, which may still be committed")
        #expect(proposals.takeLogged().map(\.index) == [LogIndex(2), LogIndex(3)])
        proposals.release(10)
        #expect(proposals.byteCount == 0)
    }

    @Test("this turn's proposals of a group are linked in order")
    func staged() {
        var buffer = StagingBuffer()
        var groups = [WaitingProposals(), WaitingProposals()]
        for number in 0..<6 {
            let command = [UInt8](repeating: 0, count: number)
            let place = command.withUnsafeBytes {
                buffer.add(.command, $0, route: 0, origin: .gone, deadline: now)
            }
            groups[number % 2].admit(number)
            groups[number % 2].stage(place, in: &buffer)
        }
        for number in 0...1 {
            #expect(groups[number].countBytes(staged: buffer) == groups[number].byteCount)
            var place = groups[number].takeStaged()
            var sizes: [Int] = []
            while place >= 0 {
                sizes.append(buffer.proposals[Int(place)].count)
                place = buffer.proposals[Int(place)].next
            }
            #expect(sizes == [number, number + 2, number + 4])
            #expect(groups[number].takeStaged() == -1)
        }
    }

    @Test("reads ask together, and are answered once their index is applied")
    func reads() {
        var reads = WaitingReads()
        var freshness = Freshness()
        var ready: [(token: RequestToken, slot: GroupSlot)] = []
        var stale: [RequestToken] = []
        let slot = GroupSlot(rawValue: 0)
        func add(_ token: RequestToken, _ stage: WaitingRead.Stage = .new) {
            reads.add(WaitingRead(origin: .local(token), stage: stage, deadline: now))
        }
        add(1)
        add(2)
        reads.ask(.asked(3, request: 7, since: now))
        add(4)
        #expect(reads.hasNew)
        reads.answered(6, by: 3, LogIndex(9), &freshness)
        #expect(freshness == Freshness(), "an answer to another request")
        reads.answered(7, by: 3, LogIndex(9), &freshness)
        #expect(freshness.allows(.seconds(1), applied: LogIndex(9), now: now + .seconds(1)))
        #expect(!freshness.allows(.seconds(1), applied: LogIndex(8), now: now))
        #expect(!freshness.allows(.seconds(1), applied: LogIndex(9), now: now + .seconds(2)))
        func answer(upTo applied: UInt64) -> Int {
            reads.answer(
                upTo: LogIndex(applied), slot, to: &ready, stale: &stale,
                routes: ServedRoutes(epoch: 1, mustBeGiven: false))
        }
        #expect(answer(upTo: 8) == 0)
        #expect(answer(upTo: 9) == 2)
        #expect(ready.map(\.token) == [1, 2])
        reads.ask(.asked(3, request: 8, since: now))
        #expect(!reads.hasNew)
        reads.requestsLost(to: 3)
        #expect(reads.hasNew, "it asks again on the next connection")
        #expect(tokens(reads.expire(now: now).ended) == [4])
        #expect(reads.isEmpty)
    }

    @Test("a change that a leader was asked for isn't tried elsewhere before it answers")
    func changes() {
        var changes = WaitingChanges()
        for token: RequestToken in 1...2 {
            changes.add(
                WaitingChange(
                    MembershipChange(remove: [4]), origin: .local(token),
                    deadline: now + .seconds(token), now: now))
        }
        changes.asked(0, 3, request: 5)
        #expect(changes[0].isAsked)
        #expect(changes.nextCheck == now, "the second is due")
        changes.tried(1, now: now)
        #expect(changes.nextCheck > now)
        #expect(changes.position(of: 5, to: 2) == nil)
        #expect(changes.position(of: 5, to: 3) == 0)
        #expect(tokens(changes.takeAsked(of: 3).map(\.origin)) == [1])
        #expect(tokens(changes.removeAll().map(\.origin)) == [2])
    }

    @Test("a transfer that fails is retried less and less often")
    func transfer() {
        let pause = Nanoseconds.milliseconds(10)
        var transfer = WaitingTransfer(to: 2, token: 1, deadline: now + .seconds(9), now: now)
        var spans: [UInt64] = []
        for attempt: WaitingTransfer.Attempt in [.failed, .begun, .begun, .failed, .asked] {
            let next = transfer.tried(attempt, pause: pause, now: now)
            spans.append(16 * (next - now).rawValue / pause.rawValue)
        }
        // An attempt that couldn't begin holds no write up, so it is soon repeated.
        #expect(spans == [1, 32, 64, 1, 64])
        // An attempt that was lost with its connection is no reason to back off.
        transfer.restart(now: now)
        #expect(transfer.nextTry == now && transfer.hasBegun)
        #expect(transfer.tried(.asked, pause: pause, now: now) == now + pause)
    }
}
