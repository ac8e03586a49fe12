import KraftEngine
import KraftQueueMachine
import KraftRouting

/// A `QueueShard`, each of whose steps is compared with the same step of a `NaiveQueue`.
struct ModelledShard: KeyedStateMachine, Sendable {
    /// `@unchecked Sendable`: a simulation has one thread.
    final class Findings: @unchecked Sendable {
        var first: String?
        /// How often a replica has leased jobs in the entry that enqueues them.
        var handOverCount = 0
    }

    var shard = QueueShard()
    let findings: Findings

    mutating func apply(_ command: QueueCommand, at context: ApplyContext) -> QueueReply {
        let now = context.time.milliseconds
        var model = NaiveQueue(command.queue, in: shard, at: now)
        let reply = shard.apply(command, at: context)
        var (told, leases) = ([UInt64](), [UInt64]())
        func ids(_ all: [QueueReply.Admission]) -> [UInt64] {
            all.map { if case .id(let id) = $0 { id } else { 0 } }
        }
        switch reply {
        case .enqueued(let all): told = ids(all)
        case .leased(let all, let rest):
            (told, leases) = (ids(rest.admissions ?? []) + all.map(\.id), all.map(\.job.lease))
            if rest.admissions != nil, !all.isEmpty { findings.handOverCount += 1 }
        case .settled(let all): told = all.map { $0 == .done ? 1 : 0 }
        default: break
        }
        let batch = shard.contents(of: command.queue, at: now)?.status.moves?.first?.batch ?? []
        guard let expected = model?.apply(command, leases: leases, batch: batch, at: now) else {
            return reply
        }
        if expected != told {
            findings.first = findings.first ?? "\(command) at \(now): \(told), not \(expected)"
        }
        compare(command.queue, with: model, after: "\(command)", at: now)
        return reply
    }

    mutating func advance(at context: ApplyContext) {
        let (old, now) = (shard, context.time.milliseconds)
        shard.advance(at: context)
        for name in QueueRun.queues {
            var model = NaiveQueue(name, in: old, at: now)
            model?.advance(to: now)
            compare(name, with: model, after: "time has passed", at: now)
        }
    }

    private func compare(
        _ name: String, with model: NaiveQueue?, after step: @autoclosure () -> String,
        at now: UInt64
    ) {
        let (real, model) = (
            NaiveQueue(name, in: shard, at: now)?.essence(at: now), model?.essence(at: now)
        )
        guard real != model, findings.first == nil else { return }
        findings.first = "at \(now), after \(step()): \(real as Any), not \(model as Any)"
    }

    mutating func applyInTransaction(_ command: QueueCommand, at context: ApplyContext)
        -> QueueReply?
    {
        shard.applyInTransaction(command, at: context)
    }

    var nextDeadline: GroupTime? { shard.nextDeadline }
    func answer(_ query: QueueQuery) -> QueueAnswer { shard.answer(query) }
    func answer(_ query: QueueQuery, at now: GroupTime) -> QueueAnswer {
        shard.answer(query, at: now)
    }
    func longPollTimeout(for query: QueueQuery) -> Duration? { shard.longPollTimeout(for: query) }
    func digest() -> UInt64 { shard.digest() }
    func snapshot() -> QueueSnapshot { shard.snapshot() }
    mutating func restore(from pieces: inout SnapshotPieces) throws {
        try shard.restore(from: &pieces)
    }

    static func key(of command: QueueCommand) -> [UInt8] { QueueShard.key(of: command) }
    static func key(of query: QueueQuery) -> [UInt8]? { QueueShard.key(of: query) }
    static func addsData(_ command: QueueCommand) -> Bool { QueueShard.addsData(command) }
    static func isRefusal(_ reply: QueueReply) -> Bool { QueueShard.isRefusal(reply) }

    mutating func split(off part: KeyPart) -> ModelledShard {
        ModelledShard(shard: shard.split(off: part), findings: findings)
    }

    mutating func split(off keys: [[UInt8]]) -> ModelledShard {
        ModelledShard(shard: shard.split(off: keys), findings: findings)
    }

    mutating func absorb(_ part: ModelledShard) { shard.absorb(part.shard) }
}
