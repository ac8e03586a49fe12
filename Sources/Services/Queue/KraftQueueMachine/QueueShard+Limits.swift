import KraftMachines

/// Makes the jobs of a transaction obey their queues' limits (`QueueOptions.obeysLimits`).
///
/// A prepared transaction must be able to commit, so a queue judges its jobs when it is prepared. Their
/// locks then stand for the room that they will take. An abort drops the locks, and so frees that room.
extension QueueShard {
    /// Refuses a job that its queue has no room for. If prepared transactions have taken the room, they may
    /// still abort, so the reply is `full`, after which the coordinator tries again.
    package func checkLimits(
        of share: Transaction, at time: GroupTime, preparedSizes: (_ prefix: [UInt8]) -> [Int]
    ) throws(TransactionReply) {
        let now: UInt64 = time.milliseconds
        // What the share's jobs take of each queue.
        var demands: [String: (count: Int, sizeBytes: Int)] = [:]  // ordered: looked up only
        for (index, step) in share.steps.enumerated() where QueueCommand.obeysLimits(step.command) {
            guard let command = ByteReader.value(QueueCommand.self, of: step.command, as: .command),
                case .arrive(_, let jobs) = command.action
            else { continue }
            let name: String = command.queue
            func refuse(_ refusal: QueueRefusal) -> TransactionReply {
                let reason = CommandRefusal(reporting: KraftError(refusal, name))
                return .refused(.step(index, reply: TransactionMark.reply(for: reason)))
            }
            guard queues[name] != nil || queues.count < QueueShard.queueLimit else {
                throw refuse(.tooManyQueues)
            }
            let queue: Queue = queues[name] ?? Queue(name, QueueSettings(), at: now)
            guard jobs.allSatisfy({ queue.flaw(of: $0) == nil }) else { throw refuse(.unfit) }
            var (count, size): (Int, Int) = queue.demand(of: jobs, at: now)
            guard count > 0 else { continue }
            count += demands[name]?.count ?? 0
            size += demands[name]?.sizeBytes ?? 0
            demands[name] = (count, size)
            if let refusal = queue.refusal(ofCount: count, sizeBytes: size, at: now) {
                throw refuse(refusal)
            }
            // Each arrival that obeys the limits has one job, whose content is smaller than its lock.
            for lockBytes in preparedSizes(Array(QueueCommand.arrivalPrefix(name).utf8)) {
                count += 1
                size += lockBytes + StoredJob.overheadBytes + RecentKeys.entrySizeBytes
            }
            guard queue.refusal(ofCount: count, sizeBytes: size, at: now) == nil else {
                throw .full
            }
        }
    }
}
