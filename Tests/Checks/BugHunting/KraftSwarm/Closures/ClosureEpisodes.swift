import KraftControl
import KraftCoordination
import KraftQueue
import KraftQueueMachine
import KraftTestKit

/// Closures that also depend on the time, a named lock or a queue. The dictionary knows only their scripts,
/// so this checks the rest.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class ClosureEpisodes<Machine: ScriptedMachine>: @unchecked Sendable {
    private static var eventLimit: Int { 2 }

    private let clients: ClosureClients<Machine>
    private let cluster: SimulatedCluster
    private var timetable: SimulatedKeyspace<Timetable>?
    private var queues: SimulatedKeyspace<QueueShard>?
    private var clientLocks: Locks?
    /// How many jobs the queue takes.
    private var capacity: Int = 0
    private var hasRefusedJob: Bool = false
    /// Keys that were absent when the right to write them had ended, and how it had ended.
    private var lateKeys: [(key: String, reason: String)] = []
    /// The prefixes of the windows' events.
    private var windows: [String] = []

    /// Opens the keyspaces that the program's features need.
    init(_ clients: ClosureClients<Machine>) async throws {
        self.clients = clients
        cluster = clients.cluster
        let settings = KeyspaceSettings(isDividing: false)
        if [.leases, .windows, .timedKeys].contains(where: clients.program.has) {
            timetable = try await cluster.keyspace(
                "timetable", .range(borders: ["c"]), settings: settings
            ) { Timetable() }
        }
        if clients.program.has(.fences) {
            _ = try await cluster.node(1).locks.holder(of: "any", timeout: .seconds(30))
            let name: String = LockTable.keyspace
            let locks: LoopKeyspace = cluster.clientKeyspace(
                name, try KeyspaceDefinition(name, .init(LockTable.division)) { LockTable() })
            clientLocks = Locks(defaultOwner: "client") { _ in Keyspace(locks.table, locks.caller) }
        }
        guard clients.program.has(.jobs) else { return }
        let queues: SimulatedKeyspace<QueueShard> = try await cluster.keyspace(
            "queues", .hash(groups: 1), settings: settings
        ) { QueueShard() }
        self.queues = queues
        capacity = clients.random.pick(2, 5, 1_000)
        try await TaskQueues(queues.onClient, timeout: .seconds(30))
            .setRateLimit(of: "mail", to: RateLimit(capacity: capacity, refillRate: 0))
    }

    private func sleep(upTo milliseconds: Int) async {
        await cluster.sleep(for: .milliseconds(clients.random.number(in: 0...milliseconds)))
    }

    // MARK: Rights that end

    /// A closure writes a result while its lease lasts. An observer sees the lease end, and then looks.
    func runUnderLease() async {
        guard let timetable else { return }
        let job: String = clients.program.newKey("job")
        let lease: String = job + "/lease"
        let node: NodeID? = clients.drawNode()
        let leases: Keyspace<Timetable> = timetable.on(node)
        let query = TimetableQuery.isLeased(lease, key: clients.random.pick(lease, job, job))
        do {
            _ = try await leases.propose(
                .lease(lease, milliseconds: clients.random.pick(60, 100)), timeout: clients.timeout)
        } catch { return clients.check(error, of: "a lease") }
        let (results, work) = writeResult("closures under leases", on: node) {
            try await $0.read(query, in: leases) == 1
        }
        let observer: Keyspace<Timetable> = timetable.on(clients.drawNode())
        do {
            while try await observer.read(.isLeased(lease, key: lease), timeout: clients.timeout)
                == 1
            {
                await cluster.sleep(for: .milliseconds(15))
            }
            await look(for: results, after: "\(lease) was seen to have ended")
        } catch { clients.check(error, of: "a read of \(lease)") }
        _ = await work()
    }

    /// A closure requires a lock, which may be released before the closure ends. The next holder looks.
    func runUnderLock() async {
        let name: String = clients.program.newKey("lock")
        let node: NodeID? = clients.drawNode()
        guard let first = locks(on: node), let next = locks(on: clients.drawNode()) else { return }
        let waitsForWork: Bool = clients.random.chance(300)
        var work: Work?
        do {
            let started = try await first.withLock(name, ttl: .seconds(20), wait: clients.timeout) {
                [self] lock in
                let started = writeResult(
                    "closures under locks", on: node, allowing: waitsForWork ? [] : [.conflict]
                ) {
                    try $0.require(lock)
                    return true
                }
                if waitsForWork { _ = await started.work() } else { await sleep(upTo: 150) }
                return started
            }
            work = started.work
            try await next.withLock(name, wait: clients.timeout) { [self] _ in
                await look(for: started.results, after: "the next holder of \(name) had begun")
            }
        } catch { clients.check(error, of: "the lock \(name)") }
        _ = await work?()
    }

    private func locks(on node: NodeID?) -> Locks? {
        node.map { cluster.node($0).locks } ?? clientLocks
    }

    /// Waits for a closure that was started, and returns whether it has committed.
    private typealias Work = @Sendable () async -> Bool?

    /// Starts a closure that writes one of `results` if it may. Its first run often finds its read stale,
    /// and the next run then writes a key that it hasn't locked.
    private func writeResult(
        _ name: String, on node: NodeID?, allowing allowed: [KraftError.Code] = [],
        if mayWrite: @escaping @Sendable (InteractiveTransaction) async throws -> Bool
    ) -> (results: [String], work: Work) {
        let results: [String] = (0..<2).map { _ in clients.program.newKey("result") }
        let attempt: String = clients.program.newKey("attempt")
        let queries: [Script] = clients.random.chance(850) ? [clients.program.query(attempt)] : []
        let work = Environment.spawn { [self] in
            var isFirstRun: Bool = true
            return await clients.runClosure(name, on: node, reading: queries, allowing: allowed) {
                transaction, seen in
                guard try await mayWrite(transaction) else { return [] }
                if isFirstRun, clients.random.chance(700) {
                    await clients.runAsRival([clients.program.write(attempt)], on: node)
                } else {
                    await sleep(upTo: 200)
                }
                isFirstRun = false
                return [clients.program.write(results[seen.first?.values == [-1] ? 0 : 1])]
            }
        }
        return (results, { await work.value })
    }

    private func look(for results: [String], after reason: String) async {
        // One of the keys may be locked, and its read must not hold up the other.
        _ = await results.mapAtOnce { [self] key in
            let isPresent: Bool? = await clients.read(key, on: clients.drawNode())
            if isPresent == false { lateKeys.append((key, reason)) }
        }
    }

    // MARK: Windows

    /// Closures count the events up to now, and add one if there are few. Its key is made from the time.
    ///
    /// - Parameter readsTime: Whether each run reads that time. If not, it is the command's, or was read earlier.
    func fillWindow(closureCount: Int, readsTime: Bool) async {
        guard let timetable else { return }
        let prefix: String = clients.program.newKey("window") + "/"
        windows.append(prefix)
        _ = await Array(0..<closureCount).mapAtOnce { [self] _ in
            let node: NodeID? = clients.drawNode()
            let events: Keyspace<Timetable> = timetable.on(node)
            let usesCommandTime: Bool =
                !readsTime && clients.random.chance(500)
            let name: String = readsTime ? "timed keys" : "windows"
            guard var time = try? await events.read(.now(key: prefix)) else { return }
            // The replica that has answered may be ahead of those that count the events.
            time -= 60_000
            await clients.runClosure(name, on: node, reading: []) { transaction, _ in
                if readsTime { time = try await transaction.read(.now(key: prefix), in: events) }
                let count: Int = try await transaction.read(
                    .recentEvents(prefix: prefix), in: events)
                guard count < Self.eventLimit else { return [] }
                let id: Int = clients.program.newID()
                try transaction.add(
                    usesCommandTime
                        ? .addEventNow(prefix: prefix, id: id)
                        : .addEvent("\(prefix)\(time)/\(id)"),
                    to: events)
                return []
            }
        }
    }

    // MARK: Jobs

    /// A closure writes an order, and enqueues its key.
    func order() async {
        guard let queues else { return }
        let node: NodeID? = clients.drawNode()
        let jobs: Keyspace<QueueShard> = queues.on(node)
        let queries: [Script] = clients.random.chance(700) ? clients.program.queries() : []
        let isRefused: Bool = clients.program.has(.refusals) && clients.random.chance(200)
        let isCommitted: Bool? = await clients.runClosure(
            "closures with jobs", on: node, reading: queries, allowing: [.overloaded]
        ) { transaction, _ in
            let key: String = clients.program.newKey("order")
            try transaction.enqueue(JobRequest(validJSON: "\"\(key)\""), to: "mail", in: jobs)
            return [clients.program.write(key)]
                + (isRefused ? clients.program.refusedCommands() : [])
        }
        if isCommitted == false, !isRefused, clients.phase != .faults { hasRefusedJob = true }
    }

    // MARK: The end

    /// - Parameter records: The scripts' records, after all transactions have ended.
    func check(_ records: [String: Int]) async throws {
        for (key, reason) in lateKeys where records[key] != nil {
            clients.report("\(key) was written, although it was absent after \(reason)")
        }
        for prefix in windows {
            let count: Int? = try await timetable?.onClient.read(.allEvents(prefix: prefix))
            if count ?? 0 > Self.eventLimit { clients.report("\(prefix) has too many events") }
        }
        guard let queues else { return }
        let jobs: [String] = try await TaskQueues(queues.onClient).lease(from: "mail", count: 1_000)
            .map { String($0.payload.dropFirst().dropLast()) }.sorted()
        let orders: [String] = records.keys.filter { $0.dropFirst(2).hasPrefix("order") }.sorted()
        if jobs != orders { clients.report("the orders \(orders) have the jobs \(jobs)") }
        if jobs.count > capacity || hasRefusedJob && jobs.count < capacity {
            clients.report("a queue for \(capacity) jobs has taken \(jobs.count)")
        }
    }
}
