import KraftCalls
import KraftQueue
import KraftQueueMachine
import KraftTestKit

extension SeedReport {
    package static func ofQueues(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        QueueRun(seed: seed, log: log).run()
    }
}

/// Runs one seed of producers and workers. `ModelledShard` checks each step on each replica; this checks that in the end
/// each job is in exactly one place, whatever has happened to nodes, groups and transactions.
final class QueueRun: TransactionStage, @unchecked Sendable {
    /// What clients know of a job. Its content is its number.
    private struct Record {
        /// Nil if that isn't known.
        var isEnqueued: Bool?
        /// The job that the same transaction has enqueued.
        var partner: Int?
        var wasSeen = false
        var mayBeAcked = false
        /// The ids, with their queues, under which it can't exist any more, and since when.
        var ackedAt: [String: Nanoseconds] = [:]
    }

    /// Two queues with backoff; one of SQS, and a FIFO one; and their dead-letter queues.
    static let queues = ["a", "b", "c", "d", "e", "f"]
    private static let deadLetterQueues = ["b": "e", "c": "e", "d": "f"]

    private let findings = ModelledShard.Findings()
    private var records: [Record] = []
    private var lastArrival: UInt64 = 0
    /// How many move tasks each queue was asked for.
    private var taskCounts: [String: Int] = [:]
    /// For each job group of a FIFO queue: the ids of the jobs that were moved into it, with their ids in "d".
    private var moved: [String: [UInt64: UInt64]] = [:]

    /// Those of each node's present process.
    private var services: [NodeID: KeyspaceQueues] = [:]

    init(seed: UInt64, log: ((String) -> Void)?) {
        super.init(
            .drawn(from: seed), log: log, borders: QueueRun.queues.map { Array($0.utf8) },
            counting: [
                "enqueued", "enqueued in transactions", "leased", "settled", "refused to workers",
                "dead letters", "redriven", "letters sent back", "leased with their enqueue",
                "refused by full nodes",
            ]
        ) { [findings] in
            try KeyspaceDefinition($0, $1) { ModelledShard(findings: findings) }
        }
    }

    func run() -> SeedReport {
        run { [self] in
            cluster.withEachProcess { [self] process in
                let keyspace = process.keyspace(QueueRun.keyspace)
                services[process.id] = KeyspaceQueues(Keyspace(keyspace.table, keyspace.caller))
            }
            for queue in QueueRun.queues { try await create(queue) }
            for _ in 0..<2 { repeatedly(every: 5...80) { [self] in await produce() } }
            for _ in 0..<8 { repeatedly(every: 2...40) { [self] in await work() } }
            repeatedly(every: 100...600) { [self] in await sendLettersBack() }
            repeatedly(every: 200...900) { [self] in await changeDelay() }
            if fillsNodes {
                repeatedly(every: 50...500) { [self] in
                    setMemory(of: cluster.anyNode, isFull: random.chance(300))
                }
            }
            spawn { [self] in await finishMoves() }
        } judge: { [self] in
            judge(
                $0.compactMap {
                    $0.value(as: TransactionalMachine<ModelledShard>.self)?.machine.shard
                })
        }
    }

    private static let timeout = Duration.seconds(2)

    /// The queues on some running node.
    private var service: KeyspaceQueues {
        guard let service = services[cluster.anyNode] else {
            preconditionFailure("each node has one")
        }
        return service
    }

    private func create(_ queue: String) async throws {
        var settings = QueueSettings()
        // Wall clocks jump.
        settings.keyMilliseconds = NewJob.timeLimitMilliseconds
        (settings.followsSQS, settings.isFIFO) = (queue >= "c", ["d", "f"].contains(queue))
        settings.redrive = QueueRun.deadLetterQueues[queue].map {
            .init(queue: $0, deliveryLimit: random.pick(1, 2, 2, 5))
        }
        try await service.configure(queue, .seconds(60)) { _ in settings }
    }

    private func changeDelay() async {
        let delay: UInt64 = random.pick(0, 0, 50, 300)
        try? await service.configure("d", QueueRun.timeout) { old in
            var settings = old
            settings?.delayMilliseconds = delay
            return settings
        }
    }

    /// Whether a call has taken effect; nil if that isn't known.
    private func effect(of call: () async throws -> Void) async -> Bool? {
        do { try await call() } catch {
            if (error as? KraftError)?.code == .full { counts.count("refused by full nodes") }
            return (error as? KraftError)?.code == .outcomeUnknown ? nil : false
        }
        return true
    }

    // MARK: Producers

