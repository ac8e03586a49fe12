import Foundation
import Synchronization

/// Puts a write load on a cluster through its Redis ports, for the demo and the tests. Each writer
/// has its own thread and keys, and records how each write ended in a `WriteLedger`. Afterwards
/// `Readback` checks the ledgers against the cluster.
package final class WriteLoad: Sendable {
    /// When writes are sent.
    package struct Pace: Sendable {
        var batch: Int
        var rate: Int?
        var lagLimit: Duration?
        var readInterval: Int?

        /// - `batch`: how many writes a writer sends at once; at most as many as it has keys.
        ///   Without a rate, batches grow to this size only while they are answered quickly.
        /// - `rate`: the writes per second of all writers together. Nil means as fast as possible.
        /// - `lagLimit`: how far a writer may fall behind its schedule. It skips any further
        ///   backlog.
        /// - `readInterval`: after this many batches a writer reads a key, and checks it against
        ///   its ledger.
        package init(
            batch: Int = 1, rate: Int? = nil, lagLimit: Duration? = nil, readInterval: Int? = nil
        ) {
            (self.batch, self.rate) = (batch, rate)
            (self.lagLimit, self.readInterval) = (lagLimit, readInterval)
        }
    }

    private static let delayLimit = 1_000_000
    /// Well below an election timeout, which the nodes of a slow machine would otherwise miss.
    private static let batchTime: Duration = .milliseconds(400)

    package let tally = WriteTally()
    private let pace: Pace
    private let wire: @Sendable (Int) -> CommandWire
    private let ledgers: Mutex<[WriteLedger]>
    private let delays = Mutex([Duration]())
    private let isStopping = Atomic(false)

    /// - `ledgers`: an empty ledger for each writer.
    /// - `wire`: connects a writer to the cluster.
    package init(
        _ ledgers: [WriteLedger], _ pace: Pace,
        wire: @escaping @Sendable (_ writer: Int) -> CommandWire
    ) {
        (self.pace, self.wire) = (pace, wire)
        self.ledgers = Mutex(ledgers)
    }

    /// The writers' ledgers. They are complete when `write` has returned.
    package var books: [WriteLedger] { ledgers.withLock { $0 } }

    /// Removes and returns the latency of each batch since the last call, counted from when the
    /// batch was due. Empty unless the pace has a rate.
    package func takeDelays() -> [Duration] { delays.withLock { exchange(&$0, with: []) } }

    package func stop() { isStopping.store(true, ordering: .relaxed) }

    /// Writes until `stop` is called or `isWanted` returns false. Then waits for the replies in
    /// flight.
    package func write(while isWanted: @escaping @Sendable () -> Bool = { true }) async {
        _ = await together(books.count) { writer in
            await onThread { self.write(as: writer, while: isWanted) }
        }
    }

    private func write(as writer: Int, while isWanted: () -> Bool) {
        var (ledger, turn) = (books[writer], 0)
        let wire = wire(writer)
        var batch: Int = pace.rate == nil ? 1 : pace.batch
        var sentCount: Int = 0
        let pause = pace.rate.map { Duration.seconds(books.count * pace.batch) / $0 }
        // Start at a random offset, so that the writers don't all send at the same moment.
        var due = ContinuousClock.now - (pause ?? .zero) * Double.random(in: 0..<1)
        while !isStopping.load(ordering: .relaxed), isWanted(), ledger.hasRoom {
            if let pause {
                due += pause
                if let limit = pace.lagLimit { due = max(due, .now - limit) }
                Thread.sleep(forTimeInterval: max(0, (due - .now) / .seconds(1)))
            }
            let indexes = (0..<batch).map { (sentCount + $0) % ledger.count }
            let sentAt: ContinuousClock.Instant = .now
            sentCount += batch
            let replies = WriteLoad.replies(
                wire(indexes.map { ledger.begin($0) }), to: indexes.count)
            if pause != nil {
                delays.withLock { if $0.count < WriteLoad.delayLimit { $0.append(.now - due) } }
            } else if .now - sentAt > WriteLoad.batchTime || replies.contains(where: \.isError) {
                batch = max(1, batch / 2)
            } else if .now - sentAt < WriteLoad.batchTime / 2 {
                batch = min(pace.batch, batch * 2)
            }
            for (index, reply) in zip(indexes, replies) {
                if let problem = ledger.settle(index, reply) { tally.report(problem) }
            }
            tally.add(replies)
            turn += 1
            if let interval = pace.readInterval, turn % interval == 0 {
                check(ledger[indexes[0]], wire)
            }
            if replies.contains(where: \.isError) { Thread.sleep(forTimeInterval: 0.02) }
        }
        ledgers.withLock { $0[writer] = ledger }
    }

    /// One reply for each of `count` commands. Unsent commands count as refused, and unanswered
    /// commands have an unknown outcome.
    static func replies(_ replies: [RedisReply]?, to count: Int) -> [RedisReply] {
        guard let replies else { return Array(repeating: .refused("UNSENT"), count: count) }
        return replies + Array(repeating: .outcomeUnknown, count: count - replies.count)
    }

    /// Reads a key, and reports a mismatch. Nobody else writes the key, so the read must agree with
    /// the ledger.
    private func check(_ key: WriteLedger.Key, _ wire: CommandWire) {
        guard let found = wire([["GET", key.name]])?.first, !found.isError,
            key.judge(found: found) != .right
        else { return }
        tally.report(key.details(found: found))
    }
}
