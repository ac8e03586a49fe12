import KraftEngine
import KraftQueueMachine
import KraftTestKit
import RaftCore

extension SeedReport {
    package static func ofQueues(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        QueueRun(seed: seed, log: log).run()
    }
}

/// Runs one seed of producers and workers. `ModelledShard` checks each step on each replica; this checks that in the end
/// each job is in exactly one place, whatever has happened to nodes, groups and transactions.
final class QueueRun: TransactionStage<TransactionalMachine<ModelledShard>> {
    /// What clients know of a job. Its content is its number.
    private struct Record {
        /// Nil if that isn't known.
        var isEnqueued: Bool?
        /// The job that the same transaction has enqueued.
        var partner: Int?
        var wasSeen = false
        var mayBeAcked = false
        /// The queues that can't have it any more, and since when.
        var ackedAt: [String: Nanoseconds] = [:]
    }

    /// Two queues with backoff and dead jobs; one of SQS, and a FIFO one; and the dead-letter queue of those two.
    static let queues = ["a", "b", "c", "d", "e"]

    private let findings = ModelledShard.Findings()
    private var records: [Record] = []
    private var lastArrival: UInt64 = 0

    init(seed: UInt64, log: ((String) -> Void)?) {
        super.init(
            seed: seed, log: log, borders: QueueRun.queues.map { Array($0.utf8) },
            counting: [
                "enqueued", "enqueued in transactions", "leased", "settled", "refused to workers",
                "dead letters", "redriven",
            ]
        ) { [findings] in TransactionalMachine(ModelledShard(findings: findings)) }
    }

    func run() -> SeedReport {
        keepAlive()
        found()
        for queue in QueueRun.queues { create(queue) }
        simulation.run(for: .milliseconds(500))
        injector.start()
        for _ in 0..<2 { produce() }
        for _ in 0..<6 { work() }
        changeGroups()
        sweep()
        simulation.run(for: plan.duration)
        calmDown()
        judge()
        defer { simulation.close() }
        return SeedReport(simulation, counts)
    }

    private enum Outcome {
        case done(QueueReply)
        case refused, unknown
    }

    private func propose(
        _ action: QueueCommand.Action, to queue: String, then: @escaping (Outcome) -> Void
    ) {
        let command = QueueCommand(queue, action)
        let route = router.route(QueueShard.key(of: command))
        let node = random.pick(nodes)
        simulation.propose(
            on: node, group: route.group.string, .own(command), timeout: .seconds(1),
            route: route.epoch
        ) {
            [self] outcome in
            switch outcome {
            case .done(_, .own(.refused)): then(.refused)
            case .done(_, .own(let reply)): then(.done(reply))
            case .unknown, .pending: then(.unknown)
            case .done, .refused:
                learn(from: node)
                then(.refused)
            }
        }
    }

    private func create(_ queue: String) {
        var settings = QueueSettings()
        // Wall clocks jump.
        settings.keyMilliseconds = NewJob.timeLimitMilliseconds
        (settings.followsSQS, settings.isFIFO) = (queue >= "c", queue == "d")
        if ["c", "d"].contains(queue) { settings.redrive = .init(queue: "e", deliveryLimit: 2) }
        propose(.configure(settings, version: 0), to: queue) { _ in }
    }

    // MARK: Producers

    private func newJob(for queue: String) -> NewJob {
        var job = NewJob(content: Array("\(records.count)".utf8))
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
        Int(String(decoding: content, as: UTF8.self)) ?? 0
    }

    private func produceSoon() { after(5...80) { [self] in produce() } }

    private func produce() {
        guard !isStopped else { return }
        let queue = random.pick(QueueRun.queues.dropLast())
        guard random.chance(250) else {
            return enqueue(
                (0...random.below(3)).map { _ in newJob(for: queue) }, to: queue, isRepeated: false)
        }
        let first = records.count
        let arrivals = [queue, random.pick("a", "b")].map { arrival([newJob(for: $0)], in: $0) }
        (records[first].partner, records[first + 1].partner) = (first + 1, first)
        transact(arrivals) { [self] isCommitted in
            (records[first].isEnqueued, records[first + 1].isEnqueued) = (isCommitted, isCommitted)
            if isCommitted == true { counts.count("enqueued in transactions", 2) }
            produceSoon()
        }
    }

    private func enqueue(_ jobs: [NewJob], to queue: String, isRepeated: Bool) {
        propose(.enqueue(jobs, creates: false), to: queue) { [self] outcome in
            switch outcome {
            case .done: counts.count("enqueued", isRepeated ? 0 : jobs.count)
            case .refused where !isRepeated:
                for job in jobs { records[number(of: job.content)].isEnqueued = false }
            case .refused, .unknown: break
            }
            if case .done = outcome {
                for job in jobs { records[number(of: job.content)].isEnqueued = true }
            }
            let keyed = jobs.filter {
                $0.key != nil && records[number(of: $0.content)].isEnqueued != false
            }
            guard !isStopped, !keyed.isEmpty, random.chance(400) else { return produceSoon() }
            enqueue(keyed, to: queue, isRepeated: true)
        }
    }

