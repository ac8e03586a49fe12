import KraftEngine
import RaftCore

@testable import KraftQueueMachine

/// A group with the queue `q`, and its clock.
struct Group {
    var shard = QueueShard()
    var now: UInt64 = 1_000_000
    /// Nil sends the commands of format 4.
    var options: QueueOptions?

    init(_ change: (inout QueueSettings) -> Void = { _ in }) {
        var settings = QueueSettings()
        change(&settings)
        apply(.configure(settings, version: 0))
    }

    var context: ApplyContext {
        ApplyContext(index: LogIndex(1), time: GroupTime(milliseconds: now))
    }
    var counts: JobCounts { shard.contents(of: "q", at: now)?.status.counts ?? JobCounts() }

    mutating func wait(_ span: UInt64) {
        now += span
        while shard.nextDeadline ?? .never <= context.time { shard.advance(at: context) }
    }

    @discardableResult
    mutating func apply(_ action: QueueCommand.Action, to queue: String = "q") -> QueueReply {
        shard.apply(QueueCommand(queue, action, options), at: context)
    }

    @discardableResult
    mutating func enqueue(_ text: String, _ change: (inout NewJob) -> Void = { _ in }) -> QueueReply
    {
        var job = NewJob(content: Array(text.utf8))
        change(&job)
        return apply(.enqueue([job], creates: true))
    }

    mutating func lease(_ count: Int = 1) -> [Delivery] {
        let request = LeaseRequest(count: count, visibilityMilliseconds: 1_000, nonce: now)
        guard case .leased(let jobs, _) = apply(.lease(request)) else { return [] }
        return jobs
    }

    mutating func texts(_ count: Int = 10) -> [String] {
        lease(count).map { String(decoding: $0.job.content, as: UTF8.self) }
    }

    @discardableResult
    mutating func settle(_ verdict: Settlement.Verdict, _ jobs: Delivery...) -> QueueReply {
        apply(
            .settle(
                jobs.map { Settlement(job: $0.id, lease: $0.job.lease, verdict) }, isAtomic: true))
    }

    func restored() throws -> Group {
        var (copy, snapshot, writer) = (self, shard.snapshot(), ByteWriter())
        while snapshot.writePiece(into: &writer) {}
        try writer.bytes.withUnsafeBytes { bytes in
            var rest: UnsafeRawBufferPointer? = bytes
            var pieces = SnapshotPieces { rest.take() }
            try copy.shard.restore(from: &pieces)
        }
        return copy
    }
}
