import Foundation
import KraftHarness
import Synchronization

/// Clients that increment keys through the nodes' Redis ports, each on a thread of its own.
final class TransactionClients: Sendable {
    /// What they were told.
    struct Tally: Sendable {
        /// Of what took effect, since the last `begin`.
        var latencies = Latencies()
        /// Increments of single keys.
        var check = ResultCheck()
    }

    private let draw: KeyDraw
    private let isPlain: Bool
    private let tally = Mutex(Tally())
    private let isIssuing = Atomic(true)
    private let threads = Mutex<[Task<Void, Never>]>([])

    /// - `isPlain`: each request is a single write instead of a transaction.
    init(_ draw: KeyDraw, isPlain: Bool) { (self.draw, self.isPlain) = (draw, isPlain) }

    func start(_ count: Int, ports: [UInt16]) {
        let made = (0..<count).map { number in
            Task { await onThread { self.work(port: ports[number % ports.count]) } }
        }
        threads.withLock { $0 = made }
    }

    /// Latencies count from here.
    func begin() { tally.withLock { $0.latencies.removeAll() } }
    var latencies: Latencies { tally.withLock { $0.latencies } }

    func end() async -> ResultCheck {
        isIssuing.store(false, ordering: .relaxed)
        for thread in threads.withLock({ $0 }) { await thread.value }
        return tally.withLock { $0.check }
    }

    private func work(port: UInt16) {
        do {
            let connection = try RedisConnection(port: port)
            var random = SystemRandomNumberGenerator()
            while isIssuing.load(ordering: .relaxed) {
                let keys = draw.next(&random)
                let begun = monotonicClock()
                let commands = keys.map { ["INCR", $0] }
                guard
                    let reply = isPlain
                        ? connection.ask(commands).first : connection.transact(commands)
                else { throw BenchFailure("a node doesn't answer") }
                let ended = monotonicClock()
                tally.withLock { tally in
                    let count = UInt64(keys.count)
                    switch reply {
                    case .refused, .missing: tally.check.refused += count
                    case .outcomeUnknown: tally.check.unknown += count
                    default:
                        tally.latencies.record(ended - begun)
                        tally.check.acknowledged += count
                    }
                }
            }
        } catch {
            tally.withLock { $0.check.problems.append("\(error)") }
        }
    }
}
