import Synchronization

/// Where a node writes warnings about its keyspaces. Loop-confined.
package protocol KeyspaceLog {
    func warn(_ warning: String, about keyspace: String)
    func inform(_ message: String, about keyspace: String)
}

/// Finds reads that work only because the node has a replica, which encodes neither the query nor the
/// answer. Encoding takes time, so only the first answers are checked, and then a sample.
struct LocalAnswers: ~Copyable, Sendable {
    private static let firstCount: Int = 256
    private static let sampleInterval: Int = 1_024
    /// A checked answer counts once more for each this many bytes.
    private static let weightBytes: Int = 64 << 10

    private let count = Atomic<Int>(0)
    private let hasWarned = Atomic<Bool>(false)

    /// Counts an answer, and returns whether to check it.
    func isDue() -> Bool {
        // Threads may lose each other's counts, which is cheaper than an atomic addition.
        let number: Int = count.load(ordering: .relaxed)
        count.store(number &+ 1, ordering: .relaxed)
        return (number < Self.firstCount || number % Self.sampleInterval == 0)
            && !hasWarned.load(ordering: .relaxed)
    }

    /// Returns a warning for the first answer that another node couldn't get.
    func check<Answer>(_ answer: Answer, to query: Any.Type) -> String? {
        let reason: String
        if let type = [query, Answer.self].first(where: { !($0 is any BinaryCodable.Type) }) {
            reason = "the type \(type) isn't BinaryCodable. Let Query and Answer conform"
        } else {
            let (size, limit): (Int, Int) = (
                ByteWriter.bytes(of: answer)?.count ?? 0, ClientFrames.answerSizeLimitBytes
            )
            count.wrappingAdd(size / Self.weightBytes, ordering: .relaxed)
            guard size > limit else { return nil }
            reason = "its answer has \(size) bytes, and the limit is \(limit). Read it in pages"
        }
        guard !hasWarned.exchange(true, ordering: .relaxed) else { return nil }
        return "a read would fail in a client, and on a node without a replica: \(reason)"
    }
}