    private func arrival(_ jobs: [NewJob], in queue: String) -> QueueCommand {
        lastArrival += 1
        return QueueCommand(queue, .arrive(lastArrival, jobs))
    }

    /// - `then`: gets whether it has committed, if that is known.
    private func transact(_ commands: [QueueCommand], then: @escaping (Bool?) -> Void) {
        var transaction = Transaction()
        for command in commands {
            guard let key = KeyBytes(QueueShard.key(of: command)) else {
                preconditionFailure("the key is short")
            }
            var writer = ByteWriter()
            command.encode(into: &writer)
            transaction.add(writer.bytes, on: key)
        }
        send(transaction) { outcome in
            switch outcome {
            case .committed: then(true)
            case .failed(let error) where error.code == .outcomeUnknown: then(nil)
            case .failed, .refused: then(false)
            }
        }
    }

    // MARK: Workers

    private func workSoon() { after(2...40) { [self] in work() } }

    private func work() {
        guard !isStopped else { return }
        let (queue, began) = (random.pick(QueueRun.queues), simulation.now)
        guard !random.chance(30) else {
            return propose(.redrive(upTo: .max), to: queue) { [self] outcome in
                if case .done(.moved(let count)) = outcome { counts.count("redriven", count) }
                workSoon()
            }
        }
        let request = LeaseRequest(
            count: random.number(in: 1...3), visibilityMilliseconds: random.number(in: 20...300),
            nonce: random.next())
        propose(.lease(request), to: queue) { [self] outcome in
            defer { workSoon() }
            guard case .done(.leased(let deliveries, let rest)) = outcome else { return }
            if rest.leavingCount > 0 { moveDeadLetters(of: queue) }
            for delivery in deliveries {
                let number = number(of: delivery.job.content)
                counts.count("leased")
                records[number].wasSeen = true
                if let acked = records[number].ackedAt[queue], acked < began {
                    simulation.report(
                        (.acknowledgement, "job \(number) has come back after its ack"))
                }
                for _ in 0..<random.below(3) {
                    after(0...400) { [self] in settle(delivery, in: queue) }
                }
            }
        }
    }

    private func settle(_ delivery: Delivery, in queue: String) {
        guard !isStopped else { return }
        let verdict: Settlement.Verdict = random.pick(
            .ack, .ack, .nack(reason: [1]), .extend(milliseconds: 200), .release)
        let number = number(of: delivery.job.content)
        if verdict == .ack { records[number].mayBeAcked = true }
        let word = Settlement(job: delivery.id, lease: delivery.job.lease, verdict)
        propose(.settle([word], isAtomic: true), to: queue) { [self] outcome in
            guard case .done(.settled(let outcomes)) = outcome else { return }
            counts.count(outcomes == [.done] ? "settled" : "refused to workers")
            guard verdict == .ack, outcomes == [.done], records[number].ackedAt[queue] == nil else {
                return
            }
            records[number].ackedAt[queue] = simulation.now
        }
    }

    /// From what any replica shows, however old that is.
    private func moveDeadLetters(of queue: String) {
        let machine = simulation.machine(
            of: router.route(Array(queue.utf8)).group.string, on: random.pick(nodes))
        guard !isStopped,
            case .jobs(let leaving)? = machine?.machine.answer(
                .failed(queue, isLeaving: true, from: 0, limit: 3)),
            !leaving.isEmpty
        else { return }
        let departures = leaving.map { QueueCommand(queue, .depart(job: $0.id)) }
        transact(departures + [arrival(leaving.map { NewJob(content: $0.job.content) }, in: "e")]) {
            [self] in
            if $0 == true { counts.count("dead letters", leaving.count) }
        }
    }

    // MARK: The end

    private func judge() {
        simulation.report(
            findings.first.map { (.stateMachineSafety, "the queue differs from its model: \($0)") })
        guard simulation.violations.isEmpty, let machines else { return }
        var places = records.map { _ in [String]() }
        var unexplained = 0
        for machine in machines {
            for queue in QueueRun.queues {
                guard let (status, jobs, _) = machine.machine.shard.contents(of: queue, at: 0)
                else { continue }
                for delivery in jobs { places[number(of: delivery.job.content)].append(queue) }
                // What comes into the dead-letter queue has left another one.
                unexplained +=
                    (queue == "e" ? 0 : Int(status.enqueuedCount)) - Int(status.ackedCount)
                    - jobs.count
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
        simulation.inspectDisks()
    }
}
