import KraftMachines
import KraftRouting

/// A transaction's change to a queue: jobs that arrive, or a job that leaves for a dead-letter
/// queue. A parcel has its own key, so the transaction neither copies nor locks the whole queue.
enum Parcel: Sendable {
    /// These jobs are added when the transaction commits. `wall` is the time of the wall clocks, if
    /// that differs.
    case arriving(queue: String, [NewJob], at: UInt64, wall: UInt64?)
    /// This job is removed when the transaction commits.
    case leaving(queue: String, Delivery)
}

/// Splitting and joining the state of a `QueueShard`, which serves two purposes:
///
/// - Whole queues move to another Raft group when groups split or merge.
/// - A transaction splits off its keys into a shard that has only parcels, and applies its commands
///   there. `absorb` then puts the parcels that remain into their queues.
extension QueueShard: PostponableStateMachine {
    public mutating func split(off part: KeyPart) -> QueueShard {
        var other = QueueShard()
        for name in queues.entries().map(\.key) where part.contains(Array(name.utf8)) {
            if let queue = remove(name) { other.insert(queue) }
        }
        return other
    }

    /// Splits off the parcels with these keys. A queue itself is never split off this way, because
    /// it must keep accepting jobs and advancing its timers while a key is locked.
    public mutating func split(off keys: [[UInt8]]) -> QueueShard {
        var taken = Pages<String, Parcel>()
        for key in keys.map({ String(decoding: $0, as: UTF8.self) }) {
            if let parcel = parcels?.remove(key) ?? takeLeaving(key) {
                taken.insert(parcel, for: key)
            }
        }
        var other = QueueShard()
        other.parcels = taken
        return other
    }

    /// Removes the leaving job that a parcel's key names. Nil if there is no such job.
    private mutating func takeLeaving(_ key: String) -> Parcel? {
        guard let (name, id) = QueueCommand.leavingJob(in: key) else { return nil }
        let job = change(name) { $0.table.jobs[id]?.state == .leaving ? $0.table.remove(id) : nil }
        return job?.map { .leaving(queue: name, Delivery(id: id, job: $0)) }
    }

    public mutating func absorb(_ part: QueueShard) {
        for (_, queue) in part.queues.entries() { insert(queue) }
        for (key, parcel) in (part.parcels ?? Pages()).entries() { put(parcel, for: key) }
    }

    /// Stores a parcel if this shard is a transaction's part. Otherwise adds its jobs to their
    /// queue.
    private mutating func put(_ parcel: Parcel, for key: String) {
        guard parcels == nil else {
            parcels?.remove(key)
            parcels?.insert(parcel, for: key)
            return
        }
        switch parcel {
        case .arriving(let name, let jobs, let now, let wall):
            if queues[name] == nil { insert(Queue(name, QueueSettings(), at: now, wall: wall)) }
            change(name) { queue in for job in jobs { queue.add(job, at: now) } }
        case .leaving(let name, let delivery):
            change(name) { $0.table.insert(delivery.job, as: delivery.id) }
        }
    }

    mutating func applyToParcel(_ command: QueueCommand, at context: ApplyContext) -> QueueReply {
        let now: UInt64 = context.time.milliseconds
        switch command.action {
        case .arrive(_, let jobs):
            // Each arrival of a transaction needs a key of its own.
            guard let parcels, parcels[command.key] == nil else { return .refused(.changed) }
            let hasWall: Bool = context.keepsNamedTimes && context.clockLeadMilliseconds > 0
            let wall: UInt64? = hasWall ? context.wallTime.milliseconds : nil
            put(.arriving(queue: command.queue, jobs, at: now, wall: wall), for: command.key)
        case .depart: guard parcels?.remove(command.key) != nil else { return .refused(.changed) }
        case .stay(let id):
            // Only a task's `stay` has options. A node with a stale read takes the task's jobs for
            // dead letters.
            let isInTask: Bool = queues[command.queue]?.moves?.first?.batch.contains(id) == true
            guard queues[command.queue]?.table.jobs[id]?.state == .leaving,
                isInTask == (command.options != nil)
            else { return .refused(.changed) }
            change(command.queue) { queue in
                var reason: String?
                if case .fail(let text)? = command.options?.order { reason = text }
                guard !queue.keep(id, because: reason, at: now) else { return }
                queue.table.change(id) {
                    ($0.state, $0.reason) = (
                        .dead, Array("its dead-letter queue doesn't exist".utf8)
                    )
                }
            }
        default: preconditionFailure("the command is about a whole queue")
        }
        return .done
    }

    /// Applies an arrival or a departure. Any other command fails the transaction, because it needs
    /// a whole queue.
    public mutating func applyInTransaction(_ command: QueueCommand, at context: ApplyContext)
        -> QueueReply?
    {
        switch command.action {
        case .arrive, .depart: apply(command, at: context)
        default: nil
        }
    }

    /// Shifts all timers, because the queues come under a group clock that is `span` ahead.
    public mutating func postpone(by span: Duration) {
        let span = (GroupTime.zero + span).milliseconds
        for name in queues.entries().map(\.key) { change(name) { $0 = $0.postponed(by: span) } }
        for case (let key, .arriving(let name, let jobs, let time, let wall))
            in (parcels ?? Pages())
            .entries()
        {
            put(.arriving(queue: name, jobs, at: time + span, wall: wall), for: key)
        }
    }

    public func middle(of part: KeyPart) -> [UInt8]? { sample(of: part).middle }

    public func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        sample(of: part).borders(every: byteCount)
    }

    private func sample(of part: KeyPart) -> KeySample {
        KeySample(of: part) { add in
            for (name, queue) in queues.entries() {
                Array(name.utf8).withUnsafeBytes { add($0, queue.sizeBytes) }
            }
        }
    }
}

/// After a restore or a recovery, queues must not reuse job ids that clients still hold.
extension QueueShard: BuiltInStateMachine {
    package static var hasClientKeys: Bool { true }

    package mutating func skipIdentifiers(upTo time: GroupTime) {
        for name in queues.entries().map(\.key) {
            change(name) { $0.skipIDs(upTo: time.milliseconds) }
        }
    }

    /// The number of jobs in all queues, in any state.
    package var jobCount: Int { queues.entries().reduce(0) { $0 + $1.value.table.jobs.count } }
}