    private func newJob(for queue: String) -> NewJob {
        var job = NewJob(content: JobContent(text: "\(records.count)", notes: []).bytes)
        if queue == "d" || random.chance(500) { job.key = JobKey("\(records.count)") }
        (job.group, job.deliveryLimit) = (
            random.number(in: 1...3), UInt16(random.number(in: 1...3))
        )
        if queue < "c" { job.priority = random.pick(0, 0, 5, 9) }
        if queue != "d", random.chance(300) { job.delayMilliseconds = random.number(in: 1...500) }
        records.append(Record())
        return job
    }

    private func number(of content: [UInt8]) -> Int {
        Int(JobContent(content).payload) ?? 0
    }

    private func produce() async {
        let queue = random.pick(QueueRun.queues.dropLast(2))
        guard random.chance(250) else {
            return await enqueue((0...random.below(3)).map { _ in newJob(for: queue) }, to: queue)
        }
        let first = records.count
        let arrivals = [queue, random.pick("a", "b")].map { queue -> QueueCommand in
            lastArrival += 1
            return QueueCommand(queue, .arrive(lastArrival, [newJob(for: queue)]))
        }
        (records[first].partner, records[first + 1].partner) = (first + 1, first)
        let isCommitted = await effect {
            try await service.keyspace.transaction(arrivals, timeout: QueueRun.timeout)
        }
        (records[first].isEnqueued, records[first + 1].isEnqueued) = (isCommitted, isCommitted)
        if isCommitted == true { counts.count("enqueued in transactions", 2) }
    }

    /// Jobs with keys may be sent again, and must still be there once.
    private func enqueue(_ jobs: [NewJob], to queue: String, isRepeated: Bool = false) async {
        let isDone = await effect {
            _ = try await service.enqueue(jobs, to: queue, creates: false, QueueRun.timeout)
        }
        if isDone == true, !isRepeated { counts.count("enqueued", jobs.count) }
        if isDone == true || !isRepeated {
            for job in jobs { records[number(of: job.content)].isEnqueued = isDone }
        }
        let keyed = jobs.filter {
            $0.key != nil && records[number(of: $0.content)].isEnqueued != false
        }
        guard !isStopped, !keyed.isEmpty, random.chance(400) else { return }
        await enqueue(keyed, to: queue, isRepeated: true)
    }

    // MARK: Workers

    /// The node moves dead letters when a lease has found some.
    private func work() async {
        let (queue, began) = (random.pick(QueueRun.queues), simulation.now)
        guard !random.chance(30) else {
            let reply = try? await service.propose(
                .redrive(upTo: .max), to: queue, QueueRun.timeout)
            if case .moved(let count)? = reply { counts.count("redriven", count) }
            return
        }
        let request = LeaseRequest(
            count: random.number(in: 1...3), visibilityMilliseconds: random.number(in: 20...300),
            nonce: 0)
        let deliveries = try? await service.lease(
            request, attempt: random.chance(300) ? random.number(in: 1...4) << 8 : nil, from: queue,
            wait: .milliseconds(random.pick(0, 0, 100)), mustExist: true,
            QueueRun.timeout)
        for delivery in deliveries ?? [] {
            let number = number(of: delivery.job.content)
            counts.count("leased")
            records[number].wasSeen = true
            note(delivery, in: queue)
            if let acked = records[number].ackedAt["\(queue):\(delivery.id)"], acked < began {
                simulation.report((.acknowledgement, "job \(number) has come back after its ack"))
            }
            for _ in 0..<random.below(3) { spawn { [self] in await settle(delivery, in: queue) } }
        }
    }

    private func settle(_ delivery: Delivery, in queue: String) async {
        await sleep(0...400)
        guard !isStopped else { return }
        let number = number(of: delivery.job.content)
        var verdict: Settlement.Verdict = random.pick(
            .ack, .ack, .nack(reason: [1]), .extend(milliseconds: 200), .release)
        // Some jobs always fail. A release could let a FIFO job die before an earlier one.
        if number.isMultiple(of: 3) || queue == "d" && verdict == .release {
            verdict = .nack(reason: [2])
        }
        var options = QueueOptions()
        options.expectsFIFO = random.chance(500)
        if verdict == .ack { records[number].mayBeAcked = true }
        let settlement = Settlement(job: delivery.id, lease: delivery.job.lease, verdict)
        guard
            let outcomes = try? await service.settle(
                [settlement], in: queue, isAtomic: true, with: options, QueueRun.timeout)
        else { return }
        counts.count(outcomes == [.done] ? "settled" : "refused to workers")
        let id = "\(queue):\(delivery.id)"
        guard verdict == .ack, outcomes == [.done], records[number].ackedAt[id] == nil else {
            return
        }
        records[number].ackedAt[id] = simulation.now
    }

