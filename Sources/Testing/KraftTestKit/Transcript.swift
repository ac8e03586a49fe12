/// Shows that a change of the code alters no reply and no stored byte: two builds must give a seed the
/// same transcript. `traceHash` can't show that, because it covers only the order of events.
///
/// `@unchecked Sendable`: a simulation has one thread.
package final class Transcript: CustomStringConvertible, @unchecked Sendable {
    /// Simulations that are created while this is set write to it. They are slower then.
    @TaskLocal package static var current: Transcript?

    private var replyCount: Int = 0
    private var replies = TraceHash()
    private var snapshots = TraceHash()
    private var answers = TraceHash()

    package init() {}

    /// Adds the replies to a replica's batch, and the replica's snapshot afterwards.
    func add(_ batch: ReplyBuffer, snapshot: [UInt8]) {
        replyCount += batch.count
        replies.mix(TraceHash.of(batch.writer.bytes))
        snapshots.mix(TraceHash.of(snapshot))
    }

    /// Adds what a caller has received.
    package func add(answer: some BinaryCodable) {
        answers.mix(TraceHash.of(ByteWriter.bytes(of: answer) ?? []))
    }

    package var description: String {
        "\(replyCount) replies \(replies.value), snapshots \(snapshots.value), answers \(answers.value)"
    }
}
