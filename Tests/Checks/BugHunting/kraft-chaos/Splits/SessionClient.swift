import Foundation
import KraftHarness

/// Increments counters within a session. So no outcome stays unknown, wherever the key has moved
/// meanwhile.
struct SessionClient {
    private static let counters = 8
    /// How many counters a transaction increments.
    private static let transactionCounters = 3

    let number: Int
    let cluster: ChaosCluster
    let totals: WriteTally
    var attempts = Attempts()
    /// If set, every second command is a transaction, and is counted here.
    var transactions: WriteTally?

    private struct Sum: Decodable { var value: Int }

    func run(while isWanted: @escaping @Sendable () -> Bool) async -> WriteLedger {
        var book = WriteLedger(counters: SessionClient.counters) { [number] in
            SpreadKey.name($0, of: "s\(number)")
        }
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
        _ place: Int, _ book: inout WriteLedger, _ session: inout ClientSession
    ) async -> Bool {
        book.begin(place)
        let answer = await session.send(.post, "/v1/kv/\(book[place].name)/increment")
        let sum = answer.flatMap { try? JSONDecoder().decode(Sum.self, from: Data($0.body)) }
        let reply = sum.map { RedisReply.number($0.value) } ?? .outcomeUnknown
        totals.add(reply)
        if let problem = book.settle(place, reply) { totals.report("in a session: \(problem)") }
        return sum != nil
    }

    /// Increments the counters that follow a place, so that the next commands check the result.
    /// Returns false if the outcome is unknown.
    private func transact(
        _ place: Int, _ book: inout WriteLedger, _ session: inout ClientSession
    ) async -> Bool {
        guard let transactions else { return true }
        let places = (1...SessionClient.transactionCounters).map { (place + $0) % book.count }
        let writes = places.map { #"{"increment":{"key":"\#(book[$0].name)"}}"# }
        let body = #"{"writes":[\#(writes.joined(separator: ","))]}"#
        for place in places { book.begin(place) }
        let isDone = await session.send(.post, "/v1/txn", body: Array(body.utf8))?.status == 200
        for place in places {
            _ = book.settle(place, isDone ? .number(book[place].acknowledged + 1) : .outcomeUnknown)
        }
        if isDone { transactions.add(.text("OK")) }
        return isDone
    }
}
