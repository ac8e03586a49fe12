import Foundation

/// Increments its counters through the nodes' Redis ports, many at once, on a thread of its own.
final class CounterClient: Sendable {
    private static let counters = 256
    private static let batch = 64
    /// A client that is further behind its schedule doesn't catch up, so that it doesn't flood nodes
    /// that have just come back.
    private static let catchUpSeconds = 5.0

    private let number: Int
    private let cluster: ChaosCluster
    private let totals: CounterTotals
    private let perSecond: Double

    init(number: Int, perSecond: Double, cluster: ChaosCluster, totals: CounterTotals) {
        (self.number, self.perSecond) = (number, perSecond)
        (self.cluster, self.totals) = (cluster, totals)
    }

    /// Increments while it is wanted. Returns what is known about the counters.
    func run(while isWanted: @escaping @Sendable () -> Bool) async -> CounterBook {
        await withCheckedContinuation { continuation in
            Thread.detachNewThread { [self] in continuation.resume(returning: work(isWanted)) }
        }
    }

    private func work(_ isWanted: () -> Bool) -> CounterBook {
        var book = CounterBook(client: "c\(number)", count: CounterClient.counters)
        var node = number % cluster.count + 1
        var socket: RedisSocket?
        var (next, due) = (0, Date.now)
        let pause = Double(CounterClient.batch) / perSecond
        while isWanted() {
            due = max(due + pause, .now - CounterClient.catchUpSeconds)
            Thread.sleep(until: due)
            if next == 0 {
                // Each node gets requests for all groups.
                node = node % cluster.count + 1
                socket = nil
            }
            if socket == nil { socket = RedisSocket(port: cluster.redisPort(node)) }
            guard let connection = socket else {
                node = node % cluster.count + 1
                Thread.sleep(forTimeInterval: 0.01)
                continue
            }
            let places = next..<next + CounterClient.batch
            next = places.upperBound % book.count
            if !increment(places, &book, connection) {
                node = node % cluster.count + 1
                socket = nil
            }
        }
        return book
    }

    /// Returns false if the connection has ended.
    private func increment(
        _ places: Range<Int>, _ book: inout CounterBook, _ socket: RedisSocket
    ) -> Bool {
        let replies = socket.ask("INCR", places.map { book.name($0) })
        var (acknowledged, unknown, refused) = (0, 0, [String]())
        for (offset, place) in places.enumerated() {
            switch offset < replies.count ? replies[offset] : .outcomeUnknown {
            case .number(let value):
                acknowledged += 1
                if let problem = book.acknowledged(place, value: value) { totals.report(problem) }
            case .refused(let reason): refused.append(reason)
            case .outcomeUnknown:
                unknown += 1
                book.abandon(place)
            case .missing, .text, .list:
                totals.report("\(book.name(place)): an increment wasn't answered with a number")
            }
        }
        totals.add(acknowledged: acknowledged, unknown: unknown, refused: refused)
        return replies.count == places.count
    }
}
