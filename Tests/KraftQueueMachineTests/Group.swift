import KraftMachines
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

extension Group {
    static func sqs(isFIFO: Bool = false, _ texts: [String]) -> Group {
        var group = Group {
            ($0.followsSQS, $0.isFIFO, $0.retentionMilliseconds) = (true, isFIFO, 60_000)
        }
        group.options = QueueOptions()
        for text in texts {
            group.enqueue(text) {
                ($0.key, $0.group) = (JobKey(text), JobKey("\(text.prefix(1))").group)
            }
        }
        group.wait(1)
        return group
    }

    /// Leases one job at a time, and fails those whose text is `bad`.
    mutating func work(_ count: Int) -> [String] {
        (0..<count).flatMap { _ in
            lease().map { job in
                let text = String(decoding: job.job.content, as: UTF8.self)
                settle(text == "bad" ? .extend(milliseconds: 0) : .ack, job)
                return text
            }
        }
    }

    @discardableResult
    mutating func give(
        _ order: MoveOrder, _ action: QueueCommand.Action = .redrive(upTo: 0)
    )
        -> QueueReply
    {
        options?.order = order
        defer { options?.order = nil }
        return apply(action)
    }

    var status: QueueStatus? { shard.contents(of: "q", at: now)?.status }
    var task: MoveTask? { status?.moves?.first }

    /// Removes the task's batch, as a transaction does.
    mutating func depart() {
        _ = shard.split(
            off: (task?.batch ?? []).map { Array(QueueCommand("q", .depart(job: $0)).key.utf8) })
    }
}
