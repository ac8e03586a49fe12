import Foundation

/// The final check of a load test: it reads back every key that a `WriteLoad` has written, with
/// linearizable reads, and compares each value with the writer's `WriteLedger`.
package struct Readback: Sendable {
    /// The most keys whose details are kept.
    package static let exampleLimit = 10
    /// The number of keys that are read in one batch.
    private static let partCount = 512

    package private(set) var keys = 0
    package private(set) var right = 0
    /// How many keys have a value.
    package private(set) var existing = 0
    /// Keys whose acknowledged write is missing.
    package private(set) var lost: [String] = []
    /// Keys with a value that nobody wrote.
    package private(set) var wrong: [String] = []
    /// Keys that could not be read at all.
    package private(set) var unreadable: [String] = []
    /// Readable descriptions of the first few keys that aren't right.
    package private(set) var examples: [String] = []

    package var isClean: Bool { right == keys }

    /// Reads all keys in batches, through each of the nodes in turn.
    ///
    /// - `timeLimit`: how long failed reads are retried after the first failure, at the same node.
    /// - `wire`: connects to a node.
    /// - `progress`: gets the number of keys read, and their total.
    package static func of(
        _ ledgers: [WriteLedger], through nodes: [Int], timeLimit: Duration,
        wire: @escaping @Sendable (_ node: Int) -> CommandWire,
        progress: @escaping @Sendable (Int, Int) -> Void = { _, _ in }
    ) async -> Readback {
        await onThread {
            let (keys, wires) = (ledgers.flatMap(\.keys), nodes.map(wire))
            var (result, deadline) = (Readback(), ContinuousClock.Instant?.none)
            for start in stride(from: 0, to: keys.count, by: partCount) {
                let index = start / partCount % nodes.count
                var rest = Array(keys[start..<min(start + partCount, keys.count)])
                while !rest.isEmpty {
                    let isLast = timeLimit == .zero || deadline.map { $0 < .now } == true
                    let replies = wires[index](rest.map { ["GET", $0.name] })
                    let pairs = zip(rest, WriteLoad.replies(replies, to: rest.count))
                    for (key, reply) in pairs where isLast || !reply.isError {
                        result.add(key, found: reply, through: nodes[index])
                    }
                    rest = isLast ? [] : pairs.filter(\.1.isError).map(\.0)
                    guard !rest.isEmpty else { break }
                    deadline = deadline ?? .now + timeLimit
                    Thread.sleep(forTimeInterval: 0.1)
                }
                progress(result.keys, keys.count)
            }
            return result
        }
    }

    mutating func add(_ key: WriteLedger.Key, found: RedisReply, through node: Int) {
        keys += 1
        if found != .missing, !found.isError { existing += 1 }
        switch key.judge(found: found) {
        case _ where found.isError: unreadable.append(key.name)
        case .right:
            right += 1
            return
        case .lost: lost.append(key.name)
        case .wrong: wrong.append(key.name)
        }
        guard examples.count < Readback.exampleLimit else { return }
        examples.append(key.details(found: found) + ", read through node \(node)")
    }
}
