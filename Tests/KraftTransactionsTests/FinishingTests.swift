import KraftRouting
import KraftTransactions
import Testing

@Suite struct FinishingTests {
    private func router(_ borders: [String]) throws -> Router {
        let starts = [""] + borders
        return try .range(
            starts.indices.map { index in
                KeyRange(
                    starts[index], to: starts.dropFirst(index + 1).first,
                    group: try #require(GroupName("g\(index)")))
            })
    }

    @Test(arguments: [true, false])
    func `a lost finish is repeated before the next attempt, while there is time`(hasTime: Bool)
        throws
    {
        var transaction = Transaction()
        for key in ["a", "x"] { transaction.add([], on: try #require(KeyBytes(key))) }
        var coordinator = TransactionCoordinator(transaction)
        let router = try router(["m"])
        _ = coordinator.begin(TransactionID(process: 1, number: 1), at: .zero, router)
        _ = coordinator.take(.reply(.done([[]])), for: 1, router, hasTime: true)
        let finish = coordinator.take(.reply(.locked), for: 0, router, hasTime: true)
        let lost = KraftError(.outcomeUnknown, "the command is lost")
        var orders = coordinator.take(.unknown(lost), for: 1, router, hasTime: hasTime)
        if hasTime {
            try #require(orders == finish, "the next attempt meets its own locks")
            orders = coordinator.take(.reply(.finished), for: 1, router, hasTime: true)
        }
        #expect(orders == [.pause])
    }

    @Test func `commands don't multiply while two groups refuse to finish`() throws {
        var transaction = Transaction()
        for key in ["a", "m", "x"] { transaction.add([], on: try #require(KeyBytes(key))) }
        var coordinator = TransactionCoordinator(transaction)
        let (before, after) = (try router(["m"]), try router(["m", "x"]))
        func answer(
            _ orders: [TransactionCoordinator.Order], with answer: TransactionCoordinator.Answer
        ) -> [TransactionCoordinator.Order] {
            orders.flatMap { order -> [TransactionCoordinator.Order] in
                guard case .send(let number, _, _) = order else { return [] }
                return coordinator.take(answer, for: number, after, hasTime: true)
            }
        }
        var orders = coordinator.begin(TransactionID(process: 1, number: 1), at: .zero, before)
        orders = answer(orders, with: .reply(.done([[], []])))
        orders = answer(orders, with: .reply(.done([[]])))
        for _ in 0..<5 {
            orders = answer(orders, with: .stale)
            #expect(orders.count == 2)
        }
        orders = answer(orders, with: .reply(.finished))
        #expect(coordinator.isOver && orders.count == 1)
    }
}
