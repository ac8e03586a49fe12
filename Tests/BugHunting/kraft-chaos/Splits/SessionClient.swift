import Foundation

/// Increments counters within a session. So no outcome stays unknown, wherever the key has moved
/// meanwhile.
struct SessionClient {
    private static let counters = 8
    /// How many counters a transaction increments.
    private static let transactionCounters = 3

    let number: Int
    let cluster: ChaosCluster
    let totals: CounterTotals
    var attempts = Attempts()
    /// If set, every second command is a transaction, and is counted here.
    var transactions: CounterTotals?

    private struct Sum: Decodable { var value: Int }

    func run(while isWanted: @escaping @Sendable () -> Bool) async -> CounterBook {
        var book = CounterBook(client: "s\(number)", count: SessionClient.counters)
        guard var session = await ClientSession(cluster, attempts, while: isWanted) else {
            totals.report("no session was opened: \(attempts.errors.suffix(2))")
            return book
        }
        var place = 0
        while isWanted() {
            place = (place + 1) % book.count
            guard await increment(place, &book, &session), await transact(place, &book, &session)
            else {
                totals.report("a command of a session got no answer: \(attempts.errors.suffix(2))")
                break
            }
        }
        return book
    }

    /// Returns false if the outcome is unknown.
    private func increment(
        _ place: Int, _ book: inout CounterBook, _ session: inout ClientSession
    ) async -> Bool {
        let path = "/v1/kv/\(book.name(place))/increment"
        guard let answer = await session.send(.post, path),
            let sum = try? JSONDecoder().decode(Sum.self, from: Data(answer.body))
        else {
            book.abandon(place)
            return false
        }
        totals.add(acknowledged: 1, unknown: 0, refused: [])
        if let problem = book.acknowledged(place, value: sum.value) {
            totals.report("in a session: \(problem)")
        }
        return true
    }

    /// Increments the counters that follow a place, so that the next commands check the result.
    /// Returns false if the outcome is unknown.
    private func transact(
        _ place: Int, _ book: inout CounterBook, _ session: inout ClientSession
    ) async -> Bool {
        guard let transactions else { return true }
        let places = (1...SessionClient.transactionCounters).map { (place + $0) % book.count }
        let writes = places.map { #"{"increment":{"key":"\#(book.name($0))"}}"# }
        let body = #"{"writes":[\#(writes.joined(separator: ","))]}"#
        guard await session.send(.post, "/v1/txn", body: Array(body.utf8))?.status == 200 else {
            for place in places { book.abandon(place) }
            return false
        }
        transactions.add(acknowledged: 1, unknown: 0, refused: [])
        for place in places { book.acknowledged(place) }
        return true
    }
}