    // MARK: Dead letters

    private var fillsNodes: Bool { cluster.plan.seed % 4 == 1 }

    private func setMemory(of node: NodeID, isFull: Bool) {
        guard cluster.process(of: node).isRunning, !simulation.isPaused(node) else { return }
        cluster.process(of: node).setMemory(MemoryLevel(percent: isFull ? 110 : 0, evicts: false))
    }

    private func sendLettersBack() async {
        let queue = random.pick("e", "f")
        if random.chance(300),
            let task = try? await service.status(of: queue, QueueRun.timeout)?.moves?.first
        {
            _ = try? await service.give(.cancel(id: task.id), to: queue, QueueRun.timeout)
        } else if taskCounts[queue, default: 0] < MoveTask.historyLimit {
            taskCounts[queue, default: 0] += 1
            _ = try? await service.startMove(
                from: queue, to: nil, rate: random.pick(nil, 20), QueueRun.timeout)
        }
    }

    /// Takes up stalled moves, as the nodes do. After the faults all moves must end, even if all nodes are full.
    private func finishMoves() async {
        var progress: [String: [UInt64]] = [:]
        while true {
            if isStopped, fillsNodes {
                for node in cluster.nodes { setMemory(of: node, isFull: true) }
            }
            await cluster.sleep(for: isStopped ? .seconds(3) : .milliseconds(500))
            progress = await service.resumeMoves(after: progress)
            guard isStopped, progress.isEmpty,
                let answers = try? await service.keyspace.readAll(
                    .moving, timeout: QueueRun.timeout)
            else { continue }
            if answers.allSatisfy({ $0 == .queues([]) }) { return }
        }
    }

    private func note(_ delivery: Delivery, in queue: String) {
        let content = JobContent(delivery.job.content)
        guard delivery.job.group != 0, let origin = content.deadLetter?.id ?? content.note("origin")
        else { return }
        moved["\(queue) \(delivery.job.group)", default: [:]][delivery.id] =
            JobReceipt.parts(of: origin)?.number
    }

    // MARK: The end

    private func judge(_ shards: [QueueShard]) {
        simulation.report(
            findings.first.map { (.stateMachineSafety, "the queue differs from its model: \($0)") })
        guard simulation.violations.isEmpty else { return }
        var places = records.map { _ in [String]() }
        var unexplained = 0
        for shard in shards {
            for queue in QueueRun.queues {
                guard let (status, jobs, _) = shard.contents(of: queue, at: 0)
                else { continue }
                for delivery in jobs {
                    places[number(of: delivery.job.content)].append("\(queue):\(delivery.id)")
                    note(delivery, in: queue)
                }
                let sentBack = (status.moves ?? []).reduce(0) { $0 + $1.movedCount }
                counts.count("letters sent back", sentBack)
                if queue >= "e" { counts.count("dead letters", Int(status.enqueuedCount)) }
                // What comes into a dead-letter queue, or back from it, has left another queue.
                unexplained +=
                    (queue >= "e" ? -sentBack : Int(status.enqueuedCount)) - Int(status.ackedCount)
                    - jobs.count
            }
        }
        counts.count("leased with their enqueue", findings.handOverCount)
        for (group, ids) in moved.sorted(by: { $0.key < $1.key }) {
            let origins = ids.sorted { $0.key < $1.key }.map(\.value)
            if origins != origins.sorted() {
                simulation.report(
                    (.acknowledgement, "the jobs of \(group) were moved out of order"))
            }
        }
        if unexplained != 0 {
            simulation.report(
                (.acknowledgement, "\(unexplained) jobs are neither acked nor in a queue"))
        }
        func exists(_ number: Int) -> Bool { records[number].wasSeen || !places[number].isEmpty }
        for (number, record) in records.enumerated() {
            let flaws = [
                ("is in two places", places[number].count > 1),
                (
                    "is lost",
                    places[number].isEmpty && !record.mayBeAcked
                        && (record.isEnqueued == true || record.wasSeen)
                ),
                ("was refused, but exists", record.isEnqueued == false && exists(number)),
                (
                    "was acked, but is still there",
                    places[number].contains { record.ackedAt[$0] != nil }
                ),
                ("exists without its partner", exists(number) && !exists(record.partner ?? number)),
            ]
            for (words, holds) in flaws where holds {
                simulation.report((.acknowledgement, "job \(number) \(words)"))
            }
        }
    }
}
