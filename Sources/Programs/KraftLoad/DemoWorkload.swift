import Synchronization

/// Writes through the Redis ports of all nodes, on a few connections to each, and records how each write
/// ended.
package final class DemoWorkload: Sendable {
    private static let writersPerNode = 4
    /// The writes under way on one connection.
    private static let batchCount = 256

    /// The Redis port for a writer. Nil ends it.
    private let address: @Sendable (Int) -> String?
    /// The time between two writes on one connection. Nil: batches follow each other at once.
    private let pause: Duration?
    /// How long the writes took since `takeDelays` was called. Only with a pause.
    private let delays = Mutex([Duration]())
    /// By writer.
    private let tallies: Mutex<[WriteTally]>
    private let ledgers = Mutex([WriteLedger]())
    private let isStopping = Mutex(false)
    /// Distinguishes this run's keys from those of an earlier run in the same folder.
    private let run = String(UInt32.random(in: .min ... .max), radix: 16)

    /// - `rate`: how many single writes become due per second. Nil: batches, as fast as they are answered.
    /// - `address`: the Redis port for a writer, which is asked before each batch.
    package init(
        nodeCount: Int, rate: Int? = nil, address: @escaping @Sendable (_ writer: Int) -> String?
    ) {
        self.address = address
        let writerCount = nodeCount * DemoWorkload.writersPerNode
        tallies = Mutex(Array(repeating: WriteTally(), count: writerCount))
        pause = rate.map { Duration.seconds(writerCount) / $0 }
    }

    /// What is known about every write. Complete when the writers are done.
    package var books: [WriteLedger] { ledgers.withLock { $0 } }
    package var tally: WriteTally { tallies.withLock { $0.reduce(WriteTally(), +) } }

    /// How long each write took since the last call, counted from when it was due.
    package func takeDelays() -> [Duration] {
        delays.withLock { delays in
            defer { delays = [] }
            return delays
        }
    }

    package func stop() { isStopping.withLock { $0 = true } }

    /// Writes until `stop`, then waits for the answers in flight.
    package func write() async {
        await withTaskGroup(of: Void.self) { tasks in
            for writer in tallies.withLock({ $0.indices }) {
                tasks.addTask { await self.write(as: writer) }
            }
        }
    }

    private func write(as writer: Int) async {
        var ledger = WriteLedger(prefix: "demo/\(run)/\(writer)/")
        var batch = RedisBatch(prefix: ledger.prefix)
        var client: RedisClient?
        let batchCount = pause == nil ? DemoWorkload.batchCount : 1
        // The writers take turns.
        var due = ContinuousClock.now - (pause ?? .zero) * Double.random(in: 0..<1)
        while !isStopping.withLock({ $0 }), !Task.isCancelled, ledger.hasRoom {
            if let pause {
                due += pause
                try? await Task.sleep(until: due)
            }
            // A node that is killed and comes back gets its writers back.
            guard let address = address(writer) else { break }
            if client?.address != address {
                client?.close()
                client = nil
            }
            let connection = client ?? RedisClient(address)

            batch.removeAll()
            let numbers = (0..<batchCount).map { _ in ledger.begin() }
            for number in numbers { DemoWorkload.add(number, of: ledger, to: &batch) }
            tallies.withLock { $0[writer] = ledger.tally }
            let acknowledged = ledger.tally.acknowledged
            let replies = await connection.ask(batch)
            DemoWorkload.settle(numbers, replies, &ledger)
            if pause != nil {
                let delay = ContinuousClock.now - due
                delays.withLock { $0.append(delay) }
            }
            tallies.withLock { $0[writer] = ledger.tally }

            client = replies?.count == batch.count ? connection : nil
            if client == nil { connection.close() }
            if ledger.tally.acknowledged < acknowledged + batch.count {
                try? await Task.sleep(for: .milliseconds(20))
            }
        }
        client?.close()
        ledgers.withLock { $0.append(ledger) }
    }

    private static func add(
        _ number: Int, of ledger: WriteLedger, to batch: inout RedisBatch
    ) {
        let key = ledger.key(of: number)
        if ledger.isCounter(key) {
            batch.add("INCR", key: key)
        } else {
            batch.add("SET", key: key, value: number)
        }
    }

    /// - `replies`: nil if nothing was sent; fewer than the numbers if the connection ended.
    package static func settle(
        _ numbers: [Int], _ replies: [RedisReply]?, _ ledger: inout WriteLedger
    ) {
        for (place, number) in numbers.enumerated() {
            guard let replies else {
                ledger.settle(number, .refused)
                continue
            }
            ledger.settle(number, place < replies.count ? replies[place] : nil)
        }
    }
}
