import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftKeyValue

@Suite("Coordinators and cleaners of transactions")
struct TransactionPartTests {
    private let router: Router
    private let other: Route

    init() throws {
        router = try Router.range([
            KeyRange("", to: "b", group: #require(GroupName("home"))),
            KeyRange("b", to: nil, group: #require(GroupName("other"))),
        ])
        other = router.route(Array("b".utf8))
    }

    @Test("while home has no leader, the others' keys are released")
    func homeWithoutLeader() {
        var transaction = Transaction()
        for key in ["a", "b"] as [Store.Key] { transaction.add(.increment(key, by: 1)) }
        var coordinator = TransactionCoordinator(transaction)
        let id = TransactionID(process: 1, number: 1)
        _ = coordinator.begin(id, at: .zero, router)
        _ = coordinator.take(.reply(.done([[]])), for: 1, router, hasTime: true)
        let error = KraftError(.unavailable, "no leader")
        let release = coordinator.take(.failed(error), for: 0, router, hasTime: true)
        #expect(release == [.send(1, to: other, .finish(id, isCommitted: false, ["b"]))])
        let pause = coordinator.take(.reply(.finished), for: 1, router, hasTime: true)
        #expect(pause == [.pause])
        let end = coordinator.giveUp()
        #expect(end == [.answer(.failed(error))])
    }

    @Test("each group's share says whether the replies are needed")
    func neededReplies() {
        var transaction = Transaction()
        for key in ["a", "b"] as [Store.Key] { transaction.add(.increment(key, by: 1)) }
        transaction.needsReplies = true
        var coordinator = TransactionCoordinator(transaction)
        let orders = coordinator.begin(TransactionID(process: 1, number: 1), at: .zero, router)
        guard case .send(_, _, .prepare(_, let share))? = orders.first else {
            Issue.record("no vote: \(orders)")
            return
        }
        #expect(share.needsReplies)
    }

    @Test("a lost vote has no effect, and the caller's error says nothing else")
    func lostVote() {
        var transaction = Transaction()
        for key in ["a", "b"] as [Store.Key] { transaction.add(.increment(key, by: 1)) }
        var coordinator = TransactionCoordinator(transaction)
        _ = coordinator.begin(TransactionID(process: 1, number: 1), at: .zero, router)
        let lost = KraftError(.outcomeUnknown, "it may or may not take effect")
        _ = coordinator.take(.unknown(lost), for: 1, router, hasTime: true)
        _ = coordinator.take(.reply(.finished), for: 1, router, hasTime: true)
        let error = KraftError(.unavailable, "a group has not answered in time")
        let end = coordinator.giveUp()
        #expect(end == [.answer(.failed(error))])
    }

    // MARK: Sessions

    /// Of a transaction in a session that has begun.
    private func coordinator(
        of keys: [Store.Key], isRepeated: Bool = false
    ) -> TransactionCoordinator {
        var transaction = Transaction()
        for key in keys { transaction.add(.increment(key, by: 1)) }
        var coordinator = TransactionCoordinator(
            transaction, isInSession: true, isRepeated: isRepeated)
        _ = coordinator.begin(TransactionID(process: 1, number: 1), at: .zero, router)
        return coordinator
    }

    private func code(_ orders: [TransactionCoordinator.Order]) -> KraftError.Code? {
        guard case .answer(.failed(let error))? = orders.first else { return nil }
        return error.code
    }

    @Test("an attempt that finds its own outcome in the session unlocks at once, another asks home")
    func receipt() throws {
        var own = coordinator(of: ["a", "b"])
        _ = own.take(.reply(.done([[1]])), for: 1, router, hasTime: true)
        let end = own.take(.reply(.done([[2]])), for: 2, router, hasTime: true)
        guard case .send(_, let primary, .conclude(let head, _, .done(var replies)))? = end.first
        else {
            Issue.record("no conclusion: \(end)")
            return
        }
        var second = own
        let answer = TransactionCoordinator.Order.answer(.committed(replies: [[1], [2]]))
        let unlocks = own.take(.reply(.done(replies)), for: 0, router, hasTime: true)
        #expect(
            unlocks == [
                answer, .send(1, to: primary, .finish(head.id, isCommitted: true, ["a"])),
                .send(2, to: other, .finish(head.id, isCommitted: true, ["b"])),
            ])
        replies[2][31] ^= 1
        let asks = second.take(.reply(.done(replies)), for: 0, router, hasTime: true)
        #expect(asks == [answer, .send(0, to: primary, .refuse(head))])
    }

    @Test("that a repeated transaction fails doesn't say what became of it before")
    func repeated() {
        for isRepeated in [false, true] {
            // Nobody can vote in time.
            var waiting = coordinator(of: ["a", "b"], isRepeated: isRepeated)
            for number in 1...2 {
                _ = waiting.take(.stale, for: number, router, hasTime: false)
            }
            let late = code(waiting.giveUp())
            #expect(late == (isRepeated ? .outcomeUnknown : .unavailable))
            // One can't vote at all.
            var refused = coordinator(of: ["a", "b"], isRepeated: isRepeated)
            let full = TransactionCoordinator.Answer.failed(KraftError(.overloaded, "full"))
            let refusal = code(refused.take(full, for: 2, router, hasTime: true))
            #expect(refusal == (isRepeated ? .outcomeUnknown : .overloaded))
            // The session has ended: nobody will ever know.
            var expired = coordinator(of: ["a"], isRepeated: isRepeated)
            let over = TransactionCoordinator.Answer.failed(KraftError(.sessionExpired, "over"))
            let end = code(expired.take(over, for: 0, router, hasTime: true))
            #expect(end == .sessionExpired)
            // What the session remembers is true for all attempts.
            var known = coordinator(of: ["a"], isRepeated: isRepeated)
            let remembered = code(known.take(.reply(.locked), for: 0, router, hasTime: true))
            #expect(remembered == .conflict)
        }
    }

    @Test("values that have become too long don't hide that the transaction was committed before")
    func tooLongLater() {
        var coordinator = coordinator(of: ["a", "b"])
        _ = coordinator.take(.reply(.done([[]])), for: 1, router, hasTime: true)
        let question = coordinator.take(.reply(.tooLarge), for: 2, router, hasTime: true)
        let head = TransactionHead(
            id: TransactionID(process: 1, number: 1), primary: "a",
            deadline: GroupTime(milliseconds: 10_000))
        let primary = router.route(Array("a".utf8))
        #expect(question == [.send(0, to: primary, .conclude(head, locked: [], .tooLarge))])
        let end = coordinator.take(.reply(.done([[1], [2]])), for: 0, router, hasTime: true)
        #expect(end.first == .answer(.committed(replies: [[1], [2]])))
    }

    @Test("a command that the session has forgotten isn't sent again")
    func forgotten() {
        var one = coordinator(of: ["a"])
        let end = one.take(.reply(.forgotten), for: 0, router, hasTime: true)
        #expect(code(end) == .outcomeUnknown && end.count == 1 && one.isOver)

        var several = coordinator(of: ["a", "b"])
        for number in 1...2 {
            _ = several.take(.reply(.done([[]])), for: number, router, hasTime: true)
        }
        let orders = several.take(.reply(.forgotten), for: 0, router, hasTime: true)
        #expect(code(orders) == .outcomeUnknown && orders.count == 2)
        // Home still knows whether this attempt was committed.
        guard case .send(0, _, .refuse)? = orders.last else {
            Issue.record("home isn't asked: \(orders)")
            return
        }
    }

    @Test("however many keys are locked in a merged group, they are released in commands that fit")
    func manyKeys() throws {
        let keys = try (0..<500).map { number in
            let start = Array("b\(number) ".utf8)
            let rest = [UInt8](repeating: 7, count: Store.keySizeLimitBytes - start.count)
            return try #require(Store.Key(start + rest))
        }
        let head = TransactionHead(
            id: TransactionID(process: 1, number: 1), primary: "a", deadline: .zero)
        var cleaner = TransactionCleaner(.locks(head, keys))
        #expect(cleaner.begin(router).count == 1)
        let orders = cleaner.take(.reply(.aborted), router)
        var released: [Store.Key] = []
        for order in orders {
            #expect(order.route == other)
            guard case .finish(_, isCommitted: false, let piece) = order.command else { continue }
            #expect(piece.count <= 64)
            released += piece
        }
        #expect(released == keys)
        for _ in orders {
            #expect(!cleaner.isOver)
            _ = cleaner.take(.reply(.finished), router)
        }
        #expect(cleaner.isOver)
    }
}
