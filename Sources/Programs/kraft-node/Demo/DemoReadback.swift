import KraftLoad
import Synchronization

/// Reads back every written key with linearizable reads, through all nodes in turn.
struct DemoReadback: Sendable {
    let cluster: DemoCluster
    let books: [WriteLedger]

    /// The number of concurrent readers.
    private static let readerCount = 8
    /// The keys that are read together.
    private static let partCount = 512
    private static let attemptLimit = 5

    struct Result: Sendable {
        var keys = 0
        var right = 0
        /// Keys whose acknowledged write is missing.
        var lost: [String] = []
        /// Keys with a value that nobody wrote.
        var wrong: [String] = []
        /// Keys that could not be read at all.
        var unreadable: [String] = []
        /// What was found at a few of the lost and wrong keys, for people.
        var examples: [String] = []

        var isClean: Bool { lost.isEmpty && wrong.isEmpty && unreadable.isEmpty }

        mutating func add(
            _ verdict: WriteLedger.Verdict, _ name: @autoclosure () -> String,
            details: @autoclosure () -> String
        ) {
            switch verdict {
            case .right:
                right += 1
                return
            case .lost: lost.append(name())
            case .wrong: wrong.append(name())
            }
            if examples.count < DemoSummary.nameLimit { examples.append(details()) }
        }
    }

    /// Some keys of one writer.
    private struct Part {
        var ledger: Int
        var keys: Range<Int>
    }

    /// - `progress`: is told how many of how many keys have been read.
    func run(progress: @escaping @Sendable (Int, Int) -> Void) async -> Result {
        let parts = books.indices.flatMap { ledger in
            let keys = books[ledger].keys
            return stride(from: 0, to: keys.count, by: DemoReadback.partCount).map { start in
                Part(
                    ledger: ledger,
                    keys: start..<min(start + DemoReadback.partCount, keys.count))
            }
        }
        let work = Work(parts)
        await withTaskGroup(of: Void.self) { tasks in
            for _ in 0..<DemoReadback.readerCount {
                tasks.addTask {
                    while !Task.isCancelled, let position = work.take() {
                        progress(
                            work.add(await read(parts[position], through: position)), work.keyCount)
                    }
                }
            }
        }
        return work.result.withLock { $0 }
    }

    /// The state shared by the readers.
    private final class Work: Sendable {
        let keyCount: Int
        let result = Mutex(Result())
        private let partCount: Int
        private let next = Mutex(0)

        init(_ parts: [Part]) {
            partCount = parts.count
            keyCount = parts.reduce(0) { $0 + $1.keys.count }
        }

        /// The position of the next part to read; nil if there are no more.
        func take() -> Int? {
            next.withLock { next in
                guard next < partCount else { return nil }
                next += 1
                return next - 1
            }
        }

        /// Returns how many keys have been read.
        func add(_ part: Result) -> Int {
            result.withLock { result in
                result.add(part)
                return result.keys
            }
        }
    }

    private func read(_ part: Part, through position: Int) async -> Result {
        let ledger = books[part.ledger]
        var result = Result(keys: part.keys.count)
        var keys = Array(part.keys)
        for attempt in 0..<DemoReadback.attemptLimit {
            if attempt > 0 { try? await Task.sleep(for: .milliseconds(200)) }
            guard let address = cluster.redisAddress(from: position + attempt) else { break }
            var batch = RedisBatch(prefix: ledger.prefix)
            for key in keys { batch.add("GET", key: key) }
            let client = RedisClient(address)
            let replies = await client.ask(batch) ?? []
            client.close()
            for (key, reply) in zip(keys, replies) where !reply.isError {
                result.add(
                    ledger.judge(key, found: reply), ledger.name(of: key),
                    details: ledger.details(of: key, found: reply)
                        + ", read through \(cluster.name(of: address))")
            }
            keys = keys.enumerated().filter { place, _ in
                place >= replies.count || replies[place].isError
            }.map(\.element)
            if keys.isEmpty { break }
        }
        result.unreadable = keys.map { ledger.name(of: $0) }
        return result
    }
}

extension DemoReadback.Result {
    fileprivate mutating func add(_ other: DemoReadback.Result) {
        keys += other.keys
        right += other.right
        lost += other.lost
        wrong += other.wrong
        unreadable += other.unreadable
        examples += other.examples.prefix(DemoSummary.nameLimit - examples.count)
    }
}

extension RedisReply {
    fileprivate var isError: Bool { self == .refused || self == .outcomeUnknown }
}
